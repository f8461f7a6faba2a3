//! Runs one recording reconciler under kube-runtime and under `start_kube`, over seeded histories in paused time.
//!
//! The histories leave out what docs/from-kube-rs.md lists as different: relists, debouncing, panics and a change of owner.

use crate::support::cached;
use futures_util::{Stream, StreamExt};
use informer_core::rng::Rng;
use informer_kube::{KubeControllerExt, KubeObject};
use informer_tokio::objects::Version;
use informer_tokio::sources::{FedSpec, Feeder};
use informer_tokio::{Controller, Factory, Obj, Object, sources};
use k8s_openapi::api::core::v1::{ConfigMap, Secret};
use kube::ResourceExt;
use kube::runtime::controller::{self, Action};
use kube::runtime::reflector::{self, ObjectRef};
use kube::runtime::watcher::{self, Event};
use kube::runtime::{WatchStreamExt, predicates};
use serde_json::json;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, sleep_until};

const SEEDS: u64 = 200;
const PARENTS: u64 = 7;
const SECONDS: u64 = 60;

/// Events happen on whole seconds. Every reconcile takes this much longer, so that nothing else coincides with one.
const OFFSET: Duration = Duration::from_millis(7);

/// Both runtimes round their timers to milliseconds.
const TOLERANCE: Duration = Duration::from_millis(200);

#[derive(Clone)]
enum Change {
    Parent(Event<ConfigMap>),
    Child(Event<Secret>),
}

/// One change for each second.
fn history(seed: u64) -> Vec<Change> {
    let mut rng = Rng::new(seed);
    let mut parents = BTreeMap::<u64, ConfigMap>::new();
    let mut children = BTreeMap::<u64, Secret>::new();
    let mut changes = Vec::new();
    for version in 2..2 + SECONDS {
        let number = rng.below(PARENTS);
        let is_deletion = rng.below(5) == 0;
        let metadata = json!({"namespace": "web", "name": format!("p{number}"), "uid": format!("u{version}")});
        changes.push(if rng.below(3) > 0 {
            let is_new = !parents.contains_key(&number);
            let parent = parents.entry(number).or_insert_with(|| parse(json!({"metadata": metadata})));
            parent.metadata.resource_version = Some(version.to_string());
            parent.labels_mut().insert("color".into(), rng.below(2).to_string());
            Change::Parent(match is_deletion && !is_new {
                true => Event::Delete(parents.remove(&number).unwrap()),
                false => Event::Apply(parent.clone()),
            })
        } else {
            let is_new = !children.contains_key(&number);
            let child = children.entry(number).or_insert_with(|| parse(json!({"metadata": metadata})));
            let owner =
                |name: u64| json!({"apiVersion": "v1", "kind": "ConfigMap", "name": format!("p{name}"), "uid": "u"});
            child.metadata.owner_references = Some(parse(json!([owner(number), owner(number / 2)])));
            child.metadata.resource_version = Some(version.to_string());
            Change::Child(match is_deletion && !is_new {
                true => Event::Delete(children.remove(&number).unwrap()),
                false => Event::Apply(child.clone()),
            })
        });
    }
    changes
}

fn parse<K: serde::de::DeserializeOwned>(json: serde_json::Value) -> K {
    serde_json::from_value(json).unwrap()
}

#[derive(Debug)]
struct Failure(Action);

impl std::fmt::Display for Failure {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("failed")
    }
}

impl std::error::Error for Failure {}

#[derive(Debug, Default)]
struct Log {
    /// The start of each reconcile, and the version that it received.
    runs: Vec<(Duration, String)>,
    results: Vec<Result<Action, Action>>,
}

struct Recorder {
    seed: u64,
    start: Instant,
    logs: Mutex<BTreeMap<String, Log>>,
}

impl Recorder {
    fn new(seed: u64) -> Arc<Self> {
        Arc::new(Recorder { seed, start: Instant::now(), logs: Mutex::default() })
    }

    fn record(&self, item: Result<(ObjectRef<ConfigMap>, Action), controller::Error<Failure, watcher::Error>>) {
        let (name, result) = match item {
            Ok((parent, action)) => (parent.name, Ok(action)),
            Err(controller::Error::ReconcilerFailed(Failure(action), parent)) => (parent.name, Err(action)),
            Err(controller::Error::ObjectNotFound(_)) => return,
            Err(error) => panic!("{error}"),
        };
        self.logs.lock().unwrap().entry(name).or_default().results.push(result);
    }

    async fn play(&self, mut send: impl FnMut(Change)) -> BTreeMap<String, Log> {
        for (second, change) in (1..).zip(history(self.seed)) {
            sleep_until(self.start + Duration::from_secs(second)).await;
            send(change);
        }
        sleep(Duration::from_secs(3_600)).await;
        std::mem::take(&mut self.logs.lock().unwrap())
    }
}

