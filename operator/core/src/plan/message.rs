//! What a plan shows of the server's errors and warnings.
//!
//! Validation, webhooks and policies can quote any value of the stored or the new object, in any form. So nothing is removed
//! from a message. A new one is built from the parts that are known to have only names.

use crate::json::{items, text};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use informer_core::__private::errors::{REJECTED_WITH_500, UNKNOWN_VERSION};
use informer_core::__private::wire::standard_reason;
use informer_core::wire::Status;
use serde_json::Value;

const OMITTED: &str = "(a plan omits text that may contain values)";

const MAX_CAUSES: usize = 16;

/// The longest name or field path.
const MAX_NAME_BYTES: usize = 512;

/// What the server puts before the cause of an error. In all templates, `{}` is a name.
const SUBJECTS: [&str; 5] = [
    "{} \"{}\" is forbidden: ",
    "{} \"{}\" is invalid: ",
    "{} is forbidden: ",
    "Operation cannot be fulfilled on {} \"{}\": ",
    "Internal error occurred: ",
];

/// How a known cause begins. The text of a webhook or a policy comes after its name, so it cannot pass for one of these.
const BEGINNINGS: [&str; 19] = [
    "admission webhook \"{}\" denied the request",
    "failed calling webhook \"{}\"",
    "ValidatingAdmissionPolicy '{}' with binding '{}' denied request",
    "ValidatingAdmissionPolicy '{}' denied request",
    "policy '{}' with binding '{}' denied request",
    "User \"{}\" cannot {} resource \"{}\" in API group \"{}\" in the namespace \"{}\"",
    "User \"{}\" cannot {} resource \"{}\" in API group \"{}\" at the cluster scope",
    "User \"{}\" cannot {} path \"{}\"",
    "cannot set blockOwnerDeletion if an ownerReference refers to a resource you can't set finalizers on",
    "cannot set an ownerRef on a resource you can't delete",
    "exceeded quota: {}",
    "failed quota: {}",
    "violates PodSecurity \"{}\"",
    "unable to create new content in namespace {} because it is being terminated",
    "the object has been modified; please apply your changes to the latest version and try again",
    "request to convert CR to an invalid group/version: {}",
    "the server could not find the requested resource",
    "{} \"{}\" not found",
    "{} \"{}\" already exists",
];

/// LastDelivered if they occur anywhere, because they are constant.
const PHRASES: [&str; 3] = [
    "is attempting to grant RBAC permissions not currently held",
    "field is immutable",
    "field not declared in schema",
];

const POLICY_WARNING: &str = "Validation failed for ValidatingAdmissionPolicy '{}' with binding '{}'";
const POD_SECURITY_WARNING: &str = "would violate PodSecurity \"{}\"";
const DEPRECATION_WARNING: &str = "{} {} is deprecated in v1.{}";
const FIELD_WARNINGS: [&str; 2] = ["unknown field \"{}\"", "duplicate field \"{}\""];

/// How PodSecurity names its checks. The details that follow each in parentheses can quote ports, users and annotations.
const POD_SECURITY_CHECKS: [&str; 18] = [
    "allowPrivilegeEscalation != false",
    "forbidden AppArmor profile",
    "forbidden AppArmor profiles",
    "forbidden sysctls",
    "host namespaces",
    "hostPath volumes",
    "hostPort",
    "hostProcess",
    "non-default capabilities",
    "privileged",
    "probe or lifecycle host",
    "procMount",
    "restricted volume types",
    "runAsNonRoot != true",
    "runAsUser=0",
    "seLinuxOptions",
    "seccompProfile",
    "unrestricted capabilities",
];

/// The reasons that differ from the standard one of their code. A webhook can put any text there.
const REASONS: [&str; 6] = ["AlreadyExists", "Expired", "ServerTimeout", "Invalid", "Forbidden", "BadRequest"];

const CAUSE_TYPES: [&str; 11] = [
    "FieldValueNotFound",
    "FieldValueRequired",
    "FieldValueDuplicate",
    "FieldValueInvalid",
    "FieldValueNotSupported",
    "FieldValueForbidden",
    "FieldValueTooLong",
    "FieldValueTooShort",
    "FieldValueTooMany",
    "FieldValueTypeInvalid",
    "FieldManagerConflict",
];

