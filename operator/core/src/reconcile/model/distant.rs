//! Histories of namespaced parents with children elsewhere, and the oracle of the harm to those who live there.
//!
//! All parents follow one script, so they compete for the same names.

use super::app::{HOME, MANAGER, ZONES, cluster_ip, index, namespace};
use super::caches::HIDDEN;
use super::driver::Run;
use super::incidents::Incident::{Delete, Failover, ToggleMembership};
use super::random::run_histories;
use super::reconciler::Habit;
use super::script::{ALWAYS, Call, apply, forbidden, scripted, status};
use super::server::{Change, Id, Kind};
use super::world::{Setup, World};
use crate::children::Child;
use crate::json::{items, text};
use informer_core::object::Key;
use serde_json::{Value, json};
use std::prelude::rust_2024::*;
use std::{format, vec};

const READ_OF_PARENT: &str = "GET /apis/example.com/v1/namespaces/home/apps/";

fn copy(zone: usize) -> Id {
    Id::new(Kind::Secret, ZONES[zone], "token")
}

fn role() -> Id {
    Id::new(Kind::ClusterRole, "", "reader")
}

fn database() -> Id {
    Id::new(Kind::Database, ZONES[0], "orders")
}

fn setup() -> Setup {
    Setup { has_distant_children: true, has_finalizer: false, habit: Habit::IgnoresErrors, ..scripted() }
}

fn with_children(setup: Setup, children: &[Id]) -> World {
    let mut world = World::new(0, setup);
    world.play(children.iter().map(apply));
    assert!(children.iter().all(|id| world.exists(id)));
    world
}

/// The uid and the key of the parent in the marker of a distant child.
fn claim(child: &Value) -> Option<(&str, Key)> {
    let marker: Vec<&str> = child["metadata"]["annotations"]["informer-child"].as_str()?.split(' ').collect();
    let ["2", uid, _, "prune", origin, MANAGER] = marker[..] else { return None };
    Some((uid, origin.strip_prefix("example.com/App/")?.parse().ok()?))
}

impl World {
    /// Checks a change that a request of `run` has made outside the parents' namespace.
    pub(super) fn check_distant_change(&self, run: &Run, Change { id, old, new, .. }: &Change) {
        if id.key.namespace() == HOME || old.is_null() {
            return;
        }
        let (uid, parent) = claim(old).expect("an object without our marker was written");
        assert_eq!(parent, run.cached.key().to_key(), "the child of another parent was written");
        let is_parent_alive = self.parent(index(&parent))["metadata"]["uid"] == uid;
        if !new.is_null() {
            assert!(!is_parent_alive || claim(new) == claim(old), "a child was taken from its living parent");
            return;
        }
        assert!(id.kind != Kind::Database, "data was deleted");
        assert!(items(&old["metadata"]["managedFields"]).iter().any(|entry| entry["manager"] == MANAGER), "{old}");
        // Only the random histories have a filter, and they always want this child.
        let is_always_wanted = self.setup.has_filter && *id == copy(0);
        let is_sweep = run.cached.uid() == *"gone";
        assert!(!is_parent_alive || !(is_sweep || is_always_wanted), "a living parent has lost {old}");
    }

    fn remove_parent(&mut self, index: usize) {
        self.server.delete(&self.setup.app(index).parent());
        self.react();
    }

    fn add_parent(&mut self, index: usize) {
        self.create_parent(index, self.setup.spec, json!({}));
        self.react();
    }

    fn hide_parent(&mut self, index: usize, is_hidden: bool) {
        let labels = json!({"labels": {HIDDEN: is_hidden.then_some("yes")}});
        self.tamper(&self.setup.app(index).parent(), json!({"metadata": labels}));
        self.react();
    }

    /// Another client creates the object at `to` from that at `from`, without these members of its metadata.
    fn duplicate(&mut self, from: &Id, to: &Id, lost: &[&str]) {
        let mut object = self.server.get(from).clone();
        object["metadata"].as_object_mut().unwrap().retain(|name, _| !lost.contains(&name.as_str()));
        if !to.key.namespace().is_empty() {
            object["metadata"]["namespace"] = to.key.namespace().into();
        }
        self.server.delete(to);
        self.server.store(to, object);
        self.react();
    }

