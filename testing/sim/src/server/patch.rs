//! PATCH requests: merge patch, JSON patch, strategic merge patch and server-side apply.

use super::prepare::{WriteOptions, empty_object, parse, split_managed};
use super::route::Target;
use super::write::Replace;
use super::{MAX_BODY, Reply, Server};
use crate::definition;
use crate::message::HttpRequest;
use crate::object::minified_body;
use crate::patch::fields::Changes;
use crate::patch::managers::{Manager, Managers, untyped};
use crate::patch::strategic;
use crate::schema::check::check;
use crate::schema::normalize::prune;
use crate::schema::{Schema, take, text};
use crate::status::{Cause, Status};
use crate::text::{members, merge};
use informer_core::__private::number::{canonical, parse_value};
use json_patch::PatchOperation;
use serde_json::{Value, json};

const JSON_PATCH: &str = "application/json-patch+json";
const MERGE: &str = "application/merge-patch+json";
pub(super) const APPLY: &str = "application/apply-patch+yaml";
const STRATEGIC: &str = "application/strategic-merge-patch+json";

/// The most operations in a JSON patch, as on a real server.
const MAX_OPERATIONS: usize = 10_000;

/// The patch formats of a custom or built-in resource.
pub(super) fn media_types(custom: bool) -> &'static [&'static str] {
    if custom { &[JSON_PATCH, MERGE, APPLY] } else { &[JSON_PATCH, MERGE, STRATEGIC, APPLY] }
}

impl Server {
    pub(super) fn patch(
        &mut self,
        target: &Target,
        request: &HttpRequest,
        options: WriteOptions,
    ) -> Result<Reply, Status> {
        if request.media_type() == APPLY {
            return self.apply(target, &request.body, options);
        }
        let text = patched(self.find(target)?.json(), request, self.tables[target.table].shape.schema())?;
        self.replace(target, &text, Replace::ByPatch, options)
    }

    /// Handles a server-side apply, which creates the object if it is missing.
    fn apply(&mut self, target: &Target, body: &[u8], mut options: WriteOptions) -> Result<Reply, Status> {
        let config = self.read_configuration(target, body)?;
        let stored = if target.is_status() { Some(self.find(target)?) } else { self.find(target).ok() };
        let (live, managed) = split_managed(stored.as_ref().map_or("{}", |stored| stored.json()))?;
        let schema = self.tables[target.table].shape.schema();
        let now = self.now_text();
        let mut managers = Managers::decode(&managed);
        if managers.is_empty() {
            let empty = if stored.is_some() { empty_object(schema) } else { json!({}) };
            let first = Manager { name: "before-first-apply".into(), ..options.manager(false) };
            managers.update(first, Changes::between(&empty, &live, schema), &now);
        }
        let mut merged = managers.apply(options.manager(true), &live, &config, schema, options.force, &now)?;
        options.applied = Some(managers);
        prune(&mut merged["metadata"], schema.field("metadata"), "", true, &mut Vec::new());
        if stored.is_some() {
            return self.replace(target, &merged.to_string(), Replace::ByPatch, options);
        }
        if let Some(uid) = merged["metadata"]["uid"].as_str() {
            let why =
                format!("uid mismatch: the provided object specified uid {uid}, and no existing object was found");
            return Err(Status::conflict(&self.by_plural(target), why));
        }
        take(&mut merged["metadata"], "resourceVersion");
        self.create(target, merged.to_string().as_bytes(), options)
    }

