//! [`Webhooks`]: the functions of one operator.

use crate::BoxError;
use crate::admission::{Admission, Call, Change, Decode, Function, Stage};
use crate::conversion::Converter;
use crate::review::Review;
use informer_core::__private::decode::{Misfits, decode_parent};
use informer_core::Object;
use informer_core::operator::Need;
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
    pub(crate) pod_label: Option<String>,
    pub(crate) needs: Vec<Need>,
}

impl Webhooks {
    /// No functions yet.
    pub fn new() -> Self {
        Webhooks::default()
    }

    /// Adds a validator of the custom resource `T`. An object that does not fit `T` is refused.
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
        self.validate(move |object, review: &Review<T>| review.block_on(validate(object, review)))
    }

    /// Adds a mutator of the custom resource `T`. Only what it changes is patched, so the fields that `T` lacks stay.
    ///
    /// An object that does not fit `T` passes unchanged, because the server's check of the schema follows.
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
        self.mutate(move |object, review: &Review<T>| review.block_on(mutate(object, review)))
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
        assert!(self.pod_label.get_or_insert(label.into()) == label, "all calls of mutate_pods must name one label");
        self.add::<P>(Stage::MutatePods, mutator(mutate, P::decode))
    }

    /// Like [`mutate_pods`](Self::mutate_pods), for an async function.
    pub fn mutate_pods_async<P: Object + Serialize>(
        self,
        label: &str,
        mutate: impl AsyncFn(&mut P, &Review<P>) -> Result<(), BoxError> + Send + Sync + 'static,
    ) -> Self {
        self.mutate_pods(label, move |pod, review: &Review<P>| review.block_on(mutate(pod, review)))
    }

    /// Converts between `version` of the CRD and the version of `T`. `up` converts to that of `T`, and `down` from it.
    ///
    /// Both edit the whole object as JSON, and the library sets `apiVersion`. Any field can be missing, even the spec, because
    /// server-side apply converts parts of objects. An error fails every list that has the object.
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
        self.converters.push(Converter { hub, version: version.into(), up: Arc::new(up), down: Arc::new(down) });
        self
    }

    /// Grants the webhooks' ServiceAccount a permission, for [`Review::get`] or [`Review::client`]. It has none otherwise.
    pub fn need(mut self, need: Need) -> Self {
        self.needs.push(need);
        self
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
        let before = serde_json::value::to_raw_value(&object)?;
        mutate(&mut object, &call.review(decode))?;
        Ok(Some(Change { before, after: serde_json::value::to_raw_value(&object)? }))
    })
}

/// The status is the operator's, so one that does not fit must not refuse a user's edit.
fn decode_custom<T: Object>(
    json: &[u8],
    resource: &informer_core::Resource,
) -> Result<T, informer_core::object::DecodeError> {
    decode_parent(json, resource, Misfits::Ignore)
}
