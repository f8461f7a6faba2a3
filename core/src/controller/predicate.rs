//! [`Predicate`]: filters the notifications that trigger a reconcile.
//!
//! A predicate about changes has no opinion on additions and deletions. If that counted as a yes, its negation would
//! drop every deletion. So a predicate casts a [`Vote`] and may abstain. Combinations use three-valued logic, in which
//! a negated abstention is still an abstention, and a notification passes unless the result is `Drop`.
//!
//! ```
//! use informer_core::controller::{Predicate, generation_changed, when};
//! use informer_core::listener::{Cause, Notification};
//! use informer_core::object::{Key, Obj, LossyObjectMeta, Uid, Version};
//! # use informer_core::object::{Object, Resource};
//! # #[derive(serde::Deserialize)]
//! # struct Widget { metadata: LossyObjectMeta }
//! # impl Object for Widget {
//! #     type Meta = LossyObjectMeta;
//! #     fn resource() -> Resource { Resource::namespaced("example.com", "v1", "widgets", "Widget") }
//! #     fn metadata(&self) -> &LossyObjectMeta { &self.metadata }
//! # }
//! let widget = |namespace: &str, generation| {
//!     let metadata = LossyObjectMeta { generation: Some(generation), ..LossyObjectMeta::default() };
//!     Obj::new(Key::new(namespace, "a"), Uid::new("u"), Version::new("7"), Widget { metadata })
//! };
//! let update = |namespace, from, to| Notification::Updated {
//!     old: widget(namespace, from),
//!     new: widget(namespace, to),
//!     cause: Cause::Watch,
//! };
//!
//! let ours = generation_changed().and(|event: &Notification<Widget>| event.key().namespace() != "kube-system");
//! assert!(ours.passes(&update("web", 1, 2)));
//! assert!(!ours.passes(&update("web", 2, 2)));
//! assert!(!ours.passes(&update("kube-system", 1, 2)));
//!
//! let status_only = generation_changed().not();
//! assert!(status_only.passes(&update("web", 2, 2)));
//! let added = Notification::Added { object: widget("web", 1), initial: false, cause: Cause::Watch };
//! assert!(generation_changed().passes(&added) && status_only.passes(&added));
//! ```

use crate::listener::{Cause, Notification};
use crate::object::{LossyObjectMeta, Meta, Object};
use crate::selector::LabelSelector;

/// A predicate's decision on one notification.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Vote {
    /// The notification triggers a reconcile.
    Pass,
    /// The notification is ignored.
    Drop,
    /// The predicate does not apply to this notification, which passes.
    Abstain,
}

impl Vote {
    const fn of(passes: bool) -> Vote {
        if passes { Vote::Pass } else { Vote::Drop }
    }

    fn and(self, other: impl Fn() -> Vote) -> Vote {
        match self {
            Vote::Drop => Vote::Drop,
            Vote::Pass => other(),
            Vote::Abstain if other() == Vote::Drop => Vote::Drop,
            Vote::Abstain => Vote::Abstain,
        }
    }

    fn or(self, other: impl Fn() -> Vote) -> Vote {
        match self {
            Vote::Pass => Vote::Pass,
            Vote::Drop => other(),
            Vote::Abstain if other() == Vote::Pass => Vote::Pass,
            Vote::Abstain => Vote::Abstain,
        }
    }

    fn negated(self) -> Vote {
        match self {
            Vote::Pass => Vote::Drop,
            Vote::Drop => Vote::Pass,
            Vote::Abstain => Vote::Abstain,
        }
    }
}

/// Decides which notifications trigger a reconcile. It should be a pure function of the notification.
///
/// A closure is a predicate; wrap it in [`when`] to combine it with others.
pub trait Predicate<T>: Send + Sync + 'static {
    /// Whether the notification should trigger a reconcile.
    fn passes(&self, event: &Notification<T>) -> bool;

    /// Like [`passes`](Self::passes), but may abstain. Combinators call this.
    fn vote(&self, event: &Notification<T>) -> Vote {
        Vote::of(self.passes(event))
    }

    /// The vote on an object that could not be decoded. It must not block.
    #[doc(hidden)]
    fn vote_on_metadata(&self, _metadata: &LossyObjectMeta) -> Vote {
        Vote::Abstain
    }

    /// True for the built-in predicates about changes. They abstain from every addition and deletion, and never block.
    #[doc(hidden)]
    fn only_filters_updates(&self) -> bool {
        false
    }
}

