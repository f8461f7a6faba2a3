//! A controller does not run a key while a multi-namespace source could hide a live object from it.

use super::*;
use informer_core::controller::{Run, Verdict, itself};
use informer_runtime::informers::informer::manual::FedSpec;
use informer_runtime::operators::controller::{ControllerBuilder, ControllerCore, Work};

pub(super) const NONE: [&str; 0] = [];

pub(super) struct Worker(pub(super) Arc<ControllerCore>, Vec<Box<dyn HandlerLoop>>);

impl Worker {
    /// A child enqueues the parent of the same name.
    pub(super) fn new(factory: &FactoryCore, parents: &InformerHandle<DynamicObject>, children: &mut Multi) -> Self {
        let (core, sources) =
            ControllerBuilder::new(parents.clone()).watches(&children.informer, itself()).build(factory);
        children.tick();
        Worker(core, sources)
    }

    pub(super) fn next(&mut self) -> Option<Run> {
        for source in &mut self.1 {
            while source.step() == Step::Delivered {}
        }
        if let Work::Run(run) = self.0.next() { Some(run) } else { None }
    }

    /// Reconciles until nothing may run, and returns the keys.
    pub(super) fn drain(&mut self) -> Vec<String> {
        let mut keys = Vec::new();
        while let Some(run) = self.next() {
            keys.push(self.0.finished(run, Verdict::Done).key.to_string());
        }
        keys.sort();
        keys
    }
}

/// Parents and children in the namespaces `a` and `b`, all reconciled.
pub(super) fn settled(factory: &FactoryCore) -> (Multi, Multi, Worker) {
    let [mut parents, mut children] = [(); 2].map(|()| Multi::synced(factory, &["a", "b"], &["x"]));
    let mut worker = Worker::new(factory, &parents.informer, &mut children);
    parents.tick();
    assert_eq!(worker.drain(), ["a/x", "b/x"]);
    (parents, children, worker)
}

#[test]
fn key_waits_until_every_source_has_its_namespace() {
    let reports = Arc::new(AtomicU32::new(0));
    let counter = Arc::clone(&reports);
    let factory = factory_with(FactoryOptions::observed(Arc::new(move |observed| {
        if let Observed::NamespaceNotWatched { namespace: "c", source: "pods in namespace set 2", .. } = observed {
            counter.fetch_add(1, Ordering::Relaxed);
        }
    })));
    let (mut parents, mut children, mut worker) = settled(&factory);
    parents.namespaces.add("c").unwrap();
    parents.list("c", 6, &["x", "y"]);
    assert_eq!(worker.drain(), NONE);
    children.namespaces.add("c").unwrap();
    children.respond("c", 403, "");
    parents.event("MODIFIED", "a", "x", 7);
    assert_eq!(worker.drain(), ["a/x"]);
    assert_eq!((reports.load(Ordering::Relaxed), worker.0.problems(9).len()), (1, 2));

    let seen = worker.0.signal().generation();
    children.list("c", 8, &[]);
    assert_ne!(worker.0.signal().generation(), seen, "an empty list wakes the workers too");
    assert_eq!(worker.drain(), ["c/x", "c/y"]);
}

#[test]
fn child_does_not_run_a_parent_that_is_unlisted_or_undecodable() {
    let factory = factory();
    let (mut parents, mut children, mut worker) = settled(&factory);
    parents.namespaces.add("c").unwrap();
    children.namespaces.add("c").unwrap();
    children.list("c", 6, &["orphan", "x"]);
    worker.0.enqueue(Key::new("c", "bad"));
    assert_eq!(worker.drain(), NONE);
    parents.list("c", 7, &["x", "bad"]);
    assert_eq!(worker.drain(), ["c/orphan", "c/x"]);
    parents.event("DELETED", "c", "bad", 8);
    assert_eq!(worker.drain(), ["c/bad"]);

    parents.event("ADDED", "c", "bad", 9);
    parents.remove("c");
    assert_eq!(worker.drain(), NONE);
}

#[test]
fn removal_waits_for_a_running_reconcile_and_starts_none() {
    for stopped in [false, true] {
        let factory = factory();
        let (mut parents, mut children, mut worker) = settled(&factory);
        parents.event("MODIFIED", "a", "x", 6);
        let run = worker.next().unwrap();
        if stopped {
            worker.0.stop();
        }
        for source in [&mut parents, &mut children] {
            source.remove("a");
            assert!(source.informer.lister().get(run.key()).is_some());
        }
        let seen = factory.wake().generation();
        worker.0.finished(run, Verdict::Retry("failed".into()));
        assert_ne!(factory.wake().generation(), seen);
        for source in [&mut parents, &mut children] {
            source.tick();
            assert_eq!(versions(&source.informer), ["b/x@5"]);
        }
        assert_eq!(worker.drain(), NONE);
        assert!(stopped || worker.0.problems(9).is_empty(), "keys of a removed namespace are forgotten");
    }
}

#[test]
fn no_reconcile_is_lost_when_a_namespace_comes_back() {
    let factory = factory();
    let (mut parents, mut children, mut worker) = settled(&factory);
    parents.event("MODIFIED", "a", "x", 6);
    parents.namespaces.remove("a");
    assert_eq!(worker.drain(), NONE);
    parents.namespaces.add("a").unwrap();
    parents.tick();
    assert_eq!(worker.drain(), ["a/x"], "the removal was cancelled before the driver saw it");

    children.remove("b");
    assert_eq!(worker.drain(), NONE);
    children.namespaces.add("b").unwrap();
    children.list("b", 9, &[]);
    assert_eq!(worker.drain(), ["b/x"], "the child was deleted while it was not watched");
}

#[test]
fn revoked_namespace_is_held_until_it_is_listed_again() {
    let factory = factory();
    let (mut parents, mut children, mut worker) = settled(&factory);
    parents.fail_watch("a", 403);
    children.event("ADDED", "a", "new", 7);
    assert_eq!(worker.drain(), NONE);
    parents.respond("a", 500, "");
    assert_eq!(worker.drain(), NONE, "another failure does not end the 403");
    parents.list("a", 8, &["x", "new"]);
    assert_eq!(worker.drain(), ["a/new", "a/x"]);
}

#[test]
fn cluster_scoped_key_needs_all_namespaces() {
    let factory = factory();
    let mut children = Multi::start(&factory, &["a", "b"]);
    let (nodes, feeder) = factory.fed(FedSpec::of("nodes".parse().unwrap())).unwrap();
    let mut worker = Worker::new(&factory, &nodes, &mut children);
    feeder.list([], Version::new("1")).unwrap();
    children.list("a", 5, &["x"]);
    children.respond("b", 403, "");
    assert_eq!(worker.drain(), NONE);
    children.list("b", 6, &[]);
    let run = worker.next().unwrap();
    children.remove("a");
    assert_eq!(versions(&children.informer), ["a/x@5"]);
    worker.0.finished(run, Verdict::Done);
    children.tick();
    assert_eq!(versions(&children.informer), NONE);
    assert_eq!(worker.drain(), NONE);
}
