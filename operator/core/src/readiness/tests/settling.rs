//! Evidence that is older than the last write: conditions without a generation, and a Pod's images.

use super::super::image::{Comparison, compare};
use super::*;
use informer_core::__private::wire::rfc3339;
use informer_core::time::{Duration, Time};

static THINGS: Resource = Resource::namespaced("example.com", "v1", "things", "Thing");
const PODS: Resource = Resource::namespaced("", "v1", "pods", "Pod");

/// When our manager has last changed the child, in Unix seconds.
const WRITTEN: u64 = 1_000_000;

fn time(offset: i64) -> Value {
    rfc3339(WRITTEN.saturating_add_signed(offset)).into()
}

/// A child whose `Ready` has become true this many seconds after our write.
fn ready_since(offset: i64) -> Value {
    let entries = json!([
        {"manager": "us", "operation": "Apply", "time": time(0), "fieldsV1": {"f:spec": {}}},
        {"manager": "them", "operation": "Update", "subresource": "status", "time": time(offset)},
    ]);
    let ready = json!({"type": "Ready", "status": "True", "lastTransitionTime": time(offset)});
    json!({"metadata": {"generation": 2, "managedFields": entries}, "status": {"conditions": [ready]}})
}

fn edited(mut object: Value, edit: impl FnOnce(&mut Value)) -> Value {
    edit(&mut object);
    object
}

/// The monotonic clock starts at the write, and the wall clock is `skew` seconds ahead of the server's.
fn clocks(elapsed: u64, skew: i64) -> Clocks {
    let unix = Duration::from_secs((WRITTEN + elapsed).saturating_add_signed(skew));
    Clocks { now: Time::from_millis(elapsed * 1_000), unix }
}

fn key() -> Key {
    Key::new("ns", "a")
}

/// The reason, and the seconds until the parent runs again.
fn verdict(memory: &mut ReadinessMemory, judge: &Judge<'_>, object: &Value, clocks: Clocks) -> String {
    let finding = judge.examine(&judge.fields().to_value(object).unwrap());
    let Judgement { readiness, recheck_after } = memory.conclude(&key(), finding, clocks);
    format!("{}{}", readiness.reason(), recheck_after.map(|delay| format!(" {}", delay.as_secs())).unwrap_or_default())
}

fn after_restart(resource: &Resource, object: &Value, elapsed: u64) -> String {
    verdict(&mut ReadinessMemory::default(), &Judge::new(resource, None, Some("us")), object, clocks(elapsed, 0))
}

#[test]
fn condition_counts_at_once_only_if_it_is_known_to_be_newer_than_the_write() {
    let old = || ready_since(-60);
    for (object, expected) in [
        (old(), "Settling 8"),
        (ready_since(0), "Settling 8"),
        (ready_since(1), "Ready"),
        (edited(old(), |it| it["metadata"]["generation"] = json!(1)), "Ready"),
        (edited(old(), |it| it["status"]["observedGeneration"] = json!(2)), "Ready"),
        (edited(old(), |it| it["status"]["observedGeneration"] = json!("4815162342")), "Settling 8"),
        (edited(old(), |it| it["status"]["conditions"][0]["observedGeneration"] = json!(2)), "Ready"),
        // The author's clock is ahead.
        (edited(old(), |it| it["status"]["conditions"][0]["lastTransitionTime"] = time(30)), "Settling 8"),
        (edited(old(), |it| it["status"]["conditions"][0]["status"] = json!("False")), "NotReady"),
        (edited(old(), |it| it["status"]["conditions"][0]["type"] = json!("Stalled")), "Settling 8"),
        (edited(ready_since(1), |it| it["status"]["conditions"][0]["type"] = json!("Stalled")), "Stalled"),
        (edited(old(), |it| it["metadata"]["managedFields"][0]["manager"] = json!("other")), "Ready"),
    ] {
        assert_eq!(after_restart(&THINGS, &object, 3), expected, "{object}");
    }
    assert_eq!(after_restart(&THINGS, &old(), 11), "Ready");
}

#[test]
fn own_write_settles_for_10s_whatever_the_wall_clock_or_the_cache_shows() {
    let judge = Judge::new(&THINGS, None, Some("us"));
    let stripped = edited(ready_since(-60), |it| it["metadata"]["managedFields"] = Value::Null);
    for object in [ready_since(-60), stripped] {
        for skew in [-3_600, 0, 3_600] {
            let mut memory = ReadinessMemory::default();
            memory.wrote(&key(), Some(WRITTEN), clocks(0, skew));
            for (elapsed, expected) in [(0, "Settling 10"), (9, "Settling 1"), (10, "Ready"), (60, "Ready")] {
                assert_eq!(verdict(&mut memory, &judge, &object, clocks(elapsed, skew)), expected, "{skew}");
            }
            assert_eq!(verdict(&mut memory, &judge, &object, clocks(4_000, skew)), "Ready");
            assert_eq!(memory.waits(), 0);
        }
    }
}

