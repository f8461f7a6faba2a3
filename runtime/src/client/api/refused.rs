//! Builds an [`ApiError`] from a response, with a hint for a 404 or a refused owner reference.
//!
//! ```
//! # use informer_core::{Key, Resource};
//! # use informer_runtime::client::api::{ApiError, ApiRequest, DeleteOptions};
//! let widgets = Resource::namespaced("example.com", "v1", "widgets", "Widget");
//! let delete = ApiRequest::delete(&widgets, &Key::new("web", "a"), DeleteOptions::default())?;
//! let error = ApiError::from_response(&delete, 404, b"404 page not found\n");
//! assert!(!error.is_not_found(), "this 404 says nothing about the object");
//! assert_eq!(
//!     error.to_string(),
//!     "DELETE /apis/example.com/v1/namespaces/web/widgets/a: the API server refused: 404 NotFound: 404 page not found; \
//!      check that the resource is installed, and that its group, version and plural name (here: widgets) are right",
//! );
//! # Ok::<(), informer_runtime::Error>(())
//! ```

use super::ApiRequest;
use crate::base::error::{ApiError, StatusCause};
use informer_core::__private::errors::{MessageOrigin, redact};
use informer_core::reflector::check_installed;
use informer_core::wire::Status;
#[cfg(feature = "operator")]
use informer_operator::__private::children::Refusal;
use serde_json::Value;

/// Bounds the work for one response.
const MAX_CAUSES: usize = 100;

impl ApiError {
    /// The error for a `status` received in response to `request`. A Secret's values are removed from its message.
    pub fn new(request: &ApiRequest, mut status: Status) -> Self {
        #[cfg(feature = "operator")]
        let refusal = Refusal::of(&status, &request.name, &[]);
        status.message = if is_about_secrets(request) {
            redact(&status.message, MessageOrigin::Secret(&secret_contents(request)))
        } else {
            redact(&status.message, MessageOrigin::Server)
        };
        let advice = not_found_advice(request, &status).or_else(|| owner_reference_advice(&status));
        ApiError {
            request: request.describe(),
            status,
            name: request.name.clone(),
            causes: Vec::new(),
            advice,
            #[cfg(feature = "operator")]
            refusal,
        }
    }

    /// The error for a response to `request`. The body need not be a Status.
    pub fn from_response(request: &ApiRequest, code: u16, body: &[u8]) -> Self {
        let status = Status::from_response(code, body);
        #[cfg(feature = "operator")]
        let refusal = Refusal::of(&status, &request.name, body);
        ApiError {
            #[cfg(feature = "operator")]
            refusal,
            causes: causes(request, body),
            ..ApiError::new(request, status)
        }
    }
}

/// Reads `details.causes`, without the rejected values.
fn causes(request: &ApiRequest, body: &[u8]) -> Vec<StatusCause> {
    let status: Value = serde_json::from_slice(body).unwrap_or_default();
    let contents = if is_about_secrets(request) { secret_contents(request) } else { Value::Null };
    let causes = status["details"]["causes"].as_array().into_iter().flatten().take(MAX_CAUSES);
    let read = |cause: &Value| {
        let text = |name| cause[name].as_str().unwrap_or_default();
        let redacted = |name| redact(text(name), MessageOrigin::Secret(&contents));
        StatusCause { reason: text("reason").into(), field: redacted("field"), message: redacted("message") }
    };
    causes.map(read).collect()
}

/// Goes by the path, because a raw request has no resource.
pub(super) fn is_about_secrets(request: &ApiRequest) -> bool {
    let path = request.target.split('?').next().unwrap_or_default();
    path == "/api/v1/secrets"
        || path.strip_prefix("/api/v1/namespaces/").is_some_and(|rest| rest.split('/').nth(1) == Some("secrets"))
}

/// The body of a request without the members that identify the Secret, which a message should keep.
pub(super) fn secret_contents(request: &ApiRequest) -> Value {
    let mut body = serde_json::from_slice(&request.body).unwrap_or_default();
    match &mut body {
        Value::Object(members) => members.retain(|name, _| matches!(name.as_str(), "data" | "stringData")),
        Value::Array(json_patch) => {
            for operation in json_patch {
                *operation = operation["value"].clone();
            }
        }
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
    }
    body
}

/// The server's message names neither the verb nor the subresource.
fn owner_reference_advice(status: &Status) -> Option<String> {
    let is_refused = status.code == 403 && status.message.contains("cannot set blockOwnerDeletion");
    is_refused
        .then(|| "grant `update` on the owner's subresource `finalizers`, as in `resources: [sites/finalizers]`".into())
}

