//! What the setup of a sharded controller may add, although it runs at each start of a shard.

use super::*;
use informer_runtime::__private::{ManifestOptions, manifests};
use informer_tokio::Informer;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};

const FILTER: &str = "with InformerSpec::filter, each start of a shard";
const HANDLER: &str = "cannot add a handler to the informer of secrets";

fn filtered() -> InformerSpec<Secret> {
    InformerSpec::new().filter(|_| true)
}

#[track_caller]
fn assert_panics<R>(expected: &str, run: impl FnOnce() -> R) {
    let message = catch_unwind(AssertUnwindSafe(run)).err().expect("a panic").downcast::<String>().unwrap();
    assert!(message.contains(expected), "{message}");
}

/// Runs the declarations of a sharded operator, as its start does before it takes a Lease.
fn declare_with(site: &Site, add: fn(&Controller<Db>)) {
    let operator = site.operator().sharded(Sharding::new("dbs", 2), InformerSpec::new, move |dbs| {
        add(&dbs);
        dbs.reconcile(|_, _| async { Ok(End::complete()) })
    });
    let _entered = site.runtime.enter();
    manifests(&operator, &ManifestOptions { namespace: Some("ops".into()), ..ManifestOptions::default() }).unwrap();
}

/// Runs a hand-built manager until it has set up both of its shards. `setup` also gets the manager's factory.
fn run_shards(setup: impl Fn(&Informer<ConfigMap>, &Factory) + Send + Sync + 'static) {
    let site = Site::simulated();
    let _entered = site.runtime.enter();
    let options = ManagerOptions::new().handle_signals(false);
    let mut manager = Manager::new(Client::connect(site.cluster.config()).unwrap(), options).unwrap();
    let factory = manager.factory().clone();
    let handle = manager.handle();
    let started = AtomicUsize::new(0);
    let [lease, renew, retry] = [60_000, 40_000, 100].map(Duration::from_millis);
    let sharding = Sharding::new("maps", 2).timing(lease, renew, retry);
    let set_up = move |maps, _| {
        setup(&maps, &factory);
        if started.fetch_add(1, SeqCst) == 1 {
            handle.stop();
        }
    };
    manager.sharded(sharding, || InformerSpec::new().filter(|_| true), set_up).unwrap();
    site.runtime.block_on(manager.run()).unwrap();
}

#[test]
fn operator_refuses_a_filter_or_a_handler_in_a_sharded_declare() {
    let site = Site::simulated();
    assert_panics(FILTER, || declare_with(&site, |dbs| _ = dbs.related(filtered())));
    assert_panics(HANDLER, || declare_with(&site, |dbs| _ = dbs.related(InformerSpec::<Secret>::new()).handle(|_| {})));
}

#[test]
fn manager_refuses_a_filter_or_a_handler_in_the_setup_of_a_shard() {
    assert_panics(FILTER, || run_shards(|maps, _| _ = Controller::new(maps.clone()).related(filtered())));
    assert_panics(FILTER, || run_shards(|_, factory| _ = factory.informer_with(filtered())));
    assert_panics(HANDLER, || run_shards(|_, factory| _ = factory.informer::<Secret>().handle_async(|_| async {})));
}

#[test]
fn shard_may_have_a_filter_and_handlers_that_stop_with_it() {
    run_shards(|maps, factory| {
        maps.handle(|_| {});
        let controller = Controller::new(maps.clone()).owns(&factory.informer::<Secret>());
        controller.start(|_, _| async { Ok(informer_tokio::Outcome::done()) });
    });
}
