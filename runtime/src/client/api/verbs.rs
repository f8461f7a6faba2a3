//! [`Verbs`]: builds the [`Operation`] for each API verb. `Api` only executes them.

use super::delete_options::DeleteOptions;
use super::deletion::Deletion;
use super::list::{ListOptions, ObjectList};
use super::operation::Operation;
use super::options::{FieldValidation, PatchType};
use super::request::ApiRequest;
use super::scale::Scale;
use crate::base::error::Error;
use informer_core::__private::update::BodyKind;
use informer_core::object::UpdateBody;
use informer_core::object::{UidRef, VersionRef};
use informer_core::wire::Verb;
use informer_core::{KeyRef, Object, Resource};
use serde::Serialize;
use serde_json::json;

type Built<R> = Result<Operation<R>, Error>;

/// A resource and the options for writing to it. The methods of `Api` document the verbs.
#[derive(Clone, Debug)]
#[non_exhaustive]
#[doc(hidden)]
pub struct Verbs {
    pub resource: Resource,
    /// The field manager; empty if none is set.
    pub field_manager: String,
    pub field_validation: Option<FieldValidation>,
    pub force: bool,
    pub dry_run: bool,
}

#[doc(hidden)]
impl Verbs {
    pub fn new(resource: Resource, field_manager: &str) -> Self {
        Verbs { resource, field_manager: field_manager.into(), field_validation: None, force: false, dry_run: false }
    }

    pub fn get<T: Object>(&self, key: KeyRef<'_>, subresource: Option<&str>) -> Built<T> {
        let request = ApiRequest::object(Verb::Get, &self.resource, key, subresource)?.accepting::<T>();
        Ok(Operation { request, decode: ApiRequest::read_object })
    }

    pub fn list<T: Object>(&self, namespace: &str, options: &ListOptions, token: Option<&str>) -> Built<ObjectList<T>> {
        let request = ApiRequest::collection(Verb::List, &self.resource, namespace)?.with_selectors(options)?;
        Ok(Operation { request: request.with_page(options, token).accepting::<T>(), decode: ApiRequest::read_list })
    }

    /// If the list `may_be_stale`, the server takes it from its cache.
    #[cfg(feature = "operator")]
    pub(crate) fn list_unpaged<T: Object>(
        &self,
        namespace: &str,
        options: &ListOptions,
        may_be_stale: bool,
    ) -> Built<ObjectList<T>> {
        let request = ApiRequest::collection(Verb::List, &self.resource, namespace)?.with_selectors(options)?;
        let request = request.with_query("resourceVersion", if may_be_stale { "0" } else { "" });
        Ok(Operation { request, decode: ApiRequest::read_list })
    }

    pub fn create<T: Object>(&self, namespace: &str, object: &(impl Serialize + ?Sized)) -> Built<T> {
        Ok(self.write(ApiRequest::create(&self.resource, namespace, object)?))
    }

    pub fn create_subresource<T: Object>(
        &self,
        key: KeyRef<'_>,
        subresource: &str,
        body: &(impl Serialize + ?Sized),
    ) -> Built<T> {
        Ok(self.write(ApiRequest::object(Verb::Create, &self.resource, key, Some(subresource))?.with_json(body)?))
    }

    /// The update as written. `GuardedUpdate` completes it.
    pub fn update<T: Object>(
        &self,
        key: KeyRef<'_>,
        subresource: Option<&str>,
        object: &(impl UpdateBody + ?Sized),
    ) -> Built<T> {
        let request = ApiRequest::object(Verb::Update, &self.resource, key, subresource)?.with_object(object)?;
        if body_kind(object) != BodyKind::Own {
            request.check_api_type(T::PROJECTION)?;
        }
        Ok(self.write(request.check_update::<T>(object)?))
    }

