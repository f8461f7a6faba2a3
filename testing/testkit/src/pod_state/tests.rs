use super::PodState::{self, *};
use serde_json::{Value, json};

fn pod() -> Value {
    json!({"spec": {"containers": [{"name": "db", "image": "db:1"}]}})
}

/// Describes each status on the way to `state`: the phase, the container's state, its restarts and its last exit code.
fn steps(pod: &mut Value, state: PodState) -> Vec<String> {
    let step = |second: u8| {
        pod["status"] = state.next_status(pod, &second.to_string())?;
        let phase = pod["status"]["phase"].as_str().unwrap();
        let container = &pod["status"]["containerStatuses"][0];
        let (kind, details) = container["state"].as_object().unwrap().iter().next().unwrap();
        let reason = details["reason"].as_str().unwrap_or(kind);
        let last = &container["lastState"]["terminated"]["exitCode"];
        Some(format!("{phase} {reason} {} {last}", container["restartCount"]))
    };
    (0..10).map_while(step).collect()
}

#[test]
fn crash_loop_counts_restarts_and_can_be_ready_in_between() {
    let pod = &mut pod();
    let first_crashes = ["Running Error 0 null", "Running Error 1 1", "Running CrashLoopBackOff 1 1"];
    assert_eq!(steps(pod, CrashLoopBackOff), first_crashes);
    assert_eq!(steps(pod, Ready), ["Running running 2 1"]);
    assert_eq!(steps(pod, OomKilled), ["Running OOMKilled 2 1", "Running CrashLoopBackOff 2 137"]);
    assert_eq!(steps(pod, Failing), ["Running running 3 137"]);
    assert_eq!(steps(pod, Ready), ["Running running 3 137"]);
}

#[test]
fn crash_fails_a_pod_that_never_restarts() {
    let pod = &mut pod();
    pod["spec"]["restartPolicy"] = json!("Never");
    assert_eq!(steps(pod, OomKilled), ["Failed OOMKilled 0 null"]);
}

#[test]
fn failed_pull_is_no_restart_but_a_new_image_is() {
    let pod = &mut pod();
    assert_eq!(steps(pod, ImagePullBackOff), ["Pending ErrImagePull 0 null", "Pending ImagePullBackOff 0 null"]);
    assert_eq!(steps(pod, Ready), ["Running running 0 null"]);
    pod["spec"]["containers"][0]["image"] = json!("db:2");
    assert_eq!(steps(pod, Ready), ["Running running 1 0"]);
}

#[test]
fn status_that_a_test_has_patched_is_kept() {
    let pod = &mut pod();
    steps(pod, Failing);
    pod["status"]["containerStatuses"][0]["state"] = json!({"waiting": {"reason": "CrashLoopBackOff"}});
    assert_eq!(Failing.next_status(pod, "now"), None);
}
