//! A child is deleted only on proof.

use super::server::{Server, denied, invalid, is_changed, refusal};
use super::*;
use alloc::boxed::Box;
use informer_core::rng::Rng;

const JOBS: Resource = Resource::namespaced("batch", "v1", "jobs", "Job");
const SETS: Resource = Resource::namespaced("apps", "v1", "statefulsets", "StatefulSet");
const CUSTOM: Resource = Resource::namespaced("example.com", "v1", "things", "Thing");

fn jobs() -> Server {
    Server::new(JOBS, |new, old| {
        is_changed(new, old, "/spec/template").then(|| invalid("spec.template", "field is immutable"))
    })
}

/// A request above the limit is invalid.
fn stateful_sets() -> Server {
    Server::new(SETS, |new, old| {
        let spec = &new["spec"];
        if spec["request"].as_u64() > spec["limit"].as_u64().or(Some(u64::MAX)) {
            return Some(invalid("spec.request", "above the limit"));
        }
        let is_refused = ["/spec/serviceName", "/spec/selector"].iter().any(|pointer| is_changed(new, old, pointer));
        is_refused.then(|| invalid("spec", "updates are forbidden"))
    })
}

fn job(server: &Server, image: &str, label: &str) -> Child {
    let metadata = json!({"name": "c", "labels": {"a": label}});
    server.child(json!({"metadata": metadata, "spec": {"template": {"image": image}}})).recreate()
}

/// Lets a webhook add `digest` to an image that has none.
fn pin(server: &mut Server, digest: u64, in_updates: bool) {
    server.mutation = Box::new(move |new, old| {
        let image = text(&new["spec"]["template"]["image"]).to_string();
        if !image.contains('@') && (in_updates || old.is_null()) {
            new["spec"]["template"]["image"] = format!("{image}@{digest}").into();
        }
    });
}

fn remove_record(server: &mut Server) {
    server.child["metadata"]["annotations"].as_object_mut().unwrap().remove("informer-child-fields").unwrap();
    server.restart_controller();
}

#[track_caller]
fn assert_advice(result: Result<Applied, ApplyFailure>, advice: &str) {
    assert!(matches!(&result, Err(ApplyFailure::Refused(Some(text))) if text.contains(advice)), "{result:?}");
}

fn schema(spec: Value) -> Vec<ImmutableField> {
    let document = json!({"components": {"schemas": {"com.example.v1.Thing": {"properties": {"spec": spec}}}}});
    immutable_fields_in_schema(document.to_string().as_bytes(), &CUSTOM).unwrap()
}

#[test]
fn own_change_of_an_immutable_field_recreates_after_all_checks() {
    let mut server = jobs();
    server.apply(job(&server, "a", "1")).unwrap();
    let uid = server.uid();
    server.apply(job(&server, "b", "1")).unwrap();
    assert_ne!(server.uid(), uid);
    assert_eq!(server.requests[server.requests.len() - 5..], ["dry run", "get parent", "delete", "get", "write"]);
    assert!(
        server
            .events
            .contains(&ApplyEvent::Recreated("the desired object has changed the immutable /spec/template".into()))
    );
}

#[test]
fn nothing_is_deleted_without_the_option_for_a_changed_parent_or_in_a_plan() {
    let mut server = jobs();
    server.apply(job(&server, "a", "1")).unwrap();
    let stored = server.child.clone();
    assert_advice(server.apply(server.child(json!({"spec": {"template": {"image": "b"}}}))), "Child::recreate");

    server.mode = ApplyMode::Plan;
    assert!(server.apply(job(&server, "b", "1")).unwrap().was_changed);
    assert!(matches!(server.events.last(), Some(ApplyEvent::Planned(PlannedWrite::Recreate { .. }))));

    server.mode = ApplyMode::Write;
    server.parent["metadata"]["deletionTimestamp"] = "now".into();
    assert_eq!(server.apply(job(&server, "b", "1")), Err(ApplyFailure::ParentChanged));
    assert_eq!(server.child, stored);
}

