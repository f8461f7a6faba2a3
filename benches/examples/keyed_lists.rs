//! Measures how long it takes to find that a child with a long keyed list is up to date.
//!
//! ```sh
//! cargo run --profile bench -p informer-benches --example keyed_lists
//! ```

use informer_core::time::Time;
use informer_core::{DynamicObject, Obj, Object, Resource, Uid, Version};
use informer_operator::__private::children::{
    Apply, ApplyMode, ApplyResponse, ApplyStep, CacheEntry, ChildMemory, Desired, Parent, Setting,
};
use serde_json::{Map, Value, json};
use std::error::Error;
use std::time::Instant;

const SERVICES: Resource = Resource::namespaced("", "v1", "services", "Service");
const ITEMS: [usize; 4] = [10, 100, 1_000, 10_000];
const ROUNDS: usize = 7;

/// The Service as a server stores it. The stated ports omit their protocol, which is a part of their key.
fn stored(desired: &Desired, items: usize) -> Value {
    let mut live = desired.initial().clone();
    let mut owned = Map::new();
    for port in 0..items {
        live["spec"]["ports"][port]["protocol"] = "TCP".into();
        owned.insert(format!("k:{}", json!({"port": port, "protocol": "TCP"})), json!({".": {}, "f:port": {}}));
    }
    let metadata = json!({"f:annotations": {"f:informer-child": {}}, "f:ownerReferences": {r#"k:{"uid":"u"}"#: {}}});
    let set = json!({"f:metadata": metadata, "f:spec": {"f:ports": owned}});
    live["metadata"]["managedFields"] = json!([{"manager": "bench", "operation": "Apply", "fieldsV1": set}]);
    live
}

/// Returns the median of the nanoseconds per item.
fn measure(parent: &Parent, items: usize) -> Result<f64, Box<dyn Error>> {
    let ports: Value = (0..items).map(|port| json!({"port": port})).collect();
    let child = json!({"apiVersion": "v1", "kind": "Service", "metadata": {"name": "c"}, "spec": {"ports": ports}});
    let setting = Setting {
        parent,
        parent_resource: &SERVICES,
        resource: &SERVICES,
        mode: ApplyMode::Write,
        lists: 1,
        created: None,
    };
    let uid = Uid::new("c");
    let version = Version::new("1");
    let mut times = Vec::new();
    for _ in 0..ROUNDS {
        let (desired, _) = Desired::new(child.clone().into(), parent, [&SERVICES].into_iter())?;
        let cached = ApplyResponse::Cached(stored(&desired, items));
        let mut apply = Apply::new(setting, desired, ChildMemory::default());
        apply.start(Time::ZERO, CacheEntry::Present { uid: uid.borrowed(), version: version.borrowed() });
        let start = Instant::now();
        let step = apply.resume(Time::ZERO, cached);
        assert!(matches!(step, ApplyStep::Done(_)));
        times.push(start.elapsed().as_nanos() as f64 / items as f64);
    }
    times.sort_by(f64::total_cmp);
    Ok(times[ROUNDS / 2])
}

fn main() -> Result<(), Box<dyn Error>> {
    let parent = br#"{"metadata": {"namespace": "ns", "name": "p", "uid": "u", "resourceVersion": "1"}}"#;
    let parent = Obj::of(DynamicObject::decode(parent, &SERVICES)?).ok_or("the parent has no name")?;
    let parent = Parent::new(&parent, "bench".into())?;
    println!("ns per item, medians of {ROUNDS} rounds");
    for items in ITEMS {
        println!("{items:>6} items{:>8.0}", measure(&parent, items)?);
    }
    Ok(())
}
