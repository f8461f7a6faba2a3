//! `InformerSpec::shard`. The tests of the real server cover its filter, and churn.

use informer_blocking::caching::Shard;
use informer_blocking::prelude::*;
use informer_blocking::triggers::itself;
use informer_testkit::Cluster;
use std::panic::{AssertUnwindSafe, catch_unwind};

fn maps() -> InformerSpec<DynamicObject> {
    InformerSpec::of(Resource::namespaced("", "v1", "configmaps", "ConfigMap"))
}

#[test]
fn shards_of_one_factory_have_their_own_caches_and_load_no_state() {
    let cluster = Cluster::simulated().unwrap();
    for n in 0..20 {
        cluster.apply(&format!("{{apiVersion: v1, kind: ConfigMap, metadata: {{name: map-{n}}}}}")).unwrap();
    }
    let factory: Factory = cluster.factory().unwrap();
    let all = factory.informer_with(maps().schema("maps"));
    cluster.wait_idle(&factory).unwrap();
    let shard = |index| maps().shard(Shard::new(index, 2).unwrap());
    let preloaded = factory.try_informer(shard(0).preloaded(all.saved().unwrap()));
    assert!(preloaded.is_err(), "the other shard's objects would be reported as deleted");
    let shards = [0, 1].map(|index| factory.informer_with(shard(index)));
    factory.start();
    cluster.wait_idle(&factory).unwrap();
    for object in all.lister().list().iter() {
        assert_eq!(shards.iter().filter(|shard| shard.lister().get(&object.key().to_key()).is_some()).count(), 1);
    }
    assert!(shards.iter().all(|shard| !shard.lister().is_empty() && shard.saved().is_none()));
    assert!(factory.informer_with(shard(0)).has_synced(), "the same shard is shared");
}

#[test]
fn controller_refuses_a_shard() {
    let cluster = Cluster::simulated().unwrap();
    let factory: Factory = cluster.factory().unwrap();
    let shard = factory.informer_with(maps().shard("0/2".parse().unwrap()));
    let controller = || Controller::new(factory.informer_with(maps()));
    let uses: [&dyn Fn() -> Controller<DynamicObject>; 5] = [
        &|| Controller::new(shard.clone()),
        &|| controller().manages(&shard),
        &|| controller().reads(&shard),
        &|| controller().owns(&shard),
        &|| controller().watches(&shard, itself()),
    ];
    for declare in uses {
        let panic = catch_unwind(AssertUnwindSafe(declare)).err().unwrap().downcast::<String>().unwrap();
        assert!(panic.starts_with("a controller cannot use the informer of configmaps (shard 0/2)"), "{panic}");
    }
}

#[test]
fn invalid_shard_is_named() {
    for text in ["", "1", "4/4", "0/0", "-1/4", "0/65536", "0/4/2"] {
        let error = text.parse::<Shard>().unwrap_err().to_string();
        assert!(error.starts_with(&format!("invalid shard {text:?}: expected INDEX/COUNT")), "{error}");
    }
}
