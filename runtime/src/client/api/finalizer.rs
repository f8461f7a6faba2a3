//! [`FinalizerEdit`]: decides, without IO, which requests add or remove a finalizer.
//!
//! A cached object can be stale, and a transform can hide its finalizers. So each patch tests what it assumes. If a test
//! fails, the list is read from the server and the patch is built again.

use super::operation::Operation;
use super::options::PatchType;
use super::request::ApiRequest;
use super::verbs::Verbs;
use crate::base::error::Error;
use informer_core::object::Meta;
use informer_core::{LossyObjectMeta, Obj, Object, Version};
use serde::Deserialize;
use serde_json::{Value, json};

/// Bounds the patches of one edit. More than two are sent only while other writers change the list.
const MAX_PATCHES: u32 = 16;

/// The requests for one finalizer of one object.
pub struct FinalizerEdit<'a, T> {
    verbs: &'a Verbs,
    object: &'a Obj<T>,
    name: &'a str,
    goal: Goal,
    next: Next,
    /// The list as last seen: in `object`, and then in each response.
    finalizers: Vec<String>,
    patches: u32,
    /// The error of the last patch, until a read shows whether the list was the cause.
    rejection: Option<Error>,
    /// The server's object, once it has the added finalizer.
    added: Option<Obj<T>>,
    /// The controller has declared the finalizer, and so removes it.
    is_declared: bool,
    /// The name and value of an annotation that is added with the finalizer.
    annotation: Option<(&'a str, &'a str)>,
    /// The object had annotations when it was last seen.
    has_annotations: bool,
}

/// What the edit does with the finalizer.
#[derive(Clone, Copy, PartialEq)]
enum Goal {
    Add,
    Check,
    Remove,
}

/// The next request of an edit.
#[derive(Clone, Copy, PartialEq)]
enum Next {
    Patch,
    Get,
    /// Reads with an empty patch, for a role that lacks the verb `get`.
    EmptyPatch,
    Done,
}

/// The object in a response. The metadata is decoded separately, because `T` may omit the finalizers.
pub struct Stored<T> {
    metadata: LossyObjectMeta,
    object: Result<T, Error>,
}

impl<'a, T: Object> FinalizerEdit<'a, T> {
    /// Adds the finalizer, unless `object` has it. Ends with a conflict if `object` is stale.
    pub fn add(verbs: &'a Verbs, object: &'a Obj<T>, name: &'a str) -> Self {
        Self::new(verbs, object, name, Goal::Add)
    }

    /// Finds out whether the object on the server still has the finalizer. It counts as absent if a deletion was undone.
    pub fn check(verbs: &'a Verbs, object: &'a Obj<T>, name: &'a str) -> Self {
        Self::new(verbs, object, name, Goal::Check)
    }

    /// Removes the finalizer from any version of this object.
    pub fn remove(verbs: &'a Verbs, object: &'a Obj<T>, name: &'a str) -> Self {
        Self::new(verbs, object, name, Goal::Remove)
    }

    fn new(verbs: &'a Verbs, object: &'a Obj<T>, name: &'a str, goal: Goal) -> Self {
        let finalizers: Vec<_> = object.metadata().finalizers().map(String::from).collect();
        // Something must be delaying the deletion, so a transform may have dropped the list.
        let may_be_hidden = finalizers.is_empty() && object.metadata().is_terminating();
        let next = match (goal, finalizers.iter().any(|entry| entry == name)) {
            (Goal::Add, false) | (Goal::Remove, true) => Next::Patch,
            (Goal::Check, true) => Next::Get,
            (Goal::Check | Goal::Remove, false) if may_be_hidden => Next::Get,
            (Goal::Check | Goal::Remove, false) | (Goal::Add, true) => Next::Done,
        };
        FinalizerEdit {
            verbs,
            object,
            name,
            goal,
            next,
            finalizers,
            patches: 0,
            rejection: None,
            added: None,
            is_declared: false,
            annotation: None,
            has_annotations: object.metadata().annotations().next().is_some(),
        }
    }

    /// True if the object had the finalizer when it was last seen.
    pub fn is_present(&self) -> bool {
        self.finalizers.iter().any(|entry| entry == self.name)
    }

    /// Continues a check that found the finalizer with its removal.
    pub fn then_remove(self) -> Self {
        FinalizerEdit { goal: Goal::Remove, next: Next::Patch, ..self }
    }

    /// The object with the added finalizer.
    pub fn into_object(self) -> Obj<T> {
        self.added.unwrap_or_else(|| self.object.clone())
    }

    /// The next request, whose result goes to [`record`](Self::record); `None` when the edit is complete.
    pub fn operation(&self) -> Result<Option<Operation<Stored<T>>>, Error> {
        let key = self.object.key();
        if self.goal == Goal::Add
            && !self.is_declared
            && super::scope::current().is_some_and(|scope| scope.skips_deletion_of(&self.verbs.resource, key))
        {
            return Err(Error::Context(format!(
                "cannot add a finalizer to {key}: this reconciler is not called for an object that is being deleted, so the \
                 finalizer would never be removed; declare it with Reconciler::finalizer, or use Controller::start"
            )));
        }
        let Operation::<T> { request, .. } = match self.next {
            Next::Patch => self.verbs.patch(key, None, PatchType::Json, &self.patch())?,
            Next::Get => self.verbs.get(key, None)?,
            Next::EmptyPatch => self.verbs.patch(key, None, PatchType::Merge, &json!({}))?,
            Next::Done => return Ok(None),
        };
        if self.object.version().is_empty() {
            return Err(request.invalid("the object has no resourceVersion"));
        }
        Ok(Some(Operation { request, decode: Stored::read }))
    }

