//! Reads an `AdmissionReview` or a `ConversionReview`, and writes its response.

use crate::admission::{Stage, Subject};
use crate::conversion::{TypeName, catching_panics};
use crate::review::{Context, Host, TimedOut, User};
use crate::scale::{ResourceName, Scaled};
use crate::size::parse_storable;
use crate::{BoxError, FieldErrors, Webhooks, merge};
use base64::prelude::{BASE64_STANDARD, Engine};
use hyper::StatusCode;
use serde::{Deserialize, Serialize};
use serde_json::value::{RawValue, to_raw_value};
use serde_json::{Value, json};
use std::borrow::Cow;
use std::sync::{Arc, Mutex};

/// The most levels of nesting in an object. serde_json builds no deeper value.
const MAX_DEPTH: usize = 127;

/// A request that gets no review. The API server shows the message, which quotes nothing of the request.
#[derive(Debug)]
pub(crate) struct Refusal {
    pub(crate) status: StatusCode,
    pub(crate) message: String,
}

#[derive(Deserialize)]
struct Envelope<R> {
    request: R,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct AdmissionRequest<'a> {
    uid: String,
    kind: TypeName,
    #[serde(default)]
    resource: ResourceName,
    #[serde(default)]
    sub_resource: String,
    #[serde(default)]
    name: String,
    #[serde(default)]
    namespace: String,
    #[serde(default)]
    user_info: User,
    #[serde(default)]
    dry_run: bool,
    #[serde(borrow)]
    object: &'a RawValue,
    #[serde(borrow)]
    old_object: Option<&'a RawValue>,
}

#[derive(Deserialize)]
struct ConversionRequest<'a> {
    uid: String,
    #[serde(rename = "desiredAPIVersion")]
    desired_api_version: String,
    #[serde(borrow)]
    objects: Vec<&'a RawValue>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Reviewed<R> {
    api_version: &'static str,
    kind: &'static str,
    response: R,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct ConversionResponse {
    uid: String,
    result: Value,
    converted_objects: Vec<Box<RawValue>>,
}

pub(crate) fn admit(webhooks: &Webhooks, stage: Stage, body: &[u8], host: Host) -> Result<Vec<u8>, Refusal> {
    let request: AdmissionRequest<'_> = parse(body, "an AdmissionReview")?;
    let context = Arc::new(Context {
        user: request.user_info,
        namespace: request.namespace,
        is_dry_run: request.dry_run,
        warnings: Mutex::default(),
        host,
    });
    let is_scale = stage == Stage::Validate && request.sub_resource == "scale";
    let scalable = is_scale.then(|| webhooks.scalable(&request.resource)).flatten();
    let name = scalable.as_ref().map_or(&request.kind, |scalable| &scalable.name);
    let decide_on =
        |object: &RawValue, old: Option<&RawValue>| decide(webhooks, stage, &Subject { name, object, old }, &context);
    let decision = match scalable.as_ref().map(|scalable| scalable.read(&request.name, request.object, &context)) {
        None => decide_on(request.object, request.old_object),
        Some(Ok(Some(Scaled { object, old }))) => decide_on(&object, Some(&old)),
        Some(Ok(None)) => Ok(json!({"allowed": true})),
        Some(Err(error)) => Err(error),
    };
    let has_timed_out = decision.as_ref().is_err_and(|error| error.is::<TimedOut>());
    if has_timed_out && stage == Stage::MutatePods && webhooks.pods.ignores_failures {
        // The API server ignores only a call without a review.
        return Err(Refusal::new(StatusCode::INTERNAL_SERVER_ERROR, TimedOut.to_string()));
    }
    let mut response = decision.unwrap_or_else(|error| {
        if let Some(fields) = error.downcast_ref::<FieldErrors>() {
            let TypeName { group, kind, .. } = name;
            let details = json!({"group": group, "kind": kind, "name": request.name, "causes": fields.causes()});
            let status = json!({"code": 422, "reason": "Invalid", "message": fields.to_string(), "details": details});
            return json!({"allowed": false, "status": status});
        }
        // Clients retry a 500, and take a 403 for a missing permission.
        let failed_request = error.downcast_ref::<informer_tokio::Error>().map(informer_tokio::Error::kind);
        if let Some(kind) = &failed_request {
            tracing::warn!(path = stage.name(), "a request of a function for {name} has failed: {kind:?}");
        } else if has_timed_out {
            tracing::warn!(path = stage.name(), "a function for {name} has timed out");
        }
        let is_transient = failed_request.is_some() || has_timed_out;
        json!({"allowed": false, "status": {"code": if is_transient { 500 } else { 400 }, "message": error.to_string()}})
    });
    response["uid"] = request.uid.into();
    response["warnings"] = context.take_warnings().into();
    encode(&Reviewed { api_version: "admission.k8s.io/v1", kind: "AdmissionReview", response })
}

