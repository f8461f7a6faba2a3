//! [`Child`]: an object that a reconciler wants to exist.

use crate::json::to_json;
use alloc::string::String;
use alloc::vec::Vec;
use core::fmt;
use informer_core::object::Object;
use serde::Serialize;
use serde_json::Value;

/// An object that a reconciler wants to exist, and how `cx.apply_child` treats it.
///
/// Create it from a reference to a typed object, or from JSON with `apiVersion` and `kind`. It needs `metadata.name`; the
/// namespace defaults to the parent's. Set only the fields that this controller manages. Null counts as not set, and
/// `status` is ignored.
///
/// A selector would match more without one of its labels. So it is an error if a label is null in `matchLabels`, in the
/// `values` of `matchExpressions`, or in the `selector` of a Service or a ReplicationController. Only a custom kind with
/// [`keep_nulls`](Self::keep_nulls) may have such a null.
///
/// An object that has the `uid` of another one is a clone, and loses its finalizers, its owner references, and the
/// labels and annotations by which a deployer tracks it. Clear the
/// `uid` to state your own.
///
/// `cx.apply_child` also takes the object itself, so you need a `Child` only for its options.
///
/// ```
/// # mod informer_tokio { pub use informer_operator::Child; }
/// use informer_tokio::Child;
/// use serde_json::json;
///
/// // A generated password is written once, and stays when the parent is deleted.
/// let metadata = json!({"name": "orders-password"});
/// let secret = json!({"apiVersion": "v1", "kind": "Secret", "metadata": metadata, "stringData": {"password": "…"}});
/// let password = Child::new(secret).create_only().outlive_parent();
///
/// // An autoscaler may change the count after the creation.
/// # let deployment = json!({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "web"}});
/// let web = Child::new(deployment).release("/spec/replicas");
/// ```
///
/// # Edits by others
///
/// If someone changes or removes one of your fields, or reorders one of your lists, it is restored. What they add, such as a label,
/// an environment variable or a sidecar, stays, with three exceptions:
///
/// - **An [exact](Self::exact) part keeps no addition.** The `spec` of a NetworkPolicy is exact by default.
/// - **An atomic list or map is one field**, so an addition to it is a change, and is undone. Among those are `args`, `command`,
///   `tolerations`, `nodeSelector`, selectors, a Role's `rules`, a binding's `subjects`, an Ingress's `rules`, and a custom
///   resource's lists unless its CRD sets `x-kubernetes-list-type`.
/// - **In a built-in kind, what is invalid beside your fields is removed**: a port with the name of yours, a `value` where you set `valueFrom`, a
///   second probe handler or volume source, or the default `rollingUpdate` when you change the strategy. After the 422, dry runs
///   find those fields: usually 4 to 10, and about 70 at most. An update as the field manager `NAME-repair` removes them. Labels
///   and annotations are never removed.
///
/// Only the server's own validation can show such a conflict. Nothing is removed for a size limit, a quota, a webhook's or policy's
/// denial, a CRD's rule, or a rule about a list as a whole; you get the error.
///
/// Some edits cannot be undone, such as the expansion of a claim. The error then names the field: state the new value, or release
/// the field. A failed search is not repeated for ten minutes, unless the child or your desired object changes, or for 15 s if
/// admission has refused one of its dry runs.
///
/// If another client undoes a repair five times, further repairs of that field wait for half a second, then twice as long each
/// time, up to 30 s. Meanwhile `apply_child` returns the child as it is, or `TryAgain` if the other client keeps deleting it.
/// Changes of your own do not wait. The log and the status page name the other field manager and the field.
///
/// The `rules` of a ClusterRole with an `aggregationRule` are always released, because the control plane writes them.
///
/// # Labels and annotations of the parent
///
/// If you copy them, some are left out, in templates too: this library's notes, the annotations of ownership of kubectl, Helm,
/// Argo CD and kapp, and the labels by which kubectl, Argo CD and kapp delete objects. A selector that names such a label gets a
/// warning. Selectors and the labels of Pods stay as you state them, and so does a key that the stored child already has.
///
/// The labels of Helm and Flux are applied, except in a stored claim template or Job template that lacks them. A stored
/// claim template keeps them when the parent loses them.
///
/// # Limits
///
/// A parent has one annotation for each claim, create-only Secret and Job with `run_once`. Its annotations can have
/// 256 KiB, which is about 2,500 of those. A further one is not created, and `apply_child` returns an error.
///
/// - Children of a kind that you no longer declare stay until their parent is deleted.
/// - A field that you drop stays if another controller applies it too, or if someone changed it and the spec dropped it before the
///   next reconcile.
/// - A child that someone replaces, or deletes and creates again, while the operator is down is not pruned until it has been
///   applied again.
/// - If a CRD has dropped an API version that a child's `managedFields` still name, the server fails every apply with 500. The
///   library then moves those entries to the current version, and goes on.
#[derive(Clone)]
#[must_use = "pass it to `apply_child`"]
pub struct Child {
    pub(super) body: Result<Value, String>,
    pub(super) options: Options,
}

