//! The parts of a controller that need no IO: filtering events, mapping them to keys, and scheduling reconciles.
//!
//! ```text
//! notification ─► predicate ─► mapper ─► queue ─► run ─► your reconcile ─► verdict ─► queue
//!                 passes?      keys      order,   one per key              forget, retry,
//!                                        delays   at a time                requeue
//! ```
//!
//! - A [`Predicate`] selects the notifications that matter: [`generation_changed`], [`resource_version_changed`], a
//!   closure, or a combination.
//! - A [`Mapper`] returns the keys to reconcile: the object [`itself`], its owners ([`controller_of`], [`owners_of`]),
//!   or keys [`mapped`] by a function.
//! - A reconcile returns an [`Outcome`] or a [`ReconcileError`].
//! - The [`Controller`] decides which key runs when. An adapter runs your code and reports a [`Verdict`].
//! - A run that exceeds its deadline is cancelled, or reported as [`Overdue`] if it cannot be.
//!
//! A complete controller, driven manually in virtual time:
//!
//! ```
//! use informer_core::controller::{
//!     Controller, ControllerConfig, Keys, Mapper, Outcome, Predicate, ReconcileError, Verdict, generation_changed,
//!     itself,
//! };
//! use informer_core::listener::{Cause, Notification};
//! use informer_core::object::{DynamicObject, Key, Obj, Object, Resource, Uid, Version};
//! use informer_core::time::{Duration, Time};
//!
//! let widgets = Resource::namespaced("example.com", "v1", "widgets", "Widget");
//! let widget = |name: &str, version: &str, generation: u32| {
//!     let json = format!(r#"{{"metadata": {{"name": "{name}", "namespace": "ns", "generation": {generation}}}}}"#);
//!     let value = DynamicObject::decode(json.as_bytes(), &widgets).unwrap();
//!     Obj::new(Key::new("ns", name), Uid::new(name), Version::new(version), value)
//! };
//!
//! // The cloud is down the first time.
//! let mut calls = 0;
//! let mut reconcile = |key: &Key| -> Result<Outcome, ReconcileError> {
//!     calls += 1;
//!     if calls == 1 {
//!         return Err(ReconcileError::retry("cloud API timed out"));
//!     }
//!     key.name().parse::<Key>()?; // `?` accepts any error, and the key is retried
//!     Ok(Outcome::requeue_after(Duration::from_secs(60)))
//! };
//!
//! let predicate = generation_changed();
//! let mapper = itself();
//! let mut controller = Controller::new(ControllerConfig::new(42));
//! let mut now = Time::ZERO;
//! let mut log = Vec::new();
//!
//! let old = widget("a", "1", 1);
//! for event in [
//!     Notification::Added { object: old.clone(), initial: true, cause: Cause::List },
//!     Notification::Updated { old, new: widget("a", "2", 1), cause: Cause::Watch }, // only its status
//! ] {
//!     if predicate.passes(&event) {
//!         let mut keys = Keys::default();
//!         mapper.map(&event, &mut keys);
//!         for key in keys {
//!             controller.enqueue(now, key);
//!         }
//!     }
//! }
//! assert!(controller.next(now).is_none()); // the caches are not synced yet
//! controller.open();
//!
//! while log.len() < 2 {
//!     while let Some(run) = controller.next(now) {
//!         let verdict = Verdict::from(reconcile(run.key()));
//!         log.push(controller.finished(now, run, verdict).to_string());
//!     }
//!     now = controller.next_deadline().unwrap().at; // a driver would sleep until then
//! }
//! assert_eq!(
//!     log,
//!     [
//!         "ns/a: attempt 1 failed: cloud API timed out; retrying in 5ms",
//!         "ns/a: attempt 2 done; again in 60s",
//!     ]
//! );
//!
//! controller.stop();
//! assert!(controller.is_stopped() && controller.next_deadline().is_none());
//! ```

pub(crate) mod acked;
mod config;
pub(crate) mod dispatch;
mod finished;
pub(crate) mod outcome;
mod overdue;
mod predicate;
mod source;

pub use config::ControllerConfig;
pub use dispatch::{Controller, Run};
pub use finished::{Counts, Finished};
pub use outcome::{Outcome, ReconcileError, Verdict};
pub use overdue::Overdue;
pub use predicate::{
    And, Any, GenerationChanged, LabelsMatch, MetadataChanged, Not, Or, Predicate, ResourceVersionChanged, Vote, When,
    annotations_changed, any, finalizers_changed, generation_changed, labels_changed, labels_match,
    resource_version_changed, when,
};
pub use source::{Itself, Keys, Mapped, Mapper, OwnerOf, OwnerScopeError, controller_of, itself, mapped, owners_of};
