//! Drives default informers through a history. As in a factory, they share the probe budget and their rollbacks.

use super::history::{END, History, SECOND, START};
use super::server::{Frame, Objects, Request, Response, Server};
use super::trace::Trace;
use crate::__private::informer::{AnyMachine, Rollbacks};
use crate::informer::Input;
use crate::reflector::ListStrategy;
use crate::reflector::tests::harness::{World, bookmark, config, end_marker, error_event, event, list, too_large};
use crate::reflector::tests::proxies::Budget;
use crate::time::Time;
use crate::wire::{self, Verb};
use std::collections::BTreeSet;
use std::prelude::rust_2024::*;
use std::sync::Arc;

/// Returns the trace of each namespace's informer.
pub(super) fn run(history: &History) -> Vec<Trace> {
    let budget = Arc::new(Budget::default());
    let servers = (0..history.namespaces.len()).map(|namespace| Server { history, namespace });
    let mut clients = Vec::from_iter(servers.map(|server| Client::start(server, budget.clone())));
    let mut schedule = BTreeSet::from_iter(clients.iter().map(Client::next_step));
    let mut rollbacks = 0;
    while let Some((now, namespace)) = schedule.pop_first().filter(|(now, _)| *now < END) {
        let client = &mut clients[namespace];
        client.step(now);
        client.follow_rollbacks(now, rollbacks);
        schedule.insert(client.next_step());
        if client.rollbacks.count() > rollbacks {
            rollbacks = client.rollbacks.count();
            for client in &mut clients {
                client.follow_rollbacks(now, rollbacks);
            }
            schedule = clients.iter().map(Client::next_step).collect();
        }
    }
    clients.into_iter().map(Client::into_trace).collect()
}

struct Client<'a> {
    server: Server<'a>,
    world: World,
    /// What is left of the response to the request in flight.
    response: Response,
    rollbacks: Rollbacks,
    trace: Trace,
}

impl<'a> Client<'a> {
    fn start(server: Server<'a>, budget: Arc<Budget>) -> Self {
        let mut config = config(ListStrategy::Auto);
        config.reflector.lists_first = server.history.lists_first();
        let mut world = World::with(config, server.history.seed * 1_000 + server.namespace as u64);
        world.now = Time::from_millis(START);
        world.informer.share_probe_budget(budget);
        world.input(Input::Start);
        let mut client = Client {
            server,
            world,
            response: Response::new(),
            rollbacks: Rollbacks::default(),
            trace: Trace::default(),
        };
        client.handle_outputs(START);
        client
    }

    /// The time of the next frame or deadline, and the namespace.
    fn next_step(&self) -> (u64, usize) {
        let deadline = self.world.deadline.expect("a reflector has a deadline").at.as_nanos().div_ceil(1_000_000);
        (self.response.front().map_or(deadline, |(at, _)| deadline.min(*at)), self.server.namespace)
    }

    fn step(&mut self, now: u64) {
        self.world.now = Time::from_millis(now);
        if self.world.deadline.is_some_and(|deadline| deadline.at <= self.world.now) {
            self.world.input(Input::Tick);
        } else {
            let (_, frame) = self.response.pop_front().unwrap();
            self.receive(now, frame);
        }
        self.handle_outputs(now);
    }

    fn follow_rollbacks(&mut self, now: u64, shared: u64) {
        self.world.now = Time::from_millis(now);
        if let Some(relist) = self.rollbacks.decide(self.world.now, shared, self.world.informer.has_found_rollback()) {
            self.world.relist(relist);
            self.handle_outputs(now);
        }
    }

    fn receive(&mut self, now: u64, frame: Frame) {
        let world = &mut self.world;
        match frame {
            Frame::Refused => world.refused(),
            Frame::Connected => world.connected(),
            Frame::Rejected { code, retry_after: None } => world.send_response(code, ""),
            Frame::Rejected { code, retry_after: Some(delay) } => {
                world.send_response_later(code, &(delay / SECOND).to_string());
            }
            Frame::Headers => world.head(200),
            Frame::State { version, objects } => {
                let (_, request) = *self.trace.requests.last().unwrap();
                if request != Request::Probe {
                    self.trace.lists.push(now);
                }
                world.body(&encode_state(request, &version.to_string(), &objects));
            }
            Frame::Event(change) => world.body(&event(change.kind, change.name, &change.version.to_string())),
            Frame::Bookmark(version) => world.body(&bookmark(&version.to_string())),
            Frame::Expired => world.body(&error_event(410, "Expired")),
            Frame::TooLarge => world.send_response(504, &too_large()),
            Frame::Closed => world.close(),
            Frame::Broken => world.broken(),
        }
    }

    /// Sends a new request to the server, and records the cache's progress.
    fn handle_outputs(&mut self, now: u64) {
        if self.world.has_sent() {
            let request = parse(&self.world.sent());
            self.trace.requests.push((now, request));
            self.response = self.server.respond(now, request);
        }
        if self.world.current.is_none() {
            self.response.clear();
        }
        if self.world.informer.has_synced() {
            if self.trace.versions.is_empty() {
                self.trace.at_sync = self.world.stored();
            }
            self.trace.versions.push((now, self.world.store.version().as_str().parse().unwrap()));
        }
    }

    fn into_trace(self) -> Trace {
        let warnings = self.world.failures.iter().filter(|failure| !failure.is_routine()).count();
        Trace { warnings, at_end: self.world.stored(), ..self.trace }
    }
}

fn parse(request: &wire::Request) -> Request {
    let number = |name| request.query_value(name)?.parse::<u64>().ok();
    let version = number("resourceVersion");
    if request.verb == Verb::List {
        return if number("limit") == Some(1) { Request::Probe } else { Request::List { not_older: version } };
    }
    let timeout = number("timeoutSeconds").unwrap() * SECOND;
    match request.query_value("sendInitialEvents") {
        Some(_) => Request::Stream { not_older: version, timeout },
        None => Request::Watch { from: version.unwrap(), timeout },
    }
}

fn encode_state(request: Request, version: &str, objects: &Objects) -> String {
    let versions = Vec::from_iter(objects.values().map(u64::to_string));
    let items = Vec::from_iter(objects.keys().copied().zip(versions.iter().map(String::as_str)));
    if matches!(request, Request::Stream { .. }) {
        String::from_iter(items.iter().map(|(name, version)| event("ADDED", name, version))) + &end_marker(version)
    } else {
        list(version, &items)
    }
}
