//! Settings of the informer state machine.

use crate::fifo::QueueKind;
use crate::object::{Resource, Version};
use crate::reflector::ReflectorConfig;
use crate::time::Duration;
use crate::wire::Accept;

/// The default for [`InformerConfig::in_flight_bytes`]: a few thousand objects, so that the driver always has work.
pub const IN_FLIGHT_BYTES: usize = 4 * 1024 * 1024;

/// The default for [`InformerConfig::min_resync`], the same as client-go's.
pub const MIN_RESYNC: Duration = Duration::from_secs(1);

/// Settings of one informer.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct InformerConfig {
    /// The collection and how it is read.
    pub reflector: ReflectorConfig,
    /// Fails and retries a whole list if one object does not decode, as client-go does.
    pub strict_decode: bool,
    /// The order in which watch events are applied. By default, the order received.
    pub queue: QueueKind,
    /// The body is paused while more than this many bytes wait to be decoded, and resumed at half of it.
    pub in_flight_bytes: usize,
    /// The minimum resync period. Shorter periods are raised to it.
    pub min_resync: Duration,
    /// The resource version of the state that the store was [preloaded](crate::store::Store::preload) with.
    pub preloaded: Option<Version>,
    /// Objects come from [`Input::Fed`](super::Input::Fed), and no request is sent.
    #[doc(hidden)]
    pub fed: bool,
    /// The representations to request: JSON by default, or [`Codec::accept`](crate::decode::Codec::accept) of the codec
    /// that decodes the items. The runtimes set it themselves.
    pub accept: Accept,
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
            accept: Accept::default(),
        }
    }
}
