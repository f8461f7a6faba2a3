//! The adapters' `Manager`.

/// Defines `Manager`: `manager!(async)` or `manager!(blocking)`.
#[doc(hidden)]
#[macro_export]
macro_rules! manager {
    (async) => {
        $crate::manager!(@define "# async fn example() -> Result<(), Box<dyn std::error::Error>> {", " async move", ".await", async await);

        async fn wait(signal: &Signal, seen: u64, until: Option<Instant>) {
            match until {
                Some(until) => _ = crate::time::EXECUTOR.timeout_at(until, signal.past(seen)).await,
                None => signal.past(seen).await,
            }
        }

        fn spawn_election(factory: &Factory, elector: Arc<Elector>) {
            factory.inner.spawn(None, || false, run_election(factory.client().clone(), elector));
        }

        fn spawn_poller(factory: &Factory, poller: Arc<LeasePoller>) {
            factory.inner.spawn(None, || false, run_poller(factory.client().clone(), poller));
        }
    };
    (blocking) => {
        $crate::manager!(@define "# fn example() -> Result<(), Box<dyn std::error::Error>> {", "", "",);

        fn wait(signal: &Signal, seen: u64, until: Option<Instant>) {
            signal.wait_past(seen, until);
        }

        fn spawn_election(factory: &Factory, elector: Arc<Elector>) {
            let client = factory.client().clone();
            factory.inner.spawn("informer-election", None, move || run_election(client, elector));
        }

        fn spawn_poller(factory: &Factory, poller: Arc<LeasePoller>) {
            let client = factory.client().clone();
            factory.inner.spawn("informer-shards", None, move || run_poller(client, poller));
        }
    };
    (@define $doc_fn:literal, $doc_async:literal, $doc_await:literal, $($async:ident $await:ident)?) => {
        use crate::{Client, DynamicObject, Factory, ManagerError, ManagerHandle, ManagerOptions, StopReason};
        use std::fmt;
        use std::time::{Duration, Instant};
        use $crate::factory::FactoryCore;
        use $crate::leader::{Elector, ElectorStep, LEASES, LeaseCall};
        use $crate::manager::{Hooks, ManagerCore, ManagerStep};
        use $crate::sharding::ManagedFactory;
        use $crate::sync::{Arc, Signal};

        /// Runs an operator's informers, leader election and controllers until SIGTERM.
        ///
        /// A controller belongs to the manager if the informer passed to `Controller::new` comes from
        /// [`factory`](Self::factory). It reconciles only during [`run`](Self::run), and only on the leader.
        ///
        /// ```no_run
        #[doc = $crate::doc_use!("Client, Controller, DynamicObject, LeaderElection, Manager, ManagerOptions, Outcome")]
        ///
        #[doc = concat!(" ", $doc_fn)]
        /// let options = ManagerOptions::new().leader_election(LeaderElection::new("pod-printer"));
        /// let manager = Manager::new(Client::connect_default()?, options)?;
        /// let pods = manager.factory().informer_of::<DynamicObject>("pods".parse()?);
        #[doc = concat!(" Controller::new(pods).named(\"printer\").start(|key, _|", $doc_async, " {")]
        ///     println!("{key}");
        ///     Ok(Outcome::done())
        /// });
        #[doc = concat!(" manager.run()", $doc_await, "?;")]
        /// # Ok(())
        /// # }
        /// ```
        ///
        /// Dropping a manager cancels its reconciles and leaves its Lease to expire.
        #[must_use = "a manager does nothing until `run`"]
        pub struct Manager {
            core: ManagerCore,
            factory: Factory,
            /// Runs the election, which must not be fenced or rate limited, and ends after `factory`.
            election: Factory,
            /// Each shard adds its own write fence to this client.
            unfenced: Client,
        }

        impl Manager {
            /// Creates a manager, and starts its HTTP server if it has one. Nothing is sent to the API server yet.
            ///
            /// # Errors
            ///
            /// If the options are invalid, or the HTTP address cannot be bound.
            #[doc(alias = "NewManager")]
            pub fn new(client: Client, options: ManagerOptions) -> Result<Self, ManagerError> {
                let hooks = Arc::new(Hooks::default());
                let client = hooks.request_hook().map(|hook| client.with_request_hook(hook)).unwrap_or(client);
                let [factory, election] = [client.with_write_fence(hooks.write_fence()), client.without_rate_limit()]
                    .map(|client| Factory::with_options(client, hooks.factory_options(&options)));
                let core = ManagerCore::new(options, hooks, Box::new(Managed(factory.clone())))?;
                Ok(Manager { core, factory, election, unfenced: client })
            }

            /// Returns the factory for the operator's informers. They run on standbys too, as do their handlers.
            ///
            /// Its [client](Factory::client) refuses to send writes after the manager has stopped and, with leader
            /// election, whenever this replica is not the leader.
            #[doc(alias = "GetCache", alias = "GetClient")]
            pub fn factory(&self) -> &Factory {
                &self.factory
            }

            /// Returns a handle that stops the manager and reads its state.
            pub fn handle(&self) -> ManagerHandle {
                self.core.handle().clone()
            }

            /// Syncs the caches, acquires the Lease and runs the controllers until SIGTERM, SIGINT or
            /// [`ManagerHandle::stop`]. Then waits for running reconciles, stops the informers and releases the Lease.
            ///
            /// No reconcile starts until the caches contain every write that was made before the Lease was acquired.
            ///
            /// # Errors
            ///
            /// If the caches do not sync or catch up, the Lease is lost, an informer panics or the shutdown times out. Exit the
            /// process then: a reconciler that ignores cancellation may still be running.
            ///
            /// # Panics
            ///
            /// Where [`Factory::start`] does.
            #[doc(alias = "Start")]
            pub $($async)? fn run(mut self) -> Result<StopReason, ManagerError> {
                $crate::__private::before_run(&mut self.core);
                self.factory.start();
                let result = loop {
                    match self.core.step() {
                        ManagerStep::Campaign(elector) => campaign(&self.election, elector),
                        ManagerStep::Wait(seen, until) => wait(self.factory.inner.core.changed(), seen, until)$(.$await)?,
                        ManagerStep::Done(result) => break result,
                    }
                };
                // At most a request for the Lease is left, whose result no longer matters.
                _ = self.election.stop(Duration::from_millis(500))$(.$await)?;
                // After a failure a reconcile may still be running, so the process should exit soon.
                self.unfenced.finish_events(Duration::from_millis(if result.is_ok() { 5000 } else { 500 }))$(.$await)?;
                result
            }
        }

        $crate::manager_sharding!($($async $await)?);
        $crate::manager_exploration!($($async)?);

        impl fmt::Debug for Manager {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.debug_struct("Manager").field("factory", &self.factory).finish_non_exhaustive()
            }
        }

        struct Managed(Factory);

        impl ManagedFactory for Managed {
            fn core(&self) -> &FactoryCore {
                &self.0.inner.core
            }

            fn request_stop(&self) {
                self.0.request_stop();
            }
        }

        fn campaign(factory: &Factory, elector: Arc<Elector>) {
            spawn_election(factory, Arc::clone(&elector));
            factory.informer_with(elector.watch_spec()).handle(move |notification| elector.watched(notification));
            factory.start();
        }

        $($async)? fn run_election(client: Client, elector: Arc<Elector>) {
            while let Some(step) = elector.step() {
                match step {
                    ElectorStep::Wait(seen, until) => wait(elector.signal(), seen, until)$(.$await)?,
                    ElectorStep::Call(call, timeout) => {
                        let (leases, key) = (client.clone().timeout(timeout).api_of::<DynamicObject>(LEASES), elector.key());
                        elector.finish(match call {
                            LeaseCall::Get => leases.get(key)$(.$await)?,
                            LeaseCall::Create(lease) => leases.create(key.namespace(), &lease)$(.$await)?,
                            LeaseCall::Update(lease) => leases.update(key, &lease)$(.$await)?,
                        });
                    }
                }
            }
        }
    };
}
