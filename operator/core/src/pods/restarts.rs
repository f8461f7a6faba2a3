//! When a container that should keep running has last ended.

use crate::view::{ContainerStatusView, PodView};
use serde_json::Value;

/// The Unix time of the last crash among `pods`. Those of Jobs, and those that are evicted or deleted, are meant to end.
pub(crate) fn last_restart(pods: &[Value]) -> Option<u64> {
    let should_run = |pod: &PodView<'_>| {
        !pod.is_terminating() && pod.phase() == "Running" && !matches!(pod.restart_policy(), "Never" | "OnFailure")
    };
    let ends = pods.iter().map(PodView).filter(should_run).flat_map(|pod| {
        let current = pod.container_statuses().map(ContainerStatusView::terminated);
        current.chain(pod.all_statuses().map(ContainerStatusView::last_terminated))
    });
    ends.filter_map(|end| end.finished().seconds()).max()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::json::merge;
    use serde_json::json;

    #[test]
    fn last_restart_ignores_containers_that_are_meant_to_end() {
        let ended = |time| json!({"terminated": {"finishedAt": informer_core::__private::wire::rfc3339(time)}});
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
