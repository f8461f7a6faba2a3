//! Checks that the schema of a CRD is structural, uses only supported keywords, and has valid defaults.
//!
//! In a structural schema, `properties`, `additionalProperties` and `items` give every field a type. The schemas under
//! `allOf`, `anyOf`, `oneOf` and `not`, called nested here, may only restrict the values of those fields.

use super::check::check;
use super::normalize::{is_zero, prune};
use super::{Schema, items, text};
use crate::status::Cause;
use regex_lite::Regex;
use serde_json::{Value, json};
use std::collections::BTreeSet;

const PRESERVE: &str = "x-kubernetes-preserve-unknown-fields";
const EMBEDDED: &str = "x-kubernetes-embedded-resource";
const INT_OR_STRING: &str = "x-kubernetes-int-or-string";
const LIST_TYPE: &str = "x-kubernetes-list-type";
const LIST_KEYS: &str = "x-kubernetes-list-map-keys";
const MAP_TYPE: &str = "x-kubernetes-map-type";
pub(super) const RULES: &str = "x-kubernetes-validations";
const ADDITIONAL: &str = "additionalProperties";

const TYPES: [&str; 6] = ["array", "boolean", "integer", "number", "object", "string"];
const UNSUPPORTED: &str = "$ref id additionalItems patternProperties definitions dependencies";
const NOT_AT_ROOT_WITH_STATUS: &str = "allOf anyOf oneOf not default enum minProperties maxProperties nullable \
    additionalProperties x-kubernetes-embedded-resource x-kubernetes-int-or-string x-kubernetes-map-type";
const NOT_NESTED: [&str; 13] = [
    "type",
    "title",
    "description",
    "default",
    "nullable",
    ADDITIONAL,
    PRESERVE,
    EMBEDDED,
    INT_OR_STRING,
    LIST_TYPE,
    LIST_KEYS,
    MAP_TYPE,
    RULES,
];

/// Validates the schema of one version. `status` is true if the version has the status subresource.
pub(crate) fn validate(root: &Value, path: &str, status: bool) -> Vec<Cause> {
    let root = Node { schema: Schema(root), path: path.to_owned() };
    let nodes = root.with_descendants();
    let mut causes = Vec::new();
    // As on a real server, each stage runs only if the one before it found nothing.
    let is_unsupported = |node: &Node<'_>| {
        node.has("$schema") || node.schema.0["items"].is_array() || UNSUPPORTED.split(' ').any(|it| node.has(it))
    };
    let supported = !nodes.iter().any(|node| is_unsupported(node) || node.all_nested().iter().any(is_unsupported));
    if supported {
        root.check_root(&mut causes);
        nodes.iter().for_each(|node| node.check_structure(node.path == path, &mut causes));
        if causes.is_empty() {
            nodes.iter().for_each(|node| node.check_default(&mut causes));
        }
    }
    if let Some(keyword) = NOT_AT_ROOT_WITH_STATUS.split(' ').find(|keyword| status && root.has(keyword)) {
        let why = "is not allowed at the root of the schema if the status subresource is enabled";
        causes.push(Cause::invalid(path.to_owned(), json!(keyword), why));
    }
    if root.has("nullable") {
        causes.push(root.forbidden("nullable", "nullable cannot be true at the root"));
    }
    for name in ["apiVersion", "kind", "metadata"] {
        for node in root.property(name).with_descendants().iter().filter(|node| node.has("default")) {
            causes.push(node.forbidden("default", &format!("must not be set in top-level {name}")));
        }
    }
    for node in &nodes {
        std::iter::once(node).chain(&node.all_nested()).for_each(|node| node.check_keywords(&mut causes));
        node.check_list(&mut causes);
    }
    if !supported && causes.is_empty() {
        causes.push(Cause::invalid(path.to_owned(), r#""""#, "OpenAPIV3Schema 'schema' is not supported"));
    }
    causes
}

/// The text of each CEL rule in a schema.
pub(crate) fn cel_rules(root: &Value) -> Vec<&str> {
    let nodes = Node { schema: Schema(root), path: String::new() }.with_descendants();
    nodes.iter().flat_map(|node| items(&node.schema.0[RULES])).map(|rule| text(&rule["rule"])).collect()
}

/// Each `pattern` in a schema.
pub(crate) fn patterns(root: &Value) -> Vec<&str> {
    let root = Node { schema: Schema(root), path: String::new() };
    let nodes = expand(vec![root], |node| [node.nested(), node.children()].concat());
    nodes.iter().filter_map(|node| node.schema.0["pattern"].as_str()).collect()
}

/// A schema and its path in the CRD.
#[derive(Clone)]
struct Node<'a> {
    schema: Schema<'a>,
    path: String,
}

