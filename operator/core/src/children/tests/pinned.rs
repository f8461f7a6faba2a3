//! Compares the requests of [`Apply`], with their bodies and hashes, with those in `pinned.jsonl`.
//!
//! A changed hash rewrites every user's children. So add lines for new cases, and never regenerate the file.

use super::server::{Server, denied, invalid, is_changed};
use super::transcript::Call;
use super::*;
use crate::children::created::Past;
use alloc::boxed::Box;

const PINNED: &str = include_str!("pinned.jsonl");

const APPLIED: &str = "kubectl.kubernetes.io/last-applied-configuration";
const PART_OF: &str = "applyset.kubernetes.io/part-of";
const MANAGED_BY: &str = "app.kubernetes.io/managed-by";

fn check(case: &str, transcript: Vec<Value>) {
    let line = PINNED.lines().find(|line| line.starts_with(&format!("[{},", json!(case))));
    let actual = json!([case, transcript]);
    assert!(line.is_some_and(|line| serde_json::from_str::<Value>(line).unwrap() == actual), "{actual}");
}

/// Applies `child` without interference, and compares the call with the line `case`.
fn pin(case: &str, server: &mut Server, child: Child) {
    check(case, Call::default().run(server, child));
}

/// Claim templates are immutable, and `spec.theirs` is invalid beside the size 2.
pub(super) fn server(kind: &'static str) -> Server {
    let (group, plural) = match kind {
        "StatefulSet" => ("apps", "statefulsets"),
        "Job" => ("batch", "jobs"),
        "Secret" => ("", "secrets"),
        "ConfigMap" => ("", "configmaps"),
        "Service" => ("", "services"),
        "Pod" => ("", "pods"),
        "PersistentVolumeClaim" => ("", "persistentvolumeclaims"),
        _ => ("example.com", "clusters"),
    };
    let mut server = Server::new(Resource::namespaced(group, "v1", plural, kind), move |new, old| {
        if is_changed(new, old, "/spec/volumeClaimTemplates") {
            return Some(invalid("spec", "updates are forbidden"));
        }
        if kind == "Job" && is_changed(new, old, "/spec/template") {
            return Some(invalid("spec.template", "field is immutable"));
        }
        (new["spec"]["size"] == 2 && !new["spec"]["theirs"].is_null()).then(|| invalid("spec.theirs", "not with 2"))
    });
    server.parent["metadata"]["creationTimestamp"] = "2020-01-01T00:00:00Z".into();
    server
}

pub(super) fn with_options(child: Child, options: &str) -> Child {
    options.split_whitespace().fold(child, |child, option| match option {
        "adopt" => child.adopt(),
        "create_only" => child.create_only(),
        "immutable" => child.immutable("/spec/size"),
        "keep" => child.keep(),
        "keep_nulls" => child.keep_nulls(),
        "never_wait" => child.never_wait(),
        "outlive_parent" => child.outlive_parent(),
        "recreate" => child.recreate(),
        "recreate_orphaning" => child.recreate_orphaning(),
        "run_once" => child.run_once(),
        pointer => child.release(pointer),
    })
}

fn sized(server: &Server, size: u8) -> Child {
    server.child(json!({"spec": {"size": size}}))
}

/// A server that has a child of the size 1.
fn with_child(kind: &'static str, options: &str) -> Server {
    let mut server = server(kind);
    server.apply(with_options(sized(&server, 1), options)).unwrap();
    server
}

