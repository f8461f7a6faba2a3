//! The adapters' `Informer`.

/// Adds the methods that all adapters share to `Informer`, which has the fields `handle` and `factory`. The adapter
/// defines the methods `start_handler`, `items_of`, `wait_for_version` and `wait_for_condition`.
///
/// | Argument | Meaning |
/// |---|---|
/// | `mode` | `async` or `blocking`: whether the methods that wait are `async fn` |
/// | `events` | The type that `Informer::events` returns |
/// | `items` | The type that `Informer::items` returns |
///
/// For example, `informer_methods!(mode: async, events: EventStream, items: ItemStream)` yields:
///
/// ```text
/// impl<T: Send + Sync + 'static> Informer<T> {
///     pub fn events_with(&self, options: HandlerOptions) -> EventStream<T> {
///         EventStream::new(&self.handle, options)
///     }
///
///     pub async fn synced(&self, timeout: Duration) -> Result<(), Error> {
///         self.factory.wait(&mut SyncWait::for_one(&self.handle), timeout).await
///     }
///
///     // and the other methods
/// }
/// // and `Clone`, `Deref` and `Debug`
/// ```
///
/// With `mode: blocking`, the same code has no `async` and no `.await`.
#[macro_export]
macro_rules! informer_methods {
    (mode: async, events: $events:ident, items: $items:ident) => {
        $crate::informer_methods! {
            @define
            events: $events,
            items: $items,
            keywords: [async, await],
            async_in_examples: "async ",
            await_in_examples: ".await",
        }
    };
    (mode: blocking, events: $events:ident, items: $items:ident) => {
        $crate::informer_methods! {
            @define
            events: $events,
            items: $items,
            keywords: [],
            async_in_examples: "",
            await_in_examples: "",
        }
    };
    // Below, `$($async)?` is `async` or nothing, and `$(.$await)?` is `.await` or nothing. In `$(.$await)??`, the
    // second `?` is Rust's operator.
    (
        @define
        events: $events:ident,
        items: $items:ident,
        keywords: [$($async:ident, $await:ident)?],
        async_in_examples: $doc_async:literal,
        await_in_examples: $doc_await:literal,
    ) => {
        mod common {
            use super::{Informer, $events, $items};
            use crate::{Error, InformerHandle, Key, Lister, Notification, Obj};
            use crate::caching::{Saved, Seen};
            use crate::handlers::{HandlerOptions, ItemOptions, Registration};
            use crate::objects::Version;
            use crate::queues::ObjectChange;
            use std::time::Duration;
            use $crate::__private::{AfterSave, ConditionWait, SaveWait, SettleWait, SyncWait, enqueuing_handler, mapping_handler, with_filter};
            use $crate::informers::events::acked::ItemSource;
            use $crate::informers::informer::ForAdapters;
            use std::fmt;
            use std::ops::Deref;
            use $crate::informers::events::filtered;
            use $crate::base::sync::Arc;
            use $crate::informers::workqueue::WorkQueue;

            impl<T: Send + Sync + 'static> Informer<T> {
                /// Adds a handler that enqueues the key of every cached object, and then of each that is added, updated or deleted.
                ///
                /// Unlike a handler of your own, it also enqueues the key of an object that [does not decode](crate::Lookup::Undecodable),
                /// at first and whenever that object changes or is deleted. So a worker should call [`lookup`](crate::Lister::lookup).
                ///
                /// Call it before or after the start. The first keys are all enqueued once the handler [has synced](Registration::has_synced).
                /// It misses no change: if it ever falls behind, the informer [pauses](crate::handlers::Overflow::Pause), as for a controller.
                ///
                /// ```no_run
                #[doc = $crate::doc_use!("DynamicObject, Informer, queues::WorkQueue")]
                ///
                /// # fn example(pods: Informer<DynamicObject>) {
                /// let queue = WorkQueue::new();
                /// let handler = pods.enqueue_to(&queue);
                /// if handler.has_synced() {
                ///     println!("{} keys wait for a worker", queue.len());
                /// }
                /// # }
                /// ```
                ///
                /// # Panics
                ///
                /// With `informer-blocking`, if a thread cannot be spawned.
                #[doc(alias = "EnqueueRequestForObject")]
                pub fn enqueue_to(&self, queue: &WorkQueue<Key>) -> Registration {
                    let (registration, handler) = enqueuing_handler(&self.handle, queue);
                    self.start_handler(&registration, handler);
                    registration
                }

                /// Like [`enqueue_to`](Self::enqueue_to), with the keys that `map` returns for each change. They can have any type.
                ///
                /// `map` receives the old and the new version of an object together, and also deletions and objects that do not
                /// decode. It may read other caches, even before they have synced, provided that their changes are mapped too. It
                /// must not block, and can be called on two threads at once. A panic in it loses the keys of that change.
                ///
                /// ```no_run
                #[doc = $crate::doc_use!("DynamicObject, Informer, Meta, Object, queues::WorkQueue")]
                ///
                /// # fn example(pods: Informer<DynamicObject>) {
                /// let apps = WorkQueue::<String>::new();
                /// pods.enqueue_mapped(&apps, |change| {
                ///     let names = change.objects().filter_map(|pod| pod.metadata().label("app").map(str::to_string));
                ///     names.collect::<Vec<_>>()
                /// });
                /// # }
                /// ```
                ///
                /// # Panics
                ///
                /// With `informer-blocking`, if a thread cannot be spawned.
                #[doc(alias = "EnqueueRequestsFromMapFunc")]
                pub fn enqueue_mapped<K, I>(
                    &self,
                    queue: &WorkQueue<K>,
                    map: impl Fn(&ObjectChange<'_, T>) -> I + Send + Sync + 'static,
                ) -> Registration
                where
                    K: Clone + Eq + std::hash::Hash + Send + 'static,
                    I: IntoIterator<Item = K>,
                {
                    let (registration, handler) = mapping_handler(&self.handle, queue, map);
                    self.start_handler(&registration, handler);
                    registration
                }

                /// Like [`handle_with`](Self::handle_with), but only for objects that match `keep`.
                ///
                /// An object that starts to match is delivered as added, and one that stops matching as deleted. A panic in
                /// `keep` counts as a panic of the handler.
                #[doc(alias = "FilteringResourceEventHandler")]
                pub fn handle_filtered(
                    &self,
                    options: HandlerOptions,
                    keep: impl FnMut(&Obj<T>) -> bool + Send + Sync + 'static,
                    function: impl FnMut(&Notification<T>) + Send + 'static,
                ) -> Registration {
                    self.handle_with(with_filter(options), filtered(keep, function))
                }

                /// Returns the notifications that a handler would receive, as a stream or, on threads, a blocking iterator. It ends when the
                /// informer stops. Dropping it removes the handler.
                ///
                /// ```no_run
                #[doc = $crate::doc_use!("DynamicObject, Informer")]
                ///
                #[doc = concat!("# ", $doc_async, "fn example(pods: Informer<DynamicObject>) {")]
                /// let mut events = pods.events();
                #[doc = concat!("while let Some(event) = events.next()", $doc_await, " {")]
                ///     println!("{event}");
                /// }
                /// # }
                /// ```
                #[doc(alias = "watcher")]
                pub fn events(&self) -> $events<T> {
                    self.events_with(HandlerOptions::default())
                }

                /// Like [`events`](Self::events), with a name, a resync period or an overflow policy.
                pub fn events_with(&self, options: HandlerOptions) -> $events<T> {
                    $events::new(&self.handle, options)
                }

                /// Like [`events`](Self::events), filtered as in [`handle_filtered`](Self::handle_filtered).
                pub fn events_filtered(
                    &self,
                    options: HandlerOptions,
                    keep: impl FnMut(&Obj<T>) -> bool + Send + Sync + 'static,
                ) -> $events<T> {
                    $events::filtered(&self.handle, options, keep)
                }

                /// Returns the changed keys, as a stream or, on threads, a blocking iterator. Acknowledge each item with `done`, `retry` or `give_up`.
                ///
                /// Its clones share its items. Dropping the last clone removes the handler.
                ///
                /// ```no_run
                #[doc = $crate::doc_use!("DynamicObject, Informer, Key")]
                ///
                #[doc = concat!("# ", $doc_async, "fn example(pods: Informer<DynamicObject>) {")]
                #[doc = concat!("# ", $doc_async, "fn copy(_: &DynamicObject) -> std::io::Result<()> { Ok(()) }")]
                #[doc = concat!("# ", $doc_async, "fn erase(_: &Key) -> std::io::Result<()> { Ok(()) }")]
                /// let mut items = pods.items(Default::default());
                #[doc = concat!("while let Some(item) = items.next()", $doc_await, " {")]
                ///     let outcome = match item.object() {
                #[doc = concat!("        Some(pod) => copy(pod)", $doc_await, ",")]
                #[doc = concat!("        None => erase(item.key())", $doc_await, ",")]
                ///     };
                ///     match outcome {
                ///         Ok(()) => item.done(),
                ///         Err(error) => item.retry(error), // redelivered after a backoff, with the latest state
                ///     }
                /// }
                /// # }
                /// ```
                pub fn items(&self, options: ItemOptions) -> $items<T> {
                    self.items_of(ItemSource::new(&self.handle, options))
                }

                /// Like [`items`](Self::items), but only for objects that match `keep`. An object that stops matching is
                /// delivered as deleted. See [`ItemSource::filtered`] for details.
                ///
                /// ```no_run
                #[doc = $crate::doc_use!("DynamicObject, Informer, Meta, Object, handlers::ItemOptions")]
                ///
                #[doc = concat!("# ", $doc_async, "fn example(pods: Informer<DynamicObject>) {")]
                /// let mut items = pods.items_filtered(ItemOptions::default(), |pod| pod.metadata().label("tier") == Some("web"));
                #[doc = concat!("while let Some(item) = items.next()", $doc_await, " {")]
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
                ) -> $items<T> {
                    self.items_of(ItemSource::filtered(&self.handle, options, keep))
                }

                /// Waits until this informer has completed its first list, whatever the others of its factory do.
                ///
                /// ```no_run
                #[doc = $crate::doc_use!("DynamicObject, Error, Factory, InformerSpec")]
                ///
                #[doc = concat!("# ", $doc_async, "fn example(factory: Factory) -> Result<(), Error> {")]
                /// let pods = factory.lease(InformerSpec::<DynamicObject>::of("pods".parse()?).namespace("shop"))?;
                /// factory.start();
                #[doc = concat!("pods.synced(std::time::Duration::from_secs(30))", $doc_await, "?;")]
                /// # Ok(())
                /// # }
                /// ```
                ///
                /// # Errors
                ///
                /// As [`Factory::synced`](crate::Factory::synced), and [`Error::Stopped`] if this informer stops first.
                #[doc(alias = "WaitForCacheSync")]
                pub $($async)? fn synced(&self, timeout: Duration) -> Result<(), Error> {
                    self.factory.wait(&mut SyncWait::for_one(&self.handle), timeout)$(.$await)?
                }

                /// Like [`synced`](Self::synced), but also ends at the server's first refusal: a 401, 403, 404 or 405.
                ///
                /// Use it where a person waits, or where the program can go on without this kind. The informer keeps retrying.
                ///
                /// # Errors
                ///
                /// As `synced`. After a refusal it is [`Error::NotSynced`], and [`last_failure`](InformerHandle::last_failure)
                /// has the status code.
                pub $($async)? fn settled(&self, timeout: Duration) -> Result<(), Error> {
                    self.factory.wait(&mut SettleWait::new(&self.handle), timeout)$(.$await)?
                }

                /// Waits until the cache is synced to `version` or later, and returns its lister. `version` is the resource
                /// version from a write or list response.
                ///
                /// # Errors
                ///
                /// [`Error::Behind`], with the cache's version, after `within` or as soon as waiting cannot help.
                pub $($async)? fn at_least(&self, version: &Version, within: Duration) -> Result<Lister<T>, Error> {
                    self.wait_for_version(self.handle.catch_up_to(version), within)$(.$await)??;
                    Ok(self.lister())
                }

                /// Waits until the object at `key`, or the cache as a whole, has reached `version`. [`Seen`] reports whether
                /// the object still exists.
                ///
                /// # Errors
                ///
                /// The same as [`at_least`](Self::at_least).
                pub $($async)? fn wait_for(&self, key: &Key, version: &Version, within: Duration) -> Result<Seen<T>, Error> {
                    self.wait_for_version(self.handle.catch_up_with(key, version), within)$(.$await)?
                }

                /// Waits until `condition` is true for the object at `key`, and returns that state. `None` means that the object does
                /// not exist, or is outside the informer's selectors or shard.
                ///
                /// The condition sees the cached state once the cache has synced, and then each later one in order; it can miss one only
                /// in a relist, or when it is 1,024 states behind. A new uid counts as a deletion followed by a creation. An object that
                /// cannot be decoded is skipped. The cache may lag behind your own write, so compare the generation or uid after one.
                ///
                /// ```no_run
                #[doc = $crate::doc_use!("DynamicObject, Error, Informer, Key")]
                ///
                #[doc = concat!("# ", $doc_async, "fn example(pods: Informer<DynamicObject>, key: Key) -> Result<(), Error> {")]
                #[doc = concat!("pods.wait_until(&key, |pod| pod.is_none(), std::time::Duration::from_secs(60))", $doc_await, "?;")]
                /// # Ok(())
                /// # }
                /// ```
                ///
                /// # Errors
                ///
                /// - [`Error::ConditionNotMet`], with the object's last state, after `timeout` or if the informer is not running.
                /// - [`Error::InvalidSpec`] if the informer is limited to another namespace than that of `key`.
                #[doc(alias = "await_condition")]
                pub $($async)? fn wait_until(
                    &self,
                    key: &Key,
                    condition: impl FnMut(Option<&Obj<T>>) -> bool,
                    timeout: Duration,
                ) -> Result<Option<Obj<T>>, Error> {
                    self.wait_for_condition(ConditionWait::new(&self.handle, key, condition)?, timeout)$(.$await)?
                }

                /// Returns the cache as it is now, once every handler has processed the changes in it.
                ///
                /// A later run that is [preloaded](crate::InformerSpec::preloaded) with it reports each of its objects
                /// that was deleted since. The handlers keep running, so call it periodically, and call
                /// [`drain_and_save`](Self::drain_and_save) at shutdown.
                ///
                /// An `events` or `items` loop must keep running meanwhile, and `items` must have no key in flight or
                /// delayed at some moment. The call does not wait for a controller or the workers of `enqueue_to`. The state
                /// [keeps the deleted objects](InformerHandle::saved) that they have not finished with.
                ///
                /// ```no_run
                #[doc = $crate::doc_use!("DynamicObject, Error, Informer")]
                ///
                #[doc = concat!("# ", $doc_async, "fn example(pods: Informer<DynamicObject>) -> Result<(), Error> {")]
                #[doc = concat!("let saved = pods.save(std::time::Duration::from_secs(30))", $doc_await, "?;")]
                /// println!("{} Pods at version {}", saved.objects().len(), saved.version());
                /// # Ok(())
                /// # }
                /// ```
                ///
                /// # Errors
                ///
                /// Keep the previous state after any of these.
                ///
                /// - [`Error::NotSaved`], with the handlers that are behind, after `timeout`.
                /// - [`Error::InvalidSpec`] where [`saved`](InformerHandle::saved) returns `None`, and without a
                ///   [`schema`](crate::InformerSpec::schema), because the state could then lack a deletion.
                /// - Those of [`synced`](Self::synced), and [`Error::Stopped`] after a stop.
                #[doc(alias = "checkpoint")]
                pub $($async)? fn save(&self, timeout: Duration) -> Result<Saved<T>, Error> {
                    let mut wait = SaveWait::new(&self.handle, AfterSave::Continue);
                    self.factory.wait(&mut wait, timeout)$(.$await)??;
                    wait.finish()
                }

                /// Like [`save`](Self::save), and [drains](Registration::drain) every handler at exactly that state.
                ///
                /// Call it before `stop`. The next run then reports whatever these handlers have not received. The cache
                /// and the controllers keep running.
                ///
                /// The handlers receive no later change even if the call times out. So a later call, of this method or
                /// of `save`, waits for them again and returns the same state, until you add another handler. The informer
                /// keeps the objects of that state, so its memory can double if the program goes on running.
                ///
                /// [Saving the cache](crate::manual::embedding#saving-the-cache) has an example.
                ///
                /// # Errors
                ///
                /// The same as [`save`](Self::save).
                pub $($async)? fn drain_and_save(&self, timeout: Duration) -> Result<Saved<T>, Error> {
                    let mut wait = SaveWait::new(&self.handle, AfterSave::Drain);
                    self.factory.wait(&mut wait, timeout)$(.$await)??;
                    wait.finish()
                }

                /// Stops only this informer, and waits until its driver, request and handler calls have ended.
                ///
                /// Like [`Factory::stop`](crate::Factory::stop), it discards the notifications that a handler has not received yet.
                ///
                /// # Errors
                ///
                /// - [`Error::StillRunning`] if a handler is still running after `within`. A warning names it. You can call `stop` again.
                /// - [`Error::WouldDeadlock`] inside a handler or reconciler. Use
                ///   [`request_stop`](InformerHandle::request_stop) there.
                pub $($async)? fn stop(&self, within: Duration) -> Result<(), Error> {
                    self.factory.stop_informer(&self.handle, within)$(.$await)?
                }
            }

            impl<T> Clone for Informer<T> {
                fn clone(&self) -> Self {
                    Informer { handle: self.handle.clone(), factory: Arc::clone(&self.factory) }
                }
            }

            impl<T> Deref for Informer<T> {
                type Target = InformerHandle<T>;

                fn deref(&self) -> &InformerHandle<T> {
                    &self.handle
                }
            }

            impl<T> fmt::Debug for Informer<T> {
                fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                    self.handle.fmt(f)
                }
            }
        }
    };
}

