//! Children that commit 0d60a83 wrote to a real server. Never regenerate the file; add one for a new release.

use super::*;

/// The parent comes first. Its spec has the desired children, in the order of the other lines.
const OBJECTS: &str = include_str!("0d60a83.jsonl");

#[test]
fn children_of_release_0d60a83_need_no_request_and_can_be_pruned() {
    let objects: Vec<Value> = OBJECTS.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    let maps = Resource::namespaced("children.test", "v1", "maps", "Map");
    let parent = DynamicObject::decode(objects[0].to_string().as_bytes(), &maps).unwrap();
    let parent = Parent::new(&Obj::of(parent).unwrap(), "test".into()).unwrap();
    let bodies = objects[0]["spec"]["children"].as_array().unwrap();
    assert_eq!(bodies.len(), 7);

    for (body, live) in bodies.iter().zip(&objects[1..]) {
        let (group, version) = text(&body["apiVersion"]).split_once('/').unwrap_or(("", "v1"));
        let resource = Resource::dynamic(group, version, "unused", text(&body["kind"]), true);
        let child = Child::new(merged(body.clone(), &json!({"option": null})));
        let (child, expected) = match text(&body["option"]) {
            "create_only" => (child.create_only(), Leftover::Delete),
            "keep" => (child.keep(), Leftover::Leave),
            _ => (child, Leftover::Delete),
        };
        let desired = Desired::new(child, &parent, [&resource].into_iter()).unwrap().0;
        let cached = Stored::Cached(live.clone());
        assert_eq!(desired.next_step(&parent, &cached, UNKNOWN), Ok(ChildStep::Done), "{live}");
        assert_eq!(parent.leftover(&cached, false), expected, "{live}");
    }
}
