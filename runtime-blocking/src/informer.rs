//! [`Informer`]: a cache, its indexes and its handlers, each handler on a thread of its own.

use crate::shared::Inner;
use informer_core::listener::Notification;
use informer_core::store::Seen;
use informer_core::{Key, Obj, Version};
use informer_runtime::Error;
use informer_runtime::cache::lister::Lister;
use informer_runtime::events::Events;
use informer_runtime::events::acked::{ItemOptions, Items};
use informer_runtime::guard;
use informer_runtime::handler::{HandlerLoop, HandlerOptions, Registration};
use informer_runtime::informer::{ForAdapters, InformerHandle};
use informer_runtime::sync::Arc;
use std::time::Duration;

/// A cache of one resource and scope that notifies handlers of changes.
///
/// It dereferences to [`InformerHandle`], which has the listers, indexes and status. It is cheap to clone and does
/// not keep its [`Factory`](crate::Factory) running.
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
    /// time and in order. If it falls behind, its pending changes are coalesced: see [`Overflow`](crate::Overflow).
    ///
    /// The handler runs on its own thread and may block. A panic is counted and the notification is skipped.
    ///
    /// If the informer has stopped, the handler is never called and the registration
    /// [is closed](Registration::is_closed).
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
        run_handler(&self.factory, registration.name(), handler);
        registration
    }

    /// Returns a blocking iterator over the notifications that a handler would receive. It ends when the informer stops.
    /// Dropping it removes the handler.
    ///
    /// ```no_run
    /// # fn example(pods: informer_blocking::Informer<informer_blocking::DynamicObject>) {
    /// for event in pods.events() {
    ///     println!("{event}");
    /// }
    /// # }
    /// ```
    #[doc(alias = "watcher")]
    pub fn events(&self) -> Events<T> {
        self.events_with(HandlerOptions::default())
    }

    /// Like [`events`](Self::events), with a name, a resync period or an overflow policy.
    pub fn events_with(&self, options: HandlerOptions) -> Events<T> {
        Events::new(&self.handle, options)
    }

    /// Like [`events`](Self::events), filtered as in [`handle_filtered`](Self::handle_filtered).
    pub fn events_filtered(
        &self,
        options: HandlerOptions,
        keep: impl FnMut(&Obj<T>) -> bool + Send + Sync + 'static,
    ) -> Events<T> {
        Events::filtered(&self.handle, options, keep)
    }

    /// Returns a blocking iterator over changed keys. Acknowledge each item with `done`, `retry` or `give_up`.
    ///
    /// Clones of the iterator share its items. Dropping the last clone removes the handler.
    ///
    /// ```no_run
    /// # fn example(pods: informer_blocking::Informer<informer_blocking::DynamicObject>) {
    /// # fn copy(_: &informer_blocking::DynamicObject) -> std::io::Result<()> { Ok(()) }
    /// # fn erase(_: &informer_blocking::Key) -> std::io::Result<()> { Ok(()) }
    /// for item in pods.items(Default::default()) {
    ///     let outcome = match item.object() {
    ///         Some(pod) => copy(pod),
    ///         None => erase(item.key()),
    ///     };
    ///     match outcome {
    ///         Ok(()) => item.done(),
    ///         Err(error) => item.retry(error), // redelivered after a backoff, with the latest state
    ///     }
    /// }
    /// # }
    /// ```
    pub fn items(&self, options: ItemOptions) -> Items<T> {
        Items::new(&self.handle, options)
    }

    /// Like [`items`](Self::items), but only for objects that match `keep`. An object that stops matching is
    /// delivered as deleted. See [`ItemSource::filtered`](informer_runtime::events::acked::ItemSource::filtered) for details.
    ///
    /// ```no_run
    /// # fn example(pods: informer_blocking::Informer<informer_blocking::DynamicObject>) {
    /// use informer_blocking::handlers::ItemOptions;
    /// use informer_blocking::{Meta, Object};
    ///
    /// for item in pods.items_filtered(ItemOptions::default(), |pod| pod.metadata().label("tier") == Some("front")) {
    ///     match item.object() {
    ///         Some(pod) => println!("{} matches", pod.key()),
    ///         None => println!("{} was deleted or no longer matches", item.key()),
    ///     }
    ///     item.done();
    /// }
    /// # }
    /// ```
    pub fn items_filtered(
        &self,
        options: ItemOptions,
        keep: impl FnMut(&Obj<T>) -> bool + Send + Sync + 'static,
    ) -> Items<T> {
        Items::filtered(&self.handle, options, keep)
    }

    /// Waits until the cache is synced to `version` or later, and returns its lister. `version` is the resource
    /// version from a write or list response.
    ///
    /// # Errors
    ///
    /// [`Error::Behind`], with the cache's version, after `within` or as soon as waiting cannot help.
    pub fn at_least(&self, version: &Version, within: Duration) -> Result<Lister<T>, Error> {
        self.handle.wait_at_least(version, within)
    }

    /// Waits until the object at `key`, or the cache as a whole, has reached `version`. [`Seen`] reports whether
    /// the object still exists.
    ///
    /// # Errors
    ///
    /// The same as [`at_least`](Self::at_least).
    pub fn wait_for(&self, key: &Key, version: &Version, within: Duration) -> Result<Seen<T>, Error> {
        self.handle.wait_for(key, version, within)
    }

    /// Waits until `condition` is true for the object at `key`, and returns that state. `None` means that the object does
    /// not exist, or is outside the informer's selectors or shard.
    ///
    /// The condition sees the cached state once the cache has synced, and then each later one in order; it can miss one only
    /// in a relist, or when it is 1,024 states behind. A new uid counts as a deletion followed by a creation. An object that
    /// cannot be decoded is skipped. The cache may lag behind your own write, so compare the generation or uid after one.
    ///
    /// ```no_run
    /// use informer_blocking::{DynamicObject, Error, Informer, Key};
    ///
    /// # fn example(pods: Informer<DynamicObject>, key: Key) -> Result<(), Error> {
    /// pods.wait_until(&key, |pod| pod.is_none(), std::time::Duration::from_secs(60))?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    ///
    /// - [`Error::ConditionNotMet`], with the object's last state, after `timeout` or if the informer is not running.
    /// - [`Error::InvalidSpec`] if the informer is limited to another namespace than that of `key`.
    #[doc(alias = "await_condition")]
    pub fn wait_until(
        &self,
        key: &Key,
        condition: impl FnMut(Option<&Obj<T>>) -> bool,
        timeout: Duration,
    ) -> Result<Option<Obj<T>>, Error> {
        informer_runtime::__private::ConditionWait::new(&self.handle, key, condition)?.wait(timeout)
    }

    /// Stops only this informer, and waits until its driver, request and handler calls have ended.
    ///
    /// # Errors
    ///
    /// - [`Error::StillRunning`] if a handler is still running after `within`. You can call `stop` again.
    /// - [`Error::WouldDeadlock`] inside a handler or reconciler. Use
    ///   [`request_stop`](InformerHandle::request_stop) there.
    pub fn stop(&self, within: Duration) -> Result<(), Error> {
        guard::refuse_inside("stop()")?;
        self.handle.request_stop();
        self.handle.lives().wait_none(within)
    }
}

informer_runtime::informer_methods!();

/// Runs a handler's loop on a thread of its own until it is removed or the informer stops.
pub(crate) fn run_handler(factory: &Inner, name: &str, mut handler: Box<dyn HandlerLoop>) {
    factory.spawn(&format!("informer-handler-{name}"), None, move || handler.run());
}
