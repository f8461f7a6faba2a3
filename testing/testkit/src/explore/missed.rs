//! Names the change that a key was not reconciled for, and the source that its controller lacks.

use crate::cluster::parse;
use crate::objects::items;
use informer_runtime::__private::{Reconciled, Subscription, subscription};
use informer_runtime::informers::factory::FactoryCore;
use informer_sim::__private::{Author, ClientRead, Write};

/// How a reconcile relates to a changed object. Stronger evidence comes first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Relation {
    /// It is the reconciled object.
    Primary,
    CacheRead,
    Child,
    ServerRead,
    Unknown,
}

/// One key and one write that should perhaps have enqueued it.
struct Suspect {
    relation: Relation,
    subscription: Subscription,
    resource: String,
    object_id: String,
}

/// The likely cause if `keys`, which were not reconciled after `writes`, turn out to have been out of date.
pub(super) fn explain(
    factory: &FactoryCore,
    keys: &[Reconciled],
    writes: &[Write],
    reads: &[ClientRead],
) -> Option<String> {
    let suspects = writes.iter().flat_map(|write| {
        keys.iter().filter_map(move |key| Some((write.author, Suspect::new(factory, key, write, reads)?)))
    });
    let (_, suspect) = suspects.min_by_key(|(author, it)| (it.relation, *author == Author::Client))?;
    Some(suspect.describe())
}

/// The same for keys that were reconciled, perhaps too early. Only a read from a cache that is no source is evidence then.
pub(super) fn explain_untracked_read(factory: &FactoryCore, keys: &[Reconciled], writes: &[Write]) -> Option<String> {
    let suspects = writes.iter().flat_map(|write| keys.iter().filter_map(|key| Suspect::new(factory, key, write, &[])));
    let mut untracked =
        suspects.filter(|it| it.relation == Relation::CacheRead && it.subscription == Subscription::None);
    untracked.next().map(|suspect| suspect.describe())
}

impl Suspect {
    fn new(factory: &FactoryCore, reconciled: &Reconciled, write: &Write, reads: &[ClientRead]) -> Option<Self> {
        let object = write.new.as_ref().or(write.old.as_ref())?;
        let key = object.key();
        let resource = write.resource.to_string();
        let is_read = |read: &ClientRead| read.resource == resource && (read.key == *key || read.key.name().is_empty());
        let is_child =
            || items(&parse(object), "/metadata/ownerReferences").iter().any(|it| it["name"] == reconciled.key.name());
        let relation = if reconciled.resource == resource && reconciled.key == *key {
            Relation::Primary
        } else if reconciled.lookups.iter().any(|it| it.resource == resource && it.key == *key) {
            Relation::CacheRead
        } else if is_child() {
            Relation::Child
        } else if reads.iter().any(is_read) {
            Relation::ServerRead
        } else {
            Relation::Unknown
        };
        let subscription = subscription(factory, reconciled, &resource);
        Some(Suspect { relation, subscription, object_id: format!("{resource} {key}"), resource })
    }

    fn describe(&self) -> String {
        let Suspect { resource, object_id, .. } = self;
        let why = match (self.relation, self.subscription) {
            (Relation::Primary, _) => "a predicate dropped the event".into(),
            (Relation::Child, Subscription::None | Subscription::TrackedReads) => {
                format!("it has no source for its children of {resource}; add `owns` or `manages_kind`")
            }
            (_, Subscription::Source) => {
                format!(
                    "its sources of {resource} did not enqueue the key; check their predicates and mappers, or use `cx.read`"
                )
            }
            (_, Subscription::TrackedReads) => "it reads that object without tracking; use `cx.read`".into(),
            (Relation::CacheRead, Subscription::None) => {
                "it reads that object without tracking; pass the informer to `reads` and use `cx.read`, or add \
                 `watches` or `owns`"
                    .into()
            }
            (Relation::ServerRead | Relation::Unknown, Subscription::None) => {
                format!(
                    "it has no source of {resource}; add `fetches` with `cx.fetch`, `reads` with `cx.read`, or `watches`"
                )
            }
        };
        format!("the controller missed a change of {object_id}: {why}")
    }
}
