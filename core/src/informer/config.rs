//! Settings of the informer state machine.

use crate::fifo::QueueKind;
use crate::object::{Resource, Version};
use crate::reflector::ReflectorConfig;
use crate::time::Duration;

/// Raw bytes that wait to be decoded before the machine asks for a pause of the body, unless
/// [configured](InformerConfig::in_flight_bytes): some thousand objects, so that a driver always has work.
pub const IN_FLIGHT_BYTES: usize = 4 * 1024 * 1024;

/// The least resync period, client-go's, unless [configured](InformerConfig::min_resync): a smaller one is raised to it.
pub const MIN_RESYNC: Duration = Duration::from_secs(1);

/// What an informer reads, and how strictly.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct InformerConfig {
    /// The collection and how it is read.
    pub reflector: ReflectorConfig,
    /// A list with an object that does not decode fails as a whole, as client-go's does, and is tried again.
    pub strict_decode: bool,
    /// In which order the changes of a watch are applied: that of the wire by default.
    pub queue: QueueKind,
    /// Raw bytes that wait to be decoded before the body is paused; it goes on at half of that.
    pub in_flight_bytes: usize,
    /// The least resync period: a smaller one is raised to it.
    pub min_resync: Duration,
    /// The driver's store was [preloaded](crate::store::Store::preload) with the state that this version stands for.
    pub preloaded: Option<Version>,
    /// It is given its objects by hand ([`Input::Fed`](super::Input::Fed)) and reads nothing: no request is ever sent.
    pub fed: bool,
}

impl InformerConfig {
    /// The defaults, for `resource` in all namespaces.
    pub fn new(resource: Resource) -> Self {
        InformerConfig {
            reflector: ReflectorConfig::new(resource),
            strict_decode: false,
            in_flight_bytes: IN_FLIGHT_BYTES,
            min_resync: MIN_RESYNC,
            queue: QueueKind::default(),
            preloaded: None,
            fed: false,
        }
    }
}
