//! Compares the fields of a projection with those of its built-in kind.

use super::de::is_fully_known;
use super::omitted::is_often_omitted;
use super::schema::{Kind, Message, Shape, Type};
use crate::object::projection::inspect::{Inspector, Reading, Step};
use alloc::string::String;
use alloc::vec::Vec;

/// What is wrong or slow in a projection. Paths are written as in `spec.containers[].name`.
#[derive(Debug, Default)]
pub struct FieldReport {
    /// The fields that the kind lacks.
    pub unknown: Vec<UnknownField>,
    /// The required fields that the server omits when they are empty.
    pub omitted: Vec<String>,
    /// The first object that is read without naming its members. The path is empty for the whole object.
    pub unnamed: Option<String>,
}

/// A field that a type reads, and that the tables lack.
#[derive(Debug)]
pub struct UnknownField {
    /// The path before the name, as in `spec.containers[].`.
    pub prefix: String,
    /// The JSON name that the type reads.
    pub name: &'static str,
    /// The names that the tables have in that place.
    pub known: Vec<&'static str>,
}

impl FieldReport {
    pub(super) fn new(kind: &'static Kind, inspector: Inspector) -> Self {
        let mut walk = Walk { kind, inspector, path: Vec::new(), report: FieldReport::default() };
        walk.object(kind.message);
        walk.report
    }

    /// True if the tables have everything that the projection reads.
    pub(super) fn allows_protobuf(&self) -> bool {
        self.unknown.is_empty() && self.unnamed.is_none()
    }
}

/// Visits each message that the projection reads.
struct Walk {
    kind: &'static Kind,
    inspector: Inspector,
    path: Vec<Step>,
    report: FieldReport,
}

impl Walk {
    fn object(&mut self, message: &Message) {
        match self.inspector.reading(&self.path) {
            Reading::Skipped => return,
            Reading::Named(names) => self.check_names(message, names),
            Reading::Unnamed if is_fully_known(message) => {}
            Reading::Unnamed | Reading::Raw => {
                let path = self.prefix().trim_end_matches('.').into();
                self.report.unnamed.get_or_insert(path);
            }
        }
        let required = self.inspector.required(&self.path);
        self.members(message, &required);
    }

    fn check_names(&mut self, message: &Message, names: &[&'static str]) {
        let is_known =
            |name: &str| message.has(name) || matches!(name, "apiVersion" | "kind") && message.has("metadata");
        for name in names.iter().filter(|name| !is_known(name)) {
            let Walk { inspector, path, .. } = self;
            let works = |known| inspector.is_alias(path, name, known) || inspector.is_catch_all(path, name, known);
            if !names.iter().any(|other| is_known(other) && works(other)) {
                self.report.unknown.push(UnknownField { prefix: self.prefix(), name, known: message.names() });
            }
        }
    }

    fn members(&mut self, message: &Message, required: &[&str]) {
        for field in message.0 {
            if required.contains(&field.name) {
                let path = self.prefix() + field.name;
                if is_often_omitted(self.kind, &path, field) {
                    self.report.omitted.push(path);
                }
            }
            let Type::Struct(inner) = field.element else { continue };
            let depth = self.path.len();
            match field.shape {
                Shape::Inline => {
                    self.members(inner, required);
                    continue;
                }
                Shape::One => self.path.push(Step::Member(field.name)),
                Shape::List => self.path.extend([Step::Member(field.name), Step::Element]),
                Shape::Map => self.path.extend([Step::Member(field.name), Step::Entry]),
            }
            self.object(inner);
            self.path.truncate(depth);
        }
    }

    fn prefix(&self) -> String {
        let mut prefix = String::new();
        for step in &self.path {
            match step {
                Step::Member(name) => prefix.extend([name, "."]),
                Step::Element | Step::Entry => prefix.insert_str(prefix.len() - 1, "[]"),
            }
        }
        prefix
    }
}
