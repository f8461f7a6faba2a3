//! Runs the validators or mutators of one object.

use crate::conversion::{Definition, TypeName, catching_panics};
use crate::merge::merge;
use crate::review::{Context, Host, Review, User};
use crate::server::{ADMISSION, runtime};
use crate::{BoxError, Webhooks};
use informer_core::Resource;
use informer_core::object::DecodeError;
use serde_json::Value;
use serde_json::value::{RawValue, to_raw_value};
use std::borrow::Cow;
use std::sync::{Arc, Mutex};
use tokio::time::Instant;

/// The members of an object whose changes call no webhook.
pub(crate) const UNCHECKED_MEMBERS: [&str; 4] = ["apiVersion", "kind", "metadata", "status"];

pub(crate) type Function = Arc<dyn Fn(&Call<'_>) -> Result<Option<Change>, BoxError> + Send + Sync>;
type Read = Box<dyn Fn(&RawValue) -> Option<Value>>;
pub(crate) type Decode<T> = fn(&[u8], &Resource) -> Result<T, DecodeError>;

/// One of the three entries that the API server calls.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Stage {
    Mutate,
    MutatePods,
    Validate,
}

/// A validator or mutator, without its type.
#[derive(Clone)]
pub(crate) struct Admission {
    pub(crate) stage: Stage,
    pub(crate) resource: Resource,
    pub(crate) function: Function,
}

/// A typed object as JSON, before and after a mutator.
pub(crate) struct Change {
    pub(crate) before: Box<RawValue>,
    pub(crate) after: Box<RawValue>,
    /// Decodes an object as the mutator's type, and encodes that.
    pub(crate) read: Read,
}

/// An object as the API server has sent it.
pub(crate) struct Subject<'a> {
    pub(crate) name: &'a TypeName,
    pub(crate) object: &'a RawValue,
    pub(crate) old: Option<&'a RawValue>,
}

/// The input of one function, in the version of its type.
pub(crate) struct Call<'a> {
    admission: &'a Admission,
    object: &'a RawValue,
    old: Option<&'a RawValue>,
    context: &'a Arc<Context>,
}

/// The result of [`Webhooks::admit`].
#[derive(Debug)]
#[non_exhaustive]
pub struct Admitted {
    /// The object after the mutators.
    pub object: Value,
    /// What the user would be shown.
    pub warnings: Vec<String>,
}

impl Webhooks {
    /// Runs the mutators and then the validators on `object`, for a test. `old` makes it an update.
    ///
    /// There is no cluster, so the CRD's defaults do not apply, the user's name is empty, and reads fail. Every
    /// namespace counts as opted in. With `guard_versions`, an object that a converter refuses gets a warning;
    /// a server refuses it if the CRD serves or stores that version.
    ///
    /// # Errors
    ///
    /// The refusal. Also if no function has the object's kind.
    pub fn admit(&self, object: &Value, old: Option<&Value>) -> Result<Admitted, BoxError> {
        let name = TypeName::of(object);
        if !self.admissions.iter().any(|admission| name.is_kind_of(&admission.resource)) {
            return Err(format!("no validator or mutator has the kind {name}").into());
        }
        // A runtime cannot block the thread of an async test.
        let result = std::thread::scope(|scope| scope.spawn(|| self.admit_here(&name, object, old)).join());
        result.unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    }

    fn admit_here(&self, name: &TypeName, object: &Value, old: Option<&Value>) -> Result<Admitted, BoxError> {
        let runtime = runtime()?;
        let context = Arc::new(Context {
            user: User::default(),
            namespace: object["metadata"]["namespace"].as_str().unwrap_or_default().into(),
            is_dry_run: false,
            warnings: Mutex::default(),
            host: Host {
                runtime: runtime.handle().clone(),
                deadline: Instant::now() + ADMISSION.function_timeout,
                client: Arc::new(Err("`admit` has no cluster; test this function with `install`".into())),
            },
        });
        let raw_old = old.map(to_raw_value).transpose()?;
        let mut object = object.clone();
        for stage in Stage::ALL {
            if self.functions(stage, name).next().is_some() && self.is_called(stage, &object, old) {
                let subject = Subject { name, object: &to_raw_value(&object)?, old: raw_old.as_deref() };
                object = serde_json::from_str(self.run(stage, &subject, &context)?.get())?;
            }
        }
        Ok(Admitted { object, warnings: context.take_warnings() })
    }

    /// Imitates the selector and the condition in the manifests.
    fn is_called(&self, stage: Stage, object: &Value, old: Option<&Value>) -> bool {
        match stage {
            Stage::MutatePods => {
                let value = &object["metadata"]["labels"][self.pods.label.as_deref().unwrap_or_default()];
                old.is_none() && if self.pods.is_label_on_namespace { value != "false" } else { value == "true" }
            }
            Stage::Mutate | Stage::Validate => old.is_none_or(|old| {
                let mut members = [object, old].into_iter().filter_map(Value::as_object).flat_map(|it| it.keys());
                members.any(|member| !UNCHECKED_MEMBERS.contains(&member.as_str()) && object[member] != old[member])
                    || self
                        .triggers
                        .iter()
                        .any(|it| object["metadata"][it.map][&it.key] != old["metadata"][it.map][&it.key])
            }),
        }
    }