    /// Takes the result of a request. An error ends the edit.
    pub fn record(&mut self, result: Result<Stored<T>, Error>) -> Result<(), Error> {
        self.patches += u32::from(self.next == Next::Patch);
        self.next = match result {
            Ok(stored) => self.received(stored)?,
            Err(error) if error.is_not_found() && self.goal != Goal::Add => self.gone(),
            Err(error) if error.has_status(403) && self.next == Next::Get => Next::EmptyPatch,
            Err(error) if error.has_status(422) && self.next == Next::Patch && self.patches < MAX_PATCHES => {
                self.rejection = Some(error);
                Next::Get
            }
            Err(error) => return Err(error),
        };
        Ok(())
    }

    /// Chooses the next request from the object in a response.
    fn received(&mut self, Stored { metadata, object }: Stored<T>) -> Result<Next, Error> {
        let uid = self.object.uid();
        if self.goal != Goal::Add && !uid.is_empty() && uid != *metadata.uid {
            return Ok(self.gone());
        }
        // A restore of etcd has undone the deletion, so there is nothing to clean up.
        if self.goal == Goal::Check && self.object.metadata().is_terminating() && !metadata.is_terminating() {
            return Ok(self.gone());
        }
        // The server responds alike to a failed test and to an invalid object. The first test can also fail on a list
        // that is empty and not missing.
        let is_invalid = self.patches > 1 && metadata.finalizers == self.finalizers;
        if let Some(error) = self.rejection.take().filter(|_| is_invalid) {
            return Err(error);
        }
        self.has_annotations = Meta::annotations(&metadata).next().is_some();
        self.finalizers = metadata.finalizers;
        let is_patched = self.next == Next::Patch;
        let version = Version::new(&metadata.resource_version);
        Ok(match self.goal {
            Goal::Add if is_patched || (self.is_present() && version == self.object.version()) => {
                self.added = Some(Obj::new(self.object.key(), uid, version, object?));
                Next::Done
            }
            // For a stale object, this patch gets the conflict.
            Goal::Add => Next::Patch,
            Goal::Remove if !is_patched && self.is_present() => Next::Patch,
            Goal::Remove | Goal::Check => Next::Done,
        })
    }

    fn gone(&mut self) -> Next {
        self.finalizers.clear();
        Next::Done
    }

    /// Builds the JSON patch that adds or removes the finalizer, with its preconditions.
    fn patch(&self) -> Vec<Value> {
        const LIST: &str = "/metadata/finalizers";
        // A removal is not guarded by the version, which the cleanup's own writes have changed.
        let mut patch = vec![if self.goal == Goal::Add || self.object.uid().is_empty() {
            // Unlike a `test`, this fails with a conflict.
            json!({"op": "replace", "path": "/metadata/resourceVersion", "value": self.object.version().as_str()})
        } else {
            json!({"op": "test", "path": "/metadata/uid", "value": self.object.uid().to_string()})
        }];
        if self.goal == Goal::Add {
            // Later patches use the server's own list, which the version guards. A missing list equals null.
            if self.patches == 0 {
                let seen = Some(&self.finalizers).filter(|list| !list.is_empty());
                patch.push(json!({"op": "test", "path": LIST, "value": seen}));
            }
            let list: Vec<_> = self.finalizers.iter().map(String::as_str).chain([self.name]).collect();
            patch.push(json!({"op": "add", "path": LIST, "value": list}));
            patch.extend(self.annotation_operations());
            return patch;
        }
        for (index, _) in self.finalizers.iter().enumerate().rev().filter(|(_, entry)| *entry == self.name) {
            let path = format!("{LIST}/{index}");
            patch.extend([
                json!({"op": "test", "path": path, "value": self.name}),
                json!({"op": "remove", "path": path}),
            ]);
        }
        patch
    }

    fn annotation_operations(&self) -> Vec<Value> {
        const MAP: &str = "/metadata/annotations";
        match self.annotation {
            None => Vec::new(),
            Some((name, value)) if self.has_annotations => {
                vec![json!({"op": "add", "path": format!("{MAP}/{name}"), "value": value})]
            }
            // A transform may hide the annotations that the new map would replace.
            Some((name, value)) => vec![
                json!({"op": "test", "path": MAP, "value": null}),
                json!({"op": "add", "path": MAP, "value": {name: value}}),
            ],
        }
    }
}

#[cfg(feature = "operator")]
impl<'a, T: Object> FinalizerEdit<'a, T> {
    /// Like [`add`](Self::add), for the finalizer of a `Reconciler`.
    pub(crate) fn add_declared(verbs: &'a Verbs, object: &'a Obj<T>, name: &'a str) -> Self {
        FinalizerEdit { is_declared: true, ..Self::add(verbs, object, name) }
    }

    /// Also adds an annotation, whose name needs no escaping in a JSON pointer.
    pub(crate) fn with_annotation(self, name: &'a str, value: &'a str) -> Self {
        FinalizerEdit { annotation: Some((name, value)), ..self }
    }
}

impl<T: Object> Stored<T> {
    fn read(request: &ApiRequest, code: u16, body: &[u8]) -> Result<Self, Error> {
        #[derive(Deserialize)]
        struct Header {
            metadata: LossyObjectMeta,
        }

        let Header { metadata } = request.read_json(code, body)?;
        Ok(Stored { metadata, object: request.read_object(code, body) })
    }
}
