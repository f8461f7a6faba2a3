//! The oracle: an object that is not the operator's is never deleted, never stuck, and loses no field of its owner's.

use super::*;
use test_support::http::Endpoint;

/// A user, with the objects that it has created.
pub(super) struct Owner {
    server: Endpoint,
    objects: Vec<Owned>,
}

struct Owned {
    collection: String,
    name: String,
    stated: Value,
    first_version: String,
}

impl Owner {
    pub(super) fn of(site: &Site) -> Self {
        let config = Config::from_kubeconfig(site.cluster.kubeconfig().unwrap(), None).unwrap();
        Owner { server: Endpoint(config), objects: Vec::new() }
    }

    /// Every later state of the object must have the `stated` fields.
    pub(super) fn create(&mut self, namespace: &str, stated: Value) {
        let text = |value: &Value| value.as_str().unwrap().to_lowercase();
        let root = if stated["apiVersion"] == "v1" { "api" } else { "apis" };
        let collection =
            format!("/{root}/{}/namespaces/{namespace}/{}s", text(&stated["apiVersion"]), text(&stated["kind"]));
        let metadata =
            self.server.must("POST", &format!("{collection}?fieldManager=owner"), &stated.to_string())["metadata"]
                .take();
        let first_version = text(&metadata["resourceVersion"]);
        self.objects.push(Owned { collection, name: text(&metadata["name"]), stated, first_version });
    }

    /// Checks the whole history of each object, and that deleting it works.
    pub(super) fn check_and_delete(self) {
        std::thread::scope(|scope| {
            for object in &self.objects {
                scope.spawn(|| object.check_and_delete(&self.server));
            }
        });
    }
}

impl Owned {
    fn check_and_delete(&self, server: &Endpoint) {
        let Owned { collection, name, stated, first_version } = self;
        let path = format!("{collection}/{name}");
        let last = server.must("GET", &path, "");
        assert!(last["metadata"]["deletionTimestamp"].is_null(), "{last}");
        server.must("DELETE", &path, "");
        until(&format!("{path} to go"), || server.ask("GET", &path, "").status == 404);

        let query =
            format!("watch=1&timeoutSeconds=1&resourceVersion={first_version}&fieldSelector=metadata.name={name}");
        let history = eventually("the history up to the deletion", || {
            let history = server.ask("GET", &format!("{collection}?{query}"), "").body;
            if history.contains("\"DELETED\"") { Ok(history) } else { Err(history) }
        });
        for event in history.lines().map(|line| serde_json::from_str::<Value>(line).unwrap()) {
            let metadata = &event["object"]["metadata"];
            assert!(metadata["uid"] == last["metadata"]["uid"] && contains(&event["object"], stated), "{event}");
            assert!(
                metadata["ownerReferences"].is_null() && metadata["annotations"]["informer-child"].is_null(),
                "{event}"
            );
        }
    }
}

fn contains(stored: &Value, stated: &Value) -> bool {
    match stated {
        Value::Object(members) => members.iter().all(|(name, value)| contains(&stored[name], value)),
        Value::Array(items) => items.iter().enumerate().all(|(index, item)| contains(&stored[index], item)),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => stored == stated,
    }
}
