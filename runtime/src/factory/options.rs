//! [`FactoryOptions`]: the settings of a factory.

use crate::clock::{AsyncRuntime, WallClock};
use crate::observe::{Gate, Observer};

/// Options of a factory.
#[derive(Clone, Default)]
#[non_exhaustive]
pub struct FactoryOptions {
    /// Is told what happens.
    pub observer: Option<Observer>,
    /// Asked before each request: fault injection. One that panics refuses the request.
    pub gate: Option<Gate>,
    /// Drives all jitter: for tests that must repeat. Random by default.
    pub seed: Option<u64>,
    /// How many threads may decode large batches beside the driver, or for it if drivers are tasks; 0 for none. By
    /// default as many as there are other processors, at most seven, and one more if drivers are tasks. They are
    /// started when a batch of more than 16 KiB comes, and wait, once there are, for the next one. Decoders, transforms
    /// and index functions run on them.
    pub decode_threads: Option<usize>,
    /// The wall clock, in place of the system's: for tests of a suspend. A panic of it counts as no answer.
    pub wall_clock: Option<WallClock>,
    /// The asynchronous runtime whose tasks drive the informers. For adapters.
    #[doc(hidden)]
    pub async_runtime: Option<AsyncRuntime>,
}

impl FactoryOptions {
    /// With an observer.
    pub fn observed(observer: Observer) -> Self {
        FactoryOptions { observer: Some(observer), ..FactoryOptions::default() }
    }
}

impl std::fmt::Debug for FactoryOptions {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("FactoryOptions")
    }
}
