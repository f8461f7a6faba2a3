//! Fault injection: rules for single requests, held watches and stale views.

use super::{Server, Work};
use crate::fault::{Effect, Fault, Rules, Subject};
use crate::message::{CallId, HttpRequest, Output};
use crate::object::Draft;
use crate::status::Status;
use crate::table::Hold;
use informer_core::Resource;

/// Which of the changes that it missed a released watch receives.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Replay {
    All,
    Coalesced,
}

/// When the fault rules are consulted for a request.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Stage {
    OnArrival,
    AfterWrite,
}

impl Server {
    /// Adds a fault rule. If several rules are due for one request, the oldest applies and the others stay due.
    pub fn inject(&mut self, fault: Fault) {
        self.faults.add(fault);
    }

    /// How many more requests the rules will affect, not counting [`always`](Fault::always) rules. Assert that it is 0
    /// to be sure that a test's faults happened. A rule without a [`resource`](Fault::resource) may have been used up by a
    /// Lease or an Event.
    pub fn pending_faults(&self) -> u64 {
        self.faults.pending()
    }

    /// Like [`pending_faults`](Self::pending_faults), plus one for each `always` rule that has not affected a request.
    #[doc(hidden)]
    pub fn outstanding_faults(&self) -> u64 {
        self.faults.outstanding()
    }

    pub(crate) fn has_active_faults(&self) -> bool {
        self.faults.is_active()
    }

    /// Removes all fault rules.
    pub fn clear_faults(&mut self) {
        self.faults = Rules::default();
    }

    /// Keeps later changes of a resource from its watches until [`release_watches`](Self::release_watches).
    ///
    /// # Errors
    ///
    /// 404 if the resource is not served.
    pub fn hold_watches(&mut self, resource: &Resource) -> Result<(), Status> {
        let at = self.table_of(resource).ok_or_else(|| Status::unregistered(resource))?;
        self.tables[at].hold.get_or_insert(Hold { version: self.version, objects: None });
        Ok(())
    }

    /// Shows informers a resource as it was at an earlier [`version`](Self::version), as a lagging API server would,
    /// until [`release_watches`](Self::release_watches). This affects watches, streaming lists and lists with
    /// `resourceVersion=0`. Other reads and all writes use the current state.
    ///
    /// # Errors
    ///
    /// 404 if the resource is not served, and 410 if `version` is not in its history.
    pub fn serve_stale(&mut self, resource: &Resource, version: u64) -> Result<(), Status> {
        let at = self.table_of(resource).ok_or_else(|| Status::unregistered(resource))?;
        let history = self.tables[at].floor()..=self.version;
        if !history.contains(&version) {
            return Err(Status::expired(format!("version {version} is not in the history of {resource}, {history:?}")));
        }
        self.tables[at].hold = Some(Hold { version, objects: self.tables[at].at(version) });
        Ok(())
    }

    /// Ends all holds and stale views. Watches receive every change that they missed.
    pub fn release_watches(&mut self) {
        self.release(Replay::All);
    }

    /// Ends all holds and stale views. Watches receive only the net change of each object, which is what handlers see
    /// after a relist. An object that was created and deleted meanwhile is never seen.
    pub fn release_watches_coalesced(&mut self) {
        self.release(Replay::Coalesced);
    }

    fn release(&mut self, replay: Replay) {
        for at in 0..self.tables.len() {
            if self.tables[at].hold.take().is_none() {
                continue;
            }
            for id in self.tables[at].watches.clone() {
                if let Some(Work::Watch(watch)) =
                    self.calls.get_mut(&id).filter(|_| replay == Replay::Coalesced).map(|call| &mut call.work)
                {
                    watch.coalesced.extend(self.tables[at].net_changes_after(watch.cursor));
                    watch.cursor = watch.cursor.max(self.version);
                }
                self.make_ready(id);
            }
        }
    }

    /// Handles a new request under the fault rules.
    pub(super) fn receive(&mut self, id: CallId, request: HttpRequest) {
        match self.due_fault(&request, Stage::OnArrival) {
            Some(Effect::Fail(code)) => self.respond(id, &request, Err(Status::injected(code))),
            Some(Effect::Delay(delay)) => self.open(id, Work::Delayed { request, until: self.clock.now() + delay }),
            Some(Effect::LoseResponse { .. }) | None => self.serve(id, request),
        }
    }

    /// Aborts the response to a request that changed something, if a rule says so.
    pub(super) fn lose_response(&mut self, id: CallId, request: &HttpRequest) -> bool {
        let Some(Effect::LoseResponse { .. }) = self.due_fault(request, Stage::AfterWrite) else { return false };
        self.warnings.clear();
        self.outputs.push_back(Output::Abort { id });
        true
    }

    fn due_fault(&mut self, request: &HttpRequest, stage: Stage) -> Option<Effect> {
        if self.faults.is_empty() {
            return None;
        }
        let mut target = self.target(&request.path).ok()?;
        if target.name.is_empty() {
            target.name = Draft::read(&String::from_utf8_lossy(&request.body)).unwrap_or_default().name;
        }
        let resource = &self.tables[target.table].resource;
        let subresource = target.subresource;
        let after_write = stage == Stage::AfterWrite;
        self.faults.due(Subject { method: &request.method, resource, subresource, name: &target.name }, after_write)
    }
}
