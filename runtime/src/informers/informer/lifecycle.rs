//! [`Lifecycle`]: whether an informer has started and synced, and how it ends.
//!
//! ```text
//!           announce_stop            dismiss
//! Active ─────────────────► Stopping ───────► Dismissed
//!   │                          │                  │        end_driver
//!   ▼                          ▼                  ▼
//! Died                      Stopped ────────► StoppedAlone
//!   └─────► DiedAndDismissed
//! ```
//!
//! The start and the first sync are independent of this: a manually populated informer can sync before its start, and
//! any informer can end before either.

use super::abandoned::Abandoned;
use crate::base::sync::OnceLock;
use crate::base::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use informer_core::time::Time;

/// Why an informer ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Ending {
    /// The program has stopped it or its factory, or has dropped its last lease.
    Requested,
    /// Its driver has panicked, or its async runtime has shut down.
    Died,
}

/// How far an informer is on the way to its end.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    Active,
    /// Its factory stops, or it has just left the registry.
    Stopping,
    /// Its driver is to stop even if the factory goes on.
    Dismissed,
    /// Its driver has ended after a stop was requested.
    Stopped,
    /// Like `Stopped`, and it was dismissed.
    StoppedAlone,
    /// Its driver has ended before any request.
    Died,
    /// Like `Died`, and the program has dismissed it since.
    DiedAndDismissed,
}

use Stage::{Active, Died, DiedAndDismissed, Dismissed, Stopped, StoppedAlone, Stopping};

impl Stage {
    /// In the order of the discriminants.
    const ALL: [Stage; 7] = [Active, Stopping, Dismissed, Stopped, StoppedAlone, Died, DiedAndDismissed];
}

/// The lifecycle of one informer. No read takes a lock.
pub(crate) struct Lifecycle {
    /// The discriminant of a [`Stage`].
    stage: AtomicUsize,
    /// When it left [`Stage::Active`], in nanoseconds of the driver's clock; until then `u64::MAX`.
    inactive_since: AtomicU64,
    has_started: AtomicBool,
    has_synced: AtomicBool,
    /// Set if a drop has requested the stop.
    abandoned: OnceLock<Abandoned>,
}

impl Lifecycle {
    pub(crate) fn new() -> Self {
        Lifecycle {
            stage: AtomicUsize::new(Active as usize),
            inactive_since: AtomicU64::new(u64::MAX),
            has_started: AtomicBool::new(false),
            has_synced: AtomicBool::new(false),
            abandoned: OnceLock::new(),
        }
    }

    /// Records that the driver was handed to a thread or task.
    pub(crate) fn start(&self) {
        self.has_started.store(true, Ordering::Release);
    }

    /// Records that the first list is complete.
    pub(crate) fn sync(&self) {
        self.has_synced.store(true, Ordering::Release);
    }

    /// Records that a drop is about to stop the informer. Returns false if an earlier one has.
    pub(super) fn abandon(&self, cause: Abandoned) -> bool {
        self.abandoned.set(cause).is_ok()
    }

    /// Records that the program wants the informer to end. Call it before the driver can learn of that.
    pub(crate) fn announce_stop(&self, now: Time) {
        self.advance(now, |stage| match stage {
            Active => Stopping,
            Stopping | Dismissed | Stopped | StoppedAlone | Died | DiedAndDismissed => stage,
        });
    }

    /// Tells the driver to stop without its factory. Call it after the informer has left the registry.
    pub(super) fn dismiss(&self, now: Time) {
        self.advance(now, |stage| match stage {
            Active | Stopping | Dismissed => Dismissed,
            Stopped | StoppedAlone => StoppedAlone,
            Died | DiedAndDismissed => DiedAndDismissed,
        });
    }

    /// Records that the driver has ended or was dropped.
    pub(crate) fn end_driver(&self, now: Time) {
        self.advance(now, |stage| match stage {
            Active => Died,
            Stopping => Stopped,
            Dismissed => StoppedAlone,
            Stopped | StoppedAlone | Died | DiedAndDismissed => stage,
        });
    }

    fn advance(&self, now: Time, next: fn(Stage) -> Stage) {
        self.inactive_since.fetch_min(now.as_nanos(), Ordering::Relaxed);
        let mut known = self.stage.load(Ordering::Acquire);
        while let Err(current) =
            self.stage.compare_exchange(known, next(Stage::ALL[known]) as usize, Ordering::AcqRel, Ordering::Acquire)
        {
            known = current;
        }
    }

    fn stage(&self) -> Stage {
        Stage::ALL[self.stage.load(Ordering::Acquire)]
    }

    pub(crate) fn has_started(&self) -> bool {
        self.has_started.load(Ordering::Acquire)
    }

    pub(crate) fn has_synced(&self) -> bool {
        self.has_synced.load(Ordering::Acquire)
    }

    /// True once the informer was asked to stop on its own, without its factory.
    pub(crate) fn is_dismissed(&self) -> bool {
        matches!(self.stage(), Dismissed | StoppedAlone | DiedAndDismissed)
    }

    /// True once the driver has ended, for any reason.
    pub(crate) fn has_stopped(&self) -> bool {
        !matches!(self.stage(), Active | Stopping | Dismissed)
    }

    pub(crate) fn has_died(&self) -> bool {
        self.ending() == Some(Ending::Died)
    }

    /// Why the informer has ended or is about to. `None` while it runs. The first reason stays.
    pub(crate) fn ending(&self) -> Option<Ending> {
        match self.stage() {
            Active => None,
            Stopping | Dismissed | Stopped | StoppedAlone => Some(Ending::Requested),
            Died | DiedAndDismissed => Some(Ending::Died),
        }
    }

    /// The drop that has stopped the informer, if one has.
    pub(super) fn abandoned(&self) -> Option<Abandoned> {
        self.abandoned.get().copied()
    }

    /// When a stop was requested, or the driver died.
    pub(super) fn inactive_since(&self) -> Option<Time> {
        let since = self.inactive_since.load(Ordering::Relaxed);
        (since != u64::MAX).then(|| Time::from_nanos(since))
    }
}

#[cfg(all(test, not(shuttle)))]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[derive(Clone, Copy, Debug, PartialEq)]
    enum Step {
        Announce,
        Dismiss,
        EndDriver,
    }

    proptest! {
        #[test]
        fn first_step_decides_the_ending_and_no_step_is_forgotten(
            steps in prop::collection::vec(prop::sample::select(&[Step::Announce, Step::Dismiss, Step::EndDriver]), 0..6)
        ) {
            let lifecycle = Lifecycle::new();
            for (nanos, step) in (1..).zip(&steps) {
                let now = Time::from_nanos(nanos);
                match step {
                    Step::Announce => lifecycle.announce_stop(now),
                    Step::Dismiss => lifecycle.dismiss(now),
                    Step::EndDriver => lifecycle.end_driver(now),
                }
            }
            let ending = steps.first().map(|step| if *step == Step::EndDriver { Ending::Died } else { Ending::Requested });
            prop_assert_eq!(lifecycle.ending(), ending);
            prop_assert_eq!(lifecycle.inactive_since(), ending.map(|_| Time::from_nanos(1)));
            prop_assert_eq!(lifecycle.is_dismissed(), steps.contains(&Step::Dismiss));
            prop_assert_eq!(lifecycle.has_stopped(), steps.contains(&Step::EndDriver));
        }
    }
}
