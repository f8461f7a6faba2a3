mod event_lists;

use super::*;
use crate::json::merge;
use crate::readiness::Clocks;
use alloc::collections::BTreeSet;
use alloc::string::String;
use alloc::vec::Vec;
use core::cell::RefCell;
use informer_core::__private::wire::rfc3339;
use informer_core::time::{Duration, Time};
use serde_json::{Value, json};

fn with(mut object: Value, patch: &Value) -> Value {
    merge(&mut object, patch);
    object
}

fn set() -> Value {
    json!({"metadata": {"uid": "set", "generation": 1}, "spec": {"replicas": 1, "selector": {"matchLabels": {"db": "a"}}}})
}

/// An unready Pod that was created at second 0, with these members in the spec and status of its container.
fn pod(spec: &Value, status: &Value) -> Value {
    let condition =
        |name: &str, status: &str| json!({"type": name, "status": status, "lastTransitionTime": rfc3339(0)});
    json!({
        "metadata": {
            "name": "a-0", "namespace": "shop", "uid": "pod", "creationTimestamp": rfc3339(0),
            "ownerReferences": [{"uid": "set", "controller": true}],
        },
        "spec": {"nodeName": "n", "restartPolicy": "Always", "containers": [with(json!({"name": "db", "image": "db:1"}), spec)]},
        "status": {
            "conditions": [condition("PodScheduled", "True"), condition("Ready", "False")],
            "containerStatuses": [with(json!({"name": "db", "ready": false, "restartCount": 0}), status)],
        },
    })
}

fn waiting(reason: &str, message: &str) -> Value {
    json!({"state": {"waiting": {"reason": reason, "message": message}}})
}

fn running() -> Value {
    json!({"state": {"running": {"startedAt": rfc3339(0)}}, "started": true})
}

fn ended(reason: &str, code: u8) -> Value {
    json!({"terminated": {"reason": reason, "exitCode": code, "message": "hunter2"}})
}

fn unschedulable(message: &str) -> Value {
    let condition = json!({"type": "PodScheduled", "status": "False", "reason": "Unschedulable", "message": message});
    with(pod(&json!({}), &json!({})), &json!({"status": {"conditions": [condition], "containerStatuses": null}}))
}

fn event(second: u64, reason: &str, message: &str) -> Value {
    json!({"lastTimestamp": rfc3339(second), "reason": reason, "message": message})
}

fn list(inquiry: &mut Inquiry, now: Time, set: &Value, items: &[Value]) {
    let clocks = Clocks { now, unix: now.since(Time::ZERO) };
    inquiry.listed(clocks, Workload { kind: "StatefulSet", object: set }, Some(items));
}

/// The message after one look, by a process that has found the `earlier` one in the status.
fn look(earlier: &str, second: u64, set: &Value, pods: &[Value], events: &[Value]) -> String {
    let now = Time::from_millis(second * 1000);
    let mut inquiry = Inquiry::default();
    inquiry.message = earlier.into();
    list(&mut inquiry, now, set, pods);
    if inquiry.events_of().is_some() {
        list(&mut inquiry, now, set, events);
    }
    inquiry.message
}

#[test]
fn container_causes_are_the_same_in_each_state_and_have_none_of_its_text() {
    let after = |status, reason, code| with(status, &json!({"lastState": ended(reason, code)}));
    let spec = json!({"readinessProbe": {}, "volumeMounts": [{"subPathExpr": "$(PASSWORD)"}]});
    for (status, expected) in [
        (waiting("ErrImagePull", "not found"), "cannot pull the image db:1"),
        (waiting("ImagePullBackOff", "Back-off"), "cannot pull the image db:1"),
        (json!({"state": ended("Error", 3)}), "exited with code 3"),
        (after(waiting("CrashLoopBackOff", "back-off 10s"), "Error", 3), "exited with code 3"),
        (after(running(), "Error", 3), "exited with code 3"),
        (after(running(), "OOMKilled", 137), "ran out of memory (OOMKilled)"),
        (after(waiting("RunContainerError", "hunter2"), "StartError", 128), "cannot run its command (StartError)"),
        (waiting("PostStartHookError", "hunter2"), "cannot start (PostStartHookError)"),
        (waiting("CreateContainerConfigError", "hunter2"), "cannot be created (CreateContainerConfigError)"),
        (running(), "fails its readiness probe"),
    ] {
        let message = look("", 60, &set(), &[pod(&spec, &status)], &[]);
        assert_eq!(message.strip_prefix("container db of Pod a-0 "), Some(expected));
    }
}

