//! [`ObjectChange`]: a change of one object, whether or not it decodes.

use crate::event::Notification;
use crate::object::{KeyRef, LossyObjectMeta, Obj};
use crate::store::{QuarantineChange, Undecodable};
use core::fmt;

/// What the function of `Informer::enqueue_mapped` receives: an object that was added, updated or deleted, or that does
/// not decode.
///
/// Map its [`key`](Self::key), or all of its [`objects`](Self::objects).
///
/// ```
/// # mod informer_tokio { pub mod queues { pub use informer_core::listener::ObjectChange; } }
/// use informer_tokio::queues::ObjectChange;
///
/// struct Route {
///     host: String,
///     backend: String,
/// }
///
/// /// A route that moves to another host affects both.
/// fn affected_hosts(change: &ObjectChange<'_, Route>) -> Vec<String> {
///     if !change.changed(|route| (&route.host, &route.backend)) {
///         return Vec::new();
///     }
///     change.objects().map(|route| route.host.clone()).collect()
/// }
/// ```
pub struct ObjectChange<'a, T>(Source<'a, T>);

enum Source<'a, T> {
    Notification(&'a Notification<T>),
    /// The object was in the quarantine when the handler was added.
    Quarantined(&'a Undecodable<T>),
    /// It has entered the quarantine, changed there or left it. The cache has this version of it.
    Quarantine(&'a QuarantineChange, Option<&'a Obj<T>>),
}

impl<'a, T> ObjectChange<'a, T> {
    /// The namespace and name of the object.
    pub fn key(&self) -> KeyRef<'a> {
        match self.0 {
            Source::Notification(notification) => notification.key(),
            Source::Quarantined(object) => object.key().borrowed(),
            Source::Quarantine(change, _) => change.key().borrowed(),
        }
    }

    /// The object before and after the change, in at most two versions.
    ///
    /// For an object that does not decode, it is the last version that did. One that has never decoded has none, and is
    /// in no list or index either.
    pub fn objects(&self) -> impl Iterator<Item = &'a Obj<T>> + use<'a, T> {
        let versions = match self.0 {
            Source::Notification(notification) => [notification.old(), Some(notification.object())],
            Source::Quarantined(object) => [object.last_good(), None],
            Source::Quarantine(_, cached) => [cached, None],
        };
        versions.into_iter().flatten()
    }

    /// The metadata of the versions before and after the change that do not decode. Map their labels or owners if the
    /// workers read `Lister::undecodable`.
    pub fn undecodable(&self) -> impl Iterator<Item = &'a LossyObjectMeta> + use<'a, T> {
        let versions = match self.0 {
            Source::Notification(_) => [None, None],
            Source::Quarantined(object) => [None, Some(object.metadata())],
            Source::Quarantine(change, _) => [change.before(), change.after()],
        };
        versions.into_iter().flatten()
    }

    /// Like [`Notification::changed`], and true if a version does not decode. `part` must include whatever the keys are
    /// mapped from.
    pub fn changed<P: PartialEq>(&self, part: impl Fn(&'a T) -> P) -> bool {
        match self.0 {
            Source::Notification(notification) => notification.changed(part),
            Source::Quarantined(_) | Source::Quarantine(..) => true,
        }
    }
}

impl<'a, T> From<&'a Notification<T>> for ObjectChange<'a, T> {
    fn from(notification: &'a Notification<T>) -> Self {
        ObjectChange(Source::Notification(notification))
    }
}

impl<'a, T> From<&'a Undecodable<T>> for ObjectChange<'a, T> {
    fn from(object: &'a Undecodable<T>) -> Self {
        ObjectChange(Source::Quarantined(object))
    }
}

/// Describes a change of the quarantine. `cached` is the object that the cache has under its key.
pub fn of_quarantine<'a, T>(change: &'a QuarantineChange, cached: Option<&'a Obj<T>>) -> ObjectChange<'a, T> {
    ObjectChange(Source::Quarantine(change, cached))
}

impl<T> fmt::Debug for ObjectChange<'_, T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "change of {:?}", self.key())
    }
}