#[test]
fn options_give_the_pinned_bodies() {
    let set = json!({"spec": {"replicas": 2, "unset": null, "template": {"spec": {}}}});
    let job = json!({"spec": {"ttlSecondsAfterFinished": 5, "template": {"spec": {"a": 1}}}});
    let secret = json!({"data": {"a": "YQ=="}, "stringData": {"b": "b"}});
    let general = ",keep,outlive_parent,keep outlive_parent,create_only,create_only outlive_parent,recreate,\
                   recreate_orphaning,create_only recreate_orphaning,keep_nulls,never_wait,/spec/replicas,keep recreate";
    for (kind, contents, options) in [
        ("StatefulSet", set, general),
        ("Job", job, "run_once,run_once keep,run_once recreate,run_once create_only recreate"),
        ("Secret", secret, ",create_only,create_only outlive_parent,recreate,/stringData/b"),
        ("Cluster", json!({"spec": {"size": 1}}), "recreate,recreate immutable"),
    ] {
        for options in options.split(',') {
            let mut server = server(kind);
            let child = with_options(server.child(contents.clone()), options);
            pin(&format!("new {kind} [{options}]"), &mut server, child);
        }
    }
}

#[test]
fn inherited_labels_give_the_pinned_bodies() {
    // A warning names the first inherited key, so these are in the order that they have without `preserve_order` too.
    let tracking = json!({"annotations": {APPLIED: "1"}, "labels": {MANAGED_BY: "Helm", PART_OF: "s"}});
    let inheriting = |server: &Server, inherited: &Value, size: u8| {
        let holder = json!({"metadata": merged(json!({"name": "c"}), inherited)});
        let spec = json!({"size": size, "template": holder, "volumeClaimTemplates": [holder]});
        server.child(merged(holder, &json!({"spec": spec})))
    };
    let untracked = json!({"labels": {"app": "a"}});
    for (kind, options) in [("StatefulSet", ""), ("StatefulSet", "create_only"), ("Service", ""), ("Pod", "")] {
        let mut server = server(kind);
        merge(&mut server.parent["metadata"], &tracking);
        let child = with_options(inheriting(&server, &tracking, 1), options);
        pin(&format!("inherits: new {kind} [{options}]"), &mut server, child);
    }
    // The parent gains its labels after the child was created, so the stored child has what was stated.
    for (stored, before) in [("all", &tracking), ("none", &json!({}))] {
        let mut server = server("StatefulSet");
        server.apply(inheriting(&server, before, 1)).unwrap();
        merge(&mut server.parent["metadata"], &tracking);
        for (case, size) in [("same", 1), ("changed", 3), ("deleted", 3)] {
            server.restart_controller();
            if case == "deleted" {
                server.deleted = Some(server.child.take());
            }
            let child = inheriting(&server, &tracking, size);
            pin(&format!("inherits: {stored} stored, {case}"), &mut server, child);
        }
    }
    let mut server = server("StatefulSet");
    server.apply(inheriting(&server, &json!({"labels": {"app": "a", MANAGED_BY: "Helm"}}), 1)).unwrap();
    let child = inheriting(&server, &untracked, 3);
    check(
        "claim labels: deleted meanwhile",
        Call::racing(0, |server| server.child = Value::Null).run(&mut server, child),
    );
}

#[test]
fn stored_objects_get_the_pinned_requests() {
    let foreign = json!({"informer-child": "1 old 0000000000000001 keep my operator"});
    let located = merged(foreign.clone(), &json!({"informer-child-parent": "1 old v1 Other others ns/q"}));
    let overwritten = |server: &mut Server| {
        server.child["metadata"]["annotations"][ANNOTATION] = "1 u 0000000000000001 prune my operator".into();
        server.edit(json!({}));
    };
    for (case, metadata) in [
        ("terminating", json!({"deletionTimestamp": "2020-01-01T00:00:00Z"})),
        ("orphaned", json!({"ownerReferences": null})),
        ("unmarked", json!({"ownerReferences": null, "annotations": null})),
        ("kept for another", json!({"ownerReferences": null, "annotations": foreign})),
        ("kept for another kind", json!({"ownerReferences": null, "annotations": located})),
    ] {
        for mode in [ApplyMode::Write, ApplyMode::Plan, ApplyMode::ReadOnly] {
            let mut server = with_child("StatefulSet", "");
            server.edit(json!({"metadata": metadata}));
            server.mode = mode;
            let child = sized(&server, 1);
            pin(&format!("{case}, {mode:?}"), &mut server, child);
        }
    }
    let mut server = with_child("Cluster", "");
    let child = sized(&server, 1);
    overwritten(&mut server);
    pin("overwritten", &mut server, child.clone());
    let rounds = (0..12).map(|_| {
        server.edit(json!({"spec": {"size": 5}}));
        Call::default().run(&mut server, child.clone())
    });
    check("contested", rounds.last().unwrap());

    let mut server = with_child("StatefulSet", "recreate");
    server.edit(json!({"spec": {"replicas": 4}, "metadata": {"deletionTimestamp": "2020-01-01T00:00:00Z"}}));
    let child = sized(&server, 1).recreate();
    pin("terminating with replicas", &mut server, child);

    for mode in [ApplyMode::Write, ApplyMode::Plan] {
        let mut server = with_child("Cluster", "");
        server.edit(json!({"spec": {"map": {"a": 1}}}));
        server.mode = mode;
        let child = server.child(json!({"spec": {"map": null}})).keep_nulls();
        pin(&format!("nulls, {mode:?}"), &mut server, child);
    }
}

