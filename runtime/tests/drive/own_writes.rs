//! Waiting for a version: every wait ends, with a result or a specific error.

use super::*;
use informer_core::Version;
use informer_core::object::{Meta, Object};
use informer_core::store::Seen;
use informer_runtime::base::error::{Behind, Why};
use informer_runtime::client::api::{ApiRequest, DeleteOptions};
use informer_runtime::informers::cache::lister::Lister;
use std::thread;

/// A timeout that only a failing test reaches.
const TIMEOUT: Duration = Duration::from_secs(60);

fn version(text: &str) -> Version {
    Version::new(text)
}

#[track_caller]
fn behind<R>(outcome: Result<R, Error>) -> Behind {
    match outcome {
        Err(Error::Behind(behind)) => *behind,
        Err(other) => panic!("another error: {other}"),
        Ok(_) => panic!("the cache cannot have come to that version"),
    }
}

#[test]
fn wait_on_an_unstarted_or_stopped_informer_fails_at_once() {
    let factory = factory();
    let informer = factory.informer(spec()).unwrap();
    let error = behind(informer.wait_at_least(&version("7"), TIMEOUT));
    assert_eq!(
        error.to_string(),
        "the cache of pods has not reached version 7: it is not started; call start() after requesting an informer; it \
         has no complete list yet"
    );
    let mut driver = TestDriver::take(&factory);
    driver.list(&["a"]);
    factory.request_stop();
    driver.process(IoEvent::Stop);
    assert_eq!(
        informer.wait_at_least(&version("5"), TIMEOUT).unwrap().len(),
        1,
        "a version that was reached still succeeds"
    );
    let error = behind(informer.wait_for(&key("a"), &version("7"), TIMEOUT));
    assert_eq!(
        error.to_string(),
        "the cache of pods has not reached web/a at version 7: it was stopped; it is at version 5"
    );
}

#[test]
fn wait_ends_at_the_first_new_enough_change_or_bookmark() {
    let factory = factory();
    let informer = factory.informer(spec()).unwrap();
    let mut driver = TestDriver::take(&factory);
    driver.process(IoEvent::Start);
    thread::scope(|scope| {
        let listed = scope.spawn(|| informer.wait_at_least(&version("5"), TIMEOUT));
        driver.respond_to_list("5", &[object("a", "5", "")]);
        let lister: Lister<DynamicObject> = listed.join().unwrap().unwrap();
        assert_eq!(lister.version(), "5");

        let written = scope.spawn(|| informer.wait_for(&key("a"), &version("8"), TIMEOUT));
        let passed = scope.spawn(|| informer.wait_at_least(&version("10"), TIMEOUT));
        driver.watch("ADDED", "b", 6, "");
        driver.watch("MODIFIED", "a", 8, "");
        let seen = written.join().unwrap().unwrap();
        assert!(matches!(seen, Seen::Present(object) if object.version() == *"8"));
        assert!(!passed.is_finished());
        let id = driver.last.unwrap();
        let bookmark =
            br#"{"type":"BOOKMARK","object":{"kind":"Pod","apiVersion":"v1","metadata":{"resourceVersion":"12"}}}"#;
        driver.process(IoEvent::Body(id, bookmark));
        driver.process(IoEvent::Body(id, b"\n"));
        assert_eq!(passed.join().unwrap().unwrap().version(), "12");
    });
}

#[test]
fn wait_loses_no_wake_up_under_concurrent_changes() {
    const ROUNDS: u32 = 2_000;
    let factory = factory();
    let informer = factory.informer(spec()).unwrap();
    let mut driver = TestDriver::take(&factory);
    driver.list(&["a"]);
    thread::scope(|scope| {
        let waiters: Vec<_> = (0..2)
            .map(|_| {
                scope.spawn(|| {
                    for n in 6..6 + ROUNDS {
                        let asked = version(&n.to_string());
                        let lister = informer.wait_at_least(&asked, TIMEOUT).unwrap();
                        assert!(!version(&lister.version()).is_before(&asked));
                    }
                })
            })
            .collect();
        (6..6 + ROUNDS).for_each(|n| driver.watch("MODIFIED", "a", n, ""));
        waiters.into_iter().for_each(|waiter| waiter.join().unwrap());
    });
}

#[test]
fn wait_for_a_deleted_object_returns_absent() {
    let factory = factory();
    let informer = factory.informer(spec()).unwrap();
    let mut driver = TestDriver::take(&factory);
    driver.list(&["a"]);
    thread::scope(|scope| {
        let written = scope.spawn(|| informer.wait_for(&key("b"), &version("7"), TIMEOUT));
        driver.watch("DELETED", "a", 9, "");
        assert!(written.join().unwrap().unwrap().is_absent());
    });
}

