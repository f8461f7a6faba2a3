//! [`Demand`]: which objects of its scope the users of an informer need.

use informer_core::Resource;

/// An informer's demand grows with each request until it starts, and is fixed from then on.
#[derive(Clone)]
pub(crate) enum Demand {
    All,
    /// Those that can be children of these resources. Only `manages_kind` requests this, and it gives out no handle.
    ChildrenOf(Vec<Resource>),
    /// Those that pass the user's filter.
    Filtered,
}

impl Demand {
    /// True if the user of `other` would share this informer, were it not for the library's own filter.
    pub(crate) fn would_share_unfiltered(&self, other: &Demand) -> bool {
        matches!((self, other), (Demand::ChildrenOf(_), Demand::All | Demand::ChildrenOf(_)))
    }

    /// Adds the demand of another user. Returns false if that user needs another informer.
    pub(crate) fn include(&mut self, other: &Demand, has_started: bool) -> bool {
        match (&mut *self, other) {
            (Demand::Filtered, _) | (_, Demand::Filtered) => return false,
            (Demand::All, _) => {}
            (Demand::ChildrenOf(known), Demand::ChildrenOf(more)) if more.iter().all(|it| known.contains(it)) => {}
            (Demand::ChildrenOf(_), _) if has_started => return false,
            (Demand::ChildrenOf(known), Demand::ChildrenOf(more)) => known.extend_from_slice(more),
            (Demand::ChildrenOf(_), Demand::All) => *self = Demand::All,
        }
        true
    }
}
