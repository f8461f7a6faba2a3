//! Children and notes that earlier releases wrote to a real server. Never regenerate a file; add one for a new release.

use super::*;

/// In each file the parent comes first. Its spec has the desired children, in the order of the other lines.
const RELEASES: [&str; 2] = [include_str!("0d60a83.jsonl"), include_str!("9c0085d.jsonl")];

/// A parent between the delete and the create of a recreation.
const RECREATING: &str = include_str!("9c0085d-notes.json");

const MAPS: Resource = Resource::namespaced("children.test", "v1", "maps", "Map");

fn objects(file: &str) -> Vec<Value> {
    file.lines().map(|line| serde_json::from_str(line).unwrap()).collect()
}

fn parent_of(object: &Value) -> Parent {
    let parent = DynamicObject::decode(object.to_string().as_bytes(), &MAPS).unwrap();
    Parent::new(&Obj::of(parent).unwrap(), "test".into()).unwrap()
}

/// The member `option` has the names of the options, and the pointers of released fields.
fn desired_for(parent: &Parent, body: &Value) -> (Desired, Resource) {
    let (group, version) = text(&body["apiVersion"]).split_once('/').unwrap_or(("", "v1"));
    let resource = Resource::dynamic(group, version, "unused", text(&body["kind"]), true);
    let mut plain = body.clone();
    plain.as_object_mut().unwrap().remove("option");
    let child = text(&body["option"]).split_whitespace().fold(Child::new(plain), |child, option| match option {
        "create_only" => child.create_only(),
        "keep" => child.keep(),
        "keep_nulls" => child.keep_nulls(),
        "outlive_parent" => child.outlive_parent(),
        "recreate" => child.recreate(),
        "recreate_orphaning" => child.recreate_orphaning(),
        "run_once" => child.run_once(),
        pointer => child.release(pointer),
    });
    (Desired::new(child, parent, [&resource].into_iter()).unwrap().0, resource)
}

/// The first step of a call for a child that does not exist.
fn step_if_missing(parent: &Parent, body: &Value) -> ApplyStep {
    let (desired, resource) = desired_for(parent, body);
    let setting = Setting {
        parent,
        parent_resource: &MAPS,
        resource: &resource,
        mode: ApplyMode::Write,
        lists: 1,
        created: None,
    };
    Apply::new(setting, desired, ChildMemory::default()).start(informer_core::time::Time::ZERO, CacheEntry::Missing)
}

#[test]
fn children_of_earlier_releases_are_up_to_date_and_can_be_pruned() {
    for file in RELEASES {
        let objects = objects(file);
        let parent = parent_of(&objects[0]);
        let bodies = objects[0]["spec"]["children"].as_array().unwrap();
        assert_eq!((bodies.len(), objects.len()), (7, 8));
        for (body, live) in bodies.iter().zip(&objects[1..]) {
            let cached = Stored::Cached(live.clone());
            assert_eq!(
                desired_for(&parent, body).0.next_step(&parent, &cached, &known(true)),
                ChildStep::Done,
                "{live}"
            );
            let is_kept = text(&body["option"]).split(' ').any(|option| ["keep", "outlive_parent"].contains(&option));
            assert_eq!(matches!(parent.leftover(&cached, false), Leftover::Delete(_)), !is_kept, "{live}");
        }
    }
}

#[test]
fn job_that_has_succeeded_under_9c0085d_does_not_run_again() {
    let parent = objects(RELEASES[1]).remove(0);
    let job = parent["spec"]["children"].as_array().unwrap().iter().find(|body| body["option"] == "run_once").unwrap();
    assert!(matches!(step_if_missing(&parent_of(&parent), job), ApplyStep::Done(_)));
}

#[test]
fn recreation_that_9c0085d_has_begun_is_finished_with_the_noted_values() {
    let parent: Value = serde_json::from_str(RECREATING).unwrap();
    let step = step_if_missing(&parent_of(&parent), &parent["spec"]["children"][0]);
    let ApplyStep::Send(ApplyRequest::Patch { body, .. }) = step else { panic!("{step:?}") };
    assert_eq!(body["spec"]["replicas"], 5);
}
