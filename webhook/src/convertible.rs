//! Refuses an object that the API server could store, but not convert for its readers, or that would lose a field.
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
//! v1beta1  {size: 1, replicas: 2, zone: a}  {size: 1, replicas: 2}   OnlyWhenPruned       see below
//! ```
//!
//! Where pruning causes a failure or a lost field, the installed CRD is read, and the write is refused if that CRD has
//! the same effect. If it cannot be read, the failure is a warning, and the lost field is refused.
//!
//! If the first request instead edits a Queue of size 300, then `v1beta1` is [`Protection::AlreadyBroken`], and the
//! edit is admitted with a warning.

use crate::admission::Subject;
use crate::conversion::{Definition, TypeName, catching_panics};
use crate::losses::lost_fields;
use crate::path::Path;
use crate::readiness::read_installed;
use crate::review::Context;
use crate::size::parse_storable;
use crate::storage::{pruned, with_defaults, with_status_defaults};
use crate::violations::check_converted_metadata;
use crate::{BoxError, Webhooks};
use serde_json::Value;
use serde_json::value::RawValue;
use std::cell::LazyCell;
use std::collections::BTreeSet;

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
    request_version: &'a str,
    request_schema: &'a Value,
}

/// An object in the storage version, or why it has none.
type Written = Result<Value, String>;

/// Whether the API server could serve an object in one version.
struct Readable {
    /// The object that a reader gets. It is `None` in the storage version, where no converter runs.
    pruned: Result<Option<Value>, String>,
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
    /// The old object fails in the same way, and a refusal could block its repair.
    AlreadyBroken,
    /// Our CRD has this version, and the object is new or has converted until now.
    Guarded,
}

impl Webhooks {
    /// Refuses an object that would fail every list of a version in use, or lose a field, unless the old object does
    /// that already.
    pub(crate) fn check_convertible(
        &self,
        subject: &Subject<'_>,
        validated: Option<Converted>,
        context: &Context,
    ) -> Result<(), BoxError> {
        let name = subject.name;
        let Some(converter) = self.converters_of(&name.group, &name.kind).next() else { return Ok(()) };
        let definition = Definition::find(&self.definitions, &converter.hub);
        let storage = Storage::new(self, definition, name);
        let written = match validated {
            Some(validated) if validated.name.version == storage.version => storage.write(&validated.object),
            _ => storage.write(subject.object),
        };
        let old = LazyCell::new(|| subject.old.map(|old| storage.write(old)));
        let installed = LazyCell::new(|| {
            let name = definition?.name();
            let read = context.block_on(async { read_installed(context.client()?, name).await });
            read.inspect_err(|error| context.warn(format!("the webhook cannot read the CRD {name}: {error}"))).ok()?
        });
        let installed_storage = || installed.as_ref().map(|it| Storage::new(self, Some(Definition(it)), name));

        let mut lost = BTreeSet::new();
        for version in self.versions_in_use(name, &converter.hub.version, definition) {
            let Readable { pruned, unpruned } = storage.read(&written, version);
            if let Ok(Some(returned)) = &pruned
                && version == name.version
                && !converter.is_implicit
            {
                lost = lost_fields(parse_storable(subject.object)?, returned, storage.request_schema);
            }
            let Err(error) = pruned.as_ref().and(unpruned.as_ref()) else { continue };
            let message = format!("this {} cannot be converted to {version}: {error}", name.kind);

            let failed_before = old.as_ref().is_some_and(|old| {
                let old = storage.read(old, version);
                old.unpruned.is_err() || unpruned.is_ok() && old.pruned.is_err()
            });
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

            let fails_as_installed =
                || installed_storage().is_some_and(|it| it.read(&it.write(subject.object), version).pruned.is_err());

            match (protection, failure) {
                (Protection::Guarded, Failure::OnlyWhenPruned) if fails_as_installed() => return Err(message.into()),
                (Protection::Guarded, Failure::InResponse | Failure::AsWritten) => return Err(message.into()),
                (Protection::Guarded, Failure::OnlyWhenPruned | Failure::OnlyInImitation)
                | (Protection::Undeclared | Protection::AlreadyBroken, _) => context.warn(message),
            }
        }
        storage.check_kept(subject, lost, installed_storage)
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
            let Some(declared) = definition.and_then(|it| it.version(version)) else { return !self.is_unguarded };
            let is_read = !self.is_unguarded || Some(version) == preferred || version == hub || version == name.version;
            declared.is_storage || declared.is_served && is_read
        });
        versions
    }
}

impl<'a> Storage<'a> {
    /// Without a CRD, the version of the request counts as the storage version.
    fn new(webhooks: &'a Webhooks, definition: Option<Definition<'a>>, request: &'a TypeName) -> Self {
        let (version, schema) = match definition.and_then(|it| it.versions().find(|version| version.is_storage)) {
            Some(version) => (version.name, version.schema),
            None => (&*request.version, &Value::Null),
        };
        let request_schema =
            definition.and_then(|it| it.version(&request.version)).map_or(&Value::Null, |it| it.schema);
        Storage { webhooks, version, schema, request_version: &request.version, request_schema }
    }

    /// Refuses a field that is `lost` with our CRD, unless the old object loses it too or the installed CRD keeps it.
    fn check_kept(
        &self,
        subject: &Subject<'_>,
        mut lost: BTreeSet<Path>,
        installed: impl FnOnce() -> Option<Storage<'a>>,
    ) -> Result<(), BoxError> {
        if !lost.is_empty()
            && let Some(old) = subject.old
        {
            lost = &lost - &self.lost_fields(old);
        }
        if !lost.is_empty()
            && let Some(installed) = installed()
        {
            lost = &lost & &installed.lost_fields(subject.object);
        }
        let Some(field) = lost.first() else { return Ok(()) };
        let cause = format!("it does not come back from the storage version {}", self.version);
        let fix = "leave it out, or make the CRD or the converter keep it";
        Err(format!("{field} of this {} would be lost, because {cause}; {fix}", subject.name.kind).into())
    }

    /// The fields that an object in the version of the request loses on its way to storage and back.
    fn lost_fields(&self, object: &RawValue) -> BTreeSet<Path> {
        match (parse_storable(object), self.read(&self.write(object), self.request_version).pruned) {
            (Ok(sent), Ok(Some(returned))) => lost_fields(sent, &returned, self.request_schema),
            _ => BTreeSet::new(),
        }
    }

    fn write(&self, object: &RawValue) -> Written {
        self.convert(parse_storable(object).map_err(|error| error.to_string())?, self.version)
    }

    /// Converts the object to `version`. It does so twice if the schema lacks one of the object's fields.
    fn read(&self, written: &Written, version: &str) -> Readable {
        let either_way = |result: Result<Option<Value>, String>| Readable {
            unpruned: result.as_ref().map(|_| ()).map_err(String::clone),
            pruned: result,
        };
        let written = match written {
            Err(error) => return either_way(Err(error.clone())),
            Ok(_) if version == self.version => return either_way(Ok(None)),
            Ok(written) => written,
        };
        // To a request in the storage version, the API server has already added the defaults of the installed CRD.
        let add_defaults = if self.request_version == self.version { with_status_defaults } else { with_defaults };
        let serve = |stored: Value| {
            let served = self.convert(add_defaults(stored, self.schema), version)?;
            check_converted_metadata(written, &served).map(|()| Some(served))
        };

        let stored = pruned(written.clone(), self.schema);
        if stored == *written {
            either_way(serve(stored))
        } else {
            Readable { pruned: serve(stored), unpruned: serve(written.clone()).map(drop) }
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
