//! Additions to the exact parts of a child.

use super::server::{Server, invalid};
use super::*;
use crate::children::repair::{Additions, Obsolete};
use alloc::boxed::Box;
use informer_core::time::Duration;

fn policies() -> Server {
    let resource = Resource::namespaced("networking.k8s.io", "v1", "networkpolicies", "NetworkPolicy");
    let mut server = Server::new(resource, |_, _| None);
    server.mutation = Box::new(|new, _| add_defaults(new));
    server
}

fn add_defaults(policy: &mut Value) {
    let types =
        if policy["spec"]["egress"].get(0).is_some() { json!(["Ingress", "Egress"]) } else { json!(["Ingress"]) };
    for (name, default) in [("podSelector", json!({})), ("policyTypes", types)] {
        if policy["spec"][name].is_null() {
            policy["spec"][name] = default;
        }
    }
}

fn policy() -> Child {
    policies().child(json!({"spec": {"ingress": [{"from": []}]}}))
}

fn opened() -> Server {
    let mut server = policies();
    server.apply(policy()).unwrap();
    server.edit(json!({"spec": {"egress": [{}]}}));
    server
}

fn is_open(server: &Server) -> bool {
    server.child["spec"]["egress"].is_array()
}

#[test]
fn exact_policy_loses_an_addition_as_a_repair_and_its_defaults_cost_no_request() {
    let mut server = opened();
    server.events.clear();
    let applied = server.apply(policy()).unwrap();
    assert!(applied.was_changed && !applied.is_contested && !is_open(&server));
    assert_eq!(server.requests, ["get", "dry run", "write"]);
    let repaired = ApplyEvent::Repaired("removed spec.egress from an exact part".into());
    assert_eq!(server.events, [ApplyEvent::Writing(Alteration::Repair), repaired]);

    server.restart_controller();
    assert!(!server.apply(policy()).unwrap().was_changed && server.requests.is_empty());
}

#[test]
fn exact_policy_loses_an_addition_whose_owner_was_erased() {
    let mut server = opened();
    server.child["metadata"]["managedFields"].as_array_mut().unwrap().retain(|entry| entry["manager"] != "admin");
    server.apply(policy()).unwrap();
    assert!(!is_open(&server));
}

#[test]
fn exact_is_no_default_for_released_or_create_only_fields() {
    for child in [policy().release("/spec/egress"), policy().create_only()] {
        let mut server = policies();
        server.apply(child.clone()).unwrap();
        server.edit(json!({"spec": {"egress": [{}]}}));
        server.apply(child).unwrap();
        assert!(is_open(&server) && server.requests.is_empty());
    }

    // The body stays the same when the release ends.
    let mut server = opened();
    server.apply(policy().release("/spec/egress")).unwrap();
    server.apply(policy()).unwrap();
    assert!(!is_open(&server));
}

#[test]
fn policy_types_cannot_switch_off_the_initial_rules_of_released_egress() {
    let mut server = policies();
    let child = server.child(json!({"spec": {"egress": [{"ports": [{"port": 53}]}]}})).release("/spec/egress");
    server.apply(child.clone()).unwrap();
    server.edit(json!({"spec": {"policyTypes": ["Ingress"]}}));
    server.apply(child).unwrap();
    assert_eq!(server.child["spec"]["policyTypes"], json!(["Ingress", "Egress"]));
}

#[test]
fn policy_types_stay_with_released_egress_unless_they_switch_our_rules_off() {
    let both = json!(["Ingress", "Egress"]);
    let ingress = json!(["Ingress"]);
    for (is_released, edited, expected) in [
        (true, &both, &both),
        (true, &json!(["Egress", "Ingress"]), &json!(["Egress", "Ingress"])),
        (true, &json!(["Egress"]), &ingress),
        (false, &both, &ingress),
    ] {
        let child = if is_released { policy().release("/spec/egress") } else { policy() };
        let mut server = policies();
        server.apply(child.clone()).unwrap();
        server.edit(json!({"spec": {"policyTypes": edited}}));
        for _ in 0..2 {
            server.apply(child.clone()).unwrap();
            assert_eq!(&server.child["spec"]["policyTypes"], expected, "{edited}, released: {is_released}");
            server.restart_controller();
        }
    }
}

#[test]
fn exact_default_that_a_restore_owns_costs_one_dry_run_and_no_write() {
    let mut server = policies();
    server.apply(policy()).unwrap();
    add_entry(&mut server.child, entry("velero", "Update", json!({"f:spec": {"f:policyTypes": {}}})));
    server.restart_controller();
    assert!(!server.apply(policy()).unwrap().is_contested);
    assert_eq!(server.requests, ["get", "dry run"]);

    server.edit(json!({"metadata": {"labels": {"a": "b"}}}));
    server.apply(policy()).unwrap();
    assert!(server.requests.is_empty());

    server.edit(json!({"spec": {"policyTypes": ["Egress"]}}));
    server.apply(policy()).unwrap();
    assert_eq!(server.child["spec"]["policyTypes"], json!(["Ingress"]));
}

