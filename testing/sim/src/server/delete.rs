//! Deletion: options, finalizers, grace periods and responses.
//!
//! ```text
//!            no finalizers or grace period                        removed: DELETED
//! DELETE ──┬───────────────────────────────────────────────────────────────────────────►
//!          │ finalizers, its own or those        marked, grace 0     an update without finalizers
//!          ├ that the options add ─────────────► MODIFIED ───────────────────────────────────────►
//!          │ a Pod with a node and a grace       marked, grace > 0   DELETE again, with grace 0
//!          └ period ───────────────────────────► MODIFIED ───────────────────────────────────────►
//! ```
//!
//! A deletion mark is permanent, and updates cannot add finalizers to a marked object. There is no kubelet, and the
//! garbage collector is optional, so a test may have to act in their place.

use super::route::Target;
use super::{Reply, Server};
use crate::message::HttpRequest;
use crate::object::{Draft, StoredObject, minified_body};
use crate::query::ListOptions;
use crate::status::{Cause, Named, Status};
use crate::text::members;
use crate::validate::{FOREGROUND, ORPHAN};
use informer_core::__private::wire::{query_pairs, rfc3339, rfc3339_seconds};
use informer_core::object::{Key, Resource};
use serde::Deserialize;
use std::sync::Arc;

/// The grace period of a Pod in seconds, if neither the Pod nor the request sets one.
const DEFAULT_GRACE_SECONDS: i64 = 30;

/// The validated options of a delete request.
#[derive(Clone, Debug, Default)]
pub(super) struct DeleteOptions {
    /// The requested grace period for a Pod, in seconds.
    grace: Option<i64>,
    /// The propagation policy.
    dependents: Option<Dependents>,
    /// The request has the deprecated `orphanDependents=false`, so the status is 202 if the object still exists.
    legacy_cascade: bool,
    uid: Option<String>,
    version: Option<String>,
    /// Skip a Pod's graceful deletion: without finalizers, it is removed without being marked first.
    immediate: bool,
    dry_run: bool,
}

/// The propagation policy of a delete.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Dependents {
    /// Dependents are deleted first. A finalizer keeps the owner until then.
    Foreground,
    Background,
    /// Dependents are kept. A finalizer keeps the owner until their references to it are removed.
    Orphan,
}

/// The options as sent in the body or, except for preconditions, in the query.
#[derive(Deserialize, Default)]
#[serde(rename_all = "camelCase", default)]
struct WireOptions {
    kind: Option<String>,
    api_version: Option<String>,
    grace_period_seconds: Option<i64>,
    propagation_policy: Option<String>,
    orphan_dependents: Option<bool>,
    preconditions: Option<Preconditions>,
    dry_run: Option<Vec<String>>,
}

#[derive(Deserialize, Default)]
#[serde(rename_all = "camelCase", default)]
struct Preconditions {
    uid: Option<String>,
    resource_version: Option<String>,
}

/// The result of deleting an object.
pub(super) enum Deleted {
    /// The object was removed, and this is its last stored state. The server's version is that of the deletion.
    Removed(Arc<StoredObject>),
    /// The object is marked for deletion, and this is its current state.
    Marked(Arc<StoredObject>),
}

impl DeleteOptions {
    /// The options for [`Server::delete`]: only finalizers other than the garbage collector's delay the removal.
    pub(super) fn immediate() -> Self {
        DeleteOptions { immediate: true, dependents: Some(Dependents::Background), ..DeleteOptions::default() }
    }

    pub(super) fn propagating(dependents: Dependents) -> Self {
        DeleteOptions { dependents: Some(dependents), ..DeleteOptions::default() }
    }

