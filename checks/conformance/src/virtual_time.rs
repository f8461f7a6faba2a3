//! Plays a scenario against the bare core in virtual time: deterministically, without clocks, threads or sockets.
//!
//! This is the driver from the module docs of [`informer_core::informer`], with no locks around the store and rings. It
//! simulates scripted responses, handlers whose calls take time, and the user's commands.
//!
//! Within one instant, the informer's timers fire first. The scripted steps (adding and removing handlers, commands,
//! network arrivals) follow in the order in which they were scheduled, and handler calls come last. Time then jumps to
//! the next step that is due.
//!
//! The runner also asserts the state machine's contract: deadlines are in the future, at most one request is in flight,
//! a stop cancels it, and no body stays paused, since decoding takes no time here.
//!
//! ```
//! use informer_conformance::outcome::{Phase, What};
//! use informer_conformance::scenario::Scenario;
//! use informer_conformance::virtual_time;
//!
//! let scenario = Scenario::from_str(r#"{
//!     "name": "n", "seed": 1, "runForMs": 1000, "informer": {"listStrategy": "paged"},
//!     "resource": {"group": "", "version": "v1", "resource": "pods", "kind": "Pod", "namespaced": true},
//!     "server": [{"when": {"verb": "list"}, "reply": {"afterMs": 5, "body": [{"json":
//!                     {"kind": "PodList", "apiVersion": "v1", "metadata": {"resourceVersion": "5"}, "items": []}}]}},
//!                {"when": {"verb": "watch"}, "reply": {"end": "hang"}}]
//! }"#).unwrap();
//! let outcome = virtual_time::run(&scenario);
//! assert_eq!(outcome.phase, Phase::Watching);
//! assert_eq!((outcome.handlers["h"][0].at_ms, &outcome.handlers["h"][0].what), (5, &What::Synced));
//! assert_eq!(outcome.requests[1].query["resourceVersion"], "5");
//! ```

mod answer;
mod handler;

use crate::outcome::{Outcome, Request, VIRTUAL, VIRTUAL_DELTA_FIFO};
use crate::scenario::{Action, Scenario, Verb};
use crate::script::{self, Script};
use crate::translate;
use answer::{Arrival, Response};
use handler::Handler;
use informer_core::DynamicObject;
use informer_core::decode::{Codec, NoGuard};
use informer_core::fifo::QueueKind;
use informer_core::informer::{HandlerId, Informer, Input, Notice, Output};
use informer_core::reflector::Phase;
use informer_core::store::Store;
use informer_core::time::{Duration, Time};
use informer_core::wire::{self, RequestId};
use std::collections::{BTreeMap, VecDeque};

/// Limit on the steps in one instant, beyond which the runner assumes a livelock and panics. The largest script has
/// 100,000 chunks without a delay.
pub const MAX_STEPS_PER_INSTANT: u64 = 10_000_000;

/// Plays `scenario` from its start to its `runForMs`.
///
/// # Panics
/// If the core violates the state machine's contract.
pub fn run(scenario: &Scenario) -> Outcome {
    run_with(scenario, QueueKind::InOrder)
}

/// Like [`run`], with the given kind of queue between the decoder and the store.
///
/// # Panics
/// If the core violates the state machine's contract.
pub fn run_with(scenario: &Scenario, queue: QueueKind) -> Outcome {
    let mut world = World::new(scenario, queue);
    world.play();
    world.into_outcome()
}

/// The whole simulation: the clock, the scripted server, the informer and its handlers.
struct World<'a> {
    scenario: &'a Scenario,
    now: Time,
    /// Pending steps, keyed by time and then by the order in which they were scheduled.
    agenda: BTreeMap<(Time, u64), Step>,
    scheduled: u64,
    script: Script,
    token: Option<String>,
    network: Network,
    /// Inputs that arrived while the driver is paused; `None` if it is running.
    buffered: Option<VecDeque<DriverInput>>,
    informer: Informer<DynamicObject>,
    codec: Codec<DynamicObject>,
    store: Store<DynamicObject>,
    handlers: Vec<Handler<'a>>,
    /// The informer's next deadline.
    deadline: Option<Time>,
    outcome: Outcome,
}

/// A scheduled step of the simulation.
enum Step {
    SetToken(String),
    Pause,
    Resume,
    Driver(DriverInput),
}

/// An input that the driver passes to the informer. It is buffered during a pause.
enum DriverInput {
    Start,
    Stop,
    AddHandler(usize),
    RemoveHandler(usize),
    Arrived(RequestId, Arrival),
}

