//! The `policyTypes` of a NetworkPolicy that states none follow its rules, unless those are released.

use super::*;
use k8s_openapi::api::networking::v1::NetworkPolicy;

const INGRESS: [&str; 1] = ["Ingress"];
const BOTH: [&str; 2] = ["Ingress", "Egress"];

async fn reconcile(db: Obj<Db>, cx: Context<Db>) -> Result<End, ReconcileError> {
    let spec = json!({"podSelector": {"matchLabels": {"app": db.spec["app"]}}, "egress": db.spec["egress"]});
    let metadata = json!({"name": db.key().name()});
    let policy =
        json!({"apiVersion": "networking.k8s.io/v1", "kind": "NetworkPolicy", "metadata": metadata, "spec": spec});
    let released = db.spec["release"].as_str().into_iter();
    cx.apply_child(&db, released.fold(Child::new(policy), Child::release)).await?;
    Ok(End::complete())
}

fn operator(site: &Site) -> Operator {
    site.operator().controller(|dbs| declare(dbs).manages_kind::<NetworkPolicy>().reconcile(reconcile))
}

fn rules() -> Value {
    json!([{"ports": [{"port": 53, "protocol": "UDP"}]}])
}

fn types(site: &Site, name: &str) -> Value {
    site.get("networkpolicies", name)["spec"]["policyTypes"].take()
}

fn patch(site: &Site, name: &str, patch: Value) {
    site.cluster.patch("networkpolicies", &site.key(name), &patch).unwrap();
}

fn run_until_idle(site: &Site) {
    let running = site.run(&operator(site));
    assert_eq!(site.cluster.wait_idle(running.factory()).unwrap().problems, [""; 0]);
    running.stop().unwrap();
}

/// Gives a policy types that nobody owns, as the server's default for its first rules.
fn store_default(site: &Site, name: &str, types: &[&str]) {
    patch(site, name, json!({"spec": {"policyTypes": types}}));
    let mut entries = site.get("networkpolicies", name)["metadata"]["managedFields"].take();
    entries.as_array_mut().unwrap().retain(|entry| entry["manager"] == "db-operator");
    entries[0]["fieldsV1"]["f:spec"].as_object_mut().unwrap().remove("f:policyTypes");
    patch(site, name, json!({"metadata": {"managedFields": entries}}));
}

fn assert_only_outdated_types_are_corrected_and_reported(site: &Site) {
    run_until_idle(site);
    let cases = [("closed", json!(null), &BOTH[..]), ("open", rules(), &INGRESS), ("right", rules(), &BOTH)];
    for (name, egress, _) in &cases {
        site.create(name, json!({"app": "a", "egress": egress}));
    }
    run_until_idle(site);
    for (name, _, stored) in &cases {
        store_default(site, name, stored);
    }
    let right = site.get("networkpolicies", "right");

    let plan = site.plan(&operator(site)).to_string();
    assert!(plan.contains("spec.policyTypes") && plan.contains("/closed") && plan.contains("/open"), "{plan}");
    assert!(!plan.contains("/right") && types(site, "closed") == json!(BOTH), "{plan}");

    run_until_idle(site);
    assert_eq!([types(site, "closed"), types(site, "open")], [json!(INGRESS), json!(BOTH)]);
    assert_eq!(site.get("networkpolicies", "right"), right);
    let events = cases.each_ref().map(|(name, ..)| site.events(name).join("\n"));
    assert!(events[0].starts_with("PolicyTypesCorrected") && events[0].contains("no longer restricts"), "{events:?}");
    assert!(events[1].starts_with("PolicyTypesCorrected") && events[1].contains("now restricts"), "{events:?}");
    assert_eq!(events[2], "");

    // A change of the spec is no surprise, so it has no Event.
    site.edit("right", json!({"egress": null}));
    run_until_idle(site);
    assert_eq!((types(site, "right"), site.events("right").len()), (json!(INGRESS), 0));
    assert!(cases.iter().all(|(name, ..)| site.ready(name).starts_with("True")));
}

fn assert_released_rules_and_types_stay_in_force(site: &Site) {
    run_until_idle(site);
    for name in ["egress", "policyTypes"] {
        let parent = name.to_lowercase();
        site.create(&parent, json!({"app": "a"}));
        run_until_idle(site);
        site.edit(&parent, json!({"release": format!("/spec/{name}")}));
        run_until_idle(site);

        let egress = (name == "egress").then(rules);
        patch(site, &parent, json!({"spec": {"egress": egress, "policyTypes": BOTH}}));
        site.edit(&parent, json!({"app": "b"}));
        run_until_idle(site);
        let spec = site.get("networkpolicies", &parent)["spec"].take();
        assert_eq!([&spec["egress"], &spec["policyTypes"]], [&json!(egress), &json!(BOTH)], "{name}");
        assert_eq!(spec["podSelector"]["matchLabels"]["app"], "b");
    }
}

#[test]
fn only_outdated_policy_types_are_corrected_and_reported() {
    assert_only_outdated_types_are_corrected_and_reported(&Site::simulated());
}

#[test]
fn released_rules_and_policy_types_stay_in_force() {
    assert_released_rules_and_types_stay_in_force(&Site::simulated());
}

#[test]
#[ignore = "needs a real API server"]
fn policy_types_follow_only_our_rules_on_a_real_server() {
    let cluster = Cluster::real().unwrap();
    assert_only_outdated_types_are_corrected_and_reported(&Site::on(cluster.clone(), "outdated-types", true));
    assert_released_rules_and_types_stay_in_force(&Site::on(cluster, "released-types", true));
}
