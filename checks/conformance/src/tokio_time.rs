//! Runs scenarios on `informer-tokio`.

use crate::outcome::Outcome;
use crate::real_time::{self, Adapter, Handler};
use crate::scenario::Scenario;
use informer_core::DynamicObject;
use informer_runtime::client::config::Config;
use informer_runtime::informers::factory::FactoryOptions;
use informer_runtime::informers::handler::{HandlerOptions, Registration};
use informer_runtime::informers::informer::{InformerHandle, InformerSpec};
use informer_tokio::{Client, Factory, Informer};
use std::time::Duration;
use tokio::runtime::Runtime;

/// Plays a scenario with tasks, over loopback HTTP.
///
/// # Panics
/// As [`real_time::run`].
pub fn run(scenario: &Scenario) -> Outcome {
    real_time::run::<Tokio>(scenario)
}

/// The scenario's informer and factory on tokio, with their runtime.
struct Tokio {
    // Fields drop in this order, so the factory's tasks end before their runtime.
    informer: Informer<DynamicObject>,
    factory: Factory,
    runtime: Runtime,
}

impl Adapter for Tokio {
    const NAME: &'static str = "tokio";

    fn new(config: Config, options: FactoryOptions, spec: InformerSpec<DynamicObject>) -> Self {
        let runtime = tokio::runtime::Builder::new_multi_thread()
            .worker_threads(2)
            .enable_all()
            .build()
            .expect("a tokio runtime");
        let _guard = runtime.enter();
        let client = Client::connect(config).expect("a plain URL is valid");
        let factory = Factory::with_options(client, options);
        let informer = factory.try_informer(spec).expect("the first informer of a factory");
        drop(_guard);
        Tokio { informer, factory, runtime }
    }

    fn informer(&self) -> &InformerHandle<DynamicObject> {
        &self.informer
    }

    fn handle(&self, options: HandlerOptions, function: Handler) -> Registration {
        let _guard = self.runtime.enter();
        self.informer.handle_with(options, function)
    }

    fn start(&self) {
        let _guard = self.runtime.enter();
        self.factory.start();
    }

    fn hold(&self, held: bool) {
        self.factory.hold(held);
    }

    fn stop(&self, timeout: Duration) -> bool {
        self.runtime.block_on(self.factory.stop(timeout)).is_ok()
    }
}
