//! [`RequestErrors`]: keeps the errors of the requests for one child, and makes the error of the call from them.
//!
//! The rules in `operator::children` see only the [`Refusal`] of an error, and fail with an [`ApplyFailure`] that
//! refers to "the apply" or "the last request". These can differ: after a rejected apply, the dry run of a replacement
//! may fail too.

use super::caches::ChildRef;
use super::child_call::cannot_apply;
use super::failure::Failure;
use super::machine::Machine;
use crate::children::{ApplyFailure, PERMISSION, Refusal};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

/// The errors that the result of one `apply_child` may quote.
#[derive(Default)]
pub(super) struct RequestErrors {
    /// The error of the last failed apply, or of the dry run that stands in for it.
    apply: Option<Failure>,
    /// The error of the last request, unless that was an apply.
    last: Option<Failure>,
}

impl RequestErrors {
    /// Keeps the error in `response`, and returns what the rules need of it.
    pub(super) fn record(&mut self, is_apply: bool, response: Result<Vec<u8>, Failure>) -> Result<Vec<u8>, Refusal> {
        self.last = None;
        let kept = if is_apply { &mut self.apply } else { &mut self.last };
        response.map_err(|failure| kept.insert(failure).refusal())
    }

    /// The message of the latest error, or an empty string.
    pub(super) fn latest_cause(&self) -> String {
        self.last.as_ref().or(self.apply.as_ref()).map(Failure::cause).unwrap_or_default()
    }

    /// The error of the call for the child `id`. A child that is lost is also recorded in the reconcile.
    pub(super) fn explain(self, machine: &mut Machine<'_>, id: &ChildRef, failure: ApplyFailure) -> Failure {
        let last = self.last;
        let mut rejected = self.apply.unwrap_or_else(|| Failure::Refused("the request for a child has failed".into()));
        let cannot = |why: &str| cannot_apply(machine, id, why);
        let not_recreated =
            |why: &str| Failure::Refused(cannot(&format!("it was not recreated, because {why}; {rejected}")));
        match failure {
            ApplyFailure::Request => last.unwrap_or(rejected),
            ApplyFailure::Refused(advice) => {
                if let (Failure::Driver(error), Some(advice)) = (&mut rejected, advice) {
                    error.advise(advice);
                }
                rejected
            }
            ApplyFailure::NotRecreated(why) => not_recreated(why),
            ApplyFailure::InvalidReplacement => {
                not_recreated(&format!("a dry run failed: {}", last.as_ref().unwrap_or(&rejected)))
            }
            ApplyFailure::NameTaken(why) => Failure::NameTaken(cannot(&why)),
            ApplyFailure::Terminating => {
                Failure::TryAgain(cannot("it is being deleted, and is created again afterwards"))
            }
            ApplyFailure::Lost { note } => {
                let message = cannot(&format!(
                    "it is missing, and a new one would not have its data; restore it, or allow a new one with \
                     `kubectl annotate --overwrite {} {note}={PERMISSION}`",
                    machine.kubectl_name()
                ));
                machine.run.children.add_lost(note, message.clone());
                Failure::Refused(message)
            }
            ApplyFailure::NoRoomForNote => Failure::Refused(cannot(
                "its parent must record it in an annotation, and has reached the limit of 256 KiB for those, which is \
                 about 2,500 records; remove other annotations, or spread the children over several parents",
            )),
            ApplyFailure::ParentChanged => machine.parent_changed(),
            ApplyFailure::TryAgain(why) => Failure::TryAgain(cannot(&why)),
            ApplyFailure::BadResponse => Failure::Refused(cannot("the response is not an object")),
        }
    }
}