#[test]
fn exact_addition_of_admission_is_reported_and_never_written() {
    let mut server = policies();
    server.mutation = Box::new(|new, old| {
        add_defaults(new);
        // Its value differs each time.
        new["spec"]["egress"] = json!([{"after": old["metadata"]["resourceVersion"]}]);
    });
    assert!(server.apply(policy()).unwrap().is_contested);
    assert_eq!(server.requests, ["write", "dry run"]);
    let rival = "another client or an admission webhook or policy adds spec.egress";
    assert!(server.events.contains(&ApplyEvent::Rewritten(Some(rival.into()))), "{:?}", server.events);
    assert_eq!(server.events.last(), Some(&ApplyEvent::RunAfter(Duration::from_millis(500))));

    assert!(server.apply(policy()).unwrap().is_contested && server.requests.is_empty());

    // Another client's addition does not wait for that delay.
    let injected = server.child["spec"]["egress"].clone();
    server.mutation = Box::new(move |new, _| {
        add_defaults(new);
        new["spec"]["egress"] = injected.clone();
    });
    server.edit(json!({"spec": {"podSelector": {"matchLabels": {"a": "b"}}}}));
    assert!(server.apply(policy()).unwrap().is_contested);
    assert_eq!((&server.child["spec"]["podSelector"], server.count("write")), (&json!({}), 1));

    server.mutation = Box::new(|new, _| add_defaults(new));
    server.memory.writes.as_mut().unwrap().skip_delay();
    assert!(!server.apply(policy()).unwrap().is_contested && !is_open(&server));
}

