//! Compares tracked reads with a hand-written index and mapper, on one thread and without a network.
//!
//! ```sh
//! cargo run --profile bench -p informer-benches --example tracked_reads
//! ```
//!
//! Each dependant refers to its own setting. An event changes a random setting, and is timed until its dependant's
//! reconcile has read that setting and returned. The floor is the same event without a controller.

use informer_core::rng::Rng;
use informer_runtime::adapters::exports::objects::{LossyObjectMeta, Uid, Version};
use informer_runtime::adapters::exports::sources::{Change, FedSpec};
use informer_runtime::adapters::exports::triggers::mapped;
use informer_runtime::adapters::exports::*;
use informer_runtime::informers::factory::FactoryCore;
use informer_runtime::informers::handler::Step;
use informer_runtime::operators::controller::{ControllerBuilder, Work};
use std::time::Instant;

const EVENTS: u64 = 100_000;
const ROUNDS: usize = 7;

#[derive(serde::Deserialize)]
struct Item {
    metadata: LossyObjectMeta,
    setting: String,
}

impl Object for Item {
    type Meta = LossyObjectMeta;
    fn resource() -> Resource {
        Resource::namespaced("example.com", "v1", "items", "Item")
    }
    fn metadata(&self) -> &LossyObjectMeta {
        &self.metadata
    }
}

#[derive(Clone, Copy, PartialEq)]
enum Side {
    Floor,
    Mapper,
    Tracked,
}

fn item(number: u64, version: u64) -> Obj<Item> {
    let name = format!("item-{number}");
    let value = Item { metadata: LossyObjectMeta::default(), setting: name.clone() };
    Obj::new(Key::new("ns", &name), Uid::new(&name), Version::new(&version.to_string()), value)
}

/// Returns nanoseconds per event.
fn measure(side: Side, dependants: u64) -> Result<f64, Box<dyn std::error::Error>> {
    let factory = FactoryCore::new(Config::offline(), FactoryOptions::default());
    let (parents, parent_feeder) = factory.fed(FedSpec::<Item>::new())?;
    let (settings, feeder) = factory.fed(FedSpec::<Item>::of("configmaps".parse()?))?;
    let setting_of = |parent: &Obj<Item>| Key::new(parent.key().namespace(), &parent.setting);
    let builder = ControllerBuilder::new(parents.clone());
    let builder = match side {
        Side::Floor => builder,
        Side::Tracked => builder.reads(&settings),
        Side::Mapper => {
            let index = parents.index("setting", setting_of);
            builder.watches(&settings, mapped(move |setting: &Obj<Item>| index.keys(&setting.key().to_key())))
        }
    };
    let (controller, mut sources) = builder.build(&factory);
    let lister = settings.lister();
    let mut drain = || {
        for source in &mut sources {
            while source.step() == Step::Delivered {}
        }
        while let Work::Run(run) = controller.next() {
            controller.reconcile(&parents, run, |key, cx| {
                let key = setting_of(&cx.get(&key).ok_or("no parent")?);
                let setting = if side == Side::Tracked { cx.read(&lister, &key)? } else { lister.get(&key) };
                Ok(setting.map(|_| Outcome::done()).ok_or("no setting")?)
            });
        }
    };
    for feeder in [&parent_feeder, &feeder] {
        feeder.list((0..dependants).map(|number| item(number, 1)), Version::new("1"))?;
    }
    drain();

    let mut rng = Rng::new(1);
    let events: Vec<_> = (0..EVENTS).map(|event| item(rng.below(dependants), event + 2)).collect();
    let start = Instant::now();
    for event in events {
        feeder.apply(Change::Applied(event))?;
        drain();
    }
    let elapsed = start.elapsed();
    assert_eq!(controller.counts().done, dependants + if side == Side::Floor { 0 } else { EVENTS });
    factory.request_stop();
    Ok(elapsed.as_nanos() as f64 / EVENTS as f64)
}

fn main() -> Result<(), Box<dyn std::error::Error>> {
    println!("ns per event, medians of {ROUNDS} rounds\ndependants    floor   mapper  tracked  tracked/mapper");
    for dependants in [10_000, 100_000] {
        let mut sides = [Side::Floor, Side::Mapper, Side::Tracked].map(|side| (side, Vec::new()));
        for _ in 0..ROUNDS {
            for (side, times) in &mut sides {
                times.push(measure(*side, dependants)?);
            }
        }
        let [floor, mapper, tracked] =
            sides.map(|(_, mut times)| *times.select_nth_unstable_by(ROUNDS / 2, f64::total_cmp).1);
        println!("{dependants:>10} {floor:>8.0} {mapper:>8.0} {tracked:>8.0} {:>15.2}", tracked / mapper);
    }
    Ok(())
}
