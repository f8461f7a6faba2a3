//! A field that admission accepts survives every served version. Otherwise the write that adds it is refused.
//!
//! A field can be lost on its way into storage. It can also be lost later: a client that patches only a label in
//! another version makes the API server convert the object to that version, and store what comes back.
//!
//! ```text
//! request ─► stored ─────────────────────────────────► read back     Cause::Storage
//! request ─► stored ─► served version ─► stored again ─► read back   Cause::WriteIn
//! ```
//!
//! No webhook can refuse that later write, since both of its objects lack the field already.

use crate::BoxError;
use crate::admission::Subject;
use crate::losses::{LostField, lost_fields};
use crate::path::Path;
use crate::size::parse_storable;
use crate::storage::{pruned, with_defaults};
use crate::trip::Storage;
use serde_json::Value;
use serde_json::value::RawValue;
use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet};

/// The fields that one object loses.
#[derive(Default)]
pub(crate) struct Losses(BTreeMap<Field, Loss>);

struct Loss {
    cause: Cause,
    /// See [`LostField::extent`].
    extent: Path,
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Field {
    view: View,
    path: Path,
}

/// The version in which an object is compared with what is read back.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum View {
    Request,
    /// That of the converters' type. It has the fields that the request's version keeps in annotations.
    Hub,
}

#[derive(Clone, PartialEq, Eq)]
enum Cause {
    /// The field is never stored.
    Storage,
    /// A later write in this version erases it.
    WriteIn(String),
}

impl Losses {
    /// Adds what `object` loses in one version. `written` is the object in the storage version, and `served` in
    /// `version`.
    pub(crate) fn add(
        &mut self,
        storage: &Storage<'_>,
        object: &RawValue,
        written: &Value,
        version: &str,
        served: &Value,
    ) {
        let (Ok(sent), Some(schema)) = (parse_storable(object), storage.schema_of(version)) else { return };
        let served = pruned(served.clone(), schema);
        let stored = pruned(written.clone(), storage.schema);
        if version == storage.request.version {
            if served == sent {
                return;
            }
            self.compare(storage, &sent, Some(&stored), || Some(stored.clone()), &Cause::Storage);
        }

        // If the conversion back fails, so does the write, which then erases nothing.
        let store = |object| Some(pruned(storage.convert(object, storage.version).ok()?, storage.schema));
        let Some(stored_again) = store(with_defaults(served.clone(), schema)) else { return };
        if stored_again != with_defaults(stored, storage.schema) {
            self.compare(storage, &sent, Some(&stored_again), || store(served), &Cause::WriteIn(version.into()));
        }
    }

    /// Refuses a lost field, unless the old object loses it too or the installed CRD keeps it.
    pub(crate) fn check<'a>(
        mut self,
        storage: &Storage<'_>,
        subject: &Subject<'_>,
        installed: impl FnOnce() -> Option<Storage<'a>>,
    ) -> Result<(), BoxError> {
        if !self.0.is_empty()
            && let Some(old) = subject.old
        {
            self.excuse(Losses::of(storage, old));
        }
        if !self.0.is_empty()
            && let Some(installed) = installed()
        {
            let Losses(confirmed) = Losses::of(&installed, subject.object);
            // An upgrade starts this server before it applies the CRD that adds a version.
            let is_coming =
                |cause: &Cause| matches!(cause, Cause::WriteIn(version) if installed.schema_of(version).is_none());
            self.0.retain(|field, loss| confirmed.contains_key(field) || is_coming(&loss.cause));
        }

        let Some((Field { view, path }, Loss { cause, .. })) = self.0.first_key_value() else { return Ok(()) };
        let kind = &subject.name.kind;
        let object = match view {
            View::Request => kind.clone(),
            View::Hub => format!("{kind} in {}", storage.hub),
        };
        let cause = match cause {
            Cause::Storage => format!("it does not come back from the storage version {}", storage.version),
            Cause::WriteIn(version) => format!("any later write in the version {version} erases it"),
        };
        let fix = "leave it out, or make that version keep it, in its schema or with move_to_annotation";
        Err(format!("{path} of this {object} would be lost, because {cause}; {fix}").into())
    }

    /// Forgets the fields that lie in something which the old object loses too.
    fn excuse(&mut self, earlier: Losses) {
        let extents = earlier
            .0
            .into_iter()
            .map(|(field, loss)| (Field { view: field.view, path: loss.extent }, loss.cause == Cause::Storage));
        let extents = BTreeSet::from_iter(extents);
        self.0.retain(|field, loss| {
            let is_excused_by = |is_certain: bool| {
                field.path.prefixes().any(|path| extents.contains(&(Field { view: field.view, path }, is_certain)))
            };
            // A loss that only threatens the old object does not excuse one that is certain.
            !(is_excused_by(true) || loss.cause != Cause::Storage && is_excused_by(false))
        });
    }

    /// What `object` loses in all versions.
    fn of(storage: &Storage<'_>, object: &RawValue) -> Losses {
        let mut losses = Losses::default();
        let written = storage.write(object);
        for version in storage.versions_in_use() {
            match (&written, storage.read(&written, version).pruned) {
                (Ok(written), Ok(Some(served))) => losses.add(storage, object, written, version, &served),
                (_, Ok(_)) => {}
                // That version keeps nothing of the object. Otherwise a field that it erases would block the repair.
                (_, Err(_)) => {
                    let sent = parse_storable(object).unwrap_or_default();
                    losses.compare(storage, &sent, None, || None, &Cause::WriteIn(version.into()));
                }
            }
        }
        losses
    }

    /// Adds the fields of `sent` that a reader of `stored` does not get. `without_defaults` gives what would have been
    /// stored if no default had been added on the way.
    fn compare(
        &mut self,
        storage: &Storage<'_>,
        sent: &Value,
        stored: Option<&Value>,
        without_defaults: impl FnOnce() -> Option<Value>,
        cause: &Cause,
    ) {
        let bare = LazyCell::new(without_defaults);
        let hub = (storage.hub != storage.request.version).then_some((View::Hub, storage.hub));
        for (view, version) in [(View::Request, &*storage.request.version)].into_iter().chain(hub) {
            let read = |object: Value| storage.convert(object, version).ok();
            let returned =
                stored.map_or(Some(Value::Null), |stored| read(with_defaults(stored.clone(), storage.schema)));
            let (Some(expected), Some(returned), Some(schema)) =
                (read(sent.clone()), returned, storage.schema_of(version))
            else {
                continue;
            };
            for LostField { path, extent } in lost_fields(expected, &returned, schema, || read(Option::clone(&bare)?)) {
                let field = Field { view, path };
                if *cause == Cause::Storage || !self.0.contains_key(&field) {
                    self.0.insert(field, Loss { cause: cause.clone(), extent });
                }
            }
        }
    }
}
