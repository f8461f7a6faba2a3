//! [`Explorer`]: finds controller bugs by checking what must hold without faults, and then comparing runs that have one fault each.

mod agreement;
mod baseline;
mod causes;
mod check;
mod deletes;
mod dependence;
mod difference;
mod family;
mod fresh;
mod history;
mod inputs;
mod intent;
mod invariant;
mod journal;
mod leftover;
mod missed;
mod order;
mod plan;
mod play;
mod random;
mod replica;
mod report;
mod restart;
mod rollback;
mod rules;
mod run;
mod search;
mod times;
mod view;
mod warnings;

pub use invariant::Objects;
pub use report::{Finding, Report};

use crate::cluster::{Cluster, is_real_wanted};
use crate::error::{BoxError, Error};
use crate::operator::install_definitions;
use informer_runtime::__private::{AnyManager, AnyOperator};
use informer_runtime::informers::factory::any_factory::AnyFactory;
use invariant::Invariant;
use plan::Plan;
use replica::Replica;
use rules::Rules;
use run::Workload;
use search::Search;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

/// Checks that a controller's results follow from its inputs, and then runs it once for each point at which a fault can happen.
///
/// **Experimental:** its checks, findings and fault ids may change between releases.
///
/// Without any fault, a restart must change nothing, equal inputs must give equal children, the state after each step must be
/// the one that its inputs give afresh, and the server must send no warning. The faults are a failed read or write, a
/// conflict, a lost response, a crash, a stale cache, and changes that the controller never sees. They must not change the
/// result or delete anything else. The method follows Sieve (OSDI 2022).
///
/// `F` is the `Factory` of any runtime. The calling thread blocks, so on tokio enter a multi-threaded runtime first.
///
/// # Checks without faults
///
/// These run after each step, where step 0 is the start. Any finding but a warning or a status loop ends the exploration.
///
/// | Id | What must hold | Typical bug |
/// |---|---|---|
/// | `clean` | Nothing panics, the writes end (`max_writes`), and no key fails after the last step or until it is deleted. `.expect_failure("default/invalid")` allows keys. | a write that triggers itself |
/// | `restart/STEP` | A restart or one more reconcile changes nothing. A requeue of up to 200 s counts as polling; a longer one does not hide a missed change. | an untracked read, a missing `owns`, a time in a child, two parents that write one object |
/// | `repeat/STEP` | The runs agree on which objects exist, on deletes, and on the order of a child's lists. | a list from a `HashMap` |
/// | `history/STEP` | The state is the one that the test's objects and edits give when created afresh. No child is deleted because a named input is late, and the last deletion ends. | a leftover child, a condition that is never cleared |
/// | `warning/STEP` | The server sends no warning. | a status field that the CRD prunes |
/// | `status-loop/STEP` | No status keeps running its reconciler, unless a part of it is [ignored](Self::ignore). | the current time in a status |
///
/// A difference from the fresh state is a finding if the value was right for earlier inputs and stayed, or was lost. It is intended
/// for:
///
/// - a child that is kept, skipped, create-only, run once or has released fields, and what may follow from it; in hand-written
///   code, for claims, volumes, Namespaces, Jobs and ControllerRevisions;
/// - the children of a reconcile that fails, waits or pauses, if others of its controller complete;
/// - in a controller that never prunes, the children of a parent that seems to wait: an object that it reads has gone missing, it
///   has begun to poll, it has a field like `paused`, or its spec gives no child afresh;
/// - whatever waits for a workload to become ready, except `Ready`, `Available` and `status.ready`.
///
/// A panic of the fresh run is only listed in `report.masked`, because that run may have a state that cannot exist.
///
/// # Faults
///
/// | Id | Fault |
/// |---|---|
/// | `rejected/STEP/N` | the step's Nth write, without Events and Leases, gets status 500 |
/// | `lost-response/STEP/N` | that write is applied, and its response is lost |
/// | `crash/STEP/N`, `long-crash/STEP/N` | the controller stops after that write, and starts at once or after the next step |
/// | `crash-before/STEP/N` | it restarts just before that write; tried if there is an invariant |
/// | `conflict/STEP/N` | another client changes the object before the Nth write with a version precondition, which gets 409 |
/// | `failed-read/STEP/N` | the Nth get or list, in the step or after a restart then, gets 500 |
/// | `lag/STEP/RESOURCE` | one cache stops advancing until the controller is idle |
/// | `stale/STEP/RESOURCE/N` | the controller restarts with one cache N changes behind; not for a manager that waits for fresh caches |
/// | `failover/STEP/RESOURCE/N` | with leader election, a standby with such a cache takes over instead |
/// | `missed/FIRST/LAST`, `down/FIRST/LAST` | the watches miss one or two steps, or the controller is not running |
///
/// A crash refuses the controller's requests, but lets a running reconcile end. Its error handling and destructors can
/// therefore clean up state outside the cluster, which a killed process would leak.
///
/// A run with a fault is a finding if, compared with the runs without:
///
/// - an object, a failing key or the number of deletes differs; a fault that hides inputs may change what depends on history;
/// - a random value was overwritten, was not renewed or no longer equals its copy, or a time in a spec was not renewed;
/// - a field went back to an earlier value, as in v1, v2, **v1**, v2, unless it is a condition, also does that without faults, or
///   may reflect a failed request or a cache that is behind. With `Explorer::new`, that includes a restart with a stale cache,
///   which only a manager prevents;
/// - with `.report_transient_objects()`, an extra object existed for a moment.
///
/// In every comparison, a field with an empty object or list equals a missing one. An empty object in a list counts.
///
/// Runs with one cause are one finding, which quotes no value of a Secret. `report.inapplicable` lists the faults that did not
/// happen, or whose steps need the controller to have acted in between.
///
/// # Invariants and external state
///
/// Only your invariants see state outside the cluster, such as buckets. To check it:
///
/// 1. Write a fake of the external system. Keep it outside the operator, so that it survives a simulated crash.
/// 2. Clear the fake in `.before_each_run(..)`.
/// 3. Add a rule with `.invariant(name, check)`, such as "each bucket has a parent".
///
/// The rule must hold after every write. The server waits while `check` runs, so `check` sees the objects and your fake
/// at the same instant.
#[must_use = "call `run`"]
pub struct Explorer<F> {
    workload: Workload<F>,
    rules: Rules,
}

