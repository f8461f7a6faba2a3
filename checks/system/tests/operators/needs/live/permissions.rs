//! What the check says about missing verbs, and what a replica does then.

use super::*;
use example_operator::tasks::{self, Release};
use std::collections::BTreeSet;
use std::time::Instant;

/// Removes each printed verb in turn. Returns those that are only warnings.
fn remove_each_verb(operator: &Operator, namespace: &str) -> BTreeSet<String> {
    let config = install_in(namespace, operator);
    let mut warnings = BTreeSet::new();
    let mut removed = 0;
    for role in roles(operator, namespace) {
        let place = role["metadata"]["namespace"]
            .as_str()
            .map_or("the whole cluster".into(), |it| format!("the namespace {it}"));
        for rule in role["rules"].as_array().unwrap() {
            let resource = rule["resources"][0].as_str().unwrap();
            for verb in rule["verbs"].as_array().unwrap().iter().map(|verb| verb.as_str().unwrap()) {
                apply(&without(&role, resource, verb));
                let report = eventually(&format!("only {verb} on {resource} to be missing"), || {
                    let report = check(operator, &config).to_string();
                    let is_named = report.contains(&format!("resources: [{resource}], "))
                        && report.contains(&format!("verbs: [{verb}]}}"));
                    if is_named && report.lines().count() == 2 { Ok(report) } else { Err(report) }
                });
                assert!(report.contains(&format!(" in {place}, needed because ")), "{report}");
                if report.starts_with("warning: ") {
                    warnings.insert(format!("{verb} {resource}"));
                }
                removed += 1;
            }
        }
        apply(&role);
        await_report(operator, &config, PASSES);
    }
    println!("{namespace}: {removed} verbs removed, of which these are warnings: {warnings:?}");
    warnings
}

/// The warnings are those that `docs/security.md` lists.
#[test]
#[ignore = "needs a live cluster and kubectl"]
fn each_printed_verb_is_reported_by_name_when_it_is_removed() {
    let of_both =
        ["create events", "list events", "list pods", "patch events", "get deployments", "list leases", "watch leases"];
    let expected = |more: &[&str]| BTreeSet::from_iter(of_both.iter().chain(more).map(ToString::to_string));
    let warnings = remove_each_verb(&Sites::new("verbs").operator(), "verbs-readme");
    assert_eq!(warnings, expected(&["patch sites", "update sites/finalizers"]));

    let watched = ["verbs-a", "verbs-b"];
    for namespace in watched {
        create_namespace(namespace, "baseline");
    }
    let warnings = remove_each_verb(&tasks::operator(Release::new(None)).namespaces(watched), "verbs-example");
    assert_eq!(warnings, expected(&["get secrets", "get services", "update apps/finalizers"]));
}

#[test]
#[ignore = "needs a live cluster and kubectl"]
fn replica_that_lacks_a_verb_is_not_ready_and_recovers() {
    let sites = Sites::new("lacking");
    let operator = sites.operator().own_namespace();
    let config = install_in("lacking", &operator);
    let role = roles(&operator, "lacking").remove(0);
    let withhold = |resource: &str, verb: &str| {
        apply(&without(&role, resource, verb));
        await_report(&operator, &config, &format!("resources: [{resource}], verbs: [{verb}]"));
    };

    withhold("deployments", "delete");
    let replica = Checked::start(&operator, &config);
    eventually("the replica to lead", || replica.0.is_leader());
    replica.await_unmet_need();
    assert!(replica.get("/metrics").contains("informer_unmet_needs{severity=\"error\"} 1"));
    let start_waived = || {
        let waived = Checked::start(&operator.clone().waive(Need::of::<Deployment>(&["delete"])), &config);
        eventually("a replica with a waiver to be ready", || waived.0.is_ready());
        waived
    };
    let (leader, waived, replica) = (replica, start_waived(), Checked::start(&operator, &config));
    replica.await_unmet_need();
    drop(leader);
    eventually("a standby to lead", || waived.0.is_leader() || replica.0.is_leader());
    assert!(waived.0.is_leader(), "the standby that lacks a verb has taken the Lease");
    drop(waived);
    apply(&role);
    replica.await_ready_leader();

    // The server's own message names no rule.
    withhold("sites/finalizers", "update");
    CLUSTER.apply(&sites.object("lacking", "shop")).unwrap();
    eventually("Ready to name the rule", || {
        sites.get(&CLUSTER, "lacking/shop")["status"].to_string().contains("grant `update` on the owner's")
    });
    drop(replica);

    // Its caches cannot sync, and it outlasts the sync timeout.
    apply(&without(&without(&role, "sites", "list"), "sites", "watch"));
    await_report(&operator, &config, "verbs: [list, watch]");
    let impatient =
        Checked::start(&operator.clone().options(|options| options.sync_timeout(Duration::from_secs(3))), &config);
    std::thread::sleep(Duration::from_millis(3500));
    impatient.await_unmet_need();
    drop(impatient);
    // A new one, whose informer has not backed off yet.
    let replica = Checked::start(&operator, &config);
    replica.await_unmet_need();
    apply(&role);
    eventually("the replica to be ready", || replica.0.is_ready());
}

#[test]
#[ignore = "needs a live cluster and kubectl"]
fn sharded_operator_is_checked_before_its_first_shard() {
    let sites = Sites::new("sharded");
    let declare = |sites: Controller<_>| sites.manages_kind::<Deployment>().reconcile(deploy);
    let operator = sites.base().own_namespace().without_leader_election();
    let operator = operator.sharded(Sharding::new("sites", 2), sites.spec(), declare);
    let config = install_in("sharded", &operator);
    let role = roles(&operator, "sharded").remove(0);
    apply(&without(&role, "deployments", "delete"));
    await_report(&operator, &config, "because the controller sites.sharded.example.com manages deployments.apps");
    let replica = Checked::start(&operator, &config);
    replica.await_unmet_need();
    apply(&role);
    CLUSTER.apply(&sites.object("sharded", "shop")).unwrap();
    eventually("a shard to work", || {
        replica.0.is_ready() && CLUSTER.get("deployments", "sharded/shop").unwrap().is_some()
    });
    assert!(!replica.get("/metrics").contains("code=\"403\""));
}

/// It asserts what the check says, and only prints the times. `checks/README.md` has the results.
#[test]
#[ignore = "needs a live cluster and kubectl"]
fn slow_check_of_100_namespaces() {
    let watched: Vec<_> = (0..100).map(|index| format!("many-{index}")).collect();
    for namespace in &watched {
        create_namespace(namespace, "baseline");
    }
    let operator = tasks::operator(Release::new(None)).namespaces(&watched);
    let config = install_in("many", &operator);
    let measure = |case: &str, exit_code: u8| {
        let mut times = [(); 9].map(|()| {
            let start = Instant::now();
            assert_eq!(check(&operator, &config).exit_code(), exit_code);
            start.elapsed()
        });
        times.sort();
        println!("{case}: median {:.2?}, from {:.2?} to {:.2?}", times[4], times[0], times[8]);
    };
    measure("a Role in each namespace", 0);
    kubectl("delete rolebindings --all-namespaces --wait=false --field-selector metadata.name=app-operator:many", "");
    await_report(&operator, &config, "and 90 more");
    measure("no permission in any", 2);
}
