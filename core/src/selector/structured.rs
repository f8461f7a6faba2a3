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
