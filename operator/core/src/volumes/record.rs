//! [`VolumeRecord`]: the volume that each claim of a parent has had. It is a stored format.
//!
//! It is a condition, because a status outlasts `kubectl replace`, and is written at the end of a reconcile anyway.
//!
//! The message of `DataIntactNotes` is `1 UID SET/CLAIM=VOLUME …`, for at most 512 claims. `UID` stands for the
//! parent's uid, `SET` and `CLAIM` for the keys of the StatefulSet and the claim, and `VOLUME` for the volume's name.
//! Each is the low 32 bits of an XXH64, in hex. A record with another uid is ignored.
//!
//! The parent's annotation `informer-note-volumes` has a hash of the accepted replacements.

use super::claim::{Claim, ClaimUse, MAX_CLAIMS, SetClaims};
use crate::field_mask::FieldMask;
use crate::view::WorkloadView;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use informer_core::object::Key;
use serde_json::Value;
use xxhash_rust::xxh64::xxh64;

/// The annotation with which an administrator accepts new volumes. Its prefix keeps it out of the children.
pub(crate) const ACCEPTED: &str = "informer-note-volumes";

/// What the rules read of a parent.
pub(crate) const RECORD_FIELDS: FieldMask = FieldMask(&[
    ("metadata", FieldMask(&[("annotations", FieldMask(&[(ACCEPTED, FieldMask::ALL)]))])),
    ("status", FieldMask(&[("conditions", FieldMask::ALL)])),
]);

/// Every name in it is a [`short_hash`].
pub(crate) struct VolumeRecord {
    parent_uid: u32,
    by_claim: BTreeMap<u32, Entry>,
}

struct Entry {
    set: u32,
    volume: u32,
}

/// The claims that have another volume than the recorded one.
pub(crate) struct Replacement {
    pub(crate) claims: Vec<Key>,
    /// The value of [`ACCEPTED`] that accepts exactly these changes.
    pub(crate) token: String,
}

impl VolumeRecord {
    /// A record of an unknown format is empty, and so is that of another parent, as after a restore.
    pub(crate) fn parse(message: &str, parent_uid: &str) -> Self {
        let parent_uid = short_hash(parent_uid);
        let words = message.strip_prefix(&format!("1 {parent_uid:08x} ")).unwrap_or_default().split(' ');
        let entries = words.filter_map(|word| {
            let mut hashes = word.split(['/', '=']).map(|hash| u32::from_str_radix(hash, 16).ok());
            let set = hashes.next()??;
            Some((hashes.next()??, Entry { set, volume: hashes.next()?? }))
        });
        VolumeRecord { parent_uid, by_claim: entries.take(MAX_CLAIMS).collect() }
    }

    /// `None` if there is nothing to record.
    pub(crate) fn message(&self) -> Option<String> {
        let words =
            self.by_claim.iter().map(|(claim, Entry { set, volume })| format!(" {set:08x}/{claim:08x}={volume:08x}"));
        (!self.by_claim.is_empty()).then(|| format!("1 {:08x}{}", self.parent_uid, String::from_iter(words)))
    }

    /// Forgets the claims that a StatefulSet has let go, and adds those that are bound for the first time.
    pub(crate) fn observe(&mut self, key: &Key, object: &Value, claims: &[(ClaimUse, Claim)]) {
        let set = short_hash(key.as_str());

        let deletes_claims = WorkloadView(object).claims_when_scaled() == "Delete";
        let is_only_stopped = WorkloadView(object).is_scaled_to_zero() && !deletes_claims;
        let wanted: BTreeSet<u32> =
            SetClaims::of(key, object).iter().take(MAX_CLAIMS).map(|it| short_hash(it.key.as_str())).collect();
        self.by_claim.retain(|claim, entry| entry.set != set || is_only_stopped || wanted.contains(claim));
        // A deleted claim that is not recorded yet may be left from a scale-down.
        for (name, claim) in claims.iter().filter(|(_, claim)| !(claim.is_terminating && deletes_claims)) {
            let name = short_hash(name.key.as_str());
            if self.by_claim.len() < MAX_CLAIMS && wanted.contains(&name) {
                self.by_claim.entry(name).or_insert(Entry { set, volume: short_hash(&claim.volume) });
            }
        }
    }

    /// Forgets all other StatefulSets.
    pub(crate) fn retain<'a>(&mut self, sets: impl Iterator<Item = &'a Key>) {
        let sets: BTreeSet<u32> = sets.map(|key| short_hash(key.as_str())).collect();
        self.by_claim.retain(|_, entry| sets.contains(&entry.set));
    }

    /// Finds the replaced volumes. If `accepted` is their token, it records them instead.
    pub(crate) fn compare<'a>(
        &mut self,
        claims: impl IntoIterator<Item = &'a (ClaimUse, Claim)>,
        accepted: &str,
    ) -> Option<Replacement> {
        let mut replaced = BTreeMap::new();
        for (name, claim) in claims {
            let volume = short_hash(&claim.volume);
            if self.by_claim.get(&short_hash(name.key.as_str())).is_some_and(|entry| entry.volume != volume) {
                replaced.insert(name.key.clone(), volume);
            }
        }
        let changes: String = replaced.iter().map(|(claim, volume)| format!("{claim}={volume:08x} ")).collect();
        let token = format!("{:08x}", short_hash(&changes));
        if !replaced.is_empty() && token != accepted {
            return Some(Replacement { claims: replaced.into_keys().collect(), token });
        }
        for (claim, volume) in replaced {
            self.by_claim.entry(short_hash(claim.as_str())).and_modify(|entry| entry.volume = volume);
        }
        None
    }
}

impl Replacement {
    /// `parent` is its name for kubectl.
    pub(crate) fn describe(&self, parent: &str) -> String {
        let others = match self.claims.len() - 1 {
            0 => String::new(),
            count => format!(" (like {count} more)"),
        };
        format!(
            "the claim {}{others} has another volume than before, which may be empty. Restore the data if you need it. To \
             accept the change, run `kubectl annotate --overwrite {parent} {ACCEPTED}={}`",
            self.claims[0].name(),
            self.token
        )
    }
}

fn short_hash(name: &str) -> u32 {
    xxh64(name.as_bytes(), 0) as u32
}
