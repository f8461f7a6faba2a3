//! When one informer finds a restore, all list again, and controllers wait for those lists.

use super::controller::{NONE, settled};
use super::*;
use informer_runtime::operators::controller::Work;

impl Multi {
    /// Receives an event in `a` that is older than its cache, and lists the restored state of `a` and `b`.
    fn find_restore(&mut self) {
        self.event("MODIFIED", "a", "x", 2);
        assert_eq!(self.requests["b"].target(), "/api/v1/namespaces/b/pods?limit=500");
        self.list("a", 3, &["x"]);
        self.list("b", 3, &["x"]);
    }

    fn is_watching(&mut self) -> bool {
        self.tick();
        self.informer.phase() == Phase::Watching
    }
}

#[test]
fn restore_makes_every_informer_and_namespace_list_once() {
    let factory = factory();
    let single = factory.informer(spec()).unwrap();
    let mut driver = TestDriver::take(&factory);
    driver.list(&["lost"]);
    let [mut finder, mut other] = [(); 2].map(|()| Multi::synced(&factory, &["a", "b"], &["x", "lost"]));
    let seen = factory.wake().generation();
    finder.find_restore();
    assert_ne!(factory.wake().generation(), seen);

    assert_eq!(driver.process(IoEvent::Tick).0[0].target(), "/api/v1/pods?limit=500");
    driver.respond_to_list("3", &[]);
    other.list("a", 3, &[]);
    other.list("b", 9, &["x"]);
    assert_eq!(versions(&finder.informer), ["a/x@3", "b/x@3"]);
    assert_eq!((versions(&other.informer), versions(&single)), (vec!["b/x@9".into()], vec![]));
    assert!(finder.is_watching() && other.is_watching() && driver.process(IoEvent::Tick).0.is_empty());
    let mut later = Multi::synced(&factory, &["a"], &[]);
    assert!(later.is_watching());
}

#[test]
fn restore_holds_reconciles_until_every_source_has_listed() {
    let factory = factory();
    let (mut parents, mut children, mut worker) = settled(&factory);
    parents.find_restore();
    assert_eq!(worker.drain(), NONE, "the driver of the children has not even run");
    children.list("a", 3, &[]);
    children.respond("b", 429, "");
    assert_eq!(worker.drain(), NONE);
    let seen = worker.0.signal().generation();
    children.list("b", 3, &[]);
    assert_ne!(worker.0.signal().generation(), seen);
    assert_eq!(worker.drain(), ["a/x", "b/x"]);
}

#[test]
fn namespace_that_is_forbidden_after_a_restore_holds_only_its_own_keys() {
    let factory = factory();
    let (mut parents, mut children, mut worker) = settled(&factory);
    parents.find_restore();
    children.list("a", 3, &[]);
    children.respond("b", 403, "");
    assert_eq!(worker.drain(), ["a/x"]);
    children.list("b", 3, &[]);
    assert_eq!(worker.drain(), ["b/x"]);
}

#[test]
fn restore_holds_reconciles_for_another_informer_with_a_timeout() {
    let factory = factory();
    let mut other = Multi::synced(&factory, &["a"], &["lost"]);
    let (mut parents, mut children, mut worker) = settled(&factory);
    parents.find_restore();
    children.list("a", 3, &[]);
    children.list("b", 3, &[]);
    assert_eq!(worker.drain(), NONE);
    assert!(matches!(worker.0.next(), Work::Wait(_, Some(_))));
    other.list("a", 3, &[]);
    assert_eq!(worker.drain(), ["a/x", "b/x"]);
}