#[test]
fn data_gets_the_pinned_requests() {
    let guarded = |past| Call { created: Some(past), ..Call::default() };
    let mut server = server("Secret");
    let child = server.child(json!({"stringData": {"k": "v"}})).create_only();
    check("data: new", guarded(Past::Unknown).run(&mut server, child.clone()));
    server.edit(json!({"metadata": {"deletionTimestamp": "2020-01-01T00:00:00Z"}}));
    check("data: terminating", guarded(Past::Existed).run(&mut server, child.clone()));
    server.child = Value::Null;
    check("data: lost", guarded(Past::Unknown).run(&mut server, child.clone()));
    for note in server.parent["metadata"]["annotations"].as_object_mut().unwrap().values_mut() {
        *note = PERMISSION.into();
    }
    check("data: renewed", guarded(Past::Existed).run(&mut server, child));
}

#[test]
fn finished_job_gets_the_pinned_requests() {
    for mode in [ApplyMode::Write, ApplyMode::Plan, ApplyMode::ReadOnly] {
        let mut server = server("Job");
        let job = server.child(json!({"spec": {"ttlSecondsAfterFinished": 5, "template": {"spec": {}}}})).run_once();
        server.apply(job.clone()).unwrap();
        server.edit(json!({"status": {"conditions": [{"type": "Complete", "status": "True"}]}}));
        server.mode = mode;
        pin(&format!("job: succeeded, {mode:?}"), &mut server, job.clone());
        pin(&format!("job: kept, {mode:?}"), &mut server, job.clone().keep());
        server.child = Value::Null;
        server.parent["metadata"]["annotations"] = json!({});
        pin(&format!("job: gone, {mode:?}"), &mut server, job);
    }
}

