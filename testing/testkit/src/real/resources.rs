//! Finds the served resources, and waits for those of new CRDs.

use super::{Real, lock, poll};
use crate::error::Error;
use crate::objects::{Refusal, encode, items, text};
use informer_core::Resource;
use informer_sim::HttpRequest;
use serde_json::Value;

impl Real {
    pub(super) fn find_resource(&self, is_wanted: &dyn Fn(&Resource) -> bool) -> Result<Option<Resource>, Error> {
        if let Some(resource) = lock(&self.resources).iter().find(|it| is_wanted(it)) {
            return Ok(Some(resource.clone()));
        }
        // A client may have created the CRD.
        self.await_definitions()?;
        Ok(self.discover_all()?.into_iter().find(is_wanted))
    }

    /// The resources that are served now, in each of their versions.
    pub(super) fn discover_all(&self) -> Result<Vec<Resource>, Error> {
        let groups = self.gateway.get("/apis")?.unwrap_or_default();
        // The server lists built-in groups first, and each group's preferred version first.
        let versions = items(&groups, "/groups").iter().flat_map(|group| {
            items(group, "/versions").iter().map(|version| (text(group, "/name"), text(version, "/version")))
        });
        let all = [("", "v1")].into_iter().chain(versions).flat_map(|(group, version)| self.discover(group, version));
        let all: Vec<Resource> = all.collect();
        lock(&self.resources).clone_from(&all);
        Ok(all)
    }

    /// Empty if the group is not available, like that of an APIService without a backend.
    fn discover(&self, group: &str, version: &str) -> Vec<Resource> {
        let path = if group.is_empty() { format!("/api/{version}") } else { format!("/apis/{group}/{version}") };
        let list = self.gateway.get(&path).ok().flatten().unwrap_or_default();
        let resources = items(&list, "/resources").iter().filter(|it| !text(it, "/name").contains('/'));
        let read =
            |it| Resource::dynamic(group, version, text(it, "/name"), text(it, "/kind"), it["namespaced"] == true);
        resources.map(read).collect()
    }

    /// Waits until the server has acted on the CRDs that were written or deleted.
    pub(super) fn await_definitions(&self) -> Result<(), Error> {
        let names = std::mem::take(&mut self.gateway.record().definitions);
        for name in names {
            let path = format!("/apis/apiextensions.k8s.io/v1/customresourcedefinitions/{}", encode(&name));
            poll(&format!("the change to the CRD {name} is in effect"), || match self.gateway.get(&path)? {
                Some(definition) => Ok(self.is_in_effect(&definition)?.then_some(())),
                None => Ok(Some(())),
            })?;
            lock(&self.resources).clear();
        }
        Ok(())
    }

    fn is_in_effect(&self, definition: &Value) -> Result<bool, Error> {
        let condition = |kind: &str, status: &str| {
            items(definition, "/status/conditions").iter().find(|it| it["type"] == kind && it["status"] == status)
        };
        let (group, plural) = (text(definition, "/spec/group"), text(definition, "/spec/names/plural"));
        let versions = items(definition, "/spec/versions").iter().filter(|version| version["served"] == true);
        let mut versions = versions.map(|version| text(version, "/name"));
        let list = |version| self.gateway.call(HttpRequest::get(&format!("/apis/{group}/{version}/{plural}")));
        if definition["metadata"]["deletionTimestamp"].is_string() {
            // It goes when its objects have gone, unless a finalizer holds it or one of them.
            let is_held = |object: &Value| object["metadata"]["deletionTimestamp"].is_string();
            let is_foreign = |name: &Value| name != "customresourcecleanup.apiextensions.k8s.io";
            return Ok(items(definition, "/metadata/finalizers").iter().any(is_foreign)
                || versions.any(|version| list(version).is_ok_and(|list| items(&list, "/items").iter().any(is_held))));
        }
        if let Some(conflict) = condition("NamesAccepted", "False") {
            return Err(Error::setup(
                format_args!("the CRD {plural}.{group} is not served"),
                text(conflict, "/message"),
            ));
        }
        // The first requests for a new resource get 429 while its watch cache starts, which would delay informers.
        let is_served = |version| {
            self.discover(group, version).iter().any(|resource| resource.plural == plural)
                && !matches!(list(version), Err(Refusal { code: 404 | 429, .. }))
        };
        let is_listed = |groups: Value| items(&groups, "/groups").iter().any(|it| it["name"] == group);
        Ok(condition("Established", "True").is_some()
            && (versions.clone().next().is_none() || self.gateway.get("/apis")?.is_some_and(is_listed))
            && versions.all(is_served))
    }
}
