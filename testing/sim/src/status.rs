//! [`Status`]: the API's error responses.

use informer_core::Resource;
use serde::Serialize;
use std::borrow::Cow;
use std::fmt;

/// An error response of the API.
#[derive(Clone, PartialEq, Eq)]
pub struct Status {
    code: u16,
    reason: &'static str,
    message: String,
    details: Option<Box<Details>>,
    resume: Option<String>,
}

/// The `details` of a Status.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Details {
    #[serde(skip_serializing_if = "String::is_empty")]
    pub(crate) name: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    pub(crate) group: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    pub(crate) kind: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    pub(crate) uid: String,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) causes: Vec<Cause>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) retry_after_seconds: Option<u32>,
}

/// An entry of `details.causes`: an invalid field, or a more specific reason.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct Cause {
    #[serde(skip_serializing_if = "str::is_empty")]
    reason: &'static str,
    message: String,
    #[serde(skip_serializing_if = "str::is_empty")]
    pub(crate) field: Cow<'static, str>,
}

/// The JSON form of a Status.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Wire<'a> {
    kind: &'static str,
    api_version: &'static str,
    metadata: ListMeta<'a>,
    status: &'static str,
    #[serde(skip_serializing_if = "str::is_empty")]
    message: &'a str,
    #[serde(skip_serializing_if = "str::is_empty")]
    reason: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    details: Option<&'a Details>,
    #[serde(skip_serializing_if = "Option::is_none")]
    code: Option<u16>,
}

#[derive(Serialize)]
struct ListMeta<'a> {
    #[serde(rename = "continue", skip_serializing_if = "Option::is_none")]
    resume: Option<&'a str>,
}

impl Cause {
    pub(crate) fn new(reason: &'static str, field: impl Into<Cow<'static, str>>, message: String) -> Self {
        Cause { reason, message, field: field.into() }
    }

    pub(crate) fn forbidden(field: impl Into<Cow<'static, str>>, why: impl fmt::Display) -> Self {
        Cause::new("FieldValueForbidden", field, format!("Forbidden: {why}"))
    }

    /// The cause for a value that is not one of the supported ones. `value` must be formatted as JSON.
    pub(crate) fn unsupported(field: impl Into<Cow<'static, str>>, value: impl fmt::Display, supported: &str) -> Self {
        let message = format!("Unsupported value: {value}: supported values: {supported}");
        Cause::new("FieldValueNotSupported", field, message)
    }

    pub(crate) fn required(field: impl Into<Cow<'static, str>>, why: &str) -> Self {
        Cause::new("FieldValueRequired", field, format!("Required value: {why}").trim_end().into())
    }

    pub(crate) fn missing(field: impl Into<Cow<'static, str>>) -> Self {
        Cause::new("FieldValueRequired", field, "Required value".into())
    }

    pub(crate) fn wrong_type(path: &str, expected: &str, found: &str) -> Self {
        let message = format!("Invalid value: {found:?}: {path} in body must be of type {expected}: {found:?}");
        Cause::new("FieldValueTypeInvalid", path.to_owned(), message)
    }

    /// The message, if the value has the wrong type.
    pub(crate) fn type_error(&self) -> Option<&str> {
        (self.reason == "FieldValueTypeInvalid").then_some(&self.message)
    }

    pub(crate) fn invalid(
        field: impl Into<Cow<'static, str>>,
        value: impl fmt::Display,
        why: impl fmt::Display,
    ) -> Self {
        Cause::new("FieldValueInvalid", field, format!("Invalid value: {value}: {why}"))
    }

    pub(crate) fn duplicate(field: String, value: impl fmt::Display) -> Self {
        Cause::new("FieldValueDuplicate", field, format!("Duplicate value: {value}"))
    }

    pub(crate) fn is_duplicate(&self) -> bool {
        self.reason == "FieldValueDuplicate"
    }

    pub(crate) fn too_many(field: &str, count: usize, most: u64) -> Self {
        Cause::new("FieldValueTooMany", field.to_owned(), format!("Too many: {count}: must have at most {most} items"))
    }

    pub(crate) fn too_long(field: impl Into<Cow<'static, str>>, bytes: usize) -> Self {
        Cause::new("FieldValueTooLong", field, format!("Too long: may not be more than {bytes} bytes"))
    }
}

impl Status {
    /// The HTTP status.
    pub fn code(&self) -> u16 {
        self.code
    }

    /// The machine-readable reason; empty for some errors of the server itself.
    pub fn reason(&self) -> &str {
        self.reason
    }

    /// The human-readable message.
    pub fn message(&self) -> &str {
        &self.message
    }

