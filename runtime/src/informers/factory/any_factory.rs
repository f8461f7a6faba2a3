//! [`AnyFactory`]: lets the test kit and the metrics use the `Factory` of any adapter.

use super::FactoryCore;
use crate::base::error::Error;
use crate::client::config::Config;

/// The `Factory` of any runtime.
pub trait AnyFactory: Clone + Send + 'static {
    /// A factory with a new client and default options.
    fn connect(config: Config) -> Result<Self, Error>;
    /// Calls `start`.
    fn start_informers(&self);
    /// The part that all runtimes share.
    fn core(&self) -> &FactoryCore;
}
