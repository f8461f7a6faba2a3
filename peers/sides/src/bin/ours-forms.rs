//! Our informer on tokio with one handler, in the storage form that `PEERS_FORM` names. See `informer_peers::forms`.

use informer_peers::forms::{FORM, kubeconfig};
use informer_peers::meter::Meter;
use informer_peers::side::{Outcome, Task, Work};
use informer_sides::{TIMEOUT, counting};
use informer_tokio::{
    Client, Compact, Config, DynamicObject, Factory, InformerSpec, Lister, LossyObjectMeta, MetadataOnly, Notification,
    Object, Resource,
};
use k8s_openapi::api::core::v1::Pod;
use serde::Deserialize;
use std::hint::black_box;

/// The most objects that are read to measure the cost of a read.
const READS: usize = 20_000;

/// The number of different Pods that the floor clones.
const SAMPLES: usize = 200;

/// The distance between the Pods of consecutive events, as in `cmd/pods`.
const STRIDE: usize = 7919;

fn main() {
    let pods = InformerSpec::<Pod>::new;
    match std::env::var(FORM).expect(FORM).as_str() {
        "pod" => run(pods(), |pod| pod.spec.is_some()),
        "json" => run(pods().json_only(), |pod| pod.spec.is_some()),
        "lean" => run(pods().without_managed_fields(), |pod| pod.spec.is_some()),
        "dynamic" => run(InformerSpec::<DynamicObject>::of(Pod::resource()), |pod| !pod.json().is_empty()),
        "compact" => run(InformerSpec::<Compact<Pod>>::new().without_managed_fields(), |pod| {
            black_box(pod.unpack()).spec.is_some()
        }),
        "projection" => run(InformerSpec::<Projection>::new(), |pod| !pod.spec.node_name.is_empty()),
        "metadata" => {
            run(InformerSpec::<MetadataOnly<Pod>>::new().without_managed_fields(), |pod| !pod.metadata.name.is_empty())
        }
        "clone" => clone_floor(),
        other => panic!("unknown form {other:?}"),
    }
}

async fn sync<T: Object>(
    task: &Task,
    spec: InformerSpec<T>,
    handler: impl FnMut(&Notification<T>) + Send + 'static,
) -> (Factory, Lister<T>) {
    let config = kubeconfig().map_or_else(|| Config::from_url(&task.url()), |file| Config::from_kubeconfig(file, None));
    let factory = Factory::new(Client::connect(config.expect("a configuration")).expect("a client"));
    let pods = factory.informer_with(spec);
    let handler = pods.handle(handler);
    factory.start();
    factory.synced(TIMEOUT).await.expect("a complete list");
    assert!(handler.synced().await, "the handler has seen everything");
    (factory, pods.lister())
}

fn run<T: Object>(spec: InformerSpec<T>, read: fn(&T) -> bool) -> ! {
    let task = Task::from_args();
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build().expect("a runtime");
    let (handler, all_seen) = counting(task.events);
    let mut outcome = Outcome::default();

    let meter = Meter::start();
    let (_factory, pods) = runtime.block_on(sync(&task, spec, handler));
    outcome.sync = Some(Work::of(&meter, task.objects));
    assert_eq!(pods.len(), task.objects, "all objects are in the cache");
    outcome.settle();

    if task.events > 0 {
        let meter = Meter::start();
        task.trigger().expect("a watch to send events on");
        all_seen.recv_timeout(TIMEOUT).expect("all events");
        outcome.events = Some(Work::of(&meter, task.events));
    }

    let mut sample: Vec<_> = pods.list().iter().step_by(task.objects.div_ceil(READS)).cloned().collect();
    sample.sort_by_cached_key(|pod| pod.uid().to_string()); // a random order
    let keys: Vec<_> = sample.iter().map(|pod| pod.key().to_key()).collect();
    let meter = Meter::start();
    assert!(keys.iter().all(|key| read(&pods.get(key).expect("a cached Pod"))));
    outcome.reads = Some(Work::of(&meter, keys.len()));
    outcome.print_and_exit()
}

/// The floor for any cache of whole `k8s-openapi` Pods: allocating and freeing them on one thread, with no IO or parsing.
fn clone_floor() -> ! {
    let task = Task::from_args();
    let mut outcome = Outcome::default();
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build().expect("a runtime");
    // Compact storage, so that the clones do not find freed memory to reuse.
    let (_factory, pods) = runtime.block_on(sync(&task, InformerSpec::<Compact<Pod>>::new(), counting(0).0));
    let samples: Vec<_> = pods.list().iter().step_by(task.objects.div_ceil(SAMPLES)).map(|pod| pod.unpack()).collect();
    let clone = |n: usize, of: usize| samples[n * samples.len() / of].clone();

    let meter = Meter::start();
    let mut cache: Vec<_> = (0..task.objects).map(|n| clone(n, task.objects)).collect();
    outcome.sync = Some(Work::of(&meter, task.objects));
    if task.events > 0 {
        let meter = Meter::start();
        (0..task.events).for_each(|n| cache[n * STRIDE % task.objects] = clone(n, task.events));
        outcome.events = Some(Work::of(&meter, task.events));
    }
    black_box(&cache);
    outcome.print_and_exit()
}

/// Eleven fields: the eight of `LossyObjectMeta` that the Pods have, the node, the phase and the address.
#[derive(Deserialize)]
struct Projection {
    metadata: LossyObjectMeta,
    spec: Spec,
    #[serde(rename = "status")]
    _status: Status,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Spec {
    node_name: String,
}

#[derive(Deserialize)]
struct Status {
    #[serde(rename = "phase")]
    _phase: String,
    #[serde(rename = "podIP")]
    _address: String,
}

impl Object for Projection {
    type Meta = LossyObjectMeta;
    const PROTOBUF: bool = true;

    fn resource() -> Resource {
        Pod::resource()
    }

    fn metadata(&self) -> &LossyObjectMeta {
        &self.metadata
    }
}
