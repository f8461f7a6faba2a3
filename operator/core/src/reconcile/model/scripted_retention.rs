//! Scripted histories for what stays as long as a workload or a Namespace does, and for reads that pruning is refused.

use super::app::HOME;
use super::incidents::Incident;
use super::script::{ALWAYS, Call, apply, forbidden, scripted};
use super::server::{Id, Kind};
use super::world::{Setup, World};
use crate::children::Child;
use serde_json::{Value, json};

fn secret(name: &str) -> Id {
    Id::new(Kind::Secret, HOME, name)
}

fn template(secret: &str) -> Value {
    json!({"spec": {"containers": [{"name": "app", "envFrom": [{"secretRef": {"name": secret}}]}]}})
}

/// Its name does not contain the parent's.
fn set() -> Id {
    Id::new(Kind::StatefulSet, HOME, "set")
}

/// A workload whose Pods require this Secret.
fn workload(id: &Id, secret: &str) -> Child {
    let selector = json!({"matchLabels": {"app": "app0000"}});
    Child::new(id.with(json!({"spec": {"replicas": 1, "selector": selector, "template": template(secret)}})))
}

fn ready_status() -> Value {
    json!({"status": {
        "observedGeneration": 1, "replicas": 1, "readyReplicas": 1, "availableReplicas": 1, "updatedReplicas": 1,
    }})
}

impl World {
    fn delete(&mut self, id: &Id) {
        self.server.delete(id);
        self.react();
        self.run_for(1);
    }

    /// Leaves a child as a restore from a backup does: without an owner, and with the uid of an earlier parent.
    fn disown(&mut self, id: &Id) {
        let uid = self.parent(0)["metadata"]["uid"].as_str().unwrap();
        let annotations = serde_json::to_string(&self.server.get(id)["metadata"]["annotations"]).unwrap();
        let annotations: Value =
            serde_json::from_str(&annotations.replace(&std::format!("1 {uid} "), "1 old ")).unwrap();
        self.tamper(id, json!({"metadata": {"ownerReferences": null, "annotations": annotations}}));
    }
}

#[test]
fn secret_stays_as_long_as_a_workload_that_is_kept_outliving_or_restored() {
    let options: [fn(Child) -> Child; 3] = [Child::keep, Child::outlive_parent, |child| child];
    for (option, is_restored) in [(0, false), (0, true), (1, false), (1, true), (2, true)] {
        // The unused one has the name of the workload.
        let [used, unused] = ["used", "set"].map(secret);
        let mut world = World::new(0, scripted());
        world.play([apply(&used), apply(&unused), Call::Apply(options[option](workload(&set(), "used")))]);
        // The next reconcile must not adopt it again.
        world.script_next([]);
        if is_restored {
            world.disown(&set());
        }
        world.run_again();
        assert!(world.exists(&used) && !world.exists(&unused), "{option} {is_restored}");
        world.assert_ready_says("LeftoverChild", "StatefulSet set requires it");

        world.delete(&set());
        assert!(!world.exists(&used) && world.is_ready(0), "{option} {is_restored}");
    }
}

#[test]
fn excluded_parent_leaves_the_secret_of_a_restored_workload() {
    let [used, unused] = ["used", "unused"].map(secret);
    let mut world = World::new(0, scripted());
    world.play([apply(&used), apply(&unused), Call::Apply(workload(&set(), "used"))]);
    world.script_next([Call::Skip(set()), apply(&used), apply(&unused)]);
    world.disown(&set());
    world.happen(Incident::ToggleMembership, 0);
    world.run_for(30);
    assert!(world.exists(&used) && !world.exists(&unused));
}

#[test]
fn secret_stays_for_an_old_pod_of_a_workload_that_is_not_applied() {
    let old = secret("old");
    let mut world = World::new(0, scripted());
    world.tenants[0].held_template = Some(template("old"));
    world.play([apply(&old), Call::Apply(workload(&set(), "new").outlive_parent())]);
    world.play([]);
    assert!(world.exists(&old) && world.is_ready(0));

    world.tenants[0].held_template = None;
    world.tamper(&set(), ready_status());
    world.react();
    world.run_for(1);
    assert!(!world.exists(&old));
}

#[test]
fn workload_of_a_stranger_or_of_another_parent_keeps_nothing() {
    let used = secret("used");
    let stranger = Id::new(Kind::StatefulSet, HOME, "app0000-stranger");
    let mut world = World::new(0, scripted());
    world.server.store(&stranger, stranger.with(json!({"spec": {"template": template("used")}})));
    world.play([apply(&used), Call::Apply(workload(&set(), "used").outlive_parent())]);
    world.script_next([]);
    world.disown(&set());
    let record = "1 old example.com/v1 App apps home/other";
    world.tamper(&set(), json!({"metadata": {"annotations": {"informer-child-parent": record}}}));
    world.run_again();
    assert!(!world.exists(&used) && world.is_ready(0));
}

#[test]
fn secret_of_a_kept_job_stays_until_that_has_finished() {
    for ending in ["Complete", "Failed"] {
        let used = secret("used");
        let job = Id::new(Kind::Job, HOME, "backup");
        let mut world = World::new(0, scripted());
        world.play([apply(&used), Call::Apply(workload(&job, "used").keep())]);
        world.play([]);
        assert!(world.exists(&used) && world.is_ready(0));

        world.tamper(&job, json!({"status": {"conditions": [{"type": ending, "status": "True"}]}}));
        world.react();
        world.run_for(1);
        assert!(!world.exists(&used) && world.exists(&job));
    }
}

