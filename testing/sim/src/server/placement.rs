//! The `binding` and `eviction` subresources of Pods.
//!
//! As on a real server, an eviction goes by the status of a PodDisruptionBudget, which a test has to write.

use super::prepare::parse;
use super::route::Target;
use super::{Reply, Server};
use crate::message::HttpRequest;
use crate::schema::text;
use crate::status::{Cause, Named, Status};
use informer_core::Resource;
use serde_json::{Value, json};

const BUDGETS: Resource = Resource::namespaced("policy", "v1", "poddisruptionbudgets", "PodDisruptionBudget");

impl Server {
    /// Assigns a Pod to a Node.
    pub(super) fn bind(&mut self, target: &Target, body: &[u8]) -> Result<Reply, Status> {
        let binding = parse(body)?;
        if binding["metadata"]["name"] != target.name {
            return Err(Status::bad_request("name in URL does not match name in Binding object"));
        }
        let node = text(&binding["target"]["name"]);
        if node.is_empty() {
            return Err(Status::new(500, "", "target.name: Required value"));
        }

        let mut pod = parse(self.find(target)?.json().as_bytes())?;
        for (field, label) in [("uid", "UID"), ("resourceVersion", "ResourceVersion")] {
            let wanted = text(&binding["metadata"][field]);
            let stored = text(&pod["metadata"][field]);
            if !wanted.is_empty() && wanted != stored {
                let why = format!(
                    "StorageError: invalid object, Code: 4, Key: /registry/pods/{}/{}, ResourceVersion: 0, AdditionalErrorMsg: \
                     Precondition failed: {label} in precondition: {wanted}, {label} in object meta: {stored}",
                    target.namespace, target.name
                );
                return Err(Status::conflict(&self.by_plural(target), why));
            }
        }
        if let Some(why) = unbindable(&pod) {
            let named = Named { group: String::new(), kind: "pods/binding".into(), name: target.name.clone() };
            return Err(Status::conflict(&named, format!("pod {} {why}", target.name)));
        }

        pod["spec"]["nodeName"] = node.into();
        let mut conditions = pod["status"]["conditions"].as_array().cloned().unwrap_or_default();
        conditions.retain(|condition| condition["type"] != "PodScheduled");
        conditions.push(json!({"type": "PodScheduled", "status": "True", "lastTransitionTime": self.now_text()}));
        pod["status"]["conditions"] = conditions.into();
        self.store_unchecked(target, &pod)?;
        Ok(created())
    }

    /// Deletes a Pod, unless its budget forbids that.
    pub(super) fn evict(&mut self, target: &Target, body: &[u8]) -> Result<Reply, Status> {
        let eviction = parse(body)?;
        if eviction["metadata"]["name"] != target.name {
            return Err(Status::bad_request("name in URL does not match name in Eviction object"));
        }
        let pod = parse(self.find(target)?.json().as_bytes())?;
        let budget = self.budget_to_charge(target, &pod)?;

        let options = eviction.get("deleteOptions").filter(|options| !options.is_null());
        self.delete_one(target, &HttpRequest::default().body(options.map(Value::to_string).unwrap_or_default()))?;
        if let (Some(mut budget), Some(table)) = (budget, self.table_of(&BUDGETS)) {
            budget["status"]["disruptionsAllowed"] = (count(&budget, "disruptionsAllowed") - 1).into();
            budget["status"]["disruptedPods"][&target.name] = self.now_text().into();
            let name = text(&budget["metadata"]["name"]).into();
            let namespace = target.namespace.clone();
            self.store_unchecked(&Target { table, namespace, name, subresource: "status", watch: false }, &budget)?;
        }
        Ok(created())
    }