#[test]
fn exact_fight_slows_down_and_delays_no_change_of_ours() {
    let mut server = opened();
    for _ in 0..5 {
        assert!(!server.apply(policy()).unwrap().is_contested);
        server.edit(json!({"spec": {"egress": [{}]}}));
    }
    assert!(server.apply(policy()).unwrap().is_contested && server.requests.is_empty());
    assert!(
        server.events.contains(&ApplyEvent::Rewritten(Some(r#"the field manager "admin" adds spec.egress"#.into())))
    );

    server.apply(server.child(json!({"spec": {"ingress": [{"ports": []}]}}))).unwrap();
    assert!(server.child["spec"]["ingress"][0]["ports"].is_array() && !is_open(&server));
}

#[test]
fn exact_removal_precedes_our_change_and_takes_nothing_that_the_change_drops() {
    let mut server = opened();
    server.events.clear();
    // A rollout can stop the call before its change.
    server.crash_after = Some(3);
    server.apply(server.child(json!({"spec": {"policyTypes": ["Ingress"]}}))).unwrap_err();
    assert!(!is_open(&server) && server.child["spec"]["ingress"].is_array());
    assert_eq!(server.events[0], ApplyEvent::Writing(Alteration::Repair));
}

#[test]
fn exact_removal_that_is_refused_names_its_fields() {
    let mut server = opened();
    server.validation = Box::new(|new, _| new["spec"]["egress"].is_null().then(|| invalid("spec.egress", "no")));
    let Err(ApplyFailure::Refused(Some(advice))) = server.apply(policy()) else { panic!("it was not refused") };
    assert!(advice.contains("removes spec.egress") && advice.contains("Child::release"), "{advice}");
}

#[test]
fn exact_removal_is_planned_without_a_write() {
    let mut server = opened();
    server.mode = ApplyMode::Plan;
    server.apply(policy()).unwrap();
    let Some(ApplyEvent::Planned(PlannedWrite::Change { after, .. })) = server.events.last() else { panic!("no plan") };
    assert!(after["spec"]["egress"].is_null() && is_open(&server));
}

#[test]
fn exact_secret_loses_a_key_without_an_owner_and_no_message_has_its_value() {
    let mut server = Server::new(KINDS[0].clone(), |_, _| None);
    let secret = server.child(json!({"stringData": {"ours": "a"}})).exact("/stringData");
    server.apply(secret.clone()).unwrap();
    // As after a write to `stringData`.
    server.child["data"]["theirs"] = "aHVudGVyMg==".into();
    server.restart_controller();
    server.apply(secret).unwrap();
    assert_eq!(server.child["data"], json!({"ours": "YQ=="}));
    assert_eq!(server.events.last(), Some(&ApplyEvent::Repaired("removed data.theirs from an exact part".into())));
}

#[test]
fn exact_additions_follow_from_owners_and_keys() {
    let app = r#"k:{"name":"app"}"#;
    let side = r#"k:{"name":"side"}"#;
    let stated = json!({"spec": {"list": [{"name": "app"}], "args": ["a"]}});
    let ours = json!({"f:spec": {"f:list": {app: {".": {}, "f:name": {}}}, "f:args": {}, "f:old": {}}});
    let theirs = json!({"f:spec": {
        "f:list": {app: {"f:name": {}, "f:size": {}}, side: {".": {}, "f:name": {}}},
        "f:args": {}, "f:old": {}, "f:replicas": {}, "f:limits": {".": {}, "f:cpu": {}, "f:memory": {}},
    }});
    let list = json!([{"name": "side", "size": 1}, {"name": "app", "size": 1, "default": 1}, {"name": "injected"}]);
    let spec =
        json!({"args": ["a"], "default": 1, "limits": {"cpu": 1, "memory": 1}, "list": list, "old": 1, "replicas": 2});
    let find = |child: Child, obsolete: Obsolete| {
        let desired = desired(child);
        let mut live = merged(applied(&desired, ours.clone()), &json!({"spec": spec}));
        add_entry(&mut live, entry("admin", "Update", theirs.clone()));
        let removal = Additions::find(&desired, &parent(), &live, obsolete).removal(&live);
        removal["spec"].clone()
    };

    let all = || child(stated.clone()).exact("/spec");
    let only_app = json!([{"name": "app", "default": 1}]);
    assert_eq!(find(all(), Obsolete::LeftToApply), json!({"limits": null, "list": only_app}));
    assert_eq!(find(all(), Obsolete::Included), json!({"limits": null, "list": only_app, "old": null}));

    let with_releases = all().release("/spec/limits/cpu").release("/spec/list/*/size").release("/spec/list/injected");
    let expected = json!({"limits": {"memory": null}, "list": [list[1], list[2]]});
    assert_eq!(find(with_releases, Obsolete::LeftToApply), expected);

    let sizes = child(stated.clone()).exact("/spec/list/*/size");
    assert_eq!(find(sizes, Obsolete::LeftToApply), json!({"list": [list[0], only_app[0], list[2]]}));
}

#[test]
fn exact_child_is_read_if_its_cache_may_hide_additions() {
    let desired = desired(child(json!({"spec": {"a": 1}})).exact("/spec"));
    let mut whole = applied(&desired, json!({"f:spec": {"f:a": {}}}));
    add_entry(&mut whole, entry("admin", "Update", json!({"f:spec": {"f:b": {}}})));
    for (omission, expected) in [
        (json!({}), false),
        (json!({"metadata": {"managedFields": null}}), true),
        (json!({"spec": null}), true),
        (json!({"kind": "PartialObjectMetadata"}), true),
    ] {
        let mut cached = whole.clone();
        merge(&mut cached, &omission);
        assert_eq!(Additions::may_be_hidden(&desired, &parent(), &cached), expected, "{omission}");
    }
}

#[test]
fn exact_option_is_refused_where_it_cannot_work() {
    let plain = || child(json!({"spec": {"list": [{"name": "a"}]}}));
    for (child, cause) in [
        (plain().exact("spec"), "JSON pointer"),
        (plain().exact("/metadata/annotations"), "into the contents"),
        (plain().exact("/spec/list/0"), "selected by their `name`"),
        (plain().exact("/spec").create_only(), "needs a child that is updated"),
    ] {
        let error = Desired::new(child, &parent(), KINDS.iter()).err().unwrap();
        assert!(error.contains(cause), "{error}");
    }
    assert!(SharedFields::new(plain().shared().exact("/spec"), &parent(), KINDS.iter()).is_err());
    assert!(Desired::new(plain().exact("/metadata/labels").exact("/spec/list/a"), &parent(), KINDS.iter()).is_ok());
}

#[test]
fn exact_removal_that_leaves_a_default_in_a_stated_field_is_followed_by_an_apply() {
    let desired = desired(child(json!({"spec": {"surge": 2}})));
    let mut live = merged(applied(&desired, json!({})), &json!({"spec": {"surge": "25%", "type": "default"}}));
    add_entry(&mut live, entry("my operator-repair", "Update", json!({"f:spec": {"f:surge": {}, "f:type": {}}})));
    let ChildStep::Patch(takeover) = step(&desired, &live) else { panic!("the repair's fields were not taken over") };
    merge(&mut live, &takeover);
    assert!(matches!(step(&desired, &live), ChildStep::Apply(_)));
}

#[test]
fn exact_template_loses_an_account_without_an_owner_unless_admission_sets_it_or_it_is_released() {
    fn set_account(deployment: &mut Value) {
        let account = json!({"serviceAccountName": "admin", "serviceAccount": "admin"});
        merge(&mut deployment["spec"]["template"]["spec"], &account);
    }
    let stays = |options: fn(Child) -> Child, is_from_admission: bool| {
        let mut server = Server::new(Resource::namespaced("apps", "v1", "deployments", "Deployment"), |_, _| None);
        let web = options(server.child(json!({"spec": {"template": {"spec": {"containers": []}}}})));
        server.apply(web.clone()).unwrap();
        set_account(&mut server.child);
        if is_from_admission {
            server.mutation = Box::new(|new, _| set_account(new));
        }
        server.restart_controller();
        let applied = server.apply(web).unwrap();
        let stays = server.child["spec"].to_string().contains("serviceAccount");
        assert!(!applied.is_contested && applied.was_changed != stays);
        stays
    };
    assert!(!stays(|web| web.exact("/spec"), false));
    assert!(stays(|web| web.exact("/spec"), true));
    assert!(stays(|web| web.exact("/spec/template/spec/containers"), false));
    assert!(stays(|web| web.exact("/spec").release("/spec/template/spec/serviceAccountName"), false));
}
