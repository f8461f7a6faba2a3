//! The adapters' `Manager::sharded`.

/// Adds sharding to the `Manager` of the enclosing module.
#[macro_export]
macro_rules! manager_sharding {
    () => {
        use crate::{FactoryOptions, Informer, InformerSpec, Sharding};
        use $crate::operators::sharding::{LeasePoller, ShardHost};

        impl Manager {
            /// Splits a controller into shards, and spreads them over the replicas that make the same call.
            ///
            /// Whenever this replica acquires a shard's Lease, [`run`](Self::run) calls `setup` with an informer of that
            /// shard's part of `spec`, and a client that writes only while the Lease is held. `setup` passes the informer
            /// to `Controller::new` and starts the controller; it must not block. Both stop when the shard moves away.
            ///
            /// Request informers of related objects from [`factory`](Self::factory); all shards share them. One that `setup`
            /// requests starts with the first shard, so request it before `run` to keep it warm. Those of `manages_kind`,
            /// `fetches` and `related` also start with the first shard, and then keep running.
            /// With [`check_needs`](ManagerOptions::check_needs), `setup` is also called once before the start, with a client that has
            /// no server, and that controller never runs. So it is if the manager has another controller of the same resource, to
            /// compare their [field managers](crate::Controller::field_manager).
            /// Shards run on every replica, regardless of leader election. `docs/sharding.md` is the guide.
            ///
            /// - Keys of other shards are dropped, whether a child, a retry or `enqueue` produced them.
            /// - A Lease is released only after the shard's reconciles have returned. After the manager's shutdown timeout they are
            ///   cancelled; once they have returned, the Lease is left to expire.
            /// - Losing a Lease cancels that shard's reconciles, and the replica campaigns again. On threads, a long reconcile must
            ///   check `cx.is_cancelled()`. With `standby_on_lease_loss`, the shard keeps its cache and controller meanwhile.
            /// - If a cancelled reconcile does not return, `run` fails, so that the process restarts and the shard moves. That
            ///   happens one shutdown timeout after the Lease is lost, or a second after the timeout of a handover.
            /// - If a shard does not sync or catch up within the manager's sync timeout, `run` releases all shards and fails. With
            ///   `independent_controllers`, a controller whose source has never synced waits instead.
            /// - A replica is not ready before its first shard has synced. If a source fails, it gives its shards back, and joins
            ///   again when the source has synced. A replica that gets no shard is ready untested, except by `check_needs`.
            /// - Each replica also has a member Lease, which the others delete after it has left. A replica exports controller
            ///   metrics only for the shards that it runs, and sums its cache metrics over them.
            ///
            /// # Errors
            ///
            /// If `sharding` is invalid, or this manager already has a sharded controller of that name.
            ///
            /// # Panics
            ///
            /// `run` panics if `setup` adds a handler, or an informer with a `filter`, to a factory other than the shard's. Each start
            /// of a shard would add another. Add them once, before `run`.
            pub fn sharded<T: Send + Sync + 'static>(
                &mut self,
                sharding: Sharding,
                spec: impl Fn() -> InformerSpec<T> + Send + Sync + 'static,
                setup: impl Fn(Informer<T>, Client) + Send + Sync + 'static,
            ) -> Result<(), ManagerError> {
                let sample = spec();
                let host = Shards {
                    host: Arc::clone(&self.host),
                    client: self.unfenced.clone(),
                    shared: self.factory.clone(),
                    options: self.core.shard_factory_options(),
                    setup: move |factory: &Factory, shard| {
                        let spec = match shard {
                            Some(shard) => spec().in_shard(shard),
                            None => spec(),
                        };
                        setup(factory.informer_with(spec), factory.client().clone());
                    },
                };
                self.core.add_sharded(sharding, &sample, Box::new(host))
            }
        }

        struct Shards<F> {
            host: Arc<dyn Host>,
            client: Client,
            /// The manager's factory.
            shared: Factory,
            options: FactoryOptions,
            setup: F,
        }

        impl<F: Fn(&Factory, Option<informer_core::selector::Shard>) + Send + Sync> ShardHost for Shards<F> {
            fn spawn_election(&self, elector: Arc<Elector>) {
                elector.spawn(&self.host);
            }

            fn spawn_poller(&self, poller: Arc<LeasePoller>) {
                poller.spawn(&self.host);
            }

            fn start_shard(
                &self,
                shard: informer_core::selector::Shard,
                is_held: Arc<dyn Fn() -> bool + Send + Sync>,
            ) -> Arc<dyn ManagedFactory> {
                let factory =
                    Factory::with_options(self.client.with_write_fence(is_held.clone()), self.options.clone());
                factory.inner.core.set_run_condition(is_held);
                (self.setup)(&factory, Some(shard));
                self.shared.start();
                factory.start();
                Arc::new(Managed(factory))
            }

            fn declare_shard(&self, config: crate::Config, options: FactoryOptions) -> Arc<dyn ManagedFactory> {
                let client = Client::connect(config).expect("an offline configuration has nothing that can be invalid");
                let factory = Factory::with_options(client, options);
                factory.inner.core.set_run_condition(Arc::new(|| false));
                (self.setup)(&factory, None);
                Arc::new(Managed(factory))
            }
        }
    };
}
