//! Refuses an object that the API server could store, but not convert for its readers.
//!
//! ```text
//! request ─convert─► storage version ─prune, add defaults─► stored object ─convert─► each version in use
//! ```
//!
//! The middle step only imitates the API server, whose installed CRD may differ from ours. So a write is refused only
//! if the [`Failure`] is proven and the version is [`Protection::Guarded`]. Any other failure is a warning.
//!
//! For example, Queues are stored in `v1`, whose schema defaults `size` to 500 and has no field `zone`. The converter
//! to `v1beta1` fails for a size above 100, and for a Queue with `replicas` but no `zone`. A user creates a Queue:
//!
//! ```text
//! request                                   stored spec              failure in v1beta1   result
//! v1       {size: 200}                      {size: 200}              AsWritten            refused
//! v1beta1  {}                               {size: 500}              InResponse           refused
//! v1alpha1 {}                               {size: 500}              OnlyInImitation      warning
//! v1beta1  {size: 1, replicas: 2, zone: a}  {size: 1, replicas: 2}   OnlyWhenPruned       warning
//! ```
//!
//! If the first request instead edits a Queue of size 300, then `v1beta1` is [`Protection::AlreadyBroken`], and the
//! edit is admitted with a warning.

use crate::admission::Subject;
use crate::conversion::{Definition, TypeName, catching_panics};
use crate::review::Context;
use crate::storage::{pruned, with_defaults, with_status_defaults};
use crate::violations::check_converted_metadata;
use crate::{BoxError, Webhooks};
use informer_core::__private::number::parse_value;
use serde_json::Value;
use serde_json::value::RawValue;
use std::cell::LazyCell;

/// The request's object in another version, as a validator has received it.
pub(crate) struct Converted {
    pub(crate) name: TypeName,
    pub(crate) object: Box<RawValue>,
}

/// The way of one kind's objects into storage and back.
struct Storage<'a> {
    webhooks: &'a Webhooks,
    version: &'a str,
    schema: &'a Value,
    /// The request has this version, so the API server has already added the defaults of the installed CRD.
    is_defaulted: bool,
}

/// An object in the storage version, or why it has none.
type Written = Result<Value, String>;

/// Whether the API server could serve an object in one version.
struct Readable {
    pruned: Result<(), String>,
    /// The installed CRD may be newer than ours, and keep a field that we prune.
    unpruned: Result<(), String>,
}

/// How an object fails to convert to one version. The first case that applies counts.
enum Failure {
    /// The object converts if it keeps the fields that our schema lacks, as it may with the installed CRD.
    OnlyWhenPruned,
    /// The object fails with and without pruning in the request's version, which the response to this write needs.
    InResponse,
    /// The object fails only with our defaults, or in our check of labels and annotations. The write may succeed.
    OnlyInImitation,
    /// A converter fails even without our imitation of the API server.
    AsWritten,
}

/// Whether a refusal would protect the readers of one version.
enum Protection {
    /// We have no CRD with this version, so the version may have no readers.
    Undeclared,
    /// The old object fails too, and a refusal could block its repair.
    AlreadyBroken,
    /// Our CRD has this version, and the object is new or has converted until now.
    Guarded,
}

impl Webhooks {
    /// Refuses an object that would fail every list of a version in use, unless the old object does that already.
    pub(crate) fn check_convertible(
        &self,
        subject: &Subject<'_>,
        validated: Option<Converted>,
        context: &Context,
    ) -> Result<(), BoxError> {
        let name = subject.name;
        let Some(converter) = self.converters_of(&name.group, &name.kind).next() else { return Ok(()) };
        let definition = Definition::find(&self.definitions, &converter.hub);
        let (version, schema) = match definition.and_then(|it| it.versions().find(|version| version.is_storage)) {
            Some(version) => (version.name, version.schema),
            None => (&*name.version, &Value::Null),
        };
        let storage = Storage { webhooks: self, version, schema, is_defaulted: version == name.version };
        let written = match validated {
            Some(validated) if validated.name.version == storage.version => storage.write(&validated.object),
            _ => storage.write(subject.object),
        };
        let old = LazyCell::new(|| subject.old.map(|old| storage.write(old)));

        for version in self.versions_in_use(name, &converter.hub.version, definition) {
            let Readable { pruned, unpruned } = storage.read(&written, version);
            let Err(error) = pruned.as_ref().and(unpruned.as_ref()) else { continue };
            let message = format!("this {} cannot be converted to {version}: {error}", name.kind);

            let failed_before = old.as_ref().is_some_and(|old| storage.read(old, version).unpruned.is_err());
            let protection = match definition.and_then(|it| it.version(version)) {
                None => Protection::Undeclared,
                Some(_) if failed_before => Protection::AlreadyBroken,
                Some(_) => Protection::Guarded,
            };
            let failure = if unpruned.is_ok() {
                Failure::OnlyWhenPruned
            } else if version == name.version && pruned.is_err() {
                Failure::InResponse
            } else if storage.converts_as_written(&written, version) {
                Failure::OnlyInImitation
            } else {
                Failure::AsWritten
            };

            match (protection, failure) {
                (Protection::Guarded, Failure::InResponse | Failure::AsWritten) => return Err(message.into()),
                (Protection::Guarded, Failure::OnlyWhenPruned | Failure::OnlyInImitation)
                | (Protection::Undeclared | Protection::AlreadyBroken, _) => context.warn(message),
            }
        }
        Ok(())
    }

    /// The versions that this server converts, and in which objects must stay readable.
    fn versions_in_use<'a>(
        &'a self,
        name: &TypeName,
        hub: &'a str,
        definition: Option<Definition<'_>>,
    ) -> Vec<&'a str> {
        let preferred = definition.and_then(Definition::preferred_version);
        let converters = self.converters.iter().filter(|converter| name.is_kind_of(&converter.hub));
        let mut versions = Vec::from_iter(converters.map(|converter| &*converter.version).chain([hub]));
        versions.retain(|&version| {
            let Some(declared) = definition.and_then(|it| it.version(version)) else { return self.guards_versions };
            let is_read = self.guards_versions || Some(version) == preferred || version == hub;
            declared.is_storage || declared.is_served && is_read
        });
        versions
    }
}

impl Storage<'_> {
    fn write(&self, object: &RawValue) -> Written {
        self.convert(parse_value(object.get()).map_err(|error| error.to_string())?, self.version)
    }

    /// Converts the object to `version`. It does so twice if the schema lacks one of the object's fields.
    fn read(&self, written: &Written, version: &str) -> Readable {
        let either_way = |result: Result<(), String>| Readable { pruned: result.clone(), unpruned: result };
        let written = match written {
            Err(error) => return either_way(Err(error.clone())),
            Ok(_) if version == self.version => return either_way(Ok(())),
            Ok(written) => written,
        };
        let add_defaults = if self.is_defaulted { with_status_defaults } else { with_defaults };
        let serve = |stored: Value| {
            let served = self.convert(add_defaults(stored, self.schema), version)?;
            check_converted_metadata(written, &served)
        };

        let stored = pruned(written.clone(), self.schema);
        if stored == *written {
            either_way(serve(stored))
        } else {
            Readable { pruned: serve(stored), unpruned: serve(written.clone()) }
        }
    }

    fn converts_as_written(&self, written: &Written, version: &str) -> bool {
        written.as_ref().is_ok_and(|object| self.convert(object.clone(), version).is_ok())
    }

    fn convert(&self, mut object: Value, version: &str) -> Result<Value, String> {
        catching_panics(|| self.webhooks.convert_to(&mut object, version)).map_err(|error| error.to_string())?;
        Ok(object)
    }
}