#[test]
fn moved_tag_causes_no_recreation_and_does_not_block_other_changes() {
    for in_updates in [false, true] {
        let mut server = jobs();
        pin(&mut server, 1, in_updates);
        server.apply(job(&server, "a", "1")).unwrap();
        let uid = server.uid();
        pin(&mut server, 2, in_updates);
        server.restart_controller();
        server.apply(job(&server, "a", "2")).unwrap();
        assert_eq!((server.uid(), &server.child["metadata"]["labels"]["a"]), (uid.clone(), &json!("2")));
        assert_eq!(server.child["spec"]["template"]["image"], "a@1");

        server.apply(job(&server, "b", "2")).unwrap();
        assert_ne!(server.uid(), uid);
        assert_eq!(server.child["spec"]["template"]["image"], "b@2");
    }
}

#[test]
fn restated_value_causes_no_recreation_although_admission_has_changed() {
    let a = json!({"name": "a"});
    let b = json!({"name": "b"});
    let first = json!({"image": "a", "size": "1Gi", "mode": "Block", "policy": "Always", "env": [a, b], "arg": "1.1"});
    for (change, is_recreated) in [
        (json!({"size": "1024Mi"}), false),
        (json!({"restart": "Never"}), false),
        (json!({"policy": null}), false),
        (json!({"image": "a@1"}), false),
        (json!({"image": "b"}), true),
        (json!({"size": "2Gi"}), true),
        (json!({"arg": "1.10"}), true),
        (json!({"mode": null}), true),
        (json!({"privileged": false}), true),
        (json!({"env": [b, a]}), true),
        (json!({"env": [a]}), true),
    ] {
        let mut server = jobs();
        let admit = |server: &mut Server, revision: u64| {
            pin(server, revision, true);
            let pin = core::mem::replace(&mut server.mutation, Box::new(|_, _| {}));
            server.mutation = Box::new(move |new, old| {
                pin(new, old);
                let defaults = json!({"mode": "Filesystem", "policy": "Always", "restart": "Never"});
                let template = merged(defaults, &new["spec"]["template"]);
                let size = text(&template["size"]).replace("1024Mi", "1Gi");
                new["spec"]["template"] = merged(template, &json!({"sidecar": revision, "size": size}));
            });
        };
        let job = |server: &Server, template: &Value| server.child(json!({"spec": {"template": template}})).recreate();
        admit(&mut server, 1);
        server.apply(job(&server, &first)).unwrap();
        admit(&mut server, 2);
        let result = server.apply(job(&server, &merged(first.clone(), &change)));
        assert_eq!(server.count("delete") == 1, is_recreated, "{change}: {result:?}");
    }
}

#[test]
fn child_without_a_record_is_recreated_only_if_admission_leaves_the_field_alone() {
    let mut server = jobs();
    pin(&mut server, 1, false);
    server.apply(job(&server, "a", "1")).unwrap();
    remove_record(&mut server);
    pin(&mut server, 2, false);
    assert_advice(server.apply(job(&server, "a", "2")), "delete the object by hand");

    let mut server = jobs();
    server.apply(job(&server, "a", "1")).unwrap();
    remove_record(&mut server);
    server.mutation = Box::new(|new, _| new["spec"]["template"]["injected"] = true.into());
    assert_advice(server.apply(job(&server, "a", "2")), "this controller has not changed");
    server.restart_controller();
    server.apply(job(&server, "b", "2")).unwrap();
    assert_eq!(server.count("delete"), 1);
}

#[test]
fn record_that_an_earlier_release_has_outdated_is_ignored() {
    let mut server = jobs();
    server.apply(job(&server, "a", "1")).unwrap();
    let outdated = server.child["metadata"]["annotations"]["informer-child-fields"].clone();
    pin(&mut server, 1, false);
    server.apply(job(&server, "b", "1")).unwrap();
    server.child["metadata"]["annotations"]["informer-child-fields"] = outdated;
    server.restart_controller();
    pin(&mut server, 2, false);
    assert_advice(server.apply(job(&server, "b", "2")), "delete the object by hand");
}

