//! The informers of a controller's related kinds: fixed sets, and the fallback from a cluster-wide watch.

use super::controller::{NONE, Worker};
use super::*;
use informer_core::controller::Verdict;
use informer_runtime::__private::{confine, in_namespaces};
use informer_runtime::informers::informer::InformerDefaults;
use informer_runtime::operators::controller::ControllerBuilder;

const ALL: &str = "";

fn set(names: &[&str]) -> BTreeSet<String> {
    names.iter().map(ToString::to_string).collect()
}

fn maps() -> InformerSpec<DynamicObject> {
    InformerSpec::of(Resource::namespaced("", "v1", "configmaps", "ConfigMap"))
}

fn nodes() -> InformerSpec<DynamicObject> {
    InformerSpec::of("nodes".parse().unwrap())
}

fn subjects(factory: &FactoryCore) -> Vec<String> {
    factory.health().informers.into_iter().map(|informer| informer.subject).collect()
}

/// Returns a factory, and the lines of the failures and fallbacks that it reports.
fn logging_factory() -> (FactoryCore, Arc<Mutex<Vec<String>>>) {
    let lines = Arc::new(Mutex::new(Vec::new()));
    let log = Arc::clone(&lines);
    let factory = factory_with(FactoryOptions::observed(Arc::new(move |observed| {
        if observed.is_failure() || matches!(observed, Observed::Notice { notice: Notice::NamespaceFallback, .. }) {
            log.lock().push(observed.to_string());
        }
    })));
    (factory, lines)
}

/// Synced parents in `a` and `b`, and children whose cluster-wide list is in flight.
fn undecided(factory: &FactoryCore) -> (Multi, Multi, Worker) {
    let mut parents = Multi::synced(factory, &["a", "b"], &["x"]);
    let children = ControllerBuilder::new(parents.informer.clone()).related_informer(factory, spec());
    let mut children = Multi::drive(factory, children, parents.namespaces.clone());
    let mut worker = Worker::new(factory, &parents.informer, &mut children);
    parents.tick();
    assert!(children.requests.keys().eq([ALL]) && worker.drain().is_empty());
    (parents, children, worker)
}