impl<T, F> Predicate<T> for F
where
    F: Fn(&Notification<T>) -> bool + Send + Sync + 'static,
{
    fn passes(&self, event: &Notification<T>) -> bool {
        self(event)
    }
}

/// A predicate that can be combined with others.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct When<P>(P);

impl<P> When<P> {
    /// Passes what both pass.
    pub fn and<Q>(self, other: Q) -> When<And<P, Q>> {
        When(And(self.0, other))
    }

    /// Passes what at least one passes.
    pub fn or<Q>(self, other: Q) -> When<Or<P, Q>> {
        When(Or(self.0, other))
    }

    /// Passes what this one drops and the reverse. What it abstains from passes either way.
    #[allow(clippy::should_implement_trait)] // `!generation_changed()` would be easy to overlook
    pub fn not(self) -> When<Not<P>> {
        When(Not(self.0))
    }
}

impl<T, P: Predicate<T>> Predicate<T> for When<P> {
    fn only_filters_updates(&self) -> bool {
        self.0.only_filters_updates()
    }

    fn passes(&self, event: &Notification<T>) -> bool {
        self.0.passes(event)
    }

    fn vote(&self, event: &Notification<T>) -> Vote {
        self.0.vote(event)
    }

    fn vote_on_metadata(&self, metadata: &LossyObjectMeta) -> Vote {
        self.0.vote_on_metadata(metadata)
    }
}

/// Wraps a predicate so that it can be combined. Negating a closure negates its result for every notification,
/// including deletions.
pub fn when<P>(predicate: P) -> When<P> {
    When(predicate)
}

/// Everything passes.
pub fn any() -> When<Any> {
    When(Any)
}

/// Passes updates that change `metadata.generation`, which the server raises when the spec changes. It keeps a
/// controller from triggering itself with status writes. Resyncs are dropped.
///
/// These events always pass:
///
/// - additions, deletions and recreations (a new uid);
/// - a deletion request, which does not raise the generation of every kind;
/// - updates of kinds that have no generation, such as ConfigMaps;
/// - new content under the same resource version, for example after a default was added to the CRD.
#[doc(alias = "GenerationChangedPredicate")]
pub fn generation_changed() -> When<GenerationChanged> {
    When(GenerationChanged)
}

/// Drops resyncs, and passes additions, deletions and real updates.
#[doc(alias = "ResourceVersionChangedPredicate")]
pub fn resource_version_changed() -> When<ResourceVersionChanged> {
    When(ResourceVersionChanged)
}

/// Passes updates that change the labels. Additions, deletions, recreations and deletion requests always pass.
#[doc(alias = "LabelChangedPredicate")]
pub fn labels_changed() -> When<MetadataChanged> {
    When(MetadataChanged(Field::Labels))
}

/// Passes updates that change the annotations. Additions, deletions, recreations and deletion requests always pass.
#[doc(alias = "AnnotationChangedPredicate")]
pub fn annotations_changed() -> When<MetadataChanged> {
    When(MetadataChanged(Field::Annotations))
}

/// Passes updates that change the finalizers. Additions, deletions, recreations and deletion requests always pass.
pub fn finalizers_changed() -> When<MetadataChanged> {
    When(MetadataChanged(Field::Finalizers))
}

/// Passes events whose old or new object matches `selector`, so an object is also reconciled when it enters or leaves the
/// selection. Those two changes pass its negation too.
///
/// A label change does not raise the generation. To combine the two, write
/// `labels_match(selector).and(generation_changed().or(labels_changed()))`.
#[doc(alias = "LabelSelectorPredicate")]
pub fn labels_match(selector: LabelSelector) -> When<LabelsMatch> {
    When(LabelsMatch(selector))
}

/// See [`labels_changed`], [`annotations_changed`] and [`finalizers_changed`].
#[derive(Clone, Copy, Debug)]
pub struct MetadataChanged(Field);

/// The part of the metadata that a predicate compares.
#[derive(Clone, Copy, Debug)]
enum Field {
    Labels,
    Annotations,
    Finalizers,
}

