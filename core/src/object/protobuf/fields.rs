//! Compares the fields of a projection with those of its built-in kind.

use super::de::is_fully_known;
use super::omitted::is_often_unset;
use super::schema::{Kind, Message, Shape, Type};
use crate::object::projection::inspect::{Inspector, Reading, Step};
use alloc::string::String;
use alloc::vec::Vec;

/// What is wrong or slow in a projection. Paths are written as in `spec.containers[].name`.
#[derive(Debug, Default)]
pub struct FieldReport {
    /// The fields that the kind lacks.
    pub unknown: Vec<UnknownField>,
    /// The required fields that are often unset, and have no zero value.
    pub unset: Vec<String>,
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
    /// The known name that differs only in case and underscores, unless the type reads that name too.
    pub right_spelling: Option<&'static str>,
}

impl FieldReport {
    pub(super) fn new(kind: &'static Kind, inspector: Inspector) -> Self {
        let mut walk = Walk { inspector, path: Vec::new(), report: FieldReport::default() };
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
        let mut known = message.names();
        if message.has("metadata") {
            known.extend(["apiVersion", "kind"]);
        }
        let is_known = |name: &str| known.contains(&name);
        for name in names.iter().filter(|name| !is_known(name)) {
            let Walk { inspector, path, .. } = self;
            let works = |known| inspector.is_alias(path, name, known) || inspector.is_catch_all(path, name, known);
            if !names.iter().any(|other| is_known(other) && works(other)) {
                let right_spelling =
                    known.iter().copied().find(|known| letters(known).eq(letters(name)) && !names.contains(known));
                let prefix = self.prefix();
                self.report.unknown.push(UnknownField { prefix, name, known: known.clone(), right_spelling });
            }
        }
    }

    fn members(&mut self, message: &Message, required: &[&str]) {
        for field in message.0 {
            if required.contains(&field.name) && is_often_unset(field) {
                self.report.unset.push(self.prefix() + field.name);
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

/// A name without its case and underscores.
fn letters(name: &str) -> impl Iterator<Item = u8> {
    name.bytes().filter(|byte| *byte != b'_').map(|byte| byte.to_ascii_lowercase())
}
