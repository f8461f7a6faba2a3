//! Checks in a test that conversions lose no field.

use crate::conversion::{Definition, TypeName, Version};
use crate::violations::{Violation, check_converted_metadata, violations};
use crate::{BoxError, Webhooks};
use informer_core::__private::number::canonical;
use informer_operator::__private::versions::{Member, Place};
use serde::Serialize;
use serde_json::{Value, json};
use std::collections::BTreeSet;

impl Webhooks {
    /// Converts each example to every other version of `crd` and back, for a test. An example is a whole object in any version.
    ///
    /// # Errors
    ///
    /// The message names the field if a version's schema would drop it, if it comes back changed, or if only some versions
    /// have it and no example sets it. It is also an error if a converter requires a field.
    ///
    /// A converted example must also have its version's types and unique list keys. A violation of an enum, a bound, a pattern
    /// or a required field is a warning on stderr, because a server accepts it from a converter.
    /// A kind of rule that the example itself breaks is skipped, so it may be partial. CEL rules are not evaluated.
    ///
    /// A label or an annotation that a converter writes must be a string with a valid key. A label's value must be
    /// valid too.
    pub fn check_round_trips(&self, crd: &impl Serialize, examples: &[Value]) -> Result<(), BoxError> {
        let crd = canonical(serde_json::to_value(crd)?);
        let examples = Vec::from_iter(examples.iter().cloned().map(canonical));
        let versions = Vec::from_iter(Definition(&crd).versions());
        if versions.len() < 2 || examples.is_empty() {
            return Err("check_round_trips needs a CRD with two or more versions, and an example".into());
        }
        let fields = Vec::from_iter(versions.iter().map(|version| declared_fields(Place::root(version.schema), "")));
        for (version, own_fields) in versions.iter().zip(&fields) {
            let mut covered = BTreeSet::new();
            for (number, example) in (1..).zip(&examples) {
                let result = self.round_trip(example, version, &mut covered);
                let result = result.and_then(|()| self.check_schema(example, version, &versions));
                result.map_err(|error| format!("example {number}: {error}"))?;
            }
            let is_untested =
                |field: &&String| !covered.contains(*field) && fields.iter().any(|it| !it.contains(*field));
            if let Some(field) = own_fields.iter().find(is_untested) {
                let version = version.name;
                return Err(format!("only some versions have {field}, and no example sets it in {version}").into());
            }
        }
        Ok(())
    }

    fn check_schema(&self, example: &Value, to: &Version<'_>, versions: &[Version<'_>]) -> Result<(), BoxError> {
        let own = versions.iter().filter(|version| version.name == TypeName::of(example).version);
        let excused = Vec::from_iter(own.flat_map(|own| violations(example, own.schema, "")).map(|it| it.keyword));
        let mut converted = example.clone();
        self.convert_to(&mut converted, to.name)?;
        let converted = canonical(converted);
        let introduced = violations(&converted, to.schema, "").into_iter().filter(|it| !excused.contains(&it.keyword));
        for Violation { field, keyword } in introduced {
            let message = format!("the conversion to {} violates its schema: {field} ({keyword})", to.name);
            if keyword == "type" || keyword.starts_with("x-kubernetes-") {
                return Err(message.into());
            }
            eprintln!("warning: {message}");
        }
        Ok(())
    }

    /// Converts `object`, and checks its metadata as the API server does with a converter's response.
    fn convert_as_server(&self, object: &Value, version: &str) -> Result<Value, BoxError> {
        let mut converted = object.clone();
        self.convert_to(&mut converted, version)?;
        check_converted_metadata(object, &converted)
            .map_err(|error| format!("after the conversion to {version}, {error}"))?;
        Ok(canonical(converted))
    }

    /// Adds the fields that `example` has in the version `via` to `covered`.
    fn round_trip(&self, example: &Value, via: &Version<'_>, covered: &mut BTreeSet<String>) -> Result<(), BoxError> {
        let own_version = TypeName::of(example).version;
        let converted = self.convert_as_server(example, via.name)?;
        if let Some(field) = find_dropped(&converted, Place::root(via.schema), "", covered) {
            return Err(format!("{field} is lost, because the schema of {} lacks it", via.name).into());
        }
        let returned = self.convert_as_server(&converted, &own_version)?;
        if let Some(difference) = json_patch::diff(example, &returned).first() {
            let field = difference.path().as_str().trim_start_matches('/').replace('/', ".");
            return Err(format!("{field} differs after a conversion to {} and back", via.name).into());
        }
        for (object, version) in [(example, via.name), (&converted, &own_version)] {
            let bare = json!({"apiVersion": object["apiVersion"], "kind": object["kind"], "metadata": {}});
            let mut with_spec = bare.clone();
            with_spec["spec"] = json!({});
            for part in [bare, with_spec] {
                let result = self.convert_as_server(&part, version);
                result.map_err(|error| format!("server-side apply converts objects without their fields: {error}"))?;
            }
        }
        Ok(())
    }
}

/// The paths of the fields of a schema, as in `spec.ports[].name`.
fn declared_fields(place: Place<'_>, path: &str) -> BTreeSet<String> {
    let mut fields = BTreeSet::new();
    for name in place.schema["properties"].as_object().into_iter().flat_map(|properties| properties.keys()) {
        if let Member::Property(member) = place.member(name) {
            fields.extend(declared_fields(member, &join(path, name)));
            fields.insert(join(path, name));
        }
    }
    if let Member::Entry(entry) = place.member("*") {
        fields.extend(declared_fields(entry, &format!("{path}[]")));
    }
    if place.schema["items"].is_object() {
        fields.extend(declared_fields(place.items(), &format!("{path}[]")));
    }
    fields
}

/// The first field that the server would prune. Those before it are added to `kept`.
fn find_dropped(value: &Value, place: Place<'_>, path: &str, kept: &mut BTreeSet<String>) -> Option<String> {
    if let Some(items) = value.as_array() {
        return items.iter().find_map(|item| find_dropped(item, place.items(), &format!("{path}[]"), kept));
    }
    let mut members = value.as_object()?.iter().filter(|(_, member)| !member.is_null());
    members.find_map(|(name, member)| match place.member(name) {
        Member::Property(place) => {
            kept.insert(join(path, name));
            find_dropped(member, place, &join(path, name), kept)
        }
        Member::Entry(place) => find_dropped(member, place, &format!("{path}[]"), kept),
        Member::Kept => None,
        Member::Pruned => Some(join(path, name)),
    })
}

pub(crate) fn join(path: &str, name: &str) -> String {
    if path.is_empty() { name.into() } else { format!("{path}.{name}") }
}
