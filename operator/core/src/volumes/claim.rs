//! [`Claim`]: what is kept of a PersistentVolumeClaim, and which claims belong to a child.

use crate::field_mask::FieldMask;
use crate::shell_word::ShellWord;
use crate::view::{ClaimView, WorkloadView};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::ops::Range;
use informer_core::object::{Key, Resource};
use serde_json::Value;

/// The resource of claims.
pub const CLAIMS: Resource = Resource::namespaced("", "v1", "persistentvolumeclaims", "PersistentVolumeClaim");
pub(crate) const STATEFUL_SETS: Resource = Resource::namespaced("apps", "v1", "statefulsets", "StatefulSet");

/// Bounds the claims that are recorded for one parent, and the missing or single ones that are looked up for one
/// StatefulSet, which can state two billion replicas.
pub(crate) const MAX_CLAIMS: usize = 512;

const TIMESTAMPS: FieldMask =
    FieldMask(&[("creationTimestamp", FieldMask::ALL), ("deletionTimestamp", FieldMask::ALL)]);

/// What the rules read of a StatefulSet.
pub(crate) const SET_FIELDS: FieldMask = FieldMask(&[("metadata", TIMESTAMPS), ("spec", FieldMask::ALL)]);

/// Keeps the volume when its claim goes, and reserves it for the next claim of the same name.
const RESERVATION: &str = r#"{"spec":{"persistentVolumeReclaimPolicy":"Retain","claimRef":{"uid":null}}}"#;

/// A claim that has a volume.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Claim {
    pub(crate) volume: String,
    /// In seconds since the Unix epoch.
    pub(crate) created: u64,
    pub(crate) is_terminating: bool,
}

impl Claim {
    /// What [`read`](Self::read) needs.
    pub const FIELDS: FieldMask = FieldMask(&[
        ("metadata", TIMESTAMPS),
        ("spec", FieldMask(&[("volumeName", FieldMask::ALL)])),
        ("status", FieldMask(&[("phase", FieldMask::ALL)])),
    ]);

    /// `None` for a claim that was never bound. One that is being rescued has the phase `Lost`, and still counts.
    pub fn read(claim: &Value) -> Option<Self> {
        let claim = ClaimView(claim);
        let volume = claim.volume_name().filter(|_| claim.phase() != "Pending")?;
        let created = claim.metadata().created().seconds()?;
        Some(Claim { volume: volume.into(), created, is_terminating: claim.metadata().is_terminating() })
    }
}

/// The name of a claim, and of the StatefulSet and Pod that use it.
#[derive(Clone, Debug)]
pub(crate) struct ClaimUse {
    pub(crate) key: Key,
    set: String,
    pod: String,
}

/// True for the resource of StatefulSets, whose controller needs a cache of claims.
pub fn is_stateful_set(resource: &Resource) -> bool {
    resource.group == STATEFUL_SETS.group && resource.plural == STATEFUL_SETS.plural
}

/// The claims of the Pods that a StatefulSet wants. They are found by name, because a restored claim may have no labels.
pub(crate) struct SetClaims {
    pub(crate) set: Key,
    templates: Vec<String>,
    ordinals: Range<u64>,
}

impl SetClaims {
    pub(crate) fn of(key: &Key, set: &Value) -> Self {
        let set = WorkloadView(set);
        let templates = Vec::from_iter(set.claim_templates().map(|template| template.metadata().name().into()));
        let first = u64::try_from(set.first_ordinal()).unwrap_or(0);
        let pods = if templates.is_empty() { 0 } else { u64::try_from(set.wanted_replicas()).unwrap_or(1) };
        SetClaims { set: key.clone(), templates, ordinals: first..first.saturating_add(pods) }
    }

    /// In the order of their Pods. Do not collect it without a bound.
    pub(crate) fn iter(&self) -> impl Iterator<Item = ClaimUse> {
        self.ordinals.clone().flat_map(move |ordinal| self.templates.iter().map(move |it| self.claim(it, ordinal)))
    }

    /// The claim of this name, if it is one of them.
    pub(crate) fn named(&self, name: &str) -> Option<ClaimUse> {
        let ordinal = name.rsplit_once('-')?.1.parse().ok().filter(|ordinal| self.ordinals.contains(ordinal))?;
        self.templates.iter().map(|template| self.claim(template, ordinal)).find(|claim| claim.key.name() == name)
    }

    /// Those that `get` finds, until [`MAX_CLAIMS`] of them were missing.
    pub(crate) fn look_up(&self, get: impl Fn(&Key) -> Option<Claim>) -> Vec<(ClaimUse, Claim)> {
        let mut found = Vec::new();
        for (looked_up, usage) in self.iter().enumerate() {
            if looked_up - found.len() == MAX_CLAIMS {
                break;
            }
            found.extend(get(&usage.key).map(|claim| (usage, claim)));
        }
        found
    }

    fn claim(&self, template: &str, ordinal: u64) -> ClaimUse {
        let pod = format!("{}-{ordinal}", self.set.name());
        ClaimUse { key: Key::new(self.set.namespace(), &format!("{template}-{pod}")), set: self.set.name().into(), pod }
    }
}

/// Explains how to save the volumes of the first Pod that has a deleted claim. `None` if there is no such Pod.
pub(crate) fn rescue<'a>(claims: impl IntoIterator<Item = &'a (ClaimUse, Claim)>) -> Option<String> {
    let deleted: Vec<_> = claims.into_iter().filter(|(_, claim)| claim.is_terminating).collect();
    let (ClaimUse { key, set, pod }, _) = deleted.first()?;
    // The Pod takes all of its deleted claims with it.
    let of_pod = deleted.iter().filter(|(other, _)| other.pod == *pod);
    let volumes: Vec<String> = of_pod.map(|(_, claim)| format!("{}", ShellWord(&claim.volume))).collect();
    let others = if volumes.len() < deleted.len() { ". Once that Pod is ready, rescue the next one" } else { "" };
    Some(format!(
        "StatefulSet {set}: the claim {} is being deleted, so Pod {pod} loses its data when it is replaced. To keep the \
         data, run `kubectl patch pv {} -p {}` and then `kubectl delete pod {} -n {}`. Deleting the Pod or its owners \
         first discards it{others}",
        key.name(),
        volumes.join(" "),
        ShellWord(RESERVATION),
        ShellWord(pod),
        ShellWord(key.namespace()),
    ))
}
