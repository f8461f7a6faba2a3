//! The state machine of a reconcile: the reconciler's calls, responses and the time go in, and requests come out.
//!
//! ```text
//! Begin ─┬─► reconciler ─► ApplyChild, WriteReport, MayRollOut ─┬─► Conclude ─► Prune ─► Diagnose ─► Publish ─► verdict
//!        └─► cleanup ────► Prune (delete_children) ─────────────┘      └─► remove the finalizer
//! ```
//!
//! Some of the library's own timers, or all if the [`Policy`] allows it, start a [`FollowUp`] instead, which calls none
//! of the user's functions. Nor does the [`Sweep`] of a parent that is gone.
//!
//! The state has three lifetimes. [`ParentMemory`] lasts from one reconcile to the next, [`Reconcile`] lasts for one,
//! and each [`Procedure`] in the diagram lasts for one call. A [`Machine`] joins them for one step, which ends with a
//! [`Request`] or a result. Steps never overlap, but those of concurrent calls can alternate in any order.
//!
//! A controller that reconciles by key runs no procedure. Its [`Reconcile`] only records what it has read.

mod after_cleanup;
mod apply;
mod apply_errors;
mod begin;
mod caches;
mod calls;
mod child_call;
mod children;
mod claims;
mod cleanup;
mod cleanup_time;
mod conclude;
mod conclusion;
mod data_report;
mod diagnose;
mod failure;
mod follow_up;
mod home;
mod inputs;
mod installation;
mod io;
mod latest_parent;
mod machine;
mod may_roll_out;
mod memory;
mod misfit_warning;
#[cfg(test)]
mod model;
mod password_lifetime;
mod passwords;
mod prune;
mod publish;
mod readiness;
mod reads;
mod ready;
mod ready_facts;
mod recreate;
mod report;
mod restarts;
mod rollout;
mod rollout_candidate;
mod rollout_reports;
mod rules;
mod share;
mod shared_apply;
mod stalled;
mod state;
mod status;
mod status_change;
mod status_memory;
mod status_writers;
mod stuck_pod;
mod sweep;
mod task;
mod tracked_reads;
mod turn;
mod undecodable;
mod unhealthy;
mod unsaved;
mod unsaved_report;
mod volumes;
mod warnings;
mod writer;

pub use crate::installation::Installation;
pub use crate::pods::{EventTicket, EventTurns, PODS, Pace, Permit, SharedPace};
pub use crate::volumes::{CLAIMS, Claim, is_stateful_set};
pub use apply::ApplyChild;
pub use begin::{Begin, Begun, Function};
pub use caches::ClaimCache;
pub use caches::{Cached, Caches, ChildCache, ChildContent, ChildRef, ChildState, FleetCache, KeyAndObject, Unwanted};
pub use conclude::Conclude;
pub use failure::{DriverError, ErrorClass, Failure};
pub use follow_up::FollowUp;
pub use inputs::input_version;
pub use installation::is_of_other_installation;
pub use io::{ChildEffect, Limitation, Notice, Request, Response, decode_masked, dynamic};
pub use machine::{Machine, Procedure, Step, StepContext, Traffic};
pub use may_roll_out::MayRollOut;
pub use memory::{ChildRecord, ParentMemory};
pub use misfit_warning::WarnOfMisfit;
pub use prune::Prune;
pub use report::WriteReport;
use rollout::AskRollout;
pub use rules::{Policy, Rules};
pub use share::ShareFields;
pub use state::Reconcile;
pub use status_writers::{has_foreign_ready, has_own_status};
pub use sweep::Sweep;
pub use unhealthy::{FalseCondition, UnhealthyGroup, UnhealthyParents};
pub use writer::Writer;
