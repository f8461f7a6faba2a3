//! `Informer::wait_until`.

use super::super::adapter::ErrorKind;
use super::*;
use std::sync::mpsc;
use std::thread::JoinHandle;

type Wait = JoinHandle<Result<Option<Obj<Site>>, Error>>;

fn describe(site: Option<&Obj<Site>>) -> String {
    site.map_or("none".into(), |site| site.spec.addr.to_string())
}

/// Waits for `ns/a` to have the address `wanted`, or "none". The log has each state that the condition saw.
fn wait_for_state(sites: &Informer<Site>, wanted: &'static str, timeout: Duration) -> (Wait, Log) {
    let sites = sites.clone();
    let seen = Log::default();
    let log = seen.clone();
    let condition = move |site: Option<&Obj<Site>>| {
        log.add(describe(site));
        describe(site) == wanted
    };
    (background!(wait!(sites.wait_until(&Key::new("ns", "a"), condition, timeout))), seen)
}

fn result(wait: Wait) -> Result<String, (ErrorKind, String)> {
    wait.join().unwrap().map(|site| describe(site.as_ref())).map_err(|error| (error.kind(), error.to_string()))
}

impl Cluster {
    fn synced_sites(&self) -> Informer<Site> {
        let sites = self.factory.informer::<Site>();
        self.factory.start();
        until(|| sites.has_synced());
        sites
    }
}

#[test]
fn wait_until_checks_the_cache_first_but_only_once_it_has_synced() {
    with_cluster(|cluster| {
        cluster.site("a", "10.0.0.1");
        cluster.inject(Fault::fail(503).always());
        let sites = cluster.factory.informer::<Site>();
        assert_eq!(result(wait_for_state(&sites, "none", HOUR).0).unwrap_err().0, ErrorKind::NotSynced);
        cluster.factory.start();
        let (wait, seen) = wait_for_state(&sites, "10.0.0.1", HOUR);
        until(|| sites.last_failure().is_some());
        let (kind, message) = result(wait_for_state(&sites, "none", Duration::from_millis(10)).0).unwrap_err();
        assert!(
            kind == ErrorKind::TimedOut && message.contains("has not synced") && message.contains("503"),
            "{message}"
        );

        cluster.served.with(|server, _| server.clear_faults());
        assert_eq!((result(wait).unwrap(), seen.lines()), ("10.0.0.1".into(), vec!["10.0.0.1".to_string()]));
        assert_eq!(result(wait_for_state(&sites, "10.0.0.1", Duration::ZERO).0).unwrap(), "10.0.0.1");
    });
}

#[test]
fn wait_until_sees_every_state_even_if_its_condition_is_slow() {
    with_cluster(|cluster| {
        let sites = cluster.synced_sites();
        let seen = Log::default();
        let (release, released) = mpsc::channel::<()>();
        let informer = sites.clone();
        let log = seen.clone();
        let condition = move |site: Option<&Obj<Site>>| {
            log.add(describe(site));
            _ = released.recv();
            describe(site) == "10.0.0.3"
        };
        let wait = background!(wait!(informer.wait_until(&Key::new("ns", "a"), condition, HOUR)));
        until(|| seen.len() == 1);
        cluster.hold_watches::<Site>();
        cluster.site("a", "10.0.0.1");
        cluster.site("b", "10.0.0.3");
        cluster.site("a", "10.0.0.2");
        cluster.delete::<Site>("a");
        cluster.site("a", "10.0.0.3");
        cluster.site("a", "10.0.0.4");
        cluster.served.with(|server, _| server.release_watches());
        until(|| describe(sites.lister().get(&Key::new("ns", "a")).as_ref()) == "10.0.0.4");
        drop(release);
        assert_eq!(result(wait).unwrap(), "10.0.0.3");
        assert_eq!(seen.lines(), ["none", "10.0.0.1", "10.0.0.2", "none", "10.0.0.3"]);
    });
}

#[test]
fn wait_until_takes_a_new_uid_in_a_relist_for_a_deletion() {
    for (before, after) in [("10.0.0.1", "10.0.0.2"), ("10.0.0.1", "invalid")] {
        with_cluster(|cluster| {
            cluster.site("a", before);
            let (wait, seen) = wait_for_state(&cluster.synced_sites(), "none", HOUR);
            until(|| seen.len() == 1);
            cluster.hold_watches::<Site>();
            cluster.delete::<Site>("a");
            cluster.site("a", after);
            let factory = cluster.factory.clone();
            background!(wait!(factory.catch_up(HOUR))).join().unwrap().unwrap();
            assert_eq!(result(wait).unwrap(), "none");
            assert_eq!(seen.lines(), [before, "none"]);
        });
    }
}

#[test]
fn wait_until_does_not_take_an_undecodable_object_for_deleted_or_current() {
    for was_decoded in [false, true] {
        with_cluster(|cluster| {
            cluster.site("a", if was_decoded { "10.0.0.1" } else { "invalid" });
            let sites = cluster.synced_sites();
            cluster.site("a", "also invalid");
            until(|| sites.lister().is_stale(&Key::new("ns", "a")));
            let (deletion, seen) = wait_for_state(&sites, "none", HOUR);
            let (late, seen_late) = wait_for_state(&sites, "10.0.0.1", Duration::from_millis(50));
            let (_, message) = result(late).unwrap_err();
            assert!(message.contains("timed out; it cannot be decoded: spec.addr"), "{message}");
            assert_eq!((seen.len(), seen_late.len()), (0, 0));
            cluster.delete::<Site>("a");
            assert_eq!(result(deletion).unwrap(), "none");
        });
    }
}

#[test]
fn wait_until_does_not_take_an_unwatched_namespace_for_a_deletion() {
    with_cluster(|cluster| {
        cluster.site("a", "10.0.0.1");
        let elsewhere = cluster.factory.informer_with(InformerSpec::<Site>::new().namespace("other"));
        let (sites, namespaces) = cluster.factory.multi_namespace(InformerSpec::<Site>::new(), ["ns", "b"]).unwrap();
        cluster.factory.start();
        assert_eq!(result(wait_for_state(&elsewhere, "none", HOUR).0).unwrap_err().0, ErrorKind::Refused);

        let (wait, seen) = wait_for_state(&sites, "none", HOUR);
        until(|| seen.len() > 0);
        namespaces.remove("ns");
        until(|| sites.lister().is_empty());
        let (_, message) = result(wait_for_state(&sites, "none", Duration::ZERO).0).unwrap_err();
        assert!(message.contains("its namespace is not watched"), "{message}");
        cluster.site("a", "10.0.0.2");
        namespaces.add("ns").unwrap();
        until(|| seen.lines().contains(&"10.0.0.2".into()) || wait.is_finished());
        assert_eq!(distinct(&seen), ["10.0.0.1", "10.0.0.2"]);
        cluster.delete::<Site>("a");
        assert_eq!(result(wait).unwrap(), "none");
    });
}

#[test]
fn wait_until_ends_when_the_informer_stops() {
    with_cluster(|cluster| {
        let (wait, seen) = wait_for_state(&cluster.synced_sites(), "10.0.0.1", Duration::MAX);
        until(|| seen.len() == 1);
        cluster.factory.request_stop();
        let (kind, message) = result(wait).unwrap_err();
        assert_eq!(kind, ErrorKind::Stopped);
        assert!(message.starts_with("ns/a in widgets") && message.ends_with("stopped; it does not exist"), "{message}");
    });
}
