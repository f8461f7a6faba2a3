//! Scripted histories for the rarer reasons to keep an unwanted child.

use super::app::HOME;
use super::caches::HIDDEN;
use super::incidents::Incident;
use super::reconciler::Habit;
use super::rollouts::NEXT;
use super::script::{ALWAYS, Call, apply, forbidden, scripted, status};
use super::server::{Id, Kind};
use super::world::{Setup, World};
use crate::children::Child;
use crate::rollout::RolloutPhase;
use serde_json::{Value, json};
use std::format;

fn config_map(namespace: &str, name: &str) -> Id {
    Id::new(Kind::ConfigMap, namespace, name)
}

/// A cluster-scoped parent whose reconciler goes on after each error, and has promised that.
fn across_namespaces() -> Setup {
    Setup { is_cluster_scoped: true, habit: Habit::IgnoresErrors, prunes_other_namespaces: true, ..scripted() }
}

/// Two Pods, of which a partition may hold one back. They require the ConfigMap `config`.
fn stateful_set(id: &Id, config: &str) -> Value {
    let container = json!({"name": "app", "envFrom": [{"configMapRef": {"name": config}}]});
    id.with(json!({"spec": {
        "replicas": 2,
        "selector": {"matchLabels": {"app": "app0000"}},
        "updateStrategy": {"rollingUpdate": {"partition": 1}},
        "template": {"spec": {"containers": [container]}},
    }}))
}

/// The status of a [`stateful_set`] that is ready.
fn updated_replicas(count: u8) -> Value {
    json!({"status": {
        "observedGeneration": 1, "replicas": 2, "readyReplicas": 2, "availableReplicas": 2, "updatedReplicas": count,
    }})
}

#[test]
fn kept_child_gets_the_current_api_version_of_its_owner() {
    let conflict = status(409, "the object has been modified", Value::Null);
    for (count, rejection, expected) in [(0, forbidden(), "v1"), (1, conflict, "v1"), (ALWAYS, forbidden(), "v1beta1")]
    {
        let kept = config_map(HOME, "kept");
        let other = config_map(HOME, "other");
        let mut world = World::new(0, scripted());
        world.play([Call::Apply(Child::new(kept.header()).keep())]);
        world.play([apply(&other)]);

        let mut owners = world.server.get(&kept)["metadata"]["ownerReferences"].clone();
        owners[0]["apiVersion"] = "example.com/v1beta1".into();
        world.tamper(&kept, json!({"metadata": {"ownerReferences": owners}}));
        world.reject("kept merge", count, rejection);
        world.play([]);
        let owner = &world.server.get(&kept)["metadata"]["ownerReferences"][0];
        assert_eq!(owner["apiVersion"], format!("example.com/{expected}"));
        assert_eq!(world.is_ready(0), expected == "v1");
        assert!(!world.exists(&other));
    }
}

#[test]
fn copy_of_a_child_stays_until_its_parent_is_deleted() {
    let original = config_map(HOME, "original");
    let copy = config_map(HOME, "copy");
    let mut world = World::new(0, scripted());
    world.play([apply(&original)]);
    let mut object = world.server.get(&original).clone();
    object["metadata"]["name"] = "copy".into();
    object["metadata"]["managedFields"][0]["manager"] = "kubectl".into();
    world.server.store(&copy, object);

    world.play([]);
    assert!(world.exists(&copy) && !world.exists(&original) && world.is_ready(0));
    world.happen(Incident::Delete, 0);
    world.run_for(1);
    assert!(!world.exists(&copy));
}

#[test]
fn configuration_stays_while_no_pod_shows_what_an_earlier_template_names() {
    let old = config_map(HOME, "old");
    let set = Id::new(Kind::StatefulSet, HOME, "set");
    let workload = Call::Apply(Child::new(stateful_set(&set, "new")));
    let mut world = World::new(0, scripted());
    world.play([apply(&old), workload.clone()]);
    world.tamper(&set, updated_replicas(1));
    world.play([workload]);
    assert!(world.exists(&old) && world.is_ready(0));
    assert_eq!(world.count_events("LeftoverChild", "no Pod shows that now"), 1);

    world.tamper(&set, updated_replicas(2));
    world.run_again();
    assert!(!world.exists(&old));
}

