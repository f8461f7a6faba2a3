//! Protects the printed CRDs. Deleting a CRD deletes all of its objects, and an older CRD drops their newer fields.
//!
//! A lower release of a CRD is denied unless its schemas and conversion are equal to the installed ones.
//!
//! | Against | Printed |
//! |---|---|
//! | Pruning and uninstalling by Helm, Argo CD and Flux | Annotations |
//! | Any deletion, and a different CRD of a lower release | A ValidatingAdmissionPolicy and its binding |
//!
//! Each CRD has its own policy, which names no version. So installations share it as they share the CRD, and the
//! manifests of a release that lacks some CRD leave its policy alone. The names are in `docs/stored-formats.md`.

use informer_operator::__private::needs::RELEASE_PREFIX;
use serde_json::{Value, json};

/// With the value `true`, this annotation of a CRD allows its deletion.
const ALLOW_DELETION: &str = "informer-allow-deletion";

/// This annotation of a CRD has the one lower release that may replace it.
const ALLOW_RELEASE: &str = "informer-allow-release";

const API_VERSION: &str = "admissionregistration.k8s.io/v1";

const ARGO_OPTIONS: &str = "argocd.argoproj.io/sync-options";

/// Adds the annotations that stop deployers from deleting `object`. A setting that the object has stays.
pub(super) fn keep(object: &mut Value) {
    let annotations = &mut object["metadata"]["annotations"];
    for (name, value) in [("helm.sh/resource-policy", "keep"), ("kustomize.toolkit.fluxcd.io/prune", "disabled")] {
        if annotations[name].is_null() {
            annotations[name] = value.into();
        }
    }

    let stated = annotations[ARGO_OPTIONS].as_str().unwrap_or_default();
    let mut options = Vec::from_iter(stated.split_terminator(',').map(String::from));
    for name in ["Prune=", "Delete="] {
        if !options.iter().any(|option| option.trim_start().starts_with(name)) {
            options.push(format!("{name}false"));
        }
    }
    annotations[ARGO_OPTIONS] = options.join(",").into();
}

/// The policy of the CRD `crd`, and its binding. They must follow the CRD in the output, because `kubectl delete -f`
/// deletes in that order, and no policy can protect a policy.
pub(super) fn policy(crd: &str, operator: &str, labels: &Value) -> [Value; 2] {
    let name = format!("protect.{crd}");
    let rule = json!({
        "apiGroups": ["apiextensions.k8s.io"], "apiVersions": ["*"], "resources": ["customresourcedefinitions"],
        "operations": ["UPDATE", "DELETE"], "scope": "*",
    });
    // The deletion of a collection has no name, so `resourceNames` would not match it.
    let is_this_crd = json!({"name": "is-this-crd", "expression": format!("oldObject.metadata.name == '{crd}'")});
    let variables = [
        ("installed", release_of("oldObject", operator)),
        ("applied", format!("object == null ? '' : {}", release_of("object", operator))),
        ("isLower", format!("{} < {}", rank("variables.applied"), rank("variables.installed"))),
        ("isEquivalent", is_equivalent()),
    ];
    let mut validations = [no_deletion(crd), no_lower_release(crd)];
    for validation in &mut validations {
        // After the default, `Invalid`, a forced apply would try to delete the CRD and create it again.
        validation["reason"] = "Forbidden".into();
    }
    let policy = json!({
        // A fault in an expression must not block an upgrade.
        "failurePolicy": "Ignore",
        // An apply replaces this member as a whole, so each of its defaults is stated, or a deployer would see a
        // change.
        "matchConstraints": {
            "resourceRules": [rule], "matchPolicy": "Equivalent", "namespaceSelector": {}, "objectSelector": {},
        },
        "matchConditions": [is_this_crd],
        "variables": variables.map(|(name, expression)| json!({"name": name, "expression": expression})),
        "validations": validations,
    });
    let binding = json!({"policyName": name, "validationActions": ["Deny"]});

    [("ValidatingAdmissionPolicy", policy), ("ValidatingAdmissionPolicyBinding", binding)].map(|(kind, spec)| {
        let metadata = json!({"name": name, "labels": labels});
        let mut object = json!({"apiVersion": API_VERSION, "kind": kind, "metadata": metadata, "spec": spec});
        keep(&mut object);
        object
    })
}

fn no_deletion(crd: &str) -> Value {
    let message = format!(
        "deleting this CRD deletes all of its objects and their children; to allow that, run \
         `kubectl annotate --overwrite crd {crd} {ALLOW_DELETION}=true`. If you are deleting the operator's \
         manifests, this policy goes with them, and a second attempt deletes the CRD"
    );
    let is_allowed = is_annotated("oldObject", ALLOW_DELETION, "'true'");
    json!({"expression": format!("request.operation != 'DELETE' || {is_allowed}"), "message": message})
}

