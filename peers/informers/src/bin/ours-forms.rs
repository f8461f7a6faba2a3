//! Our informer on tokio with one handler, in the storage form that `PEERS_FORM` names. See `informer_peers::forms`.

use informer_peers::forms::{FORM, kubeconfig};
use informer_peers::meter::Meter;
use informer_peers::side::{Outcome, Task, Work};
use informer_tokio::objects::ForeignProtobuf;
use informer_tokio::{
    Client, Compact, Config, Factory, Informer, InformerSpec, LossyObjectMeta, Object, Resource, projection,
};
use k8s_openapi::api::core::v1::Pod;
use k8s_openapi_0_28::api::core::v1::Pod as OlderPod;
use serde::Deserialize;
use std::hint::black_box;
use std::time::Duration;

const SYNC_TIMEOUT: Duration = Duration::from_secs(600);

/// The most objects that are read to measure the cost of a read.
const READS: usize = 20_000;

fn main() {
    let pods = InformerSpec::<Pod>::new;
    let older = || InformerSpec::<ForeignProtobuf<OlderPod>>::of(Pod::resource());
    let compact = || InformerSpec::<Compact<Pod>>::new().without_managed_fields();
    match std::env::var(FORM).expect(FORM).as_str() {
        "pod" => run(pods(), no_index, |pod| pod.spec.is_some()),
        "lean" => run(pods().without_managed_fields(), no_index, |pod| pod.spec.is_some()),
        "older" => run(older().without_managed_fields(), no_index, |pod| pod.spec.is_some()),
        "compact" => run(compact(), no_index, |pod| black_box(pod.unpack()).spec.is_some()),
        "indexed" => run(compact(), index_by_node, |pod| node(pod).is_some()),
        "projection" => run(InformerSpec::<Projection>::new(), no_index, |pod| !pod.spec.node_name.is_empty()),
        other => panic!("unknown form {other:?}"),
    }
}

fn no_index<T>(_: &Informer<T>) {}

fn index_by_node(pods: &Informer<Compact<Pod>>) {
    pods.index("node", |pod| node(pod));
}

fn node(pod: &Compact<Pod>) -> Option<String> {
    Some(pod.read::<Placement>().ok()?.spec.node_name)
}

fn run<T: Object>(spec: InformerSpec<T>, add_index: fn(&Informer<T>), read: fn(&T) -> bool) -> ! {
    let task = Task::from_args();
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build().expect("a runtime");
    let mut outcome = Outcome::default();

    let meter = Meter::start();
    let (_factory, pods) = runtime.block_on(async {
        let config = Config::from_kubeconfig(kubeconfig().expect("a cluster"), None).expect("a kubeconfig");
        let factory = Factory::new(Client::connect(config).expect("a client"));
        let pods = factory.informer_with(spec);
        add_index(&pods);
        let handler = pods.handle(|event| _ = black_box(event));
        factory.start();
        factory.synced(SYNC_TIMEOUT).await.expect("a complete list");
        assert!(handler.synced().await, "the handler has seen everything");
        (factory, pods.lister())
    });
    outcome.sync = Some(Work::of(&meter, task.objects));
    assert_eq!(pods.len(), task.objects, "all objects are in the cache");
    outcome.settle();

    let mut sample: Vec<_> = pods.list().iter().step_by(task.objects.div_ceil(READS)).cloned().collect();
    sample.sort_by_cached_key(|pod| pod.uid().to_string()); // a random order
    let keys: Vec<_> = sample.iter().map(|pod| pod.key().to_key()).collect();
    let meter = Meter::start();
    assert!(keys.iter().all(|key| read(&pods.get(key).expect("a cached Pod"))));
    outcome.reads = Some(Work::of(&meter, keys.len()));
    outcome.print_and_exit()
}

#[derive(Deserialize)]
struct Placement {
    spec: Spec,
}
projection!(Placement of Pod, without metadata);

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
