//! [`Definition`]: the resources that a CustomResourceDefinition declares, and the fields that the server adds to it.

pub(crate) mod fields;
pub(crate) mod validate;

use crate::object::Draft;
use crate::schema::structural::{cel_rules, patterns};
use crate::schema::{self, items, text};
use crate::shape::{OtherNames, ScalePaths, Shape};
use crate::status::{Named, Status};
use informer_core::__private::number::parse_value;
use informer_core::Resource;
use serde::Deserialize;
use serde_json::{Value, json};
use std::collections::BTreeSet;

/// The most patterns, and the most CEL rules, that the warnings about one CRD quote.
const MAX_QUOTED: usize = 8;

/// The part of a CRD that the server acts on.
#[derive(Debug)]
pub(crate) struct Definition {
    /// The storage version, then the other served ones.
    pub(crate) versions: Vec<Version>,
    pub(crate) has_webhook: bool,
    /// What the CRD uses and the simulator does not implement.
    pub(crate) warnings: Vec<String>,
}

/// One version of a custom resource.
#[derive(Debug)]
pub(crate) struct Version {
    pub(crate) resource: Resource,
    pub(crate) shape: Shape,
    pub(crate) status_subresource: bool,
    pub(crate) served: bool,
}

impl Definition {
    /// Reads a CRD, with only the checks that serving it needs.
    pub(crate) fn read(draft: &Draft<'_>) -> Result<Self, Status> {
        let name = &draft.name;
        let named =
            Named { group: "apiextensions.k8s.io".into(), kind: "CustomResourceDefinition".into(), name: name.clone() };
        let malformed = |error| Status::bad_request(format!("{named} cannot be handled: spec: {error}"));
        let spec: Value = parse_value(draft.get("spec").unwrap_or("{}")).map_err(malformed)?;
        let causes = validate::identity(name, &spec);
        if !causes.is_empty() {
            return Err(Status::invalid(&named, causes));
        }
        let [group, plural, kind] = [&spec["group"], &spec["names"]["plural"], &spec["names"]["kind"]].map(text);
        let mut used: Vec<&Value> = items(&spec["versions"]).iter().collect();
        used.retain(|version| version["served"] == true || version["storage"] == true);
        used.sort_by_key(|version| version["storage"] != true);
        let has_webhook = spec["conversion"]["strategy"] == "Webhook";
        let mut versions = Vec::new();
        for &version in &used {
            let resource =
                Resource::dynamic(group, text(&version["name"]), plural, kind, spec["scope"] == "Namespaced");
            let mut shape = Shape::new(&resource, true);
            let selectable = items(&version["selectableFields"]).iter();
            shape.fields = selectable.map(|it| text(&it["jsonPath"]).trim_start_matches('.').to_owned()).collect();
            shape.names = OtherNames::deserialize(&spec["names"]).map_err(malformed)?;
            shape.scale = Option::<ScalePaths>::deserialize(&version["subresources"]["scale"]).map_err(malformed)?;
            shape.declared = Some(schema::of_object(version["schema"].get("openAPIV3Schema")));
            shape.has_cel_rules = !cel_rules(&version["schema"]["openAPIV3Schema"]).is_empty();
            shape.needs_webhook = has_webhook && version["storage"] != true;
            let status_subresource = !version["subresources"]["status"].is_null();
            versions.push(Version { resource, shape, status_subresource, served: version["served"] == true });
        }
        let advice = "test on a real API server (in informer-testkit, set INFORMER_TEST_SERVER=real)";
        let mut warnings = Vec::new();
        let schemas = || used.iter().map(|version| &version["schema"]["openAPIV3Schema"]);
        let patterns: BTreeSet<&str> = schemas().flat_map(patterns).collect();
        for pattern in patterns.into_iter().filter(|it| schema::pattern::compile(it).is_none()).take(MAX_QUOTED) {
            warnings
                .push(format!("{name} has the pattern `{pattern:.200}`, which informer-sim cannot check; {advice}"));
        }
        #[cfg(feature = "cel")]
        for rule in schema::cel::unparsed(schemas().flat_map(cel_rules).collect()).iter().take(MAX_QUOTED) {
            warnings.push(format!("{name} has the CEL rule `{rule:.200}`, which informer-sim cannot parse; {advice}"));
        }
        if !cfg!(feature = "cel") && versions.iter().any(|version| version.shape.has_cel_rules) {
            warnings.push(format!(
                "{name} has CEL rules (x-kubernetes-validations), which informer-sim does not check; {advice}, \
                 or enable the feature `cel`"
            ));
        }
        if versions.iter().any(|version| version.shape.needs_webhook) {
            warnings.push(format!(
                "{name} has a conversion webhook, so informer-sim serves only its storage version; {advice}"
            ));
        }
        Ok(Definition { versions, has_webhook, warnings })
    }
}

/// Fills in the default names and conversion strategy, and records the storage version in the status.
pub(crate) fn set_defaults(crd: &mut Value) {
    let Some(spec) = crd.get_mut("spec").filter(|spec| spec["names"].is_object()) else { return };
    let kind = text(&spec["names"]["kind"]).to_owned();
    for (name, value) in [("singular", kind.to_lowercase()), ("listKind", format!("{kind}List"))] {
        if !kind.is_empty() && (spec["names"][name].is_null() || spec["names"][name] == "") {
            spec["names"][name] = value.into();
        }
    }
    if spec["conversion"].is_null() {
        spec["conversion"] = json!({"strategy": "None"});
    }
    let storage = items(&crd["spec"]["versions"]).iter().find(|version| version["storage"] == true);
    let Some(name) = storage.map(|version| version["name"].clone()) else { return };
    let stored = crd.pointer_mut("/status/storedVersions").and_then(Value::as_array_mut);
    if let Some(stored) = stored.filter(|stored| !stored.contains(&name)) {
        stored.push(name);
    }
}

/// The status of a CRD that has not been established yet.
pub(crate) fn initial_status() -> Value {
    json!({"conditions": null, "acceptedNames": {"plural": "", "kind": ""}, "storedVersions": []})
}