/// Replaces the reason and message of `status`, which is from the response `body`, with ones that have no values.
pub fn restrict_status(status: &mut Status, body: &[u8]) {
    if !status.reason.is_empty() && !REASONS.contains(&status.reason.as_str()) {
        status.reason = standard_reason(status.code).into();
    }
    let body: Value = serde_json::from_slice(body).unwrap_or_default();
    // That of `status` may be truncated.
    let message = body["message"].as_str().unwrap_or(&status.message);
    let subject = beginning(message, &SUBJECTS).unwrap_or_default();
    let rest = &message[subject.len()..];
    let mut parts = Vec::<String>::new();
    // The kind of an error with code 500 depends on these.
    parts.extend(beginning(rest, &BEGINNINGS).or(beginning(rest, &REJECTED_WITH_500)).map(String::from));
    parts.extend(items(&body["details"]["causes"]).iter().filter_map(describe_cause).take(MAX_CAUSES));
    parts.extend(unknown_field(message).map(|path| format!("unknown field {path}")));
    for phrase in PHRASES {
        if message.contains(phrase) && !parts.iter().any(|part| part.contains(phrase)) {
            parts.push(phrase.into());
        }
    }
    // The kind of the error depends on this too.
    if message.contains(UNKNOWN_VERSION) && !parts.iter().any(|part| part.contains(UNKNOWN_VERSION)) {
        parts.push(format!("the object has{UNKNOWN_VERSION}see its managedFields"));
    }
    status.message = with_notice(format!("{subject}{}", parts.join(", ")), message);
}

/// The parts of a `Warning` header's text that have no values.
pub fn restrict_warning(warning: &str) -> String {
    if let Some(violations) = pod_security_violations(warning) {
        return violations;
    }
    // A webhook's warning has no prefix that tells it from the server's own, so the names must have the right form too.
    let deprecation = beginning(warning, &[DEPRECATION_WARNING]).filter(|shown| starts_with_api_version(shown));
    let quoted_field =
        beginning(warning, &FIELD_WARNINGS).filter(|shown| shown.split('"').nth(1).is_some_and(is_field_path));
    let is_field = |path: &&str| path.starts_with("spec.") || path.starts_with("metadata.");
    let field = warning.split_once(": ").and_then(|(path, _)| field_path(path)).filter(is_field);
    let shown = beginning(warning, &[POLICY_WARNING]).or(deprecation).or(quoted_field).or(field);
    with_notice(shown.unwrap_or_default().into(), warning)
}

/// PodSecurity's warning with the level and the names of the failed checks, but without their details.
fn pod_security_violations(warning: &str) -> Option<String> {
    let heading = beginning(warning, &[POD_SECURITY_WARNING])?;
    let (level, version) = heading.split('"').nth(1)?.split_once(':')?;
    let is_version =
        version == "latest" || version.strip_prefix("v1.").is_some_and(|minor| minor.parse::<u16>().is_ok());
    if !matches!(level, "baseline" | "restricted") || !is_version {
        return None;
    }
    let mut checks = Vec::new();
    let mut has_unknown = false;
    for violation in warning[heading.len()..].trim_start_matches(": ").split("), ") {
        let name = violation.split(" (").next().unwrap_or_default();
        match POD_SECURITY_CHECKS.into_iter().find(|check| *check == name) {
            Some(check) => checks.push(check),
            None => has_unknown = true,
        }
    }
    let shown = format!("{heading}: {}", checks.join(", "));
    Some(if has_unknown { with_notice(shown, warning) } else { shown })
}

/// True if the first word is like `v1` or `batch/v1beta1`.
fn starts_with_api_version(message: &str) -> bool {
    let version = message.split(' ').next().and_then(|word| word.rsplit('/').next()?.strip_prefix('v'));
    version.is_some_and(|version| version.replace("alpha", "").replace("beta", "").parse::<u16>().is_ok())
}

fn is_field_path(path: &str) -> bool {
    field_path(path) == Some(path)
}

fn with_notice(shown: String, original: &str) -> String {
    if shown == original { shown } else { format!("{} {OMITTED}", shown.trim_end()).trim_start().into() }
}

fn describe_cause(cause: &Value) -> Option<String> {
    let kind = CAUSE_TYPES.into_iter().find(|kind| cause["reason"] == *kind)?;
    Some(field_path(text(&cause["field"])).map_or(kind.into(), |path| format!("{path} ({kind})")))
}

/// The field that an apply or a strict patch has, and the schema lacks.
fn unknown_field(message: &str) -> Option<&str> {
    let path = if message.starts_with("failed to create typed patch object") {
        message.split_once(": field not declared in schema")?.0.rsplit(' ').next()?
    } else {
        message.rsplit_once("strict decoding error: unknown field \"")?.1.split('"').next()?
    };
    field_path(path)
}

/// A path without the list item that it selects by value, as in `ports[port=80]`. `None` if it is some other text.
fn field_path(path: &str) -> Option<&str> {
    let path = match path.split_once('=') {
        Some((before, _)) => before.rsplit_once('[')?.0,
        None => path,
    };
    let is_allowed = |character: char| character.is_ascii_alphanumeric() || "._-/[]".contains(character);
    (!path.is_empty() && path.len() <= MAX_NAME_BYTES && path.chars().all(is_allowed)).then_some(path)
}

