//! [`ApiRequest`]: the method, target and body of one API call.

use super::body::{self, Fields};
use super::delete_options::DeleteOptions;
use super::options::PatchType;
use super::path;
use crate::base::error::Error;
use informer_core::__private::errors::shorten;
use informer_core::wire::Verb;
use informer_core::{Key, KeyRef, Resource};
use serde::Serialize;
use std::fmt;

pub(crate) const JSON: &str = "application/json";

/// The method, target and body of one API call.
#[derive(Clone)]
pub struct ApiRequest {
    /// The API verb.
    pub verb: Verb,
    /// The path and query.
    pub target: String,
    /// The media type of the body.
    pub content_type: &'static str,
    /// The body; empty for a read.
    pub body: Vec<u8>,
    /// Has an empty plural for a raw request.
    pub(crate) resource: Resource,
    pub(crate) namespace: String,
    /// Empty for a request to the collection, which includes a create.
    pub(crate) name: String,
    /// Empty for the object itself.
    pub(crate) subresource: String,
    pub(crate) dry_run: bool,
    pub(crate) accept: &'static str,
    /// The library reads the response, and not the caller of a client.
    pub(crate) is_internal: bool,
}

impl ApiRequest {
    /// Reads one object.
    ///
    /// # Errors
    ///
    /// If the key is invalid for the resource: for example, the name is empty or a required namespace is missing.
    pub fn get(resource: &Resource, key: &Key) -> Result<Self, Error> {
        Self::object(Verb::Get, resource, key.borrowed(), None)
    }

    /// Creates an object in `namespace`, which is empty for a cluster-scoped resource.
    ///
    /// # Errors
    ///
    /// If the object cannot be serialized, or the namespace is invalid for the resource.
    pub fn create<B: Serialize + ?Sized>(resource: &Resource, namespace: &str, object: &B) -> Result<Self, Error> {
        Self::collection(Verb::Create, resource, namespace)?.with_object(object)
    }

    /// Applies a JSON merge patch (RFC 7386).
    ///
    /// # Errors
    ///
    /// If the patch cannot be serialized, or the key is invalid for the resource.
    pub fn merge_patch<B: Serialize + ?Sized>(resource: &Resource, key: &Key, patch: &B) -> Result<Self, Error> {
        Self::object(Verb::Patch, resource, key.borrowed(), None)?.with_patch(PatchType::Merge, patch)
    }

    /// Applies a JSON merge patch to the status.
    ///
    /// # Errors
    ///
    /// If the patch cannot be serialized, or the key is invalid for the resource.
    pub fn merge_patch_status<B: Serialize + ?Sized>(resource: &Resource, key: &Key, patch: &B) -> Result<Self, Error> {
        Self::object(Verb::Patch, resource, key.borrowed(), Some("status"))?.with_patch(PatchType::Merge, patch)
    }

    /// Deletes an object.
    ///
    /// # Errors
    ///
    /// If the key is invalid for the resource, a precondition is empty, or the grace period is too long or not a whole
    /// number of seconds.
    pub fn delete(resource: &Resource, key: &Key, options: impl Into<DeleteOptions>) -> Result<Self, Error> {
        Self::object(Verb::Delete, resource, key.borrowed(), None)?.with_delete_options(&options.into(), false)
    }

    /// The method and target, as in `GET /api/v1/namespaces/web/pods/a`.
    pub fn describe(&self) -> String {
        format!("{} {}", self.verb.method(), shorten(&self.target))
    }

    /// True for a read, which can safely be sent again if its connection breaks before the response arrives.
    pub fn is_repeatable(&self) -> bool {
        !self.is_write()
    }

    pub(crate) fn is_write(&self) -> bool {
        self.verb.method() != "GET"
    }

    /// True if sending it twice could create two objects, or add or remove two items of a list.
    pub(crate) fn could_take_effect_twice(&self) -> bool {
        if self.dry_run || self.body.is_empty() {
            return false;
        }
        if self.verb != Verb::Create {
            return self.content_type == PatchType::Json.content_type();
        }
        // A raw request may have another format.
        let Some(object) = Fields::parse(&self.body) else { return true };
        let metadata = object.get("metadata").and_then(|json| Fields::parse(json.as_bytes())).unwrap_or_default();
        metadata.get("name").is_none() && metadata.get("generateName").is_some()
    }

    pub(crate) fn is_collection_delete(&self) -> bool {
        self.verb == Verb::Delete && self.name.is_empty() && !self.resource.plural.is_empty()
    }

    pub(crate) fn raw(verb: Verb, target: String) -> Self {
        ApiRequest {
            verb,
            target,
            content_type: JSON,
            body: Vec::new(),
            resource: Resource::cluster("", "", "", ""),
            namespace: String::new(),
            name: String::new(),
            subresource: String::new(),
            dry_run: false,
            accept: JSON,
            is_internal: false,
        }
    }

