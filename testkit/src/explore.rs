//! [`Explorer`]: finds controller bugs by comparing runs that have one fault each with runs that have none.

mod baseline;
mod plan;
mod run;

use crate::cluster::{Cluster, DEFAULT_TIMEOUT};
use crate::error::{BoxError, Error};
use baseline::Baseline;
use informer_core::Escaped;
use informer_runtime::testing::AnyFactory;
use plan::Plan;
use run::{Run, Stop, Workload};
use std::fmt;
use std::time::Duration;

/// Runs without a fault. Fields that differ between them, such as random passwords, are not compared.
const CLEAN_RUNS: u64 = 3;

/// Runs a controller through a workload once for each point at which a fault can happen.
///
/// The faults are a lost response, a crash after a write, a lagging cache, a restart with a stale cache, and changes that
/// the controller never sees. After each step the objects must equal those of a run without faults, and no object may
/// have been deleted that such a run keeps. The method follows Sieve (OSDI 2022).
///
/// `F` is the `Factory` of any runtime. The calling thread blocks, so on tokio enter a multi-threaded runtime first.
#[must_use = "call `run`"]
pub struct Explorer<F> {
    workload: Workload<F>,
    ignored: Vec<(String, String)>,
    skipped: Vec<String>,
    transient: bool,
}

/// A run whose result differs from the runs without faults.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Finding {
    /// Identifies the fault for [`Explorer::replay`], as in `crash/2/1`.
    pub id: String,
    /// The fault in words.
    pub fault: String,
    /// The first object that differs, as in `configmaps default/web`.
    pub object: String,
    /// How it differs. The values in a Secret are left out.
    pub difference: String,
}

/// The result of an exploration.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
#[must_use = "check the findings"]
pub struct Report {
    /// One for each run that differed.
    pub findings: Vec<Finding>,
    /// How many runs with a fault were compared.
    pub runs: usize,
    /// The ids of faults that could not happen: the write did not occur, or a step needs the controller to have acted.
    pub inapplicable: Vec<String>,
}