#[test]
fn start_failures_are_the_causes_before_a_container_runs() {
    let container = |status| pod(&json!({"readinessProbe": {}}), &status);
    let changed = |patch| with(container(running()), &patch);
    let init = json!({
        "spec": {"initContainers": [{"name": "dump"}], "containers": []},
        "status": {"initContainerStatuses": [with(running(), &json!({"name": "dump"}))]},
    });
    for (expected, pod) in [
        (true, unschedulable("0/1 nodes are available")),
        (true, changed(json!({"spec": {"nodeName": null, "schedulerName": "other", "containers": []}}))),
        (true, container(waiting("ContainerCreating", ""))),
        (true, container(waiting("ErrImagePull", ""))),
        (true, container(waiting("InvalidImageName", ""))),
        (true, container(waiting("CreateContainerConfigError", "secret not found"))),
        (true, container(waiting("PostStartHookError", ""))),
        (false, changed(init)),
        (false, container(running())),
        (false, container(json!({"state": ended("Error", 1)}))),
        (false, container(json!({"state": ended("OOMKilled", 137)}))),
        (false, container(json!({"state": ended("StartError", 128)}))),
        (false, changed(json!({"metadata": {"deletionTimestamp": rfc3339(0)}}))),
        (
            false,
            changed(json!({
                "metadata": {"creationTimestamp": rfc3339(190)},
                "status": {"phase": "Failed", "reason": "Evicted"},
            })),
        ),
    ] {
        let message = look("", 200, &set(), core::slice::from_ref(&pod), &[]);
        assert_ne!(message, "", "{pod}");
        assert_eq!(is_start_failure(&message), expected, "{message}");
    }
    assert!(is_start_failure(&look("", 10, &set(), &[], &[event(1, "FailedCreate", "exceeded quota")])));
}

#[test]
fn ordinary_start_has_no_cause() {
    let probed = json!({"readinessProbe": {"initialDelaySeconds": 30}});
    let foreign = json!({"metadata": {"ownerReferences": [{"uid": "other"}]}});
    let events = [event(1, "FailedMount", "failed to sync configmap cache"), event(2, "Pulling", "")];
    for (second, pod) in [
        (19, unschedulable("pod has unbound immediate PersistentVolumeClaims")),
        (170, pod(&probed, &waiting("ContainerCreating", ""))),
        (89, pod(&probed, &running())),
        (900, pod(&probed, &with(running(), &json!({"started": false})))),
        (30, pod(&probed, &with(running(), &json!({"lastState": ended("Unknown", 255)})))),
        (30, pod(&probed, &with(running(), &json!({"lastState": ended("Error", 1), "ready": true})))),
        (30, with(pod(&probed, &waiting("ErrImagePull", "")), &foreign)),
    ] {
        assert_eq!(look("", second, &set(), core::slice::from_ref(&pod), &events), "", "{pod}");
    }
}

#[test]
fn message_stays_until_the_cause_changes() {
    let next = |earlier: &str, why| look(earlier, 20, &set(), &[unschedulable(why)], &[]);
    let first = next("", "0/1 nodes are available: 1 Insufficient cpu. no new claims to deallocate, preemption:");
    assert_eq!(first, "Pod a-0 cannot be scheduled: 0/1 nodes are available: 1 Insufficient cpu");
    assert_eq!(next(&first, "0/2 nodes are available: 2 Insufficient cpu."), first);
    assert!(next(&first, "0/1 nodes are available: 1 Insufficient memory.").ends_with("memory"));
    assert_eq!(look(&first, 30, &set(), &[pod(&json!({}), &running())], &[]), "");
}

