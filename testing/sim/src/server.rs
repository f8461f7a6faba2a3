//! [`Server`]: the state machine. This file has the open calls, the timers and the order of outputs. [`route`] passes
//! each request to the submodule that handles it.
//!
//! ```text
//!  Request ──► route ──┬─► read ──► list body ─┐
//!                      │      └──► watch body ─┼─► ready queue ─► poll_output: Head, Body…, End
//!                      │      └──► waiting ────┘ (for a future version, at most 3 s)
//!                      └─► write ──► commit ──► log of the table ──► its watches become ready
//! ```
//!
//! Each open call is in `calls` exactly once; a call is in the ready queue only while it has something to send and is
//! not paused.

pub(crate) mod client_log;
mod cluster;
mod crd;
mod delete;
mod discovery;
mod faults;
mod garbage;
mod inspect;
mod namespaces;
pub(crate) mod observe;
mod patch;
mod placement;
mod prepare;
mod read;
mod rejection;
mod route;
mod size;
mod subresource;
mod uids;
mod versions;
mod write;

use crate::body::{ListBody, Remaining, WatchBody, WatchEnd, push_error};
use crate::common::{BUILTINS, Tier};
use crate::config::{Config, Options};
use crate::fault::{Rules, is_background};
use crate::message::{CallId, HttpRequest, Input, Output};
use crate::object::{Draft, StoredObject};
use crate::shape::Shape;
use crate::status::Status;
use crate::table::Table;
use informer_core::__private::wire::rfc3339;
use informer_core::object::{Key, Resource};
use informer_core::rng::Rng;
use informer_core::time::{Clock, Deadline, Duration, Time};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::Range;
use std::sync::Arc;

/// How long a read waits for a future resource version before it fails with 504.
const FUTURE_VERSION_TIMEOUT: Duration = Duration::from_secs(3);

/// Maximum size of a request body, as on the real server.
pub(crate) const MAX_BODY: usize = 3 * 1024 * 1024;

/// Lists above this size are compressed for clients that accept gzip, as on the real server.
const COMPRESS_ABOVE: usize = 128 * 1024;

/// Lists up to this size have a `Content-Length`. Go's HTTP server buffers this much before it switches to chunks.
const MAX_UNCHUNKED: usize = 2048;

