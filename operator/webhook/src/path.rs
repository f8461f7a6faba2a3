//! [`Path`]: the place of a field in an object.

use serde_json::{Map, Value};
use std::fmt;

/// A place such as `spec.ports[].name`. It stands for that field in every item of a list.
#[derive(Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Path(Vec<Step>);

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Step {
    Member(String),
    Items,
}

/// Changes the named member of an object, which may lack it.
pub(crate) type MemberEdit = fn(&mut Map<String, Value>, &str);

impl Path {
    pub(crate) fn member(&self, name: &str) -> Path {
        self.with(Step::Member(name.into()))
    }

    pub(crate) fn items(&self) -> Path {
        self.with(Step::Items)
    }

    /// The paths that lead to this one, from the outermost member to this path itself.
    pub(crate) fn prefixes(&self) -> impl Iterator<Item = Path> {
        (1..=self.0.len()).map(|length| Path(self.0[..length].to_vec()))
    }

    /// Calls `edit` for each parent of this field in `object`.
    pub(crate) fn edit(&self, object: &mut Value, edit: MemberEdit) {
        let [parents @ .., Step::Member(name)] = &self.0[..] else { return };
        visit_below(object, parents, &|parent| {
            if let Some(members) = parent.as_object_mut() {
                edit(members, name);
            }
        });
    }

    /// Calls `visit` for each value that `object` has at this path.
    pub(crate) fn visit(&self, object: &mut Value, visit: &dyn Fn(&mut Value)) {
        visit_below(object, &self.0, visit);
    }

    fn with(&self, step: Step) -> Path {
        Path(self.0.iter().cloned().chain([step]).collect())
    }
}

fn visit_below(value: &mut Value, steps: &[Step], visit: &dyn Fn(&mut Value)) {
    match steps {
        [] => visit(value),
        [Step::Member(name), rest @ ..] => {
            if let Some(member) = value.get_mut(name) {
                visit_below(member, rest, visit);
            }
        }
        [Step::Items, rest @ ..] => {
            for item in value.as_array_mut().into_iter().flatten() {
                visit_below(item, rest, visit);
            }
        }
    }
}

impl fmt::Display for Path {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (at, step) in self.0.iter().enumerate() {
            match step {
                // The name comes from a request, and could have a line break.
                Step::Member(name) => write!(f, "{}{}", if at == 0 { "" } else { "." }, name.escape_debug())?,
                Step::Items => f.write_str("[]")?,
            }
        }
        Ok(())
    }
}
