//! Our informer with one handler, in the storage form that `PEERS_FORM` names. See `informer_peers::forms`.
//!
//! The form `readme` is the README's program, with its index and worker, and `threads` is `lean`. Both use
//! `informer-blocking`. The others run on tokio.

use informer_blocking::queues::WorkQueue;
use informer_peers::forms::{FORM, SHAPE, count_update, is_in_turnovers, kubeconfig, serve};
use informer_peers::meter::Meter;
use informer_peers::side::{Outcome, Task, Work};
use informer_tokio::handlers::Cause;
use informer_tokio::objects::ForeignProtobuf;
use informer_tokio::objects::LossyObjectMeta;
use informer_tokio::{
    Client, Compact, Config, Factory, Informer, InformerSpec, Lister, Lookup, Notification, Object, Resource,
    impl_object, projection,
};
use k8s_openapi::api::core::v1::{Pod, PodSpec, PodStatus, Secret};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use k8s_openapi_0_28::api::core::v1::Pod as OlderPod;
use serde::Deserialize;
use std::hint::black_box;
use std::sync::mpsc;
use std::time::Duration;

const SYNC_TIMEOUT: Duration = Duration::from_secs(600);

/// The most objects that are read to measure the cost of a read.
const READS: usize = 20_000;

fn main() {
    let form = std::env::var(FORM).expect(FORM);
    match std::env::var(SHAPE).expect(SHAPE).as_str() {
        "custom" => run_compact::<Workload>(&form, |workload| workload.spec.node_name),
        "secrets" => run_compact::<Secret>(&form, |secret| secret.type_),
        _ => run_pods(&form),
    }
}

fn run_pods(form: &str) -> ! {
    let pods = InformerSpec::<Pod>::new;
    let older = || InformerSpec::<ForeignProtobuf<OlderPod>>::of(Pod::resource());
    let compact = || InformerSpec::<Compact<Pod>>::new().without_managed_fields();
    match form {
        "pod" => run(pods(), no_index, |pod| pod.spec.is_some()),
        "lean" => run(pods().without_managed_fields(), no_index, |pod| pod.spec.is_some()),
        "threads" => run_on_threads(pods().without_managed_fields(), |pod| pod.spec.is_some()),
        "older" => run(older().without_managed_fields(), no_index, |pod| pod.spec.is_some()),
        "compact" => run(compact(), no_index, |pod| black_box(pod.unpack()).spec.is_some()),
        "indexed" => run(compact(), index_by_node, |pod| node(pod).is_some()),
        "projection" => run(InformerSpec::<Projection>::new(), no_index, |pod| !pod.spec.node_name.is_empty()),
        other => run_compact::<Pod>(other, |pod| pod.spec?.node_name),
    }
}

/// Runs one of the forms that every kind has. `group` gives an object's value in the index.
fn run_compact<T: Object>(form: &str, group: fn(T) -> Option<String>) -> ! {
    match form {
        "readme" => run_with_worker(group),
        "whole-compact" => run(InformerSpec::<Compact<T>>::new(), no_index, is_unpacked),
        other => panic!("unknown form {other:?}"),
    }
}

fn is_unpacked<T: Object>(object: &Compact<T>) -> bool {
    black_box(object.unpack());
    true
}

fn run_with_worker<T: Object>(group: fn(T) -> Option<String>) -> ! {
    let meter = Meter::start();
    let factory = informer_blocking::Factory::new(informer_blocking::Client::connect(config()).expect("a client"));
    let objects = factory.informer_with(InformerSpec::<Compact<T>>::new().without_managed_fields());
    let by_group = objects.index("group", move |object| group(object.unpack()));
    let queue = WorkQueue::new();
    objects.enqueue_to(&queue);
    factory.start();
    factory.synced(SYNC_TIMEOUT).expect("a complete list");

    let lister = objects.lister();
    let (report_first_pass, first_pass) = mpsc::channel();
    let mut unseen = lister.len();
    std::thread::spawn(move || {
        queue.work(|key| -> Result<(), String> {
            assert!(matches!(lister.lookup(key), Lookup::Present(_)));
            black_box(by_group.count("node-1"));
            if unseen == 0 {
                count_update();
                return Ok(());
            }
            unseen -= 1;
            if unseen == 0 {
                report_first_pass.send(()).expect("the main thread waits");
            }
            Ok(())
        });
    });
    first_pass.recv().expect("the worker has seen everything");
    after_sync(&meter, &objects.lister(), is_unpacked)
}

