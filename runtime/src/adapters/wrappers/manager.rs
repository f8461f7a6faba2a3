//! The adapters' `Manager`.

/// Defines `Manager`: `manager!(async)` or `manager!(blocking)`.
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

        fn spawn(factory: &Factory, _name: &str, job: Job<'static>) {
            factory.inner.spawn(None, || false, job);
        }

        struct Background {
            factory: Factory,
            lease_thread: LeaseThread,
        }

        impl Background {
            fn new(factory: Factory, of_controllers: &Factory) -> Self {
                let of_controllers = Arc::downgrade(&of_controllers.inner);
                let lease_thread = LeaseThread::new(crate::time::small_runtime, of_controllers, Arc::clone(&factory.inner));
                Background { factory, lease_thread }
            }
        }

        use $crate::adapters::executor::LeaseThread;
        use std::convert::identity as finish;
        $crate::__manager_tasks!(async);
    };
    (blocking) => {
        $crate::manager!(@define "# fn example() -> Result<(), Box<dyn std::error::Error>> {", "", "",);

        fn wait(signal: &Signal, seen: u64, until: Option<Instant>) {
            signal.wait_past(seen, until);
        }

        fn spawn(factory: &Factory, name: &str, job: Job<'static>) {
            factory.inner.spawn(name, None, move || finish(job));
        }

        struct Background {
            factory: Factory,
        }

        impl Background {
            fn new(factory: Factory, _of_controllers: &Factory) -> Self {
                Background { factory }
            }
        }

        use $crate::__private::run_blocking as finish;
        $crate::__manager_tasks!(blocking);
    };
    (@spawn_lease_loop $host:ident, $name:ident, $job:ident, async) => {{
        // The loops share one thread, which has its own name.
        _ = $name;
        $host.lease_thread.spawn($job)
    }};
    (@spawn_lease_loop $host:ident, $name:ident, $job:ident,) => { $host.spawn($name, $job) };
    (@if_async async $($statement:tt)*) => { $($statement)* };
    (@define $doc_fn:literal, $doc_async:literal, $doc_await:literal, $($async:ident $await:ident)?) => {
        use crate::{Client, DeleteOptions, DynamicObject, Factory, Key, ListOptions};
        use crate::requests::ObjectList;
        use crate::{ManagerError, ManagerHandle, ManagerOptions, Plan, StopReason};
        use std::fmt;
        use std::time::{Duration, Instant};
        use $crate::__private::{Host, Job, Pending};
        use $crate::informers::factory::FactoryCore;
        use $crate::operators::leader::{Elector, LEASES, LeaseCall};
        use $crate::operators::manager::{Hooks, ManagerCore};
        use $crate::operators::sharding::ManagedFactory;
        use $crate::base::sync::{Arc, Signal};

        /// Runs an operator's informers, leader election, controllers and [tasks](Self::add_task) until SIGTERM.
        ///
        /// An [`Operator`](crate::Operator) creates and runs one for you. To [build it by hand](crate::manual::operator):
        ///
        /// A controller belongs to the manager if the informer passed to `Controller::new` comes from
        /// [`factory`](Self::factory). It reconciles only during [`run`](Self::run), and only on the leader.
        ///
        /// ```no_run
        #[doc = $crate::doc_use!("Client, Controller, DynamicObject, LeaderElection, Manager, ManagerOptions, Outcome")]
        ///
        #[doc = $doc_fn]
        /// let options = ManagerOptions::new().leader_election(LeaderElection::new("pod-printer"));
        /// let manager = Manager::new(Client::connect_default()?, options)?;
        /// let pods = manager.factory().informer_of::<DynamicObject>("pods".parse()?);
        #[doc = concat!("Controller::new(pods).named(\"printer\").start(|key, _|", $doc_async, " {")]
        ///     println!("{key}");
        ///     Ok(Outcome::done())
        /// });
        #[doc = concat!("manager.run()", $doc_await, "?;")]
        /// # Ok(())
        /// # }
        /// ```
        ///
        /// Dropping a manager, or the future of `run`, cancels its reconciles and leader tasks and leaves its Lease to expire.
        /// Its other tasks are stopped in the background.
        #[must_use = "a manager does nothing until `run`"]
        pub struct Manager {
            core: ManagerCore,
            factory: Factory,
            /// Runs the tasks, and the elections, which must not be fenced or rate limited. It ends after `factory`.
            background: Factory,
            host: Arc<dyn Host>,
            /// Each shard and task adds its own write fence to this client.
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
                let client = hooks.audit_hook(&options).map(|hook| client.with_request_hook(hook)).unwrap_or(client);
                let [factory, background] = [client.with_write_fence(hooks.write_fence()), client.without_rate_limit()]
                    .map(|client| Factory::with_options(client, hooks.factory_options(&options)));
                let host = Arc::new(Background::new(background.clone(), &factory));
                let core = ManagerCore::new(options, hooks, Box::new(Managed(factory.clone())))?;
                Ok(Manager { core, factory, background, host, unfenced: client })
            }

            /// Returns the factory for the operator's informers. They run on standbys too, as do their handlers.
            ///
            /// Its [client](Factory::client) refuses to send writes after the manager has stopped and, with leader
            /// election, whenever this replica is not the leader.
            #[doc(alias = "GetCache", alias = "GetClient")]
            pub fn factory(&self) -> &Factory {
                &self.factory
            }

            /// Returns the shared informer of `T` in the namespaces of this manager's `Operator`, and so follows
            /// `--watch-namespace`. Without such a limit, it is the same as [`Factory::informer`].
            ///
            /// # Panics
            ///
            /// Where [`Factory::informer`] does.
            #[track_caller]
            pub fn informer<T: crate::Object>(&self) -> crate::Informer<T> {
                self.informer_with(crate::InformerSpec::new())
            }

            /// Like [`informer`](Self::informer), for a spec. A spec that states its own namespace keeps it.
            #[track_caller]
            pub fn informer_with<T: Send + Sync + 'static>(&self, spec: crate::InformerSpec<T>) -> crate::Informer<T> {
                self.factory.informer_with(self.core.place(spec))
            }

            /// Calls a function of `Operator::setup`, and checks the namespaces of its informers.
            pub(crate) fn run_setup(
                &mut self,
                setup: &dyn Fn(&mut Manager) -> Result<(), ManagerError>,
            ) -> Result<(), ManagerError> {
                self.core.begin_setup();
                setup(self)?;
                self.core.end_setup()
            }

            /// Returns a handle that stops the manager and reads its state.
            pub fn handle(&self) -> ManagerHandle {
                self.core.handle().clone()
            }

            /// Syncs the caches, acquires the Lease and runs the controllers until SIGTERM, SIGINT or
            /// [`ManagerHandle::stop`]. Then waits for running reconciles and tasks, stops the informers and releases the Lease.
            ///
            /// No reconcile starts until the caches contain every write that was made before the Lease was acquired.
            ///
            /// Queued keys are left to the next leader. At the end it waits up to 5 s for unsent Events, or 0.5 s after a failure.
            /// To add an informer meanwhile, keep a clone of the factory and call `start` on it.
            ///
            /// # Catching up
            ///
            /// The wait after acquiring a Lease covers every informer of the manager's factory, and every source of its
            /// controllers. An informer or namespace that is added later starts with a consistent list.
            ///
            /// | Cache | How it catches up |
            /// |---|---|
            /// | Up to 4 MiB (`Tuning::catch_up_relist_bytes`) | A consistent list. Unchanged objects are neither decoded nor reported. |
            /// | Larger | A list of one object gives the current version, and a 3 s watch delivers the events or a bookmark up to it. If that makes no progress, as for a quiet resource on Kubernetes 1.30, a consistent list. After a 429 or an outage, the same request is sent again. |
            /// | One that has to catch up repeatedly | After three times in a row, as a large one does, and at most every 0.8 s. It regains one list every 20 s. |
            /// | Several namespaces | Each on its own, and they share the 4 MiB. |
            /// | No comparable versions, or a custom source | A new list. The cache is as current as that source's lists are. |
            /// | Manually populated | It does not: it always counts as current. |
            ///
            /// After 10 s, the log names the caches that are behind and their errors. `is_leader` is true during the wait.
            ///
            /// - A namespace of a multi-namespace informer that has never synced, or has been forbidden for 10 s, is skipped. So is
            ///   an informer that was added during `run`, has never synced, and gets a 403 or 404 or has been failing for 10 s.
            ///   Only the controllers that have it as a source wait. Unless the cause is a 403 or 404, a reconcile that reads its
            ///   lister is cancelled.
            /// - An informer that has synced and then loses its permission or CRD is out of date, so it fails the wait. With
            ///   `independent_controllers` it is skipped after 10 s instead. Removing it, for example with its added source, ends
            ///   the wait for it.
            /// - A source in another cluster is skipped after 10 s. Leader tasks wait for it up to the sync timeout, unless it is
            ///   removed or its requests have failed for 10 s.
            ///
            /// # Errors
            ///
            /// If the caches do not sync or catch up, the Lease is lost, a task fails, an informer panics or the shutdown times
            /// out. Exit the process then: a reconciler that ignores cancellation may still be running. With
            /// [`standby_on_lease_loss`](ManagerOptions::standby_on_lease_loss), a lost Lease is an error only if its work does not end.
            ///
            /// # Panics
            ///
            /// Where [`Factory::start`] does.
            #[doc(alias = "Start")]
            pub $($async)? fn run(mut self) -> Result<StopReason, ManagerError> {
                self.background.start();
                let result = finish(self.core.run(&self.host))$(.$await)?;
                // At most cancelled tasks and a request for the Lease are left, whose results no longer matter.
                self.host.request_stop();
                _ = self.background.stop(Duration::from_millis(500))$(.$await)?;
                // After a failure a reconcile may still be running, so the process should exit soon.
                self.unfenced.finish_events(Duration::from_millis(if result.is_ok() { 5000 } else { 500 }))$(.$await)?;
                result
            }

            /// Reports what [`run`](Self::run) would change, without changing anything. It can run beside the installed operator.
            ///
            /// It syncs the caches, and reconciles each parent once, in all shards, with every write sent as a server-side dry
            /// run. Only controllers with [`supports_plan`](crate::Controller::supports_plan) run. It takes no Lease, starts
            /// no tasks, sends no Events, and closes the HTTP listener first. If standard error is a terminal, it shows the
            /// progress. `docs/plan.md` is the guide.
            ///
            /// The client that was passed to [`new`](Self::new), and every clone of it, **never writes again**, even after
            /// this has returned. Connect a new client to run a manager afterwards.
            ///
            /// To test an upgrade with the test kit, run the old version, and then plan the new one. Give the plan a
            /// client of its own, because that client never writes again. A plan on the simulator can differ from a
            /// real one, because the simulator lacks some default values.
            ///
            /// # What runs
            ///
            /// | Part of the operator | In a plan |
            /// |---|---|
            /// | Parents that are being deleted | Are skipped, so no cleanup runs. |
            /// | Event handlers | Run as usual. |
            /// | A rollout | No parent waits or takes a slot, so the plan shows the whole rollout. A parent that its annotation holds is marked `held`, and its changes are counted. |
            /// | Readiness | A child that would change counts as ready, so that the steps after it are planned too. |
            /// | `apply_child` | Returns the server's response to the dry run. A new object's uid, addresses and node ports are placeholders. |
            /// | `resourceVersion` | An object that `apply_child` or the client would create or change gets a placeholder, such as `planned-4711`, so a Pod template that contains it shows a restart. Later writes can use it as a precondition. |
            /// | `cx.child_changes` | Is empty. |
            /// | Reads | Return what is stored, without the planned changes or placeholders. |
            ///
            /// If the first list of a kind fails with 403 or 404, the plan is incomplete, and the controllers that do not watch the
            /// kind still run. An optional kind that is not installed does not make it incomplete, and neither does `End::paused`.
            /// A reconcile that never returns blocks the plan.
            ///
            /// # Requests
            ///
            /// These rules hold for the manager's client and its clones, and for any other `Client` on a reconciler's own task or
            /// thread. A separately connected `Client` on another task or thread does write.
            ///
            /// | Request | In a plan |
            /// |---|---|
            /// | Reads, and token and access reviews | Are sent. |
            /// | Create, update, patch, apply, delete, eviction; also finalizers, `status`, `scale`, `resize` and `ephemeralcontainers` | Become dry runs, and are listed. The object is read first, for the comparison. |
            /// | A write that is a dry run already | Is sent, and is not listed. |
            /// | Raw writes, other subresources, `proxy`, `exec`, `attach` and `portforward` | Fail as not sent, and make the plan incomplete. |
            /// | Writes and upgrades of kube's client, if it has the fence layer | The same. |
            ///
            /// The several writes of one `apply_child` are combined into one dry run, except for a child with nulls and
            /// `keep_nulls`.
            ///
            /// # Errors
            ///
            /// If the caches do not sync, an informer panics or the shutdown times out. A missing CRD or permission, a
            /// failed reconcile, or a stop by a signal, is not an error, but makes the plan [incomplete](Plan::is_complete).
            ///
            /// # Panics
            ///
            /// Where [`Factory::start`] does.
            #[doc(alias = "dry_run", alias = "diff")]
            pub $($async)? fn plan(mut self) -> Result<Plan, ManagerError> {
                finish(self.core.plan(&self.host, self.unfenced.plan_switch()))$(.$await)?
            }

            /// Checks once whether the cluster has the permissions and CRDs that were declared, whatever
            /// [`check_needs`](ManagerOptions::check_needs) says. It starts no informer, and changes nothing.
            ///
            /// The permissions are those of the client. To check a ServiceAccount, give the client's `Config` its namespace and
            /// [impersonate](crate::Config::with_impersonation) it.
            ///
            /// # Errors
            ///
            /// If a declaration is invalid. A request that fails is a part of the report.
            #[doc(alias = "preflight", alias = "can_i")]
            pub $($async)? fn check(mut self) -> Result<crate::CheckReport, ManagerError> {
                finish(self.core.check(&self.host))$(.$await)?
            }
        }

        $crate::manager_sharding!();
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

            fn start(&self) {
                self.0.start();
            }

            fn request_stop(&self) {
                self.0.request_stop();
            }
        }

        impl Background {
            fn leases(&self, timeout: Duration) -> crate::Api<DynamicObject> {
                self.factory.client().clone().timeout(timeout).api_of(LEASES)
            }
        }

        impl Host for Background {
            fn spawn(&self, name: &str, job: Job<'static>) {
                spawn(&self.factory, name, job);
            }

            fn spawn_lease_loop(&self, name: &str, job: Job<'static>) {
                $crate::manager!(@spawn_lease_loop self, name, job, $($async)?);
            }

            fn wait<'a>(&'a self, signal: &'a Signal, seen: u64, until: Option<Instant>) -> Job<'a> {
                Box::pin(async move { wait(signal, seen, until)$(.$await)? })
            }

            fn send(&self, operation: $crate::client::api::Operation<Vec<u8>>, timeout: Duration) -> Pending<'_, Vec<u8>> {
                Box::pin(async move { self.factory.client().clone().timeout(timeout).execute(operation)$(.$await)? })
            }

            fn call_lease<'a>(&'a self, key: &'a Key, call: LeaseCall, timeout: Duration) -> Pending<'a, DynamicObject> {
                Box::pin(async move {
                    $($crate::manager!(@if_async $async self.lease_thread.check_runtime()?);)?
                    match call {
                        LeaseCall::Get => self.leases(timeout).get(key)$(.$await)?,
                        LeaseCall::Create(lease) => self.leases(timeout).create(key.namespace(), &lease)$(.$await)?,
                        LeaseCall::Update(lease) => self.leases(timeout).update(key, &lease)$(.$await)?,
                    }
                })
            }

            fn dry_run_lease<'a>(&'a self, key: &'a Key, lease: $crate::__private::Json, timeout: Duration) -> Pending<'a, DynamicObject> {
                Box::pin(async move { self.leases(timeout).dry_run().update(key, &lease)$(.$await)? })
            }

            fn list_leases<'a>(
                &'a self,
                namespace: &'a str,
                options: ListOptions,
                timeout: Duration,
            ) -> Pending<'a, ObjectList<DynamicObject>> {
                Box::pin(async move { self.leases(timeout).list(namespace, &options)$(.$await)? })
            }

            fn delete_lease(&self, key: Key, timeout: Duration) -> Pending<'_, ()> {
                Box::pin(async move { self.leases(timeout).delete(&key, DeleteOptions::default())$(.$await)?.map(drop) })
            }

            fn watch_lease(&self, elector: Arc<Elector>) {
                self.factory.informer_with(elector.watch_spec()).handle(move |notification| elector.watched(notification));
                self.factory.start();
            }

            fn request_stop(&self) {
                $($crate::manager!(@if_async $async self.lease_thread.stop());)?
                self.factory.request_stop();
            }
        }
    };
}
