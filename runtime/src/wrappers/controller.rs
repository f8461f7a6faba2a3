//! The adapters' `Controller` and `RunningController`.

/// Adds the methods that all adapters share to `Controller`, which has the fields `builder`, `handle` and `factory`, and to
/// `RunningController`, which has the field `workers`.
#[doc(hidden)]
#[macro_export]
macro_rules! controller_methods {
    () => {
        mod common {
            use super::{Controller, RunningController};
            use crate::{Counts, Informer, Limiter, Mapper, Object, Overdue, Predicate};
            use $crate::controller::ControllerBuilder;

            impl<T: Object> Controller<T> {
                /// Creates a controller for the objects in `primary`. Each change or deletion enqueues the object's key.
                #[doc(alias = "For")]
                pub fn new(primary: Informer<T>) -> Self {
                    let Informer { handle, factory } = primary;
                    Controller { builder: ControllerBuilder::new(handle.clone()), handle, factory }
                }

                /// Enqueues a primary object only for changes that pass `predicate`.
                #[doc(alias = "WithPredicates", alias = "predicate_filter")]
                #[must_use]
                pub fn when(mut self, predicate: impl Predicate<T>) -> Self {
                    self.builder = self.builder.when(predicate);
                    self
                }

                /// When an object in `informer` changes, enqueues its controlling owner if that is of this controller's kind.
                ///
                /// # Panics
                ///
                /// If the kind of the primary objects is unknown. See [`controller_of`](crate::controller_of).
                #[must_use]
                #[track_caller]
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

                /// Sets how many reconciles can run at once, each for a different key. The default is 4 and the minimum 1.
                #[doc(alias = "MaxConcurrentReconciles", alias = "concurrency")]
                #[must_use]
                pub fn workers(mut self, workers: usize) -> Self {
                    self.builder = self.builder.workers(workers);
                    self
                }

                /// Sets the rate limiter that delays retries.
                #[doc(alias = "RateLimiter")]
                #[must_use]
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

                /// Returns the controller's counters.
                pub fn counts(&self) -> Counts {
                    self.workers.core.counts()
                }

                /// Lists the reconciles that are still running past their [deadline](Controller::reconcile_deadline),
                /// oldest first.
                pub fn stuck(&self) -> Vec<Overdue> {
                    self.workers.core.stuck()
                }

                /// Returns true if no reconcile is running or ready to run. Delayed keys do not count.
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
        #[doc = $crate::doc_use!("Controller, DynamicObject, Factory, Outcome, Resource, generation_changed")]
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
