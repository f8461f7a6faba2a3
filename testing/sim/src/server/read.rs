//! GET requests: single objects, lists and watches.

use super::route::Target;
use super::{Reply, Server};
use crate::body::{ListBody, NextPage, WatchBody};
use crate::message::HttpRequest;
use crate::object::StoredObject;
use crate::query::{ListOptions, Match, parse_version};
use crate::shape::Shape;
use crate::status::Status;
use crate::table::{Objects, Selection, range};
use crate::token::Token;
use informer_core::__private::wire::query_pairs;
use informer_core::object::Key;
use informer_core::time::Duration;
use std::sync::Arc;

/// The items of one page, and the continuation if there are more.
type Page = (Vec<Arc<StoredObject>>, Option<NextPage>);

/// A watch without `timeoutSeconds` lasts a random time between this and twice this.
const MIN_WATCH_TIMEOUT: Duration = Duration::from_secs(1_800);

impl Server {
    pub(super) fn get_one(&mut self, target: &Target, request: &HttpRequest) -> Result<Reply, Status> {
        let version = query_pairs(&request.query).find(|(name, _)| name == "resourceVersion");
        match parse_version(&version.unwrap_or_default().1).map_err(Status::internal)? {
            Some(version) if version > self.version => Ok(Reply::Wait { version, watch: false }),
            Some(_) | None => {
                let object = self.find(target)?;
                Ok(Reply::Json { status: 200, text: object.json().to_owned() })
            }
        }
    }

    fn selection(&self, target: &Target, options: &mut ListOptions) -> Result<Selection, Status> {
        Ok(Selection {
            namespace: target.namespace.clone(),
            labels: std::mem::take(&mut options.labels),
            fields: options.fields.of(&self.tables[target.table].shape).map_err(Status::bad_request)?,
        })
    }

    /// Serves one page of a list, or waits if the requested version is in the future.
    pub(super) fn list_page(&mut self, target: &Target, mut options: ListOptions) -> Result<Reply, Status> {
        let selection = self.selection(target, &mut options)?;
        let bad_version = |error| Status::bad_request(format!("invalid resource version: {error}"));
        let now = self.clock.now();
        let current = self.version;
        let table = &mut self.tables[target.table];
        table.expire_snapshots(now);
        let mut start = String::new();
        let (objects, version) = if options.resume.is_empty() {
            match parse_version(&options.version).map_err(bad_version)? {
                None => (Arc::clone(table.objects()), current),
                Some(0) => {
                    // Version 0 means "any". It is served from the watch cache, which ignores the limit.
                    options.limit = 0;
                    table.cached(current)
                }
                Some(version) if version > current => return Ok(Reply::Wait { version, watch: false }),
                Some(version) => match options.matching {
                    Match::NotOlderThan => (Arc::clone(table.objects()), current),
                    Match::Unset if options.limit == 0 => (Arc::clone(table.objects()), current),
                    // As on the real server, a limit without `resourceVersionMatch` selects exactly this version.
                    Match::Unset | Match::Exact => {
                        let objects = table
                            .at(version)
                            .ok_or_else(|| Status::expired("The resourceVersion for the provided list is too old."))?;
                        (objects, version)
                    }
                },
            }
        } else {
            let token = Token::decode(&options.resume).map_err(Status::bad_request)?;
            if !matches!(options.version.as_str(), "" | "0") {
                return Err(Status::bad_request("specifying resource version is not allowed when using continue"));
            }
            let view = match token.version {
                None => Some((Arc::clone(table.objects()), current)),
                Some(version) if version > current => return Ok(Reply::Wait { version, watch: false }),
                Some(version) => table.at(version).map(|objects| (objects, version)),
            };
            let Some(view) = view else {
                return Err(Status::page_expired(Token { version: None, start: token.start }.encode()));
            };
            start = token.start;
            view
        };

        let single_name = selection.fields.value_of("metadata.name");
        let single_name = single_name.filter(|_| !(table.resource.namespaced && selection.namespace.is_empty()));
        let (items, more) = match single_name {
            // A selector for one name in one namespace is a single lookup, and has no next page.
            Some(name) => {
                let object = objects.get(Key::new(&selection.namespace, name).as_str());
                (object.filter(|object| selection.matches(object, &table.shape)).cloned().into_iter().collect(), None)
            }
            None => page(&objects, &selection, &table.shape, &start, options.limit, version),
        };
        let list = ListBody::new(table, items, version, more.clone());
        if more.is_some() {
            table.keep_snapshot(version, objects, now);
        }
        Ok(Reply::List(list))
    }

    /// Starts a watch, with the initial events if the request needs them.
    pub(super) fn watch(&mut self, target: &Target, mut options: ListOptions) -> Result<Reply, Status> {
        let selection = self.selection(target, &mut options)?;
        // As on the real server, an invalid version is 500 without a reason in a watch, but 400 in a list.
        let version = parse_version(&options.version).map_err(Status::internal)?.filter(|&version| version > 0);
        let now = self.clock.now();
        let timeout = match options.timeout_seconds {
            Some(seconds) => Duration::from_secs(seconds),
            None => MIN_WATCH_TIMEOUT + self.rng.span(MIN_WATCH_TIMEOUT),
        };
        let table = &self.tables[target.table];
        // Use a stale view only if it is at least as new as the requested version.
        let cached = Some(table.cached(self.version)).filter(|(_, at)| version <= Some(*at));
        let (objects, current) = cached.unwrap_or_else(|| (Arc::clone(table.objects()), self.version));
        // A watch without a version sends initial events by default.
        let send_initial = options.send_initial_events.unwrap_or(version.is_none());
        let cursor = match version {
            None => current,
            Some(version) if send_initial && version > current => return Ok(Reply::Wait { version, watch: true }),
            Some(_) if send_initial => current,
            Some(version) if version < table.floor() => {
                let text = format!("too old resource version: {version} ({})", table.floor());
                return Ok(Reply::WatchError(Status::expired(text)));
            }
            Some(version) => version,
        };
        let deadline = now + timeout;
        let mut watch = WatchBody::new(
            target.table,
            selection,
            cursor,
            options.bookmarks,
            now,
            deadline,
            self.config.bookmark_every,
        );
        if send_initial {
            let candidates = range(&objects, &watch.selection.namespace, "");
            watch.initial =
                candidates.filter(|object| watch.selection.matches(object, &table.shape)).cloned().collect();
            watch.initial.reverse();
            watch.end_of_initial = options.bookmarks.then_some(current);
        }
        Ok(Reply::Watch(watch))
    }
}

fn page(objects: &Objects, selection: &Selection, shape: &Shape, start: &str, limit: usize, version: u64) -> Page {
    let limit = if limit == 0 { usize::MAX } else { limit };
    let mut rest = range(objects, &selection.namespace, start);
    let items: Vec<_> = rest.by_ref().filter(|object| selection.matches(object, shape)).take(limit).cloned().collect();
    let more = match (items.last(), rest.count()) {
        (Some(last), left @ 1..) if items.len() == limit => {
            let key = last.key();
            let start = if selection.namespace.is_empty() { key.as_str() } else { key.name() };
            let token = Token { version: Some(version), start: format!("{start}\0") };
            Some(NextPage { token: token.encode(), remaining: (!selection.has_selector()).then_some(left) })
        }
        _ => None,
    };
    (items, more)
}
