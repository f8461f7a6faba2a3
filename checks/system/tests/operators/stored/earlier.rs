//! The formats that 2aa2b9c and 6c87e37 have added.
//!
//! Each `.json` file has the objects of [`operator`], built against that commit, on a live cluster of Kubernetes 1.36.
//! Each `.yaml` file is the output of its command `manifests`. Never regenerate these files. The operator stopped in the
//! rollout from release 1 to 2:
//!
//! | Parent | State |
//! |---|---|
//! | `a` | Complete. Under 6c87e37, its volume was replaced, and an administrator has accepted that. |
//! | `b` | Its new Pod fails. |
//! | `c` | It waits. |
//! | `d` | It waits. Under 6c87e37, its volume was replaced. |
//! | `e` | It waits, and has lost its password. |
//! | `f` | It waits, and its licence was deleted. |

use super::databases::{Share, operator};
use super::{Objects, put};
use crate::reconciles::condition;
use informer_blocking::prelude::Child;
use informer_operator::__private::needs::mark_release;
use informer_runtime::__private::{ManifestOptions, manifests};
use informer_testkit::Cluster;
use serde_json::{Value, json};

struct Release {
    commit: &'static str,
    objects: &'static str,
    manifests: &'static str,
    share: Share,
}

const FIRST: Release = Release {
    commit: "2aa2b9c",
    objects: include_str!("2aa2b9c.json"),
    manifests: include_str!("2aa2b9c.yaml"),
    share: None,
};

const SECOND: Release = Release {
    commit: "6c87e37",
    objects: include_str!("6c87e37.json"),
    manifests: include_str!("6c87e37.yaml"),
    share: Some(Child::shared),
};

/// Owners come before their dependents, which would otherwise be garbage.
const CHILDREN: [&str; 5] = ["secrets", "configmaps", "statefulsets", "persistentvolumeclaims", "pods"];

impl Release {
    fn objects(&self) -> Objects {
        serde_json::from_str(self.objects).unwrap()
    }

    fn printed(&self, kind: &str) -> Value {
        parse(self.manifests).into_iter().find(|object| object["kind"] == kind).unwrap()
    }

    fn load(&self, objects: &Objects) -> Cluster {
        let cluster = Cluster::simulated().unwrap();
        cluster.apply(&self.printed("CustomResourceDefinition").to_string()).unwrap();
        let (licences, passwords): (Vec<_>, Vec<_>) =
            objects["secrets"].iter().partition(|secret| secret["metadata"]["ownerReferences"].is_null());
        for licence in licences {
            put_at_its_version(&cluster, licence);
        }
        for plural in ["databases", "leases"].into_iter().chain(CHILDREN) {
            for object in objects[plural].iter().filter(|object| plural != "secrets" || passwords.contains(object)) {
                put(&cluster, plural, object);
            }
        }
        cluster
    }

    fn run_until_idle(&self, cluster: &Cluster) {
        let running = cluster.run(&operator("2", self.share)).unwrap();
        cluster.wait_idle(running.factory()).unwrap();
        running.stop().unwrap();
    }

    /// Runs the operator of this tree on the recorded objects, after `edit` has changed one of them.
    fn run_with_edit(&self, plural: &str, name: &str, edit: impl FnOnce(&mut Value)) -> Cluster {
        let mut objects = self.objects();
        edit(objects.get_mut(plural).unwrap().iter_mut().find(|it| it["metadata"]["name"] == name).unwrap());
        let cluster = self.load(&objects);
        self.run_until_idle(&cluster);
        cluster
    }
}

/// `ReadyNotes` has the resource version of each input, so other writes use up the versions before it.
fn put_at_its_version(cluster: &Cluster, secret: &Value) {
    let version: u64 = secret["metadata"]["resourceVersion"].as_str().unwrap().parse().unwrap();
    for number in cluster.server(|server| server.version()) + 1..version {
        let metadata = json!({"name": "padding", "namespace": "default", "labels": {"number": number.to_string()}});
        put(cluster, "configmaps", &json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata}));
    }
    put(cluster, "secrets", secret);
    assert_eq!(cluster.server(|server| server.version()), version);
}

fn parse(yaml: &str) -> Vec<Value> {
    serde_saphyr::from_multiple(yaml).unwrap()
}

fn condition_of(cluster: &Cluster, name: &str, type_: &str) -> Value {
    condition(&cluster.get("databases", name).unwrap().unwrap(), type_)
}

