//! The second part of the demo: a plan, a broken release, its rollback, and a good release.
//! With `--late-crash`, a release that crashes late comes before the good one.

use super::App;
use super::cluster::{Cluster, IMAGE, Result, condition, wait_until};
use super::demo::{Demo, Replica, stop};
use super::workloads::{CRASHING_IMAGE, Health, Staged, Workloads};
use k8s_openapi::api::apps::v1::Deployment;
use serde_json::Value;
use std::collections::BTreeMap;

/// The trailing space is accepted in a Deployment, but not in its Pods.
const BROKEN_IMAGE: &str = "registry.k8s.io/pause:3.10 ";
/// As in `Release::new`.
const MAX_PARENTS: usize = 2;

/// Replaces `installed` with one release after another, and returns the replica of the last.
pub(super) fn run(cluster: &Cluster, demo: &Demo<'_>, installed: Replica) -> Result<Replica> {
    let mut fleet = Fleet { cluster, workloads: Workloads::detect(cluster, demo.is_simulated)?, staged: Staged::new() };
    let apps = cluster.list::<App>()?.len();
    fleet.reach(&[("Complete", "True", apps)], 0)?;
    let before = fleet.generations()?;

    let plan = demo.plan(Some(BROKEN_IMAGE))?;
    println!("every App is ready; the plan of a release that adds a sidecar:\n\n{plan}\n");
    if !plan.is_complete() || plan.restarts().len() != apps || fleet.generations()? != before {
        return Err("the plan should show a restart of every Deployment, and change none".into());
    }

    stop(installed)?;
    let broken = demo.start("broken-release", Some(BROKEN_IMAGE))?;
    let changed = apps.min(MAX_PARENTS);
    fleet.reach(&[("Progressing", "False", changed), ("Waiting", "True", apps - changed)], changed)?;
    println!(
        "deployed it with a wrong image: it stopped after {changed} Apps, and left {} as they were",
        apps - changed
    );

    stop(broken)?;
    let previous = demo.start("previous-release", None)?;
    fleet.reach(&[("Complete", "True", apps)], 0)?;
    let touched = fleet.changed_since(&before)?;
    if touched != changed {
        return Err(format!("the broken release and its rollback have changed {touched} Deployments").into());
    }
    println!("rolled back: those are ready again, and the Deployments of the others never changed");

    stop(previous)?;
    if demo.has_late_crash {
        crash_late(&mut fleet, demo, apps)?;
    }

    let corrected = demo.start("corrected-release", Some(IMAGE))?;
    fleet.follow_rollout(apps)?;
    fleet.reach(&[("Complete", "True", apps)], apps)?;
    let plan = demo.plan(Some(IMAGE))?;
    if plan.exit_code() != 0 {
        return Err(format!("the installed release still plans changes:\n{plan}").into());
    }
    println!(
        "deployed the corrected release, {MAX_PARENTS} Apps at a time: all have the sidecar, and its plan is now empty"
    );
    Ok(corrected)
}

/// Deploys a release whose Pods become ready and then fail. The first Apps crash while the next ones start.
fn crash_late(fleet: &mut Fleet<'_>, demo: &Demo<'_>, apps: usize) -> Result<()> {
    if matches!(fleet.workloads, Workloads::Run) {
        println!("skipped the release that crashes late: the demo cannot crash the Pods of a cluster with nodes");
        return Ok(());
    }
    if apps <= 2 * MAX_PARENTS {
        println!("skipped the release that crashes late: it needs more Apps");
        return Ok(());
    }

    let before = fleet.generations()?;
    let crashing = demo.start("crashing-release", Some(CRASHING_IMAGE))?;
    fleet.reach(&[("Progressing", "False", MAX_PARENTS), ("Waiting", "True", apps - MAX_PARENTS)], MAX_PARENTS)?;

    let changed = 2 * MAX_PARENTS;
    let waiting = ("Waiting", "True", apps - changed);
    let half_ready = [("Complete", "True", MAX_PARENTS), ("Progressing", "False", MAX_PARENTS), waiting];
    let none_ready = [("Progressing", "False", changed), waiting];
    // In the second round, the Apps that have crashed hold the slots, so no other starts.
    for _ in 0..2 {
        let mut starting = fleet.with_sidecar()?;
        starting.retain(|name| !fleet.staged.contains_key(name));
        fleet.stage(&starting, Health::Ready);
        fleet.reach(&half_ready, changed)?;
        fleet.stage(&starting, Health::Crashed);
        fleet.reach(&none_ready, changed)?;
    }

    stop(crashing)?;
    let touched = fleet.changed_since(&before)?;
    if touched != changed {
        return Err(format!("the release that crashes late has changed {touched} Deployments").into());
    }
    println!(
        "deployed a release whose Pods crash after they were ready: it stopped after {changed} Apps, and left {} as they were",
        apps - changed
    );
    println!("under the next release, each App that has crashed must stay ready for 30 s before it frees its slot");
    Ok(())
}

