//! [`ClientLog`]: the reads, conditional writes and warnings of clients, for `informer-testkit`. It can also make one read
//! fail, and one write conflict. Events and Leases are left out, except from the warnings.

use super::route::Target;
use super::{Reply, Server};
use crate::fault::is_background;
use crate::message::HttpRequest;
use crate::object::Draft;
use crate::status::Status;
use informer_core::__private::wire::query_pairs;
use informer_core::Key;
use serde_json::Value;

/// The most reads, and the most warnings, that are kept for a caller that does not take them.
const MAX_ENTRIES: usize = 200;

/// How often equal reads are logged. Later ones mostly come from the same line of a repeated reconcile.
const MAX_REPEATS: usize = 2;

/// The reads, conditional writes and warnings of a server's clients, and the faults that are due among them.
#[derive(Debug, Default)]
pub struct ClientLog {
    reads: Vec<ClientRead>,
    warnings: Vec<ClientWarning>,
    conditional_writes: u64,
    /// How many more logged reads succeed before one fails.
    reads_before_failure: Option<u64>,
    /// The value of `conditional_writes` at which the next one conflicts.
    conflict_at: Option<u64>,
}

/// A GET of an object, or a list that is not an informer's.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClientRead {
    /// As in `deployments.apps`.
    pub resource: String,
    /// The name is empty for a list.
    pub key: Key,
    /// False for a 404.
    pub was_found: bool,
}

/// A `Warning` header in the response to a client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClientWarning {
    /// As in `deployments.apps`.
    pub resource: String,
    /// The object that the request was about.
    pub key: Key,
    /// The warning.
    pub text: String,
}

impl ClientLog {
    /// The reads since the last call.
    pub fn take_reads(&mut self) -> Vec<ClientRead> {
        std::mem::take(&mut self.reads)
    }

    /// The reads that have not been taken.
    pub fn reads(&self) -> &[ClientRead] {
        &self.reads
    }

    /// The distinct warnings since the last call.
    pub fn take_warnings(&mut self) -> Vec<ClientWarning> {
        std::mem::take(&mut self.warnings)
    }

    /// How many writes with a `resourceVersion` precondition have changed something.
    pub fn conditional_writes(&self) -> u64 {
        self.conditional_writes
    }

    /// Responds to `count` more logged reads, and to the next one with 500.
    pub fn fail_read_after(&mut self, count: u64) {
        self.reads_before_failure = Some(count);
    }

    /// Applies `count` more conditional writes. Just before the next one, its object gets a new version, so it gets 409.
    pub fn conflict_after(&mut self, count: u64) {
        self.conflict_at = Some(self.conditional_writes.saturating_add(count));
    }

    /// True until the failed read or the conflict has happened.
    pub fn has_pending_fault(&self) -> bool {
        self.reads_before_failure.is_some() || self.conflict_at.is_some()
    }

    /// Returns true if the read is to fail.
    fn add_read(&mut self, read: ClientRead) -> bool {
        if self.reads.len() == MAX_ENTRIES || self.reads.iter().filter(|it| **it == read).count() == MAX_REPEATS {
            return false;
        }
        self.reads.push(read);
        let is_due = self.reads_before_failure == Some(0);
        self.reads_before_failure = self.reads_before_failure.and_then(|count| count.checked_sub(1));
        is_due
    }

    fn add_warning(&mut self, warning: ClientWarning) {
        if self.warnings.len() < MAX_ENTRIES && !self.warnings.contains(&warning) {
            self.warnings.push(warning);
        }
    }
}

impl Server {
    pub(crate) fn client_log(&mut self) -> &mut ClientLog {
        &mut self.client_log
    }

    /// Stores the request's object unchanged under a new version, as another client's edit would. Watches report that, so a
    /// controller that relies on the event instead of a retry behaves as it would in a cluster.
    pub(super) fn cause_due_conflict(&mut self, request: &HttpRequest) {
        if self.client_log.conflict_at != Some(self.client_log.conditional_writes) {
            return;
        }
        let Ok(target) = self.target(&request.path) else { return };
        let Ok(object) = self.find(&target) else { return };
        if self.is_conditional_write(&target, request) && self.would_write(request) {
            self.client_log.conflict_at = None;
            self.store(target.table, &Draft::read(object.json()).expect("what is stored is JSON"));
        }
    }

    /// Logs a request that was carried out. Returns its response, or the injected failure of a read.
    pub(super) fn log_request(
        &mut self,
        request: &HttpRequest,
        response: Result<Reply, Status>,
        has_written: bool,
    ) -> Result<Reply, Status> {
        let Ok(target) = self.target(&request.path) else { return response };
        let is_create = matches!(response, Ok(Reply::Json { status: 201, .. }));
        if has_written && !is_create && self.is_conditional_write(&target, request) {
            self.client_log.conditional_writes += 1;
        }
        self.log_warnings(&target, request);
        let resource = &self.tables[target.table].resource;
        if is_plain_read(&target, request) && !is_background(resource) {
            let key = Key::new(&target.namespace, &target.name);
            if self.client_log.add_read(ClientRead { resource: resource.to_string(), key, was_found: response.is_ok() })
            {
                return Err(Status::injected(500));
            }
        }
        response
    }

    fn log_warnings(&mut self, target: &Target, request: &HttpRequest) {
        // The other warnings about a CRD name the limits of the simulator.
        let is_definition = target.table == self.crds();
        for text in self.warnings.iter().filter(|text| !is_definition || text.starts_with("unknown field")) {
            let name = match target.name.as_str() {
                "" => Draft::read(&String::from_utf8_lossy(&request.body)).unwrap_or_default().name,
                name => name.into(),
            };
            let resource = self.tables[target.table].resource.to_string();
            let key = Key::new(&target.namespace, &name);
            self.client_log.add_warning(ClientWarning { resource, key, text: text.clone() });
        }
    }

    fn is_conditional_write(&self, target: &Target, request: &HttpRequest) -> bool {
        const NAME: &[u8] = b"resourceVersion";
        if !matches!(request.method.as_str(), "PUT" | "PATCH" | "DELETE")
            || is_background(&self.tables[target.table].resource)
            || !request.body.windows(NAME.len()).any(|word| word == NAME)
        {
            return false;
        }
        let body: Value = serde_json::from_slice(&request.body).unwrap_or_default();
        let in_json_patch = body.as_array().into_iter().flatten().any(|it| it["path"] == "/metadata/resourceVersion");
        let has_version = |part: &str| body[part]["resourceVersion"].as_str().is_some_and(|it| !it.is_empty());
        in_json_patch || has_version("metadata") || has_version("preconditions")
    }
}

/// An informer watches, names a version, or checks its freshness with a list of one item.
fn is_plain_read(target: &Target, request: &HttpRequest) -> bool {
    let is_informers = |(name, value): (String, String)| {
        matches!((&*name, &*value), ("watch" | "resourceVersion" | "continue", _) | ("limit", "1"))
    };
    request.method == "GET" && !target.watch && !query_pairs(&request.query).any(is_informers)
}