    /// Parses and validates the options of a delete, from its body or else from its query.
    fn parse(request: &HttpRequest) -> Result<Self, Status> {
        let wire = if request.body.is_empty() {
            WireOptions::from_query(&request.query)?
        } else {
            WireOptions::from_body(&request.body)?
        };
        let mut causes = Vec::new();
        let policy = wire.propagation_policy;
        if let (Some(policy), Some(_)) = (&policy, wire.orphan_dependents) {
            let why = "orphanDependents and deletionPropagation cannot be both set";
            causes.push(Cause::invalid("propagationPolicy", format_args!("{policy:?}"), why));
        }
        let mut dependents = match wire.orphan_dependents {
            Some(true) => Some(Dependents::Orphan),
            Some(false) => Some(Dependents::Background),
            None => None,
        };
        match policy.as_deref() {
            None => {}
            Some("Foreground") => dependents = Some(Dependents::Foreground),
            Some("Background") => dependents = Some(Dependents::Background),
            Some("Orphan") => dependents = Some(Dependents::Orphan),
            Some(other) => {
                let supported = r#""Foreground", "Background", "Orphan", "nil""#;
                causes.push(Cause::unsupported("propagationPolicy", format_args!("{other:?}"), supported));
            }
        }
        let dry_run = wire.dry_run.unwrap_or_default();
        if dry_run.iter().any(|value| value != "All") {
            let value = serde_json::to_string(&dry_run).expect("strings are always JSON");
            causes.push(Cause::unsupported("dryRun", value, r#""All""#));
        }
        if !causes.is_empty() {
            let options = Named { group: "meta.k8s.io".into(), kind: "DeleteOptions".into(), name: String::new() };
            return Err(Status::invalid(&options, causes));
        }
        let dry_run = !dry_run.is_empty();
        let Preconditions { uid, resource_version: version } = wire.preconditions.unwrap_or_default();
        let legacy_cascade = wire.orphan_dependents == Some(false);
        Ok(DeleteOptions {
            grace: wire.grace_period_seconds,
            dependents,
            legacy_cascade,
            uid,
            version,
            immediate: false,
            dry_run,
        })
    }

    fn check(&self, old: &StoredObject, named: &Named) -> Result<(), Status> {
        let why = if let Some(uid) = self.uid.as_deref().filter(|&uid| uid != old.uid()) {
            format!(
                "the UID in the precondition ({uid}) does not match the UID in record ({}). The object might have been \
                 deleted and then recreated",
                old.uid()
            )
        } else if let Some(version) = self.version.as_deref().filter(|&have| have != old.version().to_string()) {
            format!(
                "the ResourceVersion in the precondition ({version}) does not match the ResourceVersion in record ({}). \
                 The object might have been modified",
                old.version()
            )
        } else {
            return Ok(());
        };
        Err(Status::conflict(named, why))
    }
}

impl WireOptions {
    fn from_body(body: &[u8]) -> Result<Self, Status> {
        let bad_request = |error: &dyn std::fmt::Display| {
            Status::bad_request(format!("couldn't get version/kind; json parse error: {error}"))
        };
        let text = minified_body(body).map_err(|error| bad_request(&error))?;
        members(&text).map_err(|error| bad_request(&error))?;
        let wire: WireOptions = serde_json::from_str(&text).map_err(|error| Status::bad_request(error.to_string()))?;
        match wire.kind.as_deref().unwrap_or_default() {
            "" | "DeleteOptions" => Ok(wire),
            other => {
                let version = wire.api_version.as_deref().filter(|version| !version.is_empty()).unwrap_or("v1");
                Err(Status::bad_request(format!("no kind {other:?} is registered for version {version:?}")))
            }
        }
    }

    fn from_query(query: &str) -> Result<Self, Status> {
        let mut wire = WireOptions::default();
        for (name, value) in query_pairs(query) {
            match &*name {
                "gracePeriodSeconds" => {
                    let why = |_| Status::bad_request(format!("strconv.ParseInt: parsing {value:?}: invalid syntax"));
                    wire.grace_period_seconds = Some(value.parse().map_err(why)?);
                }
                "propagationPolicy" => wire.propagation_policy = Some(value.to_string()),
                "orphanDependents" => {
                    wire.orphan_dependents = Some(value != "0" && !value.eq_ignore_ascii_case("false"));
                }
                "dryRun" => wire.dry_run.get_or_insert_default().push(value.to_string()),
                _ => {}
            }
        }
        Ok(wire)
    }
}

impl Server {
    /// Handles the delete of one named object.
    pub(super) fn delete_one(&mut self, target: &Target, request: &HttpRequest) -> Result<Reply, Status> {
        let options = DeleteOptions::parse(request)?;
        self.set_dry_run(options.dry_run);
        let old = self.find(target)?;
        if self.tables[target.table].shape.builtin_name() == "core.Namespace"
            && matches!(&*target.name, "default" | "kube-public" | "kube-system")
        {
            return Err(Status::forbidden(&self.by_plural(target), "this namespace may not be deleted"));
        }
        options.check(&old, &self.by_kind(target))?;
        let returns_object = responds_with_object(&self.tables[target.table].resource);
        let (status, text) = match self.delete_object(target.table, &old, &options) {
            Deleted::Marked(object) if options.legacy_cascade => (202, object.json().to_owned()),
            Deleted::Marked(object) => (200, object.json().to_owned()),
            Deleted::Removed(object) if returns_object && self.dry_run => (200, object.json().to_owned()),
            Deleted::Removed(object) if returns_object => {
                let last = Draft::read(object.json()).expect("stored objects are JSON");
                (200, last.finish(&self.tables[target.table].shape, self.version).json().to_owned())
            }
            Deleted::Removed(object) => (200, Status::success(&self.by_plural(target), object.uid())),
        };
        Ok(Reply::Json { status, text })
    }

    /// Deletes the objects that a list with the same query returns, and responds with that list. Stops at the first
    /// object that fails a precondition.
    pub(super) fn delete_collection(&mut self, target: &Target, request: &HttpRequest) -> Result<Reply, Status> {
        let delete = DeleteOptions::parse(request)?;
        self.set_dry_run(delete.dry_run);
        let response = self.list_page(target, ListOptions::parse(&request.query)?)?;
        if let Reply::List(list) = &response {
            for object in list.items() {
                let named = self.by_kind(&Target { name: object.key().name().into(), ..target.clone() });
                delete.check(object, &named)?;
                self.delete_object(target.table, object, &delete);
            }
        }
        Ok(response)
    }

    /// Removes an object, or marks it if finalizers or a grace period delay that. The caller checks preconditions.
    pub(super) fn delete_object(&mut self, at: usize, old: &Arc<StoredObject>, options: &DeleteOptions) -> Deleted {
        let mut draft = Draft::read(old.json()).expect("stored objects are JSON");
        if at == self.crds() && !draft.is_terminating() {
            return self.delete_definition(old);
        }
        let resource = &self.tables[at].resource;
        let graceful = if resource.group.is_empty() && resource.plural == "pods" && !options.immediate {
            match self.set_grace_period(&mut draft, options) {
                Grace::Unchanged => return Deleted::Marked(Arc::clone(old)),
                Grace::Seconds(seconds) => Some(seconds),
                Grace::Expired => None,
            }
        } else {
            None
        };
        self.set_gc_finalizers(at, &mut draft, options.dependents);
        let has_finalizers = !draft.finalizers.is_empty() || self.must_be_emptied(at);
        if graceful.is_none() {
            if !has_finalizers {
                self.remove(at, old);
                return Deleted::Removed(Arc::clone(old));
            }
            let now = self.now_text();
            if !draft.is_terminating() {
                raise_generation(&mut draft);
            }
            if !draft.is_terminating() || draft.deleted > now {
                draft.deleted = now;
            }
            draft.grace = Some(0);
            if self.tables[at].shape.builtin_name() == "core.Namespace" {
                draft.set("status", Some(r#"{"phase":"Terminating"}"#));
            }
        }
        let before = Draft::read(old.json()).expect("stored objects are JSON");
        let marked = if draft.same_object(&before) { Arc::clone(old) } else { self.store(at, &draft) };
        if has_finalizers || graceful.is_some_and(|seconds| seconds > 0) {
            Deleted::Marked(marked)
        } else {
            // A Pod is marked before its removal, even if nothing delays that.
            self.remove(at, &marked);
            Deleted::Removed(marked)
        }
    }

    /// Sets or shortens a Pod's grace period and deletion timestamp.
    fn set_grace_period(&self, pod: &mut Draft<'_>, options: &DeleteOptions) -> Grace {
        // A negative grace period becomes one second.
        let normalize = |seconds: i64| if seconds < 0 { 1 } else { seconds };
        let requested = options.grace.map(normalize);
        let now = self.now_seconds();
        if pod.is_terminating() {
            let Some(granted) = pod.grace.filter(|&seconds| seconds != 0) else { return Grace::Expired };
            // The period can only be shortened, and counts from the first delete request.
            let Some(mut seconds) = requested.filter(|&seconds| seconds < granted) else { return Grace::Unchanged };
            let requested_at =
                rfc3339_seconds(&pod.deleted).map_or(now, |at| at.saturating_sub(granted.unsigned_abs()));
            let mut deadline = requested_at + seconds.unsigned_abs();
            if deadline < now {
                deadline = now;
                seconds = seconds.min(1);
            }
            pod.deleted = rfc3339(deadline);
            pod.grace = Some(seconds);
            return Grace::Seconds(seconds);
        }
        let spec = pod.get("spec").and_then(|text| members(text).ok()).unwrap_or_default();
        let status = pod.get("status").and_then(|text| members(text).ok()).unwrap_or_default();
        let from_spec = || {
            spec.get("terminationGracePeriodSeconds")
                .and_then(|text| text.parse().ok())
                .unwrap_or(DEFAULT_GRACE_SECONDS)
        };
        let is_running = spec.string("nodeName").is_some()
            && !matches!(status.string("phase").as_deref(), Some("Failed" | "Succeeded"));
        let seconds = if is_running { normalize(requested.unwrap_or_else(from_spec)) } else { 0 };
        pod.deleted = rfc3339(now + seconds.unsigned_abs());
        pod.grace = Some(seconds);
        raise_generation(pod);
        Grace::Seconds(seconds)
    }

    /// Adds or removes the garbage collector's finalizers according to the propagation policy.
    fn set_gc_finalizers(&self, at: usize, draft: &mut Draft<'_>, requested: Option<Dependents>) {
        let has = |name: &str| draft.finalizers.iter().any(|have| have == name);
        let resource = &self.tables[at].resource;
        let dependents = match (&*resource.group, &*resource.plural) {
            // Events have no dependents.
            ("", "events") => Dependents::Background,
            _ if requested.is_some() => requested.unwrap_or(Dependents::Background),
            _ if has(ORPHAN) => Dependents::Orphan,
            _ if has(FOREGROUND) => Dependents::Foreground,
            // These default to orphaning, for compatibility with versions that had no garbage collector.
            ("batch", "jobs") | ("", "replicationcontrollers") if resource.version == "v1" => Dependents::Orphan,
            _ => Dependents::Background,
        };
        let wanted = match dependents {
            Dependents::Foreground => Some(FOREGROUND),
            Dependents::Orphan => Some(ORPHAN),
            Dependents::Background => None,
        };
        let has_wanted = wanted.is_some_and(has);
        draft.finalizers.retain(|name| !matches!(&**name, ORPHAN | FOREGROUND) || wanted == Some(&**name));
        draft.finalizers.extend(wanted.filter(|_| !has_wanted).map(str::to_owned));
    }

    /// Removes an object from its table, and continues any CRD deletion that depends on that.
    pub(super) fn remove(&mut self, at: usize, old: &StoredObject) {
        if self.dry_run {
            return self.rejection.note_skipped_write();
        }
        self.commit(at, old.key(), None);
        if at == self.crds() {
            self.retire(old);
        } else if self.tables[at].shape.custom {
            self.clean_up(self.storage_of(at));
        }
    }

    // ---- For tests and tools ----

    /// Deletes an object without a grace period and without waiting for dependents. An object with finalizers is
    /// marked, and is removed with the last of them. Returns the version of the deletion or of the marked object, or
    /// `None` if the object does not exist.
    pub fn delete(&mut self, resource: &Resource, key: &Key) -> Option<u64> {
        let table = self.table_of(resource)?;
        let old = self.tables[table].get(key.as_str()).cloned()?;
        self.delete_object(table, &old, &DeleteOptions::immediate());
        self.settle();
        Some(self.tables[table].get(key.as_str()).map_or(self.version, |object| object.version()))
    }
}

/// Returns true if a completed delete of this resource responds with the object's last state instead of a Status.
fn responds_with_object(resource: &Resource) -> bool {
    match &*resource.group {
        "" => matches!(
            &*resource.plural,
            "namespaces"
                | "persistentvolumeclaims"
                | "persistentvolumes"
                | "pods"
                | "podtemplates"
                | "resourcequotas"
                | "serviceaccounts"
                | "services"
        ),
        "storage.k8s.io" | "resource.k8s.io" => resource.plural != "csistoragecapacities",
        _ => false,
    }
}

/// The effect of a delete request on a Pod's grace period.
enum Grace {
    /// The existing grace period still applies.
    Unchanged,
    /// The grace period is now this many seconds.
    Seconds(i64),
    /// The Pod is already marked and has no grace period left.
    Expired,
}

/// Increments the generation, if the object has one. Marking an object for deletion counts as a change.
fn raise_generation(draft: &mut Draft<'_>) {
    draft.generation = draft.generation.map(|generation| generation.saturating_add((generation > 0).into()));
}
