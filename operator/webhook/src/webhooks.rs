//! [`Webhooks`]: the functions of one operator.

use crate::BoxError;
use crate::admission::{Admission, Call, Change, Decode, Function, Stage};
use crate::conversion::Converter;
use crate::raw_json::{RawJson, Serialized};
use crate::review::Review;
use informer_core::__private::decode::{Misfits, decode_parent};
use informer_core::__private::number::parse_value;
use informer_core::{Object, Resource};
use informer_operator::Need;
use serde::Serialize;
use serde_json::Value;
use std::fmt;
use std::sync::Arc;

/// The validators, mutators and converters of an operator.
///
/// Validators and mutators are called when one of the operator's custom resources is created, or its spec changes. Those of
/// one kind run in the order in which they were added, and all mutators run first. An error refuses the request.
///
/// Each call has a thread of its own, so a function may block. It has 8 s, and a conversion request 25 s.
///
/// ```
/// use informer_tokio::prelude::*;
/// use informer_webhook::{Review, Webhooks};
/// use serde_json::{Value, json};
///
/// #[derive(serde::Deserialize)]
/// struct Queue {
///     metadata: Metadata,
///     spec: Value,
/// }
/// impl_object!(Queue, Resource::namespaced("example.com", "v1", "queues", "Queue"));
///
/// let webhooks = Webhooks::new().validate(|queue: &Queue, _: &Review<Queue>| {
///     if queue.spec["topic"] == "admin" { Err("spec.topic is reserved".into()) } else { Ok(()) }
/// });
/// let queue = json!({"apiVersion": "example.com/v1", "kind": "Queue", "metadata": {}, "spec": {"topic": "admin"}});
/// assert_eq!(webhooks.admit(&queue, None).unwrap_err().to_string(), "spec.topic is reserved");
/// ```
#[derive(Clone, Default)]
#[must_use = "pass it to `WithWebhooks::webhooks`"]
#[doc(alias = "CustomValidator", alias = "CustomDefaulter")]
pub struct Webhooks {
    pub(crate) admissions: Vec<Admission>,
    pub(crate) converters: Vec<Converter>,
    pub(crate) pods: PodOptions,
    pub(crate) triggers: Vec<Trigger>,
    pub(crate) needs: Vec<Need>,
    pub(crate) is_unguarded: bool,
    /// The operator's CRDs, once a server has these webhooks.
    pub(crate) definitions: Arc<[Value]>,
}

/// When the API server calls the mutators of Pods.
#[derive(Clone, Default)]
pub(crate) struct PodOptions {
    /// `None` without such a mutator.
    pub(crate) label: Option<String>,
    pub(crate) is_label_on_namespace: bool,
    pub(crate) ignores_failures: bool,
    pub(crate) is_reinvoked: bool,
}

/// A label or annotation whose change calls the functions of custom resources.
#[derive(Clone)]
pub(crate) struct Trigger {
    /// `labels` or `annotations`.
    pub(crate) map: &'static str,
    pub(crate) key: String,
}

impl Webhooks {
    /// No functions yet.
    pub fn new() -> Self {
        Webhooks::default()
    }

