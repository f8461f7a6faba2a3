//! [`Generated`]: when the operator made up a Secret. It is a stored format; see `INTERNALS.md`.
//!
//! The request that creates the Secret stores it, so no crash can separate the two. A restore keeps it, unlike `creationTimestamp`.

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

/// The annotation. Its prefix keeps it out of plans, and out of a child that copies the Secret.
pub(crate) const GENERATED: &str = "informer-note-generated";

/// What the rules read of a Secret.
pub(crate) const SECRET_FIELDS: FieldMask = FieldMask(&[(
    "metadata",
    FieldMask(&[
        ("annotations", FieldMask(&[(GENERATED, FieldMask::ALL)])),
        ("creationTimestamp", FieldMask::ALL),
        ("name", FieldMask::ALL),
        ("ownerReferences", FieldMask::ALL),
    ]),
)]);

/// A reconciler may apply its StatefulSet first, so a claim that is at most this much older was created along with the Secret.
const SAME_CREATION_SECONDS: u64 = 60;

const MAX_PREDECESSORS: usize = 16;

/// The circumstances in which a create-only Secret was created. Times are seconds since the Unix epoch.
#[derive(Debug, PartialEq)]
pub(crate) struct Generated {
    pub(crate) at: u64,
    pub(crate) parent_created: u64,
    /// The create-only Secrets that the parent's StatefulSets required then, and its own name if it was renewed.
    pub(crate) predecessors: Vec<String>,
}

impl Generated {
    pub(crate) fn text(&self) -> String {
        let mut text = format!("1 {} {}", rfc3339(self.at), rfc3339(self.parent_created));
        text.extend(self.predecessors.iter().take(MAX_PREDECESSORS).map(|name| format!(" {name}")));
        text
    }

    /// True if the Secret with this metadata was already in use, and was inherited along with `claim`.
    fn was_added_beside(&self, other: MetadataView<'_>, claim: &Claim) -> bool {
        // A Secret without the note is from an earlier release, or was accepted.
        self.predecessors.iter().any(|name| other.has_name(name))
            && Generated::read(other).is_none_or(|other| other.at <= claim.created || other.at < self.parent_created)
    }

    fn read(metadata: MetadataView<'_>) -> Option<Self> {
        let mut words = metadata.annotation(GENERATED)?.strip_prefix("1 ")?.split(' ');
        Some(Generated {
            // The operator's clock may be ahead of the server's.
            at: rfc3339_seconds(words.next()?)?.min(metadata.created().seconds()?),
            parent_created: rfc3339_seconds(words.next()?)?,
            predecessors: words.map(String::from).collect(),
        })
    }
}

/// Why a generated Secret may not fit the data of an older claim.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum NewSecret {
    /// It outlives its parent, and has taken the place of this Secret.
    Replaces(String),
    /// It outlives its parent, and the claim has had another Secret: an earlier parent's, or one that was lost.
    InheritsClaim,
    /// Nothing suggests that the data depends on it.
    Added,
}

impl NewSecret {
    /// `is_required` says whether a StatefulSet of the parent still requires the Secret of a name.
    /// `neighbours` are the generated Secrets that the claim's StatefulSet requires.
    pub(crate) fn judge(
        secret: &Value,
        claim: &Claim,
        neighbours: &[Value],
        is_required: impl Fn(&str) -> bool,
    ) -> Option<Self> {
        let secret = metadata(secret);
        let generated = Generated::read(secret)?;
        let claim_age = generated.at.checked_sub(claim.created)?;
        let outlives_parent = secret.controller().is_none();
        let is_renewal = generated.predecessors.iter().any(|name| secret.has_name(name));
        let has_old_password = neighbours.iter().any(|other| generated.was_added_beside(metadata(other), claim));
        let is_inherited = is_renewal || (claim.created < generated.parent_created && !has_old_password);
        match generated.predecessors.into_iter().find(|name| !is_required(name)) {
            Some(old) if outlives_parent => Some(NewSecret::Replaces(old)),
            None if outlives_parent && is_inherited => Some(NewSecret::InheritsClaim),
            Some(_) | None => (is_renewal || claim_age > SAME_CREATION_SECONDS).then_some(NewSecret::Added),
        }
    }

    /// The reason and the message, with the way back.
    pub(crate) fn describe(&self, set: &Key, secret: &str, claim: &Key) -> Readiness {
        let in_kubectl = |name: &str| format!("secret {} -n {}", ShellWord(name), ShellWord(set.namespace()));
        let accept = format!("`kubectl annotate {} {GENERATED}-`", in_kubectl(secret));
        let fact = format!(
            "StatefulSet {}: the Secret {secret} was generated after the claim {}, so it may not open that data",
            set.name(),
            claim.name()
        );
        let way_back = match self {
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
        Readiness::failed("NewPassword", format!("{fact}. {way_back}, {restart}. Then run {accept}"))
    }
}
