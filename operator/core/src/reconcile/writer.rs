//! [`Writer`]: what a controller writes for its parents, and whether two controllers would undo each other's work.
//!
//! Two controllers that can see the same parent conflict in these cases:
//!
//! | They share | Harm | Unless |
//! |---|---|---|
//! | The field manager and a kind of children | Each prunes the other's children and shared fields. | Each has its own informer, with a `filter`. |
//! | The type of `Ready` | The last write wins. | Each has `only` or a `filter`. |
//! | A finalizer | The first cleanup lets the parent go. | Each has a `filter`. |
//!
//! Functions cannot be compared, so the exceptions assume that they divide the parents. `only` is no exception for a
//! finalizer, because a controller runs its cleanup for each other parent that has its finalizer.

use super::children::is_same_resource;
use super::rules::Rules;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use informer_core::__private::registry::Scope;
use informer_core::object::Resource;
use informer_core::selector::{FieldSelector, LabelSelector, LabelTest};

const RENAME: &str = "give one of them its own Controller::field_manager and Reconciler::condition_type, preferably \
                      one without children. If the renamed one has children, apply them with Child::adopt for one release";

/// One controller with a `Reconciler`.
pub struct Writer<'a> {
    /// The name in logs.
    pub name: &'a str,
    /// The field manager.
    pub manager: &'a str,
    /// Its conditions and finalizers.
    pub rules: &'a Rules,
    /// The resource and selectors of the parents.
    pub parents: &'a Scope,
    /// The namespaces of the parents, where an empty name means all. There are none if the parents have another source
    /// than the API server.
    pub namespaces: Vec<String>,
    /// The address of the informer of the parents, which identifies it.
    pub informer: *const (),
    /// That informer has a `filter`.
    pub is_filtered: bool,
    /// The kinds of its children.
    pub children: Vec<&'a Resource>,
}

impl Writer<'_> {
    /// False if the resources, namespaces or selectors show that no object is a parent of both.
    pub fn may_share_parents(&self, other: &Writer<'_>) -> bool {
        let overlaps = |ours: &String| other.namespaces.iter().any(|it| it.is_empty() || ours.is_empty() || it == ours);
        is_same_resource(&self.parents.resource, &other.parents.resource)
            && self.namespaces.iter().any(overlaps)
            && !excludes(self.parents, other.parents)
            && !excludes(other.parents, self.parents)
    }

    /// What both would do to a parent that they share, and the cure. `None` if they can work side by side.
    pub fn conflict(&self, other: &Writer<'_>) -> Option<String> {
        let harm = self.common_children(other).or_else(|| self.common_finalizer(other));
        let harm = harm.or_else(|| self.common_condition(other))?;
        Some(format!("the controllers {} and {} both reconcile {}, {harm}", self.name, other.name, self.rules.parents))
    }

    fn common_children(&self, other: &Writer<'_>) -> Option<String> {
        let kind = self.children.iter().find(|ours| other.children.iter().any(|it| is_same_resource(it, ours)))?;
        let manager = self.manager;
        let may_divide = self.is_filtered && other.is_filtered && self.informer != other.informer;
        (manager == other.manager && !may_divide).then(|| {
            format!(
                "and manage {kind} as the field manager {manager:?}, so each would prune the other's children; {RENAME}"
            )
        })
    }

    fn common_condition(&self, other: &Writer<'_>) -> Option<String> {
        let condition = self.rules.ready_type();
        let is_common =
            self.rules.writes_ready() && other.rules.writes_ready() && condition == other.rules.ready_type();
        let may_divide = self.chooses_parents() && other.chooses_parents();
        (is_common && !may_divide).then(|| {
            format!(
                "so each would overwrite the other's condition {condition}; call Reconciler::condition_type or \
                 Reconciler::without_status on one of them"
            )
        })
    }

    fn common_finalizer(&self, other: &Writer<'_>) -> Option<String> {
        let name = self.finalizer_removed_by(other).or_else(|| other.finalizer_removed_by(self))?;
        (!(self.is_filtered && other.is_filtered)).then(|| {
            format!(
                "and remove the finalizer {name}, so one cleanup would be skipped; rename the finalizer of one of them, \
                 and leave the old name to the other"
            )
        })
    }

    fn finalizer_removed_by(&self, other: &Writer<'_>) -> Option<&String> {
        self.rules.policy.finalizer.as_ref().filter(|ours| other.rules.policy.finalizers().any(|it| it == *ours))
    }

    fn chooses_parents(&self) -> bool {
        self.is_filtered || self.rules.policy.has_only
    }
}

/// True if `ours` allows only some values of a label or a field, and `theirs` rejects each of them, as with `class=a`
/// and `class=b`.
fn excludes(ours: &Scope, theirs: &Scope) -> bool {
    let labels = |scope: &Scope| scope.label_selector.as_deref()?.parse::<LabelSelector>().ok();
    let fields = |scope: &Scope| scope.field_selector.as_deref()?.parse::<FieldSelector>().ok();
    labels(ours).zip(labels(theirs)).is_some_and(|(ours, theirs)| excludes_by_label(&ours, &theirs))
        || fields(ours).zip(fields(theirs)).is_some_and(|(ours, theirs)| excludes_by_field(&ours, &theirs))
}

fn excludes_by_label(ours: &LabelSelector, theirs: &LabelSelector) -> bool {
    ours.requirements().any(|requirement| {
        let is_rejected =
            |value: Option<&str>| theirs.requirements().any(|it| it.key() == requirement.key() && !it.matches(value));
        match requirement.test() {
            LabelTest::Equals(value) => is_rejected(Some(value)),
            LabelTest::In(values) => values.iter().all(|value| is_rejected(Some(value))),
            LabelTest::Absent => is_rejected(None),
            LabelTest::NotEquals(_) | LabelTest::NotIn(_) | LabelTest::Exists => false,
            LabelTest::Greater(_) | LabelTest::Less(_) => false,
            _ => false,
        }
    })
}

fn excludes_by_field(ours: &FieldSelector, theirs: &FieldSelector) -> bool {
    theirs
        .requirements()
        .any(|it| ours.value_of(it.field()).is_some_and(|value| (value == it.value()) != it.is_equality()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn selectors_exclude_each_other_only_if_no_object_can_match_both() {
        for (ours, theirs, expected) in [
            ("class=a", "class=b", true),
            ("class=a", "class!=a", true),
            ("class in (a,b)", "class notin (a,b)", true),
            ("!class", "class", true),
            ("class in (a,b)", "class=b", false),
            ("class=a", "tier=b", false),
            ("!class", "class!=a", false),
        ] {
            assert_eq!(
                excludes_by_label(&ours.parse().unwrap(), &theirs.parse().unwrap()),
                expected,
                "{ours} {theirs}"
            );
        }
        for (theirs, expected) in [("type=b", true), ("type!=a", true), ("type=a", false), ("type!=b", false)] {
            assert_eq!(excludes_by_field(&"type=a".parse().unwrap(), &theirs.parse().unwrap()), expected, "{theirs}");
        }
    }
}
