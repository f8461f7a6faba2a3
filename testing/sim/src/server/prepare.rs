//! The options of a write, and the steps between decoding an object and storing it: pruning, defaults, validation and
//! field ownership.

use super::Server;
use super::observe::Author;
use super::route::Target;
use super::subresource::check_scale_paths;
use crate::definition;
use crate::kinds;
use crate::message::HttpRequest;
use crate::object::{Draft, StoredObject};
use crate::patch::fields::Changes;
use crate::patch::managers::{Manager, Managers};
use crate::schema::check::{allow_stored_duplicates, applied_nulls, check, check_names, malformed_quantity};
use crate::schema::normalize::{fill_defaults, prune, rewrite_quantities};
use crate::schema::{Schema, take};
use crate::status::{Cause, Named, Status};
use informer_core::__private::number::parse_value;
use informer_core::__private::wire::query_pairs;
use serde_json::{Value, json};

/// The most `Warning` headers in one response.
const MAX_WARNINGS: usize = 32;

/// The most characters in one warning.
const MAX_WARNING_CHARS: usize = 256;

/// As the real server quotes it.
const QUANTITY_PATTERN: &str = "^([+-]?[0-9.]+)([eEinumkKMGTP]*[-+]?[0-9]*)$";

/// The options of a create, update or patch.
#[derive(Debug, Default)]
pub(super) struct WriteOptions {
    /// `fieldManager`, or else the first part of the user agent.
    pub(super) manager: String,
    pub(super) subresource: &'static str,
    pub(super) force: bool,
    pub(super) dry_run: bool,
    validation: String,
    /// The ownership that an apply has worked out.
    pub(super) applied: Option<Managers>,
}