#[test]
fn cleanup_waits_for_a_child_with_a_finalizer_although_it_ignores_the_error() {
    let held = config_map(HOME, "held");
    let other = config_map(HOME, "other");
    let mut world = World::new(0, scripted());
    world.play([apply(&held), apply(&other)]);
    world.tamper(&held, json!({"metadata": {"finalizers": ["example.org/backup"]}}));
    world.happen(Incident::Delete, 0);
    world.run_for(60);
    assert!(world.exists(&held) && !world.exists(&other));
    world.assert_ready_says("Terminating", "waiting for ConfigMap home/held");

    world.server.delete(&held);
    world.react();
    world.run_for(1);
    assert!(world.remaining_parents().is_empty());
}

#[test]
fn terminating_namespace_stops_only_its_own_pruning_unless_the_new_child_is_create_only() {
    for is_create_only in [false, true] {
        let old = ["zone-a", "zone-b"].map(|zone| config_map(zone, "old"));
        let mut world = World::new(0, Setup { is_cluster_scoped: true, ..scripted() });
        world.play(old.iter().map(apply));

        let terminating = status(403, "zone-a is being terminated", json!({"reason": "NamespaceTerminating"}));
        world.reject("zone-a/configmaps/new apply", ALWAYS, terminating);
        let new = Child::new(config_map("zone-a", "new").header());
        let further = config_map("zone-c", "new");
        world.play([Call::Apply(if is_create_only { new.create_only() } else { new }), apply(&further)]);
        world.assert_ready_says("NamespaceTerminating", "");
        assert_eq!(old.map(|id| world.exists(&id)), [true, is_create_only]);
        assert_eq!(world.exists(&further), !is_create_only);
    }
}

#[test]
fn failure_on_a_cluster_scoped_object_keeps_the_children_in_every_namespace() {
    let role = Id::new(Kind::ClusterRole, "", "role");
    let shared_role = Id::new(Kind::ClusterRole, "", "shared");
    let label = Child::new(shared_role.with(json!({"metadata": {"labels": {"app": "yes"}}}))).shared();
    let namespaced = apply(&config_map("zone-b", "new"));
    for (failing, stays) in [(apply(&role), true), (Call::Apply(label), true), (namespaced, false)] {
        let old = config_map("zone-a", "old");
        let mut world = World::new(0, across_namespaces());
        world.server.store(&shared_role, shared_role.header());
        world.play([apply(&old)]);
        for name in ["role", "shared", "new"] {
            world.reject(&format!("/{name} apply"), ALWAYS, forbidden());
        }
        world.play([failing]);
        world.assert_ready_says("ReconcileFailed", "does not allow it");
        assert_eq!(world.exists(&old), stays);

        world.end_rejections();
        world.run_again();
        assert!(!world.exists(&old) && world.is_ready(0));
    }
}

/// Applies `cluster_child`, and a ConfigMap and a NetworkPolicy in each of two zones. Then the only apply fails, in a
/// third zone. Returns for each of the two whether its ConfigMap and its NetworkPolicy remain.
fn remains_after_failure_elsewhere(cluster_child: &Id, contents: Value) -> [[bool; 2]; 2] {
    let zones = ["tenant", "zone-a"];
    let old = zones.map(|zone| [Kind::ConfigMap, Kind::NetworkPolicy].map(|kind| Id::new(kind, zone, "old")));
    let mut world = World::new(0, across_namespaces());
    let first = Call::Apply(Child::new(cluster_child.with(contents)));
    world.play([first].into_iter().chain(old.as_flattened().iter().map(apply)));
    assert!(old.as_flattened().iter().all(|id| world.exists(id)));

    world.reject("/new apply", ALWAYS, forbidden());
    world.play([apply(&config_map("zone-b", "new"))]);
    world.assert_ready_says("ReconcileFailed", "does not allow it");
    assert!(world.exists(cluster_child));
    old.map(|zone| zone.map(|id| world.exists(&id)))
}

#[test]
fn unwanted_namespace_spares_its_configuration_and_policy_after_a_failure_elsewhere() {
    let namespace = Id::new(Kind::Namespace, "", "tenant");
    assert_eq!(remains_after_failure_elsewhere(&namespace, json!({})), [[true, true], [false, false]]);
}

#[test]
fn unwanted_cluster_scoped_workload_spares_the_configuration_that_it_names_after_a_failure() {
    let engine = Id::new(Kind::Engine, "", "engine");
    for (settings, remains) in [("old", true), ("tenant/old", true), ("other", false)] {
        let contents = json!({"spec": {"settings": [settings]}});
        assert_eq!(remains_after_failure_elsewhere(&engine, contents), [[remains, false]; 2], "{settings}");
    }
    assert_eq!(remains_after_failure_elsewhere(&engine, json!({})), [[true, false]; 2], "its spec is unknown");
    let role = Id::new(Kind::ClusterRole, "", "role");
    assert_eq!(remains_after_failure_elsewhere(&role, json!({})), [[false, false], [false, false]]);
}

