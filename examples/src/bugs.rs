//! Seven small controllers, each with a typical bug and its fix, and the workloads that `find_bugs` explores them with.

mod controllers;
#[cfg(test)]
mod tests;

use controllers::{Database, Operator};
use informer_blocking::prelude::*;
use informer_testkit::{Cluster, Explorer};
use serde_json::{Value, json};

type Step = (&'static str, fn(&Cluster) -> Result<(), informer_testkit::Error>);

/// A controller and its workload.
#[derive(Clone, Copy, Debug)]
pub struct Case {
    /// The bug in one sentence.
    pub title: &'static str,
    reconcile: fn(&Operator, &Obj<Database>) -> Result<(), ReconcileError>,
    steps: &'static [Step],
}

/// All cases.
pub const CASES: [Case; 7] = [
    Case {
        title: "Cleanup by owner name deletes the data of a recreated owner",
        reconcile: Operator::cleanup_by_name,
        steps: &[CREATE, DELETE, ("create again", CREATE.1)],
    },
    Case {
        title: "A scale-down keeps its phase in memory, and leaks a volume after a crash",
        reconcile: Operator::phase_in_memory,
        steps: &[CREATE, SCALE_DOWN],
    },
    Case {
        title: "Two Secrets are created in sequence, and the first one's existence guards both",
        reconcile: Operator::one_guard_for_two,
        steps: &[CREATE],
    },
    Case {
        title: "Cleanup depends on seeing a deletionTimestamp, with no finalizer",
        reconcile: Operator::no_finalizer,
        steps: &[CREATE_WITH_BACKUP, DELETE, FINISH_BACKUP],
    },
    Case {
        title: "A stale replica count deletes a live child",
        reconcile: Operator::stale_count,
        steps: &[CREATE, SCALE_DOWN, ("scale up", CREATE.1)],
    },
    Case {
        title: "A create with generateName is repeated after a lost response",
        reconcile: Operator::generated_name,
        steps: &[CREATE],
    },
    Case {
        title: "A status write triggers its own reconcile for ever",
        reconcile: Operator::status_loop,
        steps: &[CREATE],
    },
];

impl Case {
    /// The exploration of the buggy or the fixed controller.
    pub fn explorer(self, fixed: bool) -> Explorer<Factory> {
        let explorer = Explorer::new(move |factory: &Factory| {
            let operator = Operator::new(factory.client().clone(), fixed);
            Ok(Controller::new(factory.informer::<Database>()).start(move |key, cx| {
                if let Some(database) = cx.get(&key) {
                    (self.reconcile)(&operator, &database)?;
                }
                Ok(Outcome::done())
            }))
        });
        let explorer = explorer.manifest(include_str!("bugs/crd.yaml"));
        let explorer = explorer.manifest("{apiVersion: v1, kind: Namespace, metadata: {name: monitoring}}");
        self.steps.iter().fold(explorer, |explorer, &(name, change)| explorer.step(name, change))
    }
}

/// The finalizer of some other controller, which the workload plays.
const BACKUP: &str = "example.com/backup";

const CREATE: Step = ("create", |cluster| cluster.apply(&database(2, &[])));
const SCALE_DOWN: Step = ("scale down", |cluster| cluster.apply(&database(1, &[])));
const DELETE: Step = ("delete", |cluster| cluster.delete("databases", "db"));
const CREATE_WITH_BACKUP: Step = ("create", |cluster| cluster.apply(&database(1, &[BACKUP])));
const FINISH_BACKUP: Step = ("finish the last backup", |cluster| {
    let database = cluster.get("databases", "db")?.unwrap_or_default();
    let finalizers = database["metadata"]["finalizers"].as_array().into_iter().flatten();
    let others: Value = finalizers.filter(|name| *name != BACKUP).cloned().collect();
    cluster.patch("databases", "db", &json!({"metadata": {"finalizers": others}}))
});

fn database(replicas: usize, finalizers: &[&str]) -> String {
    let metadata = json!({"name": "db", "finalizers": finalizers});
    json!({"apiVersion": "example.com/v1", "kind": "Database", "metadata": metadata, "replicas": replicas}).to_string()
}