/// Requests in flight and their HTTP/1.1 connections. A connection is reused after a response that ends cleanly.
#[derive(Default)]
struct Network {
    exchanges: BTreeMap<RequestId, Exchange>,
    /// The number of connections opened so far.
    connections_opened: u64,
    idle: Option<u64>,
    /// The request whose body the informer has paused.
    paused: Option<RequestId>,
}

/// A request in flight, and the connection that carries it.
struct Exchange {
    response: Response,
    connection: u64,
}

impl Network {
    /// Opens an exchange and returns the number of its connection, 0 if it was refused.
    fn open(&mut self, request: &wire::Request, response: Response) -> u64 {
        let connection = if response.is_refused() {
            0
        } else {
            let idle = self.idle.take().filter(|_| !request.fresh_connection);
            idle.unwrap_or_else(|| {
                self.connections_opened += 1;
                self.connections_opened
            })
        };
        self.exchanges.insert(request.id, Exchange { response, connection });
        debug_assert!(self.exchanges.len() <= 1, "at most one request of an informer is in flight");
        connection
    }

    /// Ends the exchange `id`, and keeps its connection if that can be reused.
    fn close(&mut self, id: RequestId) {
        if let Some(Exchange { response, connection }) = self.exchanges.remove(&id)
            && response.is_reusable()
        {
            self.idle = Some(connection);
        }
    }
}

impl<'a> World<'a> {
    fn new(scenario: &'a Scenario, queue: QueueKind) -> Self {
        let mut config = translate::config(scenario);
        config.queue = queue;
        let in_order = queue == QueueKind::InOrder;
        let mut store = Store::new(scenario.seed);
        for name in &scenario.informer.indexes {
            let index = translate::index(*name);
            if !store.has_index(index.name()) {
                store.add_index(index).expect("the index name is unused");
            }
        }
        let mut world = World {
            scenario,
            now: Time::ZERO,
            agenda: BTreeMap::new(),
            scheduled: 0,
            script: Script::new(&scenario.server),
            token: scenario.first_token().map(str::to_owned),
            network: Network::default(),
            buffered: None,
            informer: Informer::new(config, scenario.seed),
            codec: Codec::new(translate::resource(scenario)),
            store,
            handlers: scenario.handlers.iter().map(Handler::new).collect(),
            deadline: None,
            outcome: Outcome::new(&scenario.name, if in_order { VIRTUAL } else { VIRTUAL_DELTA_FIFO }),
        };
        world.schedule_script();
        world
    }

    /// Schedules the scenario's handlers and commands. Handlers added at time 0 precede the start.
    fn schedule_script(&mut self) {
        for (n, handler) in self.scenario.handlers.iter().enumerate() {
            self.schedule(Time::from_millis(handler.add_at_ms), Step::Driver(DriverInput::AddHandler(n)));
            if let Some(at_ms) = handler.remove_at_ms {
                self.schedule(Time::from_millis(at_ms), Step::Driver(DriverInput::RemoveHandler(n)));
            }
        }
        self.schedule(Time::ZERO, Step::Driver(DriverInput::Start));
        for command in &self.scenario.commands {
            let what = match &command.what {
                Action::Stop => Step::Driver(DriverInput::Stop),
                Action::Pause => Step::Pause,
                Action::Resume => Step::Resume,
                Action::SetToken(token) => Step::SetToken(token.clone()),
            };
            self.schedule(Time::from_millis(command.at_ms), what);
        }
    }

    fn schedule(&mut self, at: Time, what: Step) {
        self.scheduled += 1;
        self.agenda.insert((at, self.scheduled), what);
    }

    fn play(&mut self) {
        let end = Time::from_millis(self.scenario.run_for_ms);
        // Terminates because time advances in each round.
        while let Some(next) = self.next_instant().filter(|next| *next <= end) {
            debug_assert!(next > self.now || self.now == Time::ZERO, "time must advance");
            self.now = next;
            self.run_instant();
        }
    }

    fn next_instant(&self) -> Option<Time> {
        let scheduled = self.agenda.first_key_value().map(|((at, _), _)| *at);
        let timer = self.deadline.filter(|_| self.buffered.is_none());
        let calls = self.handlers.iter().filter_map(Handler::wakes_at).min();
        [scheduled, timer, calls].into_iter().flatten().min()
    }

