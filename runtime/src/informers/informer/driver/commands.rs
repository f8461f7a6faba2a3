//! Applies the requests that other threads leave for a driver, such as adding a handler or stopping.
//!
//! Only the driver touches the state machine. A handle puts a [`Command`] in the informer's mailbox, or sets a value in
//! the shared state, and wakes the driver. The driver reads both before each event.

use super::InformerDriver;
use crate::base::sync::atomic::Ordering;
use crate::informers::informer::Command;
use informer_core::__private::informer::ControlInput;
use informer_core::reflector::Phase;
use informer_core::time::Time;

impl InformerDriver {
    /// Passes all pending requests to the state machine.
    pub(super) fn apply_commands(&mut self, now: Time) {
        self.follow_rollbacks(now);
        self.pipeline.update_namespaces(now);

        let requested_round = self.state.status.freshness.requested.load(Ordering::SeqCst);
        if requested_round != self.catch_up_round {
            self.catch_up_round = requested_round;
            self.pipeline.handle(now, ControlInput::CatchUp(requested_round));
        }

        let commands = std::mem::take(&mut *self.state.mailbox.lock());
        for command in commands {
            self.apply_command(now, command);
        }

        if self.state.status.lifecycle.is_dismissed() && self.phase() != Phase::Stopped {
            self.pipeline.handle(now, ControlInput::Stop);
        }
    }

    fn apply_command(&mut self, now: Time, command: Command) {
        match command {
            Command::Add { channel, resync } => {
                let id = channel.id();
                self.handlers.add(channel);
                self.pipeline.handle(now, ControlInput::AddHandler { id, resync });
            }
            Command::Remove(id) => {
                self.state.status.handlers.lock().remove(id);
                self.pipeline.handle(now, ControlInput::RemoveHandler { id });
            }
            Command::Room(id) => {
                // The ring may be full again by now.
                let full = self.handlers.is_full(id);
                if !full {
                    self.state.status.remove_blocker(id);
                }
                self.pipeline.handle(now, ControlInput::Backlog { id, full });
            }
            Command::Seal(id) => self.handlers.seal(id),
            Command::Refresh => self.pipeline.handle(now, ControlInput::Refresh),
            Command::WhenDelivered(callback) => self.when_delivered.push(callback),
        }
    }

    /// Lists again if another informer has found that the server's versions went backwards, as after an etcd restore.
    fn follow_rollbacks(&mut self, now: Time) {
        let has_found = false;
        self.decide_relist(now, has_found);
    }

    /// Like [`follow_rollbacks`](Self::follow_rollbacks), and also announces a rollback that this informer has found.
    pub(super) fn share_rollback(&mut self, now: Time) {
        let has_found = self.pipeline.machine().has_found_rollback();
        self.decide_relist(now, has_found);
    }

    fn decide_relist(&mut self, now: Time, has_found: bool) {
        // The versions of a custom source are not the server's, so its informer only keeps count.
        let reads_from_server = self.reads_from_server();
        let of_factory = &self.shared.rollbacks;
        let decision = self.rollbacks.decide(now, of_factory.count(), has_found && reads_from_server);
        if reads_from_server && let Some(relist) = decision {
            of_factory.raise_to(self.rollbacks.count());
            self.pipeline.machine_mut().relist(now, relist);
        }
    }
}
