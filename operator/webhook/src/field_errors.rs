//! [`FieldErrors`]: a refusal that names the invalid fields.

use crate::BoxError;
use serde_json::{Value, json};
use std::fmt;

/// The invalid fields of an object. As the error of a validator or mutator it gives the status 422, so `kubectl edit`
/// opens the editor again and shows each.
///
/// ```
/// let mut errors = informer_webhook::FieldErrors::new();
/// errors.add("spec.size", "cannot shrink");
/// errors.add("spec.ports[0]", "is reserved");
/// assert_eq!(errors.into_result().unwrap_err().to_string(), "spec.size: cannot shrink; spec.ports[0]: is reserved");
/// ```
#[derive(Clone, Debug, Default)]
#[must_use = "return `into_result()`"]
#[doc(alias = "ErrorList", alias = "NewInvalid")]
pub struct FieldErrors(Vec<Cause>);

#[derive(Clone, Debug)]
struct Cause {
    field: String,
    message: String,
}

impl FieldErrors {
    /// No errors yet.
    pub fn new() -> Self {
        FieldErrors::default()
    }

    /// Adds what is wrong with the field at `path`, such as `spec.ports[0].name`.
    pub fn add(&mut self, path: impl fmt::Display, message: impl fmt::Display) {
        self.0.push(Cause { field: path.to_string(), message: message.to_string() });
    }

    /// The result for the function to return.
    ///
    /// # Errors
    ///
    /// This value, if a field was added.
    pub fn into_result(self) -> Result<(), BoxError> {
        if self.0.is_empty() { Ok(()) } else { Err(self.into()) }
    }

    /// The error of one field.
    pub(crate) fn of(path: impl fmt::Display, message: impl fmt::Display) -> Self {
        let mut errors = FieldErrors::new();
        errors.add(path, message);
        errors
    }

    /// The `details.causes` of a Status.
    pub(crate) fn causes(&self) -> Value {
        let to_json = |it: &Cause| json!({"reason": "FieldValueInvalid", "field": it.field, "message": it.message});
        self.0.iter().map(to_json).collect()
    }
}

impl fmt::Display for FieldErrors {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&Vec::from_iter(self.0.iter().map(|it| format!("{}: {}", it.field, it.message))).join("; "))
    }
}

impl std::error::Error for FieldErrors {}
