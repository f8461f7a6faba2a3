//! [`MultiNamespace`]: one list and watch per namespace behind the interface of a single informer machine.
//!
//! ```text
//!  namespace a: Informer ──┐  commits, each limited
//!  namespace b: Informer ──┼─ to its namespace ─────► one store ──► one set of handlers
//!  namespace c: Informer ──┘
//! ```
//!
//! For a controller's related kinds, it can try one cluster-wide watch first. Both outcomes are final, and the store is empty until
//! then, so it never mixes the two.
//!
//! ```text
//! undecided ── first commit ──► cluster-wide
//!     └─────── 403 ───────────► per namespace
//! ```

mod member;
pub(crate) mod plumbing;

pub use member::NamespaceStatus;

use super::{HandlerId, Informer, InformerConfig, Input, Notice, Output};
use crate::reflector::awaiting_install::DiscoveryCache;
use crate::reflector::{Health, Phase};
use crate::store::Commit;
use crate::time::{Deadline, Duration, Time};
use crate::wire::{Request, RequestId};
use alloc::boxed::Box;
use alloc::collections::{BTreeMap, BTreeSet, VecDeque};
use alloc::string::String;
use alloc::sync::Arc;
use core::fmt;
use member::Member;

/// The only handler of each namespace's machine. It is full while any real handler is.
const BACKPRESSURE: HandlerId = HandlerId(0);

/// Identifies a member. A namespace that is removed and added again gets a new id, so a late response cannot reach it.
type MemberId = u32;

/// Whether there is one watch for each namespace, or one for all.
enum Mode {
    PerNamespace,
    /// The cluster-wide list has neither completed nor been forbidden. Holds the namespaces to fall back to.
    Undecided(BTreeSet<String>),
    ClusterWide,
}

/// An informer over a changing set of namespaces.
///
/// It is driven like an [`Informer`], except that many requests are in flight, and that each `Decode` and `Commit` must be
/// completed before the next poll. It syncs when at least one namespace is listed, and each of the others is listed, forbidden
/// or has failed for 30 s. Without namespaces it syncs at the start.
pub struct MultiNamespace<T> {
    config: InformerConfig,
    seed: u64,
    mode: Mode,
    /// Attaches and resyncs the handlers. It is never started.
    handlers: Informer<T>,
    members: BTreeMap<MemberId, Box<Member<T>>>,
    next_member: MemberId,
    /// The members that may have outputs. The oldest goes first, so a namespace is removed before it is listed again.
    active: BTreeSet<MemberId>,
    /// The member that waits for `Decoded` or `Committed`.
    waiting: Option<MemberId>,
    /// The earliest deadline of any member.
    deadline: Option<Deadline>,
    started: bool,
    wall_clock: Option<WallClock>,
    phase: Phase,
    /// The highest `Input::CatchUp`, and the highest that is complete.
    requested: u64,
    caught_up: u64,
    /// The highest round of the informer or of any namespace. The first list of a new namespace confirms it.
    latest_round: u64,
    /// The rounds that namespaces have completed since the driver last asked.
    confirmations: VecDeque<(Arc<str>, u64)>,
    discovery: Option<Arc<dyn DiscoveryCache>>,
    /// `Notice::NotInstalled` was reported, and `Notice::Installed` not since.
    is_absent: bool,
    changes: VecDeque<(Arc<str>, NamespaceStatus)>,
}

/// The last `Input::WallClock`, kept for namespaces that are added later.
#[derive(Clone, Copy)]
struct WallClock {
    unix: Duration,
    at: Time,
}

impl<T> MultiNamespace<T> {
    /// Creates a machine without namespaces. Each namespace is read with the settings in `config`.
    pub fn new(config: InformerConfig, seed: u64) -> Self {
        MultiNamespace {
            handlers: Informer::new(config.clone(), seed),
            config,
            seed,
            mode: Mode::PerNamespace,
            members: BTreeMap::new(),
            next_member: 0,
            active: BTreeSet::new(),
            waiting: None,
            deadline: None,
            started: false,
            wall_clock: None,
            phase: Phase::Idle,
            requested: 0,
            caught_up: 0,
            latest_round: 0,
            confirmations: VecDeque::new(),
            discovery: None,
            is_absent: false,
            changes: VecDeque::new(),
        }
    }

