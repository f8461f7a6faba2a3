//! [`ControllerBuilder`]: a controller's sources and settings.

use super::running::ControllerCore;
use super::startup::{Gate, Source};
use crate::clock::random_seed;
use crate::factory::{FactoryCore, Stoppable};
use crate::guard::Quiet;
use crate::handler::{HandlerLoop, HandlerOptions};
use crate::informer::{ForAdapters, InformerHandle};
use crate::observe::{Observed, tell};
use crate::sync::atomic::AtomicBool;
use crate::sync::{Arc, Mutex, Signal};
use informer_core::Object;
use informer_core::controller::{Controller, ControllerConfig, Keys, Mapper, Predicate, any, controller_of, itself};
use informer_core::listener::Notification;
use informer_core::queue::Limiter;
use informer_core::time::Duration;

type AddSource = Box<dyn FnOnce(&Arc<ControllerCore>) -> (Source, Box<dyn HandlerLoop>) + Send>;

/// What a controller reconciles and what makes it do so.
pub struct ControllerBuilder<T> {
    primary: InformerHandle<T>,
    predicate: Box<dyn Predicate<T>>,
    sources: Vec<AddSource>,
    workers: usize,
    limiter: Option<Limiter>,
    deadline: Option<Duration>,
    cuts_short: bool,
}

impl<T: Object> ControllerBuilder<T> {
    /// A controller of the objects of `primary`: each change of one, and its deletion, calls for its key.
    pub fn new(primary: InformerHandle<T>) -> Self {
        ControllerBuilder {
            primary,
            predicate: Box::new(any()),
            sources: Vec::new(),
            workers: ControllerConfig::WORKERS,
            limiter: None,
            deadline: None,
            cuts_short: false,
        }
    }

    /// Only changes of the object itself that `predicate` passes.
    pub fn when(mut self, predicate: impl Predicate<T>) -> Self {
        self.predicate = Box::new(predicate);
        self
    }

    /// Changes of objects that an object of this controller's type owns call for their owner.
    ///
    /// # Panics
    ///
    /// If the kind of this controller's own objects is not known: see [`controller_of`].
    #[track_caller]
    pub fn owns<U: Object>(self, informer: &InformerHandle<U>) -> Self {
        let owner = controller_of(self.primary.resource());
        self.watches(informer, owner)
    }

    /// Changes of other objects call for the keys that `mapper` names.
    pub fn watches<U: Object>(mut self, informer: &InformerHandle<U>, mapper: impl Mapper<U>) -> Self {
        let informer = informer.clone();
        self.sources.push(Box::new(move |core| source(&informer, core, any(), mapper)));
        self
    }

    /// How many reconciles may run at a time; 4 by default, at least 1. Never two for one key.
    pub fn workers(mut self, workers: usize) -> Self {
        self.workers = workers;
        self
    }

    /// How retries are spaced.
    pub fn limiter(mut self, limiter: Limiter) -> Self {
        self.limiter = Some(limiter);
        self
    }

    /// How long a reconcile may take; for ever by default, and if it is zero.
    pub fn reconcile_deadline(mut self, deadline: Duration) -> Self {
        self.deadline = Some(deadline).filter(|deadline| !deadline.is_zero());
        self
    }

    /// For an adapter whose workers [cut short](ControllerCore::cut_short) what is at its deadline.
    pub fn cuts_short(mut self) -> Self {
        self.cuts_short = true;
        self
    }

    /// Adds the sources. The caller runs the loops, and the workers on the core, which ends with its factory.
    pub fn build(self, factory: &FactoryCore) -> (Arc<ControllerCore>, Vec<Box<dyn HandlerLoop>>) {
        let mut config = ControllerConfig::new(random_seed()).workers(self.workers);
        if let Some(limiter) = self.limiter {
            config = config.limiter(limiter);
        }
        (config.reconcile_deadline, config.cuts_short) = (self.deadline, self.cuts_short);
        let core = Arc::new(ControllerCore {
            machine: Mutex::new(Controller::new(config)),
            cluster_scoped: !self.primary.resource().namespaced,
            signal: Arc::new(Signal::new()),
            clock: factory.clock(),
            observer: factory.observer(),
            name: self.primary.resource().to_string(),
            gate: Mutex::new(Gate::default()),
            ending: AtomicBool::new(false),
            registry: Arc::downgrade(factory.registry()),
            lives: Arc::clone(factory.lives()),
            workers: self.workers.max(1),
            deadline: self.deadline,
            watch: Signal::new(),
        });
        let (primary, predicate) = (self.primary, self.predicate);
        let predicate = move |event: &Notification<T>| predicate.passes(event);
        let own: AddSource = Box::new(move |core| source(&primary, core, predicate, itself()));
        let (sources, loops): (Vec<_>, Vec<_>) = [own].into_iter().chain(self.sources).map(|add| add(&core)).unzip();
        for source in &sources {
            source.registration().tell_also(Arc::clone(&core.signal));
        }
        *core.gate.lock() = Gate::new(sources);
        factory.adopt(&(Arc::clone(&core) as Arc<dyn Stoppable>));
        (core, loops)
    }
}

fn source<U: Object>(
    informer: &InformerHandle<U>,
    core: &Arc<ControllerCore>,
    predicate: impl Predicate<U>,
    mapper: impl Mapper<U>,
) -> (Source, Box<dyn HandlerLoop>) {
    let core = Arc::clone(core);
    let options = HandlerOptions::named(&format!("controller source {}", informer.resource()));
    let (predicate, mapper) = (Quiet::new(predicate), Quiet::new(mapper));
    let (registration, handler) = informer.handler(options, move |notification: &Notification<U>| {
        if predicate.passes(notification) {
            let mut keys = Keys::default();
            mapper.map(notification, &mut keys);
            for fault in keys.faults() {
                tell(core.observer.as_ref(), &Observed::OwnerScope(fault));
            }
            for key in keys {
                core.enqueue(key);
            }
        }
    });
    (Source::new(informer, registration), handler)
}