/// Defines an async adapter's `Informer`: the struct, the methods that add a handler, and those of `informer_methods!`.
#[macro_export]
macro_rules! async_informer {
    () => {
        use crate::{Error, EventStream, InformerHandle, ItemStream, Notification, Obj};
        use crate::handlers::{HandlerOptions, Registration};
        use std::time::Duration;
        use $crate::__private::{ConditionWait, with_filter};
        use $crate::informers::events::acked::ItemSource;
        use $crate::informers::events::filtered_async;
        use $crate::adapters::executor::AsyncFactory;
        use $crate::informers::handler::HandlerLoop;
        use $crate::informers::informer::ForAdapters;
        use $crate::informers::informer::wait::CatchUp;
        use $crate::base::sync::Arc;

        /// A cache of one resource and scope that notifies handlers of changes.
        ///
        /// It dereferences to [`InformerHandle`], which has the listers, indexes and status. It is cheap to clone and does
        /// not keep its [`Factory`](crate::Factory) running.
        ///
        /// ```no_run
        #[doc = $crate::doc_use!("DynamicObject, Factory, Resource")]
        ///
        /// # fn example(factory: Factory) {
        /// let pods = factory.informer_of::<DynamicObject>(Resource::namespaced("", "v1", "pods", "Pod"));
        /// let by_kind = pods.index("kind", |pod| vec![pod.kind().to_string()]);
        /// pods.handle(|event| println!("{event}")); // may block
        /// pods.handle_async(|event| async move { println!("{event}") });
        /// assert!(by_kind.get("Pod").is_empty() && !pods.has_synced());
        /// # }
        /// ```
        #[doc(alias = "SharedInformer", alias = "SharedIndexInformer", alias = "reflector")]
        pub struct Informer<T> {
            pub(crate) handle: InformerHandle<T>,
            pub(crate) factory: Arc<AsyncFactory>,
        }

        impl<T: Send + Sync + 'static> Informer<T> {
            pub(crate) fn new(handle: InformerHandle<T>, factory: Arc<AsyncFactory>) -> Self {
                Informer { handle, factory }
            }

            /// Adds a handler, before or after the start. It receives every cached object and then the changes, one at a
            /// time and in order. If it falls behind, its buffer grows up to a limit: see [`Overflow`](crate::handlers::Overflow).
            ///
            /// The handler runs on a pool of threads, so it may block. That delays nothing else until the pool
            /// (about 500 threads by default) is exhausted. A panic is counted and the notification is skipped.
            ///
            /// If the informer has stopped, the handler is never called and the registration
            /// [is closed](Registration::is_closed).
            ///
            /// See the example on [`Informer`].
            #[doc(alias = "AddEventHandler")]
            pub fn handle<F>(&self, function: F) -> Registration
            where
                F: FnMut(&Notification<T>) + Send + 'static,
            {
                self.handle_with(HandlerOptions::default(), function)
            }

            /// Like [`handle`](Self::handle), with a name, a resync period or an overflow policy.
            ///
            /// See the example on [`HandlerOptions`].
            #[doc(alias = "AddEventHandlerWithResyncPeriod", alias = "AddEventHandlerWithOptions")]
            pub fn handle_with<F>(&self, options: HandlerOptions, function: F) -> Registration
            where
                F: FnMut(&Notification<T>) + Send + 'static,
            {
                let (registration, handler) = self.handle.handler(options, function);
                self.start_handler(&registration, handler);
                registration
            }

            /// Adds an async handler, which runs as a task and must not block.
            ///
            /// The next notification is delivered when the previous future completes. The handler owns its notification,
            /// which holds reference-counted objects and no copies.
            ///
            /// See the example on [`Informer`].
            pub fn handle_async<F, Fut>(&self, function: F) -> Registration
            where
                F: FnMut(Notification<T>) -> Fut + Send + 'static,
                Fut: Future<Output = ()> + Send + 'static,
            {
                self.handle_async_with(HandlerOptions::default(), function)
            }

            /// Like [`handle_async`](Self::handle_async), with a name, a resync period or an overflow policy.
            ///
            /// See the example on [`HandlerOptions`].
            pub fn handle_async_with<F, Fut>(&self, options: HandlerOptions, mut function: F) -> Registration
            where
                F: FnMut(Notification<T>) -> Fut + Send + 'static,
                Fut: Future<Output = ()> + Send + 'static,
            {
                self.factory.spawn_async_handler(&self.handle, options, move |event| Some(function(event.clone())))
            }

            /// The async form of [`handle_filtered`](Self::handle_filtered).
            ///
            /// ```no_run
            #[doc = $crate::doc_use!("DynamicObject, Informer, Meta, Object, handlers::HandlerOptions")]
            ///
            /// # fn example(pods: Informer<DynamicObject>) {
            /// let options = HandlerOptions::named("terminating");
            /// pods.handle_async_filtered(options, |pod| pod.metadata().is_terminating(), |event| async move {
            ///     println!("terminating: {event}");
            /// });
            /// # }
            /// ```
            pub fn handle_async_filtered<F, Fut>(
                &self,
                options: HandlerOptions,
                keep: impl FnMut(&Obj<T>) -> bool + Send + Sync + 'static,
                function: F,
            ) -> Registration
            where
                F: FnMut(Notification<T>) -> Fut + Send + 'static,
                Fut: Future<Output = ()> + Send + 'static,
            {
                self.factory.spawn_async_handler(&self.handle, with_filter(options), filtered_async(keep, function))
            }

            fn start_handler(&self, registration: &Registration, handler: Box<dyn HandlerLoop>) {
                let added = registration.clone();
                self.factory.spawn_handler(move || added.is_closed(), handler);
            }

            fn items_of(&self, source: ItemSource<T>) -> ItemStream<T> {
                ItemStream::new(source)
            }

            async fn wait_for_version<R>(&self, wait: CatchUp<T, R>, timeout: Duration) -> Result<R, Error> {
                self.factory.executor.wait_for_version(wait, timeout).await
            }

            async fn wait_for_condition(
                &self,
                wait: ConditionWait<T, impl FnMut(Option<&Obj<T>>) -> bool>,
                timeout: Duration,
            ) -> Result<Option<Obj<T>>, Error> {
                wait.wait_with(self.factory.executor.sleep(timeout)).await
            }
        }

        $crate::informer_methods!(mode: async, events: EventStream, items: ItemStream);
    };
}
