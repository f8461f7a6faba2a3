//! [`Policy`]: the options of a child, checked and parsed.

use super::child::{Dependents, Options};
use crate::view::type_of;
use alloc::format;
use alloc::string::String;
use serde_json::Value;

/// How the library treats one child.
#[derive(Clone, Copy)]
pub(super) struct Policy {
    pub(super) updates: Updates,
    pub(super) lifetime: Lifetime,
    /// The child is a Job that is not created again after its success.
    pub(super) runs_once: bool,
    pub(super) may_adopt: bool,
    pub(super) keeps_nulls: bool,
    /// Its writes take no slot of a rollout.
    pub(super) never_waits: bool,
    /// `Child::release` has named a field.
    pub(super) releases_fields: bool,
    /// It is a [distant](super::distant) child. That follows from its key, and not from an option.
    pub(super) is_distant: bool,
}

/// What happens to a stored child when its desired contents change.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Updates {
    /// It is updated. A change of an immutable field is an error.
    InPlace,
    /// It is updated, or deleted and created again if an immutable field has changed.
    Recreate(Dependents),
    /// Its contents stay. If it is disposable, which `Child::recreate` declares, a lost one is created again.
    CreateOnly { is_disposable: bool },
}

/// When a child is deleted.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Lifetime {
    /// When it is no longer applied, or with its parent.
    Pruned,
    /// With its parent.
    Kept,
    /// Never. It has no owner reference.
    OutlivesParent,
}

impl Policy {
    /// Fails if the options exclude each other, or do not suit the kind of `body`.
    pub(super) fn parse(options: &Options, body: &Value) -> Result<Self, String> {
        if options.recreate.is_some() && (options.keep || options.outlive_parent) {
            let other = if options.keep { "keep" } else { "outlive_parent" };
            return Err(format!("{other} and recreate exclude each other, because recreating deletes the contents"));
        }
        if options.run_once && !type_of(body).is("batch/v1", "Job") {
            return Err("run_once is only for a Job of batch/v1".into());
        }
        let updates = match options.recreate {
            recreate if options.create_only => Updates::CreateOnly { is_disposable: recreate.is_some() },
            Some(dependents) => Updates::Recreate(dependents),
            None if options.run_once => Updates::CreateOnly { is_disposable: false },
            None => Updates::InPlace,
        };
        let lifetime = match options {
            Options { outlive_parent: true, .. } => Lifetime::OutlivesParent,
            Options { keep: true, .. } => Lifetime::Kept,
            Options { .. } => Lifetime::Pruned,
        };
        Ok(Policy {
            updates,
            lifetime,
            runs_once: options.run_once,
            may_adopt: options.adopt,
            keeps_nulls: options.keep_nulls,
            never_waits: options.never_wait,
            releases_fields: !options.released.is_empty(),
            is_distant: false,
        })
    }

    pub(super) fn is_create_only(self) -> bool {
        matches!(self.updates, Updates::CreateOnly { .. })
    }

    /// True if `Child::recreate` allows the loss of the child's contents.
    pub(super) fn is_disposable(self) -> bool {
        matches!(self.updates, Updates::Recreate(_) | Updates::CreateOnly { is_disposable: true })
    }
}