/// A Kubernetes API server without clock, threads and sockets.
///
/// Drive it with [`handle`](Server::handle) and [`poll_output`](Server::poll_output), or change its objects directly:
/// [`put`](Server::put) and [`delete`](Server::delete) act at the time of the last input. The example of the
/// [crate](crate) does both.
///
/// | | `Cluster` | `informer serve` | `Server::new` |
/// |---|---|---|---|
/// | Timestamps | the system clock | the system clock | `Config::wall_clock` plus the driver's time; 2026-01-01 by default |
/// | Built-in kinds | all | all | CRDs; the others after `register_common` |
/// | Initial objects | four Namespaces | four Namespaces | none |
/// | Garbage collection by owner reference | on | with `--garbage-collect` | after `enable_garbage_collection` |
///
/// # Built-in kinds
///
/// Every stable kind that a real server stores is stored. Nothing acts on them: a webhook configuration, admission policy, quota or
/// APIService has no effect on requests.
///
/// A new object gets the status that a real server gives it, such as `replicas: 0` for a StatefulSet, or `phase` and `qosClass` for
/// a Pod. A Namespace also gets the label `kubernetes.io/metadata.name` and `kubernetes` in `spec.finalizers`. The two Event APIs
/// show the same objects, and so do `autoscaling/v1` and `autoscaling/v2`.
///
/// # Custom resources
///
/// A CRD that a real server rejects gets 422 with the same field paths. Common causes are:
///
/// - a field without a type, such as a `serde_json::Value`, or an array without `items`;
/// - `$ref`, `uniqueItems`, or a `type` inside `oneOf`;
/// - a default that does not fit its schema, or a list key that is neither required nor defaulted;
/// - a version without a schema, or anything but exactly one storage version.
///
/// `Server::put` skips the checks of the schema. Custom resources are pruned, defaulted and validated by the schema of the version
/// in the request.
///
/// Every served version of a CRD can be read, watched and written. As with the conversion strategy `None`, only `apiVersion`
/// changes: a field that the storage version does not declare is lost. `Server::hold_watches` holds only the version that it is
/// given.
///
/// # Rare differences from a real server
///
/// The manual's page "The simulator" has the common ones.
///
/// - Only `replicas`, the initial status, and the common defaults of Deployments, Services, Secrets and Namespaces are
///   set. An apply or `fieldValidation=Strict` rejects an unknown field of a built-in kind.
/// - A HorizontalPodAutoscaler in `autoscaling/v1` shows the CPU utilization metric, without the annotations for other
///   metrics. A write in that version keeps the other metrics.
/// - An alpha or beta version gets 404 until you add it with `Server::register`.
/// - A Namespace's `spec.finalizers` are ignored.
/// - An object is collected even if the version in its owner reference is not served. A foreground deletion never ends
///   if the owners block each other.
/// - A stored object gets a default that was added to its CRD at the next change of the top-level field that contains
///   it.
/// - After a field is removed from a CRD, reads lack it, but a running informer keeps it.
/// - A request body may have 3 MiB and 128 levels of nesting. An object above etcd's limit of 1.5 MiB gets 500. The
///   size of a built-in object is estimated from below, so one that is just above the limit may be stored.
///
/// # Validation
///
/// The simulator validates just these parts of a built-in object:
///
/// - metadata, and the types of fields;
/// - the fields of an Event in `events.k8s.io`;
/// - the duration of a Lease, and the count in a write to `scale`;
/// - the 1 MiB of data in a ConfigMap or Secret;
/// - duplicate port names;
/// - fields that exclude each other in a Pod, a Pod template or an update strategy;
/// - the common immutable fields, such as those of Jobs, StatefulSets, Pods, claims and role bindings;
/// - in the test kit, quantities, and a Pod template's labels, selector, restart policy, names, images, ports and
///   mounts.
///
/// The simulator skips a CEL rule, and warns, in these cases:
///
/// - The feature `cel` is off, as in `informer serve`.
/// - Its evaluation fails with an error.
/// - It uses `.?`, `type`, a URL function or a macro with two variables.
/// - It is longer than 4,096 bytes.
#[derive(Debug)]
pub struct Server {
    config: Config,
    clock: Clock,
    rng: Rng,
    version: u64,
    tables: Vec<Table>,
    /// `group/version/plural` → index into `tables`.
    routes: BTreeMap<String, usize>,
    calls: BTreeMap<CallId, Call>,
    waiting: BTreeSet<CallId>,
    ready: VecDeque<CallId>,
    outputs: VecDeque<Output>,
    /// Tables that `register_common` added and that `register` may still replace.
    replaceable: BTreeSet<usize>,
    /// The tables of [`Tier::Rare`].
    rare: Range<usize>,
    follows_system_clock: bool,
    faults: Rules,
    rejection: rejection::Rejection,
    client_writes: u64,
    client_log: client_log::ClientLog,
    observation: observe::Observation,
    collector: Option<garbage::Collector>,
    /// The table of Namespaces, if their life cycle is simulated.
    namespaces: Option<usize>,
    /// Refuses invalid Pod templates and quantities.
    checks_templates: bool,
    /// The request being handled is a dry run, so `store` and `remove` change nothing.
    dry_run: bool,
    stable_uids: Option<uids::StableUids>,
    /// Warnings for the response to the request being handled.
    warnings: Vec<String>,
    /// The warnings for the test kit that have not been taken yet.
    call_warnings: Vec<String>,
}

/// A request whose response is not complete.
#[derive(Debug)]
struct Call {
    work: Work,
    paused: bool,
    /// True while the call is in the ready queue.
    queued: bool,
}

/// What an open call still has to do.
#[derive(Debug)]
enum Work {
    List(ListBody),
    Watch(WatchBody),
    /// Delayed by a fault rule.
    Delayed {
        request: HttpRequest,
        until: Time,
    },
    /// Retried when the server reaches `version`, or failed with 504 at `until`.
    Waiting {
        request: HttpRequest,
        version: u64,
        until: Time,
        watch: bool,
    },
}

