//! Runs the validators or mutators of one object.

use crate::conversion::{Definition, TypeName, catching_panics};
use crate::convertible::Converted;
use crate::merge::{Merged, Risk, merge};
use crate::raw_json::{RawJson, Serialized};
use crate::review::{Context, Host, Review, User};
use crate::server::{ADMISSION, on_new_thread, runtime};
use crate::size::parse_storable;
use crate::storage::with_defaults;
use crate::violations::violations;
use crate::{BoxError, FieldErrors, Webhooks};
use informer_core::__private::number::parse_value;
use informer_core::Resource;
use informer_core::object::DecodeError;
use serde::de::DeserializeOwned;
use serde_json::Value;
use serde_json::value::{RawValue, to_raw_value};
use std::borrow::Cow;
use std::sync::{Arc, Mutex};
use tokio::time::Instant;

/// The members of an object whose changes call no webhook.
pub(crate) const UNCHECKED_MEMBERS: [&str; 4] = ["apiVersion", "kind", "metadata", "status"];

pub(crate) type Function = Arc<dyn Fn(&Call<'_>) -> Result<Option<Change>, BoxError> + Send + Sync>;
type Read = Box<dyn Fn(RawJson<'_>) -> Option<Value>>;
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
    pub(crate) before: Serialized,
    pub(crate) after: Serialized,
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
    /// namespace counts as opted in. An object that a converter refuses gets a warning; a server refuses it if the CRD
    /// serves or stores that version. To find the fields that a conversion loses, use
    /// [`check_round_trips`](Self::check_round_trips).
    ///
    /// # Errors
    ///
    /// The refusal. Also if no function has the object's kind.
    pub fn admit(&self, object: &Value, old: Option<&Value>) -> Result<Admitted, BoxError> {
        let name = TypeName::of(object);
        if !Stage::ALL.iter().any(|stage| self.handles(*stage, &name)) {
            return Err(format!("no validator, mutator or converter has the kind {name}").into());
        }
        // A runtime cannot block the thread of an async test.
        on_new_thread(|| self.admit_here(&name, object, old))?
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
            if self.handles(stage, name) && self.is_called(stage, &object, old) {
                let subject = Subject { name, object: &to_raw_value(&object)?, old: raw_old.as_deref() };
                object = parse_value(self.run(stage, &subject, &context)?.get())?;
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
        if !self.handles(stage, subject.name) {
            // During an upgrade, the rules and the replicas differ.
            context.warn(format!("this replica of the webhook has no function for {}", subject.name));
            return Ok(Cow::Borrowed(subject.object));
        }
        let mut object = Cow::Borrowed(subject.object);
        let mut validated = None;
        for admission in self.functions(stage, subject.name) {
            // The rules name every version, so that they fit the previous release's replicas and the next one's.
            let sent = subject.name;
            let typed = &sent.in_version(&admission.resource.version);
            let converted = self.convert_raw(&object, sent, typed);
            let converted = converted.map_err(|error| self.blame_field(error, &object, admission, sent))?;
            let old = subject.old.map(|old| catching_panics(|| self.convert_raw(old, sent, typed)));
            let old = readable_old(old, context);
            let change = (admission.function)(&Call { admission, object: &converted, old: old.as_deref(), context })?;
            if stage == Stage::Validate && sent != typed {
                validated = Some(Converted { name: typed.clone(), object: converted.into_owned() });
                continue;
            }
            let Some(change) = change.filter(|change| change.before != change.after) else { continue };
            let merged = merge(RawJson::of(&converted), change.before.json(), change.after.json(), &change.read)?;
            let mut mutated = unless_at_risk(merged, "add it to the mutator's type", sent)?;
            if sent != typed {
                let [unchanged, changed] = self.convert_back([&converted, &mutated], &admission.resource, sent)?;
                let read = |object: RawJson<'_>| {
                    let object = serde_json::from_str(object.get()).ok()?;
                    (change.read)(RawJson::of(&catching_panics(|| self.convert_raw(object, sent, typed)).ok()?))
                };
                let merged = merge(RawJson::of(&object), unchanged.json(), changed.json(), &read)?;
                mutated = unless_at_risk(merged, "make the converter keep it", sent)?;
            }
            object = Cow::Owned(mutated);
        }
        if stage == Stage::Validate {
            self.check_convertible(subject, validated, context)?;
        }
        Ok(object)
    }

    /// Gives a converter's error the field that breaks the schema, if one does. The API server calls mutators before it
    /// checks the schema, so the user would not get its own 422.
    fn blame_field(&self, error: BoxError, object: &RawValue, admission: &Admission, sent: &TypeName) -> BoxError {
        let version = Definition::find(&self.definitions, &admission.resource).and_then(|it| it.version(&sent.version));
        let (Some(version), Ok(object)) = (version.filter(|_| !error.is::<FieldErrors>()), parse_storable(object))
        else {
            return error;
        };
        // A mutator may be about to set a required field.
        match violations(&object, version.schema, "").into_iter().find(|it| it.keyword != "required") {
            Some(it) => {
                FieldErrors::of(it.field.escape_debug(), format!("violates the schema ({}): {error}", it.keyword))
                    .into()
            }
            None => error,
        }
    }

    /// Converts the object from before and after a mutator to the version of the request.
    fn convert_back(
        &self,
        objects: [&RawValue; 2],
        typed: &Resource,
        sent: &TypeName,
    ) -> Result<[Serialized; 2], BoxError> {
        let convert = |object: &RawValue, schema: &Value| {
            let mut object = with_defaults(parse_value(object.get())?, schema);
            self.convert_to(&mut object, &sent.version)?;
            Ok::<_, BoxError>(Serialized::of(&object)?)
        };
        let convert_both = |schema| Ok([convert(objects[0], schema)?, convert(objects[1], schema)?]);

        // A converter may rely on the defaults of the storage version. They are a last resort, because they would hide
        // that the mutator has set a field to its default. In another version, the API server would not restore it.
        catching_panics(|| convert_both(&Value::Null)).or_else(|error| {
            let version = Definition::find(&self.definitions, typed).and_then(|it| it.version(&typed.version));
            convert_both(version.filter(|it| it.is_storage).ok_or(error)?.schema)
        })
    }

    fn handles(&self, stage: Stage, name: &TypeName) -> bool {
        self.kinds(stage).iter().any(|kind| name.is_kind_of(kind))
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
    pub(crate) fn object<T: DeserializeOwned>(&self, decode: Decode<T>) -> Result<Option<T>, BoxError> {
        let Admission { stage, resource, .. } = self.admission;
        let decode = |object: &RawValue| decode(object.get().as_bytes(), resource);
        match decode(self.object) {
            Ok(object) => Ok(Some(object)),
            // The edit may be a step of a repair, or may remove a finalizer.
            Err(error) if *stage == Stage::Mutate && self.old.is_some_and(|old| decode(old).is_err()) => {
                self.context
                    .warn(format!("the mutator was skipped, because it cannot read this {}: {error}", resource.kind));
                Ok(None)
            }
            Err(error) => Err(unreadable(&failing_field::<T>(self.object), &error, resource).into()),
        }
    }

    pub(crate) fn review<T>(&self, decode: Decode<T>) -> Review<T> {
        let old = self.old.map(|old| decode(old.get().as_bytes(), &self.admission.resource));
        Review { old: readable_old(old, self.context), context: Arc::clone(self.context) }
    }
}

/// The path at which `object` does not fit `T`. It is `.` if only a custom `Object::decode` rejects it.
fn failing_field<T: DeserializeOwned>(object: &RawValue) -> String {
    let result = serde_path_to_error::deserialize::<_, T>(&mut serde_json::Deserializer::from_str(object.get()));
    result.err().map_or_else(|| ".".into(), |error| error.path().to_string().escape_debug().to_string())
}

/// A field's error gives the status 422, with which `kubectl edit` opens its editor again.
fn unreadable(field: &str, error: &DecodeError, resource: &Resource) -> FieldErrors {
    let reason = error.to_string();
    // Clients print the field in front of the message.
    let reason = reason.strip_prefix(&format!("{field}: ")).unwrap_or(&reason);
    FieldErrors::of(field, format_args!("the operator cannot read this {}: {reason}", resource.kind))
}

/// Also logs the refusal, because a controller creates most Pods, and no user sees the responses that it gets.
fn unless_at_risk(merged: Merged, fix: &str, name: &TypeName) -> Result<Box<RawValue>, BoxError> {
    let kind = &name.kind;
    let message = match merged.risk {
        None => return Ok(merged.object),
        Some(Risk::UnknownField(field)) => {
            let cause = "it has moved, renamed or replaced an item with that field";
            format!("the mutator could lose or misplace {field} of this {kind}, because {cause}; {fix}")
        }
        Some(Risk::HiddenNull(field)) => {
            let cause = "its type drops it together with a null that the type rejects";
            let fix = "use an Option for each field that can be null";
            format!("the mutator could lose the null at {field} of this {kind}, because {cause}; {fix}")
        }
    };
    tracing::warn!("{message}");
    Err(message.into())
}

/// An old object that does not convert or decode counts as none, so that it can be repaired.
fn readable_old<T>(old: Option<Result<T, impl std::fmt::Display>>, context: &Context) -> Option<T> {
    if let Some(Err(error)) = &old {
        context.warn(format!("the stored object cannot be read, so this is checked as a new one: {error}"));
    }
    old?.ok()
}
