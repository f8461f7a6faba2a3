//! Fields that the server derives from others. `checks/system/tests/operators` checks them against the server's defaults.

use super::server::Server;
use super::*;
use alloc::boxed::Box;

const POD: &str = "/spec/template/spec";

fn policies() -> Server {
    Server::new(Resource::namespaced("networking.k8s.io", "v1", "networkpolicies", "NetworkPolicy"), |_, _| None)
}

/// What an apply of `pod` sends as the Pod's spec, if that is `stored`.
fn sent(pod: &Value, stored: &Value, options: impl Fn(Child) -> Child) -> Value {
    let resource = Resource::namespaced("apps", "v1", "deployments", "Deployment");
    let contents = |pod| json!({"apiVersion": "apps/v1", "kind": "Deployment", "spec": {"template": {"spec": pod}}});
    let desired = Desired::new(options(child(contents(pod))), &parent(), [&resource].into_iter()).unwrap().0;
    let mut body = desired.body().clone();
    desired.state_implied(&mut body, &contents(stored));
    body.pointer(POD).unwrap().clone()
}

#[test]
fn implied_policy_types_are_applied_with_the_rules_and_are_not_in_the_hash() {
    let mut server = policies();
    for (egress, types) in [(json!([{}]), json!(["Ingress", "Egress"])), (json!([]), json!(["Ingress"]))] {
        let policy = server.child(json!({"spec": {"egress": egress}}));
        server.apply(policy.clone()).unwrap();
        assert_eq!((&server.child["spec"]["policyTypes"], server.count("write")), (&types, 1));

        let mut stated = policy.body.unwrap();
        stated["metadata"] = json!({"name": "c", "namespace": "ns", "ownerReferences": [parent().reference]});
        assert_eq!(content_hash(&server.child), Some(crate::json::hash(&stated)));
    }
}

#[test]
fn implied_policy_types_that_admission_changes_stay_without_a_report() {
    let mut server = policies();
    server.mutation = Box::new(|new, _| new["spec"]["policyTypes"] = json!(["Ingress", "Egress"]));
    let policy = server.child(json!({"spec": {"ingress": [{}]}}));
    server.apply(policy.clone()).unwrap();

    // An earlier release has not stated them, so one apply has to show where they come from.
    let ours = &mut server.child["metadata"]["managedFields"][0]["fieldsV1"]["f:spec"];
    ours.as_object_mut().unwrap().remove("f:policyTypes").unwrap();
    for writes in [1, 0] {
        server.restart_controller();
        assert!(!server.apply(policy.clone()).unwrap().is_contested);
        assert_eq!(server.count("write"), writes);
    }
    assert!(!server.events.iter().any(|event| matches!(event, ApplyEvent::PolicyTypesCorrected(_))));
}

#[test]
fn implied_pull_policy_is_reset_only_with_a_new_image_in_an_exact_part() {
    let pod = |image: &str| json!({"containers": [{"name": "app", "image": image}], "volumes": [{"name": "v", "image": {"reference": image}}]});
    let policies =
        |pod: &Value| json!([pod["containers"][0]["imagePullPolicy"], pod["volumes"][0]["image"]["pullPolicy"]]);
    let mut stored = pod("app:1");
    stored["containers"][0]["imagePullPolicy"] = "Always".into();
    stored["volumes"][0]["image"]["pullPolicy"] = "Always".into();
    let exact = |child: Child| child.exact(POD);
    let released = |child: Child| exact(child).release(&format!("{POD}/containers/*/imagePullPolicy"));

    assert_eq!(policies(&sent(&pod("app:2"), &stored, exact)), json!(["", ""]));
    assert_eq!(policies(&sent(&pod("app:2"), &stored, released)), json!([null, ""]));
    assert_eq!(sent(&pod("app:1"), &stored, exact), pod("app:1"));
    assert_eq!(sent(&pod("app:2"), &stored, |child| child), pod("app:2"));
}

#[test]
fn implied_account_follows_its_older_name_unless_it_is_released() {
    let pod = json!({"serviceAccount": "ours"});
    assert_eq!(sent(&pod, &Value::Null, |child| child)["serviceAccountName"], "ours");
    assert_eq!(sent(&pod, &Value::Null, |child| child.release(&format!("{POD}/serviceAccountName"))), pod);
}
