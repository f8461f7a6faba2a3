//! [`Cluster::check`]: the explorer's checks that need no fault, for a test on a plain cluster.

use super::difference::Difference;
use super::plan::Plan;
use super::replica::{self, Replica};
use super::report::{Finding, Report};
use super::restart::{self, Repetition};
use super::rules::Rules;
use super::run::{Step, Workload};
use super::search::Search;
use super::warnings;
use crate::cluster::Cluster;
use crate::error::{BoxError, Error};
use crate::script::{Change, MAX_CHANGES};
use informer_core::controller::Verdict;
use informer_runtime::__private::last_reconciles;
use informer_runtime::testing::AnyFactory;

impl Cluster {
    /// Runs the checks of the [`Explorer`](crate::Explorer) that need no fault. Call it at the end of a test.
    ///
    /// Like the explorer, it is experimental.
    ///
    /// It waits until the controllers of `factory` are idle, and stops them. `start` sets them up again on a new factory,
    /// as for [`Explorer::new`](crate::Explorer::new). The report has a finding if:
    ///
    /// - a restart changes an object, because the controller had missed a change or does not derive it from its inputs;
    /// - the state differs from the one that the same inputs give afresh, as when a child is never pruned;
    /// - the server has sent a warning to a client, as for a field that the CRD prunes.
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
        self.wait_idle(factory)?;
        replica::stop(factory.core(), self.timeout)?;
        let mut workload = Workload::new(Box::new(move |factory, timeout| Replica::plain(factory, &start, timeout)));
        workload.timeout = self.timeout;
        workload.max_writes = self.max_writes;

        let restarted = self.restart_in_place(&workload)?.judge(|_| false);
        let mut report = self.repeat_on_simulators(workload)?;
        let warned = self.take_warnings().into_iter().map(|warning| ("warning", warnings::difference(&warning)));
        for (id, difference) in restarted.map(|it| ("restart", it)).into_iter().chain(warned) {
            let Difference { field_ref: (object, _), how, cause, .. } = difference;
            report.add(Finding::new(id.into(), Plan::CLEAN.describe(|_| ""), cause.unwrap_or_default(), object, how));
        }
        Ok(report)
    }

    fn restart_in_place<F: AnyFactory>(&self, workload: &Workload<F>) -> Result<Repetition, Error> {
        let mut is_periodic = false;
        let snapshots = restart::observe(self.snapshot()?, 1, || {
            let replica = (workload.start)(self.factory()?, self.timeout)?;
            let idle = self.wait(replica.core(), || false);
            is_periodic |=
                last_reconciles(replica.core()).iter().any(|it| matches!(it.verdict, Verdict::RequeueAfter(_)));
            replica.stop()?;
            idle.and_then(|_| self.snapshot())
        })?;
        Ok(Repetition { trigger: "a restart", snapshots, suspect: None, is_periodic })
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
        // The test sees failures in the results of its waits, and the warnings are those of its own server.
        let rules = Rules {
            expected_failures: vec![String::new()],
            skipped: vec!["warning/".into()],
            restarts_thoroughly: true,
            ..Rules::default()
        };
        match Search::run(&workload, &rules, |_| Vec::new()) {
            Err(Error::Setup(why)) => Ok(not_repeated(why)),
            result => result,
        }
    }
}

fn as_step(changes: Vec<Change>) -> Step {
    Box::new(move |cluster| changes.iter().try_for_each(|change| change.repeat(cluster)))
}
