//! The keys that a factory's controllers cannot reconcile, for the explorer of `informer-testkit`.

use crate::informers::factory::FactoryCore;
use informer_core::Key;
use informer_operator::__private::controller::HoldReason;

/// The most undecodable objects that are returned for one controller.
const MAX_UNDECODABLE: usize = 1_000;

/// A key whose last reconcile failed, gave up or panicked, or whose object does not decode.
#[derive(Clone, Debug)]
pub struct FailingKey {
    /// The controller's primary resource, as in `deployments.apps`.
    pub resource: String,
    /// The key.
    pub key: Key,
    /// The error.
    pub message: String,
    /// The reconcile panicked.
    pub panicked: bool,
}

/// The failing keys of all running controllers.
pub fn failing_keys(factory: &FactoryCore) -> Vec<FailingKey> {
    let mut keys = Vec::new();
    for controller in factory.controllers() {
        let state = controller.state.lock();
        let Some(primary) = state.caches.all.first() else { continue };
        let mut add = |key: &Key, message: String, panicked| {
            keys.push(FailingKey {
                resource: primary.scope().resource.to_string(),
                key: key.clone(),
                message,
                panicked,
            });
        };
        state.failing.iter().for_each(|(key, failure)| add(key, failure.message.clone(), failure.panicked));
        // The decode error is left out, because it may quote the object.
        let undecodable = state.caches.blocking_cache().map(|cache| cache.all_undecodable(MAX_UNDECODABLE));
        for key in undecodable.iter().flatten().flat_map(|bad| &bad.key) {
            add(key, HoldReason::Undecodable.to_string(), false);
        }
    }
    keys
}

/// The keys that are slowed down because each reconcile changes their status, as in `deployments.apps default/web`.
pub fn throttled_keys(factory: &FactoryCore) -> Vec<String> {
    let mut keys = Vec::new();
    for controller in factory.controllers() {
        let state = controller.state.lock();
        let Some(primary) = state.caches.all.first() else { continue };
        keys.extend(state.echoes.throttled_keys().map(|key| format!("{} {key}", primary.scope().resource)));
    }
    keys
}