    /// Starts watching the namespaces that are new, and removes those that are left out.
    pub fn set_namespaces(&mut self, now: Time, mut namespaces: BTreeSet<String>) {
        if self.is_stopped() {
            return;
        }
        match &mut self.mode {
            Mode::PerNamespace => {}
            Mode::Undecided(fallback) => {
                *fallback = namespaces;
                return;
            }
            Mode::ClusterWide => return,
        }
        for (id, member) in self.members.iter_mut().filter(|(_, member)| !member.removed) {
            if !namespaces.remove(&*member.namespace) {
                member.removed = true;
                member.machine.handle(now, Input::Stop);
                self.active.insert(*id);
            }
        }
        for namespace in namespaces {
            self.add(now, namespace);
        }
    }

    /// Creates the informer of one more namespace, with the current clock, backpressure and round of catching up.
    fn add(&mut self, now: Time, namespace: String) {
        let name = Arc::from(namespace.as_str());
        let mut config = self.config.clone();
        config.reflector.namespace = Some(namespace).filter(|namespace| !namespace.is_empty());
        let mut machine = Informer::new(config, self.seed);
        if let Some(WallClock { unix, at }) = self.wall_clock {
            machine.handle(now, Input::WallClock(unix.saturating_add(now.since(at))));
        }
        machine.handle(now, Input::AddHandler { id: BACKPRESSURE, resync: None });
        machine.handle(now, Input::Backlog { id: BACKPRESSURE, full: self.is_held_up() });
        machine.handle(now, Input::CatchUp(self.latest_round));
        if let Some(cache) = &self.discovery {
            machine.reflector.share_discovery(Arc::clone(cache));
        }
        if self.started {
            machine.handle(now, Input::Start);
        }
        self.members.insert(self.next_member, Box::new(Member::new(name, machine)));
        self.active.insert(self.next_member);
        self.next_member += 1;
    }

    /// Takes one input, as [`Informer::handle`] does.
    pub fn handle(&mut self, now: Time, input: Input<'_, T>) {
        self.tick(now);
        match input {
            Input::Tick => {}
            Input::Start => {
                if matches!(self.mode, Mode::Undecided(_)) && !self.started && !self.is_stopped() {
                    self.add(now, String::new());
                }
                self.started = true;
                self.broadcast(now, || Input::Start);
            }
            Input::Stop => {
                self.handlers.handle(now, Input::Stop);
                self.broadcast(now, || Input::Stop);
            }
            Input::Refresh => self.broadcast(now, || Input::Refresh),
            Input::CatchUp(round) => {
                self.requested = self.requested.max(round);
                self.latest_round = self.latest_round.max(round);
                let siblings = self.members.len().saturating_sub(1);
                for member in self.members.values_mut() {
                    member.machine.reflector.share_relist_limit(siblings);
                }
                self.broadcast(now, || Input::CatchUp(round));
            }
            Input::WallClock(unix) => {
                self.wall_clock = Some(WallClock { unix, at: now });
                self.broadcast(now, || Input::WallClock(unix));
            }
            Input::Connected { id } => self.respond(now, id, |id| Input::Connected { id }),
            Input::Head { id, head } => self.respond(now, id, |id| Input::Head { id, head }),
            Input::Body { id, bytes } => self.respond(now, id, |id| Input::Body { id, bytes }),
            Input::End { id, end } => self.respond(now, id, |id| Input::End { id, end }),
            Input::Decoded(_) | Input::Committed(_) => {
                // No member waits for the commit that removes a namespace.
                if let Some(id) = self.waiting.take() {
                    self.send(now, id, input);
                }
            }
            Input::AddHandler { .. } | Input::RemoveHandler { .. } | Input::Backlog { .. } | Input::Fed(_) => {
                let was_full = self.is_held_up();
                self.handlers.handle(now, input);
                if self.is_held_up() != was_full {
                    self.broadcast(now, || Input::Backlog { id: BACKPRESSURE, full: !was_full });
                }
            }
        }
    }

    fn tick(&mut self, now: Time) {
        self.handlers.handle(now, Input::Tick);
        if self.deadline.take_if(|deadline| deadline.at <= now).is_none() {
            return;
        }
        for (id, member) in &mut self.members {
            if member.deadline.is_some_and(|deadline| deadline.at <= now) {
                member.machine.handle(now, Input::Tick);
                self.active.insert(*id);
            }
        }
    }

