//! [`Coordinator`]: the decisions of a multi-namespace informer, without its object type.

use super::member::{Member, MemberId, NamespaceStatus};
use super::summaries::{Summaries, Summary};
use super::table::PendingTable;
use crate::informer::control::Control;
use crate::informer::untyped::{Action, ControlInput};
use crate::informer::{HandlerId, InformerConfig, Notice};
use crate::reflector::awaiting_install::DiscoveryCache;
use crate::reflector::probe_budget::SharedProbeBudget;
use crate::reflector::rollback::Relist;
use crate::reflector::{Health, Phase};
use crate::time::{Deadline, Duration, Time};
use crate::wire::{Request, RequestId};
use alloc::boxed::Box;
use alloc::collections::{BTreeMap, BTreeSet, VecDeque};
use alloc::string::String;
use alloc::sync::Arc;
use core::fmt;

/// The only handler of each namespace's machine. It is full while any real handler is.
const BACKPRESSURE: HandlerId = HandlerId(0);

/// Whether there is one watch for each namespace, or one for all.
enum Mode {
    PerNamespace,
    /// The cluster-wide list has neither completed nor been forbidden. Holds the namespaces to fall back to.
    Undecided(BTreeSet<String>),
    ClusterWide,
}

/// What the driver must do next.
pub(super) enum Step {
    /// Perform an action of the machine whose objects are in `row`.
    Action { row: usize, action: Action },
    /// Apply the commit that is prepared in `row` to one namespace of the store.
    CommitIn { row: usize, namespace: Arc<str> },
    /// Remove the objects of a namespace from the store.
    Remove(Arc<str>),
}

/// The state of a [`MultiNamespace`](super::MultiNamespace), which documents the methods that the two have in common.
pub(super) struct Coordinator {
    config: InformerConfig,
    seed: u64,
    mode: Mode,
    /// Attaches and resyncs the handlers. It is never started.
    handlers: Control,
    handlers_row: usize,
    members: BTreeMap<MemberId, Box<Member>>,
    next_member: MemberId,
    /// The members that may have outputs. The oldest goes first, so a namespace is removed before it is listed again.
    active: BTreeSet<MemberId>,
    /// Current for each member that is not `active`.
    summaries: Summaries,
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
    pub(super) probe_budget: Option<Arc<dyn SharedProbeBudget>>,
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

impl Coordinator {
    pub(super) fn new(config: InformerConfig, seed: u64, table: &mut dyn PendingTable) -> Self {
        Coordinator {
            handlers_row: table.add_row(config.queue),
            handlers: Control::new(config.clone(), seed),
            config,
            seed,
            mode: Mode::PerNamespace,
            members: BTreeMap::new(),
            next_member: 0,
            active: BTreeSet::new(),
            summaries: Summaries::default(),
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
            probe_budget: None,
            is_absent: false,
            changes: VecDeque::new(),
        }
    }