/// See [`labels_match`].
#[derive(Clone, Debug)]
pub struct LabelsMatch(LabelSelector);

/// See [`any`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Any;

/// See [`generation_changed`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct GenerationChanged;

/// See [`resource_version_changed`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ResourceVersionChanged;

/// See [`When::and`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct And<P, Q>(P, Q);

/// See [`When::or`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Or<P, Q>(P, Q);

/// See [`When::not`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Not<P>(P);

impl<T> Predicate<T> for Any {
    fn passes(&self, _: &Notification<T>) -> bool {
        true
    }
}

impl<T: Object> Predicate<T> for GenerationChanged {
    fn only_filters_updates(&self) -> bool {
        true
    }

    fn passes(&self, event: &Notification<T>) -> bool {
        self.vote(event) != Vote::Drop
    }

    fn vote(&self, event: &Notification<T>) -> Vote {
        if changed_without_write(event) {
            return Vote::Abstain;
        }
        compare(event, |before, after| match (before.generation(), after.generation()) {
            (Some(before), Some(after)) => Vote::of(before != after),
            (None, _) | (_, None) => Vote::Abstain,
        })
    }
}

/// True if a relist found new content under the same resource version, for example after a default was added to a CRD.
fn changed_without_write<T>(event: &Notification<T>) -> bool {
    matches!(event, Notification::Updated { old, new, cause: Cause::Relist } if old.version() == new.version())
}

/// Votes on the metadata of an ordinary update. Abstains from events that no controller may miss.
fn compare<T: Object>(event: &Notification<T>, vote: impl FnOnce(&T::Meta, &T::Meta) -> Vote) -> Vote {
    let Notification::Updated { old, new, cause } = event else { return Vote::Abstain };
    if *cause == Cause::Resync {
        return Vote::Drop;
    }
    let before = old.metadata();
    let after = new.metadata();
    if old.uid() != new.uid() || (after.is_terminating() && !before.is_terminating()) {
        return Vote::Abstain;
    }
    vote(before, after)
}

impl<T: Object> Predicate<T> for MetadataChanged {
    fn only_filters_updates(&self) -> bool {
        true
    }

    fn passes(&self, event: &Notification<T>) -> bool {
        self.vote(event) != Vote::Drop
    }

    fn vote(&self, event: &Notification<T>) -> Vote {
        compare(event, |before, after| {
            Vote::of(match self.0 {
                Field::Labels => before.labels().ne(after.labels()),
                Field::Annotations => before.annotations().ne(after.annotations()),
                Field::Finalizers => before.finalizers().ne(after.finalizers()),
            })
        })
    }
}

impl<T: Object> Predicate<T> for LabelsMatch {
    fn passes(&self, event: &Notification<T>) -> bool {
        self.vote(event) != Vote::Drop
    }

    fn vote(&self, event: &Notification<T>) -> Vote {
        let matches = self.0.matches(event.object().metadata());
        // Entering or leaving a selection is also leaving or entering its negation.
        let crosses = event.old().is_some_and(|old| self.0.matches(old.metadata()) != matches);
        if crosses { Vote::Abstain } else { Vote::of(matches) }
    }

    fn vote_on_metadata(&self, metadata: &LossyObjectMeta) -> Vote {
        Vote::of(self.0.matches(metadata))
    }
}

impl<T: Send + Sync + 'static> Predicate<T> for ResourceVersionChanged {
    fn only_filters_updates(&self) -> bool {
        true
    }

    fn passes(&self, event: &Notification<T>) -> bool {
        self.vote(event) != Vote::Drop
    }

    fn vote(&self, event: &Notification<T>) -> Vote {
        match event {
            Notification::Updated { old, new, .. } if old.uid() == new.uid() && !changed_without_write(event) => {
                Vote::of(old.version() != new.version())
            }
            Notification::Updated { .. } | Notification::Added { .. } | Notification::Deleted { .. } => Vote::Abstain,
        }
    }
}

impl<T, P: Predicate<T>, Q: Predicate<T>> Predicate<T> for And<P, Q> {
    fn only_filters_updates(&self) -> bool {
        self.0.only_filters_updates() && self.1.only_filters_updates()
    }