fn no_index<T>(_: &Informer<T>) {}

fn index_by_node(pods: &Informer<Compact<Pod>>) {
    pods.index("node", |pod| node(pod));
}

fn node(pod: &Compact<Pod>) -> Option<String> {
    Some(pod.read::<Placement>().ok()?.spec.node_name)
}

fn config() -> Config {
    Config::from_kubeconfig(kubeconfig().expect("a cluster"), None).expect("a kubeconfig")
}

fn handle<T>(event: &Notification<T>) {
    if matches!(black_box(event), Notification::Updated { cause: Cause::Watch, .. }) {
        count_update();
    }
}

fn run<T: Object>(spec: InformerSpec<T>, add_index: fn(&Informer<T>), read: fn(&T) -> bool) -> ! {
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build().expect("a runtime");
    let meter = Meter::start();
    let (_factory, pods) = runtime.block_on(async {
        let factory = Factory::new(Client::connect(config()).expect("a client"));
        let pods = factory.informer_with(spec);
        add_index(&pods);
        let handler = pods.handle(handle::<T>);
        factory.start();
        factory.synced(SYNC_TIMEOUT).await.expect("a complete list");
        assert!(handler.synced().await, "the handler has seen everything");
        (factory, pods)
    });
    after_sync(&meter, &pods.lister(), read)
}

fn run_on_threads(spec: InformerSpec<Pod>, read: fn(&Pod) -> bool) -> ! {
    let meter = Meter::start();
    let factory = informer_blocking::Factory::new(informer_blocking::Client::connect(config()).expect("a client"));
    let pods = factory.informer_with(spec);
    let handler = pods.handle(handle::<Pod>);
    factory.start();
    factory.synced(SYNC_TIMEOUT).expect("a complete list");
    assert!(handler.wait_synced(SYNC_TIMEOUT).expect("a plain thread"), "the handler has seen everything");
    after_sync(&meter, &pods.lister(), read)
}

/// `meter` was started before the sync.
fn after_sync<T: Object>(meter: &Meter, pods: &Lister<T>, read: fn(&T) -> bool) -> ! {
    let task = Task::from_args();
    let mut outcome = Outcome { sync: Some(Work::of(meter, task.objects)), ..Outcome::default() };
    assert_eq!(pods.len(), task.objects, "all objects are in the cache");
    outcome.settle();
    if !is_in_turnovers() {
        outcome.reads = Some(measure_reads(pods, read));
    }
    serve(&outcome)
}

fn measure_reads<T: Object>(pods: &Lister<T>, read: fn(&T) -> bool) -> Work {
    let mut sample: Vec<_> = pods.list().iter().step_by(pods.len().div_ceil(READS)).cloned().collect();
    sample.sort_by_cached_key(|pod| pod.uid().to_string()); // a random order
    let keys: Vec<_> = sample.iter().map(|pod| pod.key().to_key()).collect();
    let meter = Meter::start();
    assert!(keys.iter().all(|key| read(&pods.get(key).expect("a cached Pod"))));
    Work::of(&meter, keys.len())
}

/// A custom resource with the fields of a Pod. Its metadata has the type that kube's derive gives it.
#[derive(Deserialize)]
struct Workload {
    metadata: ObjectMeta,
    spec: PodSpec,
    #[serde(rename = "status")]
    _status: PodStatus,
}
impl_object!(Workload, Resource::namespaced("example.com", "v1", "workloads", "Workload"), ObjectMeta);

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