/// The result of handling a request.
enum Reply {
    Json {
        status: u16,
        text: String,
    },
    Text {
        status: u16,
        text: &'static str,
    },
    List(ListBody),
    Watch(WatchBody),
    /// Status 200 with a single ERROR event, which is how most watch failures are reported.
    WatchError(Status),
    Wait {
        version: u64,
        watch: bool,
    },
}

impl Server {
    /// Creates an empty server that serves only CustomResourceDefinitions.
    pub fn new(config: Config) -> Self {
        let mut server = Server {
            clock: Clock::default(),
            rng: Rng::derive(config.seed, "server"),
            version: config.first_version,
            tables: Vec::new(),
            routes: BTreeMap::new(),
            calls: BTreeMap::new(),
            waiting: BTreeSet::new(),
            ready: VecDeque::new(),
            outputs: VecDeque::new(),
            replaceable: BTreeSet::new(),
            rare: 0..0,
            follows_system_clock: false,
            faults: Rules::default(),
            rejection: Default::default(),
            client_writes: 0,
            client_log: Default::default(),
            observation: Default::default(),
            collector: None,
            namespaces: None,
            checks_templates: false,
            dry_run: false,
            stable_uids: None,
            warnings: Vec::new(),
            call_warnings: Vec::new(),
            config,
        };
        server.register_tier(Tier::Always);
        server
    }

    /// Serves one more resource.
    ///
    /// # Panics
    ///
    /// If the resource is already served.
    pub fn register(&mut self, resource: Resource, options: Options) {
        if let Some(at) = self.table_of(&resource).filter(|at| self.replaceable.remove(at)) {
            self.tables[at].reshape(Shape::new(&resource, options.custom), options.status_subresource);
            self.tables[at].resource = resource;
            return;
        }
        assert!(self.table_of(&resource).is_none(), "register: {resource} is already served; register it only once");
        let shape = Shape::new(&resource, options.custom);
        let route = route::of(&resource.group, &resource.version, &resource.plural);
        self.routes.insert(route, self.tables.len());
        self.tables.push(Table::new(resource, shape, options.status_subresource, self.version));
    }

    /// Serves every stable built-in resource that a real server stores. It creates no objects.
    ///
    /// # Panics
    ///
    /// If one of the most common ones, such as pods, deployments or configmaps, is already served. The others may also
    /// be [registered](Self::register) before or after this call.
    pub fn register_common(&mut self) {
        self.register_tier(Tier::Fixed);
        self.register_tier(Tier::Replaceable);
        self.rare = self.register_tier(Tier::Rare);
    }

    /// Returns the tables that it added.
    fn register_tier(&mut self, tier: Tier) -> Range<usize> {
        let first = self.tables.len();
        let replaceable = matches!(tier, Tier::Replaceable | Tier::Rare);
        for builtin in BUILTINS.iter().filter(|builtin| builtin.tier == tier) {
            let resource = &builtin.resource;
            let at = self.tables.len();
            if replaceable && self.table_of(resource).is_some() {
                continue;
            }
            self.register(resource.clone(), builtin.options());
            self.replaceable.extend(replaceable.then_some(at));
            // A further version of a resource follows its storage version.
            if at > first && self.tables[at - 1].resource.plural == resource.plural {
                self.tables[at].view_of = Some(at - 1);
                self.tables[at - 1].views.push(at);
            }
        }
        first..self.tables.len()
    }

    /// The resources that are served, in each of their versions. They come in the order in which they were added, but
    /// the less common built-in ones come last.
    pub fn resources(&self) -> impl Iterator<Item = &Resource> {
        self.served().map(|table| &table.resource)
    }

    /// The first served version of each resource.
    pub(crate) fn stored_resources(&self) -> impl Iterator<Item = &Resource> {
        let mut seen = BTreeSet::new();
        let usable = self.served_tables().filter(|&at| !self.tables[at].shape.needs_webhook);
        usable.filter(move |&at| seen.insert(self.storage_of(at))).map(|at| &self.tables[at].resource)
    }

    fn served(&self) -> impl Iterator<Item = &Table> {
        self.served_tables().map(|at| &self.tables[at])
    }