    pub(super) fn set_namespaces(&mut self, now: Time, mut namespaces: BTreeSet<String>, table: &mut dyn PendingTable) {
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
                member.handle(now, ControlInput::Stop, table);
                self.active.insert(*id);
            }
        }
        for namespace in namespaces {
            self.add(now, namespace, table);
        }
    }

    /// Creates the informer of one more namespace, with the current clock, backpressure and round of catching up.
    fn add(&mut self, now: Time, namespace: String, table: &mut dyn PendingTable) {
        let name = Arc::from(namespace.as_str());
        let mut config = self.config.clone();
        config.reflector.namespace = Some(namespace).filter(|namespace| !namespace.is_empty());
        // A streaming list shows before its commit whether the role allows a cluster-wide watch.
        config.reflector.lists_first &= !matches!(self.mode, Mode::Undecided(_));
        let row = table.add_row(config.queue);
        let mut member = Member::new(name, Control::new(config, self.seed), row);
        if let Some(WallClock { unix, at }) = self.wall_clock {
            member.handle(now, ControlInput::WallClock(unix.saturating_add(now.since(at))), table);
        }
        member.handle(now, ControlInput::AddHandler { id: BACKPRESSURE, resync: None }, table);
        member.handle(now, ControlInput::Backlog { id: BACKPRESSURE, full: self.is_held_up() }, table);
        member.handle(now, ControlInput::CatchUp(self.latest_round), table);
        if let Some(budget) = &self.probe_budget {
            member.machine.reflector.share_probe_budget(Arc::clone(budget));
        }
        if let Some(cache) = &self.discovery {
            member.machine.reflector.share_discovery(Arc::clone(cache));
        }
        if self.started {
            member.handle(now, ControlInput::Start, table);
        }
        self.members.insert(self.next_member, Box::new(member));
        self.active.insert(self.next_member);
        self.next_member += 1;
    }

    pub(super) fn handle(&mut self, now: Time, input: ControlInput<'_>, table: &mut dyn PendingTable) {
        match input {
            ControlInput::Tick => {}
            ControlInput::Start => {
                if matches!(self.mode, Mode::Undecided(_)) && !self.started && !self.is_stopped() {
                    self.add(now, String::new(), table);
                }
                self.started = true;
                self.broadcast(now, ControlInput::Start, table);
            }
            ControlInput::Stop => {
                self.handlers.handle(now, ControlInput::Stop, table.row(self.handlers_row));
                self.broadcast(now, ControlInput::Stop, table);
            }
            ControlInput::Refresh => self.broadcast(now, ControlInput::Refresh, table),
            ControlInput::CatchUp(round) => {
                self.requested = self.requested.max(round);
                self.latest_round = self.latest_round.max(round);
                let siblings = self.members.len().saturating_sub(1);
                for member in self.members.values_mut() {
                    member.machine.reflector.share_relist_limit(siblings);
                }
                self.broadcast(now, ControlInput::CatchUp(round), table);
            }
            ControlInput::WallClock(unix) => {
                self.wall_clock = Some(WallClock { unix, at: now });
                self.broadcast(now, ControlInput::WallClock(unix), table);
            }
            ControlInput::Connected { id } => self.respond(now, id, |id| ControlInput::Connected { id }, table),
            ControlInput::Head { id, head } => self.respond(now, id, |id| ControlInput::Head { id, head }, table),
            ControlInput::Body { id, bytes } => self.respond(now, id, |id| ControlInput::Body { id, bytes }, table),
            ControlInput::End { id, end } => self.respond(now, id, |id| ControlInput::End { id, end }, table),
            ControlInput::AddHandler { .. } | ControlInput::RemoveHandler { .. } | ControlInput::Backlog { .. } => {
                let was_full = self.is_held_up();
                self.handlers.handle(now, input, table.row(self.handlers_row));
                if self.is_held_up() != was_full {
                    self.broadcast(now, ControlInput::Backlog { id: BACKPRESSURE, full: !was_full }, table);
                }
            }
        }
    }

    /// The machine that waits for `Decoded` or `Committed`, and its row. None waits for the commit that removes a
    /// namespace.
    pub(super) fn take_waiting(&mut self) -> Option<(&mut Control, usize)> {
        let id = self.waiting.take()?;
        let member = self.members.get_mut(&id)?;
        self.active.insert(id);
        Some((&mut member.machine, member.row))
    }

    /// The machine that belongs to no namespace, and its row.
    pub(super) fn handlers_machine(&mut self) -> (&mut Control, usize) {
        (&mut self.handlers, self.handlers_row)
    }

    /// Fires the timers that are due. Call it before each input.
    pub(super) fn tick(&mut self, now: Time, table: &mut dyn PendingTable) {
        self.handlers.handle(now, ControlInput::Tick, table.row(self.handlers_row));
        if self.deadline.take_if(|deadline| deadline.at <= now).is_none() {
            return;
        }
        for id in self.summaries.due(now) {
            self.send(now, id, ControlInput::Tick, table);
        }
    }

    /// The upper half of a request's id names the member, and the lower half is the member's own id for it.
    fn respond<'a>(
        &mut self,
        now: Time,
        id: RequestId,
        input: impl FnOnce(RequestId) -> ControlInput<'a>,
        table: &mut dyn PendingTable,
    ) {
        self.send(now, (id.0 >> 32) as MemberId, input(RequestId(id.0 & u64::from(u32::MAX))), table);
    }

    fn send(&mut self, now: Time, id: MemberId, input: ControlInput<'_>, table: &mut dyn PendingTable) {
        if let Some(member) = self.members.get_mut(&id) {
            member.handle(now, input, table);
            self.active.insert(id);
        }
    }

    fn broadcast(&mut self, now: Time, input: ControlInput<'_>, table: &mut dyn PendingTable) {
        for member in self.members.values_mut() {
            member.handle(now, input, table);
        }
        self.active.extend(self.members.keys());
    }

    pub(super) fn poll(&mut self, table: &mut dyn PendingTable) -> Step {
        let now = self.handlers.clock.now();
        let row = self.handlers_row;
        loop {
            if let Some(action) = self.handlers.outputs.pop_front() {
                if !matches!(action, Action::Notice(Notice::Phase(_))) {
                    return Step::Action { row, action };
                }
            } else if let Some(id) = self.active.first() {
                if let Some(step) = self.poll_member(*id, table) {
                    return step;
                }
            } else if self.is_absent && self.share_polling(now, table) {
                continue;
            } else if self.is_absent && self.is_installed() {
                self.is_absent = false;
                return Step::Action { row, action: Action::Notice(Notice::Installed) };
            } else if !self.has_synced() && self.may_sync(now) {
                self.handlers.mark_synced();
            } else {
                break;
            }
        }
        if self.caught_up < self.requested && self.has_synced() {
            self.caught_up = self.caught_up.max(self.complete_round(now));
        }
        let phase = self.combined_phase();
        if core::mem::replace(&mut self.phase, phase) != phase {
            return Step::Action { row, action: Action::Notice(Notice::Phase(phase)) };
        }
        self.deadline = self.summaries.next_due().and_then(|id| self.members[&id].deadline);
        let own = Deadline::sooner(self.handlers.deadline(), self.skip_deadline(now));
        Step::Action { row, action: Action::Wait(Deadline::sooner(self.deadline, own)) }
    }

    /// The highest round that each namespace has completed or is left out of.
    fn complete_round(&mut self, now: Time) -> u64 {
        let of_failing = self
            .summaries
            .failing()
            .filter_map(|id| Some(self.members.get_mut(&id)?.catch_up_or_skip(now, self.requested)));
        of_failing.chain(self.summaries.lowest_round()).min().unwrap_or(self.requested)
    }

    /// When the next forbidden namespace is left out of the catch-up in progress.
    fn skip_deadline(&self, now: Time) -> Option<Deadline> {
        if self.caught_up >= self.requested {
            return None;
        }
        let at =
            self.summaries.failing().filter_map(|id| self.members[&id].revoked_at()).filter(|at| *at > now).min()?;
        Some(Deadline { at, why: "a namespace stays forbidden" })
    }

    /// Takes one output of a member, and returns what the driver must do about it.
    fn poll_member(&mut self, id: MemberId, table: &mut dyn PendingTable) -> Option<Step> {
        let member = self.members.get_mut(&id).expect("an active member exists");
        let outer = |request: RequestId| RequestId((u64::from(id) << 32) | request.0);
        let row = member.row;
        let action = match member.machine.poll() {
            Action::Send(request) => Some(Action::Send(Request { id: outer(request.id), ..request })),
            Action::Cancel(request) => Some(Action::Cancel(outer(request))),
            Action::Pause(request) => Some(Action::Pause(outer(request))),
            Action::Resume(request) => Some(Action::Resume(outer(request))),
            Action::Decode(job) => {
                self.waiting = Some(id);
                Some(Action::Decode(job))
            }
            Action::Commit if member.is_cluster_wide() => {
                self.waiting = Some(id);
                self.mode = Mode::ClusterWide;
                Some(Action::Commit)
            }
            Action::Commit => {
                self.waiting = Some(id);
                return Some(Step::CommitIn { row, namespace: Arc::clone(&member.namespace) });
            }
            Action::Notice(Notice::Phase(_) | Notice::Synced | Notice::Installed)
            | Action::Attach(_)
            | Action::Begin(_)
            | Action::Complete(_)
            | Action::Detach(_)
            | Action::Resync(_) => None,
            action @ Action::Notice(Notice::NotInstalled) => {
                (!core::mem::replace(&mut self.is_absent, true)).then_some(action)
            }
            Action::Notice(Notice::Failure(failure))
                if failure.code == 403 && matches!(self.mode, Mode::Undecided(_)) =>
            {
                self.fall_back(table);
                Some(Action::Notice(Notice::NamespaceFallback))
            }
            Action::Notice(Notice::Failure(failure)) => {
                member.record_failure(self.handlers.clock.now(), &failure);
                Some(Action::Notice(Notice::Failure(failure)))
            }
            action @ (Action::Notice(_) | Action::Unwanted) => Some(action),
            Action::Wait(_) if member.removed => {
                self.active.remove(&id);
                self.summaries.replace(id, member.summary, Summary::default());
                self.waiting = None;
                table.remove_row(row);
                // A cluster-wide member is removed only before its first commit.
                let member = self.members.remove(&id).filter(|member| !member.is_cluster_wide())?;
                return Some(Step::Remove(member.namespace));
            }
            Action::Wait(deadline) => {
                member.clear_past_failures();
                self.active.remove(&id);
                member.deadline = deadline;
                let summary = member.summarize();
                self.summaries.replace(id, core::mem::replace(&mut member.summary, summary), summary);
                self.confirmations
                    .extend(member.take_confirmation().map(|round| (Arc::clone(&member.namespace), round)));
                self.changes.extend(member.take_change().map(|status| (Arc::clone(&member.namespace), status)));
                None
            }
        };
        action.map(|action| Step::Action { row, action })
    }

    /// Replaces the cluster-wide member with one for each namespace.
    fn fall_back(&mut self, table: &mut dyn PendingTable) {
        if let Mode::Undecided(namespaces) = core::mem::replace(&mut self.mode, Mode::PerNamespace) {
            self.set_namespaces(self.handlers.clock.now(), namespaces, table);
        }
    }

    pub(super) fn poll_change(&mut self) -> Option<(Arc<str>, NamespaceStatus)> {
        self.changes.pop_front()
    }

    /// Lets one namespace poll for a resource that is not installed, and wakes the others when it is found. Returns
    /// true if a member has outputs.
    fn share_polling(&mut self, now: Time, table: &mut dyn PendingTable) -> bool {
        let is_found = self.members.values().any(|member| member.is_listed());
        let mut has_poller = false;
        for (id, member) in &mut self.members {
            if member.machine.reflector.set_passive(now, has_poller && !is_found) {
                member.handle(now, ControlInput::Tick, table);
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
            && !self.summaries.unsynced().any(|id| self.members[&id].delays_sync(now))
            && (self.members.is_empty() || self.members.values().any(|member| member.machine.has_synced()))
    }

    fn combined_phase(&self) -> Phase {
        if self.is_stopped() || !self.started {
            return self.handlers.phase();
        }
        self.summaries.in_worst_phase().map_or(Phase::Watching, |id| self.members[&id].machine.phase())
    }

    fn is_stopped(&self) -> bool {
        self.handlers.phase() == Phase::Stopped
    }

    pub(super) fn phase(&self) -> Phase {
        if self.is_stopped() { Phase::Stopped } else { self.phase }
    }

    pub(super) fn health(&self) -> Health {
        if self.active.is_empty() {
            return self.summaries.health();
        }
        self.members.values().map(|member| member.machine.health()).fold(Health::default(), |all, one| Health {
            last_contact: all.last_contact.max(one.last_contact),
            last_event: all.last_event.max(one.last_event),
            degraded_since: all.degraded_since.into_iter().chain(one.degraded_since).min(),
        })
    }

    pub(super) fn has_synced(&self) -> bool {
        self.handlers.has_synced()
    }

    pub(super) fn caught_up(&self) -> u64 {
        self.caught_up
    }

    pub(super) fn is_held_up(&self) -> bool {
        self.handlers.is_held_up()
    }

    /// Tries one watch of all namespaces first. Call it before any input.
    pub(super) fn try_cluster_wide(&mut self) {
        self.mode = Mode::Undecided(BTreeSet::new());
    }

    pub(super) fn share_discovery(&mut self, cache: Arc<dyn DiscoveryCache>) {
        self.discovery = Some(cache);
    }

    pub(super) fn is_catching_up(&self) -> bool {
        // A namespace that is forbidden may never complete its round.
        self.members.values().any(|member| member.machine.reflector.is_catching_up() && !member.is_forbidden())
    }

    pub(super) fn has_found_rollback(&self) -> bool {
        self.members.values().any(|member| member.machine.reflector.has_found_rollback())
    }

    pub(super) fn relist(&mut self, now: Time, relist: Relist, table: &mut dyn PendingTable) {
        for member in self.members.values_mut() {
            member.machine.relist(now, relist, table.row(member.row));
        }
        self.active.extend(self.members.keys());
    }

    pub(super) fn awaits_relist(&self) -> bool {
        // The other namespaces are not ready, so their keys are held anyway.
        let is_ready = |member: &Member| member.machine.has_synced() && !member.is_forbidden();
        self.members.values().any(|member| member.machine.reflector.awaits_relist() && is_ready(member))
    }

    pub(super) fn catch_up_namespace(&mut self, now: Time, namespace: &str, round: u64, table: &mut dyn PendingTable) {
        self.latest_round = self.latest_round.max(round);
        let is_target = |member: &Member| &*member.namespace == namespace && !member.removed;
        if let Some((id, member)) = self.members.iter_mut().find(|(_, member)| is_target(member)) {
            if !member.machine.reflector.is_catching_up() {
                member.machine.reflector.share_relist_limit(0);
            }
            member.handle(now, ControlInput::CatchUp(round), table);
            self.active.insert(*id);
        }
    }

    pub(super) fn poll_confirmation(&mut self) -> Option<(Arc<str>, u64)> {
        self.confirmations.pop_front()
    }
}

impl fmt::Debug for Coordinator {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "informer of {} in {} namespaces, {}", self.handlers.resource(), self.members.len(), self.phase())
    }
}
