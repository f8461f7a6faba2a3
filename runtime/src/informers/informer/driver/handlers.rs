//! [`Handlers`]: a driver's list of the channels that it fills. This is client-go's `sharedProcessor`.
//!
//! ```text
//! add ──► waiting ── attach ──► attached ── detach, end ──► closed
//! ```
//!
//! The state machine decides when a handler is attached. The handler then gets the store's contents as its initial
//! state, and [`deliver`](Handlers::deliver) pushes each later commit to it.

use crate::base::observe::{HandlerCall, Observed};
use crate::base::sync::Arc;
use crate::informers::handler::{AnyChannel, Pushed};
use crate::informers::informer::InformerState;
use informer_core::__private::informer::{AnyMachine, ControlInput};
use informer_core::Key;
use informer_core::informer::HandlerId;
use informer_core::store::QuarantineChange;
use informer_core::time::Time;

/// The handlers of one informer, without their object type.
pub(super) struct Handlers {
    state: Arc<InformerState>,
    /// The handlers that have not been given their initial state.
    waiting: Vec<Arc<dyn AnyChannel>>,
    /// The handlers that receive each commit.
    attached: Vec<Arc<dyn AnyChannel>>,
    /// Notifications were pushed since the handlers were last woken.
    needs_wake: bool,
}

impl Handlers {
    pub(super) fn new(state: Arc<InformerState>) -> Self {
        Handlers { state, waiting: Vec::new(), attached: Vec::new(), needs_wake: false }
    }

    pub(super) fn add(&mut self, channel: Arc<dyn AnyChannel>) {
        self.waiting.push(channel);
    }

    pub(super) fn attached(&self) -> &[Arc<dyn AnyChannel>] {
        &self.attached
    }

    /// True if the handler's ring is full, which pauses the informer. False for a handler that was detached.
    pub(super) fn is_full(&self, id: HandlerId) -> bool {
        self.attached.iter().any(|channel| channel.id() == id && channel.is_full())
    }

    pub(super) fn find(&self, id: HandlerId) -> Option<&Arc<dyn AnyChannel>> {
        self.waiting.iter().chain(&self.attached).find(|channel| channel.id() == id)
    }

    /// Attaches a waiting handler. `begin` gives it its initial state.
    pub(super) fn attach(&mut self, id: HandlerId, begin: &dyn Fn(&dyn AnyChannel)) {
        if let Some(at) = self.waiting.iter().position(|channel| channel.id() == id) {
            let channel = self.waiting.remove(at);
            if !channel.shared().is_source {
                self.drop_seal();
            }
            begin(&*channel);
            self.state.status.handlers.lock().add(&channel);
            self.attached.push(channel);
        }
    }

    /// Lets later saves take a new state. The one at the seal lacks what a new handler receives, even after its removal.
    /// The kept objects have the deletions that the sealed handlers miss.
    fn drop_seal(&self) {
        let seal = self.state.seal.lock().take();
        // Outside the lock, because this drops objects.
        drop(seal);
    }

    /// Marks the handler's initial state as complete.
    pub(super) fn complete(&self, id: HandlerId) {
        if let Some(channel) = self.find(id) {
            channel.complete();
        }
    }

    /// Stops adding changes to the handler's ring, so that the handler can drain it.
    pub(super) fn seal(&self, id: HandlerId) {
        if let Some(channel) = self.find(id) {
            channel.seal();
        }
        self.state.sweep_kept();
    }

    /// Closes the handler's channel and forgets it.
    pub(super) fn detach(&mut self, id: HandlerId) {
        self.state.status.remove_blocker(id);
        if let Some(channel) = self.find(id) {
            channel.close();
        }
        self.waiting.retain(|channel| channel.id() != id);
        self.attached.retain(|channel| channel.id() != id);
        self.state.sweep_kept();
    }

    /// Calls `push` for each attached handler. Reports full rings to the machine, and applies the other overflow policies.
    pub(super) fn deliver(
        &mut self,
        now: Time,
        machine: &mut dyn AnyMachine,
        push: &dyn Fn(&dyn AnyChannel) -> Pushed,
    ) {
        let InformerState { status, shared, .. } = &*self.state;
        let mut disconnected = Vec::new();
        for channel in &self.attached {
            match push(&**channel) {
                Pushed::Kept => {}
                Pushed::Overflowed => shared.report_overflow(status, channel.name()),
                Pushed::Full => {
                    status.add_blocker(channel.id(), channel.name(), now);
                    machine.handle_control(now, ControlInput::Backlog { id: channel.id(), full: true });
                }
                Pushed::Disconnected => disconnected.push(Arc::clone(channel)),
            }
        }
        self.needs_wake = true;

        for channel in disconnected {
            channel.disconnect();
            status.handlers.lock().remove(channel.id());
            status.span.in_scope(|| shared.observe(&Observed::HandlerDisconnected { handler: channel.name() }));
            machine.handle_control(now, ControlInput::RemoveHandler { id: channel.id() });
        }
    }

    /// Reports to the machine whether each ring is full. Returns the name of the first handler with a full ring.
    pub(super) fn update_backlogs(&self, now: Time, machine: &mut dyn AnyMachine) -> Option<String> {
        let mut first_full = None;
        for channel in &self.attached {
            let full = channel.is_full();
            if !full {
                self.state.status.remove_blocker(channel.id());
            }
            machine.handle_control(now, ControlInput::Backlog { id: channel.id(), full });
            if full && first_full.is_none() {
                first_full = Some(channel.name().to_string());
            }
        }
        first_full
    }

    /// Wakes the handlers if notifications were pushed since the last call.
    pub(super) fn wake(&mut self) {
        if std::mem::take(&mut self.needs_wake) {
            for channel in &self.attached {
                channel.wake();
            }
        }
    }

    /// Reports that an optional resource may have been installed or removed.
    pub(super) fn install_changed(&self) {
        for channel in &self.attached {
            channel.install_changed();
        }
    }

    /// Reports the changes of a commit that have no notification.
    pub(super) fn run_hooks(&self, left_out: &[Key], quarantine_changes: &[QuarantineChange]) {
        if !left_out.is_empty() {
            for channel in &self.attached {
                channel.left_out(left_out);
            }
        }
        if !quarantine_changes.is_empty() {
            for channel in &self.attached {
                channel.quarantine_changed(quarantine_changes, &|key, text| self.report_panic(&**channel, key, text));
            }
        }
    }

    fn report_panic(&self, channel: &dyn AnyChannel, key: &Key, text: &str) {
        let InformerState { resource, status, shared, .. } = &*self.state;
        let call = HandlerCall::Updated(key.borrowed());
        shared.panics.record(channel.shared().panic_site(&resource.to_string(), &call), text);
        status.span.in_scope(|| shared.observe(&Observed::HandlerPanic { handler: channel.name(), call, text }));
    }

    /// Marks the informer as stopped, and closes all handlers.
    pub(super) fn end(&mut self) {
        self.state.end(self.waiting.drain(..).chain(self.attached.drain(..)));
    }
}

#[cfg(feature = "operator")]
impl Handlers {
    pub(super) fn are_all_attached(&self) -> bool {
        self.waiting.is_empty()
    }

    /// True if each attached handler has finished with everything in its ring.
    pub(super) fn are_all_drained(&self) -> bool {
        self.attached.iter().all(|channel| channel.is_drained())
    }
}
