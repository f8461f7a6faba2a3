//! [`Storage`]: takes an object into storage and back to its readers, as the API server does.

use crate::Webhooks;
use crate::conversion::{Definition, TypeName, catching_panics};
use crate::size::parse_storable;
use crate::storage::{pruned, with_defaults, with_status_defaults};
use crate::violations::check_converted_metadata;
use serde_json::Value;
use serde_json::value::RawValue;

/// The way of one request's object into storage and back.
pub(crate) struct Storage<'a> {
    webhooks: &'a Webhooks,
    definition: Option<Definition<'a>>,
    pub(crate) request: &'a TypeName,
    /// The version of the converters' type.
    pub(crate) hub: &'a str,
    pub(crate) version: &'a str,
    pub(crate) schema: &'a Value,
}

/// An object in the storage version, or why it has none.
pub(crate) type Written = Result<Value, String>;

/// Whether the API server could serve an object in one version.
pub(crate) struct Readable {
    /// The object that a reader gets. It is `None` in the storage version, where no converter runs.
    pub(crate) pruned: Result<Option<Value>, String>,
    /// The installed CRD may be newer than ours, and keep a field that we prune.
    pub(crate) unpruned: Result<(), String>,
}

impl<'a> Storage<'a> {
    /// Without a CRD, the version of the request counts as the storage version.
    pub(crate) fn new(
        webhooks: &'a Webhooks,
        definition: Option<Definition<'a>>,
        request: &'a TypeName,
        hub: &'a str,
    ) -> Self {
        let (version, schema) = match definition.and_then(|it| it.versions().find(|version| version.is_storage)) {
            Some(version) => (version.name, version.schema),
            None => (&*request.version, &Value::Null),
        };
        Storage { webhooks, definition, request, hub, version, schema }
    }

    /// The versions that this server converts, and in which objects must stay readable.
    pub(crate) fn versions_in_use(&self) -> Vec<&'a str> {
        let Storage { webhooks, definition, request, hub, .. } = *self;
        let preferred = definition.and_then(Definition::preferred_version);
        let converters = webhooks.converters.iter().filter(|converter| request.is_kind_of(&converter.hub));
        let mut versions = Vec::from_iter(converters.map(|converter| &*converter.version).chain([hub]));
        versions.retain(|&version| {
            let Some(declared) = definition.and_then(|it| it.version(version)) else { return !webhooks.is_unguarded };
            let is_read =
                !webhooks.is_unguarded || Some(version) == preferred || version == hub || version == request.version;
            declared.is_storage || declared.is_served && is_read
        });
        versions
    }

    /// `None` unless the CRD has that version.
    pub(crate) fn schema_of(&self, version: &str) -> Option<&'a Value> {
        Some(self.definition?.version(version)?.schema)
    }

    pub(crate) fn write(&self, object: &RawValue) -> Written {
        self.convert(parse_storable(object).map_err(|error| error.to_string())?, self.version)
    }

    /// Converts the object to `version`. It does so twice if the schema lacks one of the object's fields.
    pub(crate) fn read(&self, written: &Written, version: &str) -> Readable {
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
        let add_defaults = if self.request.version == self.version { with_status_defaults } else { with_defaults };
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

    pub(crate) fn converts_as_written(&self, written: &Written, version: &str) -> bool {
        written.as_ref().is_ok_and(|object| self.convert(object.clone(), version).is_ok())
    }

    pub(crate) fn convert(&self, mut object: Value, version: &str) -> Result<Value, String> {
        catching_panics(|| self.webhooks.convert_to(&mut object, version)).map_err(|error| error.to_string())?;
        Ok(object)
    }
}