    fn served_tables(&self) -> impl Iterator<Item = usize> + use<> {
        let mut tables: Vec<usize> = self.routes.values().copied().collect();
        tables.sort_unstable_by_key(|&at| (self.rare.contains(&at), self.storage_of(at), self.tables[at].view_of, at));
        tables.into_iter()
    }

    pub(crate) fn is_registered(&self, resource: &Resource) -> bool {
        self.table_of(resource).is_some_and(|at| !self.replaceable.contains(&at))
    }

    /// Whether a resource is served as a custom one.
    pub(crate) fn is_custom(&self, resource: &Resource) -> bool {
        self.table_of(resource).is_some_and(|table| self.tables[table].shape.custom)
    }

    fn table_of(&self, resource: &Resource) -> Option<usize> {
        self.routes.get(&route::of(&resource.group, &resource.version, &resource.plural)).copied()
    }

    // ---- The state machine ----

    /// Fires the timers that are due at `now`, then handles one input.
    ///
    /// # Panics
    ///
    /// If a request has the id of a call that is still open.
    pub fn handle(&mut self, now: Time, input: Input) {
        let now = self.clock.advance(now);
        self.fire(now);
        match input {
            Input::Request { id, request } => {
                assert!(!self.calls.contains_key(&id), "handle: {id:?} is still open; use a new id for each request");
                self.report_request(&request);
                self.receive(id, request);
            }
            Input::Closed { id } => {
                self.forget(id);
                self.outputs.retain(|output| output.id() != Some(id));
            }
            Input::Pause { id } => {
                if let Some(call) = self.calls.get_mut(&id) {
                    call.paused = true;
                }
            }
            Input::Resume { id } => {
                if let Some(call) = self.calls.get_mut(&id) {
                    call.paused = false;
                    self.make_ready(id);
                }
            }
            Input::Tick => {}
        }
        self.settle();
    }

    /// Returns the next action. Poll until [`Output::Wait`]. Bodies are produced here, chunk by chunk, to bound memory.
    #[must_use]
    pub fn poll_output(&mut self) -> Output {
        loop {
            if let Some(output) = self.outputs.pop_front() {
                return output;
            }
            let Some(id) = self.ready.pop_front() else { return Output::Wait(self.next_deadline()) };
            self.produce(id);
        }
    }

    /// Produces the next chunk of one call's body.
    fn produce(&mut self, id: CallId) {
        let Some(call) = self.calls.get_mut(&id) else { return };
        call.queued = false;
        if call.paused {
            return;
        }
        let (bytes, remaining) = match &mut call.work {
            Work::List(list) => {
                let (bytes, last) = list.next();
                (bytes, if last { Remaining::Ended } else { Remaining::More })
            }
            Work::Watch(watch) => watch.next(&self.tables[watch.table], self.version),
            Work::Waiting { .. } | Work::Delayed { .. } => return,
        };
        if !bytes.is_empty() {
            self.outputs.push_back(Output::Body { id, bytes });
        }
        match remaining {
            Remaining::Nothing => {}
            Remaining::More => self.make_ready(id),
            Remaining::Ended => {
                self.outputs.push_back(Output::End { id });
                self.forget(id);
            }
        }
    }

    fn make_ready(&mut self, id: CallId) {
        if let Some(call) = self.calls.get_mut(&id).filter(|call| !call.paused && !call.queued) {
            call.queued = true;
            self.ready.push_back(id);
        }
    }

    fn open(&mut self, id: CallId, work: Work) {
        match &work {
            Work::Watch(watch) => {
                self.tables[watch.table].watches.insert(id);
            }
            Work::Waiting { .. } => {
                self.waiting.insert(id);
            }
            Work::List(_) | Work::Delayed { .. } => {}
        }
        self.calls.insert(id, Call { work, paused: false, queued: false });
        self.make_ready(id);
    }

    fn forget(&mut self, id: CallId) {
        self.waiting.remove(&id);
        let Some(Call { work: Work::Watch(watch), .. }) = self.calls.remove(&id) else { return };
        let table = &mut self.tables[watch.table];
        table.watches.remove(&id);
        if table.gone && table.watches.is_empty() {
            table.clear();
        }
    }