#[test]
fn fixed_set_is_shared_by_requests_for_the_same_namespaces() {
    let factory = factory();
    for names in [&["a", "b"][..], &["b", "a"], &["a"], &[], &["a", "b", "c", "d", "e"], &["a", "b", "c", "d", "f"]] {
        factory.informer(confine(spec(), &set(names))).unwrap();
    }
    let long = r#"pods in namespaces "a", "b", "c", "d" and 1 more"#;
    assert_eq!(
        subjects(&factory),
        [r#"pods in namespace "a""#, "pods in no namespace", r#"pods in namespaces "a", "b""#, long, long]
    );
    assert!(matches!(factory.informer(confine(spec().strict(), &set(&["a", "b"]))), Err(Error::Conflict(_))));
    assert!(matches!(factory.informer(confine(spec(), &set(&["a", ""]))), Err(Error::InvalidSpec(_))));
}

#[test]
fn related_kind_follows_the_fixed_set_unless_a_spec_has_a_namespace() {
    let related = |parents, spec| {
        let factory = factory();
        let namespaces = set(&["a", "b"]);
        let parents = factory.informer(confine(parents, &namespaces)).unwrap();
        let builder = in_namespaces(ControllerBuilder::new(parents), Some(namespaces));
        format!("{:?}", builder.related_informer(&factory, spec))
    };
    let labelled = maps().optional().labels(&"k=v".parse().unwrap());
    for (parents, spec, subject) in [
        (spec(), maps(), r#"configmaps in namespaces "a", "b""#),
        (nodes(), maps(), r#"configmaps in namespaces "a", "b""#),
        (spec(), labelled, r#"configmaps in namespaces "a", "b" with labels "k=v""#),
        (spec(), nodes(), "nodes"),
        (spec(), maps().namespace("c"), r#"configmaps in namespace "c""#),
        (spec(), maps().namespace(ALL), "configmaps"),
        (spec().namespace("a"), maps(), r#"configmaps in namespaces "a", "b""#),
        (spec().namespace("c"), maps(), r#"configmaps in namespace "c""#),
        (spec().namespace(ALL), maps(), "configmaps"),
    ] {
        assert_eq!(related(parents, spec), format!("informer of {subject}, {}", Phase::Idle));
    }
}

#[test]
fn fallback_holds_each_key_until_its_namespace_is_listed() {
    let (factory, log) = logging_factory();
    let (mut parents, mut children, mut worker) = undecided(&factory);
    parents.namespaces.add("c").unwrap();
    parents.list("c", 6, &["x"]);
    children.respond(ALL, 403, "");
    assert!(children.requests.keys().eq(["a", "b", "c"]));
    assert_eq!(*log.lock(), [format!("pods: {}", Notice::NamespaceFallback)]);

    children.list("a", 6, &["x"]);
    children.list("c", 6, &[]);
    assert_eq!(worker.drain(), NONE);
    children.respond("b", 403, "");
    assert_eq!(worker.drain(), ["a/x", "c/x"]);
    children.list("b", 7, &[]);
    assert_eq!(worker.drain(), ["b/x"]);
    assert_eq!(log.lock().len(), 2, "one fallback, and the failure in b");
}

#[test]
fn fallback_follows_the_parents_and_a_removal_waits_for_a_running_reconcile() {
    let (factory, log) = logging_factory();
    let (mut parents, mut children, mut worker) = undecided(&factory);
    children.respond(ALL, 403, "");
    children.list("a", 6, &["x"]);
    children.list("b", 6, &["x"]);
    assert_eq!(worker.drain(), ["a/x", "b/x"]);

    parents.namespaces.add("c").unwrap();
    parents.list("c", 7, &["x"]);
    assert_eq!(worker.drain(), NONE);
    children.list("c", 7, &["x"]);
    let run = worker.next().unwrap();
    parents.namespaces.set(["a"]).unwrap();
    children.tick();
    assert_eq!(versions(&children.informer), ["a/x@6", "c/x@7"]);
    worker.0.finished(run, Verdict::Done);
    children.tick();
    assert!(children.requests.keys().eq(["a"]));
    assert_eq!(worker.drain(), NONE, "the children have left before their parents");
    assert_eq!(log.lock().len(), 1, "{:?}", log.lock());
}

#[test]
fn cluster_wide_watch_stays_after_other_failures_and_after_a_late_403() {
    let factory = factory();
    let (mut parents, mut children, mut worker) = undecided(&factory);
    children.respond(ALL, 500, "");
    parents.namespaces.add("c").unwrap();
    children.tick();
    assert_eq!(children.informer.last_failure().unwrap().code, 500);
    let items = [pod("a", "x", 6), pod("other", "x", 6)].join(",");
    children.respond(ALL, 200, &format!(r#"{{"metadata":{{"resourceVersion":"6"}},"items":[{items}]}}"#));
    children.open_watch(ALL);
    parents.list("c", 7, &["x"]);
    assert_eq!(worker.drain(), ["a/x", "b/x", "c/x"]);

    parents.remove("a");
    children.fail_watch(ALL, 403);
    children.respond(ALL, 403, "");
    children.request(ALL);
    assert!(children.requests.keys().eq([ALL]));
    assert_eq!(versions(&children.informer), ["a/x@6", "other/x@6"]);
    parents.event("MODIFIED", "b", "x", 8);
    assert_eq!(worker.drain(), ["b/x"], "as with any cluster-wide source");

    parents.namespaces.set(NONE).unwrap();
    let mut catch_up = CatchUpWait::new(&factory);
    _ = catch_up.poll(&factory, false);
    for source in [&mut parents, &mut children] {
        source.now = source.now + Duration::from_secs(20);
        source.tick();
    }
    assert!(
        !matches!(catch_up.poll(&factory, false), Ok(true)),
        "its keys are not held, so a catch-up must not skip it"
    );
}

#[test]
fn fallback_informer_is_shared_only_for_the_same_parents_and_stops_with_them() {
    let factory = factory();
    let related = |parents: &Multi| ControllerBuilder::new(parents.informer.clone()).related_informer(&factory, maps());
    let [mut one, other] = [(); 2].map(|()| Multi::start(&factory, &["a"]));
    let count = || subjects(&factory).iter().filter(|subject| *subject == "configmaps").count();
    let first = related(&one);
    related(&one);
    assert_eq!(count(), 1);
    related(&other);
    factory.informer(maps()).unwrap();
    assert_eq!(count(), 3);
    one.informer.request_stop();
    one.tick();
    assert!(first.is_stopped() && related(&one).is_stopped());
    assert_eq!(count(), 2);
}

#[test]
fn default_namespace_of_the_factory_replaces_the_cluster_wide_watch() {
    let factory = factory_with(FactoryOptions::default().with_defaults(InformerDefaults::new().namespace("own")));
    let (parents, _) = factory.multi_namespace(spec(), ["a", "b"]).unwrap();
    ControllerBuilder::new(parents).related_informer(&factory, maps());
    assert_eq!(subjects(&factory)[0], r#"configmaps in namespace "own""#);
}