    fn passes(&self, event: &Notification<T>) -> bool {
        self.vote(event) != Vote::Drop
    }

    fn vote(&self, event: &Notification<T>) -> Vote {
        self.0.vote(event).and(|| self.1.vote(event))
    }

    fn vote_on_metadata(&self, metadata: &LossyObjectMeta) -> Vote {
        self.0.vote_on_metadata(metadata).and(|| self.1.vote_on_metadata(metadata))
    }
}

impl<T, P: Predicate<T>, Q: Predicate<T>> Predicate<T> for Or<P, Q> {
    fn only_filters_updates(&self) -> bool {
        self.0.only_filters_updates() && self.1.only_filters_updates()
    }

    fn passes(&self, event: &Notification<T>) -> bool {
        self.vote(event) != Vote::Drop
    }

    fn vote(&self, event: &Notification<T>) -> Vote {
        self.0.vote(event).or(|| self.1.vote(event))
    }

    fn vote_on_metadata(&self, metadata: &LossyObjectMeta) -> Vote {
        self.0.vote_on_metadata(metadata).or(|| self.1.vote_on_metadata(metadata))
    }
}

impl<T, P: Predicate<T>> Predicate<T> for Not<P> {
    fn only_filters_updates(&self) -> bool {
        self.0.only_filters_updates()
    }

    fn passes(&self, event: &Notification<T>) -> bool {
        self.vote(event) != Vote::Drop
    }

    fn vote(&self, event: &Notification<T>) -> Vote {
        self.0.vote(event).negated()
    }