#[test]
fn kept_custom_resource_holds_its_input_without_stalling_a_rollout() {
    let [old, new] = ["credentials-1", "credentials-2"].map(|name| Id::new(Kind::Secret, HOME, name));
    let backup = Id::new(Kind::Database, HOME, "backup");
    let record = backup.with(json!({"spec": {"secretRef": {"name": "credentials-1"}}}));
    let mut world = World::new(0, Setup { has_rollout: true, ..scripted() });
    world.play([apply(&old), Call::Apply(Child::new(record).keep())]);
    world.play([apply(&new)]);
    assert!(world.exists(&old));
    world.assert_ready_says("Ready", "");

    world.restart(NEXT);
    world.run_for(60);
    assert!(world.exists(&old));
    world.assert_ready_says("Ready", "");
    assert_eq!(world.count(RolloutPhase::Complete), 1);

    world.server.delete(&backup);
    world.react();
    world.run_for(1);
    assert!(!world.exists(&old));
}

#[test]
fn input_of_a_kept_workload_is_reported_unless_that_is_scaled_to_zero() {
    let input = config_map(HOME, "input");
    let sets = ["first", "second"].map(|name| Id::new(Kind::StatefulSet, HOME, name));
    let keep = |set| Call::Apply(Child::new(stateful_set(set, "input")).keep());
    let mut world = World::new(0, scripted());
    world.play(sets.iter().map(keep).chain([apply(&input)]));

    world.tamper(&sets[0], json!({"spec": {"replicas": 0}}));
    world.play([]);
    world.assert_ready_says("LeftoverChild", "ConfigMap input is no longer applied");

    world.tamper(&sets[1], json!({"spec": {"replicas": 0}}));
    world.run_again();
    assert!(world.exists(&input));
    world.assert_ready_says("Ready", "");
}

#[test]
fn skipped_workload_that_the_cache_hides_keeps_its_configuration() {
    let [required, unused] = ["required", "unused"].map(|name| config_map(HOME, name));
    let set = Id::new(Kind::StatefulSet, HOME, "set");
    let mut world = World::new(0, Setup { has_filter: true, ..scripted() });
    let mut hidden = stateful_set(&set, "required");
    hidden["metadata"]["labels"][HIDDEN] = "yes".into();
    world.server.store(&set, hidden);
    world.tamper(&set, updated_replicas(2));
    world.play([apply(&required), apply(&unused)]);

    world.reject("statefulsets/set", ALWAYS, forbidden());
    world.play([Call::Skip(set.clone())]);
    assert!(world.exists(&required) && world.exists(&unused));

    world.end_rejections();
    world.run_again();
    assert!(world.exists(&required) && !world.exists(&unused));
    world.assert_ready_says("LeftoverChild", "StatefulSet set requires it");

    world.server.delete(&set);
    world.run_again();
    assert!(!world.exists(&required));
}

#[test]
fn renamed_claim_stays_and_is_reported_once() {
    for (is_cluster_scoped, name) in [(false, "Claim old is"), (true, "Claim home/old is")] {
        let [old, new] = ["old", "new"].map(|name| Id::new(Kind::Claim, HOME, name));
        let mut world = World::new(0, Setup { is_cluster_scoped, ..scripted() });
        for claim in [&old, &new] {
            world.play([Call::Apply(Child::new(claim.header()).keep())]);
        }
        world.happen(Incident::Failover, 0);
        world.run_again();
        assert!(world.exists(&old) && world.exists(&new));
        assert_eq!(world.count_events("LeftoverChild", name), 1);
    }
}

#[test]
fn late_apply_stops_the_pruning_until_it_is_awaited() {
    let [old, late] = ["old", "late"].map(|name| config_map(HOME, name));
    let late_call = Call::Late(Child::new(late.header()));
    let mut world = World::new(0, scripted());
    world.play([apply(&old), late_call.clone()]);
    world.play([late_call]);
    world.assert_ready_says("ReconcileFailed", "await the task that makes it");
    assert!(world.exists(&old) && !world.exists(&late));

    world.play([apply(&late)]);
    assert!(!world.exists(&old) && world.exists(&late) && world.is_ready(0));
}