impl<F: AnyFactory> Explorer<F> {
    /// `start` sets up the controllers on a new factory. It is called for every run and restart, and must create all
    /// in-memory state afresh. Its result is kept until the controllers have stopped.
    pub fn new<R: 'static>(start: impl Fn(&F) -> Result<R, BoxError> + 'static) -> Self {
        let workload = Workload {
            start: Box::new(move |factory| Ok(Box::new(start(factory)?))),
            manifests: Vec::new(),
            steps: vec![("start".into(), Box::new(|_| Ok(())))],
            timeout: DEFAULT_TIMEOUT,
            max_writes: 300,
        };
        Explorer { workload, ignored: Vec::new(), skipped: Vec::new(), transient: false }
    }

    /// Adds CRDs and objects that are [applied](Cluster::apply) before the controller starts.
    pub fn manifest(mut self, yaml: impl Into<String>) -> Self {
        self.workload.manifests.push(yaml.into());
        self
    }

    /// Adds a step to the workload. Steps count from 1, and the controller becomes idle after each.
    ///
    /// Some runs hide the previous step from the controller. A step that needs the controller to have acted should
    /// return an error then, and not panic.
    pub fn step(mut self, name: &str, change: impl Fn(&Cluster) -> Result<(), Error> + 'static) -> Self {
        self.workload.steps.push((name.into(), Box::new(change)));
        self
    }

    /// Does not compare the fields whose path starts with `field` in the objects whose [name](Finding::object) starts
    /// with `object`, as in `ignore("widgets", "status.attempts")`. An empty `field` ignores the objects altogether.
    pub fn ignore(mut self, object: &str, field: &str) -> Self {
        self.ignored.push((object.into(), field.into()));
        self
    }

    /// Leaves out the fault with this [id](Finding::id), or all below it, as in `stale` or `crash/2`.
    pub fn skip(mut self, id: &str) -> Self {
        self.skipped.push(format!("{id}/"));
        self
    }

    /// Also reports extra objects that are created and deleted again within one step. Most controllers that read from a
    /// cache make some; they matter if creating one has an effect, as with a Job.
    pub fn report_transient_objects(mut self) -> Self {
        self.transient = true;
        self
    }

    /// Sets after how many writes in one step the controller counts as never settling. The default is 300.
    pub fn max_writes(mut self, writes: usize) -> Self {
        self.workload.max_writes = writes;
        self
    }

    /// Sets how long each wait for the controller may take. The default is 2 minutes. A timeout is never a finding.
    pub fn timeout(mut self, timeout: Duration) -> Self {
        self.workload.timeout = timeout;
        self
    }

    /// Tries every fault.
    ///
    /// # Errors
    ///
    /// If the workload cannot be run, if it creates different objects from run to run without any fault, or on a timeout.
    pub fn run(&self) -> Result<Report, Error> {
        let is_wanted = |plan: &Plan| !self.skipped.iter().any(|id| format!("{plan}/").starts_with(id));
        self.explore(|baseline| baseline.plans().into_iter().filter(is_wanted).collect())
    }

    /// Tries only the fault with this [id](Finding::id). It happens at the same point of the workload; the scheduling
    /// of threads is not replayed.
    ///
    /// # Errors
    ///
    /// As [`run`](Self::run), and if `id` is not valid for this workload.
    pub fn replay(&self, id: &str) -> Result<Report, Error> {
        let plan = Plan::parse(id).filter(|plan| plan.last < self.workload.steps.len());
        let plan = plan.ok_or_else(|| Error::Setup(format!("{id:?} is not the id of a fault in this workload")))?;
        self.explore(|_| vec![plan])
    }

    fn explore(&self, plans: impl FnOnce(&Baseline<'_>) -> Vec<Plan>) -> Result<Report, Error> {
        let (mut report, mut clean) = (Report::default(), Vec::new());
        for seed in 0..CLEAN_RUNS {
            let mut steps = Vec::new();
            let result = Run::new(&self.workload, seed)?.play(&Plan::CLEAN, |_, outcome| {
                steps.push(outcome);
                Ok(())
            });
            if let Err(stop) = result {
                self.record(&Plan::CLEAN, stop, &mut report)?;
                return Ok(report);
            }
            clean.push(steps);
        }
        let baseline = Baseline::learn(clean, &self.ignored, self.transient)?;
        for plan in plans(&baseline) {
            let result = Run::new(&self.workload, 0)?.play(&plan, |steps, outcome| {
                let name = &self.workload.steps[*steps.end()].0;
                let Some((object, how)) = baseline.compare(steps, &outcome) else { return Ok(()) };
                Err(Stop::Differs { object, how: format!("after {name:?}, {how}") })
            });
            report.runs += usize::from(!matches!(result, Err(Stop::Inapplicable)));
            result.or_else(|stop| self.record(&plan, stop, &mut report))?;
        }
        Ok(report)
    }

    fn record(&self, plan: &Plan, stop: Stop, report: &mut Report) -> Result<(), Error> {
        let (object, difference) = match stop {
            Stop::Differs { object, how } => (object, how),
            Stop::Failed(Error::NeverSettles { object, .. }) => {
                (object, format!("it is still being written after {} writes in one step", self.workload.max_writes))
            }
            Stop::Failed(Error::Setup(text)) => return Err(Error::Setup(format!("run {plan}: {text}"))),
            Stop::Failed(Error::Timeout(text)) => return Err(Error::Timeout(format!("run {plan}: {text}"))),
            Stop::Inapplicable => {
                report.inapplicable.push(plan.to_string());
                return Ok(());
            }
        };
        let fault = plan.describe(|step| &self.workload.steps[step].0);
        report.findings.push(Finding { id: plan.to_string(), fault, object, difference });
        Ok(())
    }
}

impl<F> fmt::Debug for Explorer<F> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let steps: Vec<&String> = self.workload.steps.iter().map(|(name, _)| name).collect();
        f.debug_struct("Explorer").field("steps", &steps).finish_non_exhaustive()
    }
}

impl Report {
    /// Panics with all findings, if there are any.
    #[track_caller]
    pub fn assert_clean(&self) {
        assert!(self.findings.is_empty(), "{self}");
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "findings: {}, runs with a fault: {}", self.findings.len(), self.runs)?;
        self.findings.iter().try_for_each(|finding| write!(f, "\n{finding}"))
    }
}

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "[{}] {}\n    {}: {}", self.id, self.fault, Escaped(&self.object), Escaped(&self.difference))
    }
}
