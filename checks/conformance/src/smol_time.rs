//! Runs scenarios on `informer-smol`.

use crate::outcome::Outcome;
use crate::real_time::{self, Adapter, Handler};
use crate::scenario::Scenario;
use informer_smol::handlers::HandlerOptions;
use informer_smol::handlers::Registration;
use informer_smol::{Client, Config, DynamicObject, Factory, FactoryOptions};
use informer_smol::{Informer, InformerHandle, InformerSpec};
use smol::channel::{Sender, bounded};
use smol::{Executor, block_on};
use std::sync::Arc;
use std::time::Duration;

/// Plays a scenario over loopback HTTP, on its own single-threaded smol executor.
///
/// # Panics
/// As [`real_time::run`].
pub fn run(scenario: &Scenario) -> Outcome {
    real_time::run::<Smol>(scenario)
}

/// The scenario's informer and factory on smol, with their executor.
struct Smol {
    informer: Informer<DynamicObject>,
    factory: Factory,
    executor: Arc<Executor<'static>>,
    /// Dropping this ends the executor's thread.
    _running: Sender<()>,
}

impl Adapter for Smol {
    const NAME: &'static str = "smol";

    fn new(config: Config, options: FactoryOptions, spec: InformerSpec<DynamicObject>) -> Self {
        let client = Client::connect(config).expect("a plain URL is valid");
        let factory = Factory::with_options(client, options);
        let informer = factory.try_informer(spec).expect("the first informer of a factory");
        let executor = Arc::new(Executor::new());
        let (running, dropped) = bounded(1);
        let tasks = Arc::clone(&executor);
        std::thread::spawn(move || block_on(tasks.run(dropped.recv())));
        Smol { informer, factory, executor, _running: running }
    }

    fn informer(&self) -> &InformerHandle<DynamicObject> {
        &self.informer
    }

    fn handle(&self, options: HandlerOptions, function: Handler) -> Registration {
        self.informer.handle_with(options, function)
    }

    fn start(&self) {
        self.factory.start_on(&self.executor);
    }

    fn hold(&self, held: bool) {
        self.factory.hold(held);
    }

    fn stop(&self, timeout: Duration) -> bool {
        block_on(self.factory.stop(timeout)).is_ok()
    }
}
