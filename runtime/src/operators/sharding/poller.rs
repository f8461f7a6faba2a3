//! [`LeasePoller`]: lists the Leases of a sharded controller once per retry period.
//!
//! A watch would not do, because only a consistent read proves that a Lease has not been renewed.

use crate::base::clock::Clock;
use crate::base::error::Error;
use crate::base::observe::{ElectionEvent, Observed, Observer, notify_observer};
use crate::base::sync::{Arc, Mutex, Signal};
use crate::client::api::{ListOptions, ObjectList};
use crate::informers::factory::FactoryCore;
use crate::operators::leader::Lease;
use crate::operators::leader::host::Host;
use informer_core::selector::LabelSelector;
use informer_core::time::Time;
use informer_core::{DynamicObject, Key};
use informer_operator::__private::leader::list_failed;
use informer_operator::__private::sharding::Assignment;
use informer_operator::leader::Timing;
use std::time::{Duration, Instant};

/// Every Lease of a sharded controller has this label, with the name from `Sharding::new`.
pub(super) const GROUP_LABEL: &str = "informer-shard-group";

/// Keeps an [`Assignment`] up to date, and deletes the member Leases of departed replicas.
pub struct LeasePoller {
    /// The namespace of the Leases, and the group's name.
    pub(super) group: Key,
    pub(super) timing: Timing,
    pub(super) assignment: Mutex<Assignment>,
    /// Why the last list failed.
    pub(super) list_error: Mutex<Option<String>>,
    pub(super) selector: LabelSelector,
    schedule: Mutex<Schedule>,
    clock: Clock,
    observer: Option<Observer>,
    wake: Signal,
    /// Notified after each list.
    changed: Arc<Signal>,
}

/// When to list next, and the member Leases of departed replicas that are still to be deleted.
struct Schedule {
    /// When the next list is due; `None` after a stop.
    next_list: Option<Time>,
    departed: Vec<Key>,
}

/// What the request loop does next.
pub enum PollStep {
    /// List the Leases, and pass this time and the result to [`LeasePoller::listed`].
    List(ListOptions, Time),
    /// Delete this Lease, and pass the result to [`LeasePoller::deleted`].
    Delete(Key),
    /// Wait past this generation of [`LeasePoller::signal`], or until the instant.
    Wait(u64, Option<Instant>),
}

impl LeasePoller {
    pub(super) fn new(
        group: Key,
        timing: Timing,
        assignment: Assignment,
        factory: &FactoryCore,
    ) -> Result<Self, String> {
        Ok(LeasePoller {
            selector: LabelSelector::eq(GROUP_LABEL, group.name())
                .map_err(|error| format!("the name is not a valid label value: {error}"))?,
            group,
            timing,
            assignment: Mutex::new(assignment),
            list_error: Mutex::default(),
            schedule: Mutex::new(Schedule { next_list: Some(Time::ZERO), departed: Vec::new() }),
            clock: factory.clock(),
            observer: factory.observer(),
            wake: Signal::new(),
            changed: Arc::clone(factory.changed()),
        })
    }

    /// The namespace of the Leases.
    pub fn namespace(&self) -> &str {
        self.group.namespace()
    }

    /// The timeout of each request.
    pub fn timeout(&self) -> Duration {
        self.timing.renew_deadline()
    }

    /// What the request loop waits on.
    pub fn signal(&self) -> &Signal {
        &self.wake
    }

    /// Spawns the request loop, which ends after a stop.
    pub fn spawn(self: &Arc<Self>, host: &Arc<dyn Host>) {
        let poller = Arc::clone(self);
        let io = Arc::clone(host);
        let timeout = self.timeout();
        let requests = async move {
            while let Some(step) = poller.step() {
                match step {
                    PollStep::Wait(seen, until) => io.wait(&poller.wake, seen, until).await,
                    PollStep::List(options, sent) => {
                        poller.listed(sent, io.list_leases(poller.namespace(), options, timeout).await);
                    }
                    PollStep::Delete(key) => poller.deleted(io.delete_lease(key, timeout).await),
                }
            }
        };
        host.spawn_lease_loop("informer-shards", Box::pin(requests));
    }

    /// Returns the next step of the request loop, or `None` after a stop.
    pub fn step(&self) -> Option<PollStep> {
        let seen = self.wake.generation();
        let mut schedule = self.schedule.lock();
        let now = self.clock.now();
        let due = schedule.next_list?;
        if now >= due {
            schedule.next_list = Some(now + self.timing.retry_period());
            return Some(PollStep::List(ListOptions::default().labels(self.selector.clone()), now));
        }
        Some(schedule.departed.pop().map_or(PollStep::Wait(seen, self.clock.at(due)), PollStep::Delete))
    }

    /// Takes the result of a list.
    pub fn listed(&self, sent: Time, result: Result<ObjectList<DynamicObject>, Error>) {
        let parse = |object: &DynamicObject| match object.parse::<Lease>() {
            Ok(lease) => Ok((lease.name().to_string(), lease.record())),
            Err(error) => Err(format!("the list contains an invalid Lease: {error}")),
        };
        let leases: Result<Vec<_>, _> =
            result.map_err(|error| error.to_string()).and_then(|list| list.items.iter().map(parse).collect());
        *self.list_error.lock() = leases.as_ref().err().cloned();
        match leases {
            Ok(leases) => {
                let mut assignment = self.assignment.lock();
                assignment.listed(sent, self.clock.now(), leases);
                let departed = assignment.departed().map(|name| Key::new(self.namespace(), name)).collect();
                drop(assignment);
                self.schedule.lock().departed = departed;
            }
            Err(error) => {
                list_failed(&mut self.assignment.lock(), sent);
                self.report(error);
            }
        }
        self.changed.notify();
    }

    /// Takes the result of a delete, which another replica may have made first.
    pub fn deleted(&self, result: Result<(), Error>) {
        if let Some(error) = result.err().filter(|error| !error.is_not_found()) {
            self.schedule.lock().departed.clear();
            self.report(error.to_string());
        }
    }

    pub(super) fn list_now(&self) {
        if let Some(due) = &mut self.schedule.lock().next_list {
            *due = Time::ZERO;
        }
        self.wake.notify();
    }

    pub(super) fn stop(&self) {
        self.schedule.lock().next_list = None;
        self.wake.notify();
    }

    fn report(&self, error: String) {
        let event = &ElectionEvent::RequestFailed(error);
        notify_observer(self.observer.as_ref(), &Observed::Election { lease: self.group.borrowed(), event });
    }
}
