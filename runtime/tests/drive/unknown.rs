//! When a lookup returns `Unknown`, for an informer with one watch. `namespaces.rs` has those with several.

use super::*;
use informer_core::Version;
use informer_core::store::Lookup;
use informer_runtime::adapters::exports::ErrorKind;
use informer_runtime::informers::cache::lister::Lister;
use informer_runtime::informers::informer::manual::FedSpec;

/// The variant, or the cause of `Unknown` without its opening and the last failure.
pub(super) fn look_up<T>(lister: &Lister<T>, key: &str) -> String {
    match lister.lookup(&key.parse::<Key>().unwrap()) {
        Lookup::Present(_) => "present".into(),
        Lookup::Gone => "gone".into(),
        Lookup::Undecodable(_) => "undecodable".into(),
        Lookup::Unknown(cause) => {
            cause.to_string().split_once(" exists: ").unwrap().1.split(';').next().unwrap().into()
        }
    }
}

impl TestDriver {
    /// Responds to the open request with an error, and waits for the next request.
    fn fail_with(&mut self, code: u16) {
        let id = self.last.unwrap();
        self.process(IoEvent::Head(id, &Head::new(code)));
        self.process(IoEvent::End(id, &End::Closed));
        self.wait_for_request_after(id);
    }

    /// Ends the open watch, and waits for the next request.
    fn end_watch(&mut self) {
        let id = self.last.unwrap();
        self.now = self.now + Duration::from_secs(2);
        self.process(IoEvent::End(id, &End::Closed));
        self.wait_for_request_after(id);
    }

    fn wait_for_request_after(&mut self, id: RequestId) {
        while self.last == Some(id) {
            self.now = self.now + Duration::from_millis(100);
            self.process(IoEvent::Tick);
        }
    }
}

#[test]
fn lookup_is_unknown_until_the_first_list_and_outside_the_informers_namespace() {
    let factory = factory();
    let lister = factory.informer(spec().namespace("web")).unwrap().lister();
    assert_eq!(look_up(&lister, "web/a"), "the informer is not started");
    let mut driver = TestDriver::take(&factory);
    assert_eq!(look_up(&lister, "web/a"), "the informer has not synced");
    assert_eq!(look_up(&lister, "db/a"), "it does not watch that namespace");
    driver.list(&["a"]);
    assert_eq!(look_up(&lister, "db/a"), "it does not watch that namespace");
    assert_eq!(look_up(&lister.namespace("db"), "web/a"), "the lister has another namespace");
    assert_eq!(["web/a", "web/b"].map(|key| look_up(&lister, key)), ["present", "gone"]);
}

#[test]
fn lookup_is_unknown_from_a_403_until_the_next_watch_and_not_during_an_outage() {
    let factory = factory();
    let lister = factory.informer(spec()).unwrap().lister();
    let both = || ["web/a", "web/b"].map(|key| look_up(&lister, key));
    let mut driver = TestDriver::take(&factory);
    driver.list(&["a"]);

    driver.end_watch();
    driver.fail_with(403);
    assert_eq!(both(), ["present", "the informer is forbidden"]);
    let Lookup::Unknown(cause) = lister.lookup(&key("b")) else { panic!("it may exist") };
    let error = Error::from(cause);
    assert_eq!(error.kind(), ErrorKind::NotSynced);
    assert!(error.to_string().starts_with("the cache of pods cannot know whether web/b exists: "), "{error}");
    assert!(error.to_string().contains("grant the verb"), "{error}");

    driver.fail_with(500);
    assert_eq!(both(), ["present", "the informer is forbidden"], "another failure does not end it");
    driver.respond_to_list("6", &[]);
    assert_eq!(both(), ["gone", "gone"]);

    driver.end_watch();
    driver.fail_with(500);
    assert_eq!(both(), ["gone", "gone"], "an outage keeps the last known state");
}

#[test]
fn lookup_in_saved_state_is_never_gone_before_the_first_list() {
    let first = factory();
    let informer = first.informer(spec().schema("pods")).unwrap();
    TestDriver::take(&first).list(&["a"]);

    let second = factory();
    let lister = second.informer(spec().schema("pods").preloaded(informer.saved().unwrap())).unwrap().lister();
    let both = || ["web/a", "web/b"].map(|key| look_up(&lister, key));
    let mut driver = TestDriver::take(&second);
    assert_eq!(both(), ["present", "the informer has not synced"]);
    driver.list(&[]);
    assert_eq!(both(), ["gone", "gone"]);
}

#[test]
fn lookup_stays_gone_after_a_stop_and_is_unknown_after_the_driver_has_died() {
    for (is_stopped, expected) in
        [(true, "gone"), (false, "its driver has panicked, or its async runtime has shut down")]
    {
        let factory = factory();
        let lister = factory.informer(spec()).unwrap().lister();
        let mut driver = TestDriver::take(&factory);
        driver.list(&[]);
        if is_stopped {
            factory.request_stop();
        }
        drop(driver);
        assert_eq!(look_up(&lister, "web/a"), expected);
    }
}

#[test]
fn lookup_without_a_server_is_unknown_only_before_a_feeders_first_list() {
    let factory = factory();
    let (informer, feeder) = factory.fed(FedSpec::<u8>::of(pods())).unwrap();
    assert_eq!(look_up(&informer.lister(), "web/a"), "nothing was fed yet");
    feeder.list([], Version::new("1")).unwrap();
    assert_eq!(look_up(&informer.lister(), "web/a"), "gone");
    assert_eq!(look_up(&Lister::<u8>::of([]), "web/a"), "gone");
}