#[test]
fn wait_timeout_names_the_goal_the_cache_version_and_the_last_failure() {
    let factory = factory();
    let informer = factory.informer(spec()).unwrap();
    let mut driver = TestDriver::take(&factory);
    driver.list(&["a"]);
    let watch = driver.last.unwrap();
    driver.process(IoEvent::End(watch, &End::Broken("a fault that belongs to the test".into())));
    let error = behind(informer.wait_for(&key("a"), &version("7"), Duration::ZERO));
    assert_eq!((error.why.clone(), error.stands_for.as_str()), (Why::Late, "5"));
    let text = error.to_string();
    for part in ["pods", "web/a at version 7", "timed out", "is at version 5", "that belongs to the test"] {
        assert!(text.contains(part), "{part:?} is in {text:?}");
    }
}

#[test]
fn wait_for_an_incomparable_version_fails_at_once_and_names_both() {
    let factory = factory();
    let informer = factory.informer(spec()).unwrap();
    let mut driver = TestDriver::take(&factory);
    driver.list(&["a"]);
    let text = behind(informer.wait_at_least(&version("7a"), TIMEOUT)).to_string();
    assert!(text.contains("\"7a\" cannot be compared with \"5\", the version of the cache"), "{text}");
}

#[test]
fn server_rollback_fails_pending_waits() {
    let factory = factory();
    let informer = factory.informer(spec()).unwrap();
    let mut driver = TestDriver::take(&factory);
    driver.list(&["a"]);
    let (begun, has_begun) = std::sync::mpsc::channel();
    thread::scope(|scope| {
        let waiter = scope.spawn(|| {
            let mut wait = informer.catch_up_with(&key("a"), &version("9"));
            assert!(wait.check().unwrap().is_err(), "it is not there yet");
            begun.send(()).unwrap();
            wait.wait(TIMEOUT)
        });
        has_begun.recv().unwrap();
        driver.set_back("3", &[object("a", "3", "")]);
        assert_eq!(informer.lister().version(), "3");
        let error = behind(waiter.join().unwrap());
        assert!(error.to_string().contains("rolled back to version 3, so version 9 may be lost"), "{error}");
    });
}

#[test]
fn delete_response_hides_a_deleted_object_and_shows_a_terminating_one() {
    let factory = factory();
    let informer = factory.informer(spec()).unwrap();
    let mut driver = TestDriver::take(&factory);
    driver.list(&["a", "b", "c"]);
    let pods = Resource::namespaced("", "v1", "pods", "Pod");
    let own = informer.own_writes();
    let answered = |name: &str, code: u16, body: &str| {
        let seen = informer.lister().get(&key(name)).expect("the cache has it");
        let request = ApiRequest::delete(&pods, &key(name), DeleteOptions::default()).unwrap();
        let deletion = request.read_deletion::<DynamicObject>(code, body.as_bytes()).unwrap();
        own.answered(&seen, deletion).unwrap()
    };
    let status = r#"{"kind":"Status","apiVersion":"v1","status":"Success","details":{"name":"a","uid":"u-a"}}"#;
    assert!(answered("a", 200, status), "without a version, up to the one that was seen");
    assert!(!answered("c", 202, status), "a 202 Status does not give the object's state, so the cache decides");
    let marks =
        r#""deletionTimestamp":"2026-01-01T00:00:00Z","deletionGracePeriodSeconds":0,"finalizers":["x/y"],"labels""#;
    assert!(answered("b", 200, &object("b", "8", "").replace("\"labels\"", marks)));
    assert!(own.get(&key("a")).is_none());
    let waits = own.get(&key("b")).expect("a finalizer holds it");
    assert!(waits.version() == *"8" && waits.metadata().is_terminating());
    assert!(answered("b", 200, &object("b", "9", "")), "the finalizer is gone, and so is the object");
    assert!(own.get(&key("b")).is_none() && own.get(&key("c")).is_some());
    assert_eq!(informer.lister().len(), 3, "the cache is never written to");
}

impl TestDriver {
    /// Simulates a rollback: the watch and the list at our version both get 410, and the newest state is older.
    pub(super) fn set_back(&mut self, version: &str, items: &[String]) {
        let status = r#"{"kind":"Status","apiVersion":"v1","status":"Failure","reason":"Expired","code":410}"#;
        let watch = self.last.expect("a watch is open");
        let event = format!("{{\"type\":\"ERROR\",\"object\":{status}}}\n");
        self.process(IoEvent::Body(watch, event.as_bytes()));
        let (mut sent, mut deadline) = self.process(IoEvent::End(watch, &End::Closed));
        while sent.is_empty() {
            self.now = deadline.expect("it tries again").at;
            (sent, deadline) = self.process(IoEvent::Tick);
        }
        let expired = sent[0].id;
        self.process(IoEvent::Head(expired, &Head::new(410)));
        self.process(IoEvent::Body(expired, status.as_bytes()));
        self.process(IoEvent::End(expired, &End::Closed));
        assert_ne!(self.last, Some(expired), "the newest state is asked for at once");
        self.respond_to_list(version, items);
    }
}
