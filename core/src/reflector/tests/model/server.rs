//! [`Server`]: the store, the watch cache of Kubernetes 1.36, and what stands between them and a client.
//!
//! A response depends only on the history and on when its request is sent, so all clients meet the same server. The store
//! gains one version each millisecond, from writes elsewhere.

use super::history::{Down, History, Recovery, SECOND, Trouble, Verbs};
use std::collections::{BTreeMap, VecDeque};
use std::prelude::rust_2024::*;

const LATENCY: u64 = 5;
pub(super) const BOOKMARK_INTERVAL: u64 = 60 * SECOND;
const BOOKMARK_BEFORE_TIMEOUT: u64 = 2 * SECOND;
const HISTORY_OF_A_BUSY_KIND: u64 = 75 * SECOND;
/// How long a request waits for the watch cache to reach a version.
const FRESHNESS_TIMEOUT: u64 = 3 * SECOND;

/// The version of each object.
pub(super) type Objects = BTreeMap<&'static str, u64>;

/// The parts of a response, each with its time of arrival.
pub(super) type Response = VecDeque<(u64, Frame)>;

/// Without `not_older`, a list is consistent.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Request {
    List { not_older: Option<u64> },
    Probe,
    Stream { not_older: Option<u64>, timeout: u64 },
    Watch { from: u64, timeout: u64 },
}

#[derive(Clone, Debug, PartialEq)]
pub(super) enum Frame {
    Refused,
    Connected,
    /// A whole response with an error status.
    Rejected {
        code: u16,
        retry_after: Option<u64>,
    },
    Headers,
    /// The body of a list, or the initial events of a stream with their end marker.
    State {
        version: u64,
        objects: Objects,
    },
    Event(Event),
    Bookmark(u64),
    /// An ERROR event with 410.
    Expired,
    /// A 504 for a version that the watch cache has not reached.
    TooLarge,
    Closed,
    Broken,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct Event {
    pub(super) written_at: u64,
    pub(super) kind: &'static str,
    pub(super) name: &'static str,
    pub(super) version: u64,
}

/// The server, for the clients of one namespace.
#[derive(Clone, Copy)]
pub(super) struct Server<'a> {
    pub(super) history: &'a History,
    pub(super) namespace: usize,
}

