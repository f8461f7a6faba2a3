//! The webhooks' handlers.
//!
//! They change the object's JSON, never a [`Page`]. Serializing a `Page` would drop the fields that it does not know, such as
//! those of a newer CRD during a rolling update.

use crate::page::Page;
use axum::Json;
use kube::Resource;
use kube::core::admission::{AdmissionRequest, AdmissionResponse, AdmissionReview};
use kube::core::conversion::{ConversionRequest, ConversionResponse, ConversionReview};
use kube::core::{DynamicObject, Status};
use serde_json::{Value, json};

type Admission = Json<AdmissionReview<DynamicObject>>;

/// Rejects a Page whose `contentType` is not a media type.
pub async fn validate(review: Admission) -> Admission {
    admit(review, |request, response| {
        let Some(object) = &request.object else { return Ok(response) };
        // An object from before this rule must still be able to lose its finalizer.
        if request.old_object.as_ref().is_some_and(|old| old.data["spec"] == object.data["spec"]) {
            return Ok(response);
        }
        let is_media_type = |text: &str| text.split_once('/').is_some_and(|(a, b)| !a.is_empty() && !b.is_empty());
        match object.clone().try_parse::<Page>()?.spec.content_type {
            Some(text) if !is_media_type(&text) => {
                Err(format!("spec.contentType {text:?} is not a media type, such as text/html").into())
            }
            _ => Ok(response),
        }
    })
}

/// Infers a missing `contentType` from the content, which a default in the schema cannot do.
pub async fn set_defaults(review: Admission) -> Admission {
    admit(review, |request, response| {
        let Some(object) = &request.object else { return Ok(response) };
        let before = serde_json::to_value(object)?;
        let mut after = before.clone();
        // The server validates the schema after this webhook, so the spec can be anything.
        if let Some(spec) = after.get_mut("spec").filter(|spec| spec.is_object() && spec["contentType"].is_null()) {
            let is_html = spec["content"].as_str().is_some_and(|content| content.starts_with('<'));
            spec["contentType"] = json!(if is_html { "text/html" } else { "text/plain" });
        }
        Ok(response.with_patch(json_patch::diff(&before, &after))?)
    })
}

/// Calls `decide` with a response that allows the request. An error denies it.
fn admit(
    Json(review): Admission,
    decide: impl FnOnce(&AdmissionRequest<DynamicObject>, AdmissionResponse) -> crate::Result<AdmissionResponse>,
) -> Admission {
    let response = match TryInto::<AdmissionRequest<_>>::try_into(review) {
        Ok(request) => {
            let response = AdmissionResponse::from(&request);
            decide(&request, response.clone()).unwrap_or_else(|error| response.deny(error))
        }
        Err(error) => AdmissionResponse::invalid(error),
    };
    Json(response.into_review())
}

/// Converts Pages between `v1alpha1` and `v1`. It reads no cache, because the caches cannot sync without it.
pub async fn convert(Json(review): Json<ConversionReview>) -> Json<ConversionReview> {
    let failure = |message: String| Status::failure(&message, "ConversionFailed");
    let response = match ConversionRequest::from_review(review) {
        Ok(mut request) => {
            let objects = std::mem::take(&mut request.objects).into_iter();
            match objects.map(|object| convert_page(object, &request.desired_api_version)).collect() {
                Ok(converted) => ConversionResponse::for_request(request).success(converted),
                Err(message) => ConversionResponse::for_request(request).failure(failure(message)),
            }
        }
        Err(error) => ConversionResponse::invalid(failure(error.to_string())),
    };
    Json(response.into_review())
}

fn convert_page(mut page: Value, desired: &str) -> Result<Value, String> {
    let content_field = |version: &str| match version {
        _ if version == Page::api_version(&()) => Ok("content"),
        "example.com/v1alpha1" => Ok("body"),
        _ => Err(format!("unknown API version {version:?}")),
    };
    let (from, to) = (content_field(page["apiVersion"].as_str().unwrap_or_default())?, content_field(desired)?);
    if let Some(spec) = page.get_mut("spec").and_then(Value::as_object_mut)
        && let Some(content) = spec.remove(from)
    {
        spec.insert(to.into(), content);
    }
    page["apiVersion"] = desired.into();
    Ok(page)
}
