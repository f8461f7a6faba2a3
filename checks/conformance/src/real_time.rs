//! Plays a scenario in real time, with the scripted server on a loopback port.
//!
//! All real-time runtimes share this code, and differ only in their [`Adapter`]. Times count from the informer's start.

use crate::loopback::Loopback;
use crate::outcome::{Event, Outcome, What};
use crate::scenario::{Action, HandlerSpec, IndexName, Scenario};
use crate::script::Script;
use crate::translate;
use informer_core::informer::Notice;
use informer_core::reflector::Phase;
use informer_core::{DynamicObject, Resource};
use informer_runtime::base::observe::Observed;
use informer_runtime::client::config::{Config, TokenCell};
use informer_runtime::informers::factory::FactoryOptions;
use informer_runtime::informers::handler::{HandlerOptions, Registration};
use informer_runtime::informers::informer::{InformerHandle, InformerSpec};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

/// Timeout for a stop, after which the run counts as hung.
const STOP_TIMEOUT: Duration = Duration::from_secs(10);

/// The runtime-specific operations that a scenario needs.
pub trait Adapter: Sized {
    /// The runtime's name in an outcome.
    const NAME: &'static str;

    /// Creates a factory with one informer, without starting it.
    fn new(config: Config, options: FactoryOptions, spec: InformerSpec<DynamicObject>) -> Self;
    /// The informer.
    fn informer(&self) -> &InformerHandle<DynamicObject>;
    /// Adds a handler.
    fn handle(&self, options: HandlerOptions, function: Handler) -> Registration;
    /// Starts the informer.
    fn start(&self);
    /// Pauses the driver if `held` is true, and resumes it otherwise.
    fn hold(&self, held: bool);
    /// Stops the factory. Returns true if it stopped before the timeout.
    fn stop(&self, timeout: Duration) -> bool;
}

/// The event handler that the runner passes to an [`Adapter`].
pub type Handler = Box<dyn FnMut(&informer_core::listener::Notification<DynamicObject>) + Send>;

/// The observations so far.
#[derive(Default)]
struct Observations {
    events: BTreeMap<String, Vec<Event>>,
    errors: Vec<crate::outcome::ErrorEntry>,
    phase: Option<Phase>,
    /// The run has ended, so later events are not recorded.
    finished: bool,
}

/// Records what handlers and observers receive, with timestamps.
#[derive(Clone)]
struct Recorder {
    epoch: Instant,
    seen: Arc<Mutex<Observations>>,
}

impl Recorder {
    fn at_ms(&self) -> u64 {
        u64::try_from(self.epoch.elapsed().as_millis()).unwrap_or(u64::MAX)
    }

    fn lock(&self) -> MutexGuard<'_, Observations> {
        self.seen.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn event(&self, handler: &str, event: impl FnOnce(u64) -> Event) {
        let mut seen = self.lock();
        let at_ms = self.at_ms();
        if !seen.finished {
            seen.events.entry(handler.to_owned()).or_default().push(event(at_ms));
        }
    }

    #[allow(clippy::wildcard_enum_match_arm)] // outcomes do not record the other observations
    fn observe(&self, observed: &Observed<'_>, handlers: &[HandlerSpec]) {
        let mut seen = self.lock();
        let at_ms = self.at_ms();
        if seen.finished {
            return;
        }
        match observed {
            Observed::Notice { notice: Notice::Failure(failure), .. } => {
                seen.errors.push(translate::error(at_ms, failure));
            }
            Observed::Notice { notice: Notice::Phase(phase), .. } => seen.phase = Some(*phase),
            Observed::HandlerDisconnected { handler } => {
                let spec = handlers.iter().find(|spec| spec.name == *handler);
                seen.errors.extend(spec.map(|spec| translate::overflow_error(at_ms, spec)));
            }
            _ => {}
        }
    }
}