impl Server<'_> {
    pub(super) fn respond(self, sent_at: u64, request: Request) -> Response {
        let mut now = sent_at + LATENCY;
        let mut response = Response::from([(now, Frame::Connected)]);
        while let Some((end, meanwhile)) = self.outage_at(now) {
            match meanwhile {
                Down::Refused => return [(now, Frame::Refused)].into(),
                Down::Status(code) => return [(now, Frame::Rejected { code, retry_after: None })].into(),
                Down::Held => now = end,
            }
        }
        let received_at = now;
        let verb = if matches!(request, Request::List { .. } | Request::Probe) { Verbs::List } else { Verbs::Watch };
        let hits = |verbs| verbs == Verbs::All || verbs == verb;
        for (_, trouble) in self.history.troubles_at(received_at) {
            match trouble {
                Trouble::Queue { verbs, delay } if hits(verbs) => now = now.max(received_at + delay),
                Trouble::Throttle { verbs, retry_after } if hits(verbs) => {
                    response.push_back((now, Frame::Rejected { code: 429, retry_after: Some(retry_after) }));
                    return response;
                }
                Trouble::Queue { .. }
                | Trouble::Throttle { .. }
                | Trouble::Outage { .. }
                | Trouble::Lag(_)
                | Trouble::IdleCuts(_) => {}
            }
        }
        response.extend(match request {
            Request::List { not_older } => self.list(now, not_older),
            Request::Probe => self.list(now, None),
            Request::Stream { not_older, timeout } => self.stream(now, not_older, timeout),
            Request::Watch { from, timeout } => self.watch(now, from, timeout),
        });
        self.interrupt(received_at, &mut response);
        response
    }

    /// The objects in the store at `now`.
    pub(super) fn stored(self, now: u64) -> Objects {
        self.objects(now, self.store_version(now))
    }

    /// The past and future events of the store that runs at `now`.
    pub(super) fn events(self, now: u64) -> Vec<Event> {
        let lost = match self.history.restore() {
            Some(restore) if now >= restore.at => restore.at - restore.age..restore.at,
            Some(restore) => restore.at..u64::MAX,
            None => 0..0,
        };
        let mut exists = BTreeMap::new();
        let mut events = Vec::new();
        for write in self.history.namespaces[self.namespace].iter().filter(|write| !lost.contains(&write.at)) {
            let existed = exists.insert(write.name, !write.deletes) == Some(true);
            let kind = match (existed, write.deletes) {
                (false, false) => "ADDED",
                (true, false) => "MODIFIED",
                (true, true) => "DELETED",
                (false, true) => continue,
            };
            events.push(Event { written_at: write.at, kind, name: write.name, version: self.store_version(write.at) });
        }
        events
    }

    fn list(self, now: u64, not_older: Option<u64>) -> Vec<(u64, Frame)> {
        let timeout = now + FRESHNESS_TIMEOUT;
        let (at, version) = match (self.wait_for_cache(now, not_older), not_older) {
            (Some(at), _) => (at, self.cache_version(at)),
            (None, None) => (timeout, self.store_version(timeout)),
            (None, Some(_)) => return [(timeout, Frame::TooLarge)].into(),
        };
        let state = Frame::State { version, objects: self.objects(now, version) };
        [(at, Frame::Headers), (at, state), (at, Frame::Closed)].into()
    }

    fn stream(self, now: u64, not_older: Option<u64>, timeout: u64) -> Vec<(u64, Frame)> {
        let Some(at) = self.wait_for_cache(now, not_older) else {
            return [(now + FRESHNESS_TIMEOUT, Frame::TooLarge)].into();
        };
        let version = self.cache_version(at);
        let mut frames = self.watch(at, version, timeout);
        frames.insert(1, (at, Frame::State { version, objects: self.objects(now, version) }));
        frames
    }

    /// A watch from a future version is accepted, and gets nothing up to that version.
    fn watch(self, now: u64, from: u64, timeout: u64) -> Vec<(u64, Frame)> {
        let mut frames = Vec::from([(now, Frame::Headers)]);
        if from < self.oldest_version(now) {
            frames.extend([(now, Frame::Expired), (now, Frame::Closed)]);
            return frames;
        }
        let end = now + timeout;
        for event in self.events(now).into_iter().filter(|event| event.version > from) {
            frames.push((self.cached_at(event.written_at).max(now), Frame::Event(event)));
        }
        let last_bookmark = end - BOOKMARK_BEFORE_TIMEOUT;
        let periodic = (now + BOOKMARK_INTERVAL..last_bookmark).step_by(BOOKMARK_INTERVAL as usize);
        for at in periodic.chain([last_bookmark]) {
            let version = self.cache_version(at);
            if version > from {
                frames.push((at, Frame::Bookmark(version)));
            }
        }
        frames.retain(|(at, _)| *at < end);
        frames.sort_by_key(|(at, _)| *at);
        frames.push((end, Frame::Closed));
        frames
    }

    /// Ends the response at the first outage or idle cut.
    fn interrupt(self, received_at: u64, response: &mut Response) {
        for (period, trouble) in &self.history.troubles {
            let times = response.iter().map(|(at, _)| *at);
            let ending = match *trouble {
                Trouble::Outage { ends_cleanly, .. } => (period.start > received_at)
                    .then_some((period.start, if ends_cleanly { Frame::Closed } else { Frame::Broken })),
                Trouble::IdleCuts(timeout) => {
                    let mut cuts = times.clone().map(|at| at + timeout).zip(times.skip(1));
                    cuts.find(|(cut, next)| cut < next && period.contains(cut)).map(|(cut, _)| (cut, Frame::Broken))
                }
                Trouble::Queue { .. } | Trouble::Throttle { .. } | Trouble::Lag(_) => None,
            };
            if let Some((end, frame)) = ending.filter(|(end, _)| *end <= response.back().unwrap().0) {
                response.retain(|(at, _)| *at < end);
                response.push_back((end, frame));
            }
        }
    }

    /// Returns the outage's end, and what requests get until then.
    fn outage_at(self, now: u64) -> Option<(u64, Down)> {
        self.history.troubles_at(now).find_map(|(end, trouble)| {
            let Trouble::Outage { meanwhile, .. } = trouble else { return None };
            Some((end, meanwhile))
        })
    }

    fn objects(self, now: u64, version: u64) -> Objects {
        let mut objects = Objects::new();
        for event in self.events(now).into_iter().filter(|event| event.version <= version) {
            if event.kind == "DELETED" {
                objects.remove(event.name);
            } else {
                objects.insert(event.name, event.version);
            }
        }
        objects
    }

    fn store_version(self, now: u64) -> u64 {
        now - self.history.restore().filter(|restore| now >= restore.at).map_or(0, |restore| restore.age)
    }

    fn cache_version(self, now: u64) -> u64 {
        let mut cached_until = now;
        for (period, lag) in self.lags().filter(|(period, _)| period.contains(&now)) {
            cached_until = cached_until.min((now - lag).max(period.start - 1));
        }
        self.store_version(cached_until.max(self.started_at(now)))
    }

    /// When a write reaches the watch cache.
    pub(super) fn cached_at(self, written_at: u64) -> u64 {
        let lags = self.lags().filter(|(period, _)| period.contains(&written_at));
        lags.map(|(period, lag)| (written_at + lag).min(period.end)).max().unwrap_or(written_at)
    }

    fn lags(self) -> impl Iterator<Item = (core::ops::Range<u64>, u64)> {
        self.history.troubles.iter().filter_map(|(period, trouble)| {
            let Trouble::Lag(lag) = *trouble else { return None };
            Some((period.clone(), lag))
        })
    }

    /// When the watch cache has the version, or else the store's newest. `None` if that takes too long.
    fn wait_for_cache(self, now: u64, version: Option<u64>) -> Option<u64> {
        let version = version.unwrap_or(self.store_version(now));
        (now..=now + FRESHNESS_TIMEOUT).step_by(100).find(|at| self.cache_version(*at) >= version)
    }

    /// The oldest version from which a watch can start.
    fn oldest_version(self, now: u64) -> u64 {
        let evicted = if self.history.is_busy { self.cache_version(now) - HISTORY_OF_A_BUSY_KIND } else { 0 };
        evicted.max(self.store_version(self.started_at(now)))
    }

    fn started_at(self, now: u64) -> u64 {
        let restarts = self.history.troubles.iter().filter(|(period, trouble)| {
            period.end <= now && matches!(trouble, Trouble::Outage { then, .. } if *then != Recovery::Intact)
        });
        restarts.map(|(period, _)| period.end).max().unwrap_or(0)
    }
}
