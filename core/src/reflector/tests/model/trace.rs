//! [`Trace`]: what one client has done in a history.

use super::history::END;
use super::server::Request;
use core::fmt;
use std::prelude::rust_2024::*;

#[derive(Default)]
pub(super) struct Trace {
    /// Each request, after its time.
    pub(super) requests: Vec<(u64, Request)>,
    /// When each complete list arrived. A probe is no list.
    pub(super) lists: Vec<u64>,
    /// Each version of the cache, after its time. The first is that of the sync.
    pub(super) versions: Vec<(u64, u64)>,
    /// The failures that are not routine.
    pub(super) warnings: usize,
    /// The cache at the sync, as `key@version`.
    pub(super) at_sync: Vec<String>,
    /// The cache at the end.
    pub(super) at_end: Vec<String>,
}

impl Trace {
    /// When the cache first had everything up to `version`.
    pub(super) fn reached(&self, version: u64) -> u64 {
        self.versions.iter().find(|(_, reached)| *reached >= version).map_or(END, |(at, _)| *at)
    }

    /// When each probe was sent.
    pub(super) fn probes(&self) -> impl Iterator<Item = u64> {
        self.requests.iter().filter(|(_, request)| *request == Request::Probe).map(|(at, _)| *at)
    }
}

impl fmt::Display for Trace {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (at, request) in &self.requests {
            writeln!(f, "  {at} {request:?}")?;
        }
        Ok(())
    }
}