struct Fleet<'a> {
    cluster: &'a Cluster,
    workloads: Workloads,
    staged: Staged,
}

impl Fleet<'_> {
    /// Waits for these numbers of Apps with a reason of `RolledOut` and a status of `Ready`, and of Deployments with a sidecar.
    fn reach(&self, expected: &[(&str, &str, usize)], sidecars: usize) -> Result<()> {
        wait_until(|| {
            self.workloads.advance(self.cluster, &self.staged)?;
            let apps = self.cluster.list::<App>()?;
            for (rollout, ready, count) in expected {
                let matches = |app: &&Value| {
                    condition(app, "RolledOut")["reason"] == *rollout && condition(app, "Ready")["status"] == *ready
                };
                let found = apps.values().filter(matches).count();
                if found != *count {
                    return Err(format!("{found} Apps are {rollout} with Ready={ready}, expected {count}").into());
                }
            }
            let found = self.with_sidecar()?.len();
            if found == sidecars {
                Ok(())
            } else {
                Err(format!("{found} Apps have a sidecar, expected {sidecars}").into())
            }
        })?;
        self.cluster.check()
    }

    /// Prints the progress of the corrected release, until all `apps` have its sidecar.
    fn follow_rollout(&self, apps: usize) -> Result<()> {
        let has_image = |deployment: &&Value| sidecar(deployment)["image"] == IMAGE;
        let mut reached = 0;
        while reached < apps {
            let next = apps.min(reached + MAX_PARENTS);
            reached = wait_until(|| {
                self.workloads.advance(self.cluster, &self.staged)?;
                let found = self.cluster.list::<Deployment>()?.values().filter(has_image).count();
                if found >= next { Ok(found) } else { Err(format!("the rollout has stopped at {found} Apps").into()) }
            })?;
            println!("  the corrected release has reached {reached} of {apps} Apps");
        }
        Ok(())
    }

    fn stage(&mut self, apps: &[String], health: Health) {
        self.staged.extend(apps.iter().map(|name| (name.clone(), health)));
    }

    /// The names of the Deployments that have a sidecar.
    fn with_sidecar(&self) -> Result<Vec<String>> {
        let mut deployments = self.cluster.list::<Deployment>()?;
        deployments.retain(|_, deployment| !sidecar(deployment).is_null());
        Ok(deployments.into_keys().collect())
    }

    /// How many Deployments no longer have these generations.
    fn changed_since(&self, before: &BTreeMap<String, Value>) -> Result<usize> {
        Ok(self.generations()?.iter().filter(|(name, generation)| before[*name] != **generation).count())
    }

    fn generations(&self) -> Result<BTreeMap<String, Value>> {
        let deployments = self.cluster.list::<Deployment>()?.into_iter();
        Ok(deployments.map(|(name, mut deployment)| (name, deployment["metadata"]["generation"].take())).collect())
    }
}

/// Null if the Deployment has none.
fn sidecar(deployment: &Value) -> &Value {
    &deployment["spec"]["template"]["spec"]["containers"][1]
}