    pub fn patch<T: Object>(
        &self,
        key: KeyRef<'_>,
        subresource: Option<&str>,
        kind: PatchType,
        patch: &(impl Serialize + ?Sized),
    ) -> Built<T> {
        let mut request = ApiRequest::object(Verb::Patch, &self.resource, key, subresource)?.with_patch(kind, patch)?;
        if kind == PatchType::Apply {
            // Programs that shared a default name would remove each other's fields.
            if self.field_manager.is_empty() {
                return Err(request.invalid("server-side apply needs a field manager: call Client::with_field_manager"));
            }
            if self.force {
                request = request.with_query("force", "true");
            }
        }
        Ok(self.write(request))
    }

    pub fn delete<T: Object>(&self, key: KeyRef<'_>, options: &DeleteOptions) -> Built<Deletion<T>> {
        let request = ApiRequest::object(Verb::Delete, &self.resource, key, None)?.accepting::<T>();
        Ok(Operation {
            request: request.with_delete_options(options, self.dry_run)?,
            decode: ApiRequest::read_deletion,
        })
    }

    pub fn delete_collection(&self, namespace: &str, select: &ListOptions, options: &DeleteOptions) -> Built<()> {
        let request = ApiRequest::collection(Verb::Delete, &self.resource, namespace)?.with_selectors(select)?;
        // The response lists every deleted object.
        let request = request.with_delete_options(options, self.dry_run)?.accepting_metadata();
        Ok(Operation { request, decode: ApiRequest::read_nothing })
    }

    pub fn get_scale(&self, key: KeyRef<'_>) -> Built<Scale> {
        let request = ApiRequest::object(Verb::Get, &self.resource, key, Some("scale"))?;
        Ok(Operation { request, decode: ApiRequest::read_scale })
    }

    pub fn scale(&self, key: KeyRef<'_>, replicas: i32) -> Built<Scale> {
        let request = ApiRequest::object(Verb::Patch, &self.resource, key, Some("scale"))?
            .with_patch(PatchType::Merge, &json!({"spec": {"replicas": replicas}}))?;
        Ok(Operation { request: self.with_options(request), decode: ApiRequest::read_scale })
    }

    pub fn bind(&self, key: KeyRef<'_>, uid: UidRef<'_>, version: VersionRef<'_>, node: &str) -> Built<()> {
        let request = ApiRequest::object(Verb::Create, &self.resource, key, Some("binding"))?;
        let binding = json!({
            "apiVersion": "v1",
            "kind": "Binding",
            "metadata": {"name": key.name(), "uid": uid.to_string(), "resourceVersion": version.to_string()},
            "target": {"kind": "Node", "name": node},
        });
        Ok(Operation { request: self.with_options(request.with_json(&binding)?), decode: ApiRequest::read_nothing })
    }

    pub fn evict(&self, key: KeyRef<'_>, options: &DeleteOptions) -> Built<()> {
        let request = ApiRequest::object(Verb::Create, &self.resource, key, Some("eviction"))?;
        let eviction = json!({
            "apiVersion": "policy/v1",
            "kind": "Eviction",
            "metadata": {"namespace": key.namespace(), "name": key.name()},
            "deleteOptions": options.body(self.dry_run).map_err(|why| request.invalid(why))?,
        });
        Ok(Operation { request: self.with_options(request.with_json(&eviction)?), decode: ApiRequest::read_nothing })
    }

    fn write<T: Object>(&self, request: ApiRequest) -> Operation<T> {
        Operation { request: self.with_options(request).accepting::<T>(), decode: ApiRequest::read_object }
    }

    fn with_options(&self, mut request: ApiRequest) -> ApiRequest {
        request.dry_run = self.dry_run;
        request
            .with_query("dryRun", if self.dry_run { "All" } else { "" })
            .with_query("fieldManager", &self.field_manager)
            .with_query("fieldValidation", self.field_validation.map_or("", FieldValidation::as_str))
    }
}

fn body_kind<B: UpdateBody + ?Sized>(_: &B) -> BodyKind {
    BodyKind::of_type(std::any::type_name::<B::Owned>())
}
