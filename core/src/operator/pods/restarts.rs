//! When a container that should keep running has last ended.

use crate::operator::json::{items, text};
use crate::wire::rfc3339_seconds;
use serde_json::Value;

/// The Unix time of the last crash among `pods`. Those of Jobs, and those that are evicted or deleted, are meant to end.
pub(crate) fn last_restart(pods: &[Value]) -> Option<u64> {
    let should_run = |pod: &&Value| {
        pod["metadata"]["deletionTimestamp"].is_null()
            && pod["status"]["phase"] == "Running"
            && !["Never", "OnFailure"].contains(&text(&pod["spec"]["restartPolicy"]))
    };
    let states = pods.iter().filter(should_run).flat_map(|pod| {
        let containers = items(&pod["status"]["containerStatuses"]).iter();
        let all = containers.clone().chain(items(&pod["status"]["initContainerStatuses"]));
        containers.map(|container| &container["state"]).chain(all.map(|container| &container["lastState"]))
    });
    states.filter_map(|state| rfc3339_seconds(text(&state["terminated"]["finishedAt"]))).max()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::operator::json::merge;
    use serde_json::json;

    #[test]
    fn last_restart_ignores_containers_that_are_meant_to_end() {
        let ended = |time| json!({"terminated": {"finishedAt": crate::wire::rfc3339(time)}});
        for (patch, expected) in [
            (json!({}), Some(5)),
            (json!({"status": {"containerStatuses": [{"state": ended(7)}]}}), Some(7)),
            (json!({"status": {"initContainerStatuses": [{"state": ended(9), "lastState": ended(8)}]}}), Some(8)),
            (json!({"status": {"phase": "Failed"}}), None),
            (json!({"spec": {"restartPolicy": "OnFailure"}}), None),
            (json!({"metadata": {"deletionTimestamp": "2026-01-01T00:00:00Z"}}), None),
        ] {
            let mut pod = json!({"status": {"phase": "Running", "containerStatuses": [{"lastState": ended(5)}]}});
            merge(&mut pod, &patch);
            assert_eq!(last_restart(&[pod]), expected, "{patch}");
        }
    }
}