#[test]
fn events_name_mounts_refusals_and_probes() {
    let creating = [pod(&json!({}), &waiting("ContainerCreating", ""))];
    let mounts = [event(5, "FailedMount", "no tls"), event(9, "FailedMount", "no settings")];
    let first = look("", 20, &set(), &creating, &mounts[..1]);
    assert_eq!(first, "Pod a-0 has not started its containers: no tls");
    assert_eq!(look(&first, 30, &set(), &creating, &mounts), first);

    let refusal = event(1, "FailedCreate", "Error creating: pods \"a-xkqzv\" is forbidden: exceeded quota");
    assert_eq!(look("", 10, &set(), &[], &[refusal]), "its Pods cannot be created: exceeded quota");

    let killed = [pod(&json!({"livenessProbe": {}}), &json!({"state": ended("Error", 137)}))];
    let events = [
        event(5, "Unhealthy", "Liveness probe failed: hunter2"),
        event(5, "Killing", "Container db failed liveness probe, will be restarted"),
        event(6, "Pulled", ""),
    ];
    let first = look("", 10, &set(), &killed, &events);
    assert_eq!(first, "container db of Pod a-0 exited with code 137: it fails its liveness probe");
    assert_eq!(look(&first, 4000, &set(), &killed, &[]), first);
}

#[test]
fn deletion_is_advised_only_for_a_pod_that_blocks_an_update() {
    let labels = json!({"metadata": {"labels": {"controller-revision-hash": "bad"}}});
    let pods = [with(pod(&json!({"readinessProbe": {}}), &running()), &labels)];
    let advises = |patch| look("", 60, &with(set(), &patch), &pods, &[]).contains("`kubectl delete pod a-0 -n shop`");
    let updating = |to: &str| json!({"status": {"observedGeneration": 1, "replicas": 1, "currentRevision": "bad", "updateRevision": to}});
    assert!(advises(updating("good")));
    assert!(!advises(updating("bad")));
    assert!(advises(json!({"spec": {"volumeClaimTemplates": [{"metadata": {"name": "store"}}]}})));
}

#[derive(Default)]
struct Limits {
    pace: Pace,
    events: EventTurns,
}

impl SharedPace for (Time, &RefCell<Limits>) {
    fn request_events(&self, ticket: &EventTicket) -> Option<Duration> {
        self.1.borrow_mut().events.request(self.0, ticket)
    }

    fn request(&self, since_reservation: Option<Duration>) -> Permit {
        self.1.borrow_mut().pace.request(self.0, since_reservation)
    }
}

/// Runs unready parents for 20 minutes, and checks the rate. Their Pods fail from the second `failure` on, and no worker runs in
/// the 15th minute. Returns the seconds from the failure until the last parent names it.
fn seconds_to_name(parents: usize, failure: u64) -> u64 {
    let at = |second: u64| Time::from_millis(second * 1000);
    let set = set();
    let pods = [[pod(&json!({}), &running())], [pod(&json!({}), &waiting("ErrImagePull", ""))]];
    let pace = RefCell::default();
    let mut inquiries = Vec::from_iter((0..parents).map(|_| Inquiry::default()));
    let mut timers = BTreeSet::from_iter((0..parents).map(|parent| (Time::ZERO, parent)));
    let mut requests = Vec::new();
    let mut changes = Vec::new();
    while let Some((due, parent)) = timers.pop_first().filter(|(due, _)| *due < at(1200)) {
        let now = if (at(840)..at(900)).contains(&due) { at(900) } else { due };
        let inquiry = &mut inquiries[parent];
        inquiry.unready(now, crate::view::metadata(&set));
        let delay = inquiry.delay(now, &(now, &pace));
        if delay.is_none() {
            let earlier = inquiry.message.clone();
            list(inquiry, now, &set, &pods[usize::from(now >= at(failure))]);
            requests.push(now);
            changes.extend((inquiry.message != earlier).then_some(now));
        }
        let jitter = Duration::from_millis(parent as u64 * 37 % 300);
        timers.insert((now + delay.unwrap_or_default() + jitter, parent));
    }
    assert!(requests[0] >= at(10));
    assert!(requests.windows(6).all(|six| six[5].since(six[0]) >= Duration::from_secs(1)));
    assert_eq!(changes.len(), parents);
    changes[parents - 1].since(at(failure)).as_secs()
}

#[test]
fn thousand_parents_are_named_within_five_minutes_at_five_requests_a_second() {
    assert!(seconds_to_name(10, 12) < 18);
    for failure in [0, 100, 500] {
        assert!(seconds_to_name(1000, failure) < 300, "{failure}");
    }
}