/// The start of `message` that fits the first of `templates` which does.
fn beginning<'a>(message: &'a str, templates: &[&str]) -> Option<&'a str> {
    templates.iter().find_map(|template| {
        let mut literals = template.split("{}");
        let mut rest = message.strip_prefix(literals.next()?)?;
        for literal in literals {
            // The names of users and of RBAC objects can have almost any character.
            let is_end = |character: char| match literal.chars().next() {
                Some(quote @ ('"' | '\'')) => character == quote,
                Some(_) | None => !character.is_ascii_alphanumeric() && !"._-/+".contains(character),
            };
            let length = Some(rest.find(is_end).unwrap_or(rest.len())).filter(|length| *length <= MAX_NAME_BYTES)?;
            rest = rest[length..].strip_prefix(literal)?;
        }
        Some(&message[..message.len() - rest.len()])
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::string::ToString;
    use informer_core::__private::errors::may_be_applied;
    use serde_json::json;

    fn restricted(code: u16, reason: &str, message: &str, causes: Value) -> String {
        let body = json!({"kind": "Status", "code": code, "reason": reason, "message": message, "details": {"causes": causes}});
        let body = body.to_string();
        let original = Status::from_response(code, body.as_bytes());
        let mut status = original.clone();
        restrict_status(&mut status, body.as_bytes());
        assert_eq!(may_be_applied(&status), may_be_applied(&original), "{message}");
        status.to_string().replace(OMITTED, "…")
    }

    #[test]
    fn plan_message_keeps_known_text_up_to_the_first_value() {
        for (shown, rest) in [
            ("namespaces \"a\" not found", ""),
            (
                "pods \"a\" is forbidden: User \"A B\" cannot patch resource \"pods\" in API group \"\" in the namespace \"n\"",
                "",
            ),
            ("admission webhook \"w.example.com\" denied the request", ": pods \"hunter2\" not found"),
            ("pods \"a\" is forbidden: ValidatingAdmissionPolicy 'p' with binding 'b' denied request", ": hunter2"),
            ("pods \"a\" is forbidden: exceeded quota: q", ", requested: cpu=2"),
            ("pods \"a\" is forbidden:", " hunter2 is not allowed"),
            ("Internal error occurred: failed calling webhook \"w\"", ": hunter2"),
            ("failed to create typed patch object", " (n/a; /v1, Kind=Pod): .spec.x: expected string, got hunter2"),
        ] {
            let notice = if rest.is_empty() { "" } else { " …" };
            assert_eq!(
                restricted(500, "", &format!("{shown}{rest}"), Value::Null),
                format!("500 InternalError: {shown}{notice}")
            );
        }
        assert_eq!(restricted(403, "hunter2", "hunter2", Value::Null), "403 Forbidden: …");
        let dropped =
            restricted(500, "", "hunter2: request to convert CR to an invalid group/version: g/v1", Value::Null);
        assert_eq!(dropped, "500 InternalError: the object has an invalid group/version: see its managedFields …");
    }

    #[test]
    fn plan_message_has_the_paths_and_types_of_causes() {
        let causes = json!([
            {"reason": "FieldValueForbidden", "field": "spec", "message": "- hunter2"},
            {"reason": "FieldManagerConflict", "field": ".spec.args[=\"hunter2\"]"},
            {"reason": "FieldValueInvalid", "field": "it was hunter2"},
            {"reason": "hunter2", "field": "hunter2"},
        ]);
        assert_eq!(
            restricted(422, "Invalid", "Pod \"a\" is invalid: spec: Forbidden: - hunter2", causes),
            "422 Invalid: Pod \"a\" is invalid: spec (FieldValueForbidden), .spec.args (FieldManagerConflict), FieldValueInvalid …"
        );
    }

    #[test]
    fn plan_warning_has_only_names() {
        for (warning, expected) in [
            ("unknown field \"spec.x\"", "unknown field \"spec.x\""),
            ("spec.containers[0].env[1]: hides \"hunter2\"", "spec.containers[0].env[1] …"),
            ("hunter2: is weak", "…"),
            ("unknown field \"it was hunter2\"", "…"),
            (
                "batch/v1beta1 CronJob is deprecated in v1.21+, use hunter2",
                "batch/v1beta1 CronJob is deprecated in v1.21+ …",
            ),
            ("password hunter2 is deprecated in v1.2", "…"),
            ("would violate PodSecurity \"hunter2\": privileged", "…"),
            (
                "would violate PodSecurity \"baseline:v1.30\": hostPort (container \"a\" uses hostPorts 1, 2), privileged (b)",
                "would violate PodSecurity \"baseline:v1.30\": hostPort, privileged",
            ),
            (
                "would violate PodSecurity \"restricted:latest\": seLinuxOptions (user \"a), hunter2 (\"), procMount (c)",
                "would violate PodSecurity \"restricted:latest\": seLinuxOptions, procMount …",
            ),
        ] {
            assert_eq!(restrict_warning(warning).replace(OMITTED, "…"), expected);
        }
    }
}
