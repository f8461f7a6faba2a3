//! The `scale` subresource.

use super::patch::{APPLY, patched};
use super::prepare::{WriteOptions, parse};
use super::route::Target;
use super::write::Replace;
use super::{Reply, Server};
use crate::message::HttpRequest;
use crate::schema::normalize::fill_defaults;
use crate::schema::{Schema, text};
use crate::shape::ScalePaths;
use crate::status::{Cause, Named, Status};
use crate::text::merge;
use serde_json::{Value, json};

impl Server {
    /// Handles a GET of the `scale` subresource.
    pub(super) fn get_scale(&self, target: &Target) -> Result<Reply, Status> {
        let object = self.find(target)?;
        let shape = &self.tables[target.table].shape;
        let path = shape.scale.clone().unwrap_or_default().spec_replicas_path;
        if shape.custom && value_at(&self.with_defaults(target, object.json())?, &path).is_none() {
            let why = format!("the spec replicas field {path:?} does not exist");
            let status = Status::new(500, "InternalError", format!("Internal error occurred: {why}"));
            return Err(status.with_causes(vec![Cause::new("", "", why)]));
        }
        Ok(Reply::Json { status: 200, text: self.scale_of(target, object.json())? })
    }

    /// Parses a stored object. A custom resource gets the defaults that a real server adds at each read.
    fn with_defaults(&self, target: &Target, json: &str) -> Result<Value, Status> {
        let shape = &self.tables[target.table].shape;
        let mut object = parse(json.as_bytes())?;
        if shape.custom {
            fill_defaults(&mut object, shape.schema());
        }
        Ok(object)
    }

    /// The `Scale` of an object.
    fn scale_of(&self, target: &Target, json: &str) -> Result<String, Status> {
        let object = self.with_defaults(target, json)?;
        let paths = self.tables[target.table].shape.scale.clone().unwrap_or_default();
        let at = |path: &str| value_at(&object, path).unwrap_or(&Value::Null);
        let names = ["name", "namespace", "uid", "resourceVersion", "creationTimestamp"].into_iter();
        let metadata: Value = names.filter_map(|name| Some((name, object["metadata"].get(name)?.clone()))).collect();
        let mut scale = json!({"kind": "Scale", "apiVersion": "autoscaling/v1", "metadata": metadata, "spec": {}});
        if let Some(replicas @ 1..) = at(&paths.spec_replicas_path).as_i64() {
            scale["spec"]["replicas"] = replicas.into();
        }
        scale["status"]["replicas"] = at(&paths.status_replicas_path).as_i64().unwrap_or(0).into();
        let selector = at(&paths.label_selector_path);
        if let Some(labels) = selector["matchLabels"].as_object() {
            let mut terms: Vec<String> = labels.iter().map(|(key, value)| format!("{key}={}", text(value))).collect();
            terms.sort_unstable();
            scale["status"]["selector"] = terms.join(",").into();
        } else if selector.is_string() {
            scale["status"]["selector"] = selector.clone();
        }
        Ok(scale.to_string())
    }

    /// Handles an update or patch of the `scale` subresource.
    pub(super) fn write_scale(
        &mut self,
        target: &Target,
        request: &HttpRequest,
        options: WriteOptions,
    ) -> Result<Reply, Status> {
        let old = self.find(target)?;
        let scale = match (request.method.as_str(), request.media_type()) {
            ("PUT", _) => parse(&request.body)?,
            (_, APPLY) => return Err(Status::not_simulated("server-side apply of the scale subresource")),
            _ => parse(patched(&self.scale_of(target, old.json())?, request, Schema(&Value::Null))?.as_bytes())?,
        };
        let replicas = scale.pointer("/spec/replicas").cloned().unwrap_or(json!(0));
        if !replicas.is_u64() {
            let named = Named { group: "autoscaling".into(), kind: "Scale".into(), name: target.name.clone() };
            let cause = Cause::invalid("spec.replicas", replicas, "must be greater than or equal to 0");
            return Err(Status::invalid(&named, vec![cause]));
        }
        let path = self.tables[target.table].shape.scale.clone().unwrap_or_default().spec_replicas_path;
        let names = ["name", "uid", "resourceVersion"].into_iter();
        let mut patch = path.trim_start_matches('.').rsplit('.').take(64).fold(replicas, |at, name| json!({name: at}));
        patch["metadata"] = names.filter_map(|name| Some((name, scale["metadata"][name].as_str()?))).collect();
        let text = merge(old.json(), &patch.to_string()).map_err(|error| Status::bad_request(error.to_string()))?;
        let mut response = self.replace(target, &text, Replace::ByPut, options)?;
        if let Reply::Json { text, .. } = &mut response {
            *text = self.scale_of(target, text)?;
        }
        Ok(response)
    }
}

/// Adds the violations by the values that the `Scale` of a custom resource would show. Each of them may be absent, or stay
/// as `Server::put` has stored it.
pub(super) fn check_scale_paths(
    object: &Value,
    old: Option<&Value>,
    paths: &ScalePaths,
    is_status_write: bool,
    causes: &mut Vec<Cause>,
) {
    let changed =
        |path: &str| value_at(object, path).filter(|&new| old.and_then(|old| value_at(old, path)) != Some(new));
    let spec_path = (!is_status_write).then_some(&paths.spec_replicas_path);
    for path in spec_path.into_iter().chain([&paths.status_replicas_path]) {
        let Some(count) = changed(path) else { continue };
        let why = match count.as_f64().filter(|count| count.fract() == 0.0) {
            Some(count) if count > f64::from(i32::MAX) => format!("should be less than or equal to {}", i32::MAX),
            Some(count) if count >= 0.0 => continue,
            Some(_) | None => "should be a non-negative integer".into(),
        };
        causes.push(Cause::invalid(path.clone(), count, why));
    }
    if let Some(selector) = changed(&paths.label_selector_path).filter(|it| !it.is_string()) {
        causes.push(Cause::invalid(paths.label_selector_path.clone(), selector, "should be a string, such as app=web"));
    }
}

/// The value at a path such as `.spec.replicas`. An empty path has none.
fn value_at<'a>(object: &'a Value, path: &str) -> Option<&'a Value> {
    path.strip_prefix('.')?.split('.').try_fold(object, |value, name| value.get(name))
}
