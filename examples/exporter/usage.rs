//! The fields of a Pod that the exporter reads, and their totals. Init containers and Pod-level resources are not counted.

use serde::Deserialize;
use std::collections::BTreeMap;

#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Spec {
    pub(crate) node_name: Option<String>,
    containers: Vec<Container>,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
struct Container {
    resources: Resources,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
struct Resources {
    requests: Requests,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
struct Requests {
    cpu: Quantity,
    memory: Quantity,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct Status {
    phase: Phase,
    container_statuses: Vec<ContainerStatus>,
}

#[derive(Clone, Copy, Debug, Default, Deserialize, PartialEq, Eq, PartialOrd, Ord)]
enum Phase {
    Pending,
    Running,
    Succeeded,
    Failed,
    #[default]
    #[serde(other)]
    Unknown,
}

#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
struct ContainerStatus {
    restart_count: u32,
}

/// A quantity such as `250m` or `1Gi`, as a number.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(try_from = "String")]
struct Quantity(f64);

impl TryFrom<String> for Quantity {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        let number = text.trim_end_matches(char::is_alphabetic);
        let suffix = &text[number.len()..];
        let decimal = ["n", "u", "m", "", "k", "M", "G", "T", "P", "E"].into_iter().zip(-3..);
        let binary = ["Ki", "Mi", "Gi", "Ti", "Pi", "Ei"].into_iter().zip(1..);
        let mut units = decimal.map(|unit| (unit, 1000_f64)).chain(binary.map(|unit| (unit, 1024.0)));
        let ((_, power), base) = units.find(|((name, _), _)| *name == suffix).ok_or("unknown unit")?;
        Ok(Quantity(number.parse::<f64>().or(Err("invalid quantity"))? * base.powi(power)))
    }
}

/// The totals of each namespace, or of each node.
pub(crate) type Groups = BTreeMap<String, Totals>;

#[derive(Default)]
pub(crate) struct Totals {
    phases: BTreeMap<Phase, u64>,
    restarts: f64,
    millicores: f64,
    bytes: f64,
}

impl Totals {
    pub(crate) fn add(&mut self, spec: &Spec, status: &Status) {
        *self.phases.entry(status.phase).or_default() += 1;
        for container in &status.container_statuses {
            self.restarts += f64::from(container.restart_count);
        }
        // A Pod that has ended holds no resources.
        if !matches!(status.phase, Phase::Succeeded | Phase::Failed) {
            for container in &spec.containers {
                self.millicores += (container.resources.requests.cpu.0 * 1000.0).round();
                self.bytes += container.resources.requests.memory.0.ceil();
            }
        }
    }
}

/// Renders gauges in Prometheus' text format. `label` is `namespace` or `node`, whose names need no escaping.
pub(crate) fn render(label: &str, groups: &Groups) -> String {
    let mut text = format!("# TYPE {label}_pods gauge\n");
    for (name, totals) in groups {
        for (phase, count) in &totals.phases {
            text += &format!("{label}_pods{{{label}=\"{name}\",phase=\"{phase:?}\"}} {count}\n");
        }
    }
    let mut gauge = |metric: &str, value: fn(&Totals) -> f64| {
        text += &format!("# TYPE {label}_{metric} gauge\n");
        for (name, totals) in groups {
            text += &format!("{label}_{metric}{{{label}=\"{name}\"}} {}\n", value(totals));
        }
    };
    gauge("container_restarts", |totals| totals.restarts);
    gauge("requested_cpu_cores", |totals| totals.millicores / 1000.0);
    gauge("requested_memory_bytes", |totals| totals.bytes);
    text
}