    pub(crate) fn new(code: u16, reason: &'static str, message: impl Into<String>) -> Self {
        Status { code, reason, message: message.into(), details: None, resume: None }
    }

    fn with(mut self, details: Details) -> Self {
        self.details = Some(Box::new(details));
        self
    }

    pub(crate) fn with_causes(self, causes: Vec<Cause>) -> Self {
        self.with(Details { causes, ..Details::default() })
    }

    pub(crate) fn with_retry_after(mut self, seconds: u32) -> Self {
        self.details.get_or_insert_default().retry_after_seconds = Some(seconds);
        self
    }

    /// A request that a real server supports. The code is 400 so that clients neither retry nor take it for "not found".
    pub(crate) fn not_simulated(what: impl fmt::Display) -> Self {
        Status::bad_request(format!("{what} is not simulated by informer-sim; use a real API server"))
    }

    pub(crate) fn unsupported_media_type(accepted: &[&str]) -> Self {
        let start = "the body of the request was in an unknown format - accepted media types include";
        Status::new(415, "UnsupportedMediaType", format!("{start}: {}", accepted.join(", ")))
    }

    pub(crate) fn injected(code: u16) -> Self {
        let reason = match code {
            400 => "BadRequest",
            401 => "Unauthorized",
            403 => "Forbidden",
            404 => "NotFound",
            409 => "Conflict",
            410 => "Expired",
            422 => "Invalid",
            429 => "TooManyRequests",
            500 => "InternalError",
            503 => "ServiceUnavailable",
            504 => "Timeout",
            _ => "",
        };
        Status::new(code, reason, "fault injected by the test")
            .with(Details { retry_after_seconds: (code == 429).then_some(1), ..Details::default() })
    }

    pub(crate) fn bad_request(message: impl Into<String>) -> Self {
        Status::new(400, "BadRequest", message)
    }

    /// A 500 without a reason, as the real server sends for an unexpected error.
    pub(crate) fn internal(message: impl Into<String>) -> Self {
        Status::new(500, "", message)
    }

    pub(crate) fn unauthorized() -> Self {
        Status::new(401, "Unauthorized", "Unauthorized")
    }

    /// The 404 for an unknown resource. For an unknown object, use [`Status::missing`].
    pub(crate) fn not_found() -> Self {
        Status::new(404, "NotFound", "the server could not find the requested resource").with(Details::default())
    }

    /// The 404 for an unknown resource in a direct call to the server.
    pub(crate) fn unregistered(resource: &Resource) -> Self {
        Status::new(404, "NotFound", format!("{resource} is not served: Server::register it first"))
    }

    pub(crate) fn method_not_allowed() -> Self {
        Status::new(405, "MethodNotAllowed", "the server does not allow this method on the requested resource")
            .with(Details::default())
    }

    pub(crate) fn missing(of: &Named) -> Self {
        Status::new(404, "NotFound", format!("{of} not found")).with(of.details())
    }

    /// The 409 for a name that is taken. `is_terminating` is true if the existing object is marked for deletion.
    pub(crate) fn exists(of: &Named, is_terminating: bool) -> Self {
        let prefix = if is_terminating { "object is being deleted: " } else { "" };
        Status::new(409, "AlreadyExists", format!("{prefix}{of} already exists")).with(of.details())
    }

    pub(crate) fn forbidden(of: &Named, why: &str) -> Self {
        Status::new(403, "Forbidden", format!("{of} is forbidden: {why}")).with(of.details())
    }

    pub(crate) fn conflict(of: &Named, why: impl fmt::Display) -> Self {
        Status::new(409, "Conflict", format!("Operation cannot be fulfilled on {of}: {why}")).with(of.details())
    }

    pub(crate) fn modified(of: &Named) -> Self {
        Status::conflict(
            of,
            "the object has been modified; please apply your changes to the latest version and try again",
        )
    }

    pub(crate) fn invalid(of: &Named, causes: Vec<Cause>) -> Self {
        // The message omits duplicates, but `details.causes` keeps them.
        let mut list: Vec<String> = Vec::with_capacity(causes.len());
        for cause in &causes {
            let line = format!("{}: {}", cause.field, cause.message);
            if !list.contains(&line) {
                list.push(line);
            }
        }
        let all = if list.len() == 1 { list.remove(0) } else { format!("[{}]", list.join(", ")) };
        Status::new(422, "Invalid", format!("{of} is invalid: {all}")).with(Details { causes, ..of.details() })
    }

    pub(crate) fn expired(message: impl Into<String>) -> Self {
        Status::new(410, "Expired", message)
    }

