//! [`Elector`]: one election, shared by its request loop, its watch and the code that it guards.

use super::host::Host;
use super::lease::{LEASES, Lease, LeaseCall};
use super::options::LeaderElection;
use crate::base::clock::{Clock, random_seed, system_wall_clock};
use crate::base::error::Error;
use crate::base::observe::{ElectionEvent, Observed, Observer, notify_observer};
use crate::base::sync::{Arc, Mutex, Signal};
use crate::informers::factory::FactoryCore;
use crate::informers::informer::InformerSpec;
use informer_core::listener::Notification;
use informer_core::selector::FieldSelector;
use informer_core::{DynamicObject, Key};
use informer_operator::leader::{Election, End, Input, Output, Response};
use serde_json::Value;
use std::mem;
use std::time::{Duration, Instant};

/// A dry run delays the election's next request, so it gets no longer than a renewal does by default.
const DRY_RUN_TIMEOUT: Duration = Duration::from_secs(5);

/// A candidate for one Lease. A process can have several, and they can share one watch.
pub struct Elector {
    key: Key,
    identity: String,
    /// A label that every write sets.
    label: Option<(&'static str, String)>,
    clock: Clock,
    observer: Option<Observer>,
    /// The clock is read under this lock, so that leadership cannot be renewed after a caller saw it expire.
    state: Mutex<State>,
    /// Wakes the request loop.
    wake: Signal,
    /// Notified when leadership starts and when the election ends.
    changed: Arc<Signal>,
}

/// The election's state machine, and the progress of its requests.
struct State {
    election: Election,
    lease: Lease,
    has_led: bool,
    in_flight: CallKind,
    /// After a loss, the request loop waits for [`Input::Rejoin`] instead of ending.
    rejoins: bool,
    permission: Permission,
    /// The replica lacks a permission for its work.
    is_yielding: bool,
    /// A successful read does not clear the error of a write.
    error: Option<CallError>,
}

/// The last failed call.
struct CallError {
    message: String,
    is_write: bool,
}

/// The kind of a request about the Lease.
#[derive(Clone, Copy, PartialEq, Eq)]
enum CallKind {
    Read,
    Create,
    Update,
    DryRun,
}

/// Whether the candidate has shown that it may update its Lease. A standby would otherwise find out only at a takeover.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Permission {
    /// No dry run is wanted.
    NotChecked,
    /// A dry run follows the next response with a Lease.
    Unknown,
    DryRunDue,
    DryRunSent,
    /// This is final. A server that restarts responds with 403 for a moment, and that must not take Pods out of their Service.
    Confirmed,
}

/// What the request loop does next.
#[derive(Debug)]
pub enum ElectorStep {
    /// Make the call with this timeout, and pass its result to [`Elector::finish`].
    Call(LeaseCall, Duration),
    /// Wait past this generation of [`Elector::signal`], or until the instant.
    Wait(u64, Option<Instant>),
}

impl Elector {
    /// Creates a candidate that uses the clock, the observer and the `changed` signal of `factory`.
    pub(crate) fn new(options: LeaderElection, factory: &FactoryCore) -> Result<Self, String> {
        let (key, identity, timing) = options.resolve(&factory.config().namespace)?;
        if factory.config().refuses_declarations() {
            return Err("the client is offline".into());
        }
        let election = Election::new(&identity, timing, random_seed());
        Ok(Elector::of(key, identity, election, factory).checking_permission().rejoining(factory.operator.rejoins))
    }

    /// Like [`new`](Self::new), for a prepared election whose times are those of the factory's clock.
    pub(crate) fn of(key: Key, identity: String, election: Election, factory: &FactoryCore) -> Self {
        Elector {
            key,
            identity,
            label: None,
            clock: factory.clock(),
            observer: factory.observer(),
            state: Mutex::new(State {
                election,
                lease: Lease::default(),
                has_led: false,
                in_flight: CallKind::Read,
                rejoins: false,
                permission: Permission::NotChecked,
                is_yielding: false,
                error: None,
            }),
            wake: Signal::new(),
            changed: Arc::clone(factory.changed()),
        }
    }

    pub(crate) fn with_label(self, key: &'static str, value: &str) -> Self {
        Elector { label: Some((key, value.into())), ..self }
    }

    /// Sends dry runs until [`can_take_part`](Self::can_take_part) is true.
    pub(crate) fn checking_permission(self) -> Self {
        self.state.lock().permission = Permission::Unknown;
        self
    }

    /// Sets whether the caller passes [`Input::Rejoin`] after a loss. It then has to end the election with another input.
    pub(crate) fn rejoining(self, rejoins: bool) -> Self {
        self.state.lock().rejoins = rejoins;
        self
    }

    /// Replaces the durations. The election must not be under way.
    pub(crate) fn set_timing(&self, timing: informer_operator::leader::Timing) {
        self.state.lock().election = Election::new(&self.identity, timing, random_seed());
    }

    /// The Lease's namespace and name.
    pub fn key(&self) -> &Key {
        &self.key
    }

    /// This candidate's `holderIdentity`.
    pub fn identity(&self) -> &str {
        &self.identity
    }