#[test]
fn record_is_added_to_an_unchanged_child_unless_admission_would_change_more() {
    let mut server = jobs();
    server.apply(job(&server, "a", "1")).unwrap();
    let annotations = server.child["metadata"]["annotations"].clone();
    remove_record(&mut server);
    server.events.clear();
    assert!(!server.apply(job(&server, "a", "1")).unwrap().was_changed);
    assert_eq!((&server.requests[..], &server.events[..]), (&["get", "dry run", "write"][..], &[][..]));
    assert_eq!(server.child["metadata"]["annotations"], annotations);

    remove_record(&mut server);
    server.mutation = Box::new(|new, _| new["spec"]["injected"] = true.into());
    server.apply(job(&server, "a", "1")).unwrap();
    assert_eq!(server.requests, ["get", "dry run"]);
    server.edit(json!({"status": {"active": 1}}));
    server.apply(job(&server, "a", "1")).unwrap();
    assert!(server.requests.is_empty());
}

#[test]
fn records_have_a_stable_format_and_no_value_of_a_secret() {
    let mut server = Server::new(KINDS[0].clone(), |_, _| None);
    server
        .apply(server.child(json!({"type": "Opaque", "stringData": {"a": "b"}})).recreate().immutable("/stringData/a"))
        .unwrap();
    assert_eq!(
        server.child["metadata"]["annotations"]["informer-child-fields"],
        r#"1 ec681bf6ed0fafb4 {"/immutable":"","/type":"3f259b6357823af5 1a2fdb3f259b"}"#
    );

    let mut server = Server::new(KINDS[0].clone(), |_, _| None);
    server.apply(server.child(json!({})).outlive_parent()).unwrap();
    assert_eq!(server.child["metadata"]["annotations"]["informer-child-parent"], "1 u v1 Thing things ns/p");
}

