//! [`Exact`]: a part of a child in which other clients may add nothing. `repair/additions.rs` finds what they have added.

use super::immutable::Pointer;
use super::release::check_selection;
use crate::json::items;
use crate::view::type_of;
use alloc::format;
use alloc::string::String;
use serde_json::Value;

/// The path of such a part. Its segments are those of a released field.
#[derive(Clone, Debug)]
pub(super) struct Exact(Pointer);

impl Exact {
    /// The spec of a NetworkPolicy, where an added field grants access.
    pub(super) fn by_default(body: &Value) -> Option<Self> {
        is_network_policy(body).then(|| Exact(Pointer::new("/spec")))
    }

    pub(super) fn parse(pointer: &str, body: &Value) -> Result<Self, String> {
        let path = Pointer::new(pointer);
        // The rest of the metadata has the records of this library, of kubectl and of the control plane.
        let is_reserved = matches!(path.0[0].as_str(), "apiVersion" | "kind" | "metadata" | "status");
        if !path.is_well_formed() || (is_reserved && pointer != "/metadata/labels") {
            return Err(format!(
                "cannot make {pointer:?} exact: write a JSON pointer into the contents, such as \"/spec\" or \"/data\", \
                 or \"/metadata/labels\""
            ));
        }
        check_selection(body, &path).map_err(|why| format!("cannot make {pointer:?} exact: {why}"))?;
        Ok(Exact(path))
    }

    /// True if `path` is this part or lies in it. A list item is given by its name.
    pub(super) fn contains(&self, path: &[&str]) -> bool {
        self.0.strip_from(path).is_some()
    }

    /// True if `path` is this part or a value around it.
    pub(super) fn is_within(&self, path: &[&str]) -> bool {
        self.0.is_within(path)
    }

    /// The top-level field in which the part lies.
    pub(super) fn root(&self) -> &str {
        &self.0.0[0]
    }
}

/// True if the kind of `body` is known to have no default like `value`, which the `live` object has at `path`.
pub(super) fn is_never_default(body: &Value, live: &Value, path: &[&str], value: &Value) -> bool {
    let has_data = ["ConfigMap", "Secret"].iter().any(|kind| type_of(body).is("v1", kind));
    match path {
        ["data" | "binaryData", ..] => has_data,
        ["spec", "policyTypes"] => is_network_policy(body) && lacks_policy_type(body, live),
        // The server writes a missing `podSelector` as `{}`.
        ["spec", _] => is_network_policy(body) && value.as_object().is_none_or(|fields| !fields.is_empty()),
        _ => false,
    }
}

/// The server defaults `policyTypes` to `Ingress`, and adds `Egress` if there are such rules. It never corrects a stored
/// value, and ignores the rules of a type that is missing.
fn lacks_policy_type(body: &Value, live: &Value) -> bool {
    let has_egress_rules = |policy: &Value| !items(&policy["spec"]["egress"]).is_empty();
    let lacks = |type_: &str| !items(&live["spec"]["policyTypes"]).iter().any(|it| it == type_);
    lacks("Ingress") || (lacks("Egress") && has_egress_rules(body) && has_egress_rules(live))
}

pub(super) fn is_network_policy(body: &Value) -> bool {
    type_of(body).is("networking.k8s.io/v1", "NetworkPolicy")
}
