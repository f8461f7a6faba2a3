//! Times a plan without changes beside the sync of a restart. `checks/README.md` has the results.

use super::*;
use crate::harness::PATIENCE;
use std::time::Instant;

const PARENTS: usize = 2_000;
const ROUNDS: usize = 7;

/// It asserts what the plan says, and only prints the times.
#[test]
#[ignore = "needs kube-apiserver"]
fn slow_plan_of_2000_unchanged_parents() {
    let cluster = new_cluster();
    let scene = Scene::on(&cluster, "benchmark");
    let mut release = Release::new();
    for name in (0..PARENTS).map(|index| format!("site-{index}")) {
        let mut deployment = workload(&DEPLOYMENTS, &name);
        set(&mut deployment, "/spec/replicas", json!(0));
        release.insert(name.clone(), vec![deployment, service(&name)]);
    }
    // In parts, so that each stays within the timeout of a test's wait.
    let client = Client::connect(cluster.config()).unwrap();
    let mut installed = Release::new();
    for part in Vec::from_iter(release.clone()).chunks(PARENTS / 4) {
        for (name, _) in part {
            client.api_of::<DynamicObject>(SITES).create(scene.namespace, &object(&SITES, name, json!({}))).unwrap();
        }
        installed.extend(part.iter().cloned());
        scene.run(&installed);
    }

    let mut syncs = Vec::new();
    let mut restarts = Vec::new();
    let mut plans = Vec::new();
    for _ in 0..ROUNDS {
        let (manager, succeeded) = scene.operator(cluster.config(), &release);
        let handle = manager.handle();
        let factory = manager.factory().clone();
        let start = Instant::now();
        factory.start();
        let run = std::thread::spawn(move || manager.run());
        factory.synced(PATIENCE).unwrap();
        syncs.push(start.elapsed());
        while succeeded.lock().unwrap().len() < PARENTS {
            assert!(start.elapsed() < PATIENCE);
            std::thread::sleep(Duration::from_millis(2));
        }
        restarts.push(start.elapsed());
        handle.stop();
        run.join().unwrap().unwrap();

        let (manager, _) = scene.operator(cluster.config(), &release);
        let start = Instant::now();
        let plan = manager.plan().unwrap();
        plans.push(start.elapsed());
        assert_eq!(plan.to_string(), "Plan for 2000 parents: no changes.");
    }
    let [sync, restart, plan] = [syncs, restarts, plans].map(|mut times| {
        times.sort();
        times[ROUNDS / 2]
    });
    println!("restart until synced {sync:.2?}, until reconciled {restart:.2?}; plan {plan:.2?}");
    println!("plan / sync {:.2}, plan / restart {:.2}", plan.div_duration_f64(sync), plan.div_duration_f64(restart));
}
