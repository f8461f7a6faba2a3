//! The adapters' `Controller` and `RunningController`.

/// Adds the methods that all adapters share to `Controller`, which has the fields `builder`, `handle` and `factory`, and to
/// `RunningController`, which has the field `workers`.
#[doc(hidden)]
#[macro_export]
macro_rules! controller_methods {
    () => {
        mod common {
            use super::{Controller, RunningController, Workers};
            use crate::{Context, Error, RateLimiter, SourceHandle, mapped};
            use crate::{Counts, Informer, Key, Limiter, Mapper, Notification, Obj, Object, Overdue, Predicate};
            use std::time::Duration;
            use $crate::controller::ControllerBuilder;

            impl<T: Object> Controller<T> {
                /// Creates a controller for the objects in `primary`. Each change or deletion enqueues the object's key.
                #[doc(alias = "For")]
                pub fn new(primary: Informer<T>) -> Self {
                    let Informer { handle, factory } = primary;
                    Controller { builder: ControllerBuilder::new(handle.clone()), handle, factory }
                }

                /// Enqueues a primary object only for changes that pass `predicate`. With several calls, all must pass.
                #[doc(alias = "WithPredicates", alias = "predicate_filter")]
                #[must_use]
                pub fn when(mut self, predicate: impl Predicate<T>) -> Self {
                    self.builder = self.builder.when(predicate);
                    self
                }

                /// Sets the name under which this controller writes, in at most 121 characters. Children and status require it.
                ///
                /// It identifies the controller's fields and children, so keep it across releases, and give every other
                /// controller of the same objects another one.
                #[doc(alias = "FieldOwner")]
                #[must_use]
                pub fn field_manager(mut self, name: &str) -> Self {
                    self.builder = self.builder.field_manager(name);
                    self
                }

                /// Sets the `reportingController` of [`cx.events()`](crate::ContextExt::events), such as `example.com/operator`.
                /// The default is the field manager.
                #[must_use]
                pub fn event_source(mut self, name: &str) -> Self {
                    self.builder = self.builder.event_source(name);
                    self
                }

                /// Keeps [`set_status`](crate::ContextExt::set_status) from writing `status.observedGeneration`.
                ///
                /// That field says that a spec was acted on, so only the main controller of a resource should write it. This
                /// controller's conditions still get their own `observedGeneration`.
                #[must_use]
                pub fn without_observed_generation(mut self) -> Self {
                    self.builder = self.builder.without_observed_generation();
                    self
                }

                /// Declares a kind of children for [`apply_child`](crate::ContextExt::apply_child) and
                /// [`prune_children`](crate::ContextExt::prune_children).
                ///
                /// It includes [`owns`](Self::owns), and [`read_own_writes`](Self::read_own_writes) with a default of 5 s. The
                /// objects are cached as JSON, in the [controller's namespaces](Self::related).
                ///
                /// # Panics
                ///
                /// Where [`Factory::informer`](crate::Factory::informer) does.
                #[must_use]
                #[track_caller]
                pub fn manages_kind<U: Object>(mut self) -> Self {
                    const { assert!(!U::DYNAMIC, "this type has no resource of its own: pass its informer to manages()") };
                    self.builder = self.builder.manages_kind(&self.factory.core, U::resource());
                    self
                }

                /// Like [`manages_kind`](Self::manages_kind), with an informer of your own from [`related`](Self::related): one with a
                /// selector, or of an optional kind.
                ///
                /// The informer should keep `managedFields`; without them, every child is read once after a restart. Each type of
                /// informer adds seconds to the build, so prefer one of `DynamicObject`. Children can still be typed.
                #[must_use]
                pub fn manages<U: Object + $crate::api::adapter::imports::Serialize>(
                    mut self,
                    informer: &Informer<U>,
                ) -> Self {
                    self.builder = self.builder.manages(informer);
                    self
                }

                /// Replaces the rule that tells whether a child of this resource is ready.
                ///
                /// `rule` receives the child as JSON. It is not called while the child is being deleted, or its
                /// `status.observedGeneration` is behind. [`Readiness::of`](crate::Readiness::of) is the built-in rule.
                ///
                /// After a change of a Pod or custom resource whose status names no generation, a verdict of ready or failed
                /// counts once that status is newer than the change, or after 10 s.
                #[must_use]
                pub fn ready_when(
                    mut self,
                    resource: $crate::exports::Resource,
                    rule: impl Fn(&$crate::__private::Value) -> $crate::exports::Readiness + Send + Sync + 'static,
                ) -> Self {
                    self.builder = self.builder.ready_when(resource, rule);
                    self
                }

                /// Limits how many parents change at once when the operator's revision changes.
                ///
                /// With [`reconcile`](Self::reconcile), a call that would change a child fails while the parent has to wait, and
                /// that is no error. With [`start`](Self::start), call [`may_roll_out`](crate::ContextExt::may_roll_out) before the
                /// disruptive children. The parent's type and CRD must have `status.conditions`, where its progress is kept.
                #[doc(alias = "canary", alias = "staged")]
                #[must_use]
                pub fn rollout(mut self, rollout: $crate::exports::Rollout) -> Self
                where
                    T: $crate::api::adapter::imports::Serialize,
                {
                    self.builder = $crate::__private::connecting(self.builder.rollout(rollout), crate::client::sender);
                    self
                }

                /// Declares a kind for [`fetch`](crate::ContextExt::fetch). Use it for Secrets and ConfigMaps, of which an operator
                /// reads only a few.
                ///
                /// Only names and versions are watched, in the same namespaces as for [`manages_kind`](Self::manages_kind). An object
                /// is requested when it is read, and kept while a key has read it. That needs the verbs `get`, `list` and `watch`.
                ///
                /// # Panics
                ///
                /// Where [`Factory::informer`](crate::Factory::informer) does.
                #[must_use]
                #[track_caller]
                pub fn fetches<U: Object>(mut self) -> Self {
                    const { assert!(!U::DYNAMIC, "this type has no resource of its own") };
                    self.builder = self.builder.fetches(&self.factory.core, U::resource());
                    self
                }

                /// Like [`fetches`](Self::fetches), for the objects in one further namespace, such as a registry's credentials in
                /// the operator's own. Call both to fetch from the parents' namespaces too.
                ///
                /// # Panics
                ///
                /// Where [`Factory::informer`](crate::Factory::informer) does.
                #[must_use]
                #[track_caller]
                pub fn fetches_in<U: Object>(mut self, namespace: &str) -> Self {
                    const { assert!(!U::DYNAMIC, "this type has no resource of its own") };
                    self.builder = self.builder.fetches_in(&self.factory.core, U::resource(), Some(namespace));
                    self
                }

                /// Returns the informer of `spec` in this controller's namespaces, to pass to [`manages`](Self::manages),
                /// [`reads`](Self::reads) or [`watches`](Self::watches). All shards share the informer.
                ///
                /// Those are the namespaces of the [`Operator`](crate::Operator), or else of the parents' informer. If that comes
                /// from `multi_namespace`, the whole cluster is watched unless that is forbidden. A spec that names a namespace keeps it.
                ///
                /// # Panics
                ///
                /// Where [`Factory::informer_with`](crate::Factory::informer_with) does.
                #[track_caller]
                pub fn related<U: Send + Sync + 'static>(&self, spec: crate::InformerSpec<U>) -> Informer<U> {
                    let handle = self.builder.related_informer(&self.factory.core, spec);
                    Informer { handle, factory: self.factory.clone() }
                }

                /// Declares an informer for [`Context::read`](crate::Context::read). A change in it enqueues the keys that have
                /// read the object.
                #[must_use]
                pub fn reads<U: Object>(mut self, informer: &Informer<U>) -> Self {
                    self.builder = self.builder.reads(informer);
                    self
                }

                /// Declares the RBAC verbs of the reconciler's direct calls for objects of type `U`, in the
                /// [controller's namespaces](Self::related), as in `.needs::<Pod>(&["get", "delete"])`.
                ///
                /// They are printed and [checked](crate::ManagerOptions::check_needs) with the verbs that follow from the other
                /// declarations. For a subresource or another namespace, use [`Operator::need`](crate::Operator::need).
                #[doc(alias = "rbac")]
                #[must_use]
                pub fn needs<U: Object>(mut self, verbs: &[&str]) -> Self {
                    self.builder = self.builder.needs(crate::Need::of::<U>(verbs));
                    self
                }

                /// When an object in `informer` changes, enqueues its controlling owner if that is of this controller's kind.
                ///
                /// If the primary resource was parsed from a name and has no kind, the kind is taken from the first owner
                /// reference whose UID matches a cached object.
                #[must_use]
                pub fn owns<U: Object>(mut self, informer: &Informer<U>) -> Self {
                    self.builder = self.builder.owns(informer);
                    self
                }

                /// When an object in `informer` changes, enqueues the keys that `mapper` returns.
                #[must_use]
                pub fn watches<U: Object>(mut self, informer: &Informer<U>, mapper: impl Mapper<U>) -> Self {
                    self.builder = self.builder.watches(informer, mapper);
                    self
                }

                /// Like [`owns`](Self::owns), for the changes that pass `predicate`.
                #[must_use]
                pub fn owns_when<U: Object>(mut self, informer: &Informer<U>, predicate: impl Predicate<U>) -> Self {
                    self.builder = self.builder.owns_when(informer, predicate);
                    self
                }

                /// Like [`watches`](Self::watches), for the changes that pass `predicate`.
                #[must_use]
                pub fn watches_when<U: Object>(
                    mut self,
                    informer: &Informer<U>,
                    predicate: impl Predicate<U>,
                    mapper: impl Mapper<U>,
                ) -> Self {
                    self.builder = self.builder.watches_when(informer, predicate, mapper);
                    self
                }

                /// Like [`when`](Self::when), for a closure without type annotations.
                #[must_use]
                pub fn when_fn(self, predicate: impl Fn(&Notification<T>) -> bool + Send + Sync + 'static) -> Self {
                    self.when(predicate)
                }

                /// Like [`owns_when`](Self::owns_when), for a closure without type annotations.
                #[must_use]
                pub fn owns_when_fn<U: Object>(
                    self,
                    informer: &Informer<U>,
                    predicate: impl Fn(&Notification<U>) -> bool + Send + Sync + 'static,
                ) -> Self {
                    self.owns_when(informer, predicate)
                }

                /// When an object in `informer` changes, enqueues the keys that `map` returns for its old and its new state.
                #[must_use]
                pub fn watches_fn<U: Object, K: IntoIterator<Item = Key>>(
                    self,
                    informer: &Informer<U>,
                    map: impl Fn(&Obj<U>) -> K + Send + Sync + 'static,
                ) -> Self {
                    self.watches(informer, mapped(map))
                }

                /// Like [`watches_fn`](Self::watches_fn), for the changes that pass `predicate`.
                #[must_use]
                pub fn watches_when_fn<U: Object, K: IntoIterator<Item = Key>>(
                    self,
                    informer: &Informer<U>,
                    predicate: impl Fn(&Notification<U>) -> bool + Send + Sync + 'static,
                    map: impl Fn(&Obj<U>) -> K + Send + Sync + 'static,
                ) -> Self {
                    self.watches_when(informer, predicate, mapped(map))
                }

                /// Lets this controller run in [`Manager::plan`](crate::Manager::plan). One that does not makes the plan incomplete.
                ///
                /// A plan stops only writes to the API server. Check [`Context::is_plan`](crate::Context::is_plan) before the
                /// reconciler changes anything else, such as a database or a cloud account.
                #[must_use]
                pub fn supports_plan(mut self) -> Self {
                    self.builder = self.builder.supports_plan();
                    self
                }

                /// Sets the name in logs, spans and metrics. The default is the name of the primary resource.
                #[must_use]
                pub fn named(mut self, name: &str) -> Self {
                    self.builder = self.builder.named(name);
                    self
                }

                /// Makes the controller also reconcile keys whose object cannot be decoded. By default they wait until
                /// it decodes or is deleted.
                ///
                /// The reconciler must then use [`Context::lookup`](crate::Context::lookup), because `get` returns `None` or an
                /// old version for such an object. Every change to it triggers a reconcile, unless `labels_match` rejects it.
                /// Other predicates need a decoded object and are not asked.
                #[must_use]
                pub fn reconcile_undecodable(mut self) -> Self {
                    self.builder = self.builder.reconcile_undecodable();
                    self
                }

                /// Delays a key's next reconcile until the caches contain what its earlier ones wrote. This prevents conflicts, and
                /// duplicates of children that use `generateName`.
                ///
                /// It covers writes through [`cx.client()`](crate::ContextExt::client), and through any other client of the same
                /// server URL on the reconciler's own thread or task. A cache that lacks a write after `timeout` is brought up to
                /// date with a consistent read, and the key waits for that. Zero turns the feature off.
                #[doc(alias = "expectations")]
                #[must_use]
                pub fn read_own_writes(mut self, timeout: Duration) -> Self {
                    self.builder = self.builder.read_own_writes(timeout);
                    self
                }

                /// Waits for `delay` after a key's first event, so that a burst of events causes one reconcile. Later events do
                /// not extend the wait. Initial lists, resyncs, retries and requeues are not delayed. The default is zero.
                #[must_use]
                pub fn debounce(mut self, delay: Duration) -> Self {
                    self.builder = self.builder.debounce(delay);
                    self
                }

                /// Replaces the retry delays. The default is exponential, from 5 ms to 1,000 s.
                #[must_use]
                pub fn rate_limiter(mut self, limiter: RateLimiter<Key>) -> Self {
                    self.builder = self.builder.rate_limiter(limiter);
                    self
                }

                /// Sets how many reconciles can run at once, each for a different key. The default is 4, and `usize::MAX` means no
                /// limit. Zero counts as 1 and logs a warning.
                ///
                /// Workers beyond the first four start on demand and end when they are idle, so a high limit costs nothing at rest.
                #[doc(alias = "MaxConcurrentReconciles", alias = "concurrency")]
                #[must_use]
                pub fn workers(mut self, workers: usize) -> Self {
                    self.builder = self.builder.workers(workers);
                    self
                }

                /// Like [`rate_limiter`](Self::rate_limiter), for the core's limiter type.
                #[must_use]
                #[deprecated(note = "use `rate_limiter(limiter.into())`")]
                pub fn limiter(mut self, limiter: Limiter) -> Self {
                    self.builder = self.builder.limiter(limiter);
                    self
                }
            }

            impl RunningController {
                /// Returns true once the workers have ended, because the controller or its [`Factory`](crate::Factory) was
                /// stopped or the last factory was dropped. A controller cannot be restarted.
                pub fn is_stopped(&self) -> bool {
                    self.workers.lives.count() == 0
                }

                /// Enqueues a key, for example after an event outside the cluster. It has no effect after a stop.
                pub fn enqueue(&self, key: Key) {
                    self.workers.core.enqueue(key);
                }

                /// Enqueues every key of the primary cache, whatever the predicates say. In a shard, that is the shard's keys.
                /// Like a resync, they yield to live changes.
                #[doc(alias = "reconcile_all_on")]
                pub fn enqueue_all(&self) {
                    self.workers.core.enqueue_all();
                }

                /// Adds a source as [`Controller::owns`] does. See [`watches`](Self::watches) for the rules.
                ///
                /// # Errors
                ///
                /// As `watches`.
                pub fn owns<U: Object>(&self, informer: &Informer<U>) -> Result<SourceHandle, Error> {
                    let (handle, source) = self.workers.core.add_owned(informer)?;
                    self.workers.spawn_source(source);
                    Ok(handle)
                }

                /// Adds a source as [`Controller::watches`] does. Every call adds another one, and none waits.
                ///
                /// Call `factory.start()` after requesting a new informer. The controller does not pause for it, so check
                /// [`has_synced`](crate::InformerHandle::has_synced) before you rely on its cache. When it has synced, the keys
                /// that ran in the meantime run again. The source keeps a leased informer running until it is removed.
                ///
                /// # Errors
                ///
                /// If the controller or the informer has stopped, or the controller already has 1,024 added sources.
                #[doc(alias = "Watch")]
                pub fn watches<U: Object>(
                    &self,
                    informer: &Informer<U>,
                    mapper: impl Mapper<U>,
                ) -> Result<SourceHandle, Error> {
                    let (handle, source) = self.workers.core.add_watched(informer, mapper)?;
                    self.workers.spawn_source(source);
                    Ok(handle)
                }

                /// Adds a source as [`Controller::watches_fn`] does. See [`watches`](Self::watches) for the rules.
                ///
                /// # Errors
                ///
                /// As `watches`.
                pub fn watches_fn<U: Object, K: IntoIterator<Item = Key>>(
                    &self,
                    informer: &Informer<U>,
                    map: impl Fn(&Obj<U>) -> K + Send + Sync + 'static,
                ) -> Result<SourceHandle, Error> {
                    self.watches(informer, mapped(map))
                }

                pub(crate) fn of<T>(cx: &Context<T>) -> Option<Self> {
                    let (core, lives, factory) = $crate::__private::context_controller(cx)?;
                    Some(RunningController { workers: Workers { core, lives, factory } })
                }

                /// Stops the controller and cancels its running reconciles, without waiting.
                ///
                /// Async reconciles are dropped at their next `await`; on threads,
                /// [`Context::is_cancelled`](crate::Context::is_cancelled) becomes true. Further writes from a reconciler's
                /// thread or task fail as not sent. A request that was already sent can still be applied.
                pub fn abort(&self) {
                    self.workers.core.abort();
                    self.stop();
                }

                /// Returns the controller's counters.
                pub fn counts(&self) -> Counts {
                    self.workers.core.counts()
                }

                /// Lists the reconciles that are still running past their [deadline](Controller::reconcile_deadline),
                /// oldest first.
                pub fn stuck(&self) -> Vec<Overdue> {
                    self.workers.core.stuck()
                }

                /// Returns true if no reconcile is running or ready to run. Delayed and debounced keys do not count.
                ///
                /// It is false until all of the controller's informers have synced and their initial keys are enqueued, so a
                /// test can poll it to wait for the initial reconciles. After a stop, it is true once nothing is running.
                ///
                /// It cannot see a change that has not arrived yet. After a write, first wait for an effect of that write,
                /// such as `counts().done`.
                pub fn is_idle(&self) -> bool {
                    self.workers.core.is_idle()
                }
            }
        }
    };
}

