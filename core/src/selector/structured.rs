//! Converts the `matchLabels` and `matchExpressions` of a spec.

use super::error::{LabelError, LabelPart};
use super::label::LabelSelector;
use k8s_openapi::apimachinery::pkg::apis::meta::v1;

/// An empty selector matches everything, as in Kubernetes.
impl TryFrom<&v1::LabelSelector> for LabelSelector {
    type Error = LabelError;

    fn try_from(stated: &v1::LabelSelector) -> Result<Self, LabelError> {
        let mut selector = Self::from_labels(stated.match_labels.iter().flatten())?;
        for v1::LabelSelectorRequirement { key, operator, values } in stated.match_expressions.iter().flatten() {
            selector = selector.and(match (operator.as_str(), values.as_deref().unwrap_or_default()) {
                ("In", values) => Self::is_in(key, values)?,
                ("NotIn", values) => Self::not_in(key, values)?,
                ("Exists", []) => Self::exists(key)?,
                ("DoesNotExist", []) => Self::absent(key)?,
                _ => {
                    let rule = "use In or NotIn with values, or Exists or DoesNotExist without".into();
                    return Err(LabelError { part: LabelPart::Set, text: alloc::format!("{key} {operator}"), rule });
                }
            });
        }
        Ok(selector)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn structured_selector_converts_and_never_drops_a_requirement() {
        for (operator, values, expected) in [
            ("In", json!(["x"]), Some("a=b,k in (x)")),
            ("NotIn", json!(["x"]), Some("a=b,k notin (x)")),
            ("Exists", json!(null), Some("a=b,k")),
            ("DoesNotExist", json!([]), Some("a=b,!k")),
            ("NotIn", json!([]), None),
            ("Exists", json!(["x"]), None),
            ("in", json!(["x"]), None),
        ] {
            let expression = json!({"key": "k", "operator": operator, "values": values});
            let stated = json!({"matchLabels": {"a": "b"}, "matchExpressions": [expression]});
            let stated: v1::LabelSelector = serde_json::from_value(stated).unwrap();
            assert_eq!(LabelSelector::try_from(&stated).ok(), expected.map(|text| text.parse().unwrap()));
        }
    }
}
