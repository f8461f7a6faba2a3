//! [`Informer`]: a cache, its indexes and its handlers, each handler on a thread of its own.

use crate::shared::Inner;
use informer_core::Obj;
use informer_core::listener::Notification;
use informer_runtime::__private::{ConditionWait, items_from_source, wait_stopped};
use informer_runtime::Error;
use informer_runtime::base::guard;
use informer_runtime::base::sync::Arc;
use informer_runtime::informers::events::Events;
use informer_runtime::informers::events::acked::{ItemSource, Items};
use informer_runtime::informers::handler::{HandlerLoop, HandlerOptions, Registration};
use informer_runtime::informers::informer::wait::CatchUp;
use informer_runtime::informers::informer::{ForAdapters, InformerHandle};
use std::time::Duration;

/// A cache of one resource and scope that notifies handlers of changes.
///
/// It dereferences to [`InformerHandle`], which has the listers, indexes and status. It is cheap to clone and does
/// not keep its [`Factory`](crate::Factory) running.
///
/// ```
/// use informer_blocking::prelude::*;
///
/// fn log(factory: &Factory) -> Lister<DynamicObject> {
///     let pods = factory.informer_of::<DynamicObject>(Resource::namespaced("", "v1", "pods", "Pod"));
///     pods.handle(|event| println!("{event}")); // on a thread of its own
///     pods.lister()
/// }
/// ```
#[doc(alias = "SharedInformer", alias = "SharedIndexInformer", alias = "reflector")]
pub struct Informer<T> {
    pub(crate) handle: InformerHandle<T>,
    pub(crate) factory: Arc<Inner>,
}

impl<T: Send + Sync + 'static> Informer<T> {
    pub(crate) fn new(handle: InformerHandle<T>, factory: Arc<Inner>) -> Self {
        Informer { handle, factory }
    }

    /// Adds a handler, before or after the start. It receives every cached object and then the changes, one at a
    /// time and in order. If it falls behind, its notifications wait, up to a limit: see [`Overflow`](crate::handlers::Overflow).
    ///
    /// The handler runs on its own thread and may block. A panic is counted and the notification is skipped.
    ///
    /// If the informer has stopped, the handler is never called and the registration
    /// [is closed](Registration::is_closed).
    ///
    /// See the example on [`Informer`].
    ///
    /// # Panics
    ///
    /// If a thread cannot be spawned.
    #[doc(alias = "AddEventHandler")]
    pub fn handle(&self, function: impl FnMut(&Notification<T>) + Send + 'static) -> Registration {
        self.handle_with(HandlerOptions::default(), function)
    }

    /// Like [`handle`](Self::handle), with a name, a resync period or an overflow policy.
    ///
    /// See the example on [`HandlerOptions`].
    ///
    /// # Panics
    ///
    /// If a thread cannot be spawned.
    #[doc(alias = "AddEventHandlerWithResyncPeriod", alias = "AddEventHandlerWithOptions")]
    pub fn handle_with(
        &self,
        options: HandlerOptions,
        function: impl FnMut(&Notification<T>) + Send + 'static,
    ) -> Registration {
        let (registration, handler) = self.handle.handler(options, function);
        self.start_handler(&registration, handler);
        registration
    }

    fn start_handler(&self, registration: &Registration, handler: Box<dyn HandlerLoop>) {
        run_handler(&self.factory, registration.name(), handler);
    }

    fn items_of(&self, source: ItemSource<T>) -> Items<T> {
        items_from_source(source)
    }

    fn wait_for_version<R>(&self, wait: CatchUp<T, R>, timeout: Duration) -> Result<R, Error> {
        wait.wait(timeout)
    }

    fn wait_for_condition(
        &self,
        wait: ConditionWait<T, impl FnMut(Option<&Obj<T>>) -> bool>,
        timeout: Duration,
    ) -> Result<Option<Obj<T>>, Error> {
        wait.wait(timeout)
    }
}

impl Inner {
    fn stop_informer<T: Send + Sync + 'static>(
        &self,
        informer: &InformerHandle<T>,
        timeout: Duration,
    ) -> Result<(), Error> {
        guard::refuse_inside("stop()")?;
        informer.request_stop();
        wait_stopped(&self.core, informer.wait_group(), timeout)
    }
}

informer_runtime::informer_methods!(mode: blocking, events: Events, items: Items);

/// Runs a handler's loop on a thread of its own until it is removed or the informer stops.
pub(crate) fn run_handler(factory: &Inner, name: &str, mut handler: Box<dyn HandlerLoop>) {
    factory.spawn(&format!("informer-handler-{name}"), None, move || handler.run());
}
