//! The adapters' `Manager::sharded`.

/// Adds sharding to the `Manager` of the enclosing module.
#[doc(hidden)]
#[macro_export]
macro_rules! manager_sharding {
    ($($async:ident $await:ident)?) => {
        use crate::{DeleteOptions, FactoryOptions, Informer, InformerSpec, Sharding};
        use $crate::sharding::{LeasePoller, PollStep, ShardHost};

        impl Manager {
            /// Splits a controller into shards, and spreads them over the replicas that make the same call.
            ///
            /// Whenever this replica acquires a shard's Lease, [`run`](Self::run) calls `setup` with an informer of that
            /// shard's part of `spec`, and a client that writes only while the Lease is held. `setup` passes the informer
            /// to `Controller::new` and starts the controller; it must not block. Both stop when the shard moves away.
            ///
            /// Request informers of related objects from [`factory`](Self::factory) before `run`; all shards share them.
            /// Shards run on every replica, regardless of leader election. `docs/sharding.md` has an example.
            ///
            /// # Errors
            ///
            /// If `sharding` is invalid, or this manager already has a sharded controller of that name.
            pub fn sharded<T: Send + Sync + 'static>(
                &mut self,
                sharding: Sharding,
                spec: impl Fn() -> InformerSpec<T> + Send + Sync + 'static,
                setup: impl Fn(Informer<T>, Client) + Send + Sync + 'static,
            ) -> Result<(), ManagerError> {
                let sample = spec();
                let host = Host {
                    client: self.unfenced.clone(),
                    election: self.election.clone(),
                    options: self.core.shard_factory_options(),
                    setup: move |factory: &Factory, shard| {
                        setup(factory.informer_with(spec().in_shard(shard)), factory.client().clone());
                    },
                };
                self.core.add_sharded(sharding, &sample, Box::new(host))
            }
        }

        struct Host<F> {
            client: Client,
            election: Factory,
            options: FactoryOptions,
            setup: F,
        }

        impl<F: Fn(&Factory, informer_core::selector::Shard) + Send + Sync> ShardHost for Host<F> {
            fn spawn_election(&self, elector: Arc<Elector>) {
                spawn_election(&self.election, elector);
            }

            fn spawn_poller(&self, poller: Arc<LeasePoller>) {
                spawn_poller(&self.election, poller);
                self.election.start();
            }

            fn start_shard(
                &self,
                shard: informer_core::selector::Shard,
                is_held: Arc<dyn Fn() -> bool + Send + Sync>,
            ) -> Arc<dyn ManagedFactory> {
                let factory = Factory::with_options(self.client.with_write_fence(is_held.clone()), self.options.clone());
                factory.inner.core.set_run_condition(is_held);
                (self.setup)(&factory, shard);
                factory.start();
                Arc::new(Managed(factory))
            }
        }

        $($async)? fn run_poller(client: Client, poller: Arc<LeasePoller>) {
            let leases = client.timeout(poller.timeout()).api_of::<DynamicObject>(LEASES);
            while let Some(step) = poller.step() {
                match step {
                    PollStep::Wait(seen, until) => wait(poller.signal(), seen, until)$(.$await)?,
                    PollStep::List(options, sent) => {
                        poller.listed(sent, leases.list(poller.namespace(), &options)$(.$await)?);
                    }
                    PollStep::Delete(key) => {
                        poller.deleted(leases.delete(&key, DeleteOptions::default())$(.$await)?.map(drop));
                    }
                }
            }
        }
    };
}