    fn run_instant(&mut self) {
        if self.buffered.is_none() && self.deadline.is_some_and(|at| at <= self.now) {
            self.handle(Input::Tick);
        }
        let mut steps = 0;
        while let Some(next) = self.agenda.first_entry().filter(|next| next.key().0 <= self.now) {
            let what = next.remove();
            self.perform(what);
            steps += 1;
            assert!(steps < MAX_STEPS_PER_INSTANT, "{:?}: livelock: too many steps in one instant", self.now);
        }
        for handler in &mut self.handlers {
            handler.run(self.now);
        }
    }

    fn perform(&mut self, what: Step) {
        match what {
            Step::SetToken(token) => self.token = Some(token),
            Step::Pause => drop(self.buffered.get_or_insert_default()),
            Step::Resume => self.resume(),
            Step::Driver(what) => {
                if let DriverInput::Arrived(id, _) = &what {
                    self.schedule_arrival(*id); // the server keeps sending during a pause
                }
                match &mut self.buffered {
                    Some(buffered) => buffered.push_back(what),
                    None => self.drive(what),
                }
            }
        }
    }

    fn resume(&mut self) {
        let Some(buffered) = self.buffered.take() else { return };
        self.handle(Input::Tick);
        for what in buffered {
            self.drive(what);
        }
    }

    /// Passes one input of the driver to the informer.
    fn drive(&mut self, what: DriverInput) {
        match what {
            DriverInput::Start => self.handle(Input::Start),
            DriverInput::Stop => self.stop(),
            DriverInput::AddHandler(n) => {
                // A stopped informer has nothing to deliver.
                if self.informer.phase() != Phase::Stopped {
                    let resync = translate::resync(self.scenario, self.handlers[n].spec());
                    self.handle(Input::AddHandler { id: id_of(n), resync });
                }
            }
            DriverInput::RemoveHandler(n) => self.handle(Input::RemoveHandler { id: id_of(n) }),
            DriverInput::Arrived(id, arrival) => {
                // Discard data that was in transit when the request was cancelled.
                if self.network.exchanges.contains_key(&id) {
                    match arrival {
                        Arrival::Connected => self.handle(Input::Connected { id }),
                        Arrival::Head(head) => self.handle(Input::Head { id, head: &head }),
                        Arrival::Body(bytes) => self.handle(Input::Body { id, bytes: &bytes }),
                        Arrival::End(end) => {
                            self.network.close(id);
                            self.handle(Input::End { id, end: &end });
                        }
                    }
                }
            }
        }
    }

    fn stop(&mut self) {
        if self.informer.phase() == Phase::Stopped {
            return;
        }
        self.handle(Input::Stop);
        assert!(self.network.exchanges.is_empty(), "a stop cancels the request in flight");
        for handler in &mut self.handlers {
            handler.stop();
        }
        self.outcome.stopped_at_ms = Some(self.now.as_millis());
    }

    /// Passes one input to the informer and performs all the resulting outputs.
    fn handle(&mut self, input: Input<'_, DynamicObject>) {
        self.informer.handle(self.now, input);
        for _ in 0..MAX_STEPS_PER_INSTANT {
            match self.informer.poll_output() {
                Output::Send(request) => self.send(&request),
                Output::Cancel(id) => self.cancel(id),
                Output::Pause(id) => self.network.paused = Some(id),
                Output::Resume(id) => {
                    assert_eq!(self.network.paused.take(), Some(id), "only what was paused is resumed");
                }
                Output::Decode(mut job) => {
                    job.probe(&self.store);
                    let decoded = job.decode(&self.codec, &self.store.indexers(), &NoGuard);
                    self.informer.handle(self.now, Input::Decoded(decoded));
                }
                Output::Commit(commit) => {
                    let done = self.store.commit(commit);
                    for notification in &done.notifications {
                        for handler in &mut self.handlers {
                            handler.push(notification);
                        }
                    }
                    self.informer.handle(self.now, Input::Committed(done.into_receipt()));
                    self.remove_overflowed();
                }
                Output::Attach(id) => self.handlers[index_of(id)].attach(self.store.snapshot()),
                Output::Detach(id) => self.handlers[index_of(id)].leave(),
                Output::Resync(id) => self.handlers[index_of(id)].resync(self.store.snapshot()),
                Output::Notice(Notice::Failure(failure)) => {
                    self.outcome.errors.push(translate::error(self.now.as_millis(), &failure));
                }
                Output::Unwanted(_) | Output::Notice(_) => {}
                Output::Wait(deadline) => {
                    self.deadline = deadline.map(|deadline| {
                        assert!(deadline.at > self.now, "{:?}: {deadline:?} is not later than now", self.now);
                        deadline.at
                    });
                    assert_eq!(self.network.paused, None, "nothing waits to be decoded, so every body is read");
                    return;
                }
                Output::Begin(id) | Output::Complete(id) => panic!("{id:?}: no scenario begins with a saved state"),
            }
        }
        panic!("{:?}: livelock: the informer keeps producing outputs", self.now);
    }

