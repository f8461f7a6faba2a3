//! [`Child`]: an object that a reconciler wants to exist.

use crate::object::Object;
use crate::operator::json::to_json;
use alloc::string::String;
use alloc::vec::Vec;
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

/// The options that the builder methods of [`Child`] set.
#[derive(Clone, Debug, Default)]
pub(super) struct Options {
    pub(super) create_only: bool,
    pub(super) keep: bool,
    pub(super) adopt: bool,
    pub(super) recreate: Option<Dependents>,
    pub(super) outlive_parent: bool,
    pub(super) run_once: bool,
    pub(super) keep_nulls: bool,
    pub(super) never_wait: bool,
    pub(super) released: Vec<String>,
    pub(super) immutable: Vec<String>,
}

/// What happens to the objects that a deleted child owns.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Dependents {
    /// The garbage collector deletes them.
    Delete,
    /// The dependents lose their owner reference, and stay.
    Orphan,
}

impl Child {
    /// A child that is created, kept up to date, and deleted when it is no longer wanted.
    pub fn new(object: impl IntoChild) -> Self {
        object.into_child()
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

    /// Gives the child no owner reference, so it is neither pruned nor deleted with its parent. A later parent that applies a
    /// child of the same name gets it back. Use it for a volume, or for the password of the data on one.
    #[doc(alias = "retain", alias = "orphan")]
    pub fn outlive_parent(mut self) -> Self {
        self.options.outlive_parent = true;
        self
    }

    /// Takes over an existing object of this name that has no controlling owner, or that was applied under another field
    /// manager. The fields that its previous author set are removed, unless this child has them or they are immutable.
    ///
    /// A child of this controller that was replaced or restored from a backup needs no option, and keeps all other fields.
    pub fn adopt(mut self) -> Self {
        self.options.adopt = true;
        self
    }

    /// Deletes and creates the child when your desired object changes an immutable field, such as a Job's template. Another
    /// client's edit, admission or an adoption never causes that.
    ///
    /// The field must be known to be immutable: it is one of a built-in kind, a rule in its CRD requires it to equal its
    /// `oldSelf`, or [`immutable`](Self::immutable) names it. Any other refusal is returned as an error.
    ///
    /// The old object's contents and dependents are lost, so it cannot be combined with [`keep`](Self::keep) or
    /// [`outlive_parent`](Self::outlive_parent).
    pub fn recreate(mut self) -> Self {
        self.options.recreate = Some(Dependents::Delete);
        self
    }

    /// Like [`recreate`](Self::recreate), but deletes with the orphan policy, as `kubectl delete --cascade=orphan` does. A new
    /// StatefulSet adopts the running Pods and their claims, so this is how to change its `volumeClaimTemplates`.
    pub fn recreate_orphaning(mut self) -> Self {
        self.options.recreate = Some(Dependents::Orphan);
        self
    }

    /// Names a field that only a new object can change, for [`recreate`](Self::recreate). Use it where a webhook or a policy
    /// enforces that. The child is still only deleted after you have changed the field, and the update was refused for it.
    ///
    /// `pointer` is a JSON pointer as in [`release`](Self::release), such as `/spec/storageClass`.
    pub fn immutable(mut self, pointer: &str) -> Self {
        self.options.immutable.push(pointer.into());
        self
    }

    /// Leaves a field to other clients. It keeps its stored value, also if you set it before. If this child has a value for it,
    /// that is used only at creation.
    ///
    /// `pointer` is a JSON pointer in which a list item is selected by its `name`, or `*` for all:
    /// `/spec/template/spec/containers/db/resources`. `/spec/replicas` is released whenever the child omits it.
    #[doc(alias = "ignoreDifferences", alias = "ignore_changes")]
    pub fn release(mut self, pointer: &str) -> Self {
        self.options.released.push(pointer.into());
        self
    }

    /// For a Job: does not create it again once it has succeeded, even if its TTL or an administrator deletes it.
    ///
    /// The success is recorded in an annotation of the parent, and only then is `ttlSecondsAfterFinished` set. So a failed Job
    /// stays, and deleting it runs it again. The Job is [create-only](Self::create_only), unless it has
    /// [`recreate`](Self::recreate); then it runs once for each Pod template.
    pub fn run_once(mut self) -> Self {
        self.options.run_once = true;
        self
    }

    /// Applies the child without a slot of the controller's rollout. Use it for what must not wait and restarts nothing, such as a
    /// renewed certificate, and apply it before the children that may wait.
    pub fn never_wait(mut self) -> Self {
        self.options.never_wait = true;
        self
    }

    /// Sends null members outside `metadata` instead of leaving them out. In Helm-style values, null removes a default.
    pub fn keep_nulls(mut self) -> Self {
        self.options.keep_nulls = true;
        self
    }
}

/// What can be applied as a child: a reference to a typed object, JSON, a [`Child`], or anything else that converts into one.
#[diagnostic::on_unimplemented(
    message = "`{Self}` cannot be applied as a child",
    note = "pass a typed object by reference, as in `&deployment`. Its type must implement `Serialize` and `Object`",
    note = "the types of k8s-openapi and kube get `Object` from the feature `k8s-openapi` or `kube`, and your own from `impl_object!`",
    note = "for a type that is only `Serialize` and has `apiVersion` and `kind`, pass `serde_json::to_value(&object)?`"
)]
pub trait IntoChild {
    /// Converts it.
    fn into_child(self) -> Child;
}

#[diagnostic::do_not_recommend]
impl<T: Into<Child>> IntoChild for T {
    fn into_child(self) -> Child {
        self.into()
    }
}

impl From<Value> for Child {
    fn from(body: Value) -> Self {
        Child { body: Ok(body), options: Options::default() }
    }
}

impl<K: Object + Serialize> From<&K> for Child {
    fn from(object: &K) -> Self {
        let (api_version, kind) = object.api_version_and_kind();
        Child::typed(object, &api_version, &kind)
    }
}

impl Child {
    fn typed(object: &dyn erased_serde::Serialize, api_version: &str, kind: &str) -> Self {
        let mut body = to_json(object);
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
