//! The four clusters of `checks/peers/run overload`.

use super::APP_COUNT;
use serde::{Deserialize, Serialize};

/// A cluster, and how long our operator may take on it.
#[derive(Clone, Copy, Debug)]
pub(super) struct Case {
    /// The name for `--cases` and in the table.
    pub(super) name: &'static str,
    pub(super) trouble: Trouble,
    /// The largest ratio of our time to the peer's: what was measured, and a margin.
    pub(super) max_time_ratio: f64,
}

pub(super) const CASES: [Case; 4] = [
    // With more than 50 requests in the webhook's queue, everyone's requests exceed its timeout of 10 s.
    Case { name: "queue", trouble: Trouble { admission_ms: 200, is_serial: true, ..HEALTHY }, max_time_ratio: 1.25 },
    // The renewals of the Lease wait for a seat behind the operator's own writes.
    Case {
        name: "seats",
        trouble: Trouble { admission_ms: 1000, has_few_seats: true, ..HEALTHY },
        max_time_ratio: 1.5,
    },
    // In these two, more requests at once would do no harm, so they show what a limit costs.
    Case { name: "hung", trouble: Trouble { hung_apps: 100, ..HEALTHY }, max_time_ratio: 0.8 },
    Case { name: "slow", trouble: Trouble { admission_ms: 2000, ..HEALTHY }, max_time_ratio: 0.95 },
];

const HEALTHY: Trouble = Trouble { admission_ms: 0, is_serial: false, has_few_seats: false, hung_apps: 0 };

/// What is wrong with a cluster.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Trouble {
    /// The time that the webhook takes for one Deployment.
    pub admission_ms: u64,
    /// The webhook reviews one Deployment at a time, in the order of arrival, even if its request has timed out.
    pub is_serial: bool,
    /// All requests of the operator share a priority level of five seats.
    pub has_few_seats: bool,
    /// The number of Apps for whose Deployments the webhook never responds.
    pub hung_apps: usize,
}

impl Trouble {
    /// The number of Apps whose Deployments the webhook admits.
    pub fn healthy_apps(&self) -> usize {
        APP_COUNT - self.hung_apps
    }
}
