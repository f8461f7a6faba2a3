//! Converts a HorizontalPodAutoscaler between `autoscaling/v1` and `autoscaling/v2`.
//!
//! `v1` has fields only for CPU utilization. A real server shows the other `v2` fields as annotations in `v1`. The
//! simulator omits them, and keeps their stored values when the object is written through `v1`.

use crate::schema::{items, take};
use serde_json::{Value, json};

/// The field names of `spec` or `status` in the two versions.
struct Section {
    name: &'static str,
    /// The CPU percentage in `v1`.
    v1_field: &'static str,
    /// The list of metrics in `v2`.
    v2_list: &'static str,
    /// The member of a metric's `resource` that holds the percentage.
    value_key: &'static str,
    /// A field that `v1` lacks.
    v2_only: &'static str,
}

const SECTIONS: [Section; 2] = [
    Section {
        name: "spec",
        v1_field: "targetCPUUtilizationPercentage",
        v2_list: "metrics",
        value_key: "target",
        v2_only: "behavior",
    },
    Section {
        name: "status",
        v1_field: "currentCPUUtilizationPercentage",
        v2_list: "currentMetrics",
        value_key: "current",
        v2_only: "conditions",
    },
];

/// Converts a `v2` object to `v1`, and drops what `v1` cannot express.
pub(crate) fn to_v1(object: &mut Value) {
    for Section { name, v1_field, v2_list, value_key, v2_only } in SECTIONS {
        let Some(section) = object.get_mut(name) else { continue };
        take(section, v2_only);
        let metrics = take(section, v2_list).unwrap_or_default();
        if let Some(percentage) = items(&metrics).iter().find_map(|metric| cpu_utilization(metric, value_key)) {
            section[v1_field] = percentage.clone();
        }
    }
}

/// Converts a `v1` object to `v2`. What `v1` cannot express is taken from `stored`, the `v2` object before this write.
pub(crate) fn to_v2(object: &mut Value, stored: &Value) {
    for Section { name, v1_field, v2_list, value_key, v2_only } in SECTIONS {
        let Some(section) = object.get_mut(name).filter(|section| section.is_object()) else { continue };
        let mut metrics = items(&stored[name][v2_list]).to_vec();
        match (take(section, v1_field), metrics.iter().position(|metric| cpu_utilization(metric, value_key).is_some()))
        {
            (Some(percentage), Some(at)) => metrics[at]["resource"][value_key]["averageUtilization"] = percentage,
            (Some(percentage), None) => {
                let mut value = json!({"averageUtilization": percentage});
                if name == "spec" {
                    value["type"] = "Utilization".into();
                }
                metrics.push(json!({"type": "Resource", "resource": {"name": "cpu", value_key: value}}));
            }
            (None, Some(at)) => {
                metrics.remove(at);
            }
            (None, None) => {}
        }
        if !metrics.is_empty() {
            section[v2_list] = metrics.into();
        }
        if let Some(kept) = stored[name].get(v2_only) {
            section[v2_only] = kept.clone();
        }
    }
}

fn cpu_utilization<'a>(metric: &'a Value, value_key: &str) -> Option<&'a Value> {
    metric["resource"][value_key].get("averageUtilization").filter(|_| metric["resource"]["name"] == "cpu")
}
