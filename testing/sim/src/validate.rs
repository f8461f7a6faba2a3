//! [`Rules`]: validates an object's metadata as the real server does.
//!
//! ```text
//! create   check_state
//! update   check_state and check_change; then the type's own validation repeats check_change, and for some
//!          built-in types check_state
//! ```
//!
//! An update therefore reports one mistake several times, as it does on the real server.

use crate::names::{NameRule, key_problems, value_problems};
use crate::object::Draft;
use crate::shape::Shape;
use crate::status::Cause;
use crate::text::push_strings;
use informer_core::object::Resource;
use serde::Deserialize;

/// The maximum total size of an object's annotation keys and values.
const ANNOTATIONS_MAX: usize = 256 * 1024;

/// The built-in finalizers. The first two belong to the garbage collector, and the third to namespaces.
pub(crate) const ORPHAN: &str = "orphan";
pub(crate) const FOREGROUND: &str = "foregroundDeletion";
const NAMESPACE_FINALIZER: &str = "kubernetes";

/// The metadata rules of one resource.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Rules {
    name: NameRule,
    /// The type's own validation checks all of the metadata again on an update.
    rechecks_metadata: bool,
    /// An update must have a `resourceVersion`.
    pub(crate) needs_version: bool,
    /// A finalizer must have a domain prefix or be built in.
    qualified_finalizers: bool,
}

#[derive(Deserialize, Default)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct OwnerReference {
    api_version: String,
    kind: String,
    name: String,
    uid: String,
    controller: Option<bool>,
    block_owner_deletion: Option<bool>,
}

impl Rules {
    /// Selects the rules that the real server applies to this resource.
    pub(crate) fn of(resource: &Resource, shape: &Shape) -> Self {
        let custom = shape.custom;
        let group = &*resource.group;
        let name = match (group, &*resource.plural) {
            ("rbac.authorization.k8s.io", _) => NameRule::PathSegment,
            ("apiregistration.k8s.io", "apiservices")
            | ("certificates.k8s.io", "certificatesigningrequests")
            | ("networking.k8s.io", "ipaddresses") => NameRule::PathSegment,
            ("", "namespaces" | "services") | ("apps", "statefulsets") => NameRule::Label,
            _ => NameRule::Subdomain,
        };
        // These groups use only the generic validation. The others add the stricter rules of the core group.
        let shared = custom
            || matches!(group, "coordination.k8s.io" | "rbac.authorization.k8s.io" | "apiextensions.k8s.io")
            || matches!(group, "admissionregistration.k8s.io" | "apiregistration.k8s.io" | "node.k8s.io");
        let rechecks_metadata = match (group, &*resource.plural) {
            ("", plural) => !matches!(plural, "services" | "replicationcontrollers" | "events"),
            ("batch", "jobs") | ("networking.k8s.io", "ingresses") => true,
            _ => false,
        };
        let needs_version = custom || shape.has_trait("versioned");
        Rules { name, rechecks_metadata, needs_version, qualified_finalizers: !shared }
    }

    /// Validates the metadata of a new object.
    pub(crate) fn validate_create(&self, draft: &Draft<'_>) -> Vec<Cause> {
        let mut causes = Vec::new();
        if !draft.generate_name.is_empty() {
            for why in self.name.prefix_problems(&draft.generate_name) {
                causes.push(Cause::invalid("metadata.generateName", quoted(&draft.generate_name), why));
            }
        }
        if draft.name.is_empty() {
            causes.push(Cause::required("metadata.name", "name or generateName is required"));
        }
        let problems = if draft.name.is_empty() { Vec::new() } else { self.name.problems(&draft.name) };
        causes.extend(problems.into_iter().map(|why| Cause::invalid("metadata.name", quoted(&draft.name), why)));
        // A cluster-scoped object has an empty namespace.
        let problems = if draft.namespace.is_empty() { Vec::new() } else { NameRule::Label.problems(&draft.namespace) };
        causes.extend(
            problems.into_iter().map(|why| Cause::invalid("metadata.namespace", quoted(&draft.namespace), why)),
        );
        self.check_state(draft, None, &mut causes);
        self.check_finalizer_names(draft, &mut causes);
        causes
    }

    /// Validates the metadata of an update. `status` is true for a write to the status subresource.
    pub(crate) fn validate_update(&self, draft: &Draft<'_>, before: &Draft<'_>, status: bool) -> Vec<Cause> {
        let mut causes = Vec::new();
        self.check_state(draft, Some(before), &mut causes);
        self.check_change(draft, before, &mut causes);
        // The type's own validation repeats the generic checks.
        self.check_change(draft, before, &mut causes);
        self.check_finalizer_names(draft, &mut causes);
        if self.rechecks_metadata && !status {
            self.check_state(draft, Some(before), &mut causes);
            self.check_finalizer_names(draft, &mut causes);
        }
        causes
    }

    /// Checks the rules that apply to every state of an object: labels, annotations, owners and finalizers.
    fn check_state(&self, draft: &Draft<'_>, before: Option<&Draft<'_>>, causes: &mut Vec<Cause>) {
        check_labels_and_owners(draft, before, causes);
        for name in &draft.finalizers {
            causes.extend(
                key_problems(name).into_iter().map(|why| Cause::invalid("metadata.finalizers", quoted(name), why)),
            );
        }
        let has = |wanted: &str| draft.finalizers.iter().any(|name| name == wanted);
        if has(ORPHAN) && has(FOREGROUND) {
            let why = format!("finalizer {ORPHAN} and {FOREGROUND} cannot be both set");
            causes.push(Cause::invalid("metadata.finalizers", array(&draft.finalizers), why));
        }
    }

