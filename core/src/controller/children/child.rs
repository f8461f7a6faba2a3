//! [`Child`]: an object that a reconciler wants to exist.

use crate::controller::json::to_json;
use crate::object::Object;
use alloc::string::String;
use core::fmt;
use serde::Serialize;
use serde_json::Value;

/// An object that a reconciler wants to exist, and how `cx.apply_child` treats it.
///
/// Create it from a reference to a typed object, or from JSON with `apiVersion` and `kind`. It needs `metadata.name`; the
/// namespace defaults to the parent's. Set only the fields that this controller manages. Null counts as not set, and
/// `status` is ignored.
#[derive(Clone)]
#[must_use = "pass it to `apply_child`"]
pub struct Child {
    pub(super) body: Result<Value, String>,
    pub(super) options: Options,
}

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Options {
    pub(super) create_only: bool,
    pub(super) keep: bool,
    pub(super) adopt: bool,
    pub(super) recreate: bool,
}

impl Child {
    /// A child that is created, kept up to date, and deleted when it is no longer wanted.
    pub fn new(object: impl Into<Child>) -> Self {
        object.into()
    }

    /// Creates the child if it is missing, and leaves its contents alone otherwise. Use it for a generated password.
    ///
    /// Only its owner reference, its annotation and the labels that its informer selects are restored.
    pub fn create_only(mut self) -> Self {
        self.options.create_only = true;
        self
    }

    /// Keeps the child when it is no longer wanted. Kubernetes still deletes it together with its parent.
    pub fn keep(mut self) -> Self {
        self.options.keep = true;
        self
    }

    /// Takes over an existing object of this name that has no controlling owner, or that was applied for the same parent
    /// under another field manager. The fields that its previous author set are removed unless this child has them.
    pub fn adopt(mut self) -> Self {
        self.options.adopt = true;
        self
    }

    /// Deletes and creates the child if the server rejects a change as invalid but would accept it in a new object, as with
    /// a Job's template. The old object's contents are lost, so it cannot be combined with [`keep`](Self::keep).
    pub fn recreate(mut self) -> Self {
        self.options.recreate = true;
        self
    }
}

impl From<Value> for Child {
    fn from(body: Value) -> Self {
        Child { body: Ok(body), options: Options::default() }
    }
}

impl<K: Object + Serialize> From<&K> for Child {
    fn from(object: &K) -> Self {
        let (mut body, (api_version, kind)) = (to_json(object), object.api_version_and_kind());
        if let Ok(Value::Object(fields)) = &mut body {
            fields.extend([("apiVersion".into(), api_version.into()), ("kind".into(), kind.into())]);
        }
        Child { body, options: Options::default() }
    }
}

/// The body is left out, because it may be a Secret.
impl fmt::Debug for Child {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Child").field("options", &self.options).finish_non_exhaustive()
    }
}
