//! Patch formats and field validation modes.

/// The format of a patch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum PatchType {
    /// JSON merge patch (RFC 7386): a partial object. `null` removes a field, and a list is replaced as a whole.
    Merge,
    /// JSON patch (RFC 6902): a list of operations.
    Json,
    /// Strategic merge patch: a partial object whose lists are merged by key. Custom resources do not support it.
    StrategicMerge,
    /// Server-side apply: all fields that the field manager wants to own.
    Apply,
}

impl PatchType {
    pub(super) fn content_type(self) -> &'static str {
        match self {
            PatchType::Merge => "application/merge-patch+json",
            PatchType::Json => "application/json-patch+json",
            PatchType::StrategicMerge => "application/strategic-merge-patch+json",
            PatchType::Apply => "application/apply-patch+yaml",
        }
    }
}

/// What the server does with unknown or duplicate fields in a write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
#[doc(alias = "ValidationDirective")]
pub enum FieldValidation {
    /// Drops them silently.
    Ignore,
    /// Drops them and sends a warning for each. This is the server's default.
    Warn,
    /// Rejects the request.
    Strict,
}

impl FieldValidation {
    pub(super) fn as_str(self) -> &'static str {
        match self {
            FieldValidation::Ignore => "Ignore",
            FieldValidation::Warn => "Warn",
            FieldValidation::Strict => "Strict",
        }
    }
}