fn decide(webhooks: &Webhooks, stage: Stage, subject: &Subject<'_>, context: &Arc<Context>) -> Result<Value, BoxError> {
    if is_too_deep(subject.object) {
        return Err(format!("the object has more than {MAX_DEPTH} levels of nesting").into());
    }
    let Cow::Owned(changed) = webhooks.run(stage, subject, context)? else { return Ok(json!({"allowed": true})) };
    let patch = serde_json::to_vec(&merge::patch(subject.object, &changed)?)?;
    Ok(json!({"allowed": true, "patchType": "JSONPatch", "patch": BASE64_STANDARD.encode(patch)}))
}

pub(crate) fn convert(webhooks: &Webhooks, body: &[u8]) -> Result<Vec<u8>, Refusal> {
    let request: ConversionRequest<'_> = parse(body, "a ConversionReview")?;
    let version = request.desired_api_version.rsplit('/').next().unwrap_or_default();
    // One at a time, because a parsed object takes many times its size.
    let converted = request.objects.iter().map(|object| -> Result<_, BoxError> {
        let mut object = parse_storable(object)?;
        let key = ["namespace", "name"].map(|part| object["metadata"][part].as_str().unwrap_or_default()).join("/");
        let name = TypeName::of(&object);
        if let Err(error) = catching_panics(|| webhooks.convert_to(&mut object, version)) {
            let from = &name.version;
            tracing::warn!("cannot convert a {name} from {from:?} to {version:?}; a `kubectl get` shows the cause");
            return Err(format!("{key}: {error}").into());
        }
        // Server-side apply sends parts of objects without metadata, and rejects a response without it.
        if let Some(members) = object.as_object_mut() {
            members.entry("metadata").or_insert_with(|| json!({}));
        }
        Ok(to_raw_value(&object)?)
    });
    let (result, converted_objects) = match converted.collect() {
        Ok(objects) => (json!({"status": "Success"}), objects),
        Err(error) => (json!({"status": "Failure", "message": error.to_string()}), Vec::new()),
    };
    let response = ConversionResponse { uid: request.uid, result, converted_objects };
    encode(&Reviewed { api_version: "apiextensions.k8s.io/v1", kind: "ConversionReview", response })
}

fn parse<'a, R: Deserialize<'a>>(body: &'a [u8], expected: &str) -> Result<R, Refusal> {
    // serde's message could quote a value.
    serde_json::from_slice(body).map(|Envelope { request }| request).map_err(|error| {
        let message = format!("the body is not {expected} (line {}, column {})", error.line(), error.column());
        Refusal::new(StatusCode::BAD_REQUEST, message)
    })
}

fn encode(response: &impl Serialize) -> Result<Vec<u8>, Refusal> {
    serde_json::to_vec(response).map_err(|error| Refusal::new(StatusCode::INTERNAL_SERVER_ERROR, error.to_string()))
}

/// A type skips the members that it lacks, however deep they are. A converter could not read such an object later.
fn is_too_deep(json: &RawValue) -> bool {
    let mut depth = 0;
    let mut is_in_string = false;
    let mut bytes = json.get().bytes();
    while let Some(byte) = bytes.next().filter(|_| depth <= MAX_DEPTH) {
        match byte {
            b'\\' => _ = bytes.next(),
            b'"' => is_in_string = !is_in_string,
            b'{' | b'[' if !is_in_string => depth += 1,
            b'}' | b']' if !is_in_string => depth -= 1,
            _ => {}
        }
    }
    depth > MAX_DEPTH
}

impl Refusal {
    pub(crate) fn new(status: StatusCode, message: impl Into<String>) -> Self {
        Refusal { status, message: message.into() }
    }

    /// The body of the response. For most codes, the API server shows its own text in place of any other body.
    pub(crate) fn to_status(&self) -> Vec<u8> {
        let Refusal { status, message } = self;
        let status = json!({"apiVersion": "v1", "kind": "Status", "status": "Failure", "code": status.as_u16(), "message": message});
        status.to_string().into()
    }
}
