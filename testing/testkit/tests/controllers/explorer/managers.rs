//! Managers, and failover to a standby whose cache lags.

use super::*;
use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};

type Buckets = Arc<Mutex<BTreeSet<String>>>;

const FINALIZER: &str = "example.com/bucket";

fn options(waits: bool) -> ManagerOptions {
    // A Lease with these durations would be lost on a loaded machine.
    let [lease, renew, retry] = [1_000, 15, 10].map(Duration::from_millis);
    let options = ManagerOptions::new().leader_election(LeaderElection::new("sites").timing(lease, renew, retry));
    if waits { options } else { options.without_freshness_wait() }
}

/// Correct if its caches are fresh when it starts. Each Site has a Deployment and a bucket outside the cluster.
fn reconcile(site: &Site, buckets: &Buckets) -> Result {
    let (sites, uid) = (site.api(SITES), site.object.uid().to_string());
    if site.object.metadata().is_terminating() {
        buckets.lock().unwrap().remove(&uid);
        return Ok(sites.remove_finalizer(&site.object, FINALIZER)?);
    }
    sites.add_finalizer(&site.object, FINALIZER)?;
    buckets.lock().unwrap().insert(uid);
    site.put(DEPLOYMENTS, "a", deployment(site.image()))
}

fn operator(options: impl Fn() -> ManagerOptions + 'static) -> Explorer<Factory> {
    let buckets = Buckets::default();
    let [used, checked] = [(); 2].map(|()| Arc::clone(&buckets));
    let explorer = Explorer::manager(move |client| {
        let (manager, buckets) = (Manager::new(client, options())?, Arc::clone(&used));
        start(manager.factory(), &DEPLOYMENTS, move |site| reconcile(site, &buckets));
        Ok(manager)
    });
    with_site(explorer)
        .step("upgrade", image("v2"))
        .step("delete", delete)
        .before_each_run(move || buckets.lock().unwrap().clear())
        .invariant("no leak", move |objects| match checked.lock().unwrap().len() <= objects.list("sites")?.len() {
            true => Ok(()),
            false => Err("a bucket has no Site".into()),
        })
}

#[test]
#[ignore = "heavy"]
fn heavy_failover_without_the_freshness_wait_rolls_back_and_leaks() {
    let skipped = [
        "crash",
        "crash-before",
        "long-crash",
        "rejected",
        "failed-read",
        "conflict",
        "lost-response",
        "lag",
        "missed",
        "down",
    ];
    let report = skipped.into_iter().fold(operator(|| options(false)), Explorer::skip).run().unwrap();
    let rollback = r#"image went back from "v2" to "v1""#;
    let finding = found(&report, "failover/2/sites.example.com/1", "deployments.apps default/a", rollback);
    assert!(finding.writes.contains(&"(the leader stops, and the standby takes over)".into()), "{finding}");
    found(&report, "failover/3/sites.example.com/2", "invariant \"no leak\"", "a bucket has no Site");
}

#[test]
#[ignore = "heavy"]
fn heavy_manager_with_the_freshness_wait_is_clean() {
    let explorer = operator(|| options(true));
    let report = explorer.replay("failover/2/sites.example.com/1").unwrap();
    assert_eq!((report.runs, report.findings.len()), (1, 0), "{report}");
    let report =
        clean_report_without(&["failed-read", "conflict", "long-crash", "rejected", "lost-response"], explorer);
    assert!(!report.inapplicable.iter().any(|id| id.starts_with("failover")), "{report}");
}

#[test]
#[ignore = "heavy"]
fn heavy_manager_without_an_election_restarts_stale_only_without_the_wait() {
    let id = "stale/2/sites.example.com/1";
    let report = operator(|| ManagerOptions::new().without_freshness_wait()).replay(id).unwrap();
    found(&report, id, "deployments.apps default/a", "went back");
    for id in [id, "failover/2/sites.example.com/1"] {
        assert_eq!(operator(ManagerOptions::new).replay(id).unwrap().inapplicable, [id]);
    }
    assert_eq!(operator(ManagerOptions::new).replay("crash/1/1").unwrap().runs, 1);
}

macro_rules! copies_image_on {
    ($runtime:ident, $waits:expr) => {
        Explorer::manager(move |client| {
            let manager = $runtime::Manager::new(client, options($waits))?;
            let sites = manager.factory().informer_of::<DynamicObject>(SITES);
            let maps = manager.factory().client().api_of::<DynamicObject>(MAPS);
            $runtime::Controller::new(sites).start(move |key, cx| {
                let maps = maps.clone();
                async move {
                    let Some(site) = cx.get(&key) else { return Ok(Outcome::done()) };
                    maps.merge_patch(&key, &json!({"data": site.parse::<Value>()?["spec"]})).await?;
                    Ok(Outcome::done())
                }
            });
            Ok(manager)
        })
        .manifest(CRD)
        .manifest("{apiVersion: v1, kind: ConfigMap, metadata: {name: a}}")
        .step("create", image("v1"))
        .step("upgrade", image("v2"))
        .replay("failover/2/sites.example.com/1")
        .unwrap()
    };
}

#[test]
fn failover_is_explored_on_async_runtimes() {
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let _entered = runtime.enter();
    for waits in [false, true] {
        for report in [copies_image_on!(informer_tokio, waits), copies_image_on!(informer_smol, waits)] {
            assert_eq!((report.runs, report.findings.len()), (1, usize::from(!waits)), "{report}");
        }
    }
}

#[test]
fn a_manager_that_cannot_be_explored_gets_an_error() {
    let error = |build: fn(Client) -> Result<Manager, informer_testkit::BoxError>| {
        Explorer::manager(build).run().unwrap_err().to_string()
    };
    assert!(error(|client| Ok(Manager::new(client, options(true))?)).contains("no controller was started"));
    assert!(
        error(|_| Ok(Manager::new(Factory::offline().client().clone(), ManagerOptions::new())?))
            .contains("must use the client")
    );
    let sharded = error(|client| {
        let mut manager = Manager::new(client, ManagerOptions::new())?;
        let spec = || InformerSpec::<DynamicObject>::of(MAPS);
        manager.sharded(informer_blocking::Sharding::new("maps", 2), spec, |_, _| {})?;
        Ok(manager)
    });
    assert!(sharded.contains("a sharded manager cannot be explored"), "{sharded}");
    let without_crd = error(|client| {
        let manager = Manager::new(client, options(true))?;
        start(manager.factory(), &MAPS, |_| Ok(()));
        Ok(manager)
    });
    assert!(without_crd.contains("sites.example.com is watched but not served"), "{without_crd}");
}
