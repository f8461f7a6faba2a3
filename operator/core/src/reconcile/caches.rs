//! What the machine reads without a request. The driver implements these traits over its informers.

use super::failure::Failure;
use super::io::decode_masked;
use super::rules::Rules;
use crate::Readiness;
use crate::children::{ImmutableField, Parent};
use crate::field_mask::FieldMask;
use crate::pods::SharedPace;
use crate::rollout::{ParentCache, RolloutRules, RolloutState, Slots};
use crate::volumes::Claim;
use alloc::borrow::Cow;
use alloc::boxed::Box;
use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use core::any::Any;
use informer_core::object::{DecodeError, DynamicObject, Key, KeyRef, Meta, Obj, Object, Resource, UidRef, VersionRef};
use informer_core::time::Time;
use serde::Serialize;
use serde_json::Value;

/// The rules and caches of one controller.
pub trait Caches: Sync {
    /// How the controller was declared.
    fn rules(&self) -> &Rules;
    /// The kind of children with this index.
    fn kind(&self, index: usize) -> &dyn ChildCache;
    /// How many kinds of children there are.
    fn kind_count(&self) -> usize;
    /// `None` without a rollout.
    fn fleet(&self) -> Option<&dyn FleetCache>;
    /// The [version](super::input_version) of an object that the controller can read. `parent` runs when that changes.
    fn watch_input(&self, _parent: &Key, _resource: &str, _key: &Key) -> Option<String> {
        None
    }
    /// The rate limit of diagnoses. `None` turns them and follow-ups off.
    fn pace(&self) -> Option<&dyn SharedPace>;
    /// Grows whenever a kind of children is installed or removed.
    fn install_changes(&self) -> u64;
    /// How often the parents were listed. A restored server reuses versions, and makes an informer list again.
    fn parent_lists(&self) -> u64;
    /// True if the parents are of an optional kind that is not installed.
    fn are_parents_absent(&self) -> bool;
    /// The claims beside the kind with this index, if it has any.
    fn claims(&self, _kind: usize) -> Option<&dyn ClaimCache> {
        None
    }
}

impl dyn Caches + '_ {
    pub(super) fn kinds(&self) -> impl Iterator<Item = (usize, &dyn ChildCache)> {
        (0..self.kind_count()).map(|index| (index, self.kind(index)))
    }

    /// The kinds that [may be outside](ChildCache::allows_distant) the namespace of their parent.
    pub(super) fn distant_kinds(&self) -> impl Iterator<Item = (usize, &dyn ChildCache)> {
        self.kinds().filter(|(_, kind)| kind.allows_distant())
    }

    pub(super) fn resource(&self, child: &ChildRef) -> &Resource {
        self.kind(child.kind).resource()
    }

    pub(super) fn readiness(&self, child: &ChildState) -> Result<Readiness, Failure> {
        self.kind(child.id.kind).readiness(child)
    }

    pub(super) fn child_state(&self, id: ChildRef, content: ChildContent) -> ChildState {
        // A response has the whole object, but using it would hide that later reconciles get only the metadata.
        let content = if self.kind(id.kind).is_metadata_only() { ChildContent::MetadataOnly } else { content };
        ChildState { id, content, was_changed: false, is_contested: false, is_planned: false, readiness: None }
    }

    pub(super) fn cached_child(&self, id: &ChildRef) -> Option<ChildState> {
        Some(self.child_state(id.clone(), ChildContent::Cached(self.kind(id.kind).get(&id.key)?)))
    }
}