    /// The 410 for an expired continue token. `resume` is a new token that continues at the latest version.
    pub(crate) fn page_expired(resume: String) -> Self {
        let mut status = Status::expired(
            "The provided continue parameter is too old to display a consistent list result. You can start a new list \
             without the continue parameter, or use the continue token in this response to retrieve the remainder of \
             the results. Continuing with the provided token results in an inconsistent list - objects that were \
             created, modified, or deleted between the time the first chunk was returned and now may show up in the \
             list.",
        );
        status.resume = Some(resume);
        status
    }

    /// The 504 for a version that the server has not reached.
    pub(crate) fn too_large(wanted: u64, current: u64) -> Self {
        Status::new(504, "Timeout", format!("Timeout: Too large resource version: {wanted}, current: {current}")).with(
            Details {
                causes: vec![Cause {
                    reason: "ResourceVersionTooLarge",
                    message: "Too large resource version".into(),
                    field: "".into(),
                }],
                retry_after_seconds: Some(1),
                ..Details::default()
            },
        )
    }

    pub(crate) fn retry_after(&self) -> Option<u32> {
        self.details.as_ref().and_then(|details| details.retry_after_seconds)
    }

    /// The JSON text, without a newline.
    pub(crate) fn json(&self) -> String {
        let wire = Wire {
            kind: "Status",
            api_version: "v1",
            metadata: ListMeta { resume: self.resume.as_deref() },
            status: "Failure",
            message: &self.message,
            reason: self.reason,
            details: self.details.as_deref(),
            code: Some(self.code),
        };
        serde_json::to_string(&wire).expect("strings and numbers are always JSON")
    }

    /// Returns the JSON response to a completed delete.
    pub(crate) fn success(of: &Named, uid: &str) -> String {
        let details = Details { uid: uid.into(), ..of.details() };
        let wire = Wire {
            kind: "Status",
            api_version: "v1",
            metadata: ListMeta { resume: None },
            status: "Success",
            message: "",
            reason: "",
            details: Some(&details),
            code: None,
        };
        serde_json::to_string(&wire).expect("strings and numbers are always JSON")
    }
}

impl fmt::Display for Status {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

informer_core::debug_is_display!(Status);

impl std::error::Error for Status {}

/// An object as error messages name it: `deployments.apps "front"`.
#[derive(Clone, Debug)]
pub(crate) struct Named {
    pub(crate) group: String,
    pub(crate) kind: String,
    pub(crate) name: String,
}

impl Named {
    fn details(&self) -> Details {
        Details { name: self.name.clone(), group: self.group.clone(), kind: self.kind.clone(), ..Details::default() }
    }
}

impl fmt::Display for Named {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let dot = if self.group.is_empty() { "" } else { "." };
        write!(f, "{}{dot}{} {:?}", self.kind, self.group, self.name)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bodies_are_those_of_the_real_server() {
        let named = Named { group: "apps".into(), kind: "deployments".into(), name: "d".into() };
        assert_eq!(
            Status::missing(&named).json(),
            r#"{"kind":"Status","apiVersion":"v1","metadata":{},"status":"Failure","message":"deployments.apps \"d\" not found","reason":"NotFound","details":{"name":"d","group":"apps","kind":"deployments"},"code":404}"#
        );
        assert_eq!(
            Status::too_large(99, 7).json(),
            r#"{"kind":"Status","apiVersion":"v1","metadata":{},"status":"Failure","message":"Timeout: Too large resource version: 99, current: 7","reason":"Timeout","details":{"causes":[{"reason":"ResourceVersionTooLarge","message":"Too large resource version"}],"retryAfterSeconds":1},"code":504}"#
        );
        assert_eq!(
            Status::success(&named, "u"),
            r#"{"kind":"Status","apiVersion":"v1","metadata":{},"status":"Success","details":{"name":"d","group":"apps","kind":"deployments","uid":"u"}}"#
        );
        assert_eq!(
            Status::method_not_allowed().json(),
            r#"{"kind":"Status","apiVersion":"v1","metadata":{},"status":"Failure","message":"the server does not allow this method on the requested resource","reason":"MethodNotAllowed","details":{},"code":405}"#
        );
    }

    #[test]
    fn debug_prints_the_message() {
        let named = Named { group: "apps".into(), kind: "deployments".into(), name: "d".into() };
        assert_eq!(format!("{:?}", Status::missing(&named)), "deployments.apps \"d\" not found");
    }

    #[test]
    fn several_causes_are_listed_in_brackets() {
        let named = Named { group: "meta.k8s.io".into(), kind: "ListOptions".into(), name: String::new() };
        let causes = vec![Cause::forbidden("a", "no"), Cause::required("b", "")];
        assert_eq!(
            Status::invalid(&named, causes).message(),
            r#"ListOptions.meta.k8s.io "" is invalid: [a: Forbidden: no, b: Required value:]"#
        );
    }
}