    fn restore_child(&mut self, id: &Id) {
        self.duplicate(id, id, &["ownerReferences", "managedFields"]);
    }

    fn is_of_living_parent(&self, id: &Id) -> bool {
        claim(self.server.get(id)).is_some_and(|(uid, parent)| self.parent(index(&parent))["metadata"]["uid"] == uid)
    }
}

#[test]
fn child_has_its_stored_format_and_a_restart_writes_nothing() {
    let mut world = with_children(setup(), &[copy(0), role()]);
    let uid = text(&world.parent(0)["metadata"]["uid"]).to_owned();
    let home = &world.server.get(&namespace(HOME))["metadata"]["uid"];
    let owner = json!({"apiVersion": "v1", "kind": "Namespace", "name": HOME, "uid": home, "controller": true});
    for id in [copy(0), role()] {
        let metadata = &world.server.get(&id)["metadata"];
        assert_eq!(metadata["ownerReferences"], json!([owner]));
        let marker = text(&metadata["annotations"]["informer-child"]);
        let hash = marker.split(' ').nth(2).unwrap();
        assert_eq!(marker, format!("2 {uid} {hash} prune example.com/App/home/app0000 operator"));
    }
    assert!(world.is_ready(0) && world.parent(0)["metadata"]["finalizers"].is_null());
    assert_eq!(world.count_requests("GET /api/v1/namespaces/home"), 1);

    world.writes = 0;
    world.happen(Failover, 0);
    world.run_for(30);
    assert_eq!(world.writes, 0);
}

#[test]
fn undeclared_kind_and_unsafe_options_are_refused() {
    let mut world = World::new(0, setup());
    let undeclared = Id::new(Kind::ConfigMap, ZONES[0], "settings");
    world.play([apply(&undeclared)]);
    world.assert_ready_says("ReconcileFailed", "Controller::manages_kind_elsewhere");

    type WithOption = fn(Child) -> Child;
    let options: [(WithOption, &str); 5] = [
        (Child::adopt, "option adopt"),
        (Child::create_only, "option create_only"),
        (Child::keep, "option keep"),
        (Child::outlive_parent, "option outlive_parent"),
        (Child::shared, "cannot set fields"),
    ];
    for (option, message) in options {
        world.play([Call::Apply(option(Child::new(copy(0).header())))]);
        world.assert_ready_says("ReconcileFailed", message);
    }
    assert!(!world.exists(&undeclared) && !world.exists(&copy(0)));

    let at_home = Id::new(Kind::Secret, HOME, "token");
    world.play([Call::Apply(Child::new(at_home.header()).create_only().keep())]);
    assert!(world.is_ready(0));
    assert_eq!(world.server.get(&at_home)["metadata"]["ownerReferences"][0]["kind"], "App");
}

#[test]
fn unwanted_child_is_pruned_and_a_copy_of_it_stays() {
    let mut world = with_children(setup(), &[copy(0), copy(1), role()]);
    world.duplicate(&copy(1), &copy(2), &["managedFields"]);
    world.play([apply(&copy(0))]);
    assert_eq!([copy(0), copy(1), copy(2), role()].map(|id| world.exists(&id)), [true, false, true, false]);
    world.remove_parent(0);
    world.run_for(30);
    assert!(!world.exists(&copy(0)) && world.exists(&copy(2)));
}

#[test]
fn object_without_the_marker_is_never_taken() {
    let mut world = with_children(setup(), &[copy(0)]);
    world.server.store(&copy(1), copy(1).header());
    // The restored child of a parent in that namespace.
    let marker = json!({"informer-child": "1 other 0000000000000000 prune operator"});
    world.server.store(&copy(2), copy(2).with(json!({"metadata": {"annotations": marker}})));
    world.tamper(&copy(0), json!({"metadata": {"annotations": null, "ownerReferences": null}}));
    for zone in 0..3 {
        world.play([apply(&copy(zone))]);
        world.assert_ready_says("ReconcileFailed", "it is not this parent's child");
    }
    world.remove_parent(0);
    world.run_for(30);
    assert!((0..3).all(|zone| world.exists(&copy(zone))));
}