    /// Returns the earliest timer of all open calls.
    fn next_deadline(&self) -> Option<Deadline> {
        let timers = self.calls.values().filter_map(|call| match &call.work {
            Work::List(_) => None,
            Work::Delayed { until, .. } => Some((*until, "injected delay")),
            Work::Watch(watch) => watch.timer(),
            Work::Waiting { until, .. } => Some((*until, "wait for a version")),
        });
        timers.map(|(at, why)| Some(Deadline { at, why })).fold(None, Deadline::sooner)
    }

    /// Runs the timers that are due: those of watches, delayed requests, and waits for a version.
    fn fire(&mut self, now: Time) {
        let mut due = Vec::new();
        for (&id, call) in &mut self.calls {
            match &mut call.work {
                Work::List(_) => {}
                Work::Watch(watch) => {
                    if watch.fire(now, self.config.bookmark_every) {
                        due.push(id);
                    }
                }
                Work::Waiting { until, .. } | Work::Delayed { until, .. } => {
                    if *until <= now {
                        due.push(id);
                    }
                }
            }
        }
        for id in due {
            if let Some(Work::Delayed { request, .. }) = self.calls.get_mut(&id).map(|call| &mut call.work) {
                let request = std::mem::take(request);
                self.forget(id);
                self.serve(id, request);
                continue;
            }
            let Some(Work::Waiting { version, watch, .. }) = self.calls.get(&id).map(|call| &call.work) else {
                self.make_ready(id);
                continue;
            };
            let status = Status::too_large(*version, self.version);
            let watch = *watch;
            self.forget(id);
            self.respond(id, &HttpRequest::default(), if watch { Ok(Reply::WatchError(status)) } else { Err(status) });
        }
    }

    /// Runs the garbage collector, then retries the requests whose awaited version has been reached.
    fn settle(&mut self) {
        self.write_as(observe::Author::GarbageCollector, Server::collect_garbage);
        self.write_as(observe::Author::GarbageCollector, Server::empty_namespaces);
        let reached: Vec<CallId> = self
            .waiting
            .iter()
            .filter(|id| {
                matches!(self.calls.get(id), Some(Call { work: Work::Waiting { version, .. }, .. }) if *version <= self.version)
            })
            .copied()
            .collect();
        for id in reached {
            self.waiting.remove(&id);
            if let Some(Call { work: Work::Waiting { request, .. }, .. }) = self.calls.remove(&id) {
                self.serve(id, request);
            }
        }
    }

    fn serve(&mut self, id: CallId, request: HttpRequest) {
        if self.rejects(&request) {
            return self.respond(id, &request, Err(Status::injected(500)));
        }
        self.cause_due_conflict(&request);
        let before = self.version;
        let response = self.write_as(observe::Author::Client, |server| server.route(&request));
        self.dry_run = false;
        let response = self.log_request(&request, response, self.version > before);
        if self.version > before {
            let background = self.target(&request.path).is_ok_and(|it| is_background(&self.tables[it.table].resource));
            self.client_writes += u64::from(!background);
            if self.lose_response(id, &request) {
                return;
            }
        }
        self.respond(id, &request, response);
    }