/// Defines an async adapter's `Controller`, with extra documentation, and its `RunningController`.
#[doc(hidden)]
#[macro_export]
macro_rules! async_controller {
    ($(#[$doc:meta])*) => {
        use crate::{Context, Error, InformerHandle, Key, Object, Outcome, ReconcileError};
        use std::fmt;
        use std::time::Duration;
        use $crate::controller::ControllerBuilder;
        use $crate::executor::{AsyncFactory, Workers};
        use $crate::sync::Arc;

        /// Builds a controller: which objects it reconciles, and which changes trigger a reconcile.
        ///
        /// Reconciles begin when all of the controller's informers have synced. A key is never reconciled twice at once; if
        /// it is enqueued while running, it runs again afterwards. An error or panic is reported to the factory's observer
        /// and retried with backoff.
        ///
        /// ```no_run
        #[doc = $crate::doc_use!("Controller, DynamicObject, Factory, Outcome, Resource, triggers::generation_changed")]
        ///
        /// # fn example(factory: Factory) {
        /// let widgets = Resource::namespaced("example.com", "v1", "widgets", "Widget");
        /// let pods = factory.informer_of::<DynamicObject>(Resource::namespaced("", "v1", "pods", "Pod"));
        /// let running = Controller::new(factory.informer_of::<DynamicObject>(widgets))
        ///     .when(generation_changed())
        ///     .owns(&pods)
        ///     .workers(2)
        ///     .start(|key, cx| async move {
        ///         let Some(widget) = cx.get(&key) else { return Ok(Outcome::done()) }; // deleted
        ///         println!("{key} is at version {}, attempt {}", widget.version(), cx.attempt());
        ///         Ok(Outcome::done())
        ///     });
        /// factory.start();
        /// assert_eq!(running.counts().panics, 0);
        /// # }
        /// ```
        ///
        /// To test the triggers without a server, use [`Factory::fed`](crate::Factory::fed). To test only the reconciler,
        /// call it with a context from [`Context::new`].
        ///
        $(#[$doc])*
        pub struct Controller<T> {
            builder: ControllerBuilder<T>,
            handle: InformerHandle<T>,
            factory: Arc<AsyncFactory>,
        }

        $crate::controller_methods!();
        $crate::__reconciler!(Fut);

        impl<T: Object> Controller<T> {
            /// Limits how long a reconcile can take. Zero, the default, means no limit.
            ///
            /// At the deadline the future is dropped and the key is retried with backoff, so the reconciler must be safe to
            /// cancel at any `await`. Tasks that it spawned keep running unless dropping their handles cancels them.
            ///
            /// A reconcile that never reaches an `await` cannot be dropped. One second after the deadline it is reported as
            /// [`Observed::Overdue`](crate::Observed::Overdue) and listed by [`stuck`](RunningController::stuck).
            #[doc(alias = "ReconciliationTimeout")]
            #[must_use]
            pub fn reconcile_deadline(mut self, deadline: Duration) -> Self {
                self.builder = self.builder.reconcile_deadline(deadline);
                self
            }

            /// Starts the workers, or queues them until the factory starts. Stopping the factory stops the controller.
            ///
            /// A factory that is never started is reported as [`Observed::ControllerWaits`](crate::Observed::ControllerWaits),
            /// provided that this method is called inside the async runtime.
            pub fn start<F, Fut>(self, reconcile: F) -> RunningController
            where
                F: Fn(Key, Context<T>) -> Fut + Send + Sync + 'static,
                Fut: Future<Output = Result<Outcome, ReconcileError>> + Send + 'static,
            {
                RunningController { workers: Workers::start(self.factory, self.builder, &self.handle, reconcile) }
            }

            /// Like [`start`](Self::start), for a reconciler that takes the cached object. It is not called for an object that is
            /// gone or being deleted, whose children Kubernetes deletes.
            ///
            /// A finalizer needs `start`. `Api::reconcile_finalizer` and `add_finalizer` say so if they are called here.
            #[deprecated(note = "use `reconcile`, which also prunes, writes the status and can have a finalizer")]
            pub fn start_with_object<F, Fut>(mut self, reconcile: F) -> RunningController
            where
                F: Fn(crate::Obj<T>, Context<T>) -> Fut + Send + Sync + 'static,
                Fut: Future<Output = Result<Outcome, ReconcileError>> + Send + 'static,
            {
                self.builder = self.builder.skips_deletions();
                self.start(move |key, cx| {
                    let call = $crate::__private::live_object(&cx, &key).map(|object| reconcile(object, cx));
                    async move {
                        let Some(call) = call else { return Ok(Outcome::done()) };
                        call.await
                    }
                })
            }

            /// Like [`start`](Self::start), for a reconciler with its own error type, such as an enum or `anyhow::Error`.
            ///
            /// `policy` receives each error with the key and the attempt number, and chooses [`ReconcileError::retry`],
            /// [`retry_after`](ReconcileError::retry_after) or [`give_up`](ReconcileError::give_up).
            #[doc(alias = "error_policy")]
            pub fn start_with_policy<F, Fut, E, P>(self, reconcile: F, policy: P) -> RunningController
            where
                F: Fn(Key, Context<T>) -> Fut + Send + Sync + 'static,
                Fut: Future<Output = Result<Outcome, E>> + Send + 'static,
                P: Fn(E, &Key, u32) -> ReconcileError + Send + Sync + 'static,
            {
                let policy = Arc::new(policy);
                self.start(move |key, cx| {
                    let policy = Arc::clone(&policy);
                    let attempt = cx.attempt();
                    let future = reconcile(key.clone(), cx);
                    async move { future.await.map_err(|error| policy(error, &key, attempt)) }
                })
            }

            /// [Starts](Self::start) the controller and waits until the factory stops it. Dropping the future also stops the
            /// controller; running reconciles complete.
            pub async fn run<F, Fut>(self, reconcile: F)
            where
                F: Fn(Key, Context<T>) -> Fut + Send + Sync + 'static,
                Fut: Future<Output = Result<Outcome, ReconcileError>> + Send + 'static,
            {
                self.start(reconcile).workers.run().await;
            }
        }

        impl<T> fmt::Debug for Controller<T> {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("Controller(not started)")
            }
        }

        /// A handle to a started controller. Dropping it does not stop the controller; dropping the last
        /// [`Factory`](crate::Factory) does.
        #[derive(Clone)]
        pub struct RunningController {
            workers: Workers,
        }

        impl RunningController {
            /// Enqueues every key of the stream, until it ends or the controller stops.
            #[doc(alias = "reconcile_on", alias = "WatchesRawSource")]
            pub fn enqueue_from(&self, keys: impl futures_core::Stream<Item = Key> + Send + 'static) {
                self.workers.enqueue_from(keys);
            }

            /// Stops the controller without waiting. Running reconciles complete, and no new ones start.
            pub fn stop(&self) {
                self.workers.stop();
            }

            /// Waits until the workers have ended, after the controller or its factory is stopped.
            ///
            /// # Errors
            ///
            /// [`Error::StillRunning`] after `within`, or [`Error::WouldDeadlock`] inside a handler or reconciler.
            pub async fn wait(&self, within: Duration) -> Result<(), Error> {
                $crate::guard::refuse_inside("wait()")?;
                crate::time::EXECUTOR.wait_none(&self.workers.lives, within).await
            }
        }

        impl fmt::Debug for RunningController {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                write!(f, "RunningController({} tasks, {:?})", self.workers.lives.count(), self.counts())
            }
        }
    };
}
