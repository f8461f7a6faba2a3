//! [`Demand`]: which objects of its scope the users of an informer need.

use informer_core::__private::decode::Encoded;
use informer_core::Resource;

/// True if an object can be a child of an object of one of the resources.
pub(crate) type ChildTest = fn(&Encoded<'_>, &[Resource]) -> bool;

/// An informer's demand grows with each request until it starts, and is fixed from then on.
#[derive(Clone)]
pub(crate) enum Demand {
    All,
    /// Those that can be children of these resources. Only `manages_kind` requests this, and it gives out no handle.
    #[cfg_attr(not(feature = "operator"), expect(dead_code, reason = "controllers create it"))]
    ChildrenOf(Vec<Resource>, ChildTest),
    /// Those that pass the user's filter.
    Filtered,
    /// All, after a function of the user's that cannot be compared with that of another request.
    Exclusive,
}

impl Demand {
    /// True if the user of `other` would share this informer, were it not for the library's own filter.
    pub(crate) fn would_share_unfiltered(&self, other: &Demand) -> bool {
        matches!((self, other), (Demand::ChildrenOf(..), Demand::All | Demand::ChildrenOf(..)))
    }

    /// Adds the demand of another user. Returns false if that user needs another informer.
    pub(crate) fn include(&mut self, other: &Demand, has_started: bool) -> bool {
        match (&mut *self, other) {
            (Demand::Filtered | Demand::Exclusive, _) | (_, Demand::Filtered | Demand::Exclusive) => return false,
            (Demand::All, _) => {}
            (Demand::ChildrenOf(known, _), Demand::ChildrenOf(more, _)) if more.iter().all(|it| known.contains(it)) => {
            }
            (Demand::ChildrenOf(..), _) if has_started => return false,
            (Demand::ChildrenOf(known, _), Demand::ChildrenOf(more, _)) => known.extend_from_slice(more),
            (Demand::ChildrenOf(..), Demand::All) => *self = Demand::All,
        }
        true
    }
}
