//! Refuses an object that the API server could store, but not convert for its readers, or that would lose a field.
//! `survival` finds the lost fields.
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
use crate::conversion::{Definition, TypeName};
use crate::readiness::read_installed;
use crate::review::Context;
use crate::survival::Losses;
use crate::trip::{Readable, Storage};
use crate::{BoxError, Webhooks};
use serde_json::value::RawValue;
use std::cell::LazyCell;

/// The request's object in another version, as a validator has received it.
pub(crate) struct Converted {
    pub(crate) name: TypeName,
    pub(crate) object: Box<RawValue>,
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
        let storage = Storage::new(self, definition, name, &converter.hub.version);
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
        let installed_storage =
            || installed.as_ref().map(|it| Storage::new(self, Some(Definition(it)), name, &converter.hub.version));

        let mut losses = Losses::default();
        for version in storage.versions_in_use() {
            let Readable { pruned, unpruned } = storage.read(&written, version);
            if let (Ok(written), Ok(Some(served))) = (&written, &pruned)
                && !converter.is_implicit
            {
                losses.add(&storage, subject.object, written, version, served);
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
        losses.check(&storage, subject, installed_storage)
    }
}