/// A scheduled action of the scenario.
enum Step<'a> {
    Add(&'a HandlerSpec),
    Remove(&'a str),
    Command(&'a Action),
}

impl Step<'_> {
    /// The order of steps that are due at the same time.
    fn rank(&self) -> u8 {
        match self {
            Step::Add(_) => 0,
            Step::Remove(_) => 1,
            Step::Command(_) => 2,
        }
    }
}

/// Plays `scenario` from its start to its `runForMs`.
///
/// # Panics
/// If no loopback port is available, or the adapter rejects the scenario's informer.
pub fn run<A: Adapter>(scenario: &Scenario) -> Outcome {
    let epoch = Instant::now();
    let loopback = Arc::new(Loopback::start(Script::new(&scenario.server), epoch).expect("a loopback port"));
    let recorder = Recorder { epoch, seen: Arc::new(Mutex::new(Observations::default())) };
    let token = TokenCell::default();
    let mut config = Config::from_url(&format!("http://{}", loopback.addr())).expect("a loopback address is a URL");
    if let Some(first) = scenario.first_token() {
        token.set(first);
        config = config.with_token_source(token.clone());
    }
    let adapter = A::new(config, options(scenario, &loopback, &recorder, &token), spec(scenario));
    if scenario.informer.indexes.contains(&IndexName::Namespace) && !scenario.resource.namespaced {
        adapter
            .informer()
            .try_index("namespace", |object| object.key().namespace().to_owned())
            .expect("the index name is unused");
    }

    let mut agenda: Vec<(u64, Step<'_>)> = Vec::new();
    for spec in &scenario.handlers {
        agenda.push((spec.add_at_ms, Step::Add(spec)));
        agenda.extend(spec.remove_at_ms.map(|at| (at, Step::Remove(&spec.name))));
    }
    agenda.extend(scenario.commands.iter().map(|command| (command.at_ms, Step::Command(&command.what))));
    agenda.sort_by_key(|(at_ms, step)| (*at_ms, step.rank()));

    let mut handlers = BTreeMap::new();
    let mut stopped_at_ms = None;
    let mut started = false;
    let mut perform = |what: Step<'_>| match what {
        Step::Add(spec) => drop(handlers.insert(spec.name.clone(), add(&adapter, scenario, spec, &recorder))),
        Step::Remove(name) => {
            if let Some(registration) = handlers.get(name) {
                Registration::remove(registration);
            }
        }
        Step::Command(Action::Stop) => {
            if adapter.stop(STOP_TIMEOUT) {
                stopped_at_ms.get_or_insert(recorder.at_ms());
            }
        }
        Step::Command(Action::Pause) => adapter.hold(true),
        Step::Command(Action::Resume) => adapter.hold(false),
        Step::Command(Action::SetToken(text)) => token.set(text.as_str()),
    };
    for (at_ms, what) in agenda {
        // Handlers and commands at time 0 precede the start, except a stop, which follows it as in virtual time.
        if !started && (at_ms > 0 || matches!(what, Step::Command(Action::Stop))) {
            adapter.start();
            started = true;
        }
        if at_ms > scenario.run_for_ms {
            break;
        }
        sleep_until(epoch, at_ms);
        perform(what);
    }
    if !started {
        adapter.start();
    }
    sleep_until(epoch, scenario.run_for_ms);

    let mut outcome = Outcome::new(&scenario.name, A::NAME);
    {
        let mut seen = recorder.lock();
        seen.finished = true;
        outcome.errors = std::mem::take(&mut seen.errors);
        outcome.phase = translate::phase(seen.phase.unwrap_or(Phase::Idle));
        outcome.handlers = std::mem::take(&mut seen.events);
        for spec in &scenario.handlers {
            outcome.handlers.entry(spec.name.clone()).or_default();
        }
        outcome.store = adapter.informer().read(|store| translate::store(store, &scenario.informer.indexes));
        outcome.requests = loopback.requests();
    }
    outcome.stopped_at_ms = stopped_at_ms;
    adapter.stop(STOP_TIMEOUT);
    outcome
}

fn sleep_until(epoch: Instant, at_ms: u64) {
    thread::sleep((epoch + Duration::from_millis(at_ms)).saturating_duration_since(Instant::now()));
}

/// Factory options that record the informer's activity, and let the script decide whether a request may connect.
fn options(scenario: &Scenario, loopback: &Arc<Loopback>, recorder: &Recorder, token: &TokenCell) -> FactoryOptions {
    let mut options = FactoryOptions::default();
    options.seed = Some(scenario.seed);
    let observing = recorder.clone();
    let handlers = scenario.handlers.clone();
    options.observer = Some(Arc::new(move |observed: &Observed<'_>| observing.observe(observed, &handlers)));
    let server = Arc::clone(loopback);
    let token = token.clone();
    let with_token = scenario.first_token().is_some();
    options.gate = Some(Arc::new(move |request: &informer_core::wire::Request| {
        let query: Vec<_> = request.query.iter().map(|(name, value)| ((*name).to_owned(), value.clone())).collect();
        let mut headers = vec![
            ("accept".to_owned(), request.accept.to_owned()),
            ("accept-encoding".to_owned(), request.accept_encoding.to_owned()),
        ];
        if with_token && let Some(secret) = token.get() {
            headers.push(("authorization".to_owned(), format!("Bearer {}", secret.expose())));
        }
        server.gate(&request.path, &query, &headers)
    }));
    options
}

fn spec(scenario: &Scenario) -> InformerSpec<DynamicObject> {
    let config = translate::config(scenario);
    let resource: Resource = config.reflector.resource.clone();
    InformerSpec::of(resource).configured(config).resync(Duration::from_millis(scenario.informer.resync_ms))
}

/// Adds a handler that records its events, and stalls as `spec` says.
fn add<A: Adapter>(adapter: &A, scenario: &Scenario, spec: &HandlerSpec, recorder: &Recorder) -> Registration {
    let mut options = HandlerOptions::named(&spec.name);
    options.resync = Some(Duration::from_millis(scenario.resync_ms(spec)));
    options.overflow = translate::overflow(spec.overflow);
    let name = spec.name.clone();
    let sync_recorder = recorder.clone();
    options.on_synced = Some(Arc::new(move || sync_recorder.event(&name, |at_ms| Event { at_ms, what: What::Synced })));
    let name = spec.name.clone();
    let handler_recorder = recorder.clone();
    let stall = Duration::from_millis(spec.stall_ms);
    let registration = adapter.handle(
        options,
        Box::new(move |notification| {
            handler_recorder.event(&name, |at_ms| translate::event(at_ms, notification));
            thread::sleep(stall);
        }),
    );
    // A removal is complete when no call is running. A stop does not count as a removal.
    let watched = registration.clone();
    let name = spec.name.clone();
    let recorder = recorder.clone();
    thread::spawn(move || {
        if watched.wait_finished().is_ok() && watched.was_removed() {
            recorder.event(&name, |at_ms| Event { at_ms, what: What::Removed });
        }
    });
    registration
}