    /// Reads and checks the body of an apply, and drops the parts that this path cannot write.
    fn read_configuration(&self, target: &Target, body: &[u8]) -> Result<Value, Status> {
        let mut config = parse_value(body).map_err(|error| {
            Status::bad_request(format!("error decoding patch: {error}; YAML bodies are not simulated, send JSON"))
        })?;
        let table = &self.tables[target.table];
        let version = text(&config["apiVersion"]);
        let kind = text(&config["kind"]);
        if version != table.shape.api_version || kind != table.shape.kind || !config.is_object() {
            let slash = if version.contains('/') { "" } else { "/" };
            return Err(Status::bad_request(format!("invalid object type: {slash}{version}, Kind={kind}")));
        }
        if !config["metadata"]["managedFields"].is_null() {
            return Err(Status::bad_request("metadata.managedFields must be nil"));
        }
        let mut pruned = config.clone();
        let mut causes = Vec::new();
        prune(&mut pruned, table.shape.schema(), "", true, &mut Vec::new());
        check(&pruned, None, table.shape.schema(), "", &mut causes);
        // A custom resource has one type for all numbers here. The later validation rejects one that is not an integer.
        let is_left_to_validation = |why: &str| table.shape.custom && why.ends_with(r#"integer: "number""#);
        if let Some(why) = causes.iter().filter_map(Cause::type_error).find(|why| !is_left_to_validation(why)) {
            return Err(untyped(&config, why));
        }
        if target.table == self.crds() {
            let misfits = definition::fields::prune(&mut pruned);
            let unknown = misfits.unknown.first().map(|path| format!(".{path}: field not declared in schema"));
            if let Some(why) = misfits.mistyped.or(unknown) {
                return Err(untyped(&config, &why));
            }
        }
        self.read_draft(target, &pruned.to_string())?;
        if !config["metadata"].is_object() {
            config["metadata"] = json!({});
        }
        if config["metadata"]["name"].is_null() {
            config["metadata"]["name"] = target.name.as_str().into();
        }
        if let Some(fields) = config.as_object_mut().filter(|_| table.status_subresource) {
            let is_common = |name: &str| matches!(name, "apiVersion" | "kind" | "metadata");
            fields.retain(|name, _| is_common(name) || (name == "status") == target.is_status());
        }
        if let Some(metadata) = config["metadata"].as_object_mut().filter(|_| target.is_status() && table.shape.custom)
        {
            metadata.retain(|name, _| matches!(&**name, "name" | "namespace" | "uid" | "resourceVersion"));
        }
        Ok(config)
    }
}

/// Applies the merge, JSON or strategic patch of `request` to `old`.
pub(super) fn patched(old: &str, request: &HttpRequest, schema: Schema<'_>) -> Result<String, Status> {
    let broken = |error: &dyn std::fmt::Display| Status::bad_request(format!("error decoding patch: {error}"));
    let patch = minified_body(&request.body).map_err(|error| broken(&error))?;
    if request.media_type() == JSON_PATCH {
        return json_patched(old, &serde_json::from_str::<Vec<_>>(&patch).map_err(|error| broken(&error))?);
    }
    members(&patch).map_err(|error| broken(&error))?;
    if request.media_type() == MERGE {
        return merge(old, &patch).map_err(|error| Status::bad_request(error.to_string()));
    }
    let mut object = parse(old.as_bytes())?;
    strategic::merge(&mut object, &parse(patch.as_bytes())?, schema).map_err(Status::internal)?;
    Ok(object.to_string())
}

/// Applies a JSON patch (RFC 6902), with the real server's limits and deviations.
fn json_patched(old: &str, operations: &[PatchOperation]) -> Result<String, Status> {
    let too_large =
        |what: String| Status::new(413, "RequestEntityTooLarge", format!("Request entity too large: {what}"));
    if operations.len() > MAX_OPERATIONS {
        return Err(too_large(format!("a JSON patch may have {MAX_OPERATIONS} operations")));
    }
    let mut object = parse(old.as_bytes())?;
    for operation in operations {
        let path = operation.path().as_str();
        let parent = path.rsplit_once('/').and_then(|(parent, _)| object.pointer(parent));
        let absent = parent.is_some_and(Value::is_object) && object.pointer(path).is_none();
        // Unlike the RFC, the API server treats a missing field as null in `test`, and lets `replace` add one.
        let operation = match (operation.clone(), absent) {
            (PatchOperation::Test(test), true) if test.value.is_null() => continue,
            (PatchOperation::Replace(it), true) => {
                PatchOperation::Add(json_patch::AddOperation { path: it.path, value: it.value })
            }
            (PatchOperation::Test(it), _) => {
                PatchOperation::Test(json_patch::TestOperation { path: it.path, value: canonical(it.value) })
            }
            (operation, _) => operation,
        };
        json_patch::patch(&mut object, &[operation]).map_err(|_| {
            let message = "the server rejected our request due to an error in our request";
            Status::new(422, "Invalid", message).with_causes(Vec::new())
        })?;
        // One operation can double the size or the depth, so both are bounded after each.
        let text = object.to_string();
        if text.len() > MAX_BODY {
            return Err(too_large(format!("limit is {MAX_BODY}")));
        }
        parse(text.as_bytes())?;
    }
    Ok(object.to_string())
}