#[test]
fn parent_does_not_adopt_the_restored_child_of_another_namespace() {
    let mut world = World::new(0, setup());
    let id = Id::new(Kind::Secret, HOME, "token");
    let marker = json!({"informer-child": "2 other 0000000000000000 prune example.com/App/zone-a/app0000 operator"});
    let theirs = world.server.store(&id, id.with(json!({"metadata": {"annotations": marker}})));
    world.server.changes.clear();
    world.play([Call::Apply(Child::new(id.header()).adopt())]);
    world.assert_ready_says("ReconcileFailed", "it belongs to the App zone-a/app0000");
    assert_eq!(*world.server.get(&id), *theirs);
}

#[test]
fn name_passes_to_another_parent_only_when_the_first_is_gone() {
    let mut world = with_children(Setup { parents: 2, ..setup() }, &[copy(0)]);
    world.enqueue(1);
    world.run_for(30);
    assert!(world.is_ready(0) && !world.is_ready(1));
    world.remove_parent(0);
    world.run_for(30);
    assert!(world.is_ready(1) && world.is_of_living_parent(&copy(0)));
}

#[test]
fn sweep_after_a_downtime_needs_a_404_that_names_the_parent_and_leaves_data() {
    let no_proofs = [forbidden(), status(504, "timeout", Value::Null), status(404, "no such resource", Value::Null)];
    for response in no_proofs {
        let mut world = with_children(setup(), &[copy(0), role(), database()]);
        world.reject(READ_OF_PARENT, ALWAYS, response);
        world.remove_parent(0);
        world.happen(Failover, 0);
        world.run_for(30);
        assert!(world.exists(&copy(0)) && world.exists(&role()));
        world.end_rejections();
        world.run_for(120);
        assert_eq!([copy(0), role(), database()].map(|id| world.exists(&id)), [false, false, true]);
        assert_eq!(world.requests_in(3600), 0);
    }
}

#[test]
fn parent_that_the_cache_hides_is_not_gone() {
    let mut world = with_children(Setup { has_filter: true, ..setup() }, &[copy(0)]);
    world.hide_parent(0, true);
    world.happen(Failover, 0);
    assert_eq!(world.requests_in(3600), 1);
    assert!(world.exists(&copy(0)));
}

#[test]
fn recreated_parent_takes_over_what_it_wants_and_prunes_the_rest() {
    let mut world = with_children(setup(), &[copy(0), copy(1)]);
    let uid = world.server.get(&copy(0))["metadata"]["uid"].clone();
    world.remove_parent(0);
    world.add_parent(0);
    world.script_next([apply(&copy(0))]);
    world.happen(Failover, 0);
    world.run_for(30);
    assert!(world.is_ready(0) && world.is_of_living_parent(&copy(0)) && !world.exists(&copy(1)));
    assert_eq!(world.server.get(&copy(0))["metadata"]["uid"], uid);
}

#[test]
fn recreated_parent_replaces_an_immutable_child_only_if_we_have_applied_that() {
    let service = Id::new(Kind::Service, ZONES[0], "gateway");
    let at =
        |address| Call::Apply(Child::new(service.with(json!({"spec": {"clusterIP": cluster_ip(address)}}))).recreate());
    for (is_restored, expected) in [(false, 2), (true, 1)] {
        let mut world = World::new(0, setup());
        world.play([at(1)]);
        world.remove_parent(0);
        world.add_parent(0);
        if is_restored {
            world.restore_child(&service);
        }
        world.script_next([at(2)]);
        world.happen(Failover, 0);
        world.run_for(30);
        assert_eq!(world.server.get(&service)["spec"]["clusterIP"], cluster_ip(expected));
    }
}

#[test]
fn restored_children_wait_for_their_parent() {
    let children = [copy(0), role(), database()];
    let mut world = with_children(setup(), &children);
    world.remove_parent(0);
    for id in &children {
        world.restore_child(id);
    }
    world.happen(Failover, 0);
    world.run_for(600);
    world.add_parent(0);
    world.run_for(30);
    assert!(children.iter().all(|id| world.is_of_living_parent(id)));
    assert_eq!(world.count_requests("DELETE"), 0);
    world.remove_parent(0);
    world.run_for(30);
    assert_eq!(children.map(|id| world.exists(&id)), [false, false, true]);
}

