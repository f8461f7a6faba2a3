//! [`Behind`]: a cache did not reach a resource version.

use informer_core::Escaped;
use informer_core::reflector::Failure;
use informer_core::store::Unreachable;
use informer_core::{Key, Version};
use std::fmt;

/// A wait for a resource version failed.
#[derive(Clone)]
#[non_exhaustive]
pub struct Behind {
    /// What the informer reads.
    pub subject: String,
    /// What was waited for.
    pub wanted: Wanted,
    /// The version that the cache is synced to. Empty before the first list, or if that list had no version.
    pub stands_for: Version,
    /// True if the cache has had a complete list.
    pub populated: bool,
    /// Why the wait ended.
    pub why: Why,
    /// The handlers that [block the informer](crate::informers::informer::InformerHandle::held_up_by).
    pub held_up_by: Vec<String>,
    /// What failed since the informer's last success, if anything.
    pub failure: Option<Failure>,
}

/// What was waited for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Wanted {
    /// The object's key; `None` in a wait for the whole cache.
    pub key: Option<Key>,
    /// The version.
    pub version: Version,
}

/// Why a wait ended.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Why {
    /// The timeout expired.
    Late,
    /// The informer has not been started.
    NotStarted,
    /// The informer or its factory was stopped.
    Stopped,
    /// The versions cannot be compared, or the server was rolled back.
    Unreachable(Unreachable),
}

impl fmt::Display for Wanted {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        Escaped::write(f, |f| match &self.key {
            Some(key) => write!(f, "{key} at version {}", self.version),
            None => write!(f, "version {}", self.version),
        })
    }
}

impl fmt::Display for Behind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        Escaped::write(f, |f| {
            write!(f, "the cache of {} has not reached {}: ", self.subject, self.wanted)?;
            match &self.why {
                Why::Late => f.write_str("timed out")?,
                Why::NotStarted => f.write_str("it is not started; call start() after requesting an informer")?,
                Why::Stopped => f.write_str("it was stopped")?,
                Why::Unreachable(why) => why.fmt(f)?,
            }
            match (self.stands_for.is_empty(), self.populated) {
                (false, _) => write!(f, "; it is at version {}", self.stands_for)?,
                (true, true) => f.write_str("; it has no version")?,
                (true, false) => f.write_str("; it has no complete list yet")?,
            }
            for handler in &self.held_up_by {
                write!(f, "; it waits for handler {handler}, which is full")?;
            }
            match &self.failure {
                Some(failure) => write!(f, "; last failure: {failure}"),
                None => Ok(()),
            }
        })
    }
}

informer_core::debug_is_display!(Behind);

impl std::error::Error for Behind {}
