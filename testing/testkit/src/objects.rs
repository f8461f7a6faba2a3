//! The test's own reads and writes, on either server.

use crate::cluster::parse;
use crate::error::Error;
use crate::fixtures::Fixture;
use informer_core::{Key, Resource};
use informer_sim::{HttpRequest, Server};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde_json::{Value, json};
use std::fmt::Display;

const NAMESPACES: Resource = Resource::cluster("", "v1", "namespaces", "Namespace");

/// An error response. The code is 0 if there was no response.
pub(crate) struct Refusal {
    pub(crate) code: u16,
    pub(crate) message: String,
}

/// An API server without its fault rules.
pub(crate) trait Objects {
    /// The first served resource that is wanted.
    fn resource(&mut self, is_wanted: &dyn Fn(&Resource) -> bool) -> Result<Option<Resource>, Error>;
    fn write(&mut self, request: HttpRequest) -> Result<(), Refusal>;
    fn read(&mut self, resource: &Resource, key: &Key) -> Result<Option<Value>, Error>;
    fn read_all(&mut self, resource: &Resource) -> Result<Vec<Value>, Error>;
    /// Returns false if the object does not exist.
    fn remove(&mut self, resource: &Resource, key: &Key) -> Result<bool, Error>;

    /// Makes sure that objects can be created in the namespace.
    fn prepare_namespace(&mut self, name: &str) -> Result<(), Error>;

    /// Waits until the CRDs and RBAC rules that were written are in effect.
    fn await_effects(&mut self) -> Result<(), Error> {
        Ok(())
    }
}

impl Objects for Server {
    fn resource(&mut self, is_wanted: &dyn Fn(&Resource) -> bool) -> Result<Option<Resource>, Error> {
        Ok(self.resources().find(|it| is_wanted(it)).cloned())
    }

    fn write(&mut self, request: HttpRequest) -> Result<(), Refusal> {
        self.call(&request).map(drop).map_err(|status| Refusal { code: status.code(), message: status.to_string() })
    }

    fn read(&mut self, resource: &Resource, key: &Key) -> Result<Option<Value>, Error> {
        Ok(self.get(resource, key).as_deref().map(parse))
    }

    fn read_all(&mut self, resource: &Resource) -> Result<Vec<Value>, Error> {
        Ok(self.list(resource).iter().map(|object| parse(object)).collect())
    }

    fn remove(&mut self, resource: &Resource, key: &Key) -> Result<bool, Error> {
        if *resource == NAMESPACES && self.get(resource, key).is_some() {
            // Unlike `delete`, a request is refused for the system's namespaces.
            let result = self.write(HttpRequest::new("DELETE", &path(resource, key)));
            return result.map(|()| true).map_err(|refusal| Error::Setup(refusal.message));
        }
        Ok(self.delete(resource, key).is_some())
    }

    fn prepare_namespace(&mut self, name: &str) -> Result<(), Error> {
        if self.get(&NAMESPACES, &Key::new("", name)).is_some() {
            return Ok(());
        }
        apply_object(self, &json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name}}))
    }
}

pub(crate) fn is_named(resource: &Resource, name: &str) -> bool {
    resource.plural == name || resource.kind == name || resource.to_string() == name
}

pub(crate) fn not_served(name: &str) -> Error {
    Error::Setup(format!("resource {name:?} is not served"))
}

pub(crate) fn lookup(server: &mut dyn Objects, name: &str) -> Result<Resource, Error> {
    let names_version = |it: &Resource| name == format!("{}.{}.{}", it.plural, it.version, it.group);
    server.resource(&|it| is_named(it, name) || names_version(it))?.ok_or_else(|| not_served(name))
}

pub(crate) fn key(resource: &Resource, name: &str) -> Key {
    let (namespace, name) = name.split_once('/').unwrap_or(("default", name));
    Key::new(if resource.namespaced { namespace } else { "" }, name)
}

/// The string at a JSON pointer; empty if there is none.
pub(crate) fn text<'a>(object: &'a Value, pointer: &str) -> &'a str {
    object.pointer(pointer).and_then(Value::as_str).unwrap_or_default()
}

/// The items of the array at a JSON pointer; empty if there is none.
pub(crate) fn items<'a>(object: &'a Value, pointer: &str) -> &'a [Value] {
    object.pointer(pointer).and_then(Value::as_array).map_or(&[], Vec::as_slice)
}

pub(crate) fn key_of(object: &Value) -> Key {
    Key::new(text(object, "/metadata/namespace"), text(object, "/metadata/name"))
}

/// Encodes a path segment or a query value.
pub(crate) fn encode(text: &str) -> impl Display {
    const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b':');
    utf8_percent_encode(text, RESERVED)
}

pub(crate) fn path(resource: &Resource, key: &Key) -> String {
    format!("{}/{}", resource.path(Some(&encode(key.namespace()).to_string())), encode(key.name()))
}

pub(crate) fn apply(server: &mut dyn Objects, fixtures: Vec<Fixture>) -> Result<(), Error> {
    let (mut first, rest): (Vec<_>, _) = fixtures
        .into_iter()
        .partition(|it| matches!(text(&it.object, "/kind"), "CustomResourceDefinition" | "Namespace"));
    for fixture in first.iter_mut().filter(|it| it.object["kind"] != "Namespace") {
        // Generated CRD files often have an empty status, which must not replace the server's.
        fixture.object.as_object_mut().map(|fields| fields.remove("status"));
    }
    for group in [first, rest] {
        for Fixture { object, origin } in group {
            apply_object(server, &object).map_err(|error| Error::setup(origin, error))?;
        }
        server.await_effects()?;
    }
    Ok(())
}

fn apply_object(server: &mut dyn Objects, object: &Value) -> Result<(), Error> {
    let field = |pointer: &str| {
        let name = pointer[1..].replace('/', ".");
        match object.pointer(pointer).filter(|value| !value.is_null() && *value != "") {
            Some(value) => value.as_str().ok_or_else(|| Error::Setup(format!("{name} is not a string; quote it"))),
            None => Err(Error::Setup(format!("it has no {name}"))),
        }
    };
    let (version, kind, name) = (field("/apiVersion")?, field("/kind")?, field("/metadata/name")?);
    let Some(resource) = server.resource(&|it| it.kind == kind && it.is_api_version(version))? else {
        return Err(Error::Setup(format!("kind {kind} of {version} is not served; apply its CRD first")));
    };
    let key = key(&resource, &format!("{}/{name}", field("/metadata/namespace").unwrap_or("default")));
    if resource.namespaced {
        server.prepare_namespace(key.namespace())?;
    }
    if server.read(&resource, &key)?.is_some_and(|old| old["metadata"]["deletionTimestamp"].is_string()) {
        return Err(Error::Setup(format!("cannot apply {resource} {key}: it is being deleted")));
    }
    patch(server, &path(&resource, &key), "application/apply-patch+yaml", "&force=true", object)
}

pub(crate) fn patch(server: &mut dyn Objects, path: &str, media: &str, query: &str, body: &Value) -> Result<(), Error> {
    for subresource in std::iter::once("").chain(body.get("status").map(|_| "/status")) {
        let request = HttpRequest::new("PATCH", &format!("{path}{subresource}?fieldManager=testkit{query}"));
        match server.write(request.header("content-type", media).body(body.to_string())) {
            // Without the subresource, the first request has written the status.
            Err(refusal) if refusal.code != 404 || subresource.is_empty() => {
                return Err(Error::setup(path, refusal.message));
            }
            Ok(()) | Err(_) => {}
        }
    }
    Ok(())
}
