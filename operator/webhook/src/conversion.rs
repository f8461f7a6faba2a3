//! Converts an object between the versions of its CRD, through the version of the operator's type.

use crate::size::parse_storable;
use crate::{BoxError, Webhooks};
use informer_core::{Key, Resource};
use serde::Deserialize;
use serde_json::Value;
use serde_json::value::{RawValue, to_raw_value};
use std::borrow::Cow;
use std::fmt;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

type Edit = Arc<dyn Fn(&mut Value) -> Result<(), BoxError> + Send + Sync>;

/// The functions of one version.
#[derive(Clone)]
pub(crate) struct Converter {
    /// The resource of the operator's type.
    pub(crate) hub: Resource,
    pub(crate) version: String,
    pub(crate) up: Edit,
    pub(crate) down: Edit,
    /// The library has added it to a kind without converters, and the API server does not call it.
    pub(crate) is_implicit: bool,
}

/// The group, version and kind of an object.
#[derive(Clone, Deserialize, PartialEq, Eq)]
pub(crate) struct TypeName {
    #[serde(default)]
    pub(crate) group: String,
    pub(crate) version: String,
    pub(crate) kind: String,
}

/// A CustomResourceDefinition.
#[derive(Clone, Copy)]
pub(crate) struct Definition<'a>(pub(crate) &'a Value);

/// One version of a CRD.
pub(crate) struct Version<'a> {
    pub(crate) name: &'a str,
    pub(crate) schema: &'a Value,
    pub(crate) is_served: bool,
    pub(crate) is_storage: bool,
    /// Where the subresource `scale` writes its count, as in `.spec.replicas`.
    pub(crate) replicas_path: Option<&'a str>,
}

impl Webhooks {
    pub(crate) fn converters_of(&self, group: &str, kind: &str) -> impl Iterator<Item = &Converter> {
        self.converters.iter().filter(move |converter| converter.hub.group == group && converter.hub.kind == kind)
    }

    pub(crate) fn converts(&self, definition: Definition<'_>, version: &str) -> bool {
        let mut converters = self.converters_of(definition.group(), definition.kind());
        converters.any(|converter| converter.version == version || converter.hub.version == version)
    }

    /// Converts `object` from its own version to `version`.
    pub(crate) fn convert_to(&self, object: &mut Value, version: &str) -> Result<(), BoxError> {
        let name = TypeName::of(object);
        if name.version == version {
            return Ok(());
        }
        let converters = || self.converters_of(&name.group, &name.kind);
        // `None` for the version of the operator's type.
        let converter = |version: &str| match converters().find(|converter| converter.version == version) {
            None if !converters().any(|converter| converter.hub.version == version) => {
                Err(format!("this replica of the webhook cannot convert the version {version:?} of {:?}", name.kind))
            }
            found => Ok(found),
        };
        let to = converter(version)?;
        if let Some(from) = converter(&name.version)? {
            (from.up)(object)?;
            object["apiVersion"] = from.hub.api_version().into();
        }
        if let Some(to) = to {
            (to.down)(object)?;
            object["apiVersion"] = format!("{}/{version}", name.group).into();
        }
        Ok(())
    }

    pub(crate) fn convert_raw<'a>(
        &self,
        object: &'a RawValue,
        from: &TypeName,
        to: &TypeName,
    ) -> Result<Cow<'a, RawValue>, BoxError> {
        if from == to {
            return Ok(Cow::Borrowed(object));
        }
        let mut object = parse_storable(object)?;
        self.convert_to(&mut object, &to.version)?;
        Ok(Cow::Owned(to_raw_value(&object)?))
    }

    /// Adds the operator's CRDs. Each kind without converters gets some that change nothing, as in the API server.
    pub(crate) fn with_definitions(&self, definitions: &[Value]) -> Webhooks {
        let mut complete = Webhooks { definitions: definitions.into(), ..self.clone() };
        for hub in self.admissions.iter().map(|admission| &admission.resource) {
            if complete.converters_of(&hub.group, &hub.kind).next().is_some() {
                continue;
            }
            let versions = Definition::find(definitions, hub).into_iter().flat_map(Definition::versions);
            complete.converters.extend(versions.filter(|version| version.name != hub.version).map(|version| {
                Converter {
                    hub: hub.clone(),
                    version: version.name.into(),
                    up: Arc::new(|_| Ok(())),
                    down: Arc::new(|_| Ok(())),
                    is_implicit: true,
                }
            }));
        }
        complete
    }
}

