//! The requests of a plan: each write becomes a read and a dry run, and their difference is recorded.

mod dry_run;
mod hook;
mod log;
mod planned_write;

pub(crate) use dry_run::REVIEW_GROUPS;
pub(crate) use log::{PlanEntry, PlanLog};