    /// Removes the handlers that overflowed under the `disconnect` policy.
    fn remove_overflowed(&mut self) {
        for (n, handler) in self.handlers.iter().enumerate().filter(|(_, handler)| handler.overflowed()) {
            self.outcome.errors.push(translate::overflow_error(self.now.as_millis(), handler.spec()));
            self.informer.handle(self.now, Input::RemoveHandler { id: id_of(n) });
        }
    }

    fn send(&mut self, request: &wire::Request) {
        let at_ms = self.now.as_millis();
        let query: Vec<_> = request.query.iter().map(|(name, value)| ((*name).to_owned(), value.clone())).collect();
        let mut headers = vec![
            ("accept".to_owned(), request.accept.to_owned()),
            ("accept-encoding".to_owned(), request.accept_encoding.to_owned()),
        ];
        headers.extend(self.token.iter().map(|token| ("authorization".to_owned(), format!("Bearer {token}"))));
        let answer = self.script.request(at_ms, Verb::of(&query), &query, &headers);
        let mut record = Request::new(at_ms, &request.path, &query, &headers);
        record.unexpected = matches!(answer, script::Answer::Hang { unexpected: true });
        record.connection = self.network.open(request, Response::new(answer));
        self.outcome.requests.push(record);
        self.schedule_arrival(request.id);
    }

    fn schedule_arrival(&mut self, id: RequestId) {
        let Some(exchange) = self.network.exchanges.get_mut(&id) else { return };
        if let Some((delay_ms, arrival)) = exchange.response.next() {
            let at = self.now + Duration::from_millis(delay_ms);
            self.schedule(at, Step::Driver(DriverInput::Arrived(id, arrival)));
        }
    }

    /// Closes a request's connection, discarding its pending arrivals. The connection is not reused.
    fn cancel(&mut self, id: RequestId) {
        self.network.exchanges.remove(&id);
        if self.network.paused == Some(id) {
            self.network.paused = None;
        }
        self.agenda.retain(|_, what| !matches!(what, Step::Driver(DriverInput::Arrived(other, _)) if *other == id));
    }

    fn into_outcome(self) -> Outcome {
        let mut outcome = self.outcome;
        outcome.phase = translate::phase(self.informer.phase());
        outcome.store = translate::store(&self.store, &self.scenario.informer.indexes);
        outcome.handlers =
            self.handlers.into_iter().map(|handler| (handler.spec().name.clone(), handler.into_events())).collect();
        outcome
    }
}

fn id_of(handler: usize) -> HandlerId {
    HandlerId(handler as u64)
}