pub(crate) fn catching_panics<T>(convert: impl FnOnce() -> Result<T, BoxError>) -> Result<T, BoxError> {
    catch_unwind(AssertUnwindSafe(convert)).unwrap_or_else(|_| Err("the converter has panicked".into()))
}

/// The Service of an admission or conversion webhook, unless it has a URL.
pub(crate) fn service_of(webhook: &Value) -> Option<Key> {
    let service = &webhook["clientConfig"]["service"];
    Some(Key::new(service["namespace"].as_str()?, service["name"].as_str()?))
}

impl TypeName {
    pub(crate) fn of(object: &Value) -> Self {
        let api_version = object["apiVersion"].as_str().unwrap_or_default();
        let (group, version) = api_version.split_once('/').unwrap_or(("", api_version));
        TypeName {
            group: group.into(),
            version: version.into(),
            kind: object["kind"].as_str().unwrap_or_default().into(),
        }
    }

    pub(crate) fn in_version(&self, version: &str) -> Self {
        TypeName { version: version.into(), ..self.clone() }
    }

    pub(crate) fn is_kind_of(&self, resource: &Resource) -> bool {
        self.group == resource.group && self.kind == resource.kind
    }
}

impl fmt::Display for TypeName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?} of the group {:?}", self.kind, self.group)
    }
}

impl<'a> Definition<'a> {
    /// The version that discovery lists first.
    pub(crate) fn preferred_version(self) -> Option<&'a str> {
        let served = self.versions().filter(|version| version.is_served).map(|version| version.name);
        served.min_by_key(|name| (std::cmp::Reverse(priority(name)), *name))
    }

    pub(crate) fn find(definitions: &'a [Value], resource: &Resource) -> Option<Self> {
        definitions.iter().map(Definition).find(|it| it.group() == resource.group && it.kind() == resource.kind)
    }

    pub(crate) fn name(self) -> &'a str {
        self.0["metadata"]["name"].as_str().unwrap_or_default()
    }

    pub(crate) fn converter_service(self) -> Option<Key> {
        service_of(&self.0["spec"]["conversion"]["webhook"])
    }

    pub(crate) fn group(self) -> &'a str {
        self.0["spec"]["group"].as_str().unwrap_or_default()
    }

    pub(crate) fn kind(self) -> &'a str {
        self.0["spec"]["names"]["kind"].as_str().unwrap_or_default()
    }

    pub(crate) fn version(self, name: &str) -> Option<Version<'a>> {
        self.versions().find(|version| version.name == name)
    }

    /// The names of the versions that have the subresource `scale`.
    pub(crate) fn scalable_versions(self) -> Vec<&'a str> {
        self.versions().filter(|version| version.replicas_path.is_some()).map(|version| version.name).collect()
    }

    pub(crate) fn versions(self) -> impl Iterator<Item = Version<'a>> {
        self.0["spec"]["versions"].as_array().into_iter().flatten().map(|version| Version {
            name: version["name"].as_str().unwrap_or_default(),
            schema: &version["schema"]["openAPIV3Schema"],
            is_served: version["served"] == true,
            is_storage: version["storage"] == true,
            replicas_path: version["subresources"]["scale"]["specReplicasPath"].as_str(),
        })
    }
}

/// The stability and the two numbers of a version such as `v2beta1`, or `None` if it has another form.
fn priority(version: &str) -> Option<(u8, u64, u64)> {
    let numbers = version.strip_prefix('v')?;
    let with_stage = |stability, stage| Some((stability, numbers.split_once(stage)?));
    let (stability, (major, minor)) = with_stage(0, "alpha").or(with_stage(1, "beta")).unwrap_or((2, (numbers, "0")));
    Some((stability, major.parse().ok()?, minor.parse().ok()?))
}
