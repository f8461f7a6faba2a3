//! [`FedSpec`]: the settings of a manually populated informer.

use crate::informers::cache::mutation_detector::MutationCheck;
use crate::informers::informer::InformerSpec;
use informer_core::decode::Codec;
use informer_core::fifo::QueueKind;
use informer_core::object::DecodeError;
use informer_core::time::Duration;
use informer_core::{DynamicObject, Object, Resource};
use std::fmt;

/// Describes an informer that gets its objects from a [`Feeder`](super::Feeder) and not from a server.
///
/// Nothing is decoded or transformed. Each such informer has one feeder, so share it by cloning its handle: a second
/// request for it is an error.
pub struct FedSpec<T> {
    resource: Resource,
    resync: Option<Duration>,
    queue: QueueKind,
    mutations: Option<MutationCheck<T>>,
}

impl<T: Object> FedSpec<T> {
    /// Describes an informer for objects of `T`.
    #[allow(clippy::new_without_default)] // the resource depends on the type, so no default is useful
    pub fn new() -> Self {
        const { assert!(!T::DYNAMIC, "this type has no resource of its own: use FedSpec::of(resource)") };
        FedSpec::of(T::resource())
    }
}

impl<T> FedSpec<T> {
    /// Describes an informer named after `resource`. `T` need not implement [`Object`].
    pub fn of(resource: Resource) -> Self {
        FedSpec { resource, resync: None, queue: QueueKind::default(), mutations: None }
    }

    /// Sets the resync period, as [`InformerSpec::resync`] does.
    #[must_use]
    pub fn resync(mut self, period: Duration) -> Self {
        self.resync = Some(period);
        self
    }

    /// Chooses the order in which the changes of one call are applied. The default is the order given.
    #[must_use]
    pub fn queue(mut self, queue: QueueKind) -> Self {
        self.queue = queue;
        self
    }

    /// Detects changes made to cached objects, as [`InformerSpec::check_mutations`] does.
    #[must_use]
    pub fn check_mutations(mut self, check: MutationCheck<T>) -> Self {
        self.mutations = Some(check.and(self.mutations));
        self
    }
}

impl<T: 'static> FedSpec<T> {
    pub(crate) fn into_spec(self) -> InformerSpec<T> {
        // There is never anything to decode.
        let codec = Codec::<DynamicObject>::new(self.resource)
            .map(|_| Err(DecodeError::new("a manually populated informer does not decode objects")));
        let mut spec = InformerSpec::with_codec(codec).queue(self.queue);
        spec.config.fed = true;
        spec.mutations = self.mutations;
        match self.resync {
            Some(period) => spec.resync(period),
            None => spec,
        }
    }
}

impl<T> fmt::Debug for FedSpec<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "informer of {}, manually populated", self.resource)
    }
}
