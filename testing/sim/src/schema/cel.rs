//! Checks a custom resource against the CEL rules of its schema.
//!
//! Only a rule that evaluates to false rejects an object. Any error may be a gap in the interpreter, and becomes a warning.
//!
//! kube-cel's own `Validator` would reject updates that a server accepts: it pairs the items of a list by position, and
//! checks values that have not changed.

mod interpreter;
mod values;

use super::structural::RULES;
use super::{Schema, items, join, text};
use crate::status::Cause;
use interpreter::{Bindings, compile, evaluate, on_large_stack};
use kube_cel::cel::objects::OptionalValue;
use kube_cel::cel::{Program, Value as Cel};
use serde_json::Value;
use std::collections::BTreeSet;
use std::sync::Arc;
use values::{Order, convert};

#[derive(Default)]
pub(crate) struct Verdict {
    pub(crate) causes: Vec<Cause>,
    /// A warning for each rule that could not be evaluated.
    pub(crate) unchecked: BTreeSet<String>,
}

/// The rules that [`check`] skips, because they cannot be parsed.
pub(crate) fn unparsed(mut rules: BTreeSet<&str>) -> BTreeSet<&str> {
    on_large_stack(|| rules.retain(|rule| compile(rule).is_none()));
    rules
}

pub(crate) fn check(new: &Value, old: Option<&Value>, schema: Schema<'_>) -> Verdict {
    let new = values::visible(new, schema);
    let old = old.map(|old| values::visible(old, schema));
    let is_unchanged = old.as_ref() == Some(&new);
    let root = Node { value: &new, old: old.as_ref(), is_unchanged, schema, path: String::new() };
    let mut verdict = Verdict::default();
    on_large_stack(|| root.check(&mut verdict));
    verdict
}

/// One value of the object.
struct Node<'a> {
    value: &'a Value,
    /// The stored value. An item of a list has one only if the list has keys.
    old: Option<&'a Value>,
    /// This value, or one that contains it, equals the stored one. Then only transition rules apply.
    is_unchanged: bool,
    schema: Schema<'a>,
    path: String,
}

impl<'a> Node<'a> {
    fn check(&self, verdict: &mut Verdict) {
        if self.value.is_null() || !self.schema.0.is_object() {
            return;
        }
        for rule in items(&self.schema.0[RULES]) {
            let source = text(&rule["rule"]);
            match compile(source).map(|program| self.passes(rule, &program)) {
                None | Some(Ok(true)) => {}
                Some(Ok(false)) => verdict.causes.push(self.cause(rule)),
                Some(Err(why)) => {
                    let warning =
                        format!("cannot evaluate the CEL rule `{source:.200}`: {why}; test it on a real API server");
                    verdict.unchecked.insert(warning);
                }
            }
        }
        for (name, value) in self.value.as_object().into_iter().flatten() {
            let path =
                if self.schema.declares(name) { join(&self.path, name) } else { format!("{}[{name}]", self.path) };
            self.child(value, self.old.map(|old| &old[name]), self.schema.field(name), path).check(verdict);
        }
        let stored = self.schema.items_by_key(self.old);
        for (at, item) in items(self.value).iter().enumerate() {
            let old = stored.get(&self.schema.item_key(item)).copied();
            self.child(item, old, self.schema.items(), format!("{}[{at}]", self.path)).check(verdict);
        }
    }

    fn child(&self, value: &'a Value, old: Option<&'a Value>, schema: Schema<'a>, path: String) -> Node<'a> {
        let old = old.filter(|old| !old.is_null());
        Node { value, old, is_unchanged: self.is_unchanged || old == Some(value), schema, path }
    }

    fn passes(&self, rule: &Value, program: &Program) -> Result<bool, String> {
        let holds = |order| {
            let Cel::Bool(holds) = evaluate(program, self.bindings(rule, order))? else {
                return Err("its result is not a boolean".to_owned());
            };
            Ok(holds)
        };
        if !program.references().has_variable("oldSelf") {
            return Ok(self.is_unchanged || holds(Order::AsSent)?);
        }
        if self.old.is_none() && rule["optionalOldSelf"] != true {
            return Ok(true);
        }
        // On a server, sets and keyed lists are equal in any order.
        Ok(holds(Order::AsSent)? || holds(Order::ByKey)?)
    }

    fn bindings(&self, rule: &Value, order: Order) -> Bindings {
        let mut old = self.old.map(|old| convert(old, self.schema, order));
        if rule["optionalOldSelf"] == true {
            old = Some(Cel::Opaque(Arc::new(old.map_or_else(OptionalValue::none, OptionalValue::of))));
        }
        Bindings { new: convert(self.value, self.schema, order), old }
    }

    fn cause(&self, rule: &Value) -> Cause {
        let expression = rule["messageExpression"].as_str().and_then(compile);
        let computed = expression.and_then(|program| evaluate(&program, self.bindings(rule, Order::AsSent)).ok());
        let message = match (computed, text(&rule["message"]).trim()) {
            (Some(Cel::String(message)), _) if !message.trim().is_empty() => message.to_string(),
            (_, "") => format!("failed rule: {}", text(&rule["rule"]).trim()),
            (_, message) => message.to_owned(),
        };
        let path = format!("{}{}", self.path, text(&rule["fieldPath"]));
        let path = if path.is_empty() { "<nil>" } else { path.trim_start_matches('.') }.to_owned();
        match text(&rule["reason"]) {
            "FieldValueForbidden" => Cause::forbidden(path, message),
            "FieldValueRequired" => Cause::required(path, &message),
            "FieldValueDuplicate" => Cause::duplicate(path, self.value),
            _ if self.value.is_object() || self.value.is_array() => {
                Cause::new("FieldValueInvalid", path, format!("Invalid value: {message}"))
            }
            _ => Cause::invalid(path, self.value, message),
        }
    }
}
