//! [`Inputs`]: what the test has written to a server, without what the controller has added.

use crate::cluster::parse;
use crate::objects::{items, text};
use crate::state;
use informer_core::Resource;
use informer_sim::__private::{Author, Write};
use informer_sim::Server;
use serde_json::{Map, Value, json};

/// Metadata that the server writes.
const SERVER_METADATA: [&str; 5] =
    ["resourceVersion", "generation", "managedFields", "deletionTimestamp", "deletionGracePeriodSeconds"];

#[derive(Clone, Default)]
pub(super) struct Inputs {
    /// The existing objects that the test has created.
    pub(super) objects: Vec<Authored>,
    /// The objects that the controller has created and the test has edited, as when it marks a Deployment as ready.
    pub(super) edits: Vec<Authored>,
}

/// An object, and the test's part of it.
#[derive(Clone)]
pub(super) struct Authored {
    pub(super) resource: Resource,
    /// Its latest state.
    pub(super) stored: Value,
    written: Value,
}

impl Inputs {
    /// Everything on a server that no controller has used yet.
    pub(super) fn of(server: &Server) -> Self {
        let mut inputs = Inputs::default();
        for resource in state::resources(server) {
            inputs.objects.extend(server.list(resource).iter().map(|it| Authored::created(resource, parse(it))));
        }
        inputs
    }

    pub(super) fn add(&mut self, write: &Write) {
        match (&write.old, &write.new) {
            (None, Some(new)) if write.author == Author::Test => {
                self.objects.push(Authored::created(&write.resource, parse(new)));
            }
            (None, Some(new)) => {
                let new = parse(new);
                self.edits.retain(|it| it.resource != write.resource || !has_same_name(&it.stored, &new));
            }
            (Some(old), Some(new)) => self.update(write, &parse(old), parse(new)),
            (Some(old), None) => {
                self.objects.retain(|it| it.uid() != old.uid());
                // The edit of a child that the controller has deleted may be the reason, as with a finished Job.
                let may_matter = |it: &Authored| write.author == Author::Client && !it.has_generated_name();
                self.edits.retain(|it| it.uid() != old.uid() || may_matter(it));
            }
            (None, None) => {}
        }
    }

    fn update(&mut self, write: &Write, old: &Value, new: Value) {
        let uid = text(old, "/metadata/uid");
        if write.author == Author::Test && self.objects.iter().chain(&self.edits).all(|it| it.uid() != uid) {
            self.edits.push(Authored { resource: write.resource.clone(), stored: old.clone(), written: json!({}) });
        }
        let Some(authored) = self.objects.iter_mut().chain(&mut self.edits).find(|it| it.uid() == uid) else { return };
        if write.author == Author::Test {
            copy_changes(old, &new, &mut authored.written);
        }
        authored.stored = new;
    }

    /// True if an object of the test is being deleted. That state cannot be created.
    pub(super) fn has_terminating_object(&self) -> bool {
        self.objects.iter().any(Authored::is_terminating)
    }
}

impl Authored {
    fn created(resource: &Resource, object: Value) -> Self {
        Authored { resource: resource.clone(), written: object.clone(), stored: object }
    }

    pub(super) fn uid(&self) -> &str {
        text(&self.stored, "/metadata/uid")
    }

    pub(super) fn is_terminating(&self) -> bool {
        self.stored["metadata"]["deletionTimestamp"].is_string()
    }

    pub(super) fn has_generated_name(&self) -> bool {
        !text(&self.stored, "/metadata/generateName").is_empty()
    }

    /// The object as the test alone would have left it. It keeps its uid and generation, which children may quote.
    pub(super) fn object(&self) -> Value {
        let mut object = without_server_metadata(&self.written);
        object["metadata"]["generation"] = self.stored["metadata"]["generation"].clone();
        let managers = items(&self.stored, "/metadata/managedFields").iter().filter(|it| it["manager"] == "testkit");
        object["metadata"]["managedFields"] = managers.cloned().collect();
        if let Some(metadata) = object["metadata"].as_object_mut() {
            metadata.retain(|_, value| !value.is_null() && *value != json!([]));
        }
        object
    }

    /// A merge patch that repeats the edits that are still in effect on `target`, a new object of the same name.
    pub(super) fn patch_for(&self, target: &Value) -> Value {
        let mut patch = common(&without_server_metadata(&self.written), &self.stored).unwrap_or_else(|| json!({}));
        let [from, to] = [&self.stored, target].map(|it| it["metadata"]["generation"].as_i64().unwrap_or_default());
        move_observed_generations(&mut patch, from, to);
        patch
    }

    /// True if `object` would be this one in another run.
    pub(super) fn corresponds_to(&self, object: &Value) -> bool {
        let has_same = |name: &str| self.stored["metadata"][name] == object["metadata"][name];
        has_same("namespace") && has_same(if self.has_generated_name() { "generateName" } else { "name" })
    }
}

fn has_same_name(a: &Value, b: &Value) -> bool {
    ["namespace", "name"].into_iter().all(|name| a["metadata"][name] == b["metadata"][name])
}

fn without_server_metadata(object: &Value) -> Value {
    let mut object = object.clone();
    if let Some(metadata) = object.get_mut("metadata").and_then(Value::as_object_mut) {
        metadata.retain(|name, _| !SERVER_METADATA.contains(&name.as_str()));
    }
    object
}

/// Makes the changes from `old` to `new` in `target`. A list is one value.
fn copy_changes(old: &Value, new: &Value, target: &mut Value) {
    let (Some(old), Some(new)) = (old.as_object(), new.as_object()) else { return target.clone_from(new) };
    if !target.is_object() {
        *target = json!({});
    }
    for (name, value) in new.iter().filter(|&(name, value)| old.get(name) != Some(value)) {
        copy_changes(old.get(name).unwrap_or(&Value::Null), value, &mut target[name]);
    }
    if let Some(members) = target.as_object_mut() {
        members.retain(|name, _| new.contains_key(name) || !old.contains_key(name));
    }
}

/// The part of `written` that `stored` still has.
fn common(written: &Value, stored: &Value) -> Option<Value> {
    let Some(members) = written.as_object() else { return (written == stored).then(|| written.clone()) };
    let kept = members.iter().filter_map(|(name, value)| Some((name.clone(), common(value, &stored[name])?)));
    Some(kept.collect::<Map<_, _>>()).filter(|kept| !kept.is_empty()).map(Value::Object)
}

/// Keeps each `observedGeneration` current or outdated, in an object whose generation is `to` instead of `from`.
fn move_observed_generations(value: &mut Value, from: i64, to: i64) {
    match value {
        Value::Object(members) => {
            for (name, member) in members {
                match member.as_i64().filter(|_| name == "observedGeneration") {
                    Some(observed) => *member = if observed >= from { to } else { to - 1 }.into(),
                    None => move_observed_generations(member, from, to),
                }
            }
        }
        Value::Array(list) => {
            for item in list {
                move_observed_generations(item, from, to);
            }
        }
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
    }
}