impl<'a> Node<'a> {
    /// True if a keyword is set to something other than its default.
    fn has(&self, keyword: &str) -> bool {
        let value = &self.schema.0[keyword];
        match keyword {
            "default" | "additionalItems" | "not" | "minProperties" | "maxProperties" | ADDITIONAL => !value.is_null(),
            _ => !is_zero(value),
        }
    }

    fn at(&self, keyword: &str) -> String {
        format!("{}.{keyword}", self.path)
    }

    fn child(&self, keyword: &str) -> Node<'a> {
        Node { schema: Schema(&self.schema.0[keyword]), path: self.at(keyword) }
    }

    fn property(&self, name: &str) -> Node<'a> {
        Node { schema: Schema(&self.schema.0["properties"][name]), path: self.at(&format!("properties[{name}]")) }
    }

    fn property_names(&self) -> impl Iterator<Item = &'a str> + use<'a> {
        self.schema.0["properties"].as_object().into_iter().flatten().map(|(name, _)| name.as_str())
    }

    /// The schemas of fields, map values and items.
    fn children(&self) -> Vec<Node<'a>> {
        let others = [ADDITIONAL, "items"].into_iter().filter(|&keyword| self.schema.0[keyword].is_object());
        self.property_names().map(|name| self.property(name)).chain(others.map(|it| self.child(it))).collect()
    }

    fn with_descendants(&self) -> Vec<Node<'a>> {
        expand(vec![self.clone()], Node::children)
    }

    fn nested(&self) -> Vec<Node<'a>> {
        let lists = ["allOf", "anyOf", "oneOf"].into_iter().flat_map(|keyword| {
            let all = items(&self.schema.0[keyword]).iter().enumerate();
            all.map(move |(at, it)| Node { schema: Schema(it), path: self.at(&format!("{keyword}[{at}]")) })
        });
        lists.chain(self.has("not").then(|| self.child("not"))).collect()
    }

    /// The nested schemas and everything below them.
    fn all_nested(&self) -> Vec<Node<'a>> {
        expand(self.nested(), |node| [node.nested(), node.children()].concat())
    }

    fn forbidden(&self, keyword: &str, why: &str) -> Cause {
        Cause::forbidden(self.at(keyword), why)
    }

    /// "Required value" if the keyword is missing, and otherwise "Invalid value".
    fn wrong(&self, keyword: &str, why: &str) -> Cause {
        let path = self.at(keyword);
        let value = &self.schema.0[keyword];
        if value.is_null() { Cause::required(path, why) } else { Cause::invalid(path, value, why) }
    }

    fn check_root(&self, causes: &mut Vec<Cause>) {
        if self.has(ADDITIONAL) {
            causes.push(self.forbidden(ADDITIONAL, "must not be used at the root"));
        }
        if self.has("type") && self.schema.text("type") != "object" {
            causes.push(self.wrong("type", "must be object at the root"));
        }
        let metadata = self.property("metadata");
        let mut keywords = metadata.schema.0.as_object().into_iter().flatten().map(|(keyword, _)| keyword.as_str());
        let ignored = ["type", "default", "properties", "example", "externalDocs"];
        if keywords.any(|keyword| !ignored.contains(&keyword) && metadata.has(keyword))
            || metadata.property_names().any(|name| !matches!(name, "name" | "generateName"))
        {
            let why =
                "must not specify anything other than name and generateName, but metadata is implicitly specified";
            causes.push(Cause::forbidden(metadata.path, why));
        }
        self.nested().iter().for_each(|nested| nested.check_declared_in(self, causes));
    }

    /// Checks that each field that this nested schema restricts is also declared. A real server does so only for the
    /// schemas nested in the root.
    fn check_declared_in(&self, outer: &Node<'_>, causes: &mut Vec<Cause>) {
        if !outer.schema.0.is_object() {
            return causes
                .push(Cause::required(outer.path.clone(), &format!("because it is defined in {}", self.path)));
        }
        self.nested().iter().for_each(|nested| nested.check_declared_in(outer, causes));
        self.property_names().for_each(|name| self.property(name).check_declared_in(&outer.property(name), causes));
        if self.schema.0["items"].is_object() {
            self.child("items").check_declared_in(&outer.child("items"), causes);
        }
    }

    /// Checks this node against the rules for structural schemas, such as that it has a type.
    fn check_structure(&self, is_root: bool, causes: &mut Vec<Cause>) {
        let kind = self.schema.text("type");
        if kind == "array" && self.schema.0["items"].is_null() {
            causes.push(self.wrong("items", "must be specified"));
        }
        if self.has(EMBEDDED) && kind != "object" {
            causes.push(self.wrong("type", &format!("must be object if {EMBEDDED} is true")));
        } else if kind.is_empty() && !self.has(INT_OR_STRING) && !self.has(PRESERVE) {
            let place = if self.path.ends_with(".items") { "array items" } else { "object fields" };
            let place = if is_root { "at the root".to_owned() } else { format!("for specified {place}") };
            causes.push(Cause::required(self.at("type"), &format!("must not be empty {place}")));
        }
        for keyword in [PRESERVE, EMBEDDED].into_iter().filter(|it| self.has(INT_OR_STRING) && self.has(it)) {
            causes.push(self.wrong(keyword, &format!("must be false if {INT_OR_STRING} is true")));
        }
        if self.has(EMBEDDED) && self.has(ADDITIONAL) {
            causes.push(self.forbidden(ADDITIONAL, &format!("must not be used if {EMBEDDED} is set")));
        }
        if self.has(EMBEDDED) && !self.has(PRESERVE) && !self.has("properties") {
            let why = format!("must not be empty if {EMBEDDED} is true without {PRESERVE}");
            causes.push(Cause::required(self.at("properties"), &why));
        }
        for (name, kind) in [("apiVersion", "string"), ("kind", "string"), ("metadata", "object")] {
            let found = self.schema.field(name).text("type");
            if (is_root || self.has(EMBEDDED)) && self.schema.declares(name) && found != kind {
                causes.push(Cause::invalid(self.property(name).at("type"), json!(found), format!("must be {kind}")));
            }
        }
        self.check_pattern(causes);
        self.check_nested(causes);
    }

    fn check_nested(&self, causes: &mut Vec<Cause>) {
        // Only this spelling of "integer or string" may name types.
        let is_int_or_string = |at: &Value| at["anyOf"] == json!([{"type": "integer"}, {"type": "string"}]);
        for node in self.all_nested() {
            let below = &node.path[self.path.len()..];
            if (below.starts_with(".anyOf") && is_int_or_string(self.schema.0))
                || (below.starts_with(".allOf[0].anyOf") && is_int_or_string(&self.schema.0["allOf"][0]))
            {
                continue;
            }
            let set = NOT_NESTED.into_iter().filter(|keyword| node.has(keyword));
            causes.extend(set.map(|keyword| node.forbidden(keyword, "must be empty to be structural")));
            if node.schema.declares("metadata") {
                causes.push(node.forbidden("properties[metadata]", "must not be specified in a nested context"));
            }
            node.check_pattern(causes);
        }
    }

    /// Go accepts syntax that `regex_lite` does not, such as `\p{L}`, so only the errors that both report count.
    fn check_pattern(&self, causes: &mut Vec<Cause>) {
        const SHARED: [&str; 8] = [
            "look-around",
            "without closing ')'",
            "without matching '('",
            "has no closing bracket",
            "unclosed character class",
            "uncounted repetition operator",
            "invalid range",
            "min bigger than its max",
        ];
        let pattern = self.schema.0["pattern"].as_str();
        let Some(error) = pattern.and_then(|pattern| Regex::new(pattern).err()).map(|it| it.to_string()) else {
            return;
        };
        // `regex_lite` takes an octal escape for a backreference.
        let has_octal = || Regex::new(r"\\(0|[1-7][0-7])").is_ok_and(|it| it.is_match(self.schema.text("pattern")));
        if SHARED.iter().any(|part| error.contains(part)) || (error.contains("backreference") && !has_octal()) {
            causes.push(self.wrong("pattern", &format!("must be a valid regular expression, but isn't: {error}")));
        }
    }

    fn check_default(&self, causes: &mut Vec<Cause>) {
        // A real server does not check the defaults below a map.
        if !self.has("default") || self.path.contains(".additionalProperties") {
            return;
        }
        let default = &self.schema.0["default"];
        let mut unknown = Vec::new();
        prune(&mut default.clone(), self.schema, "", true, &mut unknown);
        if !unknown.is_empty() {
            causes.push(self.wrong("default", "must not have unknown fields"));
        }
        check(default, None, self.schema, &self.at("default"), causes);
    }

    /// Reports the keywords of this node that a CRD does not support, or whose value it does not allow.
    fn check_keywords(&self, causes: &mut Vec<Cause>) {
        let unsupported = UNSUPPORTED.split(' ').filter(|keyword| self.has(keyword));
        causes.extend(unsupported.map(|keyword| self.forbidden(keyword, &format!("{keyword} is not supported"))));
        for (keyword, allowed) in
            [("type", &TYPES[..]), (MAP_TYPE, &["atomic", "granular"]), (LIST_TYPE, &["atomic", "set", "map"])]
        {
            if self.has(keyword) && !allowed.contains(&self.schema.text(keyword)) {
                let allowed = format!("\"{}\"", allowed.join("\", \""));
                causes.push(Cause::unsupported(self.at(keyword), &self.schema.0[keyword], &allowed));
            }
        }
        let schema = self.schema.0;
        let kind = self.schema.text("type");
        let is_map_and_struct = self.has("properties") && self.has(ADDITIONAL) && schema[ADDITIONAL] != true;
        let forbidden = [
            (kind == "null", "type", "type cannot be set to null, use nullable as an alternative"),
            (schema["items"].is_array(), "items", "items must be a schema object and not an array"),
            (is_map_and_struct, ADDITIONAL, "additionalProperties and properties are mutual exclusive"),
            (
                self.has("uniqueItems"),
                "uniqueItems",
                "uniqueItems cannot be set to true since the runtime complexity becomes quadratic",
            ),
        ];
        causes.extend(forbidden.into_iter().filter(|it| it.0).map(|(_, keyword, why)| self.forbidden(keyword, why)));
        if schema[PRESERVE] == false {
            causes.push(self.wrong(PRESERVE, "must be true or undefined"));
        }
        for (keyword, needed) in [(MAP_TYPE, "object"), (LIST_TYPE, "array")] {
            if self.has(keyword) && kind != needed {
                causes.push(self.wrong("type", &format!("must be {needed} if {keyword} is specified")));
            }
        }
        for (at, _) in items(&schema[RULES]).iter().enumerate().filter(|(_, it)| text(&it["rule"]).trim().is_empty()) {
            causes.push(Cause::required(self.at(&format!("{RULES}[{at}].rule")), "rule is not specified"));
        }
    }

    /// Checks that the items of a set or keyed list have an identity.
    fn check_list(&self, causes: &mut Vec<Cause>) {
        let list_type = self.schema.text(LIST_TYPE);
        let item = self.child("items");
        if self.has(LIST_KEYS) && list_type != "map" {
            causes.push(self.wrong(LIST_TYPE, &format!("must be map if {LIST_KEYS} is non-empty")));
        }
        if self.schema.is_associative() && item.has("nullable") {
            causes.push(item.forbidden("nullable", &format!("cannot be nullable when {LIST_TYPE} is {list_type}")));
        }
        let not_atomic = |keyword| {
            let why = format!("must be atomic as item of a list with {LIST_TYPE}=set");
            Cause::invalid(item.at(keyword), &item.schema.0[keyword], why)
        };
        match (list_type, item.schema.text("type")) {
            ("set", "array") if item.schema.is_associative() => causes.push(not_atomic(LIST_TYPE)),
            ("set", "object") if item.schema.text(MAP_TYPE) != "atomic" => causes.push(not_atomic(MAP_TYPE)),
            ("map", "object") => self.check_keys(&item, causes),
            ("map", _) if item.schema.0.is_object() => {
                causes.push(item.wrong("type", &format!("must be object if parent array's {LIST_TYPE} is map")));
            }
            _ => {}
        }
        if list_type == "map" && !self.has(LIST_KEYS) {
            causes.push(Cause::required(self.at(LIST_KEYS), &format!("must not be empty if {LIST_TYPE} is map")));
        }
    }

    /// Checks that the keys of a map list are distinct, suitable properties of its `item`.
    fn check_keys(&self, item: &Node<'_>, causes: &mut Vec<Cause>) {
        let mut seen = BTreeSet::new();
        for name in self.schema.texts(LIST_KEYS) {
            if !seen.insert(name) {
                causes.push(self.wrong(LIST_KEYS, "must not contain duplicate entries"));
            }
            if !item.schema.declares(name) {
                causes.push(self.wrong(LIST_KEYS, "entries must all be names of item properties"));
                continue;
            }
            let key = item.property(name);
            let is_key = format!("this property is in {LIST_KEYS}");
            if matches!(key.schema.text("type"), "array" | "object") {
                causes.push(key.wrong("type", &format!("must be a scalar type if parent array's {LIST_TYPE} is map")));
            }
            if !key.has("default") && item.schema.texts("required").all(|required| required != name) {
                let why = format!("{is_key}, so it must have a default or be a required property");
                causes.push(key.wrong("default", &why));
            }
            if key.has("nullable") {
                causes.push(key.forbidden("nullable", &format!("{is_key}, so it cannot be nullable")));
            }
        }
    }
}

/// `nodes` and all that `next` reaches from them, breadth first.
fn expand<'a>(mut nodes: Vec<Node<'a>>, next: impl Fn(&Node<'a>) -> Vec<Node<'a>>) -> Vec<Node<'a>> {
    let mut at = 0;
    while let Some(more) = nodes.get(at).map(&next) {
        nodes.extend(more);
        at += 1;
    }
    nodes
}