impl WriteOptions {
    /// Parses and validates the query parameters of a write.
    pub(super) fn parse(target: &Target, request: &HttpRequest) -> Result<Self, Status> {
        let applies = request.method == "PATCH" && request.media_type() == super::patch::APPLY;
        let mut options = WriteOptions { subresource: target.subresource, ..WriteOptions::default() };
        let mut causes = Vec::new();
        for (name, value) in query_pairs(&request.query) {
            match (&*name, &*value) {
                ("dryRun", "") => {}
                ("dryRun", "All") => options.dry_run = true,
                ("dryRun", _) => causes.push(Cause::unsupported("dryRun", json!([value]), r#""All""#)),
                ("fieldManager", _) if value.len() > 128 => causes.push(Cause::too_long("fieldManager", 128)),
                ("fieldManager", _) => options.manager = value,
                ("fieldValidation", "" | "Ignore" | "Strict" | "Warn") => options.validation = value,
                ("fieldValidation", _) => {
                    causes.push(Cause::unsupported(
                        "fieldValidation",
                        json!(value),
                        r#""", "Ignore", "Strict", "Warn""#,
                    ));
                }
                ("force", _) if applies => options.force = value != "0" && !value.eq_ignore_ascii_case("false"),
                ("force", _) if request.method == "PATCH" => {
                    causes.push(Cause::forbidden("force", "may not be specified for non-apply patch"));
                }
                _ => {}
            }
        }
        if options.manager.is_empty() {
            causes.extend(applies.then(|| Cause::required("fieldManager", "is required for apply patch")));
            let agent = request.value("user-agent").unwrap_or_default();
            options.manager = agent.chars().take_while(|&letter| letter != '/').take(128).collect();
        }
        let kind = match request.method.as_str() {
            _ if causes.is_empty() => return Ok(options),
            "POST" => "CreateOptions",
            "PUT" => "UpdateOptions",
            _ => "PatchOptions",
        };
        Err(Status::invalid(&Named { group: "meta.k8s.io".into(), kind: kind.into(), name: String::new() }, causes))
    }

    pub(super) fn manager(&self, applies: bool) -> Manager {
        let name = if self.manager.is_empty() { "unknown" } else { &self.manager };
        Manager { name: name.into(), applies, subresource: self.subresource.into() }
    }
}

/// Parses an object, and splits off its `managedFields`.
pub(super) fn split_managed(json: &str) -> Result<(Value, Value), Status> {
    let mut object = parse(json.as_bytes())?;
    let managed = object.get_mut("metadata").and_then(|metadata| take(metadata, "managedFields"));
    Ok((object, managed.unwrap_or_default()))
}

pub(super) fn parse(json: &[u8]) -> Result<Value, Status> {
    parse_value(json).map_err(|error| Status::bad_request(format!("error decoding JSON: {error}")))
}

/// An object before its first write. No manager owns its fields.
pub(super) fn empty_object(schema: Schema<'_>) -> Value {
    let mut object = json!({});
    kinds::status::fill_zeros(&mut object, schema);
    object
}

impl Server {
    /// Returns the JSON to store in place of `draft`.
    pub(super) fn prepare(
        &mut self,
        target: &Target,
        draft: &Draft<'_>,
        stored: Option<&StoredObject>,
        options: WriteOptions,
    ) -> Result<String, Status> {
        let target = &Target { name: draft.name.clone(), ..target.clone() };
        let sent = draft.finish(&self.tables[target.table].shape, stored.map_or(0, StoredObject::version));
        let (original, sent_managed) = split_managed(sent.json())?;
        let (old, old_managed) = stored.map(|old| split_managed(old.json())).transpose()?.unzip();
        let old = old.as_ref();
        let old_managed = old_managed.unwrap_or_default();
        let mut new = original.clone();
        self.normalize(target, &mut new, old, &options)?;
        self.check_quantities(target, &new, old, &options)?;

        let table = &self.tables[target.table];
        let shape = &table.shape;
        let schema = table.shape.schema();
        let manager = options.manager(false);
        let anonymous = options.manager.is_empty();
        // A test's fixture may have an empty YAML key, which plain `kubectl apply` accepts.
        let checks_nulls = shape.custom && options.applied.is_some() && self.author() == Author::Client;
        let nulls = if checks_nulls { applied_nulls(&original, old, schema) } else { Vec::new() };
        let inherits = sent_managed.is_null() || !options.subresource.is_empty();
        let managers = options.applied.unwrap_or_else(|| {
            let mut managers = Managers::decode(if inherits { &old_managed } else { &sent_managed });
            // An object without managers is not tracked until it is first applied.
            if !managers.is_empty() || (old.is_none() && !anonymous) {
                let mut changes = Changes::between(old.unwrap_or(&empty_object(schema)), &new, schema);
                if table.status_subresource && !target.is_status() {
                    changes.written.retain(|path| path[0] != "f:status");
                }
                managers.update(manager, changes, &self.now_text());
            }
            managers
        });
        match shape.builtin_name() {
            "core.Service" => kinds::allocate_address(&mut new, old, self.version + 1),
            "core.Namespace" => kinds::complete_namespace(&mut new, old),
            _ => {}
        }
        let doubts = self.validate(target, &new, old, nulls)?;

        // Timestamps of managers alone do not make a new version.
        let unchanged = old == Some(&new) && managers.same_owners(&Managers::decode(&old_managed));
        let managed = if unchanged { old_managed } else { managers.encode(&shape.api_version) }.to_string();
        // Unchanged content keeps its bytes.
        let text = if new == original { sent.json().to_owned() } else { new.to_string() };
        let mut draft = Draft::read(&text).map_err(|error| Status::bad_request(error.to_string()))?;
        draft.set_meta("managedFields", Some(&managed));
        let text = draft.finish(shape, 0).json().to_owned();
        // `managedFields` nests deeper than the object; an object that cannot be parsed again could never be updated.
        parse(text.as_bytes())?;
        // A `Warning` header would become a finding of the explorer, and so fail a test.
        if !self.dry_run {
            for doubt in doubts.into_iter().take(MAX_WARNINGS) {
                self.keep_warning(doubt);
            }
        }
        Ok(text)
    }

    /// Prunes and defaults, and reports unknown fields as `fieldValidation` asks.
    fn normalize(
        &mut self,
        target: &Target,
        new: &mut Value,
        old: Option<&Value>,
        options: &WriteOptions,
    ) -> Result<(), Status> {
        let shape = &self.tables[target.table].shape;
        let normalize = |object: &mut Value| {
            let mut unknown = Vec::new();
            prune(object, shape.schema(), "", !shape.custom, &mut unknown);
            if shape.custom {
                fill_defaults(object, shape.schema());
            } else {
                rewrite_quantities(object, shape.schema());
            }
            // The value of `stringData` must be checked before it is encoded.
            if object["stringData"].as_object().is_none_or(|plain| plain.values().all(Value::is_string)) {
                kinds::set_defaults(shape.builtin_name(), object, shape.schema());
            }
            unknown
        };
        let mut unknown = normalize(new);
        if shape.custom && options.applied.is_some() {
            // An apply has rejected its unknown fields, except those below `additionalProperties: true`. They go silently.
            unknown.clear();
        }
        if target.table == self.crds() && !target.is_status() {
            let misfits = definition::fields::prune(new);
            if let Some(why) = misfits.mistyped {
                return Err(self.undecodable(target, &why));
            }
            unknown.extend(misfits.unknown);
            definition::set_defaults(new);
        }
        if let Some(old) = old {
            // `Server::put` stores objects without defaults. Adding them later must not count as a change of the spec.
            let mut normal = old.clone();
            let known = normalize(&mut normal);
            unknown.retain(|path| !known.contains(path));
            for (name, value) in normal.as_object().into_iter().flatten() {
                match old.get(name) {
                    _ if new.get(name) != Some(value) => {}
                    Some(stored) => new[name].clone_from(stored),
                    None => _ = take(new, name),
                }
            }
        }
        unknown.sort_unstable();
        let unknown = unknown.iter().map(|path| format!("unknown field {path:?}"));
        match options.validation.as_str() {
            "Strict" if unknown.len() > 0 => {
                let all = unknown.collect::<Vec<_>>().join(", ");
                return Err(self.undecodable(target, &format!("strict decoding error: {all}")));
            }
            "Ignore" => {}
            _ => {
                self.warnings =
                    unknown.take(MAX_WARNINGS).map(|text| text.chars().take(MAX_WARNING_CHARS).collect()).collect()
            }
        }
        Ok(())
    }

    /// Returns warnings for the author of a test, about the CEL rules that could not be evaluated.
    /// `nulls` are the violations by the nulls that were pruned from `new`.
    fn validate(
        &self,
        target: &Target,
        new: &Value,
        old: Option<&Value>,
        nulls: Vec<Cause>,
    ) -> Result<Vec<String>, Status> {
        let shape = &self.tables[target.table].shape;
        let mut causes = Vec::new();
        check(new, old, shape.schema(), "", &mut causes);
        #[cfg_attr(not(feature = "cel"), expect(unused_mut))]
        let mut doubts = Vec::new();
        if shape.custom {
            allow_stored_duplicates(old, shape.schema(), &mut causes);
            // A required field that was null is not reported as missing too.
            causes.retain(|cause| nulls.iter().all(|null| null.field != cause.field));
            causes.extend(nulls);
            check_names(new, old, shape.schema(), &mut causes);
            if let Some(paths) = &shape.scale {
                check_scale_paths(new, old, paths, target.is_status(), &mut causes);
            }
            #[cfg(feature = "cel")]
            if shape.has_cel_rules && causes.is_empty() {
                let verdict = crate::schema::cel::check(new, old, shape.schema());
                causes = verdict.causes;
                doubts.extend(verdict.unchecked.iter().map(|why| format!("{}: {why}", shape.kind)));
            }
        } else {
            if let Some(why) = causes.iter().find_map(Cause::type_error) {
                return Err(self.undecodable(target, why));
            }
            causes = if target.table == self.crds() && !target.is_status() {
                definition::validate::all(new, old)
            } else {
                kinds::validate(shape.builtin_name(), new, old, shape.schema())
            };
            if self.checks_templates && old.is_none_or(|old| old["spec"] != new["spec"]) {
                causes.extend(kinds::template::check(shape.builtin_name(), new, shape.schema()));
            }
        }
        if causes.is_empty() { Ok(doubts) } else { Err(Status::invalid(&self.by_kind(target), causes)) }
    }

    /// A real server fails to decode an object with a malformed quantity, so it never gets to validate it.
    fn check_quantities(
        &self,
        target: &Target,
        new: &Value,
        old: Option<&Value>,
        options: &WriteOptions,
    ) -> Result<(), Status> {
        let shape = &self.tables[target.table].shape;
        if !self.checks_templates || shape.custom {
            return Ok(());
        }
        let Some(path) = malformed_quantity(new, old, shape.schema(), "") else { return Ok(()) };
        let why = format!("{path}: quantities must match the regular expression '{QUANTITY_PATTERN}'");
        Err(if options.applied.is_some() { Status::internal(why) } else { self.undecodable(target, &why) })
    }

    fn undecodable(&self, target: &Target, why: &str) -> Status {
        let resource = &self.tables[target.table].resource;
        let kind = &resource.kind;
        let version = &resource.version;
        Status::bad_request(format!("{kind} in version {version:?} cannot be handled as a {kind}: {why}"))
    }
}
