//! [`State`]: the objects of a server, in a form that can be compared between runs.

use crate::cluster::parse;
use informer_core::{Key, Resource};
use informer_sim::{Server, StoredObject};
use regex_lite::{Captures, Regex};
use serde_json::Value;
use std::collections::BTreeMap;
use std::sync::{Arc, LazyLock};

/// An object's values by path, as in `spec.ports[0].port`.
pub(crate) type Fields = BTreeMap<String, String>;

/// Objects by [label](Names::label). Objects with one `generateName` share a label.
pub(crate) type State = BTreeMap<String, Vec<Fields>>;

/// The resources that count. Events and Leases are written in the background, and differ between correct runs.
pub(crate) fn resources(server: &Server) -> impl Iterator<Item = &Resource> {
    informer_sim::__private::stored_resources(server).filter(|resource| !informer_sim::is_background(resource))
}

/// Stable replacements for the uids and generated names of existing objects.
#[derive(Default)]
pub(crate) struct Names {
    uids: BTreeMap<String, String>,
    generated: Vec<(String, String)>,
}

pub(crate) fn capture(server: &Server) -> (State, Names) {
    let objects: Vec<(&Resource, Value, Arc<StoredObject>)> = resources(server)
        .flat_map(|resource| server.list(resource).into_iter().map(move |object| (resource, parse(&object), object)))
        .collect();
    let mut names = Names::default();
    for (_, value, object) in &objects {
        names.uids.insert(object.uid().into(), format!("<uid of {}>", object.key().name()));
        names.add_generated(value);
    }
    let mut state = State::new();
    for (resource, value, object) in &objects {
        let mut fields = Fields::new();
        names.flatten(value, "", &value["metadata"]["generation"], &mut fields);
        state.entry(names.label(resource, object.key())).or_default().push(fields);
    }
    state.values_mut().for_each(|group| group.sort());
    (state, names)
}

impl Names {
    pub(crate) fn add_generated(&mut self, object: &Value) {
        if let [Some(name), Some(prefix)] = ["name", "generateName"].map(|field| object["metadata"][field].as_str()) {
            self.generated.push((name.into(), format!("{prefix}*")));
        }
    }

    /// How findings name an object: `configmaps default/web`, or `pods default/web-*` if its name is generated.
    pub(crate) fn label(&self, resource: &Resource, key: &Key) -> String {
        format!("{resource} {}", self.mask(key.as_str()))
    }

    fn mask(&self, text: &str) -> String {
        static TIME_OR_UID: LazyLock<Regex> = LazyLock::new(|| {
            let pattern = r"(\d{4}-\d\d-\d\dT[\d:.]+(?:Z|[+-][\d:]+))|[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}";
            Regex::new(pattern).expect("the pattern is valid")
        });
        let replace = |found: &Captures<'_>| match self.uids.get(&found[0]) {
            Some(name) => name,
            None if found.get(1).is_some() => "<time>",
            None => "<uid of no existing object>",
        };
        let masked = if text.matches('-').count() < 2 { text.into() } else { TIME_OR_UID.replace_all(text, replace) };
        self.generated.iter().fold(masked.into_owned(), |text, (name, stable)| text.replace(name, stable))
    }

    fn flatten(&self, value: &Value, path: &str, generation: &Value, out: &mut Fields) {
        let name = path.rsplit('.').next().unwrap_or_default();
        match value {
            _ if matches!(path, "metadata.resourceVersion" | "metadata.generation" | "metadata.managedFields") => {}
            // A generation counts writes, so only whether it was observed can be compared.
            _ if name == "observedGeneration" => {
                out.insert(path.into(), if value == generation { "<current>" } else { "<outdated>" }.into());
            }
            Value::Object(fields) => {
                let dot = if path.is_empty() { "" } else { "." };
                for (name, value) in fields {
                    self.flatten(value, &format!("{path}{dot}{}", self.mask(name)), generation, out);
                }
            }
            Value::Array(items) => {
                let mut items: Vec<&Value> = items.iter().collect();
                if matches!(name, "conditions" | "finalizers" | "ownerReferences") {
                    items.sort_by_key(|&item| [item, &item["type"], &item["kind"], &item["name"]].map(Value::as_str));
                }
                for (at, item) in items.into_iter().enumerate() {
                    self.flatten(item, &format!("{path}[{at}]"), generation, out);
                }
            }
            Value::Null => {}
            Value::Bool(_) | Value::Number(_) | Value::String(_) => {
                out.insert(path.into(), self.mask(&value.to_string()));
            }
        }
    }
}