    /// Queues the outputs for a response, and keeps the call open if there is more to send.
    fn respond(&mut self, id: CallId, request: &HttpRequest, response: Result<Reply, Status>) {
        const JSON: &str = "application/json";
        let head = |status, kind: &str, extra_headers: Vec<(&'static str, String)>| {
            let mut headers = vec![("cache-control", "no-cache, private".into()), ("content-type", kind.into())];
            headers.extend(extra_headers);
            Output::Head { id, status, headers }
        };
        let mut send_whole = |status, kind, text: String, extra_headers: Vec<(&'static str, String)>| {
            let mut extra_headers = extra_headers;
            extra_headers.extend(self.warnings.drain(..).map(|text| ("warning", format!("299 - {text:?}"))));
            extra_headers.push(("content-length", text.len().to_string()));
            self.outputs.push_back(head(status, kind, extra_headers));
            self.outputs.push_back(Output::Body { id, bytes: text.into_bytes() });
            self.outputs.push_back(Output::End { id });
        };
        match response {
            Err(status) => {
                let retry = status.retry_after().map(|seconds| ("retry-after", seconds.to_string()));
                send_whole(status.code(), JSON, status.json() + "\n", retry.into_iter().collect());
            }
            Ok(Reply::Json { status, text }) => send_whole(status, JSON, text + "\n", Vec::new()),
            Ok(Reply::Text { status, text }) => send_whole(
                status,
                "text/plain; charset=utf-8",
                text.into(),
                vec![("x-content-type-options", "nosniff".into())],
            ),
            Ok(Reply::List(mut list)) => {
                let mut extra_headers = Vec::new();
                let len = list.len();
                if self.config.gzip && len > COMPRESS_ABOVE && accepts_gzip(request) {
                    list.compress();
                    extra_headers = vec![("content-encoding", "gzip".into()), ("vary", "Accept-Encoding".into())];
                } else if len <= MAX_UNCHUNKED {
                    extra_headers.push(("content-length", len.to_string()));
                }
                self.outputs.push_back(head(200, JSON, extra_headers));
                self.open(id, Work::List(list));
            }
            Ok(Reply::Watch(watch)) => {
                self.outputs.push_back(head(200, JSON, Vec::new()));
                self.open(id, Work::Watch(watch));
            }
            Ok(Reply::WatchError(status)) => {
                let mut bytes = Vec::new();
                push_error(&mut bytes, &status);
                self.outputs.push_back(head(200, JSON, Vec::new()));
                self.outputs.push_back(Output::Body { id, bytes });
                self.outputs.push_back(Output::End { id });
            }
            Ok(Reply::Wait { version, watch }) => {
                let until = self.clock.now() + FUTURE_VERSION_TIMEOUT;
                self.open(id, Work::Waiting { request: request.clone(), version, until, watch });
            }
        }
    }

    /// Commits a new state of an object, or its deletion, under the next version, and wakes the watches.
    fn commit(&mut self, at: usize, key: &Key, new: Option<StoredObject>) -> Option<Arc<StoredObject>> {
        self.version += 1;
        self.mirror_event(at, key, new.as_ref());
        let stored = self.commit_versions(at, key, new);
        self.report_write(self.storage_of(at));
        stored
    }

    /// The two Event APIs show the same objects, so a write to one is also a write to the other.
    fn mirror_event(&mut self, at: usize, key: &Key, new: Option<&StoredObject>) {
        let kind = self.tables[at].shape.builtin_name();
        let group = match kind {
            "core.Event" => "events.k8s.io",
            "events.Event" => "",
            _ => return,
        };
        let Some(&other) = self.routes.get(&route::of(group, "v1", "events")) else { return };
        let converted = new.map(|event| {
            let mut draft = Draft::read(event.json()).expect("stored objects are JSON");
            for (from, to) in crate::kinds::event_renames(kind) {
                draft.set(to, draft.get(from));
                draft.set(from, None);
            }
            draft.finish(&self.tables[other].shape, self.version)
        });
        self.append(other, key, converted);
    }

    /// Commits a write or removal to the table `at`, and notifies that table's watches.
    fn append(&mut self, at: usize, key: &Key, new: Option<StoredObject>) -> Option<Arc<StoredObject>> {
        let new = new.map(Arc::new);
        debug_assert!(new.as_ref().is_none_or(|object| object.version() == self.version && object.key() == key));
        let cursors = self.tables[at].watches.iter().filter_map(|id| match self.calls.get(id) {
            Some(Call { work: Work::Watch(watch), paused: false, .. }) => Some(watch.cursor),
            _ => None,
        });
        let oldest_cursor = cursors.min().unwrap_or(u64::MAX);
        let table = &mut self.tables[at];
        table.expire_snapshots(self.clock.now());
        table.commit(self.version, key, new.clone(), self.config.history, oldest_cursor);
        let mut slow = Vec::new();
        for &id in &table.watches {
            let Some(call) = self.calls.get_mut(&id) else { continue };
            let Work::Watch(watch) = &call.work else { continue };
            if call.paused {
                if table.is_too_far_behind(watch.cursor, self.config.watch_backlog) {
                    slow.push(id);
                }
            } else if !call.queued {
                call.queued = true;
                self.ready.push_back(id);
            }
        }
        for id in slow {
            self.outputs.push_back(Output::End { id });
            self.forget(id);
        }
        new
    }