#[test]
fn child_of_an_earlier_namespace_is_left_to_the_garbage_collector() {
    let mut world = with_children(setup(), &[database()]);
    world.remove_parent(0);
    world.server.delete(&namespace(HOME));
    world.server.store(&namespace(HOME), namespace(HOME).header());
    world.add_parent(0);
    world.run_for(30);
    world.assert_ready_says("ReconcileFailed", "its owner is not the Namespace that its parent is in");
}

#[test]
fn namespace_that_is_replaced_around_its_parent_becomes_the_owner() {
    let mut world = with_children(setup(), &[copy(0)]);
    world.server.delete(&namespace(HOME));
    let home = world.server.store(&namespace(HOME), namespace(HOME).header());
    world.server.delete(&copy(0));
    world.run_again();
    assert_eq!(world.server.get(&copy(0))["metadata"]["ownerReferences"][0]["uid"], home["metadata"]["uid"]);
}

#[test]
fn forbidden_or_terminating_namespace_stops_no_other() {
    let terminating = status(403, "it is being terminated", json!({"reason": "NamespaceTerminating"}));
    for (response, reason) in [(forbidden(), "ReconcileFailed"), (terminating, "NamespaceTerminating")] {
        let mut world = with_children(Setup { prunes_other_namespaces: true, ..setup() }, &[copy(2), role()]);
        world.reject("PATCH /api/v1/namespaces/zone-a/", ALWAYS, response);
        world.play([apply(&copy(0)), apply(&copy(1))]);
        world.assert_ready_says(reason, "");
        // The failed child may have been meant to replace the cluster-scoped one.
        assert_eq!([copy(1), copy(2), role()].map(|id| world.exists(&id)), [true, false, true]);
    }
}

#[test]
fn teardown_and_cleanup_delete_the_children() {
    for incident in [ToggleMembership, Delete] {
        let mut world = with_children(Setup { has_finalizer: true, ..setup() }, &[copy(0), role()]);
        world.happen(incident, 0);
        world.run_for(30);
        assert!(!world.exists(&copy(0)) && !world.exists(&role()));
    }
}

/// Two parents come, go and hide, and their children are deleted and restored, while requests fail.
fn random_history(seed: u64) {
    let setup = Setup { parents: 2, has_filter: true, prunes_other_namespaces: seed.is_multiple_of(2), ..setup() };
    let mut world = World::new(seed, setup);
    let stranger = world.server.store(&copy(2), copy(2).header());
    let mut wanted = vec![copy(0), database()];
    world.script_next(wanted.iter().map(apply));
    world.has_faults = true;
    for _ in 0..30 {
        let index = world.below(2) as usize;
        let child = [copy(0), copy(1), role()][world.below(3) as usize].clone();
        let exists = !world.parent(index).is_null();
        match world.below(8) {
            0 | 1 if exists => world.remove_parent(index),
            _ if !exists => world.add_parent(index),
            2 => {
                let is_hidden = world.one_in(2);
                world.hide_parent(index, is_hidden);
            }
            3 => world.happen(Failover, 0),
            4 => world.server.delete(&child),
            5 if world.exists(&child) => world.restore_child(&child),
            _ => {
                wanted.truncate(2);
                wanted.extend([copy(1), copy(2), role()].into_iter().filter(|_| world.one_in(2)));
                world.script_next(wanted.iter().map(apply));
                world.enqueue(index);
            }
        }
        world.react();
        let steps = world.pick(&[0, 5, 30, 300]);
        for _ in 0..steps {
            world.step();
        }
    }

    world.has_faults = false;
    wanted.retain(|id| *id != copy(2));
    world.script_next(wanted.iter().map(apply));
    for index in 0..2 {
        if world.parent(index).is_null() {
            world.add_parent(index);
        }
        world.hide_parent(index, false);
        world.enqueue(index);
    }
    world.run_for(120);
    assert!(wanted.iter().all(|id| world.is_of_living_parent(id)), "a wanted child is missing");

    world.remove_parent(0);
    world.remove_parent(1);
    world.run_for(120);
    let has_owner = |id: &Id| world.server.get(id)["metadata"]["ownerReferences"].is_array();
    assert!(![copy(0), copy(1), role()].iter().any(has_owner), "a child has outlived its parent");
    assert!(world.exists(&database()) && *world.server.get(&copy(2)) == *stranger);
}

#[test]
fn random_histories_harm_no_neighbour_and_leave_no_child() {
    run_histories(8, random_history);
}