impl<F: AnyFactory> Explorer<F> {
    /// `start` sets up the controllers on a new factory. It is called for every run and restart, and must create all
    /// in-memory state afresh. Its result is kept until the controllers have stopped.
    pub fn new<R: 'static>(start: impl Fn(&F) -> Result<R, BoxError> + 'static) -> Self {
        Explorer::starting(Box::new(move |factory, timeout| Replica::plain(factory, &start, timeout)))
    }

    /// Explores a `Manager` of any runtime. `build` creates it from the `Client`, and sets up its controllers. It is called
    /// for every replica and restart, and the explorer calls `run`.
    ///
    /// With leader election, a standby whose cache lags takes over after each step. The explorer replaces the Lease's
    /// durations and the manager's timeouts, and turns off its signal handling. Sharded controllers are not supported.
    pub fn manager<C, M>(build: impl Fn(C) -> Result<M, BoxError> + 'static) -> Self
    where
        M: AnyManager<Client = C, Factory = F>,
    {
        Explorer::starting(Box::new(move |host, timeout| Replica::managed(host, &build, timeout)))
    }

    /// Explores an `Operator` of any runtime, with its CRDs, as [`manager`](Self::manager) does. A sharded controller runs whole.
    pub fn operator<O, M>(operator: &O) -> Self
    where
        O: AnyOperator<Manager = M>,
        M: AnyManager<Factory = F>,
    {
        let mut operator = operator.clone();
        operator.program().ignores_shards = true;
        let program = operator.program().clone();
        let mut explorer = Explorer::manager(move |client| Ok(operator.build(client)?));
        explorer.workload.fixtures.push(Box::new(move |cluster| install_definitions(cluster, program.definitions())));
        explorer
    }

    fn starting(start: run::Start<F>) -> Self {
        Explorer { workload: Workload::new(start), rules: Rules::default() }
    }

    /// Adds CRDs and objects that are [applied](Cluster::apply) before the controller starts.
    pub fn manifest(mut self, yaml: impl Into<String>) -> Self {
        let yaml = yaml.into();
        self.workload.fixtures.push(Box::new(move |cluster| cluster.apply(&yaml)));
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

    /// Adds a rule that must hold after every write of any author, and whenever the controller is idle. An error or a
    /// panic of `check` is a finding, and its text is shown. An [`Error`] of this crate ends the exploration instead.
    ///
    /// `check` runs before any client learns of the write, so it can compare the objects with state outside the cluster.
    /// It must not use a client, nor a lock that the controller or a step holds during an API call.
    pub fn invariant(
        mut self,
        name: &str,
        check: impl Fn(&Objects) -> Result<(), BoxError> + Send + Sync + 'static,
    ) -> Self {
        self.workload.invariants.push(Invariant { name: name.into(), check: Arc::new(check) });
        self
    }

    /// Calls `reset` before each run, but not when the controller restarts within a run. Use it to clear state outside
    /// the cluster, such as a fake cloud. Runs do not overlap, and no controller is running at that time.
    pub fn before_each_run(mut self, reset: impl Fn() + 'static) -> Self {
        self.workload.resets.push(Box::new(reset));
        self
    }

    /// Lets the keys that start with `key` fail, give up or panic, which is otherwise a finding. Write `namespace/name`,
    /// a name in the namespace `default`, or a [name with its resource](Finding::object).
    pub fn expect_failure(mut self, key: &str) -> Self {
        self.rules.expected_failures.push(key.into());
        self
    }

    /// Does not compare the fields whose path starts with `field` in the objects whose [name](Finding::object) starts
    /// with `object`, as in `ignore("widgets", "status.attempts")`. An empty `field` ignores the objects altogether.
    pub fn ignore(mut self, object: &str, field: &str) -> Self {
        self.rules.ignored.push((object.into(), field.into()));
        self
    }

    /// Leaves out the fault or check with this [id](Finding::id), or all below it, as in `stale`, `crash/2` or `history`.
    /// A `long-crash` is also left out with the `crash` or the `down` that it consists of.
    pub fn skip(mut self, id: &str) -> Self {
        self.rules.skipped.push(format!("{id}/"));
        self
    }

    /// Also reports extra objects that are created and deleted again within one step. Most controllers that read from a
    /// cache make some; they matter if creating one has an effect, as with a Job.
    pub fn report_transient_objects(mut self) -> Self {
        self.rules.transient = true;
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

    /// Runs the checks that need no fault and, if they find nothing but warnings and status loops, tries every fault.
    ///
    /// # Errors
    ///
    /// If the workload cannot be run, if it causes no reconcile, if a [skipped](Self::skip) id names no kind of fault or
    /// check, on a timeout, or if `INFORMER_TEST_SERVER` is `real`.
    pub fn run(&self) -> Result<Report, Error> {
        let is_known =
            |id: &str| plan::KINDS.iter().chain(&plan::CHECKS).any(|kind| id.split('/').next() == Some(kind));
        if let Some(id) = self.rules.skipped.iter().find(|id| !is_known(id)) {
            let what = format!("cannot skip {:?}", id.trim_end_matches('/'));
            let [kinds, checks] = [&plan::KINDS[..], &plan::CHECKS].map(|names| names.join(", "));
            return Err(Error::setup(
                what,
                format_args!("the kinds of fault are {kinds}, and the checks are {checks}"),
            ));
        }
        require_simulator()?;
        let is_wanted = |plan: &Plan| !plan.with_parts().iter().any(|it| self.rules.skips(&it.to_string()));
        let has_invariants = !self.workload.invariants.is_empty();
        Search::run(&self.workload, &self.rules, |baseline| {
            baseline.plans(has_invariants).into_iter().filter(is_wanted).collect()
        })
    }

    /// Runs the checks that need no fault, and then tries only the fault with this [id](Finding::id). It happens at the same
    /// point of the workload; the scheduling of threads is not replayed.
    ///
    /// If the fault does not happen, as when the step has fewer writes, the report is clean and lists the id in
    /// [`Report::inapplicable`]. So assert that [`Report::runs`] is 1.
    ///
    /// # Errors
    ///
    /// As [`run`](Self::run), and if `id` is not valid for this workload.
    pub fn replay(&self, id: &str) -> Result<Report, Error> {
        let plan = Plan::parse(id).filter(|plan| plan.last < self.workload.steps.len());
        let plan = plan.ok_or_else(|| Error::Setup(format!("{id:?} is not the id of a fault in this workload")))?;
        require_simulator()?;
        Search::run(&self.workload, &self.rules, |_| vec![plan])
    }
}

fn require_simulator() -> Result<(), Error> {
    if is_real_wanted()? {
        let cause = "it needs the simulator's stale caches, history and garbage collection; skip this test";
        return Err(Error::setup("exploration cannot run with INFORMER_TEST_SERVER=real", cause));
    }
    Ok(())
}

impl<F> fmt::Debug for Explorer<F> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let steps: Vec<&String> = self.workload.steps.iter().map(|(name, _)| name).collect();
        f.debug_struct("Explorer").field("steps", &steps).finish_non_exhaustive()
    }
}
