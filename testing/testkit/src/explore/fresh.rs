//! Creates the inputs of an idle point on a new server, and lets a new controller act on them.

use super::history::Outcome;
use super::inputs::{Authored, Inputs};
use super::plan::Plan;
use super::run::{Run, Stop, Workload};
use crate::cluster::{Cluster, parse};
use crate::error::Error;
use crate::objects::{items, key_of, text};
use crate::state::{self, State};
use informer_core::Resource;
use informer_runtime::informers::factory::any_factory::AnyFactory;
use informer_sim::Server;
use serde_json::{Value, json};
use std::collections::BTreeSet;

/// The longest chain of children that each wait for an edit of the previous one.
const MAX_ROUNDS: usize = 10;

static CLEAN: Plan = Plan::CLEAN;

/// A run that starts from the inputs of an idle point.
pub(super) struct FreshRun<'a, F: AnyFactory> {
    run: Run<'a, F>,
    inputs: &'a Inputs,
    /// The inputs whose owners do not exist yet.
    pending: Vec<&'a Authored>,
    /// The uids of the children that have got their edit.
    edited: BTreeSet<String>,
}

impl<'a, F: AnyFactory> FreshRun<'a, F> {
    /// Returns when the controller is idle, and the test's edits of its children have been repeated.
    pub(super) fn start(workload: &'a Workload<F>, inputs: &'a Inputs, seed: u64) -> Result<Self, Error> {
        let run = Run::on(workload.new_cluster(seed)?, workload, &CLEAN, &[]);
        let mut fresh = FreshRun { run, inputs, pending: inputs.objects.iter().collect(), edited: BTreeSet::new() };
        fresh.create_inputs()?;
        fresh.settle()?;
        match fresh.pending.first() {
            Some(input) => Err(Error::Setup(format!("the owner of {} was not created", key_of(&input.stored)))),
            None => Ok(fresh),
        }
    }

    /// Reaches the same inputs the usual way instead, by playing the workload up to `step`.
    pub(super) fn with_history(workload: &'a Workload<F>, inputs: &'a Inputs, step: usize) -> Result<Self, Error> {
        let mut run = Run::new(workload, &CLEAN, 0)?;
        for _ in 0..=step {
            if let Err(Stop::Failed(error)) = run.advance() {
                return Err(error);
            }
        }
        Ok(FreshRun { run, inputs, pending: Vec::new(), edited: BTreeSet::new() })
    }

    pub(super) fn outcome(&mut self) -> Outcome {
        self.run.summarize(0)
    }

    /// Removes the conditions that the controller has written, and returns the state after a restart. That lacks the
    /// conditions that only describe the way there, such as a wait for a Deployment that is ready by now.
    pub(super) fn restate_conditions(&mut self) -> Result<Option<State>, Error> {
        let cluster = self.run.cluster.clone();
        let has_conditions = |input: &&Authored| {
            let conditions = "/status/conditions";
            items(&input.stored, conditions) != items(&input.object(), conditions)
        };
        let parents: Vec<&Authored> = self.inputs.objects.iter().filter(has_conditions).collect();
        if parents.is_empty() {
            return Ok(None);
        }
        self.run.crash()?;
        for parent in parents {
            let key = key_of(&parent.stored);
            let Some(mut object) = cluster.server(|it| it.get(&parent.resource, &key)).map(|it| parse(&it)) else {
                continue;
            };
            if object["status"].is_object() {
                object["status"]["conditions"] = items(&parent.object(), "/status/conditions").into();
                cluster.server(|server| put(server, &parent.resource, &object))?;
            }
        }
        self.settle()?;
        Ok(Some(self.outcome().state))
    }

    /// Marks the controller's workloads as ready, to see what it was waiting to do.
    pub(super) fn make_children_ready(&mut self) -> Result<Outcome, Error> {
        let cluster = self.run.cluster.clone();
        let reconciled: BTreeSet<String> = self.outcome().reconciles.into_iter().map(|it| it.resource).collect();
        let mut marked = BTreeSet::new();
        for _ in 0..MAX_ROUNDS {
            let count = marked.len();
            for (resource, child) in self.children(&cluster) {
                let revision = (text(&child, "/metadata/uid").to_owned(), child["metadata"]["generation"].as_i64());
                if let Some(status) = ready_status(&resource, &child)
                    && !reconciled.contains(&resource.to_string())
                    && marked.insert(revision)
                {
                    // A custom resource may not allow this status, and then stays as it is.
                    _ = cluster.patch(&resource.to_string(), key_of(&child).as_str(), &json!({"status": status}));
                }
            }
            if marked.len() == count {
                break;
            }
            self.run.settle(|_| false)?;
        }
        Ok(self.outcome())
    }

    fn settle(&mut self) -> Result<(), Error> {
        for _ in 0..MAX_ROUNDS {
            self.run.settle(|_| false)?;
            let has_created = self.create_inputs()?;
            if !self.repeat_edits()? && !has_created {
                return Ok(());
            }
        }
        Err(Error::Setup("the controller keeps creating children that the test has edited".into()))
    }