fn not_found_advice(request: &ApiRequest, status: &Status) -> Option<String> {
    let plural = &request.resource.plural;
    let subresource = &*request.subresource;
    if status.code != 404 || plural.is_empty() {
        return None;
    }
    match (status.object.is_empty(), subresource) {
        (true, "") => Some(check_installed(plural)),
        (true, _) => {
            Some(format!("{}; not every resource has the subresource {subresource:?}", check_installed(plural)))
        }
        // For a custom resource, the server reports a missing subresource as a missing object.
        (false, "status" | "scale") if request.resource.group.contains('.') => {
            Some(format!("if the object exists, its CustomResourceDefinition lacks the subresource {subresource:?}"))
        }
        (false, _) => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use informer_core::{Key, Resource};
    use serde_json::json;

    const CONFIG_MAPS: Resource = Resource::namespaced("", "v1", "configmaps", "ConfigMap");

    #[test]
    fn causes_and_advice_precede_a_long_value_and_have_no_secret() {
        let secrets = Resource::namespaced("", "v1", "secrets", "Secret");
        let object = json!({"metadata": {"name": "a"}, "stringData": {"key": "hunter2"}});
        let message = format!(r#"Invalid value: {{"a":"{}"}}: hunter2 is weak"#, "é: ".repeat(5000));
        let details = json!({"causes": vec![json!({"field": "data", "message": message}); 50]});
        let body = json!({"kind": "Status", "message": "m".repeat(5000), "details": details}).to_string();
        for (resource, word) in [(CONFIG_MAPS, "hunter2"), (secrets, "<redacted>")] {
            let request = ApiRequest::create(&resource, "web", &object).unwrap();
            let error = ApiError::from_response(&request, 422, body.as_bytes());
            let text = ApiError { advice: Some("advice".into()), ..error }.to_string();
            assert!(
                text.contains(&format!("refused: data: Invalid value: <redacted>: {word} is weak, data")),
                "{text}"
            );
            assert!(text[..600].contains("…; advice; 422 Invalid: mmm"), "{text}");
        }
    }

    #[test]
    fn is_not_found_needs_a_status_that_names_the_object() {
        let key = Key::new("web", "a");
        let status = |name: &str, kind: &str| {
            let details = json!({"name": name, "kind": kind});
            json!({"kind": "Status", "reason": "NotFound", "details": details, "code": 404}).to_string()
        };
        let get = ApiRequest::get(&CONFIG_MAPS, &key).unwrap();
        let of = |body: &str| ApiError::from_response(&get, 404, body.as_bytes());
        let gone = of(&status("a", "configmaps"));
        assert!(gone.is_not_found() && !gone.is_conflict());
        let text = "GET /api/v1/namespaces/web/configmaps/a: the API server refused: 404 NotFound";
        assert_eq!(gone.to_string(), text);
        for body in ["404 page not found\n", "", r#"{"kind":"Status","reason":"NotFound","details":{},"code":404}"#] {
            let error = of(body);
            assert!(
                !error.is_not_found() && error.to_string().contains("; check that the resource is installed"),
                "{error}"
            );
        }
        let other = of(&status("b", "configmaps"));
        assert!(!other.is_not_found() && !other.to_string().contains("installed"), "{other}");
        // What is missing is the namespace, even if it is called like the new object.
        let create = ApiRequest::create(&CONFIG_MAPS, "a", &json!({"metadata": {"name": "a"}})).unwrap();
        assert!(!ApiError::from_response(&create, 404, status("a", "namespaces").as_bytes()).is_not_found());
    }

    #[test]
    fn webhook_denial_loses_the_values_of_a_secret_only() {
        let key = Key::new("web", "a");
        let patch = json!({"metadata": {"name": "a"}, "data": {"password": "aHVudGVyMg=="}});
        let message = |resource: &Resource| {
            let request = ApiRequest::merge_patch(resource, &key, &patch).unwrap();
            ApiError::from_response(&request, 403, b"a: hunter2 is too weak").status.message
        };
        assert_eq!(message(&Resource::namespaced("", "v1", "secrets", "Secret")), "a: <redacted> is too weak");
        assert_eq!(message(&CONFIG_MAPS), "a: hunter2 is too weak");
    }

    #[test]
    fn errors_of_encoding_and_decoding_have_no_value() {
        struct Unserializable;
        impl serde::Serialize for Unserializable {
            fn serialize<S: serde::Serializer>(&self, _: S) -> Result<S::Ok, S::Error> {
                Err(serde::ser::Error::custom("cannot encode \"hunter2\""))
            }
        }
        let key = Key::new("web", "a");
        let error = ApiRequest::merge_patch(&CONFIG_MAPS, &key, &Unserializable).unwrap_err();
        let with_sources = informer_core::controller::ReconcileError::from(error);
        assert!(with_sources.message().ends_with("as JSON: cannot encode <redacted>"), "{with_sources:?}");

        let get = ApiRequest::get(&CONFIG_MAPS, &key).unwrap();
        let error = get.read_json::<Vec<u8>>(200, br#"["hunter2"]"#).unwrap_err().to_string();
        assert!(error.ends_with("[0]: invalid type: string, expected u8"), "{error}");
    }

    #[test]
    fn missing_status_subresource_is_named_in_the_error() {
        let update =
            crate::client::api::tests::update(&CONFIG_MAPS, &Key::new("web", "a"), Some("status"), &json!({})).unwrap();
        let error = ApiError::from_response(&update, 404, b"404 page not found").to_string();
        assert!(error.ends_with("; not every resource has the subresource \"status\""), "{error}");
    }
}