/// The cache of one kind of children.
pub trait ChildCache: Send + Sync {
    /// The resource of the children.
    fn resource(&self) -> &Resource;
    /// True if the cache would have an object of this namespace.
    fn covers(&self, namespace: &str) -> bool;
    /// The informer's label selector.
    fn label_selector(&self) -> Option<&str>;
    /// The informer's field selector.
    fn field_selector(&self) -> Option<&str>;
    /// True if a client-side filter may hide an object.
    fn is_filtered(&self) -> bool {
        false
    }
    /// True if the kind is optional, and not installed.
    fn is_absent(&self) -> bool;
    /// True if the cache has neither spec nor status.
    fn is_metadata_only(&self) -> bool;
    /// How often the informer has listed.
    fn lists(&self) -> u64;
    /// The last state of an object that has decoded.
    fn get(&self, key: &Key) -> Option<Box<dyn Cached>>;
    /// True if the latest state of an object does not decode.
    fn is_undecodable(&self, key: &Key) -> bool;
    /// The objects that this parent controls, except those of other field managers.
    fn children(&self, parent_uid: &str, manager: &str) -> Result<Vec<KeyAndObject>, Failure>;
    /// The children of this field manager that have no owner and look like those of `parent`, as after a restore.
    fn orphans(&self, parent: &Key, manager: &str) -> Result<Vec<KeyAndObject>, Failure>;
    /// The objects that `parent` [may have](Parent::may_have), whether or not they decode. Those without an owner may be
    /// left out unless they are cluster-scoped or in one of `namespaces`.
    fn possible_children(&self, parent: &Parent, namespaces: &BTreeSet<&str>) -> Result<BTreeSet<Key>, Failure>;
    /// The objects that are not wanted, except those that `parent` [leaves](Parent::leaves).
    fn unwanted(&self, parent: &Parent, is_wanted: &dyn Fn(&Key) -> bool) -> Result<Vec<Unwanted>, Failure>;
    /// True if the parents are namespaced, and the declaration allows these children outside their namespace.
    fn allows_distant(&self) -> bool;
    /// The distant children with this `distant_index_value` that are not wanted.
    fn distant(&self, index_value: &str, is_wanted: &dyn Fn(&Key) -> bool) -> Result<Vec<Unwanted>, Failure>;
    /// True if [`shared`](Self::shared) would find this object.
    fn can_share(&self, key: &Key) -> bool;
    /// The objects that have shared fields of this field manager.
    fn shared(&self, manager: &str) -> Result<Vec<Key>, Failure>;
    /// Runs `parent` when the object of this name changes, whatever owner it has.
    fn watch(&self, parent: &Key, child: &Key);
    /// Judges a child, perhaps by a rule of the user's, and runs its parent when that verdict is due to change.
    fn readiness(&self, child: &ChildState) -> Result<Readiness, Failure>;
    /// Judges a child if that needs no rule of the user's, and cannot change with time.
    fn final_readiness(&self, _child: &ChildState) -> Option<Readiness> {
        None
    }
    /// Records that `child` is the result of a change, so that a status from before it does not count.
    fn changed(&self, child: &ChildState);
    /// True if the kind's readiness can depend on a schema that should be read now.
    fn is_schema_due(&self, now: Time) -> bool;
    /// The immutable fields in the schema that was read last.
    fn immutable_fields(&self) -> Option<Vec<ImmutableField>>;
}

/// The cache of claims. Nothing waits for it.
pub trait ClaimCache {
    /// Returns a claim that has a volume, and runs `parent` when the claim of this name changes.
    fn get(&self, parent: &Key, claim: &Key) -> Option<Claim>;
    /// True until the first list of this namespace has arrived.
    fn is_loading(&self, namespace: &str) -> bool;
}

/// The parents of a rollout.
pub trait FleetCache {
    /// How the rollout was declared.
    fn rules(&self) -> &RolloutRules;
    /// The `ROLLOUT_FIELDS` of a cached parent.
    fn fields(&self, key: &Key) -> Result<Option<Value>, Failure>;
    /// True if the type of the parents can hold `state`, which `parent` has.
    fn can_cache(&self, parent: &Value, state: &RolloutState) -> bool;
    /// Calls `access` once with the slots, which all reconciles share.
    fn with_slots(&self, access: &mut dyn FnMut(&mut Slots, &dyn ParentCache));

    /// The cached state of a parent.
    fn state(&self, key: &Key) -> Option<RolloutState> {
        self.rules().state(&self.fields(key).ok()??)
    }
}

/// Names a child.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct ChildRef {
    /// The index of its kind.
    pub kind: usize,
    /// Its key.
    pub key: Key,
}

/// One state of a child.
pub struct ChildState {
    /// Which child it is.
    pub id: ChildRef,
    /// The object.
    pub content: ChildContent,
    /// The call that has returned it has created or changed it.
    pub was_changed: bool,
    /// Another client has changed it, and its repair is delayed.
    pub is_contested: bool,
    /// A plan changes it. It counts as ready, so that the steps which wait for it are planned too.
    pub is_planned: bool,
    /// Its [final readiness](ChildCache::final_readiness), which a reconcile needs several times.
    pub readiness: Option<Readiness>,
}

/// A child in the form that is at hand.
#[allow(missing_docs)]
pub enum ChildContent {
    Cached(Box<dyn Cached>),
    Parsed(Value),
    Response(Vec<u8>),
    MetadataOnly,
}