#[test]
fn slow_wall_clock_does_not_prolong_the_wait_after_a_restart() {
    let judge = Judge::new(&THINGS, None, Some("us"));
    let mut memory = ReadinessMemory::default();
    for (elapsed, expected) in [(0, "Settling 10"), (10, "Ready"), (30, "Ready")] {
        assert_eq!(verdict(&mut memory, &judge, &ready_since(-60), clocks(elapsed, -3_600)), expected);
    }
}

#[test]
fn own_rule_settles_unless_the_child_has_no_status() {
    let rule: ReadinessRule = Arc::new(|_| Readiness::ready());
    let judge = Judge::new(&THINGS, Some(&rule), Some("us"));
    for (status, expected) in [(json!({"phase": "Created"}), "Settling 10"), (Value::Null, "Ready")] {
        let object = edited(ready_since(-60), |it| it["status"] = status);
        assert_eq!(verdict(&mut ReadinessMemory::default(), &judge, &object, clocks(0, 0)), expected);
    }
}

/// A Pod without a generation that wants `db:2`, and has been ready for long.
fn pod(running: &str, started: i64) -> Value {
    edited(ready_since(-60), |pod| {
        pod["metadata"]["generation"] = Value::Null;
        pod["metadata"]["managedFields"][1]["time"] = time(started);
        pod["spec"]["containers"] = json!([{"name": "db", "image": "db:2"}]);
        let state = json!({"running": {"startedAt": time(started)}});
        pod["status"]["containerStatuses"] = json!([{"name": "db", "image": running, "state": state}]);
    })
}

#[test]
fn pod_is_ready_only_with_the_images_of_its_spec() {
    let observed = |pod| {
        edited(pod, |pod| {
            pod["metadata"]["generation"] = json!(2);
            pod["status"]["observedGeneration"] = json!(2);
        })
    };
    let with_init = |policy: Value| {
        edited(pod("db:2", 1), |pod| {
            pod["spec"]["initContainers"] = json!([{"name": "log", "image": "log:2", "restartPolicy": policy}]);
            pod["status"]["initContainerStatuses"] = json!([{"name": "log", "image": "log:1"}]);
        })
    };
    for (pod, expected) in [
        (pod("db:1", -60), "Updating 327"),
        (observed(pod("db:1", -60)), "Updating 327"),
        (pod("docker.io/library/db:2", 1), "Ready"),
        (pod("db:alias", 1), "Ready"),
        (edited(pod("db:alias", -60), |pod| pod["metadata"]["generation"] = json!(1)), "Ready"),
        (pod("db:2", -60), "Settling 8"),
        (observed(pod("db:2", -60)), "Ready"),
        (observed(pod("sha256:0a1b", -60)), "Settling 8"),
        (with_init(json!("Always")), "Updating 327"),
        (with_init(Value::Null), "Ready"),
    ] {
        assert_eq!(after_restart(&PODS, &pod, 3), expected, "{pod}");
    }
    assert_eq!(after_restart(&PODS, &pod("db:alias", -60), 330), "Ready");
    let typed = edited(pod("db:1", -60), |pod| pod["kind"] = json!("Pod"));
    assert_eq!(Readiness::of(&typed).message(), "container db runs db:1, not db:2");
}

#[test]
fn images_are_compared_across_registry_prefixes_and_digests() {
    use Comparison::{Different, Same, Unknown};
    for (wanted, image, id, expected) in [
        ("db", "docker.io/library/db:latest", "", Same),
        ("index.docker.io/library/db:1", "db:1", "", Same),
        ("team/db:1", "quay.io/team/db:1", "", Same),
        ("localhost:5000/db", "localhost:5000/db:latest", "", Same),
        ("db:1", "db:10", "", Different),
        ("db:1", "docker.io/team/db:1", "", Different),
        ("a.example/db:1", "b.example/db:1", "", Different),
        ("a.example/db:1", "db:1", "", Different),
        ("db:1@sha256:aa", "sha256:cc", "docker-pullable://db@sha256:aa", Same),
        ("db@sha256:aa", "docker.io/library/db@sha256:aa", "", Same),
        ("db:1@sha256:aa", "db:1", "docker.io/library/db@sha256:bb", Different),
        ("db@sha256:aa", "db:1", "sha256:cc", Unknown),
        ("db:1", "db@sha256:aa", "db@sha256:aa", Unknown),
        ("db:1", "", "", Unknown),
    ] {
        assert_eq!(compare(wanted, image, id), expected, "{wanted} {image} {id}");
    }
}

#[test]
fn parent_is_found_with_or_without_an_owner_reference() {
    let owned = json!({"metadata": {"ownerReferences": [{"name": "x"}, {"name": "p", "controller": true}]}});
    let kept = json!({"metadata": {"annotations": {"informer-child-parent": "1 u example.com/v1 Thing things ns/p"}}});
    for child in [owned, kept] {
        assert_eq!(Judge::parent_of(&key(), &child, &THINGS), Some(Key::new("ns", "p")));
    }
}