#[test]
fn objects_are_taken_over_without_a_change_of_contents_or_the_loss_of_a_note() {
    for release in [FIRST, SECOND] {
        let recorded = release.objects();
        let cluster = release.load(&recorded);
        // The passwords lose their owner.
        let contents = |it: Value| if it["kind"] == "Secret" { json!([it["metadata"]["uid"], it["data"]]) } else { it };
        let children =
            || CHILDREN.map(|plural| Vec::from_iter(cluster.list(plural).unwrap().into_iter().map(contents)));
        let before = children();
        release.run_until_idle(&cluster);
        assert_eq!(children(), before, "{}", release.commit);

        for old in &recorded["databases"] {
            let name = old["metadata"]["name"].as_str().unwrap();
            let new = cluster.get("databases", name).unwrap().unwrap();
            for member in ["annotations", "finalizers"] {
                assert_eq!(new["metadata"][member], old["metadata"][member], "{} {name}", release.commit);
            }
            for old in old["status"]["conditions"].as_array().unwrap() {
                assert_condition_is_kept(old, &condition(&new, old["type"].as_str().unwrap()));
            }
        }
    }
}

/// A message for people may be reworded. Any other keeps its words, and may get those of a later release.
#[track_caller]
fn assert_condition_is_kept(old: &Value, new: &Value) {
    for member in ["status", "observedGeneration", "lastTransitionTime"] {
        assert_eq!(new[member], old[member], "{old}\nbecame\n{new}");
    }
    // A Pod that stays unready gets a diagnosis, which depends on its age.
    let is_diagnosed = old["reason"] == "InProgress" && new["reason"] == "PodProblem";
    assert!(is_diagnosed || new["reason"] == old["reason"], "{old}\nbecame\n{new}");
    if old["type"] != "Ready" && old["type"] != "DataIntact" {
        let [old_words, new_words] = [old, new].map(|it| Vec::from_iter(it["message"].as_str().unwrap().split(' ')));
        assert!(old_words.iter().all(|word| new_words.contains(word)), "{old}\nbecame\n{new}");
    }
}

#[test]
fn password_outlives_its_parent_also_if_that_waits_in_the_rollout() {
    for release in [FIRST, SECOND] {
        let cluster = release.load(&release.objects());
        release.run_until_idle(&cluster);
        for name in ["a", "b", "c"] {
            cluster.delete("databases", name).unwrap();
        }
        release.run_until_idle(&cluster);
        for name in ["a", "b", "c"] {
            let exists = ["statefulsets", "secrets"].map(|plural| cluster.get(plural, name).unwrap().is_some());
            assert_eq!(exists, [false, true], "{} {name}", release.commit);
        }
    }
}

#[test]
fn revision_note_gives_the_revision_of_a_parent_without_a_status() {
    let cluster = FIRST.run_with_edit("databases", "c", |db| db["status"] = json!({}));
    assert_eq!(condition_of(&cluster, "c", "RolledOut")["message"], "1 -> 2");
}

#[test]
fn loss_in_the_status_outlasts_the_creation_note() {
    for release in [FIRST, SECOND] {
        let cluster = release.run_with_edit("databases", "e", |db| db["metadata"]["annotations"] = json!({}));
        assert_eq!(cluster.get("secrets", "e").unwrap(), None, "{}", release.commit);
    }
}

#[test]
fn note_of_a_generated_secret_shows_that_its_claim_is_older() {
    let predate = |claim: &mut Value| claim["metadata"]["creationTimestamp"] = "2020-01-01T00:00:00Z".into();
    let cluster = SECOND.run_with_edit("persistentvolumeclaims", "data-c-0", predate);
    assert_eq!(condition_of(&cluster, "c", "DataIntact")["reason"], "NewSecret");
}

#[test]
fn shared_fields_are_withdrawn_from_their_recorded_manager() {
    let cluster = SECOND.load(&SECOND.objects());
    cluster.delete("databases", "c").unwrap();
    SECOND.run_until_idle(&cluster);
    let directory = cluster.get("configmaps", "directory").unwrap().unwrap();
    assert_eq!(Vec::from_iter(directory["data"].as_object().unwrap().keys()), ["a", "b", "d", "e", "f"]);
}

#[test]
fn printed_objects_keep_their_names_and_selector() {
    let identity =
        |it: &Value| json!([it["kind"], it["metadata"]["namespace"], it["metadata"]["name"], it["spec"]["selector"]]);
    let image = Some("example.com/database-operator:2".into());
    let options =
        ManifestOptions { namespace: Some("ops".into()), image, has_edit_role: true, ..ManifestOptions::default() };
    for release in [FIRST, SECOND] {
        let printed = parse(&manifests(&operator("2", release.share), &options).unwrap());
        let identities = Vec::from_iter(printed.iter().map(identity));
        for old in parse(release.manifests).iter().map(identity) {
            assert!(identities.contains(&old), "{}: {old}", release.commit);
        }
    }
}

#[test]
fn release_mark_of_a_definition_is_recognized_and_replaced() {
    let released = SECOND.printed("CustomResourceDefinition");
    let mut marked = released.clone();
    mark_release(&mut marked, "database-operator", "3");
    assert_ne!(marked, released);
    assert_eq!(marked.to_string(), released.to_string().replace("database-operator 2", "database-operator 3"));
}