    /// Adds a validator of the custom resource `T`. An object that does not fit `T` is refused, with the status 422.
    ///
    /// If the CRD has the subresource `scale`, a write to that calls the validator with the object and its new count. The
    /// webhook server reads the object for that, so its roles have `get` on `T`. An autoscaler writes in this way too, so a
    /// validator that restricts who edits the spec must admit it.
    pub fn validate<T: Object>(
        self,
        validate: impl Fn(&T, &Review<T>) -> Result<(), BoxError> + Send + Sync + 'static,
    ) -> Self {
        let function = move |call: &Call<'_>| {
            let Some(object) = call.object(decode_custom)? else { return Ok(None) };
            validate(&object, &call.review(decode_custom)).map(|()| None)
        };
        self.add::<T>(Stage::Validate, Arc::new(function))
    }

    /// Like [`validate`](Self::validate), for an async function. It runs on this crate's tokio runtime, whichever adapter
    /// the operator has.
    pub fn validate_async<T: Object>(
        self,
        validate: impl AsyncFn(&T, &Review<T>) -> Result<(), BoxError> + Send + Sync + 'static,
    ) -> Self {
        self.validate(move |object, review: &Review<T>| review.context.block_on(validate(object, review)))
    }

    /// Adds a mutator of the custom resource `T`. Only what it changes is patched, so the fields that `T` lacks stay.
    ///
    /// An object that does not fit `T` is refused, with the status 422 and the field. If the stored object does not fit
    /// either, the mutator is skipped with a warning, so that the object can be repaired or deleted.
    ///
    /// # Lists with unknown fields
    ///
    /// An edit of a list is refused only if a field that `T` lacks could be lost or end up on another item. A mutator
    /// may only insert items, or only remove some, unless such an item equals one that stays. It may also edit items in
    /// place, and then append items or remove the last ones.
    ///
    /// The library sees only the result. It takes a changed item for the one that was at its position, except in these
    /// cases, which are refused if an unknown field depends on them:
    ///
    /// - **It looks replaced.** Its `name` has changed. Without a name, one member has changed and another was changed
    ///   or added, unless most members stay and one of them is unique in a list of several items. A prefix or a suffix
    ///   of a string does not count as a change.
    /// - **It looks moved.** It has gained a value that another item has lost, and has kept no more of what told the two
    ///   apart. That can be a string with a new prefix or suffix. Among items of one name, or without names, it can also be
    ///   a word of a string, or a number with a new unit. Booleans count only if nothing else tells the items apart.
    /// - **It could be another item of its name**, or another item without a name: nothing that it has kept tells them
    ///   apart, and one of them was added or removed, or the list is a set.
    ///
    /// Any other result counts as an edit in place, even if the mutator has produced it in another way. So a new item
    /// gets the unknown fields of an earlier one with its position and name, or without a name if just one member
    /// differs. Items that a mutator reorders, and in which it overwrites all that told them apart, get those of their
    /// new position. To rename an item and add a copy of the original counts as an insertion, so the copy gets the
    /// unknown fields.
    ///
    /// Moving an object with unknown fields to another field is refused too.
    ///
    /// # When it is called
    ///
    /// A write to the subresource `scale` calls no mutator, because it can change nothing but the count.
    ///
    /// A default that a mutator computes has no field owner, so it stays when the user edits or applies the object
    /// again. A default inside an atomic list is different, because each apply replaces the whole list. Even an
    /// unchanged apply then calls the mutator, and fails while the webhook server is down.
    pub fn mutate<T: Object + Serialize>(
        self,
        mutate: impl Fn(&mut T, &Review<T>) -> Result<(), BoxError> + Send + Sync + 'static,
    ) -> Self {
        self.add::<T>(Stage::Mutate, mutator(mutate, decode_custom))
    }

    /// Like [`mutate`](Self::mutate), for an async function.
    pub fn mutate_async<T: Object + Serialize>(
        self,
        mutate: impl AsyncFn(&mut T, &Review<T>) -> Result<(), BoxError> + Send + Sync + 'static,
    ) -> Self {
        self.mutate(move |object, review: &Review<T>| review.context.block_on(mutate(object, review)))
    }

    /// Also calls the validators and mutators of all custom resources when this label is set, changed or removed. Such
    /// an edit then fails while the server is down.
    pub fn on_label_change(mut self, key: &str) -> Self {
        self.triggers.push(Trigger { map: "labels", key: key.into() });
        self
    }

    /// Like [`on_label_change`](Self::on_label_change), for an annotation.
    pub fn on_annotation_change(mut self, key: &str) -> Self {
        self.triggers.push(Trigger { map: "annotations", key: key.into() });
        self
    }

    /// Adds a mutator of new Pods whose `label` is `"true"`, outside `kube-system` and the operator's own namespace. `P` is
    /// `Pod`, or a projection of it.
    ///
    /// # Panics
    ///
    /// If `P` is another kind, or an earlier call has named another label.
    pub fn mutate_pods<P: Object + Serialize>(
        mut self,
        label: &str,
        mutate: impl Fn(&mut P, &Review<P>) -> Result<(), BoxError> + Send + Sync + 'static,
    ) -> Self {
        assert!(P::resource().group.is_empty() && P::resource().kind == "Pod", "mutate_pods needs a function of Pods");
        assert!(self.pods.label.get_or_insert(label.into()) == label, "all calls of mutate_pods must name one label");
        self.add::<P>(Stage::MutatePods, mutator(mutate, P::decode))
    }

    /// Like [`mutate_pods`](Self::mutate_pods), for an async function.
    pub fn mutate_pods_async<P: Object + Serialize>(
        self,
        label: &str,
        mutate: impl AsyncFn(&mut P, &Review<P>) -> Result<(), BoxError> + Send + Sync + 'static,
    ) -> Self {
        self.mutate_pods(label, move |pod, review: &Review<P>| review.context.block_on(mutate(pod, review)))
    }

    /// Looks for the label of [`mutate_pods`](Self::mutate_pods) on a Pod's namespace instead of the Pod. A Pod there
    /// opts out with the value `"false"`.
    #[doc(alias = "namespaceSelector")]
    pub fn select_pods_by_namespace(mut self) -> Self {
        self.pods.is_label_on_namespace = true;
        self
    }

    /// Admits a Pod unchanged if the server is down, or a mutator panics or times out. An error still refuses it.
    #[doc(alias = "failurePolicy")]
    pub fn admit_pods_on_failure(mut self) -> Self {
        self.pods.ignores_failures = true;
        self
    }

    /// Calls the mutators of Pods a second time if a later webhook has changed the Pod. They must be idempotent.
    #[doc(alias = "reinvocationPolicy")]
    pub fn reinvoke_pod_mutators(mut self) -> Self {
        self.pods.is_reinvoked = true;
        self
    }

    /// Turns off the guard that keeps every served version of the operator's CRDs readable. The manifests then have no
    /// ClusterRole with `get` on those CRDs.
    ///
    /// - With the guard, a starting server stays unready while a CRD names its Service, and serves or has stored a version
    ///   that the server cannot convert. Without it, a rollback to that server fails every read that needs the converter.
    /// - With the guard, admission refuses an object that some served version cannot hold. Without it, only these versions
    ///   count: the request's, the storage version, that of the converter's type, and the one that kubectl prefers.
    ///
    /// If the guard's first read of a CRD fails, the server becomes ready without the check, and logs a warning. If a
    /// later read fails, it stays unready.
    ///
    /// The guard checks only a CRD that has a conversion webhook. Without one, an older server becomes ready, although
    /// its validator refuses every write in a version that it does not know.
    pub fn without_version_guard(mut self) -> Self {
        self.is_unguarded = true;
        self
    }

    /// Converts between `version` of the CRD and the version of `T`. `up` converts to that of `T`, and `down` from it.
    ///
    /// Both edit the whole object as JSON, and the library sets `apiVersion`. Any field can be missing, even the spec, because
    /// server-side apply converts parts of objects. An error fails every list that has the object.
    ///
    /// # What admission refuses
    ///
    /// After the validators, if there are any, a new object or a changed spec takes the way to storage and back: it is
    /// converted to the storage version, pruned and defaulted by that schema, and converted to each served version.
    /// From each served version it is also stored again, as after a patch by a client of that version.
    ///
    /// **A field that does not come back** on one of these ways is refused, also if a list comes back shorter, or a
    /// default takes the field's place. The fields of the request's version count, and those of the version of `T`.
    /// These do not count as lost:
    ///
    /// - a changed value, another order of a list, or a removed duplicate;
    /// - `null` and the field's default, or without a default `false`, `0`, `""` and an empty list or object;
    /// - a field that the old object loses too, or a new member of a map or struct that it loses as a whole;
    /// - a field that the installed CRD keeps, because it is newer than the CRD that is compiled into this server, or
    ///   no longer serves the version that loses the field.
    ///
    /// **An object that does not convert** is refused, unless the old object does not either. In two cases the failure is
    /// not certain, and the user gets a warning:
    ///
    /// - Only the pruning causes it, and the installed CRD keeps the field or cannot be read.
    /// - Only the defaults, labels or annotations cause it, in another version than the request's.
    ///
    /// For the status, and for a write that is not in the storage version, the defaults are those of the compiled CRD. If
    /// the installed CRD lacks one of them, an object can be stored that does not convert.
    ///
    /// # Panics
    ///
    /// If `version` is that of `T` or has a converter already, or another converter of the kind has a type of another version.
    #[doc(alias = "ConvertTo", alias = "Hub")]
    pub fn convert<T: Object>(
        mut self,
        version: &str,
        up: impl Fn(&mut Value) -> Result<(), BoxError> + Send + Sync + 'static,
        down: impl Fn(&mut Value) -> Result<(), BoxError> + Send + Sync + 'static,
    ) -> Self {
        let hub = T::resource();
        let conflicts = self.converters_of(&hub.group, &hub.kind).any(|it| it.version == version || it.hub != hub);
        assert!(
            !conflicts && version != hub.version,
            "each other version of {hub} needs one converter, to the same type"
        );
        self.converters.push(Converter {
            hub,
            version: version.into(),
            up: Arc::new(up),
            down: Arc::new(down),
            is_implicit: false,
        });
        self
    }

    /// Grants the webhooks' ServiceAccount a permission, for [`Review::get`] or [`Review::client`].
    /// Otherwise it may only read the operator's CRDs, and the validated kinds that have the subresource `scale`.
    pub fn need(mut self, need: Need) -> Self {
        self.needs.push(need);
        self
    }

    /// The kinds whose writes are validated, with repeats. Those with a converter are, even without a validator.
    pub(crate) fn validated_kinds(&self) -> impl Iterator<Item = &Resource> {
        let converted = self.converters.iter().filter(|it| !it.is_implicit).map(|it| &it.hub);
        self.admissions.iter().filter(|it| it.stage == Stage::Validate).map(|it| &it.resource).chain(converted)
    }

    /// The kinds that the API server sends to `stage`, with repeats.
    pub(crate) fn kinds(&self, stage: Stage) -> Vec<&Resource> {
        match stage {
            Stage::Validate => self.validated_kinds().collect(),
            Stage::Mutate | Stage::MutatePods => {
                self.admissions.iter().filter(|it| it.stage == stage).map(|it| &it.resource).collect()
            }
        }
    }

    fn add<T: Object>(mut self, stage: Stage, function: Function) -> Self {
        self.admissions.push(Admission { stage, resource: T::resource(), function });
        self
    }
}

impl fmt::Debug for Webhooks {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} admission functions and {} converters", self.admissions.len(), self.converters.len())
    }
}

fn mutator<T: Object + Serialize>(
    mutate: impl Fn(&mut T, &Review<T>) -> Result<(), BoxError> + Send + Sync + 'static,
    decode: Decode<T>,
) -> Function {
    Arc::new(move |call| {
        let Some(mut object) = call.object(decode)? else { return Ok(None) };
        let before = Serialized::of(&object)?;
        mutate(&mut object, &call.review(decode))?;
        let read = move |json: RawJson<'_>| {
            let object = decode(json.get().as_bytes(), &T::resource()).ok()?;
            // `to_value` would compile a second serializer for `T`.
            parse_value(serde_json::to_string(&object).ok()?).ok()
        };
        Ok(Some(Change { before, after: Serialized::of(&object)?, read: Box::new(read) }))
    })
}

/// The status is the operator's, so one that does not fit must not refuse a user's edit.
fn decode_custom<T: Object>(json: &[u8], resource: &Resource) -> Result<T, informer_core::object::DecodeError> {
    decode_parent(json, resource, Misfits::Ignore)
}
