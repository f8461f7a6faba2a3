//! [`Reader`]: checks that a projection can be read from a compact object.

use super::packed::Packed;
use crate::base::observe::tracing::projection_is_suspect;
use crate::informers::cache::projection::{describe, misspellings, unset_fields};
use informer_core::__private::projection::FieldReport;
use informer_core::object::DecodeError;
use informer_core::{Key, LossyObjectMeta, Object, Resource};
use std::any::{TypeId, type_name};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, PoisonError, RwLock};

/// How many different errors are logged for one projection.
const MAX_LOGGED: usize = 16;

/// At most one for each `projection!` in the program. Checking its fields costs far more than a read. No user code runs
/// under this lock.
static READERS: RwLock<BTreeMap<TypeId, Arc<Reader>>> = RwLock::new(BTreeMap::new());

/// What is known about one projection.
pub(super) struct Reader {
    name: &'static str,
    pub(super) resource: Resource,
    is_metadata_only: bool,
    /// The message about its fields that the kind lacks.
    unknown_fields: Option<String>,
    /// The message about its fields that the kind spells differently.
    misspellings: Option<String>,
    /// The message about its required fields that are often unset.
    unset_fields: Option<String>,
    logged_errors: Mutex<BTreeSet<String>>,
}

impl Reader {
    pub(super) fn of<P: Object>() -> Arc<Reader> {
        let id = TypeId::of::<P>();
        let known = READERS.read().unwrap_or_else(PoisonError::into_inner).get(&id).cloned();
        known.unwrap_or_else(|| {
            let reader = Arc::new(Reader::new::<P>());
            Arc::clone(READERS.write().unwrap_or_else(PoisonError::into_inner).entry(id).or_insert(reader))
        })
    }

    fn new<P: Object>() -> Reader {
        crate::client::api::projection::remember(P::PROJECTION);
        let name = type_name::<P>();
        let resource = P::resource();
        let report = P::PROJECTION.map(|projection| projection.check_fields(&resource));
        let FieldReport { unknown, unset, .. } = report.unwrap_or_default();
        let unknown_fields = (!unknown.is_empty()).then(|| {
            let fields = Vec::from_iter(unknown.iter().map(describe)).join(", ");
            format!(
                "{} is not known to have {fields}; check the names and #[serde(rename_all = \"camelCase\")]. The fields \
                 of a server that is newer than this library need InformerSpec::json_only",
                resource.kind
            )
        });
        if let Some(message) = &unknown_fields {
            projection_is_suspect(format_args!("the projection {name} may be wrong: {message}"));
        }
        Reader {
            name,
            resource,
            is_metadata_only: P::is_metadata_only(),
            unknown_fields,
            misspellings: misspellings(&unknown),
            unset_fields: unset_fields(&unset),
            logged_errors: Mutex::default(),
        }
    }

    /// Fails if the projection's optional fields could be empty although the server's object has them.
    pub(super) fn check(&self, packed: &Packed, has_only_metadata: bool) -> Result<(), DecodeError> {
        let own = &self.resource;
        let stored = packed.resource();
        let is_same = own.group == stored.group && own.version == stored.version && own.plural == stored.plural;
        // An object of a dynamic type has no resource if serde has loaded it.
        if !is_same && !stored.plural.is_empty() {
            return Err(DecodeError::new(format_args!(
                "it is a projection of {} {}, not of {} {}",
                own.api_version(),
                own.plural,
                stored.api_version(),
                stored.plural
            )));
        }
        if has_only_metadata && !self.is_metadata_only {
            return Err(DecodeError::new("the cache has only metadata"));
        }
        if let Some(message) = &self.misspellings {
            return Err(DecodeError::new(message));
        }
        match (&self.unknown_fields, packed.schema()) {
            (Some(message), Some(_)) => Err(DecodeError::new(message)),
            (None, _) | (_, None) => Ok(()),
        }
    }

    /// Adds the names of the projection and the object to `cause`, and logs it if that cause is new.
    pub(super) fn report(&self, object: &LossyObjectMeta, cause: &DecodeError) -> DecodeError {
        let key = Key::new(&object.namespace, &object.name);
        let mut message = format!("cannot read {} from {key}: {cause}", self.name);
        if let Some(hint) = &self.unset_fields {
            message += &format!(". {hint}");
        }
        let error = DecodeError::new(message);
        let mut logged = self.logged_errors.lock().unwrap_or_else(PoisonError::into_inner);
        let is_new = logged.len() < MAX_LOGGED && logged.insert(cause.to_string());
        drop(logged);
        if is_new {
            projection_is_suspect(format_args!("{error}. This is logged for one object only"));
        }
        error
    }
}
