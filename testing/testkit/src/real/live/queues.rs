//! [`Queues`]: the work queues of kube-controller-manager, as its metrics show them.

use crate::real::http::Upstream;
use informer_sim::HttpRequest;
use std::collections::BTreeMap;
use std::io;

/// The garbage collector fills this queue after all controllers have been created.
const GRAPH_CHANGES: &str = "garbage_collector_graph_changes";

/// The queues that are waited for. A controller that needs an API that the server lacks never empties its queue, so these
/// are only queues of controllers that use stable APIs.
const AWAITED: &[&str] = &[
    GRAPH_CHANGES,
    "garbage_collector_attempt_to_delete",
    "garbage_collector_attempt_to_orphan",
    "namespace",
    "serviceaccount",
    "deployment",
    "replicaset",
    "replicationmanager",
    "statefulset",
    "daemonset",
    "job",
    "job_orphan_pod",
    "cronjob",
    "ttl_jobs_to_delete",
    "disruption",
    "endpoint",
    "endpoint_slice",
    "pvcprotection",
    "pvprotection",
    "resourcequota_primary",
    "resourcequota_priority",
    "ClusterRoleAggregator",
];

pub(super) struct Queues(BTreeMap<String, Counts>);

/// An item counts as added when its delay, if it has one, is over.
#[derive(Default)]
struct Counts {
    added: f64,
    finished: f64,
}

impl Queues {
    pub(super) fn read(metrics: &Upstream) -> io::Result<Queues> {
        let mut response = metrics.send(&HttpRequest::get("/metrics"))?;
        let body = response.bytes()?;
        match response.status {
            200 => Ok(Queues::parse(&String::from_utf8_lossy(&body))),
            status => Err(io::Error::other(format!("status {status}"))),
        }
    }

    fn parse(metrics: &str) -> Queues {
        let mut queues = BTreeMap::<String, Counts>::new();
        for line in metrics.lines() {
            if let Some((name, count)) = sample(line, "workqueue_adds_total") {
                queues.entry(name.into()).or_default().added = count;
            } else if let Some((name, count)) = sample(line, "workqueue_work_duration_seconds_count") {
                queues.entry(name.into()).or_default().finished = count;
            }
        }
        Queues(queues)
    }

    pub(super) fn have_started(&self) -> bool {
        self.0.get(GRAPH_CHANGES).is_some_and(|counts| counts.finished > 0.0)
    }

    /// The name of a queue with an item that is waiting or being processed.
    pub(super) fn busy(&self) -> Option<&'static str> {
        AWAITED.iter().copied().find(|name| self.0.get(*name).is_some_and(|counts| counts.added != counts.finished))
    }
}

/// The queue and the value of a line like `metric{name="job"} 3`.
fn sample<'a>(line: &'a str, metric: &str) -> Option<(&'a str, f64)> {
    let rest = line.strip_prefix(metric)?.strip_prefix("{name=\"")?;
    let (name, value) = rest.split_once("\"} ")?;
    Some((name, value.parse().ok()?))
}

#[cfg(test)]
mod tests {
    use super::Queues;

    #[test]
    fn queue_is_busy_until_each_added_item_has_finished() {
        let with_finished = |count: &str| {
            Queues::parse(&format!(
                "workqueue_adds_total{{name=\"job\"}} 1e+06\n\
                 workqueue_adds_total{{name=\"resource_claim\"}} 1\n\
                 workqueue_work_duration_seconds_count{{name=\"job\"}} {count}\n"
            ))
        };
        assert_eq!(with_finished("999999").busy(), Some("job"));
        assert_eq!(with_finished("1000000").busy(), None);
    }
}
