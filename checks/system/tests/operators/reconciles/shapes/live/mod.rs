//! The examples, and the rules behind them, on a live cluster.

mod examples;
mod inputs;
mod isolation;
mod membership;
mod owner;
mod sharing;
mod withdrawals;

use super::super::*;
use owner::Owner;
use test_support::eventually;

fn placed(mut object: Value, namespace: &str) -> Value {
    object["metadata"]["namespace"] = namespace.into();
    object
}

fn deployment(name: &str, config: &str) -> Value {
    let mut object = stateful_set(name, "web", config);
    object["kind"] = "Deployment".into();
    object
}

impl Site {
    fn put(&self, object: Value) {
        self.cluster.apply(&object.to_string()).unwrap();
    }

    fn annotate(&self, resource: &str, name: &str, annotations: Value) {
        self.cluster.patch(resource, &self.key(name), &json!({"metadata": {"annotations": annotations}})).unwrap();
    }

    /// Creates a namespace whose label `site` is this one's name.
    fn tenant(&self, suffix: &str) -> String {
        let name = format!("{}-{suffix}", self.namespace);
        let metadata = json!({"name": name, "labels": {"site": self.namespace}});
        self.put(json!({"apiVersion": "v1", "kind": "Namespace", "metadata": metadata}));
        name
    }

    /// Null if it does not exist.
    fn get_in(&self, resource: &str, namespace: &str, name: &str) -> Value {
        self.cluster.get(resource, &format!("{namespace}/{name}")).unwrap().unwrap_or_default()
    }

    /// Waits for the `Ready` of the cluster-scoped parent that is named after this site.
    #[track_caller]
    fn await_global(&self, resource: &str, expected: &str) {
        eventually(expected, || {
            let parent = self.cluster.get(resource, &self.namespace).unwrap().unwrap();
            let ready = condition(&parent, "Ready");
            let is_current = ready["observedGeneration"] == parent["metadata"]["generation"];
            if is_current && ready.to_string().contains(expected) { Ok(()) } else { Err(ready.to_string()) }
        });
    }

    #[track_caller]
    fn settle(&self, running: &RunningOperator<Factory>) {
        assert_eq!(self.cluster.wait_idle(running.factory()).unwrap().problems, [""; 0]);
    }

    /// Fails if a start of `operator` sends a request for one of these objects.
    #[track_caller]
    fn assert_starts_without_requests(&self, operator: &Operator, objects: &[(&str, &str)]) {
        for (resource, name) in objects {
            self.cluster.inject(Fault::fail(500).resource(resource).name(name));
        }
        let running = self.run(operator);
        self.settle(&running);
        running.stop().unwrap();
        assert_eq!(self.cluster.pending_faults(), objects.len() as u64);
        self.cluster.clear_faults();
    }
}
