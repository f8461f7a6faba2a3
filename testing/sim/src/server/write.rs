//! Creates and updates, from requests and from [`Server::put`].

use super::prepare::{WriteOptions, parse};
use super::route::Target;
use super::size::Oversize;
use super::{Reply, Server};
use crate::definition::{self, Definition};
use crate::kinds;
use crate::message::HttpRequest;
use crate::object::{Draft, StoredObject, minified_body};
use crate::query::version_of_object;
use crate::status::{Cause, Named, Status};
use crate::validate::Rules;
use informer_core::object::{Key, Resource};
use informer_core::rng::Rng;
use std::borrow::Cow;
use std::sync::Arc;

/// The number of attempts to generate a free name, as on the real server.
const NAME_TRIES: usize = 8;

/// The maximum length of a `generateName` prefix, so that the name has at most 63 bytes.
const MAX_NAME_PREFIX: usize = 58;

/// The verb that replaces an object.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Replace {
    /// An update. If the new object has a uid, it must match the stored one.
    ByPut,
    ByPatch,
}

impl Server {
    // ---- Over HTTP ----

    pub(super) fn find(&self, target: &Target) -> Result<Arc<StoredObject>, Status> {
        let key = Key::new(&target.namespace, &target.name);
        let object = self.tables[target.table].get(key.as_str()).cloned();
        object.ok_or_else(|| Status::missing(&self.by_plural(target)))
    }

    /// Names the target by its plural, as "not found" and conflict errors do.
    pub(super) fn by_plural(&self, target: &Target) -> Named {
        let resource = &self.tables[target.table].resource;
        Named { group: resource.group.to_string(), kind: resource.plural.to_string(), name: target.name.clone() }
    }

    /// Names the target by its kind, as validation and precondition errors do.
    pub(super) fn by_kind(&self, target: &Target) -> Named {
        let resource = &self.tables[target.table].resource;
        let group = if resource.group == "events.k8s.io" { "" } else { &resource.group };
        Named { group: group.into(), kind: resource.kind.to_string(), name: target.name.clone() }
    }