    /// The upper half of a request's id names the member, and the lower half is the member's own id for it.
    fn respond<'a>(&mut self, now: Time, id: RequestId, input: impl FnOnce(RequestId) -> Input<'a, T>) {
        self.send(now, (id.0 >> 32) as MemberId, input(RequestId(id.0 & u64::from(u32::MAX))));
    }

    fn send(&mut self, now: Time, id: MemberId, input: Input<'_, T>) {
        if let Some(member) = self.members.get_mut(&id) {
            member.machine.handle(now, input);
            self.active.insert(id);
        }
    }

    fn broadcast<'a>(&mut self, now: Time, input: impl Fn() -> Input<'a, T>) {
        for member in self.members.values_mut() {
            member.machine.handle(now, input());
        }
        self.active.extend(self.members.keys());
    }

    /// Returns the next thing to do, as [`Informer::poll_output`] does.
    pub fn poll_output(&mut self) -> Output<T> {
        let now = self.handlers.clock.now();
        loop {
            if let Some(output) = self.handlers.outputs.pop_front() {
                if !matches!(output, Output::Notice(Notice::Phase(_))) {
                    return output;
                }
            } else if let Some(id) = self.active.first() {
                if let Some(output) = self.poll_member(*id) {
                    return output;
                }
            } else if self.is_absent && self.share_polling(now) {
                continue;
            } else if self.is_absent && self.is_installed() {
                self.is_absent = false;
                return Output::Notice(Notice::Installed);
            } else if !self.has_synced() && self.may_sync(now) {
                self.handlers.mark_synced();
            } else {
                break;
            }
        }
        if self.caught_up < self.requested && self.has_synced() {
            let rounds = self.members.values_mut().map(|member| member.catch_up_or_skip(now, self.requested));
            self.caught_up = self.caught_up.max(rounds.min().unwrap_or(self.requested));
        }
        let phase = self.combined_phase();
        if core::mem::replace(&mut self.phase, phase) != phase {
            return Output::Notice(Notice::Phase(phase));
        }
        self.deadline = self.members.values().map(|member| member.deadline).fold(None, Deadline::sooner);
        let own = Deadline::sooner(self.handlers.deadline(), self.skip_deadline(now));
        Output::Wait(Deadline::sooner(self.deadline, own))
    }

    /// When the next forbidden namespace is left out of the catch-up in progress.
    fn skip_deadline(&self, now: Time) -> Option<Deadline> {
        if self.caught_up >= self.requested {
            return None;
        }
        let at = self.members.values().filter_map(|member| member.revoked_at()).filter(|at| *at > now).min()?;
        Some(Deadline { at, why: "a namespace stays forbidden" })
    }

    /// Takes one output of a member, and returns what the driver must do about it.
    fn poll_member(&mut self, id: MemberId) -> Option<Output<T>> {
        let member = self.members.get_mut(&id).expect("an active member exists");
        let outer = |request: RequestId| RequestId((u64::from(id) << 32) | request.0);
        match member.machine.poll_output() {
            Output::Send(request) => Some(Output::Send(Request { id: outer(request.id), ..request })),
            Output::Cancel(request) => Some(Output::Cancel(outer(request))),
            Output::Pause(request) => Some(Output::Pause(outer(request))),
            Output::Resume(request) => Some(Output::Resume(outer(request))),
            Output::Decode(job) => {
                self.waiting = Some(id);
                Some(Output::Decode(job))
            }
            Output::Commit(commit) if member.is_cluster_wide() => {
                self.waiting = Some(id);
                self.mode = Mode::ClusterWide;
                Some(Output::Commit(commit))
            }
            Output::Commit(commit) => {
                self.waiting = Some(id);
                Some(Output::Commit(commit.in_namespace(&member.namespace)))
            }
            Output::Notice(Notice::Phase(_) | Notice::Synced | Notice::Installed)
            | Output::Attach(_)
            | Output::Begin(_)
            | Output::Complete(_)
            | Output::Detach(_)
            | Output::Resync(_) => None,
            output @ Output::Notice(Notice::NotInstalled) => {
                (!core::mem::replace(&mut self.is_absent, true)).then_some(output)
            }
            Output::Notice(Notice::Failure(failure))
                if failure.code == 403 && matches!(self.mode, Mode::Undecided(_)) =>
            {
                self.fall_back();
                Some(Output::Notice(Notice::NamespaceFallback))
            }
            Output::Notice(Notice::Failure(failure)) => {
                member.record_failure(self.handlers.clock.now(), &failure);
                Some(Output::Notice(Notice::Failure(failure)))
            }
            output @ (Output::Notice(_) | Output::Unwanted(_)) => Some(output),
            Output::Wait(_) if member.removed => {
                self.active.remove(&id);
                self.waiting = None;
                // A cluster-wide member is removed only before its first commit.
                let member = self.members.remove(&id).filter(|member| !member.is_cluster_wide())?;
                Some(Output::Commit(Commit::remove_namespace(member.namespace)))
            }
            Output::Wait(deadline) => {
                member.clear_past_failures();
                self.active.remove(&id);
                member.deadline = deadline;
                self.confirmations
                    .extend(member.take_confirmation().map(|round| (Arc::clone(&member.namespace), round)));
                self.changes.extend(member.take_change().map(|status| (Arc::clone(&member.namespace), status)));
                None
            }
        }
    }

    /// Replaces the cluster-wide member with one for each namespace.
    fn fall_back(&mut self) {
        if let Mode::Undecided(namespaces) = core::mem::replace(&mut self.mode, Mode::PerNamespace) {
            self.set_namespaces(self.handlers.clock.now(), namespaces);
        }
    }

    /// Returns the next namespace whose status has changed. Drain it after each [`poll_output`](Self::poll_output).
    pub fn poll_change(&mut self) -> Option<(Arc<str>, NamespaceStatus)> {
        self.changes.pop_front()
    }

    /// Lets one namespace poll for a resource that is not installed, and wakes the others when it is found. Returns
    /// true if a member has outputs.
    fn share_polling(&mut self, now: Time) -> bool {
        let is_found = self.members.values().any(|member| member.is_listed());
        let mut has_poller = false;
        for (id, member) in &mut self.members {
            if member.machine.reflector.set_passive(now, has_poller && !is_found) {
                member.machine.handle(now, Input::Tick);
                self.active.insert(*id);
            }
            has_poller |= member.awaits_install();
        }
        !self.active.is_empty()
    }

    fn is_installed(&self) -> bool {
        self.members.values().any(|member| member.is_listed())
            && !self.members.values().any(|member| member.awaits_install())
    }

    fn may_sync(&self, now: Time) -> bool {
        self.started
            && !self.is_stopped()
            && !self.members.values().any(|member| member.delays_sync(now))
            && (self.members.is_empty() || self.members.values().any(|member| member.machine.has_synced()))
    }

    fn combined_phase(&self) -> Phase {
        if self.is_stopped() || !self.started {
            return self.handlers.phase();
        }
        let phases = self.members.values().map(|member| member.machine.phase());
        phases
            .max_by_key(|phase| (*phase == Phase::Backoff, !matches!(phase, Phase::Watching | Phase::Polling)))
            .unwrap_or(Phase::Watching)
    }

    fn is_stopped(&self) -> bool {
        self.handlers.phase() == Phase::Stopped
    }

    /// `Backoff` if any namespace is backing off, and `Watching` only if all are watched.
    pub fn phase(&self) -> Phase {
        if self.is_stopped() { Phase::Stopped } else { self.phase }
    }

    /// The latest contact and event of any namespace, and the start of the longest-lasting failure.
    pub fn health(&self) -> Health {
        self.members.values().map(|member| member.machine.health()).fold(Health::default(), |all, one| Health {
            last_contact: all.last_contact.max(one.last_contact),
            last_event: all.last_event.max(one.last_event),
            degraded_since: all.degraded_since.into_iter().chain(one.degraded_since).min(),
        })
    }

    /// True once the handlers are attached. It stays true when namespaces are added.
    pub fn has_synced(&self) -> bool {
        self.handlers.has_synced()
    }

    /// The highest [`Input::CatchUp`] that is complete. A namespace that cannot sync, or has been forbidden for 10 s, is
    /// skipped, and does not become ready before it has caught up.
    pub fn caught_up(&self) -> u64 {
        self.caught_up
    }

    /// True while a handler is full, which pauses every namespace.
    pub fn is_held_up(&self) -> bool {
        self.handlers.is_held_up()
    }
}

impl<T> fmt::Debug for MultiNamespace<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "informer of {} in {} namespaces, {}", self.handlers.resource(), self.members.len(), self.phase())
    }
}
