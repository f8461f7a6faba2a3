//! Waits until a factory's caches contain every earlier write.

use super::FactoryCore;
use crate::error::Error;
use crate::guard::{self, lock_order::Level};
use crate::informer::Round;

/// Implements `Factory::catch_up`. The adapter does the waiting.
pub struct FactoryCatchUp<'a> {
    factory: &'a FactoryCore,
    round: Round,
}

impl<'a> FactoryCatchUp<'a> {
    /// Starts a wait for the writes made until now.
    pub fn new(factory: &'a FactoryCore) -> Result<Self, Error> {
        guard::refuse_if_holding(Level::Driven, "catch_up()")?;
        Ok(FactoryCatchUp { factory, round: Round::now() })
    }

    /// Checks whether every cache has caught up. Returns `None` if so, and otherwise the generation of the factory's
    /// `changed` signal to wait past.
    pub fn poll(&self, timed_out: bool) -> Result<Option<u64>, Error> {
        let seen = self.factory.changed().generation();
        let behind: Vec<_> =
            self.factory.registry.caches().iter().filter_map(|cache| cache.poll_catch_up(self.round)).collect();
        if self.factory.is_stopping() {
            Err(Error::Stopped)
        } else if behind.iter().any(|cache| timed_out || cache.dead || !cache.started) {
            Err(Error::NotSynced(behind))
        } else {
            Ok((!behind.is_empty()).then_some(seen))
        }
    }
}
