//! A scripted custom source, and what every adapter must do with it.

use super::super::adapter::monitoring::{Notice, Observed};
use super::super::adapter::objects::Version;
use super::super::adapter::sources::{SourceError, SourceEvent};
use super::{ConfigMap, Log};
use informer_runtime::adapters::exports::*;
use std::collections::VecDeque;
use std::sync::{Arc, Mutex};

type Listed = Result<(Vec<ConfigMap>, Version), SourceError>;
type Watched = Result<Vec<SourceEvent<ConfigMap>>, SourceError>;

pub(crate) fn map(name: &str, version: u32) -> ConfigMap {
    let mut map = ConfigMap::new(name, &version.to_string());
    map.metadata.resource_version = version.to_string();
    map
}

pub(crate) struct SourceScript {
    pub(crate) calls: Log,
    /// `None` panics.
    lists: Mutex<VecDeque<Option<Listed>>>,
    watches: Mutex<VecDeque<Watched>>,
}

impl SourceScript {
    fn new(lists: Vec<Option<Listed>>, watches: Vec<Watched>) -> Self {
        SourceScript { calls: Log::default(), lists: Mutex::new(lists.into()), watches: Mutex::new(watches.into()) }
    }

    /// One list of `count` objects.
    pub(crate) fn with_objects(count: usize) -> Self {
        let objects = (0..count).map(|number| map(&format!("m{number}"), 1)).collect();
        SourceScript::new(vec![Some(Ok((objects, Version::new("1"))))], Vec::new())
    }

    /// Fails in every way that a source can.
    pub(crate) fn unreliable() -> Self {
        use SourceEvent::{Applied, Bookmark, Deleted, Error};
        let listed = |objects, version| Some(Ok((objects, Version::new(version))));
        let lists = vec![
            Some(Err(std::io::Error::other("disk \"a\" is offline").into())),
            None,
            listed(vec![], "0"),
            listed(vec![map("a", 1)], "1"),
            listed(vec![map("b", 3), map("c", 9)], "9"),
            listed(vec![map("c", 9)], "12"),
        ];
        let watches = vec![
            Ok(vec![Applied(map("b", 2)), Applied(map("b", 3))]),
            Err(SourceError::new("busy")),
            Ok(vec![
                Deleted(map("a", 4)),
                Bookmark(Version::new("6")),
                Error(SourceError::new("lost")),
                Applied(map("x", 7)),
            ]),
            Err(SourceError::expired()),
            Ok(vec![Error(SourceError::expired())]),
        ];
        SourceScript::new(lists, watches)
    }

    pub(crate) fn next_list(&self) -> Listed {
        self.calls.add("list");
        let next = self.lists.lock().unwrap().pop_front().flatten();
        next.unwrap_or_else(|| std::panic::resume_unwind(Box::new("on purpose")))
    }

    /// `None` is a watch that stays open.
    pub(crate) fn next_watch(&self, since: &Version) -> Option<Watched> {
        self.calls.add(format!("watch {since}"));
        self.watches.lock().unwrap().pop_front()
    }
}

/// What an informer over [`SourceScript::unreliable`] did.
pub(crate) struct Record {
    calls: Log,
    failures: Log,
    events: Log,
}

impl Record {
    const CALLS: &str = "list, list, list, list, watch 1, watch 3, watch 3, watch 6, list, watch 9, list, watch 12";
    const EVENTS: [&str; 6] = ["add a 1", "add b 2", "update b 3", "delete a 4", "add c 9", "delete b 3"];

    pub(crate) fn of(script: &SourceScript) -> Self {
        Record { calls: script.calls.clone(), failures: Log::default(), events: Log::default() }
    }

    pub(crate) fn options(&self) -> FactoryOptions {
        let failures = self.failures.clone();
        FactoryOptions::observed(Arc::new(move |observed| {
            if let Observed::Notice { notice: Notice::Failure(failure), .. } = observed {
                failures.add(format!("{} {}", failure.reason, failure.message));
            }
        }))
    }

    pub(crate) fn handler(&self) -> impl FnMut(&Notification<ConfigMap>) + Send + 'static {
        let events = self.events.clone();
        move |event| {
            let kind = match event {
                Notification::Added { .. } => "add",
                Notification::Updated { .. } => "update",
                Notification::Deleted { .. } | _ => "delete",
            };
            events.add(format!("{kind} {} {}", event.key(), event.object().text()));
        }
    }

    pub(crate) fn is_complete(&self) -> bool {
        self.calls.len() >= Self::CALLS.split(", ").count() && self.events.len() >= Self::EVENTS.len()
    }

    pub(crate) fn check(&self) {
        assert_eq!(self.calls.lines().join(", "), Self::CALLS);
        assert_eq!(self.events.lines(), Self::EVENTS);
        let failures = self.failures.lines().join("\n");
        for text in ["SourceError disk \"a\" is offline", "on purpose", "versions at 1", "busy", "lost", "Expired"] {
            assert!(failures.contains(text), "{text:?} is missing from:\n{failures}");
        }
    }
}