/// A CRD without a release, or with a commit hash, is never lower.
fn no_lower_release(crd: &str) -> Value {
    let is_harmless =
        "variables.applied == '' || variables.installed == '' || !variables.isLower || variables.isEquivalent";
    // A deployer may bring the annotation with the CRD, or replace the annotations that the CRD has.
    let is_allowed = ["oldObject", "object"].map(|crd| is_annotated(crd, ALLOW_RELEASE, "variables.applied"));
    let message = format!(
        "'the CRD of release ' + variables.applied + ' differs from that of release ' + variables.installed + \
         ' in a schema or the conversion, and an older schema drops the newer fields from every object; leave out \
         the CRDs to roll back, or to allow it, run \
         `kubectl annotate --overwrite crd {crd} {ALLOW_RELEASE}=' + variables.applied + '`'"
    );
    json!({"expression": format!("{is_harmless} || {}", is_allowed.join(" || ")), "messageExpression": message})
}

/// CEL that is true if both CRDs have the same conversion, the same schema for each version, and store the same schema.
fn is_equivalent() -> String {
    let [old, new] = ["old", "new"].map(|version| format!("{version}.schema.openAPIV3Schema"));
    // The description at the root has the release.
    let has_all = |one, other| format!("{one}.all(k, k == 'description' || k in {other} && {one}[k] == {other}[k])");
    let is_same_schema = format!("{} && {}", has_all(&old, &new), has_all(&new, &old));
    format!(
        "object.spec.?conversion == oldObject.spec.?conversion && \
         size(object.spec.versions) == size(oldObject.spec.versions) && \
         oldObject.spec.versions.all(old, object.spec.versions.exists(new, new.name == old.name) && \
         object.spec.versions.all(new, !(new.name == old.name || new.storage && old.storage) || {is_same_schema}))"
    )
}

/// CEL for the version of `operator` that the schemas of `crd` name. It is empty unless that is made of numbers.
fn release_of(crd: &str, operator: &str) -> String {
    let description = "v.schema.openAPIV3Schema.description";
    let descriptions = format!("{crd}.spec.versions.filter(v, has({description})).map(v, string({description}))");
    let mark = format!("{RELEASE_PREFIX}{} v*[0-9]+([.][0-9]+)*([-+][!-~]*)?", operator.replace('.', "[.]"));
    format!(r"{descriptions}.join('\n').find('(?m)^{mark}$').find('[^ ]*$')")
}

/// CEL for a string that sorts like `release`, in the order that the check of a replica uses.
///
/// It has the numbers, a space, the stage, and the stage's numbers. `alpha`, `beta`, `rc` and `release` are in
/// alphabetical order, and a space is below every digit.
fn rank(release: &str) -> String {
    let numbers = sortable(&format!("{release}.find('[0-9.]+')"));
    let suffix = format!("{release}.lowerAscii().find('^v*[0-9.]+-[a-z]+[0-9.]*').find('-.*')");
    let stage = format!("suffix.find('[a-z]+') + {}", sortable("suffix"));
    // A list of one item gives that item a name.
    format!(
        "{numbers} + ' ' + [{suffix}].map(suffix, suffix.find('[a-z]+') in ['alpha', 'beta', 'rc'] ? {stage} : 'release')[0]"
    )
}

/// CEL for the numbers in `text`, each padded to the 20 digits of a `u64`. Without trailing zeros, 1.2.0 equals 1.2.
fn sortable(text: &str) -> String {
    let zeros = "0".repeat(20);
    format!("{text}.findAll('[0-9]+').map(n, '{zeros}'.substring(size(n)) + n).join().find('^.*[1-9]')")
}

/// CEL that is true if the annotation `name` of `crd` equals the expression `value`.
fn is_annotated(crd: &str, name: &str, value: &str) -> String {
    format!("{crd}.metadata.?annotations[?'{name}'].orValue('') == {value}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keep_adds_to_the_settings_of_a_crd() {
        let own = json!({ARGO_OPTIONS: "ServerSideApply=true, Prune=confirm", "kustomize.toolkit.fluxcd.io/prune": "enabled"});
        let mut crd = json!({"metadata": {"annotations": own}});
        keep(&mut crd);
        let expected = json!({
            ARGO_OPTIONS: "ServerSideApply=true, Prune=confirm,Delete=false",
            "helm.sh/resource-policy": "keep", "kustomize.toolkit.fluxcd.io/prune": "enabled",
        });
        assert_eq!(crd["metadata"]["annotations"], expected);
    }
}