    /// Runs the functions of one stage, and returns the object with their changes.
    pub(crate) fn run<'a>(
        &self,
        stage: Stage,
        subject: &Subject<'a>,
        context: &Arc<Context>,
    ) -> Result<Cow<'a, RawValue>, BoxError> {
        if self.functions(stage, subject.name).next().is_none() {
            // During an upgrade, the rules and the replicas differ.
            context.warn(format!("this replica of the webhook has no function for {}", subject.name));
            return Ok(Cow::Borrowed(subject.object));
        }
        let mut object = Cow::Borrowed(subject.object);
        for admission in self.functions(stage, subject.name) {
            // The rules name every version, so that they fit the previous release's replicas and the next one's.
            let sent = subject.name;
            let typed = &sent.in_version(&admission.resource.version);
            let converted = self.convert_raw(&object, sent, typed)?;
            let old = subject.old.map(|old| catching_panics(|| self.convert_raw(old, sent, typed)));
            let old = readable_old(old, context);
            let change = (admission.function)(&Call { admission, object: &converted, old: old.as_deref(), context })?;
            let Some(change) = change.filter(|change| change.before.get() != change.after.get()) else { continue };
            let mut changed = merge(&converted, &change.before, &change.after, &change.read)?;
            if sent != typed {
                let unchanged = self.convert_raw(&converted, typed, sent)?;
                let read = |object: &RawValue| (change.read)(&self.convert_raw(object, sent, typed).ok()?);
                changed = merge(&object, &unchanged, &self.convert_raw(&changed, typed, sent)?, &read)?;
            }
            object = Cow::Owned(changed);
        }
        if stage == Stage::Validate {
            self.check_convertible(subject, context)?;
        }
        Ok(object)
    }

    /// Refuses an object that would fail every list of a version in use, unless the old object does that already.
    fn check_convertible(&self, subject: &Subject<'_>, context: &Context) -> Result<(), BoxError> {
        let name = subject.name;
        let converters = || self.converters_of(&name.group, &name.kind);
        let Some(first) = converters().next() else { return Ok(()) };
        let definition = Definition::find(&self.definitions, &first.hub);
        let versions = || definition.into_iter().flat_map(Definition::versions);
        let storage = name.in_version(versions().find(|it| it.is_storage).map_or(&name.version, |it| it.name));
        let preferred = definition.and_then(Definition::preferred_version);
        let is_read = |version| self.guards_versions || Some(version) == preferred || version == first.hub.version;
        let is_used = |version: &&str| match versions().find(|it| it.name == *version) {
            Some(version) => version.is_storage || version.is_served && is_read(version.name),
            None => self.guards_versions,
        };
        for version in converters().map(|it| &*it.version).chain([&*first.hub.version]).filter(is_used) {
            // The API server converts an object to the storage version, and from there to that of each reader.
            let store_and_read = |object| {
                let stored = self.convert_raw(object, name, &storage)?;
                self.convert_raw(&stored, &storage, &name.in_version(version)).map(drop)
            };
            let Err(error) = catching_panics(|| store_and_read(subject.object)) else { continue };
            let message = format!("this {} cannot be converted to {version}: {error}", name.kind);
            let is_in_definition = versions().any(|it| it.name == version);
            if is_in_definition && subject.old.is_none_or(|old| catching_panics(|| store_and_read(old)).is_ok()) {
                return Err(message.into());
            }
            context.warn(message);
        }
        Ok(())
    }

    fn functions(&self, stage: Stage, name: &TypeName) -> impl Iterator<Item = &Admission> {
        self.admissions.iter().filter(move |admission| admission.stage == stage && name.is_kind_of(&admission.resource))
    }
}

impl Stage {
    /// In the order in which the API server calls them.
    pub(crate) const ALL: [Stage; 3] = [Stage::Mutate, Stage::MutatePods, Stage::Validate];

    /// The path without its slash, and the start of the entry's name. Installed configurations have both.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Stage::Mutate => "mutate",
            Stage::MutatePods => "mutate-pods",
            Stage::Validate => "validate",
        }
    }
}

impl Call<'_> {
    /// `None` if the function is skipped.
    pub(crate) fn object<T>(&self, decode: Decode<T>) -> Result<Option<T>, BoxError> {
        let Admission { stage, resource, .. } = self.admission;
        match decode(self.object.get().as_bytes(), resource) {
            Ok(object) => Ok(Some(object)),
            Err(error) if *stage == Stage::Mutate => {
                self.context
                    .warn(format!("the mutator was skipped, because it cannot read this {}: {error}", resource.kind));
                Ok(None)
            }
            Err(error) => Err(format!("the operator cannot read this {}: {error}", resource.kind).into()),
        }
    }

    pub(crate) fn review<T>(&self, decode: Decode<T>) -> Review<T> {
        let old = self.old.map(|old| decode(old.get().as_bytes(), &self.admission.resource));
        Review { old: readable_old(old, self.context), context: Arc::clone(self.context) }
    }
}

/// An old object that does not convert or decode counts as none, so that it can be repaired.
fn readable_old<T>(old: Option<Result<T, impl std::fmt::Display>>, context: &Context) -> Option<T> {
    if let Some(Err(error)) = &old {
        context.warn(format!("the stored object cannot be read, so this is checked as a new one: {error}"));
    }
    old?.ok()
}