    /// The budget that an eviction of `pod` counts against. Fails if that budget allows none.
    fn budget_to_charge(&self, target: &Target, pod: &Value) -> Result<Option<Value>, Status> {
        let is_inactive = matches!(text(&pod["status"]["phase"]), "Pending" | "Succeeded" | "Failed");
        if is_inactive || is_terminating(pod) {
            return Ok(None);
        }
        let all = self.list(&BUDGETS).into_iter().filter(|budget| budget.key().namespace() == target.namespace);
        let mut budgets = all.map(|budget| parse(budget.json().as_bytes())).collect::<Result<Vec<_>, _>>()?;
        budgets.retain(|budget| covers(budget, pod));
        if budgets.len() > 1 {
            let why =
                "This pod has more than one PodDisruptionBudget, which the eviction subresource does not support.";
            return Err(Status::new(500, "", why));
        }
        let Some(budget) = budgets.pop() else { return Ok(None) };

        let healthy = count(&budget, "currentHealthy");
        let desired = count(&budget, "desiredHealthy");
        let spares_unready =
            budget["spec"]["unhealthyPodEvictionPolicy"] == "AlwaysAllow" || (1..=healthy).contains(&desired);
        if !is_ready(pod) && spares_unready {
            return Ok(None);
        }
        let name = text(&budget["metadata"]["name"]);
        if count(&budget, "observedGeneration") < budget["metadata"]["generation"].as_i64().unwrap_or(0) {
            let why = format!("The disruption budget {name} is still being processed by the server.");
            return Err(refused_by_budget(why).with_retry_after(10));
        }
        if count(&budget, "disruptionsAllowed") <= 0 {
            let why = format!("The disruption budget {name} needs {desired} healthy pods and has {healthy} currently");
            return Err(refused_by_budget(why));
        }
        Ok(Some(budget))
    }

    /// Stores a change that the server makes itself, which no client could.
    fn store_unchecked(&mut self, target: &Target, object: &Value) -> Result<(), Status> {
        let json = object.to_string();
        let draft = self.read_draft(target, &json)?;
        self.store(target.table, &draft);
        Ok(())
    }
}

/// Why the Pod cannot be bound, as the end of a sentence.
fn unbindable(pod: &Value) -> Option<String> {
    let node = text(&pod["spec"]["nodeName"]);
    if is_terminating(pod) {
        Some("is being deleted, cannot be assigned to a host".into())
    } else if !node.is_empty() {
        Some(format!("is already assigned to node {node:?}"))
    } else {
        pod["spec"]["schedulingGates"].get(0).map(|_| "has non-empty .spec.schedulingGates".into())
    }
}

fn is_terminating(pod: &Value) -> bool {
    pod["metadata"]["deletionTimestamp"].is_string()
}

fn is_ready(pod: &Value) -> bool {
    let mut conditions = pod["status"]["conditions"].as_array().into_iter().flatten();
    conditions.any(|condition| condition["type"] == "Ready" && condition["status"] == "True")
}

/// A budget without a selector covers no Pod.
fn covers(budget: &Value, pod: &Value) -> bool {
    let selector = &budget["spec"]["selector"];
    let labels = &pod["metadata"]["labels"];
    let meets = |term: &Value| {
        let label = labels.get(text(&term["key"]));
        let is_listed = term["values"].as_array().zip(label).is_some_and(|(values, label)| values.contains(label));
        match text(&term["operator"]) {
            "In" => is_listed,
            "NotIn" => !is_listed,
            operator => label.is_some() == (operator == "Exists"),
        }
    };
    selector.is_object()
        && selector["matchLabels"].as_object().into_iter().flatten().all(|(name, value)| labels[name] == *value)
        && selector["matchExpressions"].as_array().into_iter().flatten().all(meets)
}

fn count(budget: &Value, field: &str) -> i64 {
    budget["status"][field].as_i64().unwrap_or(0)
}

fn refused_by_budget(why: String) -> Status {
    let message = "Cannot evict pod as it would violate the pod's disruption budget.";
    Status::new(429, "TooManyRequests", message).with_causes(vec![Cause::new("DisruptionBudget", "", why)])
}

fn created() -> Reply {
    let text = r#"{"kind":"Status","apiVersion":"v1","metadata":{},"status":"Success","code":201}"#.into();
    Reply::Json { status: 201, text }
}