/// Each request of each procedure is refused in turn, in each way. Only the names of the requests are compared.
#[test]
fn refusals_get_the_pinned_requests() {
    type Procedure = fn() -> (Server, Child);
    let procedures: [(&str, Procedure); 6] = [
        ("create", || (server("Cluster"), sized(&server("Cluster"), 1).outlive_parent())),
        ("adopt", || {
            let mut server = with_child("Cluster", "outlive_parent");
            server.edit(json!({"metadata": {"annotations": {ANNOTATION: "1 old 1 keep my operator"}}}));
            let child = sized(&server, 1).create_only();
            (server, child)
        }),
        ("record", || {
            let mut server = with_child("Cluster", "");
            server.restart_controller();
            let child = with_options(sized(&server, 1), "recreate immutable");
            (server, child)
        }),
        ("repair", || {
            let mut server = with_child("Service", "");
            server.edit(json!({"spec": {"theirs": 1}}));
            let child = sized(&server, 2);
            (server, child)
        }),
        ("recreate", || {
            let mut server = with_child("StatefulSet", "recreate");
            server.edit(json!({"spec": {"replicas": 4}}));
            let child = server.child(json!({"spec": {"volumeClaimTemplates": [{"spec": {}}]}})).recreate();
            (server, child)
        }),
        ("job", || {
            let mut server = server("Job");
            let job = server.child(json!({"spec": {"ttlSecondsAfterFinished": 5}})).run_once();
            server.apply(job.clone()).unwrap();
            server.edit(json!({"status": {"conditions": [{"type": "Complete", "status": "True"}]}}));
            (server, job)
        }),
    ];
    let refusals =
        [Refusal::NotFound, Refusal::Conflict, Refusal::DroppedVersion, Refusal::Rejected(403), denied("spec")];
    for (name, procedure) in procedures {
        for mode in [ApplyMode::Write, ApplyMode::Plan] {
            let run = |call: Call| {
                let (mut server, child) = procedure();
                server.mode = mode;
                (call.run(&mut server, child), server.requests.len())
            };
            let (transcript, requests) = run(Call::default());
            check(&format!("{name}, {mode:?}"), transcript);
            for index in 0..requests {
                let outcomes = refusals.iter().map(|refusal| outline(&run(Call::refusing(index, refusal.clone())).0));
                check(&format!("{name}, {mode:?}, request {index} refused"), outcomes.collect());
            }
        }
    }
    let (mut server, child) = procedures[3].1();
    let conflicts = |_, server: &mut Server| {
        server.edit(json!({}));
        None
    };
    let transcript = Call { interference: Some(Box::new(conflicts)), ..Call::default() }.run(&mut server, child);
    check("endless conflicts", vec![outline(&transcript)]);
}

/// The first word of each line.
fn outline(transcript: &[Value]) -> Value {
    let words = transcript[1..].iter().map(|line| {
        let name = members(line).next().map_or(text(line), |(name, _)| name);
        name.split([' ', '(', ',']).next().unwrap()
    });
    Vec::from_iter(words).join(" ").into()
}

#[test]
#[expect(clippy::wildcard_enum_match_arm, reason = "`Debug` describes the other variants")]
fn leftover_has_the_pinned_decisions() {
    let ours = applied(&desired(child(json!({}))), json!({}));
    let kept = applied(&desired(child(json!({})).keep()), json!({}));
    let mut old_owner = json!([parent().reference]);
    old_owner[0]["apiVersion"] = "v0".into();
    let theirs = json!([entry("other", "Update", json!({}))]);
    let parents = [json!({}), json!({"deletionTimestamp": "2020-01-01T00:00:00Z"}), json!({"finalizers": ["orphan"]})];
    for (case, object, changes) in [
        ("ours", &ours, json!({})),
        ("terminating", &ours, json!({"deletionTimestamp": "2020-01-01T00:00:00Z"})),
        ("no owner", &ours, json!({"ownerReferences": null})),
        ("no entries", &ours, json!({"managedFields": null})),
        ("duplicate", &ours, json!({"managedFields": theirs})),
        ("no marker", &ours, json!({"annotations": null})),
        ("no marker or entries", &ours, json!({"annotations": null, "managedFields": null})),
        ("never ours", &ours, json!({"annotations": null, "managedFields": theirs})),
        ("unknown marker", &ours, json!({"annotations": {ANNOTATION: "2"}})),
        ("kept", &kept, json!({})),
        ("kept with an old owner", &kept, json!({"ownerReferences": old_owner})),
    ] {
        let mut live = object.clone();
        merge(&mut live["metadata"], &changes);
        let mut decisions = Vec::new();
        for parent in parents.clone().map(parent_with) {
            decisions.push(json!([parent.leaves(&metadata(&live["metadata"])), parent.keeps(&live)]));
            for stored in [Stored::Cached(live.clone()), Stored::Read(live.clone())] {
                decisions.extend([false, true].map(|was_applied| match parent.leftover(&stored, was_applied) {
                    Leftover::Patch(patch) => patch,
                    other => format!("{other:?}").into(),
                }));
            }
        }
        check(&format!("leftover: {case}"), decisions);
    }
}
