//! [`Difference`]: what a check has found wrong with one object, and the helpers that compare fields.

use crate::state::Fields;

/// The most characters of a value that a finding quotes.
const QUOTED: usize = 200;

/// The annotation in which the library records a child's hash, and whether it is kept.
pub(super) const CHILD_MARKER: &str = "metadata.annotations.informer-child";

/// An object's id, and the path of one of its fields. The path is empty if the whole object is meant.
pub(super) type FieldRef = (String, String);

#[derive(Clone, PartialEq)]
pub(super) struct Difference {
    pub(super) field_ref: FieldRef,
    pub(super) how: String,
    /// The likely cause, if the difference shows it. Otherwise it follows from the run's fault.
    pub(super) cause: Option<String>,
    /// Timing alone can cause it, whatever the fault: a rollback, or a number in a status, which may be an elapsed time.
    pub(super) may_be_chance: bool,
}

impl Difference {
    pub(super) fn new(object_id: &str, how: impl Into<String>) -> Self {
        Difference { field_ref: (object_id.into(), String::new()), how: how.into(), cause: None, may_be_chance: false }
    }

    pub(super) fn in_field(field_ref: &FieldRef, how: &str) -> Self {
        Difference {
            field_ref: field_ref.clone(),
            how: format!("{} {how}", field_ref.1),
            cause: None,
            may_be_chance: false,
        }
    }

    pub(super) fn because(self, cause: impl Into<String>) -> Self {
        Difference { cause: Some(cause.into()), ..self }
    }
}

pub(super) fn is_secret(object_id: &str) -> bool {
    object_id.starts_with("secrets ")
}

/// True for the fields that describe an object and configure nothing. They may hold the time or the id of a reconcile.
pub(super) fn is_informational(path: &str) -> bool {
    path.starts_with("status.") || path.starts_with("metadata.annotations.")
}

pub(super) fn quote(value: Option<&String>) -> String {
    value.map_or("absent".into(), |value| format!("{value:.QUOTED$}"))
}

/// The values of a field in the objects that share an id.
pub(super) fn values<'a>(group: &'a [Fields], path: &str) -> Vec<Option<&'a String>> {
    let mut values: Vec<_> = group.iter().map(|fields| fields.get(path)).collect();
    values.sort_unstable();
    values
}

/// The paths whose values differ, each once.
pub(super) fn differing<'a>(a: &'a Fields, b: &'a Fields) -> impl Iterator<Item = &'a String> {
    let only_in_b = b.keys().filter(|&path| !a.contains_key(path));
    a.keys().filter(|&path| a.get(path) != b.get(path)).chain(only_in_b)
}