/// The options that the builder methods of [`Child`] set.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Options {
    pub(super) create_only: bool,
    pub(super) keep: bool,
    pub(super) adopt: bool,
    pub(super) shared: bool,
    pub(super) recreate: Option<Dependents>,
    pub(super) outlive_parent: bool,
    pub(super) run_once: bool,
    pub(super) keep_nulls: bool,
    pub(super) never_wait: bool,
    pub(super) released: Vec<String>,
    pub(super) exact: Vec<String>,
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
    ///
    /// See the example on [`Child`].
    pub fn new(object: impl IntoChild) -> Self {
        object.into_child()
    }

    /// Creates the child if it is missing, and leaves its contents alone otherwise. Use it for a generated password.
    ///
    /// Only its owner reference, its annotation and the labels that its informer selects are restored.
    ///
    /// Rotate a create-only password with `kubectl patch` or `replace`. If a Secret or ConfigMap is deleted, the controller
    /// waits for it to be restored, unless you add [`recreate`](Self::recreate).
    ///
    /// # The password of a StatefulSet
    ///
    /// The claims of a StatefulSet outlive the parent, unless its retention policy has `whenDeleted: Delete` and the
    /// parent owns it. A create-only Secret that such a StatefulSet names needs one more option:
    ///
    /// - [`outlive_parent`](Self::outlive_parent), if the data needs the same values later.
    /// - [`recreate`](Self::recreate), if the Secret is disposable. It goes with the parent, and a lost one is generated again.
    ///
    /// Without either, the later of the two calls of `apply_child` fails. It does not fail the update of an
    /// existing StatefulSet, or for a Secret that 0.1 has generated. The Secret is treated as if it had `outlive_parent`.
    ///
    /// See the example on [`Child`].
    pub fn create_only(mut self) -> Self {
        self.options.create_only = true;
        self
    }

    /// Keeps the child when it is no longer wanted. Kubernetes still deletes it together with its parent.
    ///
    /// The ConfigMaps, Secrets and ServiceAccount that a kept workload requires stay as long as it does. Give them this
    /// option too, or `Ready` reports them as `LeftoverChild`. Those of a custom resource, of an unfinished Job, or of
    /// a workload that is scaled to zero stay without a report.
    pub fn keep(mut self) -> Self {
        self.options.keep = true;
        self
    }

    /// Gives the child no owner reference, so it is neither pruned nor deleted with its parent. A later parent that applies a
    /// child of the same name gets it back. Use it for a volume, or for the password of the data on one.
    ///
    /// Give this option to the ConfigMaps, Secrets and ServiceAccount of such a workload too. Pruning leaves them, as
    /// for [`keep`](Self::keep), but Kubernetes deletes them with the parent.
    ///
    /// A later parent gets it only once the server no longer has the earlier one, which the library checks. If the child does not
    /// name that parent, the library lists the parents' resource instead, once for all such children of the namespace.
    ///
    /// See the example on [`Child`].
    ///
    /// Kubernetes never deletes this child, so the library checks that the server has the parent before it creates the
    /// child. A restore of etcd can have removed a parent that is still cached.
    #[doc(alias = "retain", alias = "orphan")]
    pub fn outlive_parent(mut self) -> Self {
        self.options.outlive_parent = true;
        self
    }

    /// Sets fields on an existing object that is not yours, or on the parent. It is never created, deleted or adopted.
    ///
    /// The fields are withdrawn when you no longer apply them, and when the parent is deleted or stops being a member. For any
    /// object but the parent, that needs a controller with a finalizer. With [`keep`](Self::keep), the only other option that it
    /// takes, the last applied fields stay.
    ///
    /// Declare the kind with `manages_kind`. The call fails if the object is missing, or another field manager owns a field with
    /// another value. It does not wait for a rollout, and the object does not count for `Ready`.
    ///
    /// The object can be in the parent's namespace, be cluster-scoped, or be the parent itself. A cluster-scoped parent
    /// can also name an object in any watched namespace. Several parents can set fields on one object. If you have no
    /// children of its kind, you can `waive` the permissions `create` and `delete`.
    ///
    /// State each value as the server stores it, such as `1Gi` and not `1024Mi`. Otherwise the value always looks
    /// changed, and each reconcile sends an apply.
    ///
    /// After a conflict, none of your fields is written. These cases count as a conflict too:
    ///
    /// - Someone has edited your field, or a backup tool has restored it, and you state another value.
    /// - You add an item to an atomic list, such as a RoleBinding's `subjects`. The whole list is one field.
    /// - Two of your parents state the same field, and one changes its value. So let one parent own each field.
    ///
    /// If the reconciler ignores a failed apply and completes, it may have left a loop. So its fields stay on the objects
    /// that it has not tried to apply, except with `Reconciler::prune_other_namespaces`, or if the failure is a conflict
    /// with another parent. That lets two parents swap objects, whose applies conflict until the old fields are gone.
    /// After the failure of an ordinary child, nothing is withdrawn in that child's namespace.
    ///
    /// The server can refuse a withdrawal:
    ///
    /// - A built-in kind may never allow removing the field, as with a Pod's `activeDeadlineSeconds`. The field then
    ///   stays, and the library records the warning Event `FieldsAbandoned`.
    /// - Any other refusal may be temporary, so the reconcile fails and is retried. Examples are a CRD's validation
    ///   rule, and a volume that is still mounted. A deleted parent stays until the withdrawal succeeds, and its
    ///   `Ready` names the refusal. To let the parent go and leave the fields, remove the finalizer.
    ///
    /// After a rollback to a release of your operator that has no shared fields, the fields stay. That release must
    /// still declare or retire the finalizer, or the parents can never be deleted.
    pub fn shared(mut self) -> Self {
        self.options.shared = true;
        self
    }

    /// Takes over an existing object of this name that has no controlling owner, or that was applied under another field
    /// manager. The fields that its previous author set are removed, unless this child has them or they are immutable.
    /// **It is then deleted like any other child.** To set fields on another's object, use [`shared`](Self::shared).
    ///
    /// A child of this controller that was replaced or restored from a backup needs no option, and keeps all other fields.
    ///
    /// | The object of the child's name | Result | Fields that you do not state |
    /// |---|---|---|
    /// | Was restored from a backup without owner references, or left by an orphaning deletion | Adopted | All stay. |
    /// | Was overwritten with `kubectl replace` | Adopted | All stay. |
    /// | Is controlled by the parent but has no annotation, as after an upgrade from hand-written code | Adopted. It is not pruned before that. | Those of its creator are removed. |
    /// | Has no controlling owner, or belongs to another field manager | `NameTaken`, unless the child has `.adopt()` | Those of its previous author are removed. That is the client that owns most of your fields, but never `kubectl edit`, `patch` or `set`. |
    /// | Has another controlling owner, or was kept for another parent that still exists | `NameTaken` | |
    ///
    /// An adoption keeps the object's uid, its replica count and its immutable fields. The parent runs again as soon as a taken
    /// name is free, or within 10 s if the informer's selector excludes the other object or another parent has kept it.
    ///
    /// A copy of a child under another name is never pruned, but Kubernetes deletes it with the parent unless you remove its owner
    /// reference.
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
    ///
    /// The dependents are deleted, including a StatefulSet's claims if its retention policy says so. Such a StatefulSet counts as
    /// disposable, so a deleted or replaced claim of it is neither guarded nor reported.
    ///
    /// # When the child is deleted
    ///
    /// All of these must hold. Otherwise it stays, and the error says why.
    ///
    /// 1. **The field is known to be immutable.** The library knows those of the built-in kinds, except CRDs and Nodes. For a
    ///    custom kind, a CEL rule must require the field to equal its `oldSelf`, as `self == oldSelf` or `self.a == oldSelf.a` do.
    ///    A rule with `&&` does not count, because its error does not say which part has failed.
    ///    The rules are read from `/openapi/v3`, which needs no permission. Name any other field with `.immutable(pointer)`. A
    ///    field that may only grow, such as a bound claim's size, is not immutable. One that may be set once is
    ///    immutable only once it is set.
    /// 2. **Your own value of it has changed** since it was last applied, as the annotation `informer-child-fields` records. So
    ///    another client's edit, a mutating webhook, a restore and an adoption never cause a recreation. Nor does stating a
    ///    default, or `1024Mi` for `1Gi`.
    /// 3. **The server's own validation has refused the update.** A webhook's or a policy's denial counts only for a field that you
    ///    have named.
    /// 4. **The new object has passed a dry run**, with the values that it carries over. If the old one blocks that, through a
    ///    fixed `nodePort` or a quota, the error has both causes, and you have to delete it.
    ///
    /// A child has no such record if an earlier release applied it, or if you add the option together with the change. It gets one
    /// when it is next found unchanged, unless it is a ConfigMap or a Secret, or a webhook would change more than that annotation.
    /// Without a record, the stored value stands in for your earlier one. That proves nothing if admission changes the field, so
    /// the error then asks you to delete the child by hand. The same holds for a Secret's values, for a field in each item of a
    /// list, and for a field with more than 1,000 values.
    ///
    /// # What the new object gets
    ///
    /// - Released fields, an omitted replica count and the annotation of `kubectl rollout restart` are carried over. Except for a
    ///   Secret's, their values are kept in an annotation of the parent meanwhile, so a restart does not lose them.
    /// - Everything else that others had set is lost. If that was in the Pod template, the Pods are updated as after any change.
    /// - While the old object is being deleted, `apply_child` returns `TryAgain`. If the parent is deleted just then, orphaned Pods
    ///   stay.
    /// - An update that leaves an immutable field alone keeps what admission once made of it. So a Job whose tag a webhook has
    ///   pinned can gain a label after the tag has moved.
    /// - The server keeps a Service's `clusterIP` and `nodePort` when you stop stating them, so dropping `clusterIP: None` changes
    ///   nothing.
    pub fn recreate(mut self) -> Self {
        self.options.recreate = Some(Dependents::Delete);
        self
    }

    /// Like [`recreate`](Self::recreate), but deletes with the orphan policy, as `kubectl delete --cascade=orphan` does. A new
    /// StatefulSet adopts the running Pods and their claims, so this is how to change its `volumeClaimTemplates`.
    ///
    /// - It is an error if the new selector may not match all of the Pods.
    /// - A changed claim template applies only to new claims. Patch the existing ones to expand them.
    /// - A running Pod cannot gain a claim. If you add a template, the StatefulSet makes no progress until you delete each orphaned
    ///   Pod, as the log says.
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
    /// A count of 0 that you have stated is not kept, because no autoscaler would raise it. The child gets the count of a new one.
    ///
    /// For a built-in kind, it is an error if the kind has no such field. That is checked with the feature `protobuf`,
    /// which `k8s-openapi` includes. A field that is newer than this library passes only if the child states it.
    ///
    /// A pointer cannot reach into items without a name, such as claim templates. Write `/` in a key as `~1`. A value inside a list
    /// item is also used when that item is created.
    ///
    /// If someone deletes the child, it is created again with the released values, and the replica count, that the operator's
    /// informer last saw. If it was down at the time, it has seen none. A StatefulSet with the retention policy
    /// `whenScaled: Delete` still gets a replica for each of its claims that exists and is not being deleted.
    ///
    /// See the example on [`Child`].
    #[doc(alias = "ignoreDifferences", alias = "ignore_changes")]
    pub fn release(mut self, pointer: &str) -> Self {
        self.options.released.push(pointer.into());
        self
    }

    /// Removes what others add at `pointer` or below it, such as a key in a ConfigMap's `/data`. The server's defaults
    /// and [released](Self::release) fields stay.
    ///
    /// **The `/spec` of a NetworkPolicy is exact without this option**, unless the child is [shared](Self::shared) or
    /// [create-only](Self::create_only). An administrator adds rules or types with a second NetworkPolicy. If another
    /// controller shares fields of the policy, its owner has to release them.
    ///
    /// `pointer` is written as for [`release`](Self::release). Of the metadata, only `/metadata/labels` can be exact.
    /// The option is an error for a shared or create-only child.
    ///
    /// ```
    /// # mod informer_tokio { pub use informer_operator::Child; }
    /// use informer_tokio::Child;
    /// use serde_json::json;
    ///
    /// let map = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "web"}, "data": {"mode": "strict"}});
    /// // Administrators may add the key `notes`, and no other.
    /// let settings = Child::new(map).exact("/data").release("/data/notes");
    /// ```
    ///
    /// # What is removed
    ///
    /// The server records no owner for a default, nor for what an admission webhook or policy adds. So a value that you
    /// do not state is removed only if one of these shows that it is no default:
    ///
    /// - Another field manager owns it, and a dry run of the removal does not bring the same value back.
    /// - It is a further item in a list that you state, such as a sidecar.
    /// - It is the service account of a workload's Pod template, and a dry run of the removal does not bring it back.
    /// - It is in the data of a ConfigMap or a Secret, or is a field of a NetworkPolicy's `spec`. For
    ///   `policyTypes`, that holds if it lacks a type that your rules imply.
    ///
    /// What admission adds anywhere else stays without a report, and so does its change of a value that you state.
    ///
    /// A removal is a repair. It takes no slot of a rollout, although it restarts Pods if it changes their template. In
    /// an exact template, that includes the annotation of `kubectl rollout restart`. A plan shows each removal. If the
    /// server refuses one, the call fails and names the fields.
    ///
    /// Apply an exact child before those that may wait for a rollout, because the reconciler of a waiting parent does
    /// not come to the later ones.
    ///
    /// # Defaults that depend on other fields
    ///
    /// The server never corrects a stored default. So unless you state or release one of these, the library does:
    ///
    /// - A NetworkPolicy's `policyTypes` has `Egress` exactly while you state an egress rule, unless `/spec/egress` is
    ///   released. If the stored types did not fit the stored rules, the parent gets the Event `PolicyTypesCorrected`.
    /// - The pull policy of a container or an image volume in a Pod template is derived again when its image changes.
    /// - `serviceAccountName` follows `serviceAccount`.
    ///
    /// # If the addition comes back
    ///
    /// Removals slow down like [other repairs](Self#edits-by-others), and the parent's `Ready` is false with `Contested`
    /// meanwhile. If the dry run shows that admission adds the field again, nothing is written. The log names the field,
    /// and further dry runs slow down to one in 30 s. Exempt the object from the webhook, or release the field.
    #[doc(alias = "strict", alias = "authoritative")]
    pub fn exact(mut self, pointer: &str) -> Self {
        self.options.exact.push(pointer.into());
        self
    }

    /// For a Job: does not create it again once it has succeeded, even if its TTL or an administrator deletes it.
    ///
    /// The success is recorded in an annotation of the parent, and only then is `ttlSecondsAfterFinished` set. So a failed Job
    /// stays, and deleting it runs it again. The Job is [create-only](Self::create_only), unless it has
    /// [`recreate`](Self::recreate); then it runs once for each Pod template.
    ///
    /// - Once the Job is gone, `apply_child` returns the desired Job with the condition `Complete`.
    /// - To run it again after a success, give it a new name. A TTL that a webhook adds makes a failed Job run again.
    /// - Pruning removes the record of a Job that you no longer apply, unless it has `.keep()`. Beyond 256 such records, the
    ///   lowest names of the longest series, such as `backup-N`, are removed too.
    /// - The record is part of a backup, and of a copy of the parent in another namespace. It is lost if the parent is replaced,
    ///   without its annotations, while the operator is down.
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
    ///
    /// Use it with JSON, since a struct may write null for every `None`.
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
        if let Some(projection) = K::PROJECTION {
            return Child::refused_projection(projection.name());
        }
        let (api_version, kind) = object.api_version_and_kind();
        Child::typed(object, &api_version, &kind)
    }
}

impl Child {
    fn refused_projection(name: &str) -> Self {
        let why = alloc::format!(
            "{name} is a projection, so applying it could erase the fields that it lacks; apply the whole child as json!, or \
             change single fields with merge_patch"
        );
        Child { body: Err(why), options: Options::default() }
    }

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
