//! What the exporter reads of a Pod, and the scheduler's formula for the resources that it reserves.

use super::parse_quantity;
use serde::Deserialize;
use std::collections::BTreeMap;

/// What is cached. It is computed once for each version of a Pod.
#[derive(Clone, Debug, Deserialize)]
#[serde(from = "PodFields")]
pub(crate) struct PodUsage {
    pub(crate) node: Option<String>,
    phase: Phase,
    restarts: i64,
    millicores: i64,
    bytes: i64,
}

impl From<PodFields> for PodUsage {
    fn from(pod: PodFields) -> Self {
        PodUsage {
            phase: pod.status.phase,
            restarts: pod.status.containers().map(|container| container.restart_count).sum(),
            millicores: pod.reserved(|amounts| Some((amounts.cpu?.0 * 1000.0).round())) as i64,
            bytes: pod.reserved(|amounts| Some(amounts.memory?.0)).ceil() as i64,
            node: pod.spec.node_name,
        }
    }
}

/// Selects CPU or memory.
type Select = fn(&Amounts) -> Option<f64>;

impl PodFields {
    fn reserved(&self, select: Select) -> f64 {
        if matches!(self.status.phase, Phase::Succeeded | Phase::Failed) {
            return 0.0;
        }
        // A request of the whole Pod replaces those of its containers.
        let requested = match select(&self.spec.resources.requests) {
            Some(wanted) => {
                self.during_resize(wanted, &self.status.resources, &self.status.allocated_resources, select)
            }
            None => self.peak_of_containers(select),
        };
        requested + select(&self.spec.overhead).unwrap_or(0.0)
    }

    /// An init container runs beside the sidecars before it, and the other containers beside all sidecars.
    fn peak_of_containers(&self, select: Select) -> f64 {
        let mut sidecars = 0.0;
        let mut peak = 0.0_f64;
        for container in &self.spec.init_containers {
            if container.restart_policy == "Always" {
                sidecars += self.of_container(container, select);
            } else {
                peak = peak.max(sidecars + select(&container.resources.requests).unwrap_or(0.0));
            }
        }
        let containers: f64 = self.spec.containers.iter().map(|container| self.of_container(container, select)).sum();
        peak.max(sidecars + containers)
    }

    fn of_container(&self, container: &Container, select: Select) -> f64 {
        let wanted = select(&container.resources.requests).unwrap_or(0.0);
        let status = self.status.containers().find(|status| status.name == container.name);
        status.map_or(wanted, |it| self.during_resize(wanted, &it.resources, &it.allocated_resources, select))
    }

    /// Until a resize is complete, the larger amount is reserved. One that the node has refused does not count.
    fn during_resize(&self, wanted: f64, actual: &Option<Resources>, allocated: &Amounts, select: Select) -> f64 {
        let Some(actual) = actual else { return wanted };
        let held = select(&actual.requests).unwrap_or(0.0).max(select(allocated).unwrap_or(0.0));
        let refusal = Condition { r#type: Word::PodResizePending, reason: Word::Infeasible };
        if self.status.conditions.contains(&refusal) { held } else { held.max(wanted) }
    }
}

#[derive(Deserialize)]
pub(crate) struct PodFields {
    pub(crate) spec: Spec,
    pub(crate) status: Status,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct Spec {
    node_name: Option<String>,
    init_containers: Vec<Container>,
    containers: Vec<Container>,
    resources: Resources,
    overhead: Amounts,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct Container {
    name: String,
    restart_policy: String,
    resources: Resources,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Resources {
    requests: Amounts,
}

#[derive(Default, Deserialize)]
struct Amounts {
    cpu: Option<Quantity>,
    memory: Option<Quantity>,
}

#[derive(Clone, Copy, Deserialize)]
#[serde(try_from = "String")]
struct Quantity(f64);

impl TryFrom<String> for Quantity {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        parse_quantity(&text).map(Quantity).ok_or("invalid quantity")
    }
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct Status {
    phase: Phase,
    conditions: Vec<Condition>,
    init_container_statuses: Vec<ContainerStatus>,
    container_statuses: Vec<ContainerStatus>,
    ephemeral_container_statuses: Vec<ContainerStatus>,
    resources: Option<Resources>,
    allocated_resources: Amounts,
}

impl Status {
    fn containers(&self) -> impl Iterator<Item = &ContainerStatus> {
        [&self.container_statuses, &self.init_container_statuses, &self.ephemeral_container_statuses]
            .into_iter()
            .flatten()
    }
}

#[derive(Clone, Copy, Debug, Default, Deserialize, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Phase {
    Pending,
    Running,
    Succeeded,
    Failed,
    #[default]
    #[serde(other)]
    Unknown,
}

#[derive(Default, Deserialize, PartialEq)]
#[serde(default)]
struct Condition {
    r#type: Word,
    reason: Word,
}

/// The strings of a condition that matter here. Unlike a `String`, an enum allocates nothing.
#[derive(Default, Deserialize, PartialEq)]
enum Word {
    PodResizePending,
    Infeasible,
    #[default]
    #[serde(other)]
    Other,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct ContainerStatus {
    name: String,
    restart_count: i64,
    resources: Option<Resources>,
    allocated_resources: Amounts,
}

/// The sums of one namespace or node.
#[derive(Default)]
pub(crate) struct Totals {
    pub(crate) phases: BTreeMap<Phase, i64>,
    pub(crate) restarts: i64,
    pub(crate) millicores: i64,
    pub(crate) bytes: i64,
}

impl Totals {
    pub(crate) fn add(&mut self, pod: &PodUsage) {
        *self.phases.entry(pod.phase).or_default() += 1;
        self.restarts += pod.restarts;
        // A Pod that is never scheduled can request any amount.
        self.millicores = self.millicores.saturating_add(pod.millicores);
        self.bytes = self.bytes.saturating_add(pod.bytes);
    }
}
