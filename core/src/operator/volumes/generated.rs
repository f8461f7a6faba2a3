//! Finds out whether a generated Secret is newer than the data that it has to open.
//!
//! A database stores its password in its volume. If the operator generates another password for an old volume, the
//! database rejects it. So if the controller watches PersistentVolumeClaims, the request that creates a create-only
//! Secret also stores the annotation [`Generated`], and [`NewSecret::judge`] compares that with a claim.
//!
//! A *password* is a Secret without a controlling owner, which outlives its parent as the claim does. A Secret's
//! *predecessors* are those that were in use when it was generated. The first row that applies decides:
//!
//! | The Secret | Finding |
//! |---|---|
//! | has no annotation, or is older than the claim | none |
//! | is a password, and a predecessor is no longer required, as after a rename | `Replaces` |
//! | is a password, and was generated again after a loss | `InheritsClaim` |
//! | is a password, the claim is older than the parent, and no predecessor can be the claim's password | `InheritsClaim` |
//! | was generated again after a loss, or more than a minute after the claim | `Added` |
//! | is any other | none |

use super::claim::Claim;
use crate::escape::ShellWord;
use crate::object::Key;
use crate::operator::Readiness;
use crate::operator::field_mask::FieldMask;
use crate::operator::view::{MetadataView, metadata};
use crate::wire::{rfc3339, rfc3339_seconds};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use serde_json::Value;

/// The name of the annotation. Its prefix keeps it out of plans, and out of a child that copies the Secret.
pub(crate) const GENERATED: &str = "informer-note-generated";

/// The fields of a Secret that [`NewSecret::judge`] reads.
pub(crate) const SECRET_FIELDS: FieldMask = FieldMask(&[(
    "metadata",
    FieldMask(&[
        ("annotations", FieldMask(&[(GENERATED, FieldMask::ALL)])),
        ("creationTimestamp", FieldMask::ALL),
        ("name", FieldMask::ALL),
        ("ownerReferences", FieldMask::ALL),
    ]),
)]);

/// A claim that is at most this much older than a Secret was created along with it. A reconciler may apply its
/// StatefulSet first.
const SAME_CREATION_SECONDS: u64 = 60;

/// When a create-only Secret was generated, in seconds since the Unix epoch. It is a stored format,
/// because a restore from a backup resets `creationTimestamp`.
///
/// The annotation `informer-note-generated` has `1`, the times of the Secret's generation and its parent's creation,
/// and the Secrets that it may replace, including itself after a loss.
#[derive(Debug, PartialEq)]
pub(crate) struct Generated {
    pub(crate) at: u64,
    pub(crate) parent_created: u64,
    /// The names of the parent's create-only Secrets that may have been in use then:
    ///
    /// - this Secret's own name, if it was lost and generated again;
    /// - those that a StatefulSet required;
    /// - if the reconcile had already changed a StatefulSet, those that it had not stated so far. After a rename, the
    ///   changed StatefulSet does not show the old name.
    pub(crate) predecessors: Vec<String>,
}

impl Generated {
    /// The value of the annotation: `1 AT PARENT_CREATED PREDECESSOR…`.
    pub(crate) fn text(&self) -> String {
        let mut text = format!("1 {} {}", rfc3339(self.at), rfc3339(self.parent_created));
        text.extend(self.predecessors.iter().map(|name| format!(" {name}")));
        text
    }

    fn read(secret: MetadataView<'_>) -> Option<Self> {
        let mut words = secret.annotation(GENERATED)?.strip_prefix("1 ")?.split(' ');
        Some(Generated {
            // The operator's clock may be ahead of the server's.
            at: rfc3339_seconds(words.next()?)?.min(secret.created().seconds()?),
            parent_created: rfc3339_seconds(words.next()?)?,
            predecessors: words.map(String::from).collect(),
        })
    }

    fn has_predecessor(&self, secret: MetadataView<'_>) -> bool {
        self.predecessors.iter().any(|name| secret.has_name(name))
    }

    /// True if the Secret `other` is a predecessor, and old enough to be the password of `claim`.
    fn may_be_old_password(&self, other: MetadataView<'_>, claim: &Claim) -> bool {
        if !self.has_predecessor(other) {
            return false;
        }
        // A Secret without the annotation predates that format, or a user has accepted it.
        let Some(other) = Generated::read(other) else { return true };
        let is_as_old_as_claim = other.at <= claim.created;
        let is_from_earlier_parent = other.at < self.parent_created;
        is_as_old_as_claim || is_from_earlier_parent
    }
}

/// Why a generated Secret may not open the data of an older claim. The most serious is first.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum NewSecret {
    /// It is a password, and has taken the place of the Secret of this name.
    Replaces(String),
    /// It is a password, and the claim has had another: an earlier parent's, or one that was lost.
    InheritsClaim,
    /// Nothing suggests that the data depends on it.
    Added,
}

impl NewSecret {
    /// Follows the table of this module. `claim` is the oldest claim of a StatefulSet that requires `secret`.
    /// `neighbours` are all create-only Secrets that this StatefulSet requires. `is_required` says whether any
    /// StatefulSet of the parent still requires the Secret of a name.
    pub(crate) fn judge(
        secret: &Value,
        claim: &Claim,
        neighbours: &[Value],
        is_required: impl Fn(&str) -> bool,
    ) -> Option<Self> {
        let secret = metadata(secret);
        let generated = Generated::read(secret)?;
        let seconds_after_claim = generated.at.checked_sub(claim.created)?;

        let is_password = secret.controller().is_none();
        let was_lost = generated.has_predecessor(secret);
        let is_claim_inherited = claim.created < generated.parent_created;
        let has_old_password = neighbours.iter().any(|other| generated.may_be_old_password(metadata(other), claim));
        let replaced = generated.predecessors.into_iter().find(|name| !is_required(name));
        let is_old_password_missing = was_lost || (is_claim_inherited && !has_old_password);

        if is_password && replaced.is_some() {
            replaced.map(NewSecret::Replaces)
        } else if is_password && is_old_password_missing {
            Some(NewSecret::InheritsClaim)
        } else {
            (was_lost || seconds_after_claim > SAME_CREATION_SECONDS).then_some(NewSecret::Added)
        }
    }

    /// The reason and message for the parent's conditions. A user accepts the Secret by removing its annotation.
    pub(crate) fn describe(&self, set: &Key, secret: &str, claim: &Key) -> Readiness {
        let in_kubectl = |name: &str| format!("secret {} -n {}", ShellWord(name), ShellWord(set.namespace()));
        let accept = format!("`kubectl annotate {} {GENERATED}-`", in_kubectl(secret));
        let fact = format!(
            "StatefulSet {}: the Secret {secret} was generated after the claim {}, so it may not open that data",
            set.name(),
            claim.name()
        );
        let remedy = match self {
            NewSecret::Added => return Readiness::failed("NewSecret", format!("{fact}. To accept it, run {accept}")),
            NewSecret::InheritsClaim => {
                "Put the old values into the Secret, or set the new ones in the database".into()
            }
            NewSecret::Replaces(old) => format!(
                "Copy the old values with `kubectl get {} -o jsonpath='data: {{.data}}' | kubectl patch {} --patch-file \
                 /dev/stdin`",
                in_kubectl(old),
                in_kubectl(secret)
            ),
        };
        let restart = "and restart the Pods if they need the changed values";
        Readiness::failed("NewPassword", format!("{fact}. {remedy}, {restart}. Then run {accept}"))
    }
}