impl ChildState {
    /// At least the fields of `mask`, or `None` if only the metadata is known.
    pub fn masked(&self, mask: FieldMask) -> Result<Option<Cow<'_, Value>>, Failure> {
        Ok(match &self.content {
            ChildContent::Cached(cached) => Some(Cow::Owned(cached.masked(mask)?)),
            ChildContent::Parsed(object) => Some(Cow::Borrowed(object)),
            ChildContent::Response(body) => Some(Cow::Owned(decode_masked(body, mask)?)),
            ChildContent::MetadataOnly => None,
        })
    }

    /// Null if only its metadata is known.
    pub(super) fn object(&self) -> Result<Cow<'_, Value>, Failure> {
        Ok(self.masked(FieldMask::ALL)?.unwrap_or_default())
    }
}

/// A cached object with its key.
pub type KeyAndObject = (Key, Box<dyn Cached>);

/// An object that a parent controls, and that its reconciler has not applied.
#[allow(missing_docs)]
pub struct Unwanted {
    pub key: Key,
    pub uid: String,
    /// `None` if it does not decode.
    pub cached: Option<Box<dyn Cached>>,
}

/// A cached object of any type.
#[allow(missing_docs)]
pub trait Cached: Send + Sync {
    fn identity(&self) -> (UidRef<'_>, VersionRef<'_>);
    fn has_controller(&self) -> bool;
    fn finalizers(&self) -> Vec<&str>;
    fn label(&self, name: &str) -> Option<&str>;
    fn annotation(&self, name: &str) -> Option<&str>;
    /// The fields of `mask`, which must include a part of the metadata, and the uid and version.
    fn masked(&self, mask: FieldMask) -> Result<Value, Failure>;

    fn to_json(&self) -> Result<Value, Failure> {
        self.masked(FieldMask::ALL)
    }
}

impl<K: Object + Serialize> Cached for Obj<K> {
    fn identity(&self) -> (UidRef<'_>, VersionRef<'_>) {
        (self.uid(), self.version())
    }

    fn has_controller(&self) -> bool {
        self.metadata().owners().any(|owner| owner.controller)
    }

    fn finalizers(&self) -> Vec<&str> {
        self.metadata().finalizers().collect()
    }

    fn label(&self, name: &str) -> Option<&str> {
        self.metadata().label(name)
    }

    fn annotation(&self, name: &str) -> Option<&str> {
        self.metadata().annotation(name)
    }

    fn masked(&self, mask: FieldMask) -> Result<Value, Failure> {
        let dynamic = (&**self as &dyn Any).downcast_ref::<DynamicObject>();
        cached_to_json(self, self.key(), &**self, dynamic, mask)
    }
}

fn cached_to_json(
    cached: &dyn Cached,
    key: KeyRef<'_>,
    object: &dyn erased_serde::Serialize,
    dynamic: Option<&DynamicObject>,
    mask: FieldMask,
) -> Result<Value, Failure> {
    let json = match dynamic {
        Some(object) => mask.parse(object.json().as_bytes()),
        None => mask.to_value(object),
    };
    let mut json: Value = json
        .map_err(DecodeError::from)
        .map_err(|error| Failure::Refused(format!("cannot serialize {key}: {error}")))?;
    // Writes need these as preconditions, even if a transform has removed them.
    let metadata = json.get_mut("metadata").filter(|metadata| metadata.is_object());
    let metadata = metadata.ok_or_else(|| Failure::Refused(format!("{key} is serialized without metadata")))?;
    let (uid, version) = cached.identity();
    if metadata["uid"].as_str().is_none_or(|stored| uid != *stored) {
        metadata["uid"] = uid.to_string().into();
    }
    if metadata["resourceVersion"] != version.as_str() {
        metadata["resourceVersion"] = version.as_str().into();
    }
    Ok(json)
}

#[cfg(test)]
mod tests {
    use super::*;
    use informer_core::object::Metadata;
    use serde::Deserialize;

    #[test]
    fn cached_f32_has_the_value_that_the_server_sent() {
        #[derive(Deserialize, Serialize)]
        struct Gauge {
            metadata: Metadata,
            ratios: Vec<f32>,
        }
        informer_core::impl_object!(Gauge, Resource::namespaced("example.com", "v1", "gauges", "Gauge"));

        let json = br#"{"metadata": {"name": "a", "uid": "u", "resourceVersion": "1"}, "ratios": [0.1]}"#;
        let gauge = Obj::of(Gauge::decode(json, &Gauge::resource()).unwrap()).unwrap();
        assert_eq!(gauge.to_json().unwrap()["ratios"][0], 0.1);
    }
}