    /// Parses a request's object, and checks that it belongs to the target. A cluster-scoped object loses its namespace.
    pub(super) fn read_draft<'a>(&self, target: &Target, text: &'a str) -> Result<Draft<'a>, Status> {
        let mut draft = self.read_typed(target, text)?;
        let is_namespaced = self.tables[target.table].resource.namespaced;
        if is_namespaced && !draft.namespace.is_empty() && draft.namespace != target.namespace {
            return Err(Status::bad_request(
                "the namespace of the provided object does not match the namespace sent on the request",
            ));
        }
        draft.namespace.clone_from(&target.namespace);
        Ok(draft)
    }

    /// Parses an object of the target's type, without checking where it belongs.
    fn read_typed<'a>(&self, target: &Target, text: &'a str) -> Result<Draft<'a>, Status> {
        let shape = &self.tables[target.table].shape;
        let kind = &shape.kind;
        let draft = Draft::read(text).map_err(|error| {
            if error.is_syntax() || error.is_eof() {
                return self.unrecognized(target, &error);
            }
            let version = &shape.api_version;
            Status::bad_request(format!("{kind} in version {version:?} cannot be handled as a {kind}: {error}"))
        })?;
        if draft.kind.is_empty() && shape.custom {
            let text =
                format!("the object provided is unrecognized (must be of type {kind}): Object 'Kind' is missing");
            return Err(Status::bad_request(text));
        }
        let differs = |have: &str, want: &str| !have.is_empty() && have != want;
        if differs(&draft.kind, kind) || differs(&draft.api_version, &shape.api_version) {
            return Err(Status::bad_request(format!(
                "{} in version {:?} cannot be handled as a {kind}: expected {kind} in version {:?}",
                draft.kind, draft.api_version, shape.api_version
            )));
        }
        Ok(draft)
    }

    fn unrecognized(&self, target: &Target, error: &dyn std::fmt::Display) -> Status {
        let kind = &self.tables[target.table].shape.kind;
        Status::bad_request(format!(
            "the object provided is unrecognized (must be of type {kind}): couldn't get version/kind; json parse error: \
             {error}"
        ))
    }

    fn body_text<'a>(&self, target: &Target, body: &'a [u8]) -> Result<Cow<'a, str>, Status> {
        minified_body(body).map_err(|error| self.unrecognized(target, &error))
    }

    /// Handles a create: resets the fields that the server owns, and then prepares and stores the object.
    pub(super) fn create(&mut self, target: &Target, body: &[u8], options: WriteOptions) -> Result<Reply, Status> {
        let text = self.body_text(target, body)?;
        let mut draft = self.read_draft(target, &text)?;
        if !target.name.is_empty() {
            // An update or apply of a missing object.
            check_name(target, &draft)?;
            draft.version.clear();
        }
        if !draft.version.is_empty() {
            return Err(Status::internal("resourceVersion should not be set on objects to be created"));
        }
        draft.uid.clear();
        draft.created.clear();
        draft.deleted.clear();
        draft.grace = None;
        let table = &self.tables[target.table];
        if table.shape.generations {
            draft.generation = None;
        }
        let status = match table.shape.builtin_name() {
            _ if target.table == self.crds() => Some(definition::initial_status()),
            "" => None,
            _ if !table.status_subresource => None,
            kind => Some(kinds::status::initial(kind, &parse(text.as_bytes())?, &self.now_text())),
        };
        let status = status.map(|status| status.to_string());
        if table.status_subresource {
            draft.set("status", status.as_deref());
        }
        // The name must be known before the defaults, because a Namespace has it as a label.
        if draft.name.is_empty() && !draft.generate_name.is_empty() {
            self.generate_name(target, &mut draft);
        }
        self.check_namespace(&Target { name: draft.name.clone(), ..target.clone() })?;
        let oversize = Oversize::of(&options);
        let text = self.prepare(target, &draft, None, options)?;
        let mut text = self.insert(target, self.read_draft(target, &text)?, oversize)?.json().to_owned();
        if self.dry_run {
            text = text.replacen(r#","resourceVersion":"0""#, "", 1);
        }
        Ok(Reply::Json { status: 201, text })
    }

    /// Names, checks and stores a new object.
    fn insert(
        &mut self,
        target: &Target,
        mut draft: Draft<'_>,
        oversize: Oversize,
    ) -> Result<Arc<StoredObject>, Status> {
        if draft.name.is_empty() && !draft.generate_name.is_empty() {
            self.generate_name(target, &mut draft);
        }
        let target = &Target { name: draft.name.clone(), ..target.clone() };
        let causes = self.rules(target).validate_create(&draft);
        if !causes.is_empty() {
            return Err(Status::invalid(&self.by_kind(target), causes));
        }
        let key = Key::new(&draft.namespace, &draft.name);
        if let Some(old) = self.tables[target.table].get(key.as_str()) {
            let is_terminating = Draft::read(old.json()).is_ok_and(|old| old.is_terminating());
            return Err(Status::exists(&self.by_plural(target), is_terminating));
        }
        if self.is_terminating(target.table) {
            let why = "create not allowed while custom resource definition is terminating";
            return Err(Status::forbidden(&self.by_plural(target), why));
        }
        let definition = if target.table == self.crds() { Some(Definition::read(&draft)?) } else { None };
        if draft.uid.is_empty() {
            draft.uid = self.next_uid(target.table, key.as_str());
        }
        if draft.created.is_empty() {
            draft.created = self.now_text();
        }
        let shape = &self.tables[target.table].shape;
        let counts = shape.custom || shape.has_trait("generation") || draft.get("spec").is_some();
        if shape.generations && draft.generation.is_none() && counts {
            draft.generation = Some(1);
        }
        self.fit_in_etcd(target, &mut draft, oversize)?;
        let object = self.store(target.table, &draft);
        self.warnings.extend(definition.iter().flat_map(|it| it.warnings.clone()));
        if let Some(definition) = definition.filter(|_| !self.dry_run) {
            self.establish(&key, definition);
        }
        Ok(object)
    }

    fn generate_name(&mut self, target: &Target, draft: &mut Draft<'_>) {
        // The real server's alphabet. It has no vowels, so that it forms no words.
        const LETTERS: &[u8] = b"bcdfghjklmnpqrstvwxz2456789";
        let mut kept = draft.generate_name.len().min(MAX_NAME_PREFIX);
        while !draft.generate_name.is_char_boundary(kept) {
            kept -= 1;
        }
        for _ in 0..NAME_TRIES {
            draft.name = draft.generate_name[..kept].to_owned();
            for _ in 0..5 {
                draft.name.push(char::from(LETTERS[self.rng.below(LETTERS.len() as u64) as usize]));
            }
            if self.tables[target.table].get(Key::new(&draft.namespace, &draft.name).as_str()).is_none() {
                return;
            }
        }
    }

    /// Handles a PUT. For some built-in resources, it creates a missing object.
    pub(super) fn update(
        &mut self,
        target: &Target,
        request: &HttpRequest,
        options: WriteOptions,
    ) -> Result<Reply, Status> {
        let text = self.body_text(target, &request.body)?;
        let creates = self.tables[target.table].shape.has_trait("upsert");
        if !creates || target.is_status() || self.find(target).is_ok() {
            return self.replace(target, &text, Replace::ByPut, options);
        }
        let uid = self.read_draft(target, &text)?.uid;
        if !uid.is_empty() {
            let why = format!("Precondition failed: UID in precondition: {uid}, UID in object meta: ");
            return Err(Status::conflict(&self.by_plural(target), why));
        }
        self.create(target, &request.body, options)
    }

    /// Replaces the target with the object in `text`, after checking the uid and resource version.
    pub(super) fn replace(
        &mut self,
        target: &Target,
        text: &str,
        how: Replace,
        options: WriteOptions,
    ) -> Result<Reply, Status> {
        let mut draft = self.read_draft(target, text)?;
        check_name(target, &draft)?;
        let old = self.find(target)?;
        let table = &self.tables[target.table];
        let named = self.by_plural(target);
        if how == Replace::ByPut && !draft.uid.is_empty() && draft.uid != old.uid() {
            let why =
                format!("Precondition failed: UID in precondition: {}, UID in object meta: {}", draft.uid, old.uid());
            return Err(Status::conflict(&named, why));
        }
        match version_of_object(&draft.version).map_err(Status::internal)? {
            None | Some(0) if self.rules(target).needs_version => {
                let cause = Cause::invalid("metadata.resourceVersion", 0, "must be specified for an update");
                return Err(Status::invalid(&named, vec![cause]));
            }
            Some(version) if version != 0 && version != old.version() => return Err(Status::modified(&named)),
            None | Some(_) => {}
        }
        let before = Draft::read(old.json()).expect("what is stored is JSON");
        if target.is_status() {
            self.keep_only_status_changes(target, &mut draft, &before);
        } else if table.status_subresource {
            draft.set("status", before.get("status"));
        }
        if before.is_terminating() {
            draft.deleted.clone_from(&before.deleted);
        }
        draft.grace = draft.grace.or(before.grace);
        let oversize = Oversize::of(&options);
        let text = self.prepare(target, &draft, Some(&old), options)?;
        let object = self.overwrite(target, self.read_draft(target, &text)?, &before, &old, oversize)?;
        Ok(Reply::Json { status: 200, text: object.json().to_owned() })
    }

    /// Resets the parts of `draft` that a status write may not change. For a custom resource that is everything but the
    /// status. A built-in resource also accepts most changes to its metadata.
    fn keep_only_status_changes<'a>(&self, target: &Target, draft: &mut Draft<'a>, before: &Draft<'a>) {
        let table = &self.tables[target.table];
        let requested = std::mem::replace(draft, before.clone());
        draft.set("status", requested.get("status"));
        if table.shape.custom {
            return;
        }
        draft.set_all_meta(&requested);
        draft.uid = requested.uid;
        (draft.deleted, draft.grace) = (requested.deleted, requested.grace);
        match (&*table.resource.group, &*table.resource.plural) {
            ("", "pods") => {
                draft.set_meta("ownerReferences", before.meta("ownerReferences"));
                draft.deleted.clear();
            }
            ("apps", "deployments") => draft.set_meta("labels", before.meta("labels")),
            _ => {}
        }
    }

    fn rules(&self, target: &Target) -> Rules {
        let table = &self.tables[target.table];
        Rules::of(&table.resource, &table.shape)
    }

    /// Validates an update and stores it, unless nothing changed. A terminating object whose last finalizer is gone is
    /// removed instead. Returns the resulting object.
    fn overwrite<'a>(
        &mut self,
        target: &Target,
        mut draft: Draft<'a>,
        before: &Draft<'a>,
        old: &Arc<StoredObject>,
        oversize: Oversize,
    ) -> Result<Arc<StoredObject>, Status> {
        if draft.uid.is_empty() {
            draft.uid = old.uid().into();
        }
        let causes = self.rules(target).validate_update(&draft, before, target.is_status());
        if !causes.is_empty() {
            return Err(Status::invalid(&self.by_kind(target), causes));
        }
        let shape = &self.tables[target.table].shape;
        draft.created.clone_from(&before.created);
        if shape.generations || draft.generation.is_none() {
            let same = match shape.builtin_name() {
                // Without the subresource, status is a field like any other.
                _ if shape.custom && !self.tables[target.table].status_subresource => draft.same_content(before),
                "apps.Deployment" if !target.is_status() => {
                    draft.same_spec(before) && draft.pairs("annotations") == before.pairs("annotations")
                }
                _ => draft.same_spec(before),
            };
            let counts = shape.generations && !same;
            draft.generation = before.generation.map(|generation| generation.saturating_add(counts.into()));
        }
        let is_held = !draft.finalizers.is_empty() || self.must_be_emptied(target.table);
        if before.is_terminating() && before.grace.unwrap_or(0) == 0 && !is_held {
            let last_state = Arc::new(draft.finish(shape, old.version()));
            self.remove(target.table, old);
            return Ok(last_state);
        }
        if draft.same_object(before) {
            return Ok(Arc::clone(old));
        }
        self.fit_in_etcd(target, &mut draft, oversize)?;
        if target.table == self.crds() && !draft.same_spec(before) {
            self.redefine(&draft, before, old)?;
        }
        Ok(self.store(target.table, &draft))
    }

    // ---- For tests and tools ----

    /// Creates or replaces an object exactly as given, status included. No schema, defaults, size limit or field ownership apply.
    ///
    /// A new object keeps its `uid`, `creationTimestamp` and deletion fields. An existing one can only be marked for
    /// deletion by [`delete`](Server::delete), and is then removed with its last finalizer. Returns the version of the
    /// write or removal, or the old version if nothing changed.
    ///
    /// # Errors
    ///
    /// 404 if the resource is not served, 400 if `json` is not an object of that type, 422 if its metadata is invalid,
    /// and 409 if an object with the same name and another uid exists.
    pub fn put(&mut self, resource: &Resource, json: &str) -> Result<u64, Status> {
        let table = self.table_of(resource).ok_or_else(|| Status::unregistered(resource))?;
        self.check_convertible(table)?;
        let mut target = Target { table, ..Target::default() };
        let text = self.body_text(&target, json.as_bytes())?;
        let mut draft = self.read_typed(&target, &text)?;
        target.namespace.clone_from(&draft.namespace);
        if self.tables[table].resource.namespaced == target.namespace.is_empty() {
            target.name = draft.name;
            let cause = if target.namespace.is_empty() {
                Cause::required("metadata.namespace", "")
            } else {
                Cause::forbidden("metadata.namespace", "not allowed on this type")
            };
            return Err(Status::invalid(&self.by_kind(&target), vec![cause]));
        }
        target.name.clone_from(&draft.name);
        draft.version.clear();
        let key = Key::new(&target.namespace, &target.name);
        let old = self.tables[table].get(key.as_str()).cloned();
        let object = match old {
            None => self.insert(&target, draft, Oversize::Store)?,
            Some(old) if !draft.uid.is_empty() && draft.uid != old.uid() => {
                let why = format!("it has uid {}, not {}; delete it first", old.uid(), draft.uid);
                return Err(Status::conflict(&self.by_plural(&target), why));
            }
            Some(old) => {
                let before = Draft::read(old.json()).expect("what is stored is JSON");
                draft.deleted.clone_from(&before.deleted);
                draft.grace = before.grace;
                if draft.generate_name.is_empty() {
                    draft.generate_name.clone_from(&before.generate_name);
                }
                self.overwrite(&target, draft, &before, &old, Oversize::Store)?
            }
        };
        self.keep_warnings();
        self.settle();
        let is_there = self.tables[table].get(key.as_str()).is_some();
        Ok(if is_there { object.version() } else { self.version })
    }
}

fn check_name(target: &Target, draft: &Draft<'_>) -> Result<(), Status> {
    let name = &target.name;
    if draft.name.is_empty() {
        return Err(Status::bad_request(format!(
            "the name of the object ({name} based on URL) was undeterminable: name must be provided"
        )));
    }
    if draft.name != *name {
        return Err(Status::bad_request(format!(
            "the name of the object ({}) does not match the name on the URL ({name})",
            draft.name
        )));
    }
    Ok(())
}

pub(super) fn new_uid(rng: &mut Rng) -> String {
    // Version 4, variant 1.
    let high = rng.next() & !0xf000 | 0x4000;
    let low = rng.next() & !(3 << 62) | 1 << 63;
    format!(
        "{:08x}-{:04x}-{:04x}-{:04x}-{:012x}",
        high >> 32,
        high >> 16 & 0xffff,
        high & 0xffff,
        low >> 48,
        low & 0xffff_ffff_ffff
    )
}