    /// What the request loop waits on.
    pub fn signal(&self) -> &Signal {
        &self.wake
    }

    /// Spawns the request loop, which ends with the election.
    pub fn spawn(self: &Arc<Self>, host: &Arc<dyn Host>) {
        let elector = Arc::clone(self);
        let io = Arc::clone(host);
        let requests = async move {
            while let Some(step) = elector.next_step() {
                match step {
                    ElectorStep::Wait(seen, until) => match elector.start_dry_run() {
                        Some(lease) => elector.finish(io.dry_run_lease(&elector.key, lease, DRY_RUN_TIMEOUT).await),
                        None => io.wait(&elector.wake, seen, until).await,
                    },
                    ElectorStep::Call(call, timeout) => {
                        let delay = elector.yield_to_others(&*io, timeout).await;
                        elector.finish(io.call_lease(&elector.key, call, timeout - delay).await)
                    }
                }
            }
        };
        host.spawn_lease_loop("informer-election", Box::pin(requests));
    }

    /// Sets whether this replica takes a free Lease only if no other does so first.
    pub(crate) fn set_yielding(&self, is_yielding: bool) {
        self.state.lock().is_yielding = is_yielding;
    }

    /// Delays an acquisition by a part of its `timeout`, which it returns. The write then conflicts if another replica was faster.
    async fn yield_to_others(&self, host: &dyn Host, timeout: Duration) -> Duration {
        let yields = {
            let state = self.state.lock();
            state.is_yielding && state.in_flight != CallKind::Read
        };
        if !yields || self.is_leader() {
            return Duration::ZERO;
        }
        let delay = timeout / 2;
        let never = Signal::new();
        host.wait(&never, never.generation(), Some(self.clock.instant_now() + delay)).await;
        delay
    }

    /// Returns the Lease to send as a dry run, if one is due.
    fn start_dry_run(&self) -> Option<Value> {
        let mut state = self.state.lock();
        if state.permission != Permission::DryRunDue {
            return None;
        }
        state.permission = Permission::DryRunSent;
        state.in_flight = CallKind::DryRun;
        Some(state.lease.to_json())
    }

    fn next_step(&self) -> Option<ElectorStep> {
        let seen = self.wake.generation();
        self.handle(Input::Tick);
        let mut state = self.state.lock();
        match state.election.poll_output() {
            Output::Send { request, timeout } => {
                let mut call = state.lease.call(self.key.name(), request, system_wall_clock());
                if let (LeaseCall::Create(lease) | LeaseCall::Update(lease), Some((key, value))) =
                    (&mut call, &self.label)
                {
                    lease["metadata"]["labels"][*key] = value.as_str().into();
                }
                state.in_flight = match call {
                    LeaseCall::Get => CallKind::Read,
                    LeaseCall::Create(_) => CallKind::Create,
                    LeaseCall::Update(_) => CallKind::Update,
                };
                Some(ElectorStep::Call(call, timeout))
            }
            Output::Wait(until) => Some(ElectorStep::Wait(seen, until.and_then(|until| self.clock.instant(until)))),
            Output::Ended(_) if state.rejoins => Some(ElectorStep::Wait(seen, None)),
            Output::Ended(_) => None,
        }
    }

    /// Takes the result of the last call.
    pub fn finish(&self, result: Result<DynamicObject, Error>) {
        let mut state = self.state.lock();
        let kind = state.in_flight;
        let response = match result.map(|object| object.parse::<Lease>()) {
            Ok(Ok(lease)) if kind == CallKind::DryRun => Ok(Response::Lease(lease.record())),
            Ok(Ok(lease)) => {
                state.lease = lease;
                Ok(Response::Lease(state.lease.record()))
            }
            Ok(Err(error)) => Err(format!("the response is not a valid Lease: {error}")),
            Err(error) if error.is_not_found() => Ok(Response::NotFound),
            Err(error) if error.is_conflict() => Ok(Response::Conflict),
            Err(error) => Err(error.to_string()),
        };
        let is_write = kind != CallKind::Read;
        match &response {
            Ok(_) => {
                state.error.take_if(|error| is_write || !error.is_write);
            }
            Err(error) => state.error = Some(CallError { message: error.clone(), is_write }),
        }
        let has_checked_permission = state.permission.record(kind, response.as_ref().ok());
        drop(state);
        let response = response.unwrap_or_else(|error| {
            self.report(&ElectionEvent::RequestFailed(error));
            Response::Failed
        });
        if kind != CallKind::DryRun {
            self.handle(Input::Response(response));
        }
        if has_checked_permission {
            self.changed.notify();
        }
    }

    /// Describes an informer of this Lease alone. A factory-wide selector or transform could hide it.
    pub fn watch_spec(&self) -> InformerSpec<DynamicObject> {
        let name = FieldSelector::eq("metadata.name", self.key.name()).expect("the name was validated");
        InformerSpec::of(LEASES).without_defaults().namespace(self.key.namespace()).fields(&name)
    }

