//! What `Ready` advises about a parent whose cleanup cannot be called, because it does not decode.
//!
//! A cleanup that got a guess in place of a stored value could delete a bucket that should stay, or leave one behind.

use super::caches::Cached;
use super::machine::Machine;
use super::task::Task;
use crate::shell_word::ShellWord;
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use serde_json::{Value, json};

impl Machine<'_> {
    /// Adds to the decode `error` how to end the wait, if this run is a cleanup.
    pub fn advise_on_undecodable(self, error: String) -> String {
        let Task::Cleanup(parent) = self.run.task() else { return error };
        let name = self.kubectl_name();
        let removal = self.finalizer_removal(&Cached::finalizers(parent)).to_string();
        format!(
            "{error}. Its cleanup waits until it decodes: run the release that wrote the value, or correct the value, in the \
             status with `kubectl edit {name} --subresource=status`. To skip the cleanup, run `kubectl patch {name} \
             --type=json -p {}`",
            ShellWord(&removal)
        )
    }

    /// The JSON Patch that removes the controller's finalizers from `present`. It fails if they have moved since.
    fn finalizer_removal(&self, present: &[&str]) -> Value {
        let mut operations = Vec::new();
        // From the last, so that a removal does not move the others.
        for (index, name) in present.iter().enumerate().rev() {
            if self.rules.policy.finalizers().any(|own| own == name) {
                let path = format!("/metadata/finalizers/{index}");
                operations.push(json!({"op": "test", "path": path, "value": name}));
                operations.push(json!({"op": "remove", "path": path}));
            }
        }
        operations.into()
    }
}