    /// Creates the pending inputs whose owners exist. Returns true if there were any.
    fn create_inputs(&mut self) -> Result<bool, Error> {
        let count = self.pending.len();
        self.run.cluster.server(|server| {
            // Each round creates one input.
            while let Some((at, object)) =
                self.pending.iter().enumerate().find_map(|(at, input)| Some((at, with_owners(server, input)?)))
            {
                let input = self.pending.remove(at);
                let is_built_in = server.get(&input.resource, &key_of(&object)).is_some();
                put(server, &input.resource, &if is_built_in { without_uid(object) } else { object })?;
            }
            Ok(self.pending.len() < count)
        })
    }

    /// Returns true if it has edited a child.
    fn repeat_edits(&mut self) -> Result<bool, Error> {
        let cluster = self.run.cluster.clone();
        let children = if self.inputs.edits.is_empty() { Vec::new() } else { self.children(&cluster) };
        let mut unused: Vec<&Authored> = self.inputs.edits.iter().collect();
        let mut has_edited = false;
        for (resource, child) in children {
            let Some(at) = unused.iter().position(|it| it.resource == resource && it.corresponds_to(&child)) else {
                continue;
            };
            let edit = unused.remove(at);
            if self.edited.insert(text(&child, "/metadata/uid").into()) {
                cluster.patch(&resource.to_string(), key_of(&child).as_str(), &edit.patch_for(&child))?;
                has_edited = true;
            }
        }
        Ok(has_edited)
    }

    /// The objects that are not inputs. Those that have got their edit come first.
    fn children(&self, cluster: &Cluster) -> Vec<(Resource, Value)> {
        let mut children = Vec::new();
        cluster.server(|server| {
            for resource in state::resources(server) {
                let mut objects = server.list(resource);
                objects.retain(|object| {
                    !self
                        .inputs
                        .objects
                        .iter()
                        .any(|it| it.resource == *resource && key_of(&it.stored) == *object.key())
                });
                children.extend(objects.iter().map(|object| (resource.clone(), parse(object))));
            }
        });
        children.sort_by_key(|(_, child)| !self.edited.contains(text(child, "/metadata/uid")));
        children
    }
}

fn put(server: &mut Server, resource: &Resource, object: &Value) -> Result<(), Error> {
    let result = server.put(resource, &object.to_string());
    // The warnings about a CRD were shown when the test applied it.
    informer_sim::__private::take_warnings(server);
    result.map(drop).map_err(|status| Error::setup(format_args!("{resource} {}", key_of(object)), status))
}

fn without_uid(mut object: Value) -> Value {
    object["metadata"]["uid"] = "".into();
    object
}

/// The input with the uids that its owners have on `server`; `None` while its CRD or an owner is missing.
fn with_owners(server: &Server, input: &Authored) -> Option<Value> {
    server.resources().find(|it| **it == input.resource)?;
    let mut object = input.object();
    let namespace = text(&object, "/metadata/namespace").to_owned();
    for owner in object.pointer_mut("/metadata/ownerReferences").and_then(Value::as_array_mut).into_iter().flatten() {
        let is_owners = |it: &&Resource| owner["kind"] == *it.kind && it.is_api_version(text(owner, "/apiVersion"));
        // The garbage collector leaves an object alone if the kind of its owner is not served.
        let Some(resource) = server.resources().find(is_owners) else { continue };
        let key = crate::objects::key(resource, &format!("{namespace}/{}", text(owner, "/name")));
        owner["uid"] = server.get(resource, &key)?.uid().into();
    }
    Some(object)
}

/// The status that the cluster's controllers would give a healthy object.
fn ready_status(resource: &Resource, object: &Value) -> Option<Value> {
    let generation = &object["metadata"]["generation"];
    let count = object["spec"]["replicas"].as_u64().unwrap_or(1);
    let condition = |name: &str, reason: &str| json!({"type": name, "status": "True", "reason": reason});
    let address = json!({"loadBalancer": {"ingress": [{"ip": "192.0.2.1"}]}});
    Some(match resource.to_string().as_str() {
        "deployments.apps" => json!({
            "observedGeneration": generation, "replicas": count, "readyReplicas": count, "availableReplicas": count,
            "updatedReplicas": count, "unavailableReplicas": null,
            "conditions": [condition("Available", "MinimumReplicasAvailable"), condition("Progressing", "NewReplicaSetAvailable")],
        }),
        "statefulsets.apps" => json!({
            "observedGeneration": generation, "replicas": count, "readyReplicas": count, "availableReplicas": count,
            "updatedReplicas": count, "currentReplicas": count, "currentRevision": "ready", "updateRevision": "ready",
        }),
        "daemonsets.apps" => json!({
            "observedGeneration": generation, "desiredNumberScheduled": 1, "currentNumberScheduled": 1,
            "updatedNumberScheduled": 1, "numberReady": 1, "numberAvailable": 1,
        }),
        "jobs.batch" => {
            json!({"succeeded": 1, "active": null, "conditions": [condition("Complete", "CompletionsReached")]})
        }
        "pods" => json!({"phase": "Running", "podIP": "192.0.2.1", "conditions": [condition("Ready", "Ready")]}),
        "persistentvolumeclaims" => json!({"phase": "Bound"}),
        "services" if object["spec"]["type"] == "LoadBalancer" => address,
        "ingresses.networking.k8s.io" => address,
        _ if resource.group.contains('.') && !resource.group.ends_with(".k8s.io") => {
            json!({"observedGeneration": generation, "conditions": [condition("Ready", "Ready")]})
        }
        _ => return None,
    })
}