#[test]
fn secret_stays_while_a_custom_child_has_its_name_in_its_spec() {
    for is_applied in [true, false] {
        let [used, unused] = ["used", "sql"].map(secret);
        let id = Id::new(Kind::Database, HOME, "sql");
        let spec = json!({"users": [{"login": "used"}], "selector": {"matchLabels": {"app": "sql"}}});
        let database = Call::Apply(Child::new(id.with(json!({"spec": spec}))).keep());
        let mut world = World::new(0, scripted());
        world.play([apply(&used), apply(&unused), database.clone()]);
        world.tamper(&id, json!({"status": {"conditions": [{"type": "Ready", "status": "True"}]}}));
        world.play(is_applied.then_some(database));
        assert!(world.exists(&used) && !world.exists(&unused) && world.is_ready(0), "{is_applied}");
    }
}

#[test]
fn policy_and_limits_stay_as_long_as_their_unwanted_namespace() {
    let options: [fn(Child) -> Child; 3] = [|child| child, Child::keep, Child::outlive_parent];
    for (option, reason) in options.into_iter().zip(["LeftoverChild", "Ready", "Ready"]) {
        let [left, wanted] = ["left", "wanted"].map(|name| Id::new(Kind::Namespace, "", name));
        let guards =
            |namespace| [Kind::NetworkPolicy, Kind::Quota, Kind::LimitRange].map(|it| Id::new(it, namespace, "a"));
        let service = Id::new(Kind::Service, "left", "a");
        let mut world = World::new(0, Setup { is_cluster_scoped: true, ..scripted() });
        let contents = ["left", "wanted", "foreign"].map(guards);
        let namespaces = [Call::Apply(option(Child::new(left.header()))), apply(&wanted)];
        world.play(namespaces.into_iter().chain(contents.as_flattened().iter().chain([&service]).map(apply)));

        world.play([apply(&wanted)]);
        let remaining = |world: &World| contents.each_ref().map(|ids| ids.iter().filter(|id| world.exists(id)).count());
        assert_eq!(remaining(&world), [3, 0, 0]);
        assert!(!world.exists(&service));
        world.assert_ready_says(reason, "");

        world.delete(&left);
        assert_eq!(remaining(&world), [0; 3]);
    }
}

#[test]
fn forbidden_list_of_pods_keeps_the_secret_in_use() {
    for count in [1, ALWAYS] {
        let old = secret("old");
        let new = Call::Apply(workload(&set(), "new"));
        let mut world = World::new(0, scripted());
        world.tenants[0].held_template = Some(template("old"));
        world.play([apply(&old), new.clone()]);
        world.tamper(&set(), ready_status());
        world.reject("/pods?", count, forbidden());
        world.play([new]);
        assert!(world.exists(&old));
        world.assert_ready_says(if count == 1 { "Ready" } else { "ReconcileFailed" }, "");
    }
}

#[test]
fn forbidden_list_of_claims_withholds_the_update_of_a_stateful_set() {
    let with_claims = |secret| {
        let spec = json!({"template": template(secret), "volumeClaimTemplates": [{"metadata": {"name": "data"}}]});
        Call::Apply(Child::new(set().with(json!({"spec": spec}))))
    };
    let mut world = World::new(0, scripted());
    world.play([with_claims("old")]);
    world.reject("/persistentvolumeclaims?", ALWAYS, forbidden());
    world.play([with_claims("new")]);
    assert_eq!(world.server.get(&set())["spec"]["template"], template("old"));
    world.assert_ready_says("ReconcileFailed", "does not allow it");

    world.end_rejections();
    world.run_again();
    assert_eq!(world.server.get(&set())["spec"]["template"], template("new"));
}

/// Stops applying the Secret `old`. `interfere` runs just before the request that deletes it, which gets a conflict.
fn survives_conflict(interfere: impl FnOnce(&mut World)) -> bool {
    let old = secret("old");
    let new = Call::Apply(workload(&set(), "new"));
    let mut world = World::new(0, scripted());
    world.play([apply(&old), new.clone()]);
    world.tamper(&set(), ready_status());
    world.run_again();

    world.script_next([new]);
    world.enqueue(0);
    let is_deleting = |world: &World| {
        let mut runs = world.leader.tasks.iter().map(|task| &task.run);
        runs.any(|run| {
            run.outbox.borrow().iter().any(|it| super::transcript::request(run, &it.request).starts_with("DELETE"))
        })
    };
    while !is_deleting(&world) {
        assert!(world.step());
    }
    world.tamper(&old, json!({"metadata": {"labels": {"touched": "yes"}}}));
    interfere(&mut world);
    while !world.leader.tasks.is_empty() {
        world.step();
    }
    world.exists(&old)
}

#[test]
fn pruning_begins_again_after_a_conflict() {
    assert!(!survives_conflict(|_| {}));
    assert!(survives_conflict(|world| world.tenants[0].held_template = Some(template("old"))), "a Pod needs it");
    assert!(survives_conflict(|world| world.happen(Incident::Edit, 0)), "the new spec may want it");
    assert!(survives_conflict(|world| {
        let marker = world.server.get(&secret("old"))["metadata"]["annotations"]["informer-child"].as_str().unwrap();
        let hash = marker.split(' ').nth(2).unwrap();
        let create_only = marker.replace(hash, "0000000000000000");
        world.tamper(&secret("old"), json!({"metadata": {"annotations": {"informer-child": create_only}}}));
    }));
}
