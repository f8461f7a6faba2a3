//! [`ParentStatus`]: a ready-made type for the status of a custom resource.

use super::report::with_defaults;
use crate::json::to_json;
use alloc::vec::Vec;
use core::ops::Deref;
use informer_core::__private::decode::{IGNORE_MISFITS, Misfits, decode_status_fields};
use informer_core::__private::number::serialize_members;
use informer_core::object::Condition;
use serde::de::{DeserializeOwned, Error};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::{Map, Value};

/// The status of a custom resource: its conditions, `observedGeneration`, and your own fields `F`, to which it dereferences.
///
/// A field that is not stored yet has its default, so a release can add one. A value that does not fit, such as an enum
/// variant of a newer release, is an error unless the enum has an `#[serde(other)]` variant. Change the fields with
/// `cx.report`.
///
/// ```
/// # mod informer_tokio { pub use informer_operator::ParentStatus; }
/// use informer_tokio::ParentStatus;
///
/// #[derive(Default, serde::Deserialize, serde::Serialize)]
/// struct Fields {
///     bucket: Option<String>,
///     members: u32,
/// }
///
/// let json = r#"{"bucket": "b-1", "conditions": [{"type": "Ready", "status": "True"}]}"#;
/// let status: ParentStatus<Fields> = serde_json::from_str(json)?;
/// assert_eq!((status.bucket.as_deref(), status.members), (Some("b-1"), 0));
/// assert!(status.condition("Ready").is_some_and(|ready| ready.is_true()));
/// # Ok::<(), serde_json::Error>(())
/// ```
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ParentStatus<F = ()> {
    stored: Stored,
    fields: F,
}

/// The status as the server has it. It is what is serialized, so that a default is never taken for a stored value.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
struct Stored {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    observed_generation: Option<i64>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    conditions: Vec<Condition>,
    #[serde(flatten, serialize_with = "serialize_members")]
    fields: Map<alloc::string::String, Value>,
}

impl<F> ParentStatus<F> {
    /// The generation of the parent in the last reconcile that has ended.
    pub fn observed_generation(&self) -> Option<i64> {
        self.stored.observed_generation.filter(|generation| *generation != 0)
    }

    /// The condition of this type, such as `Ready`.
    pub fn condition(&self, type_: &str) -> Option<&Condition> {
        self.stored.conditions.iter().find(|condition| condition.type_ == type_)
    }
}

impl<F> Deref for ParentStatus<F> {
    type Target = F;

    fn deref(&self) -> &F {
        &self.fields
    }
}

impl<F> Serialize for ParentStatus<F> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.stored.serialize(serializer)
    }
}

impl<'de, F: Default + DeserializeOwned + Serialize> Deserialize<'de> for ParentStatus<F> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let mut stored = Stored::deserialize(deserializer)?;
        let misfits = if stored.fields.remove(IGNORE_MISFITS).is_some() { Misfits::Ignore } else { Misfits::Reject };
        if stored.fields.is_empty() {
            return Ok(ParentStatus { stored, fields: F::default() });
        }
        let defaults = to_json(&F::default()).map_err(D::Error::custom)?;
        let fields = decode_status_fields(&with_defaults(defaults.clone(), stored.fields.iter()), &defaults, misfits);
        Ok(ParentStatus { stored, fields: fields.map_err(D::Error::custom)? })
    }
}

#[cfg(feature = "schemars")]
impl<F: schemars::JsonSchema> schemars::JsonSchema for ParentStatus<F> {
    fn inline_schema() -> bool {
        true
    }

    fn schema_name() -> alloc::borrow::Cow<'static, str> {
        alloc::format!("ParentStatus_{}", F::schema_name()).into()
    }

    fn json_schema(generator: &mut schemars::SchemaGenerator) -> schemars::Schema {
        let mut schema = F::json_schema(generator).to_value();
        super::definition::complete_status_schema(&mut schema);
        schema.try_into().unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[derive(Debug, Default, Deserialize, Serialize)]
    struct Fields {
        members: u32,
        leader: u32,
    }

    #[test]
    fn missing_fields_have_defaults_and_unknown_ones_are_kept() {
        let stored = json!({"observedGeneration": 2, "members": 3, "ofNewerRelease": true});
        let status: ParentStatus<Fields> = serde_json::from_value(stored.clone()).unwrap();
        assert_eq!((status.observed_generation(), status.members, status.leader), (Some(2), 3, 0));
        assert_eq!(serde_json::to_value(status).unwrap(), stored);
    }

    #[test]
    fn field_of_the_wrong_type_has_its_default_only_if_misfits_are_ignored() {
        let stored = json!({"members": "three", "leader": 1});
        let error = serde_json::from_value::<ParentStatus<Fields>>(stored.clone()).unwrap_err();
        assert!(alloc::format!("{error}").starts_with("status.members does not fit"), "{error}");

        let mut marked = stored.clone();
        marked[IGNORE_MISFITS] = true.into();
        let status: ParentStatus<Fields> = serde_json::from_value(marked).unwrap();
        assert_eq!((status.members, status.leader, json!(status)), (0, 1, stored));
    }
}
