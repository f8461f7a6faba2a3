//! [`Cluster::check`]: the explorer's checks that need no fault, for a test on a plain cluster.

use super::difference::Difference;
use super::plan::Plan;
use super::replica::{self, Replica};
use super::report::{Finding, Report};
use super::restart::{self, Repetition};
use super::rules::{PANIC_CAUSE, Rules, object_id, panic_object_id};
use super::run::{Step, Workload};
use super::search::Search;
use super::warnings;
use crate::cluster::Cluster;
use crate::error::{BoxError, Error};
use crate::idle::Idle;
use crate::panics::Panic;
use crate::script::{Change, MAX_CHANGES};
use informer_core::controller::Verdict;
use informer_runtime::__private::last_reconciles;
use informer_runtime::informers::factory::FactoryCore;
use informer_runtime::informers::factory::any_factory::AnyFactory;
use std::collections::BTreeSet;
use std::time::{Duration, Instant};

const FAILURE_CAUSE: &str = "the controller had missed a change, or relies on what it keeps in memory";

/// How long a key may fail after the restart, as while the program connects to something. A wait skips the backoff.
const STARTUP_TIME: Duration = Duration::from_secs(2);

const BETWEEN_RETRIES: Duration = Duration::from_millis(200);

impl Cluster {
    /// Runs the checks of the [`Explorer`](crate::Explorer) that need no fault. Call it at the end of a test.
    ///
    /// Like the explorer, it is experimental.
    ///
    /// It waits until the controllers of `factory` are idle, and stops them. `start` sets them up again on a new factory,
    /// as for [`Explorer::new`](crate::Explorer::new). The report has a finding if:
    ///
    /// - the controller has panicked since the test's last wait, or panics after the restart;
    /// - a key still fails 2 s after the restart;
    /// - a restart changes an object, because the controller had missed a change or does not derive it from its inputs;
    /// - the state differs from the one that the same inputs give afresh, as when a child is never pruned;
    /// - the server has sent a warning to a client, as for a field that the CRD prunes.
    ///
    /// Panics and failures are only [masked](Report::masked) if a key fails before the restart or a fault rule is active.
    ///
    /// The restarts and warnings are those of this cluster, simulated or real. For the rest, the test's calls of
    /// [`apply`](Self::apply), [`patch`](Self::patch) and [`delete`](Self::delete) are repeated on new simulators, with each
    /// wait as an idle point. So `start` must use the client of the factory that it receives. If the calls cannot be
    /// repeated, [`Report::inapplicable`] has `history`.
    ///
    /// The calling thread blocks, so on tokio it needs a multi-threaded runtime.
    ///
    /// # Errors
    ///
    /// As [`wait_idle`](Self::wait_idle), and if `start` fails or starts no controller.
    pub fn check<F: AnyFactory, R: 'static>(
        &self,
        factory: &F,
        start: impl Fn(&F) -> Result<R, BoxError> + 'static,
    ) -> Result<Report, Error> {
        let before = self.wait_idle(factory)?;
        let may_fail = !before.failing.is_empty() || self.has_active_faults();
        replica::stop(factory.core(), self.timeout)?;
        let mut workload = Workload::new(Box::new(move |factory, timeout| Replica::plain(factory, &start, timeout)));
        workload.timeout = self.timeout;
        workload.max_writes = self.max_writes;

        let (repetition, after) =
            self.restart_in_place(&workload, if may_fail { Duration::ZERO } else { STARTUP_TIME })?;
        let mut report = self.repeat_on_simulators(workload)?;
        let mut found = Vec::new();
        found.extend(before.panics.iter().map(|panic| ("clean", panic_difference(panic))));
        found.extend(after.panics.iter().map(|panic| ("restart", panic_difference(panic))));
        for failing in &after.failing {
            let how = format!("its reconcile fails after a restart: {}", failing.message);
            found.push(("restart", Difference::new(&object_id(failing), how).because(FAILURE_CAUSE)));
        }
        if may_fail {
            // Each retry repeats its panic.
            let lines: BTreeSet<_> = found.drain(..).map(|(_, it)| format!("{}: {}", it.field_ref.0, it.how)).collect();
            report.masked.extend(lines);
        }
        found.extend(repetition.judge(|_| false).map(|difference| ("restart", difference)));
        found.extend(self.take_warnings().iter().map(|warning| ("warning", warnings::difference(warning))));
        for (id, Difference { field_ref: (object, _), how, cause, .. }) in found {
            report.add(Finding::new(id.into(), Plan::CLEAN.describe(|_| ""), cause.unwrap_or_default(), object, how));
        }
        Ok(report)
    }

    /// Also returns the panics of all restarts, and the keys that fail after the last one.
    fn restart_in_place<F: AnyFactory>(
        &self,
        workload: &Workload<F>,
        startup_time: Duration,
    ) -> Result<(Repetition, Idle), Error> {
        let mut is_periodic = false;
        let mut after = Idle::default();
        let snapshots = restart::observe(self.snapshot()?, 1, || {
            let replica = (workload.start)(self.factory()?, self.timeout)?;
            let idle = self.wait_for_recovery(replica.core(), startup_time);
            is_periodic |=
                last_reconciles(replica.core()).iter().any(|it| matches!(it.verdict, Verdict::RequeueAfter(_)));
            let late_panics = replica.stop()?;
            let idle = idle?;
            after.failing = idle.failing;
            after.panics.extend(idle.panics.into_iter().chain(late_panics));
            self.snapshot()
        })?;
        Ok((Repetition { trigger: "a restart", snapshots, suspect: None, is_periodic }, after))
    }

    /// Waits until idle, and again while a key fails, for up to `timeout`. Returns the panics of all those waits.
    fn wait_for_recovery(&self, factory: &FactoryCore, timeout: Duration) -> Result<Idle, Error> {
        let mut idle = self.wait(factory, || false)?;
        let since = Instant::now();
        while !idle.failing.is_empty() && since.elapsed() < timeout {
            std::thread::sleep(BETWEEN_RETRIES);
            let next = self.wait(factory, || false)?;
            idle.failing = next.failing;
            idle.panics.extend(next.panics);
        }
        Ok(idle)
    }

    fn repeat_on_simulators<F: AnyFactory>(&self, mut workload: Workload<F>) -> Result<Report, Error> {
        let not_repeated = |why: String| Report {
            inapplicable: vec!["history".into()],
            masked: vec![format!("the test's changes were not repeated: {why}")],
            ..Report::default()
        };
        let Some(steps) = self.script().steps() else {
            return Ok(not_repeated(format!("there are more than {MAX_CHANGES}")));
        };
        let mut steps = steps.into_iter();
        workload.fixtures.extend(steps.next().map(as_step));
        for changes in steps {
            let name = changes.iter().map(Change::to_string).collect::<Vec<_>>().join(", ");
            workload.steps.push((name, as_step(changes)));
        }
        // The simulators lack the test's other setup, so their failures, panics, warnings and status loops do not count.
        let rules = Rules {
            expected_failures: vec![String::new()],
            skipped: vec!["warning/".into(), "status-loop/".into()],
            restarts_thoroughly: true,
            ..Rules::default()
        };
        match Search::run(&workload, &rules, |_| Vec::new()) {
            Err(Error::Setup(why)) => Ok(not_repeated(why)),
            result => result,
        }
    }
}

fn panic_difference(panic: &Panic) -> Difference {
    Difference::new(&panic_object_id(panic), panic.to_string()).because(PANIC_CAUSE)
}

fn as_step(changes: Vec<Change>) -> Step {
    Box::new(move |cluster| changes.iter().try_for_each(|change| change.repeat(cluster)))
}