    /// Checks the rules for a change, and then the labels, annotations and owners again.
    fn check_change(&self, draft: &Draft<'_>, before: &Draft<'_>, causes: &mut Vec<Cause>) {
        const IMMUTABLE: &str = "field is immutable";
        if before.is_terminating() {
            let mut added: Vec<&str> =
                draft.finalizers.iter().filter(|name| !before.finalizers.contains(name)).map(|name| &**name).collect();
            added.sort_unstable();
            added.dedup();
            if !added.is_empty() {
                let list: Vec<String> = added.iter().map(|name| quoted(name)).collect();
                causes.push(Cause::forbidden(
                    "metadata.finalizers",
                    format_args!(
                        "no new finalizers can be added if the object is being deleted, found new finalizers \
                         []string{{{}}}",
                        list.join(", ")
                    ),
                ));
            }
        }
        if draft.uid != before.uid {
            causes.push(Cause::invalid("metadata.uid", quoted(&draft.uid), IMMUTABLE));
        }
        if draft.deleted != before.deleted {
            causes.push(Cause::invalid("metadata.deletionTimestamp", quoted(&draft.deleted), IMMUTABLE));
        }
        if let Some(grace) = draft.grace.filter(|_| draft.grace != before.grace) {
            causes.push(Cause::invalid("metadata.deletionGracePeriodSeconds", grace, IMMUTABLE));
        }
        check_labels_and_owners(draft, Some(before), causes);
    }

    fn check_finalizer_names(&self, draft: &Draft<'_>, causes: &mut Vec<Cause>) {
        if !self.qualified_finalizers {
            return;
        }
        for (at, name) in draft.finalizers.iter().enumerate() {
            if !name.contains('/') && !matches!(&**name, ORPHAN | FOREGROUND | NAMESPACE_FINALIZER) {
                let why = "name is neither a standard finalizer name nor is it fully qualified";
                causes.push(Cause::invalid(format!("metadata.finalizers[{at}]"), quoted(name), why));
            }
        }
    }
}

/// Checks labels, annotations and owner references. Those that equal `before` were validated earlier, and are skipped.
fn check_labels_and_owners(draft: &Draft<'_>, before: Option<&Draft<'_>>, causes: &mut Vec<Cause>) {
    let has_changed = |name: &str| before.is_none_or(|before| before.meta(name) != draft.meta(name));
    if has_changed("labels") {
        for (key, value) in draft.pairs("labels") {
            let problems = key_problems(&key).into_iter().map(|why| (&key, why));
            let problems = problems.chain(value_problems(&value).into_iter().map(|why| (&value, why)));
            causes.extend(problems.map(|(text, why)| Cause::invalid("metadata.labels", quoted(text), why)));
        }
    }
    if has_changed("annotations") {
        let mut bytes = 0;
        for (key, value) in draft.pairs("annotations") {
            bytes += key.len() + value.len();
            // Annotation keys follow the rule for label keys, but may have upper-case letters.
            let problems = key_problems(&key.to_lowercase()).into_iter();
            causes.extend(problems.map(|why| Cause::invalid("metadata.annotations", quoted(&key), why)));
        }
        if bytes > ANNOTATIONS_MAX {
            causes.push(Cause::too_long("metadata.annotations", ANNOTATIONS_MAX));
        }
    }
    if let Some(text) = draft.meta("ownerReferences").filter(|_| has_changed("ownerReferences")) {
        check_owners(text, causes);
    }
}

/// Checks owner references. An incomplete one would keep its object forever, or have it collected at once.
fn check_owners(text: &str, causes: &mut Vec<Cause>) {
    let all: Vec<OwnerReference> = serde_json::from_str(text).unwrap_or_default();
    let mut controller: Option<String> = None;
    for one in &all {
        let version = match one.api_version.split('/').collect::<Vec<_>>()[..] {
            [version] | [_, version] => version,
            _ => "",
        };
        for (field, value, empty, why) in [
            ("apiVersion", &one.api_version, version.is_empty(), "version must not be empty"),
            ("kind", &one.kind, one.kind.is_empty(), "must not be empty"),
            ("name", &one.name, one.name.is_empty(), "must not be empty"),
            ("uid", &one.uid, one.uid.is_empty(), "must not be empty"),
        ] {
            if empty {
                causes.push(Cause::invalid(format!("metadata.ownerReferences.{field}"), quoted(value), why));
            }
        }
        if one.controller == Some(true) {
            let this = format!("{}/{}", one.kind, one.name);
            match &controller {
                None => controller = Some(this),
                Some(first) => {
                    let why = format!(
                        "Only one reference can have Controller set to true. Found \"true\" in references for {first} and \
                         {this}"
                    );
                    causes.push(Cause::invalid("metadata.ownerReferences", text, why));
                }
            }
        }
    }
}

fn quoted(text: &str) -> String {
    format!("{text:?}")
}

fn array(texts: &[String]) -> String {
    let mut out = String::new();
    push_strings(&mut out, texts);
    out
}
