//! Turns a write to the subresource `scale` into an update of its object, for the validators.
//!
//! The request has only the count, so the object is read from the API server. If the object changes in between, the API
//! server fails or repeats its write, so no count is stored beside a spec that the validators have not seen.

use crate::conversion::{Definition, TypeName};
use crate::moves::put;
use crate::review::Context;
use crate::{BoxError, Webhooks};
use informer_core::__private::number::parse_value;
use informer_core::{DynamicObject, Key, Resource};
use informer_tokio::ErrorKind;
use serde::Deserialize;
use serde_json::Value;
use serde_json::value::{RawValue, to_raw_value};

/// The resource in the URL of a request.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct ResourceName {
    group: String,
    version: String,
    resource: String,
}

/// One version of a validated kind that has the subresource.
pub(crate) struct Scalable<'a> {
    pub(crate) name: TypeName,
    resource: Resource,
    replicas_path: &'a str,
}

/// An object after and before a change of its count.
pub(crate) struct Scaled {
    pub(crate) object: Box<RawValue>,
    pub(crate) old: Box<RawValue>,
}

impl Webhooks {
    /// `None` if the installed rules are from another release, in which this version has the subresource.
    pub(crate) fn scalable(&self, requested: &ResourceName) -> Option<Scalable<'_>> {
        let kind = self.validated_kinds().find(|it| it.group == requested.group && it.plural == requested.resource)?;
        let replicas_path = Definition::find(&self.definitions, kind)?.version(&requested.version)?.replicas_path?;
        let mut resource = kind.clone();
        resource.version = requested.version.clone().into();
        let name = TypeName {
            group: requested.group.clone(),
            version: requested.version.clone(),
            kind: kind.kind.to_string(),
        };
        Some(Scalable { name, resource, replicas_path })
    }
}

impl Scalable<'_> {
    /// Reads the object `name`, and gives it the count of `scale`. `None` if it has that count already.
    pub(crate) fn read(&self, name: &str, scale: &RawValue, context: &Context) -> Result<Option<Scaled>, BoxError> {
        let old = context.block_on(self.read_stored(&Key::new(&context.namespace, name), context))?;
        // A Scale omits a zero.
        let count = parse_value(scale.get())?["spec"]["replicas"].as_i64().unwrap_or(0);
        let mut object = old.clone();
        put(&mut object, self.replicas_path.split('.').skip(1), count.into())
            .ok_or_else(|| format!("a parent of {} is not an object", self.replicas_path))?;
        if object == old {
            return Ok(None);
        }
        if let Some(generation) = old["metadata"]["generation"].as_i64() {
            object["metadata"]["generation"] = generation.saturating_add(1).into();
        }
        Ok(Some(Scaled { object: to_raw_value(&object)?, old: to_raw_value(&old)? }))
    }

    async fn read_stored(&self, key: &Key, context: &Context) -> Result<Value, BoxError> {
        match context.client()?.api_of::<DynamicObject>(self.resource.clone()).get(key).await {
            Ok(found) => Ok(found.parse()?),
            Err(error) if error.kind() == ErrorKind::Forbidden => {
                let fix = "apply the webhook server's roles from the output of `manifests`";
                Err(format!("to validate the count, the webhook server needs `get` on {}; {fix}", self.resource).into())
            }
            Err(error) => Err(error.into()),
        }
    }
}