/// Its duration and result depend only on the seed, the name and the number of earlier reconciles.
async fn reconcile(parent: Arc<ConfigMap>, recorder: Arc<Recorder>) -> Result<Action, Failure> {
    let name = parent.name_any();
    let earlier = {
        let mut logs = recorder.logs.lock().unwrap();
        let runs = &mut logs.entry(name.clone()).or_default().runs;
        runs.push((recorder.start.elapsed(), parent.resource_version().unwrap()));
        runs.len() as u64
    };
    let mut rng = Rng::new(recorder.seed << 32 | earlier << 8 | name[1..].parse::<u64>().unwrap());
    sleep(OFFSET + Duration::from_secs([0, 0, 2, 9][rng.below(4) as usize])).await;
    let action = match rng.below(3) {
        0 => Action::await_change(),
        _ => Action::requeue(Duration::from_secs(rng.below(12))),
    };
    if rng.below(3) == 0 { Err(Failure(action)) } else { Ok(action) }
}

fn error_policy(_: Arc<ConfigMap>, failure: &Failure, _: Arc<Recorder>) -> Action {
    failure.0.clone()
}

fn watch<K: Send>() -> (mpsc::UnboundedSender<Event<K>>, impl Stream<Item = watcher::Result<Event<K>>> + Send) {
    let (sender, mut events) = mpsc::unbounded_channel();
    for event in [Event::Init, Event::InitDone] {
        assert!(sender.send(event).is_ok());
    }
    (sender, futures_util::stream::poll_fn(move |cx| events.poll_recv(cx)).map(Ok))
}

async fn under_kube_runtime(seed: u64, is_filtered: bool) -> BTreeMap<String, Log> {
    let recorder = Recorder::new(seed);
    let (parents, parent_events) = watch::<ConfigMap>();
    let (children, child_events) = watch::<Secret>();
    let (store, writer) = reflector::store();
    let filter = move |parent: &ConfigMap| predicates::labels(parent).filter(|_| is_filtered);
    let triggers = parent_events.reflect(writer).applied_objects().predicate_filter(filter, Default::default());
    let results = kube::runtime::Controller::for_stream(triggers, store)
        .owns_stream(child_events.touched_objects())
        .run(reconcile, error_policy, Arc::clone(&recorder));
    let reporting = Arc::clone(&recorder);
    let running = tokio::spawn(results.map(move |item| reporting.record(item)).count());
    let send = |change| match change {
        Change::Parent(event) => parents.send(event).unwrap(),
        Change::Child(event) => children.send(event).unwrap(),
    };
    let logs = recorder.play(send).await;
    running.abort();
    logs
}

fn feed<K>(feeder: &Feeder<KubeObject<K>>, event: Event<K>)
where
    K: Object + serde::Serialize,
{
    let cached = |object: K| Obj::of(KubeObject::decode(json!(object).to_string().as_bytes(), &K::resource()).unwrap());
    match event {
        Event::Apply(object) => feeder.apply(sources::Change::Applied(cached(object).unwrap())).unwrap(),
        Event::Delete(object) => feeder.apply(sources::Change::Deleted(cached(object).unwrap())).unwrap(),
        Event::Init | Event::InitApply(_) | Event::InitDone => unreachable!(),
    }
}

async fn under_start_kube(seed: u64, is_filtered: bool) -> BTreeMap<String, Log> {
    let recorder = Recorder::new(seed);
    let factory = Factory::offline();
    let (parents, parent_feeder) = factory.fed(FedSpec::<KubeObject<ConfigMap>>::of(ConfigMap::resource())).unwrap();
    let (children, child_feeder) = factory.fed(FedSpec::<KubeObject<Secret>>::of(Secret::resource())).unwrap();
    let filter = move |parent: &ConfigMap| predicates::labels(parent).filter(|_| is_filtered);
    let reporting = Arc::clone(&recorder);
    let controller = Controller::new(parents).when(cached::predicate(filter)).owns(&children).workers(usize::MAX);
    let _running =
        controller.start_kube_with_results(reconcile, error_policy, Arc::clone(&recorder), move |parent, result| {
            reporting.record(cached::run_item(&*parent, result));
            std::future::ready(())
        });
    factory.start();
    parent_feeder.list([], Version::new("1")).unwrap();
    child_feeder.list([], Version::new("1")).unwrap();
    let send = |change| match change {
        Change::Parent(event) => feed(&parent_feeder, event),
        Change::Child(event) => feed(&child_feeder, event),
    };
    recorder.play(send).await
}

#[tokio::test(start_paused = true)]
async fn start_kube_runs_the_same_reconciles_as_kube_runtime() {
    let mut compared = 0;
    for seed in 0..SEEDS {
        let is_filtered = seed % 2 == 0;
        let theirs = under_kube_runtime(seed, is_filtered).await;
        let ours = under_start_kube(seed, is_filtered).await;
        assert!(theirs.keys().eq(ours.keys()), "seed {seed}");
        for ((name, theirs), ours) in theirs.iter().zip(ours.values()) {
            let is_same = |(one, other): (&(Duration, String), &(Duration, String))| {
                one.0.abs_diff(other.0) < TOLERANCE && one.1 == other.1
            };
            let is_equal = theirs.runs.len() == ours.runs.len() && theirs.runs.iter().zip(&ours.runs).all(is_same);
            assert!(is_equal, "seed {seed}, {name}\nkube: {:?}\nours: {:?}", theirs.runs, ours.runs);
            assert_eq!(theirs.results, ours.results, "seed {seed}, {name}");
            compared += ours.runs.len() as u64;
        }
    }
    assert!(compared > 20 * SEEDS, "only {compared} reconciles were compared");
}