    /// Takes a notification from a Lease informer. Other Leases are ignored.
    pub fn watched(&self, notification: &Notification<DynamicObject>) {
        if notification.key() != self.key.borrowed() {
            return;
        }
        if matches!(notification, Notification::Deleted { .. }) {
            self.handle(Input::Watched(""));
        } else if let Ok(lease) = notification.object().parse::<Lease>() {
            self.handle(Input::Watched(&lease.record().holder));
        }
    }

    /// Compares the clock with the renew deadline.
    pub(crate) fn is_leader(&self) -> bool {
        let state = self.state.lock();
        state.election.is_leader(self.clock.now())
    }

    /// Returns when leadership expires (`None` if not leading), or why the election has ended.
    pub(crate) fn check(&self) -> Result<Option<Instant>, End> {
        self.handle(Input::Tick);
        let election = &self.state.lock().election;
        election.ended().map_or_else(|| Ok(election.leading_until().and_then(|until| self.clock.at(until))), Err)
    }

    /// True if the Lease was lost, released or abandoned. Like [`check`](Self::check), it first advances the election.
    pub(crate) fn has_ended(&self) -> bool {
        self.check().is_err()
    }

    /// True once the server has accepted an update of the Lease, or a dry run of one.
    pub(crate) fn can_take_part(&self) -> bool {
        self.state.lock().permission == Permission::Confirmed
    }

    /// True while a dry run is due or in flight. A candidate that has created the Lease leads before it has ever updated it.
    pub(crate) fn is_checking_permission(&self) -> bool {
        self.state.lock().permission.is_being_checked()
    }

    pub(crate) fn holder(&self) -> Option<String> {
        self.state.lock().election.holder().map(String::from)
    }

    pub(crate) fn last_error(&self) -> Option<String> {
        self.state.lock().error.as_ref().map(|error| error.message.clone())
    }

    /// Ends the election, unless this candidate leads. One lock covers both, so no work can have started in between.
    pub(crate) fn end_campaign(&self) {
        let mut state = self.state.lock();
        if state.election.leading_until().is_none() {
            state.rejoins = false;
            state.election.handle(self.clock.now(), Input::Release);
        }
        drop(state);
        self.wake.notify();
    }

    pub(crate) fn lease_duration(&self) -> Duration {
        self.state.lock().election.timing().lease_duration()
    }

    /// Releases the Lease, and keeps the request loop for [`campaign_again`](Self::campaign_again).
    pub(crate) fn step_down(&self) {
        self.pass(Input::Release);
    }

    /// Begins a new election. The last one must have ended.
    pub(crate) fn campaign_again(&self) {
        let timing = self.state.lock().election.timing();
        self.set_timing(timing);
        self.wake.notify();
    }

    /// Passes an input to the election. The request loop ends after a `Release` or an `Abandon`.
    pub(crate) fn handle(&self, input: Input<'_>) {
        if matches!(input, Input::Release | Input::Abandon) {
            self.state.lock().rejoins = false;
        }
        self.pass(input);
    }

    /// Passes an input to the election, and reports a resulting change of leadership.
    fn pass(&self, input: Input<'_>) {
        let is_tick = input == Input::Tick;
        let mut state = self.state.lock();
        let State { election, has_led, error, .. } = &mut *state;
        let had_ended = election.ended().is_some();
        let previous = election.holder().map(String::from);
        election.handle(self.clock.now(), input);
        let ended = election.ended().filter(|_| !had_ended);
        let event = if let Some(end) = ended {
            mem::take(has_led).then_some(ElectionEvent::StoppedLeading(end))
        } else if election.leading_until().is_some() {
            (!mem::replace(has_led, true)).then_some(ElectionEvent::StartedLeading)
        } else if election.holder() != previous.as_deref() {
            *error = None;
            election.holder().map(|holder| ElectionEvent::NewLeader(holder.into()))
        } else {
            None
        };
        drop(state);
        if ended.is_some() || !is_tick {
            self.wake.notify();
        }
        if ended.is_some() || event.is_some() {
            self.changed.notify();
        }
        if let Some(event) = event {
            self.report(&event);
        }
    }

    fn report(&self, event: &ElectionEvent) {
        notify_observer(self.observer.as_ref(), &Observed::Election { lease: self.key.borrowed(), event });
    }
}

impl Permission {
    fn is_being_checked(self) -> bool {
        matches!(self, Permission::DryRunDue | Permission::DryRunSent)
    }

    /// Takes the response to a call, or `None` if it has failed. Returns true if that has shown the permission or ended a check.
    fn record(&mut self, kind: CallKind, response: Option<&Response>) -> bool {
        if matches!(self, Permission::NotChecked | Permission::Confirmed) {
            return false;
        }
        let was_being_checked = self.is_being_checked();
        // The server checks the permission before it looks for a conflict.
        *self = match (kind, response) {
            (CallKind::Update | CallKind::DryRun, Some(Response::Lease(_) | Response::Conflict)) => {
                Permission::Confirmed
            }
            (CallKind::Read | CallKind::Create, Some(Response::Lease(_))) => Permission::DryRunDue,
            _ => Permission::Unknown,
        };
        *self == Permission::Confirmed || (was_being_checked && !self.is_being_checked())
    }
}
