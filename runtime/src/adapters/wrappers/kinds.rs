//! The adapters' `FollowedKinds`.

/// Defines an adapter's module `kinds`. `$events` is the type of the event stream, and `$factory` that of `Factory::inner`.
/// The adapter's `Factory` has the method `run_follower`.
#[macro_export]
macro_rules! kinds_module {
    ($events:ident, $factory:ty $(, $async:ident $await:ident)?) => {
        pub use $crate::informers::kinds::{$events, FollowedKind, GroupKind, KindEvent, KindState};

        use crate::caching::Leased;
        use crate::requests::ApiResource;
        use crate::{Error, Factory, InformerSpec, Lister};
        use std::fmt;
        use std::time::Duration;
        use $crate::__private::{FollowedCore, Follower};
        use $crate::base::sync::Arc;

        /// The caches of all kinds that [`Factory::follow_kinds`] has accepted.
        ///
        /// It is cheap to clone. The kinds are followed until the factory stops, or the last clone and event stream are dropped.
        #[must_use = "dropping this stops its informers"]
        pub struct FollowedKinds<T> {
            core: Arc<FollowedCore<T>>,
            factory: Arc<$factory>,
        }

        impl Factory {
            /// Follows every kind for which `spec_of` returns a spec, including those that are installed later. It begins
            /// with the factory's [`start`](Self::start), or at once if that has happened.
            ///
            /// At each discovery, `spec_of` receives the preferred version of each kind that can be listed and watched. It
            /// must not block, and should always give the same result for a kind. [Following every
            /// kind](crate::manual::every_kind) has the rules.
            ///
            /// ```no_run
            #[doc = $crate::doc_use!("DynamicObject, Error, Factory, InformerSpec, MetadataOnly")]
            ///
            #[doc = concat!("# ", $crate::doc_use!(@async $($async)?), "fn example(factory: Factory) -> Result<(), Error> {")]
            /// let all = factory.follow_kinds(|found| Some(InformerSpec::<MetadataOnly<DynamicObject>>::of(found.resource.clone())));
            /// factory.start();
            #[doc = concat!("all.settled(std::time::Duration::from_secs(60))", $crate::doc_use!(@await $($async)?), "?;")]
            /// for followed in all.kinds() {
            ///     let count = all.lister(&followed.kind).map(|lister| lister.len());
            ///     println!("{}: {:?}, {count:?} objects", followed.kind, followed.state);
            /// }
            /// # Ok(())
            /// # }
            /// ```
            ///
            /// # Panics
            ///
            /// With `informer-blocking`, if a thread cannot be spawned.
            #[doc(alias = "GraphBuilder", alias = "ClusterCache", alias = "metadatainformer")]
            pub fn follow_kinds<T: Send + Sync + 'static>(
                &self,
                spec_of: impl FnMut(&ApiResource) -> Option<InformerSpec<T>> + Send + 'static,
            ) -> FollowedKinds<T> {
                let (follower, core) = Follower::new(&self.inner.core, spec_of);
                self.run_follower(follower);
                FollowedKinds { core, factory: Arc::clone(&self.inner) }
            }
        }

        impl<T: Send + Sync + 'static> FollowedKinds<T> {
            /// Returns a new stream of all cached objects, and then of their changes. Each event names its kind.
            pub fn events(&self) -> $events<T> {
                $events::new(Arc::clone(&self.core))
            }

            /// The kinds that are followed now, ordered by group and kind.
            pub fn kinds(&self) -> Vec<FollowedKind> {
                self.core.kinds()
            }

            /// The cache of a kind. `None` if the kind is not followed or has never synced, so nothing is known of its objects.
            ///
            /// Request it for each use. A lister that you keep stays with its API version, and keeps that informer running.
            pub fn lister(&self, kind: &GroupKind) -> Option<Leased<Lister<T>>> {
                self.core.lister(kind)
            }

            /// Waits until each kind of the first discovery has synced, is forbidden, or has failed for 10 s.
            /// [`kinds`](Self::kinds) then says which. [`Factory::synced`] does not wait for these kinds.
            ///
            /// # Errors
            ///
            /// As [`Factory::synced`].
            pub $($async)? fn settled(&self, timeout: Duration) -> Result<(), Error> {
                self.factory.wait(&mut self.core.settled(), timeout)$(.$await)?
            }
        }

        impl<T> Clone for FollowedKinds<T> {
            fn clone(&self) -> Self {
                FollowedKinds { core: Arc::clone(&self.core), factory: Arc::clone(&self.factory) }
            }
        }

        impl<T: Send + Sync + 'static> fmt::Debug for FollowedKinds<T> {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.debug_list().entries(self.kinds()).finish()
            }
        }
    };
}