    fn unchecked(verb: Verb, resource: &Resource, namespace: &str) -> Self {
        let request = Self::raw(verb, path::collection(resource, namespace));
        ApiRequest { resource: resource.clone(), namespace: namespace.into(), ..request }
    }

    /// A request to a collection. Only a list may span all namespaces.
    pub(crate) fn collection(verb: Verb, resource: &Resource, namespace: &str) -> Result<Self, Error> {
        let request = Self::unchecked(verb, resource, namespace);
        if verb != Verb::List || !namespace.is_empty() {
            path::check_namespace(resource, namespace).map_err(|why| request.invalid(why))?;
        }
        Ok(request)
    }

    /// A request to an object or to one of its subresources.
    pub(crate) fn object(
        verb: Verb,
        resource: &Resource,
        key: KeyRef<'_>,
        subresource: Option<&str>,
    ) -> Result<Self, Error> {
        let mut request = Self::unchecked(verb, resource, key.namespace());
        request.name = key.name().into();
        path::push_segment(&mut request.target, key.name());
        if let Some(subresource) = subresource {
            request.subresource = subresource.into();
            path::push_segment(&mut request.target, subresource);
            path::check_segment("subresource", subresource).map_err(|why| request.invalid(why))?;
        }
        path::check_segment("object name", key.name()).map_err(|why| request.invalid(why))?;
        path::check_namespace(resource, key.namespace()).map_err(|why| request.invalid(why))?;
        Ok(request)
    }

    /// Adds a query parameter unless its value is empty.
    pub(crate) fn with_query(mut self, name: &str, value: &str) -> Self {
        if !value.is_empty() {
            path::push_query(&mut self.target, name, value);
        }
        self
    }

    pub(crate) fn with_json(mut self, body: &(impl Serialize + ?Sized)) -> Result<Self, Error> {
        self.check_body_type(std::any::type_name_of_val(body))?;
        self.body = body::encode(body).map_err(|error| self.unserializable(error))?;
        Ok(self)
    }

    /// Sets the body to an object, and adds the identifying fields that a user's type may lack.
    pub(crate) fn with_object<B: Serialize + ?Sized>(self, object: &B) -> Result<Self, Error> {
        let request = self.with_json(object)?.check_partial_body::<B>()?;
        // Other subresources have kinds of their own, such as Scale.
        if !matches!(&*request.subresource, "" | "status") {
            return Ok(request);
        }
        let Some(mut fields) = Fields::parse(&request.body) else { return Ok(request) };
        request.identify(&mut fields).map_err(|error| request.unserializable(error))?;
        if fields.get("kind").is_none() {
            return Err(request.invalid(format_args!(
                "the kind of {} is unknown: set `kind` in the Resource (see Resource::dynamic) or in the object",
                request.resource
            )));
        }
        request.with_json(&fields)
    }

    fn identify(&self, fields: &mut Fields) -> serde_json::Result<()> {
        fields.set_if_missing("apiVersion", &self.resource.api_version())?;
        fields.set_if_missing("kind", &self.resource.kind)?;
        // Only for an apply. An update without a name was not read from the server, and would erase the object.
        if self.verb == Verb::Patch
            && let Some(mut metadata) = Fields::parse(fields.get("metadata").unwrap_or("{}").as_bytes())
        {
            metadata.set_if_missing("name", &self.name)?;
            fields.set("metadata", &metadata)?;
        }
        Ok(())
    }

    pub(crate) fn with_patch<B: Serialize + ?Sized>(mut self, kind: PatchType, patch: &B) -> Result<Self, Error> {
        self.content_type = kind.content_type();
        if kind == PatchType::Apply {
            self.with_object(patch)
        } else {
            self.with_json(patch)?.check_partial_body::<B>()
        }
    }

    pub(crate) fn with_delete_options(mut self, options: &DeleteOptions, dry_run: bool) -> Result<Self, Error> {
        self.dry_run = dry_run;
        match options.for_resource(&self.resource).body(dry_run).map_err(|why| self.invalid(why))? {
            Some(body) => self.with_json(&body),
            None => Ok(self),
        }
    }

    /// The error for a request that is rejected before it is sent.
    pub(crate) fn invalid(&self, why: impl fmt::Display) -> Error {
        Error::not_sent(self.describe(), shorten(&why.to_string()), None)
    }

    fn unserializable(&self, error: serde_json::Error) -> Error {
        // The source is printed too, and callers may downcast it.
        let error: serde_json::Error = serde::ser::Error::custom(informer_core::object::DecodeError::from(error));
        Error::not_sent(self.describe(), format!("the body cannot be serialized as JSON: {error}"), Some(error.into()))
    }
}

impl fmt::Debug for ApiRequest {
    /// Omits the body, which may be a Secret.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ({} bytes)", self.describe(), self.body.len())
    }
}
