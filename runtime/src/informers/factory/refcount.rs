//! [`Leased`]: a reference-counted informer that stops with its last user.

use crate::base::sync::Arc;
use crate::informers::informer::{InformerHandle, Inner};
use std::fmt;
use std::ops::Deref;

/// One counted reference to an informer; see [`Leased`].
pub struct Lease(Arc<dyn Leasable + Send + Sync>);

/// The reference count of an informer, without its object type.
pub(super) trait Leasable {
    fn add(self: Arc<Self>);
    fn release(self: Arc<Self>);
}

impl<T: Send + Sync + 'static> Leasable for Inner<T> {
    fn add(self: Arc<Self>) {
        if let Some(registry) = self.registry.upgrade() {
            registry.retain(&self);
        }
    }

    fn release(self: Arc<Self>) {
        if let Some(registry) = self.registry.upgrade() {
            registry.release(&self);
        }
    }
}

impl Lease {
    /// Counts one more reference.
    #[cfg(feature = "operator")]
    pub(crate) fn new<T: Send + Sync + 'static>(handle: &InformerHandle<T>) -> Self {
        Arc::clone(&handle.0).add();
        Lease::counted(handle)
    }

    /// Wraps a reference that the registry has counted already.
    pub(crate) fn counted<T: Send + Sync + 'static>(handle: &InformerHandle<T>) -> Self {
        Lease(Arc::clone(&handle.0) as Arc<dyn Leasable + Send + Sync>)
    }
}

impl Clone for Lease {
    fn clone(&self) -> Self {
        Arc::clone(&self.0).add();
        Lease(Arc::clone(&self.0))
    }
}

impl Drop for Lease {
    fn drop(&mut self) {
        Arc::clone(&self.0).release();
    }
}

/// A reference-counted handle to an informer, from `Factory::lease`. It is not a Kubernetes Lease.
///
/// The informer stops when its last handle is dropped, unless it was also requested without one. Use it for a scope that is
/// needed for a limited time. Handlers and listers do not keep it running, and a read more than a minute after that drop panics.
#[derive(Clone)]
pub struct Leased<I> {
    informer: I,
    lease: Lease,
}

impl<I> Leased<I> {
    /// Joins an adapter's informer and its lease.
    pub fn new(informer: I, lease: Lease) -> Self {
        Leased { informer, lease }
    }

    /// Another handle to the same informer.
    pub(crate) fn map<J>(&self, convert: impl FnOnce(&I) -> J) -> Leased<J> {
        Leased { informer: convert(&self.informer), lease: self.lease.clone() }
    }
}

impl<I> Deref for Leased<I> {
    type Target = I;

    fn deref(&self) -> &I {
        &self.informer
    }
}

impl<I: fmt::Debug> fmt::Debug for Leased<I> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "leased {:?}", self.informer)
    }
}