    /// Stores an object under a new version.
    fn store(&mut self, at: usize, draft: &Draft<'_>) -> Arc<StoredObject> {
        if self.dry_run {
            self.rejection.note_skipped_write();
            let old = self.tables[at].get(Key::new(&draft.namespace, &draft.name).as_str());
            return Arc::new(draft.finish(&self.tables[at].shape, old.map_or(0, |old| old.version())));
        }
        let object = draft.finish(&self.tables[at].shape, self.version + 1);
        let key = object.key().clone();
        self.commit(at, &key, Some(object)).expect("an object was written")
    }

    /// Returns the simulated wall-clock time in Unix seconds.
    fn now_seconds(&self) -> u64 {
        let driven = self.config.wall_clock.saturating_add(self.clock.now().as_millis() / 1_000);
        if self.follows_system_clock { driven.max(cluster::system_seconds()) } else { driven }
    }

    fn now_text(&self) -> String {
        rfc3339(self.now_seconds())
    }

    // ---- For tests and tools ----

    /// The server's settings.
    pub fn config(&self) -> &Config {
        &self.config
    }

    /// The time of the last input.
    pub fn now(&self) -> Time {
        self.clock.now()
    }

    /// The version of the last write, to any resource.
    pub fn version(&self) -> u64 {
        self.version
    }

    /// The number of unfinished calls: lists, watches, and requests that are delayed or wait for a version.
    pub fn open_calls(&self) -> usize {
        self.calls.len()
    }

    /// The objects of a resource in the order of their keys; none if it is not served.
    pub fn list(&self, resource: &Resource) -> Vec<Arc<StoredObject>> {
        self.table_of(resource).map_or_else(Vec::new, |at| self.tables[at].objects().values().cloned().collect())
    }

    /// How many objects of a resource there are.
    pub fn count(&self, resource: &Resource) -> usize {
        self.table_of(resource).map_or(0, |at| self.tables[at].objects().len())
    }

    /// One object.
    pub fn get(&self, resource: &Resource, key: &Key) -> Option<Arc<StoredObject>> {
        self.table_of(resource).and_then(|at| self.tables[at].get(key.as_str()).cloned())
    }

    /// Discards all history, like an etcd compaction after a restart. New watches, continue tokens and lists for older
    /// versions get 410. Open watches continue.
    pub fn compact(&mut self) {
        let version = self.version;
        for table in &mut self.tables {
            table.compact(version);
        }
    }

    /// Simulates a restart of the API server: every call ends, and watches from older versions get 410. Objects,
    /// versions and continue tokens stay valid, because etcd keeps them.
    pub fn restart(&mut self) {
        let version = self.version;
        let open: Vec<CallId> = self.calls.keys().copied().collect();
        for id in open {
            let delayed = matches!(self.calls[&id].work, Work::Delayed { .. });
            self.outputs.push_back(if delayed { Output::Abort { id } } else { Output::End { id } });
            self.forget(id);
        }
        for table in &mut self.tables {
            table.forget_watch_cache(version);
        }
    }

    /// Closes every watch cleanly, after it has sent its pending events.
    pub fn drop_watches(&mut self) {
        self.end_watches(WatchEnd::Clean);
    }

    /// Ends every watch with a 410 Expired ERROR event, as happens when etcd is compacted past it.
    pub fn fail_watches_expired(&mut self) {
        self.end_watches(WatchEnd::Expired);
    }

    fn end_watches(&mut self, how: WatchEnd) {
        let ids: Vec<CallId> = self.tables.iter().flat_map(|table| table.watches.iter().copied()).collect();
        for id in ids {
            self.end_watch(id, how);
        }
    }

    fn end_watch(&mut self, id: CallId, how: WatchEnd) {
        if let Some(Call { work: Work::Watch(watch), .. }) = self.calls.get_mut(&id) {
            watch.end(how);
            self.make_ready(id);
        }
    }
}

fn accepts_gzip(request: &HttpRequest) -> bool {
    request.value("accept-encoding").is_some_and(|value| {
        value.split(',').any(|coding| {
            let (name, quality) = coding.split_once(';').unwrap_or((coding, ""));
            name.trim().eq_ignore_ascii_case("gzip") && quality.trim() != "q=0"
        })
    })
}
