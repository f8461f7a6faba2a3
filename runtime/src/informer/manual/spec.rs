//! [`FedSpec`]: the settings of a manually populated informer.

use crate::cache::mutation_detector::MutationCheck;
use crate::informer::InformerSpec;
use informer_core::decode::Codec;
use informer_core::fifo::QueueKind;
use informer_core::informer::InformerConfig;
use informer_core::object::DecodeError;
use informer_core::time::Duration;
use informer_core::{DynamicObject, Object, Resource};
use std::fmt;

/// An informer without a server: what it is of, and how its handlers are served. Objects come built, so there is nothing
/// to decode or to transform; and each has one [`Feeder`], so it is shared by its handle and never by its spec.
pub struct FedSpec<T> {
    resource: Resource,
    resync: Duration,
    queue: QueueKind,
    mutations: Option<MutationCheck<T>>,
}

impl<T: Object> FedSpec<T> {
    /// Of a type that has a resource of its own.
    #[allow(clippy::new_without_default)] // what it is of depends on the type; nobody wants it by default
    pub fn new() -> Self {
        const { assert!(!T::DYNAMIC, "this type stands for many resources: use FedSpec::of(resource)") };
        FedSpec::of(T::resource())
    }
}

impl<T> FedSpec<T> {
    /// Of any type, which need not be an [`Object`], under the name of a resource.
    pub fn of(resource: Resource) -> Self {
        FedSpec { resource, resync: Duration::ZERO, queue: QueueKind::default(), mutations: None }
    }

    /// Repeats every object to the handlers in this period; at least a second. Never by default.
    #[must_use]
    pub fn resync(mut self, period: Duration) -> Self {
        self.resync = period;
        self
    }

    /// In which order changes that are fed together are applied. As they come by default.
    #[must_use]
    pub fn queue(mut self, queue: QueueKind) -> Self {
        self.queue = queue;
        self
    }

    /// Looks for changes of cached objects, which a type with interior mutability allows; see [`crate::cache::mutation_detector`].
    #[must_use]
    pub fn check_mutations(mut self, check: MutationCheck<T>) -> Self {
        self.mutations = Some(check);
        self
    }
}

impl<T: 'static> FedSpec<T> {
    pub(crate) fn into_spec(self) -> InformerSpec<T> {
        let mut config = InformerConfig::new(self.resource.clone());
        (config.fed, config.queue) = (true, self.queue);
        // There is never anything to decode.
        let codec = Codec::<DynamicObject>::new(self.resource)
            .map(|_| Err(DecodeError::new("an informer that is fed decodes nothing")));
        let (resync, mutations) = (self.resync, self.mutations);
        InformerSpec { codec, config, resync, transform: String::new(), schema: None, saved: None, mutations }
    }
}

impl<T> fmt::Debug for FedSpec<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "informer of {}, fed by hand", self.resource)
    }
}
