//! Converts a HorizontalPodAutoscaler between `autoscaling/v1` and `autoscaling/v2`.
//!
//! Version 1 has fields for CPU utilization only. A real server shows the rest in annotations; this one leaves it out,
//! and keeps it when the object is written through version 1.

use crate::schema::{items, take};
use serde_json::{Value, json};

/// For spec and status: the field in v1, the list in v2, the value's place in a list item, and a field of v2 alone.
const PARTS: [(&str, &str, &str, &str, &str); 2] = [
    ("spec", "targetCPUUtilizationPercentage", "metrics", "target", "behavior"),
    ("status", "currentCPUUtilizationPercentage", "currentMetrics", "current", "conditions"),
];

pub(crate) fn to_v1(object: &mut Value) {
    for (part, field, list, place, v2_only) in PARTS {
        let Some(part) = object.get_mut(part) else { continue };
        take(part, v2_only);
        let metrics = take(part, list).unwrap_or_default();
        if let Some(percentage) = items(&metrics).iter().find_map(|metric| cpu_utilization(metric, place)) {
            part[field] = percentage.clone();
        }
    }
}

/// `stored` is the object in version 2 before this write.
pub(crate) fn to_v2(object: &mut Value, stored: &Value) {
    for (name, field, list, place, v2_only) in PARTS {
        let Some(part) = object.get_mut(name).filter(|part| part.is_object()) else { continue };
        let mut metrics = items(&stored[name][list]).to_vec();
        match (take(part, field), metrics.iter().position(|metric| cpu_utilization(metric, place).is_some())) {
            (Some(percentage), Some(at)) => metrics[at]["resource"][place]["averageUtilization"] = percentage,
            (Some(percentage), None) => {
                let mut value = json!({"averageUtilization": percentage});
                if name == "spec" {
                    value["type"] = "Utilization".into();
                }
                metrics.push(json!({"type": "Resource", "resource": {"name": "cpu", place: value}}));
            }
            (None, Some(at)) => _ = metrics.remove(at),
            (None, None) => {}
        }
        if !metrics.is_empty() {
            part[list] = metrics.into();
        }
        if let Some(kept) = stored[name].get(v2_only) {
            part[v2_only] = kept.clone();
        }
    }
}

fn cpu_utilization<'a>(metric: &'a Value, place: &str) -> Option<&'a Value> {
    metric["resource"][place].get("averageUtilization").filter(|_| metric["resource"]["name"] == "cpu")
}