fn index_of(id: HandlerId) -> usize {
    usize::try_from(id.0).expect("a handler's id is its index in the scenario")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::outcome::{ErrorEntry, Event};

    const LIST: &str = r#"{"when": {"verb": "list"}, "reply": {"afterMs": 5, "body": [{"json": {"kind": "PodList",
        "apiVersion": "v1", "metadata": {"resourceVersion": "5"}, "items": [
            {"metadata": {"name": "a", "namespace": "ns", "uid": "u", "resourceVersion": "3"}}]}}]}}"#;

    fn played(rest: &str, server: &[&str]) -> Outcome {
        let server = server.join(",");
        let text = format!(
            r#"{{"name": "n", "seed": 1, "runForMs": 10000, "informer": {{"listStrategy": "paged"}}, {rest}
                "resource": {{"group": "", "version": "v1", "resource": "pods", "kind": "Pod", "namespaced": true}},
                "server": [{server}]}}"#
        );
        run(&Scenario::from_str(&text).unwrap_or_else(|error| panic!("{error}")))
    }

    /// A watch that sends one chunk after `after_ms`, with an ADDED event for each of `names`.
    fn watch(after_ms: u64, names: &[&str]) -> String {
        let event = |(n, name): (usize, &&str)| {
            let version = n + 6;
            format!(
                r#"{{"type": "ADDED", "object": {{"metadata":
                    {{"name": "{name}", "namespace": "ns", "uid": "u", "resourceVersion": "{version}"}}}}}}"#
            )
        };
        let text = serde_json::to_string(&names.iter().enumerate().map(event).collect::<String>()).unwrap();
        format!(
            r#"{{"when": {{"verb": "watch"}}, "reply": {{"body": [{{"afterMs": {after_ms}, "text": {text}}}], "end": "hang"}}}}"#
        )
    }

    fn describe(events: &[Event]) -> Vec<String> {
        events.iter().map(ToString::to_string).collect()
    }

    #[test]
    fn connection_is_reused_only_after_a_clean_end() {
        let outcome = played(
            "",
            &[
                r#"{"when": {"verb": "list"}, "times": 1, "reply": {"status": 500}}"#,
                r#"{"when": {"verb": "list"}, "times": 1, "reply": {"refuse": true}}"#,
                r#"{"when": {"verb": "list"}, "times": 1, "reply": {"end": "reset"}}"#,
                LIST,
                &watch(0, &[]),
            ],
        );
        let numbers: Vec<_> = outcome.requests.iter().map(|request| request.connection).collect();
        assert_eq!(numbers, [1, 0, 1, 2, 2], "a refused connection is 0, and a reset one is not reused");
    }

    #[test]
    fn stop_cancels_the_request_in_flight() {
        let outcome = played(
            r#""commands": [{"atMs": 100, "do": "stop"}],"#,
            &[r#"{"when": {"verb": "list"}, "reply": {"afterMs": 200}}"#],
        );
        assert_eq!((outcome.phase, outcome.stopped_at_ms), (crate::outcome::Phase::Stopped, Some(100)));
        assert_eq!(outcome.requests.len(), 1);
        assert_eq!(outcome.errors, [], "the response after the stop is discarded");
    }

    #[test]
    fn pause_delays_arrivals_but_not_handler_calls() {
        let rest = r#""handlers": [{"name": "h", "stallMs": 100}],
            "commands": [{"atMs": 50, "do": "pause"}, {"atMs": 500, "do": "resume"}],"#;
        let outcome = played(rest, &[LIST, &watch(60, &["b"])]);
        assert_eq!(describe(&outcome.handlers["h"]), ["add ns/a 3@5ms", "synced@105ms", "add ns/b 6@500ms"]);
    }

    #[test]
    fn a_handler_that_overflows_is_removed_and_named() {
        let rest = r#""handlers": [{"name": "slow", "stallMs": 1000, "overflow": {"policy": "disconnect", "limit": 2}},
            {"name": "fast"}],"#;
        let outcome = played(rest, &[LIST, &watch(100, &["b", "c", "d"])]);
        assert_eq!(describe(&outcome.handlers["slow"]), ["add ns/a 3@5ms", "removed@1005ms"]);
        assert_eq!(outcome.handlers["fast"].len(), 5);
        let [ErrorEntry { at_ms: 105, code: 0, reason, message, .. }] = &outcome.errors[..] else {
            panic!("{:?}", outcome.errors)
        };
        assert_eq!(reason, translate::HANDLER_OVERFLOW);
        assert!(message.contains("\"slow\""), "{message}");
    }

    #[test]
    fn handler_added_after_stop_receives_nothing() {
        let rest = r#""handlers": [{"name": "h", "addAtMs": 200}], "commands": [{"atMs": 100, "do": "stop"}],"#;
        let outcome = played(rest, &[LIST, &watch(0, &[])]);
        assert_eq!((outcome.stopped_at_ms, describe(&outcome.handlers["h"])), (Some(100), vec![]));
        assert_eq!(outcome.store.objects["ns/a"], "3", "the cache stays readable");
    }

    #[test]
    fn unscripted_request_is_recorded_as_unexpected() {
        let outcome = played("", &[LIST]);
        let unexpected: Vec<_> = outcome.requests.iter().map(|request| request.unexpected).collect();
        assert_eq!(unexpected, [false, true]);
    }

    #[test]
    fn each_request_carries_the_current_token() {
        let outcome = played(r#""commands": [{"atMs": 3, "do": "setToken", "token": "B"}],"#, &[LIST, &watch(0, &[])]);
        let tokens: Vec<_> = outcome.requests.iter().map(|request| request.headers["authorization"].as_str()).collect();
        assert_eq!(tokens, ["Bearer A", "Bearer B"]);
        assert!(!played("", &[LIST, &watch(0, &[])]).requests[0].headers.contains_key("authorization"));
    }
}
