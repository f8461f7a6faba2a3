//! [`Lookup`]: what a cache knows about one key.

use super::quarantine::Undecodable;
use crate::object::Obj;
use alloc::boxed::Box;
use alloc::string::String;
use core::fmt;

/// What a cache knows about one key. Unlike `get`, it says why an object is missing.
///
/// ```
/// # mod informer_tokio { pub use informer_core::store::Lookup; }
/// use informer_tokio::Lookup;
///
/// /// `lookup` is the result of `lister.lookup(&key)`.
/// fn may_clean_up<T>(lookup: Lookup<T>) -> Result<bool, Box<dyn std::error::Error>> {
///     match lookup {
///         Lookup::Gone => Ok(true),
///         Lookup::Present(_) | Lookup::Undecodable(_) => Ok(false),
///         Lookup::Unknown(cause) => Err(cause.into()), // a work queue retries the key
///     }
/// }
/// ```
pub enum Lookup<T> {
    /// The newest version that the cache has received, or has loaded from saved state. During an outage, and while the
    /// namespace is forbidden, that is the last known state.
    Present(Obj<T>),
    /// The object does not exist, or is outside the informer's selectors, filter, shard or editable set of namespaces.
    Gone,
    /// The object exists, but its newest version could not be decoded. Do not treat it as deleted.
    Undecodable(Undecodable<T>),
    /// The cache lacks the object, and cannot know whether it exists. Return the cause as an error, and try again later.
    ///
    /// - The informer has not synced. Saved state is not a sync.
    /// - The server has refused the informer with a 403, and no watch has opened since.
    /// - One of those is true of the key's namespace, in a multi-namespace informer.
    /// - The key is outside the namespace of the informer or the lister, or lacks a namespace. That
    ///   [is permanent](UnknownCause::is_permanent), so trying again does not help.
    /// - The informer has ended without a call to `stop`, for example because its factory was dropped.
    ///
    /// A bare [`Store`](super::Store) has no informer, and never returns this.
    Unknown(UnknownCause),
}

impl<T> Clone for Lookup<T> {
    fn clone(&self) -> Self {
        match self {
            Lookup::Present(object) => Lookup::Present(object.clone()),
            Lookup::Gone => Lookup::Gone,
            Lookup::Undecodable(object) => Lookup::Undecodable(object.clone()),
            Lookup::Unknown(cause) => Lookup::Unknown(cause.clone()),
        }
    }
}

impl<T> fmt::Debug for Lookup<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Lookup::Present(object) => write!(f, "Present({object:?})"),
            Lookup::Gone => f.write_str("Gone"),
            Lookup::Undecodable(object) => write!(f, "Undecodable({object})"),
            Lookup::Unknown(cause) => write!(f, "Unknown({cause})"),
        }
    }
}

/// Why a cache cannot know whether an object exists; see [`Lookup::Unknown`]. It converts into an adapter's `Error`.
///
/// `Display` prints the key, the cause and the informer's last failure on one line.
#[derive(Clone)]
pub struct UnknownCause {
    message: Box<str>,
    is_permanent: bool,
}

impl UnknownCause {
    /// True if this cache will never know, because it does not watch the place where the object would be.
    pub fn is_permanent(&self) -> bool {
        self.is_permanent
    }
}

/// Creates a cause that can pass. The message must have no control characters.
pub fn unknown_cause(message: String) -> UnknownCause {
    UnknownCause { message: message.into(), is_permanent: false }
}

/// Like [`unknown_cause`], for a cause that [is permanent](UnknownCause::is_permanent).
pub fn permanent_cause(message: String) -> UnknownCause {
    UnknownCause { is_permanent: true, ..unknown_cause(message) }
}

impl fmt::Display for UnknownCause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

crate::debug_is_display!(UnknownCause);

impl core::error::Error for UnknownCause {}
