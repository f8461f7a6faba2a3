//! Releases with eight workers, lagging caches, lost responses, crashes and failover. The check reads the whole history.

use super::*;
use crate::harness::PATIENCE;
use informer_blocking::RunningController;
use informer_testkit::Fault;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use test_support::LateWatches;
use test_support::Replica;

const NAMESPACE: &str = "releases";
const PARENTS: usize = 8;
const LIMIT: usize = 2;

struct Release {
    replica: Replica,
    proxy: LateWatches,
    controller: RunningController,
}

/// The revision is the image. Without `has_rollout`, this is the operator from before it had rollouts.
fn start(revision: &'static str, has_rollout: bool) -> Release {
    let proxy = LateWatches::to(cluster().config(), NAMESPACE);
    let timing = [4_000, 3_000, 100].map(Duration::from_millis);
    let election = LeaderElection::new("operator").timing(timing[0], timing[1], timing[2]);
    let options = ManagerOptions::new().leader_election(election).handle_signals(false);
    let manager = Manager::new(Client::connect(proxy.config.clone()).unwrap(), options).unwrap();
    let informer =
        |resource| manager.factory().informer_with(InformerSpec::<DynamicObject>::of(resource).namespace(NAMESPACE));
    let mut controller =
        Controller::new(informer(DATABASES)).field_manager("test").manages(&informer(DEPLOYMENTS)).workers(8);
    if has_rollout {
        controller = controller.rollout(Rollout::new(revision).max_parents(LIMIT));
    }
    let reconciler = controller.reconcile(move |parent, cx| {
        cx.apply_child(&parent, workload(&DEPLOYMENTS, parent.key().name(), revision, 1))?;
        Ok(End::complete())
    });
    let controller = reconciler.owns_status().start();
    Release { replica: Replica::spawn(manager.handle(), || manager.run()), proxy, controller }
}

impl Release {
    /// Every further write of a running reconcile fails, as if the process had died.
    fn crash(mut self) {
        self.controller.abort();
        self.proxy.release();
        self.replica.handle.stop();
        // An injected fault may cost the Lease, which is one more way to crash.
        drop(self.replica.join());
    }
}

/// Every state of the Deployments, in the server's order.
#[derive(Default)]
struct History {
    images: BTreeMap<String, Value>,
    /// Those whose image has changed, and that have not been ready since.
    changing: BTreeSet<String>,
    most_changing: usize,
    touched: BTreeSet<String>,
}

impl History {
    fn add(&mut self, deployment: &Value) {
        let name = deployment["metadata"]["name"].as_str().unwrap().to_string();
        let image = deployment["spec"]["template"]["spec"]["containers"][0]["image"].clone();
        if self.images.insert(name.clone(), image.clone()).is_some_and(|old| old != image) {
            self.changing.insert(name.clone());
            self.touched.insert(name.clone());
        }
        let status = &deployment["status"];
        let is_whole = ["replicas", "updatedReplicas", "availableReplicas"].iter().all(|count| status[count] == 1);
        if is_whole && status["observedGeneration"] == deployment["metadata"]["generation"] {
            self.changing.remove(&name);
        }
        self.most_changing = self.most_changing.max(self.changing.len());
    }
}

/// The number of parents with each rollout state and readiness.
fn states() -> BTreeMap<String, usize> {
    let mut states = BTreeMap::new();
    for parent in list(&DATABASES, NAMESPACE) {
        let rollout = condition(&parent, "RolledOut");
        let parts = [&rollout["reason"], &rollout["message"], &condition(&parent, "Ready")["status"]]
            .map(|part| part.as_str().unwrap_or("-").to_string());
        *states.entry(parts.join(", ")).or_default() += 1;
    }
    states
}

/// Replaces the replica several times under faults, and then lets one reach `expected`.
fn deploy(rng: &mut Rng, revision: &'static str, expected: &[(&str, usize)]) {
    let mut leader = start(revision, true);
    for _ in 0..4 {
        eventually("the leader", || {
            assert!(!leader.replica.is_finished(), "the replica has exited: {:?}", leader.replica.join());
            leader.replica.handle.is_leader()
        });
        let standby = start(revision, true);
        // Holding a watch in the middle of its streaming list would keep the standby from syncing for a minute.
        eventually("the standby", || standby.replica.handle.is_ready());
        let resource = ["databases", "deployments"][rng.below(2) as usize];
        let fault = if rng.below(2) == 0 { Fault::lose_response() } else { Fault::fail(500) };
        cluster().inject(fault.method("PATCH").resource(resource).times(1 + rng.below(2)));
        for lagging in [&leader, &standby].into_iter().filter(|_| rng.below(2) == 0) {
            lagging.proxy.hold_open();
        }
        std::thread::sleep(rng.span(Duration::from_millis(400)));
        std::mem::replace(&mut leader, standby).crash();
    }
    cluster().clear_faults();
    leader.proxy.release();
    let expected: BTreeMap<_, _> = expected.iter().map(|(state, count)| (state.to_string(), *count)).collect();
    eventually(revision, || {
        Some(states()).filter(|states| *states != expected).map_or(Ok(()), |states| Err(format!("{states:?}")))
    });
    leader.crash();
}

#[test]
#[ignore = "needs a live cluster"]
fn limit_holds_through_crashes_and_a_rollback_touches_only_the_broken() {
    for number in 0..PARENTS {
        apply_database(NAMESPACE, &format!("db{number}"), json!({}));
    }
    let history = Arc::new(Mutex::new(History::default()));
    let observer: Factory = cluster().factory().unwrap();
    let deployments = observer.informer_with(InformerSpec::<DynamicObject>::of(DEPLOYMENTS).namespace(NAMESPACE));
    let recorded = Arc::clone(&history);
    deployments.handle(move |event| recorded.lock().unwrap().add(&event.object().parse().unwrap()));
    observer.start();
    let take_touched = || {
        let stored = list(&DEPLOYMENTS, NAMESPACE);
        let images = stored.iter().map(|one| &one["spec"]["template"]["spec"]["containers"][0]["image"]);
        eventually("the history", || history.lock().unwrap().images.values().eq(images.clone()));
        std::mem::take(&mut history.lock().unwrap().touched)
    };

    let unstaged = start("v1", false);
    eventually("the fleet", || states().get("-, -, True") == Some(&PARENTS));
    unstaged.crash();
    let mut rng = seeded();
    deploy(&mut rng, "v1", &[("Complete, v1, True", PARENTS)]);
    assert_eq!(take_touched().len(), 0);
    deploy(&mut rng, "bad", &[("Progressing, v1 -> bad, False", LIMIT), ("Waiting, v1 -> bad, True", PARENTS - LIMIT)]);
    let broken = take_touched();
    assert_eq!(broken.len(), LIMIT);
    deploy(&mut rng, "v1", &[("Complete, v1, True", PARENTS)]);
    assert_eq!(take_touched(), broken);
    deploy(&mut rng, "v2", &[("Complete, v2, True", PARENTS)]);
    assert_eq!((take_touched().len(), history.lock().unwrap().most_changing), (PARENTS, LIMIT));

    let restarted = start("v2", true);
    eventually("the reconciles", || {
        restarted.controller.counts().done >= PARENTS as u64 && restarted.controller.is_idle()
    });
    let is_call = |line: &&String| !line.contains("/leases") && !line.contains("watch=") && !line.contains("limit=");
    assert_eq!(restarted.proxy.requests().iter().find(is_call), None);
    restarted.crash();
    observer.stop(PATIENCE).unwrap();
}
