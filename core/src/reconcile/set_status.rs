//! [`SetStatus`]: one call of `set_status`.
//!
//! Under a `Reconciler`, the arguments join the report, which is written at once without `Ready`. In the older form,
//! they are the whole write, together with `observedGeneration`.

use super::caches::Cached;
use super::failure::Failure;
use super::machine::{Machine, Outcome, Procedure};
use super::report::WriteReport;
use super::status::WriteStatus;
use crate::object::Condition;
use crate::operator::rollout::HELD;
use crate::operator::status::StatusUpdate;
use alloc::boxed::Box;
use alloc::vec::Vec;
use core::mem;
use core::task::ready;

/// The result is true if the status has changed.
pub struct SetStatus<'a>(State<'a>);

enum State<'a> {
    /// Under a `Reconciler`.
    Reporting(Box<WriteReport<'a>>),
    /// In the older form, where no other step may come to read the schema of a skipped child.
    ReadingSchemas(StatusUpdate, &'a dyn Cached),
    /// In the older form.
    Writing(Option<WriteStatus>),
}

impl<'a> SetStatus<'a> {
    /// Starts a call. `update` has its fields and `conditions`.
    pub fn start(
        machine: &mut Machine<'_>,
        cached: &'a dyn Cached,
        mut update: StatusUpdate,
        conditions: Vec<Condition>,
    ) -> Result<Self, Failure> {
        if !machine.rules.form.is_reconciler() {
            // Without `Ready`, the generation would say that a held edit was acted on.
            let is_held = machine.run.turn.obstacle().is_some_and(|why| why.reason() == HELD);
            update.writes_generation = machine.rules.writes_generation && !is_held;
            let state = State::ReadingSchemas(update, cached);
            return Ok(SetStatus(machine.read_schemas(|_, kind| kind.is_schema_wanted(), state)));
        }
        let stored = cached.to_json()?;
        machine.run.report(Some(machine.caches), |report| {
            report.state(&stored["status"], &update);
            for condition in conditions {
                report.add_condition(condition);
            }
            Ok(SetStatus(State::Reporting(WriteReport::new(cached, report.clone(), None))))
        })
    }
}

impl Procedure for SetStatus<'_> {
    type Output = bool;
    const IS_ESSENTIAL: bool = false;

    fn advance(&mut self, machine: &mut Machine<'_>) -> Outcome<bool> {
        loop {
            self.0 = match &mut self.0 {
                State::Reporting(write) => return write.advance(machine),
                State::ReadingSchemas(update, cached) => {
                    ready!(machine.completion())?;
                    State::Writing(WriteStatus::start(machine, mem::take(update), *cached)?)
                }
                State::Writing(write) => return write.advance(machine).map_ok(|written| written.has_changed),
            };
        }
    }
}