#[test]
fn denial_counts_only_for_a_named_field() {
    let plain_denial = refusal(403, r#"admission webhook "w" denied the request: no"#, &[]);
    for denial in [denied("spec.serviceName"), denied("spec"), plain_denial] {
        let error = denial.clone();
        let mut server = Server::new(SETS, move |new, old| {
            let shrinks = new["spec"]["replicas"].as_u64() < old["spec"]["replicas"].as_u64();
            is_changed(new, old, "/spec/serviceName")
                .then(|| error.clone())
                .or(shrinks.then(|| denied("spec.replicas")))
        });
        let set = |name: &str, replicas: u64| {
            child(json!({"apiVersion": "apps/v1", "kind": "StatefulSet", "spec": {"serviceName": name, "replicas": replicas}})).recreate()
        };
        server.apply(set("a", 3)).unwrap();
        let uid = server.uid();
        assert_advice(server.apply(set("a", 2)), "Child::immutable");
        assert_advice(server.apply(set("b", 3)), "Child::immutable");
        assert_advice(server.apply(set("a", 2).immutable("/spec/serviceName")), "Child::immutable");
        assert_eq!(server.uid(), uid);
        server.apply(set("b", 3).immutable("/spec/serviceName")).unwrap();
        assert_ne!(server.uid(), uid, "{denial:?}");
    }
}

#[test]
fn named_field_is_not_recreated_for_a_denial_of_everything() {
    let frozen = refusal(403, r#"admission webhook "w" denied the request: frozen"#, &[]);
    let mut server = Server::new(CUSTOM, move |_, old| (!old.is_null()).then(|| frozen.clone()));
    let thing = |server: &Server, class: &str| {
        server.child(json!({"spec": {"class": class}})).recreate().immutable("/spec/class")
    };
    server.apply(thing(&server, "a")).unwrap();
    assert_advice(server.apply(thing(&server, "b")), "not recreated");
}

#[test]
fn custom_child_is_recreated_only_for_the_failure_of_a_rule_of_equality() {
    let mut server = Server::new(CUSTOM, |new, old| {
        if old["spec"]["class"].is_string() && is_changed(new, old, "/spec/class") {
            return Some(invalid("spec", "Invalid value: \"object\": class is immutable"));
        }
        (new["spec"]["size"].as_u64() < old["spec"]["size"].as_u64()).then(|| invalid("spec", "may only grow"))
    });
    server.schema = Some(schema(json!({"x-kubernetes-validations": [
        {"rule": "!has(oldSelf.class) || self.class == oldSelf.class", "message": "class is immutable"},
        {"rule": "self.size >= oldSelf.size", "message": "may only grow"},
    ]})));
    let thing = |server: &Server, class: Value, size: u64| {
        server.child(json!({"spec": {"class": class, "size": size}})).recreate()
    };
    server.apply(thing(&server, Value::Null, 100)).unwrap();
    let uid = server.uid();
    assert_advice(server.apply(thing(&server, Value::Null, 10)), "Child::immutable");
    assert_advice(server.apply(thing(&server, json!("a"), 10)), "Child::immutable");
    server.apply(thing(&server, json!("a"), 100)).unwrap();

    let known = server.schema.take();
    assert_advice(server.apply(thing(&server, json!("b"), 100)), "its schema is not in /openapi/v3");
    assert_eq!(server.uid(), uid);
    server.schema = known;
    server.apply(thing(&server, json!("b"), 100)).unwrap();
    assert_ne!(server.uid(), uid);
}

#[test]
fn set_once_field_is_immutable_only_once_it_is_set() {
    const SET_ONCE: &str = "!has(oldSelf.a) || self.a == oldSelf.a";
    const EMPTY_ONCE: &str = r#"oldSelf.a == "" || self.a == oldSelf.a"#;
    for (rule, stored, is_recreated) in [
        (SET_ONCE, None, false),
        (SET_ONCE, Some(""), true),
        (SET_ONCE, Some("old"), true),
        (EMPTY_ONCE, Some(""), false),
        (EMPTY_ONCE, Some("old"), true),
        ("(!has(self.a) || !has(oldSelf.a) || self.a == oldSelf.a)", None, false),
        // This rule does not allow a first value either.
        ("self.?a == oldSelf.?a", None, true),
        // The error does not say which part of this rule has failed.
        ("self.a == oldSelf.a && self.size >= oldSelf.size", Some("old"), false),
    ] {
        let mut server =
            Server::new(CUSTOM, |new, old| is_changed(new, old, "/spec/size").then(|| invalid("spec", "refused")));
        server.schema = Some(schema(json!({"x-kubernetes-validations": [{"rule": rule, "message": "refused"}]})));
        server.apply(server.child(json!({"spec": {"a": stored, "size": 10}})).recreate()).unwrap();
        let result = server.apply(server.child(json!({"spec": {"a": "new", "size": 5}})).recreate());
        assert_eq!((server.count("delete") == 1, result.is_ok()), (is_recreated, is_recreated), "{rule}: {stored:?}");
    }
}

#[test]
fn only_rules_that_require_equality_make_a_field_immutable() {
    for (rule, expected) in [
        ("self == oldSelf", "/spec"),
        ("(oldSelf == self)", "/spec"),
        ("self.a.__namespace__ == oldSelf.a.__namespace__", "/spec/a/namespace"),
        ("self.?a == oldSelf.?a", "/spec/a"),
        ("(!has(oldSelf.a)) || (self.a == oldSelf.a)", "/spec/a"),
        ("self.a == oldSelf.a && self.c > 0", ""),
        ("!has(oldSelf.a) || (has(self.a) && self.a == oldSelf.a)", ""),
        ("!has(oldSelf.b) || self.a == oldSelf.a", ""),
        ("self.a == oldSelf.a || self.b == oldSelf.b", ""),
        ("!(has(oldSelf.a) || self.a == oldSelf.a)", ""),
        ("oldSelf == '' || self == oldSelf", "/spec"),
        ("self >= oldSelf", ""),
        ("self != oldSelf", ""),
        ("self.a == oldSelf.b", ""),
        ("self == oldSelf || self > oldSelf", ""),
        ("self.paused || self.a == oldSelf.a", ""),
        ("self.a == oldSelf.a && self.b || self.c", ""),
        ("self.a ? true : self.b && self.c == oldSelf.c", ""),
        ("!(self.b && self.a == oldSelf.a)", ""),
        ("self.size() == oldSelf.size()", ""),
        ("self.a != '&& self == oldSelf &&'", ""),
    ] {
        let fields = schema(json!({"x-kubernetes-validations": [{"rule": rule}]}));
        assert_eq!(Vec::from_iter(fields.iter().map(|field| field.pointer.to_string())).join(" "), expected, "{rule}");
    }
    let item = json!({"properties": {"class": {"x-kubernetes-validations": [{"rule": "self == oldSelf"}]}}});
    assert_eq!(
        schema(json!({"properties": {"volumes": {"items": item}}}))[0].pointer.to_string(),
        "/spec/volumes/*/class"
    );
}

#[test]
fn edit_of_an_immutable_field_by_another_client_is_an_error() {
    let mut server = jobs();
    server.apply(job(&server, "a", "1")).unwrap();
    server.edit(json!({"spec": {"template": {"image": "theirs"}}}));
    assert_advice(server.apply(job(&server, "a", "2")), "spec.template.image cannot be changed");
}

#[test]
fn replacement_is_checked_with_its_carried_values() {
    let mut server = stateful_sets();
    let set = |server: &Server, name: &str, request: u64| {
        let spec = json!({"serviceName": name, "request": request, "limit": 9});
        server.child(json!({"spec": spec})).recreate().release("/spec/limit")
    };
    server.apply(set(&server, "a", 1)).unwrap();
    server.edit(json!({"spec": {"limit": 1}}));
    // As the real server does, report the forbidden update together with the invalid value.
    let validation = core::mem::replace(&mut server.validation, Box::new(|_, _| None));
    server.validation = Box::new(move |new, old| {
        let refused = validation(new, old)?;
        let mut causes = refused.causes().to_vec();
        causes.extend(
            is_changed(new, old, "/spec/serviceName").then(|| invalid("spec", "forbidden").causes()[0].clone()),
        );
        Some(Refusal::Invalid(causes))
    });
    assert_eq!(server.apply(set(&server, "b", 2)), Err(ApplyFailure::InvalidReplacement));
    assert_eq!(server.child["spec"]["serviceName"], "a");
}

#[test]
fn released_values_survive_a_crash_at_any_point_of_a_recreation() {
    for crash_after in 0..16 {
        let mut server = stateful_sets();
        let set = |server: &Server, name: &str| server.child(json!({"spec": {"serviceName": name}})).recreate();
        server.apply(set(&server, "a")).unwrap();
        server.edit(json!({"spec": {"replicas": 5}}));
        server.crash_after = Some(crash_after);
        let has_crashed = server.apply(set(&server, "b")).is_err();
        assert!(has_crashed || crash_after > 10);
        server.crash_after = None;
        server.apply(set(&server, "b")).unwrap();
        assert_eq!(server.child["spec"], json!({"serviceName": "b", "replicas": 5}), "{crash_after}");
        assert_eq!(server.parent["metadata"]["annotations"], json!({}));
    }
}

#[test]
fn noted_values_do_not_override_a_later_change_to_the_stated_value() {
    for (crash_after, replicas) in (0..16).flat_map(|crash_after| [(crash_after, 4), (crash_after, 5)]) {
        let mut server = stateful_sets();
        let set = |server: &Server, name: &str| {
            server.child(json!({"spec": {"serviceName": name, "replicas": 5}})).recreate().release("/spec/replicas")
        };
        server.apply(set(&server, "a")).unwrap();
        server.edit(json!({"spec": {"replicas": 2}}));
        server.crash_after = Some(crash_after);
        let has_crashed = server.apply(set(&server, "b")).is_err();
        assert!(has_crashed || crash_after > 10);
        if server.child["spec"]["serviceName"] != "a" {
            continue;
        }

        server.crash_after = None;
        server.edit(json!({"spec": {"replicas": replicas}}));
        server.apply(set(&server, "b")).unwrap();
        assert_eq!(server.child["spec"], json!({"serviceName": "b", "replicas": replicas}), "{crash_after}");
        assert!(server.parent["metadata"]["annotations"].as_object().is_none_or(|notes| notes.is_empty()));
    }
}

#[test]
fn orphaning_needs_a_selector_that_matches_every_pod() {
    let exists =
        |key: &str| json!({"matchLabels": {"app": "db"}, "matchExpressions": [{"key": key, "operator": "Exists"}]});
    for (selector, updated, is_recreated) in [
        (exists("tier"), 2, true),
        (exists("tier"), 1, false),
        (exists("other"), 2, false),
        (json!({"matchLabels": {"app": "x"}}), 2, false),
    ] {
        let mut server = stateful_sets();
        let set = |server: &Server, selector: &Value| {
            let template = json!({"metadata": {"labels": {"app": "db", "tier": "a"}}});
            server.child(json!({"spec": {"selector": selector, "template": template}})).recreate_orphaning()
        };
        server.apply(set(&server, &json!({"matchLabels": {"app": "db"}}))).unwrap();
        server.edit(json!({"status": {"replicas": 2, "updatedReplicas": updated}}));
        let result = server.apply(set(&server, &selector));
        assert_eq!(
            (result.is_ok(), server.count("delete") == 1),
            (is_recreated, is_recreated),
            "{selector}: {result:?}"
        );
    }
}

#[test]
fn orphaning_says_that_pods_must_be_deleted_for_an_added_claim() {
    let mut server = Server::new(SETS, |new, old| {
        is_changed(new, old, "/spec/volumeClaimTemplates").then(|| invalid("spec", "updates are forbidden"))
    });
    let mut reason = |names: &[&str], size: u64| {
        let claims = Value::from_iter(names.iter().map(|name| json!({"metadata": {"name": name}, "spec": size})));
        server.apply(server.child(json!({"spec": {"volumeClaimTemplates": claims}})).recreate_orphaning()).unwrap();
        format!("{:?}", core::mem::take(&mut server.events))
    };
    reason(&["data"], 1);
    let [larger, added] = [reason(&["data"], 2), reason(&["data", "log"], 2)];
    assert!(larger.contains("its dependents stay\"") && added.contains("delete each of its Pods"), "{larger} {added}");
}

#[test]
fn job_that_is_deleted_before_its_success_is_noted_runs_again_only_if_it_has_failed() {
    for (condition, runs_again) in [("Complete", false), ("Failed", true)] {
        let mut server = jobs();
        let once = |server: &Server| server.child(json!({"spec": {"template": {}}})).run_once();
        server.apply(once(&server)).unwrap();
        server.edit(json!({"status": {"conditions": [{"type": condition, "status": "True"}]}}));
        server.deleted = Some(server.child.take());
        for _ in 0..2 {
            server.apply(once(&server)).unwrap();
            assert_eq!(server.child.is_object(), runs_again, "{condition}");
            server.restart_controller();
        }
    }
}

#[test]
fn job_that_runs_once_is_not_created_again_after_a_crash_at_any_point() {
    for crash_after in 0..5 {
        let mut server = jobs();
        let once =
            |server: &Server| server.child(json!({"spec": {"ttlSecondsAfterFinished": 0, "template": {}}})).run_once();
        server.apply(once(&server)).unwrap();
        server.edit(json!({"status": {"conditions": [{"type": "Complete", "status": "True"}]}}));
        let expire = |server: &mut Server| {
            if server.child["spec"]["ttlSecondsAfterFinished"] == 0 {
                server.child = Value::Null;
            }
        };
        for crash_after in [Some(crash_after), None, None] {
            server.crash_after = crash_after;
            _ = server.apply(once(&server));
            expire(&mut server);
            server.restart_controller();
        }
        assert_eq!(server.child, Value::Null, "{crash_after}");
    }
}

/// The oracle is the user's harm: a Job that runs again although its template is the same.
#[test]
#[ignore = "heavy"]
fn heavy_no_uid_changes_unless_we_change_an_immutable_field_in_any_history() {
    let mut recreations = 0;
    for seed in 0..60 {
        let mut rng = Rng::new(seed);
        let mut server = jobs();
        let mut image = 0;
        let mut label = 0;
        let mut applied = None;
        for _ in 0..40 {
            match rng.below(8) {
                0 => image = rng.below(3),
                1 | 2 => label = rng.below(3),
                3 => pin(&mut server, rng.below(3), rng.below(2) == 0),
                4 => server.mutation = Box::new(|_, _| {}),
                5 => server.mutation = Box::new(|new, _| new["spec"]["template"]["injected"] = true.into()),
                6 => server.validation = Box::new(|_, old| (!old.is_null()).then(|| denied("spec.template"))),
                _ => server.validation = jobs().validation,
            }
            server.crash_after = (rng.below(3) == 0).then(|| rng.below(10) as usize);
            let before = server.uid();
            let result = server.apply(job(&server, &image.to_string(), &label.to_string()));
            if server.uid() != before && !before.is_null() {
                assert_ne!(applied, Some(image), "seed {seed}");
                recreations += 1;
            }
            if result.is_ok() || server.uid() != before {
                applied = Some(image);
            }
        }
    }
    assert!(recreations > 30, "{recreations}");
}