    fn vote_on_metadata(&self, metadata: &LossyObjectMeta) -> Vote {
        self.0.vote_on_metadata(metadata).negated()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::object::{DynamicObject, Key, Obj, Resource, Uid, Version};

    type Event = Notification<DynamicObject>;

    fn object(uid: &str, version: &str, metadata: &str) -> Obj<DynamicObject> {
        let json = std::format!(r#"{{"metadata": {{{metadata}}}}}"#);
        let resource = Resource::namespaced("example.com", "v1", "widgets", "Widget");
        let value = DynamicObject::decode(json.as_bytes(), &resource).unwrap();
        Obj::new(Key::new("ns", "a"), Uid::new(uid), Version::new(version), value)
    }

    fn update(old: &str, new: &str) -> Event {
        Notification::Updated { old: object("u", "1", old), new: object("u", "2", new), cause: Cause::Watch }
    }

    fn resync(metadata: &str) -> Event {
        let old = object("u", "1", metadata);
        Notification::Updated { old: old.clone(), new: old, cause: Cause::Resync }
    }

    fn recreated() -> Event {
        let generation = r#""generation": 1"#;
        Notification::Updated {
            old: object("u", "1", generation),
            new: object("v", "9", generation),
            cause: Cause::Relist,
        }
    }

    fn added() -> Event {
        Notification::Added { object: object("u", "1", ""), initial: true, cause: Cause::List }
    }

    fn deleted() -> Event {
        let old = object("u", "1", "");
        Notification::Deleted { object: old.clone(), old, cause: Cause::Relist, final_state_known: false }
    }

    const ONE: &str = r#""generation": 1"#;
    const TWO: &str = r#""generation": 2"#;
    const ENDING: &str = r#""generation": 1, "deletionTimestamp": "2026-01-01T00:00:00Z""#;

    #[test]
    fn b163_the_generation_predicate_lets_deletions_through() {
        let predicate = generation_changed();
        for (event, passes) in [
            (update(ONE, TWO), true),
            (update(ONE, ONE), false),
            (update(ONE, ENDING), true),
            (update(ENDING, ENDING), false),
            (update("", ""), true),
            (update("", ONE), true),
            (recreated(), true),
            (resync(ONE), false),
            (resync(""), false),
            (resync(ENDING), false),
            (added(), true),
            (deleted(), true),
        ] {
            assert_eq!(predicate.passes(&event), passes, "{event:?}");
        }
    }

    #[test]
    fn version_predicate_drops_unchanged_objects() {
        let predicate = resource_version_changed();
        for (event, passes) in
            [(update(ONE, ONE), true), (resync(ONE), false), (recreated(), true), (added(), true), (deleted(), true)]
        {
            assert_eq!(predicate.passes(&event), passes, "{event:?}");
        }
    }

    #[test]
    fn negated_change_predicate_passes_adds_and_deletes() {
        let status_only = generation_changed().not().and(resource_version_changed());
        for (event, passes) in [
            (update(ONE, ONE), true),
            (update(ONE, TWO), false),
            (update(ONE, ENDING), true),
            (resync(ONE), false),
            (added(), true),
            (deleted(), true),
        ] {
            assert_eq!(status_only.passes(&event), passes, "{event:?}");
        }
    }

    #[test]
    fn a_negated_closure_is_negated_for_everything() {
        let deletes = |event: &Event| matches!(event, Notification::Deleted { .. });
        assert!(deletes.passes(&deleted()) && !deletes.passes(&added()));
        assert!(!when(deletes).not().passes(&deleted()) && when(deletes).not().passes(&added()));
        assert!(any().passes(&added()) && !any().not().passes(&added()));
    }

    #[test]
    fn combinations_follow_the_laws_of_de_morgan() {
        struct Always(Vote);
        impl<T> Predicate<T> for Always {
            fn passes(&self, _: &Notification<T>) -> bool {
                self.0 != Vote::Drop
            }
            fn vote(&self, _: &Notification<T>) -> Vote {
                self.0
            }
        }
        const ALL: [Vote; 3] = [Vote::Pass, Vote::Drop, Vote::Abstain];
        let event = added();
        for (a, b) in ALL.iter().flat_map(|a| ALL.iter().map(move |b| (*a, *b))) {
            let p = || when(Always(a));
            let q = || when(Always(b));
            assert_eq!(p().and(q()).not().vote(&event), p().not().or(q().not()).vote(&event), "{a:?} {b:?}");
            assert_eq!(p().and(q()).vote(&event), q().and(p()).vote(&event), "{a:?} {b:?}");
            assert_eq!(p().or(q()).vote(&event), q().or(p()).vote(&event), "{a:?} {b:?}");
            assert_eq!(p().not().not().vote(&event), a);
            // A `Drop` decides an `and`, and a `Pass` decides an `or`, whatever the other vote is.
            assert_eq!(p().and(q()).passes(&event), a != Vote::Drop && b != Vote::Drop);
            assert!(p().or(q()).passes(&event) || a == Vote::Drop && b == Vote::Drop);
        }
    }

    #[test]
    fn metadata_predicates_pass_only_their_own_field() {
        let fields = [r#""labels": {"a": "1"}"#, r#""annotations": {"a": "1"}"#, r#""finalizers": ["1"]"#];
        for (own, predicate) in [labels_changed(), annotations_changed(), finalizers_changed()].iter().enumerate() {
            for (index, field) in fields.iter().enumerate() {
                for event in [update("", field), update(field, ""), update(field, &field.replace('1', "2"))] {
                    assert_eq!(predicate.passes(&event), index == own, "{predicate:?} on {field}");
                }
                assert!(!predicate.passes(&update(field, field)) && !predicate.passes(&resync(field)));
            }
            let terminating = update("", r#""deletionTimestamp": "2026-01-01T00:00:00Z""#);
            assert!([added(), deleted(), recreated(), terminating].iter().all(|event| predicate.passes(event)));
        }
    }

    #[test]
    fn labels_match_passes_entering_and_leaving() {
        let predicate = labels_match("a=1".parse().unwrap());
        let mine = r#""labels": {"a": "1"}"#;
        let events = [update("", mine), update(mine, mine), update(mine, ""), update("", ""), added(), deleted()];
        assert_eq!(events.each_ref().map(|event| predicate.passes(event)), [true, true, true, false, false, false]);
        let negated = predicate.not();
        assert_eq!(events.map(|event| negated.passes(&event)), [true, false, true, true, true, true]);
    }

    #[test]
    fn content_change_under_the_same_version_passes() {
        let [old, new] = [(); 2].map(|()| object("u", "1", r#""generation": 1"#));
        let event = Notification::Updated { old, new, cause: Cause::Relist };
        assert!(generation_changed().passes(&event) && resource_version_changed().passes(&event));
    }
}
