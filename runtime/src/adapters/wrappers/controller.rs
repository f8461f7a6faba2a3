//! The adapters' `Controller` and `RunningController`.

/// Adds the methods that all adapters share to `Controller`, which has the fields `builder`, `handle` and `factory`, and to
/// `RunningController`, which has the field `workers`.
#[macro_export]
macro_rules! controller_methods {
    () => {
        mod common {
            use super::{Controller, RunningController, Workers};
            use crate::{Context, Error};
            use crate::queues::RateLimiter;
            use crate::triggers::{SourceHandle, mapped};
            use crate::{Informer, Key, Notification, Obj, Object};
            use crate::monitoring::{Counts, Overdue};
            use crate::triggers::{Mapper, Predicate};
            use std::time::Duration;
            use $crate::operators::controller::ControllerBuilder;

            /// # Declarations
            ///
            /// The kinds that the reconciler uses, and how their changes reach the cluster.
            impl<T: Object> Controller<T> {
                /// Creates a controller for the objects in `primary`. Each change or deletion enqueues the object's key.
                ///
                /// See the example on [`Controller`].
                #[doc(alias = "For")]
                pub fn new(primary: Informer<T>) -> Self {
                    let Informer { handle, factory } = primary;
                    Controller { builder: ControllerBuilder::new(handle.clone()), handle, factory }
                }

                /// Declares a kind of children for [`apply_child`](crate::ContextExt::apply_child) and for pruning.
                ///
                /// It includes [`owns`](Self::owns). It watches the [controller's namespaces](Self::related), and caches the JSON of
                /// only those objects that can be children. The controller has to end with [`reconcile`](Self::reconcile). A
                /// custom kind then needs [`may_prune`](crate::Reconciler::may_prune) or [`holds_data`](crate::Reconciler::holds_data).
                ///
                /// See the example on [`Controller`].
                ///
                /// # Panics
                ///
                /// Where [`Factory::informer`](crate::Factory::informer) does.
                ///
                /// # What is cached
                ///
                /// The cache has the objects that have an owner of the parents' kind, that have shared fields, or
                /// that this library has applied and no other kind controls.
                ///
                /// You may also need all objects of a managed kind, such as every Secret. An informer that you request
                /// yourself is not limited to children. Request it before the operator starts to run. If you request it
                /// later, the library must list the kind again. Until the informer's `has_synced()` is true, a
                /// reconcile that reads it writes nothing and is retried.
                #[doc(alias = "Owns", alias = "children")]
                #[must_use]
                #[track_caller]
                pub fn manages_kind<U: Object>(mut self) -> Self {
                    const { assert!(!U::DYNAMIC, "this type has no resource of its own: pass its informer to manages()") };
                    self.builder = self.builder.manages_kind(&self.factory.core, U::resource());
                    self
                }

                /// Like [`manages_kind`](Self::manages_kind), and lets a namespaced parent have these children in other
                /// namespaces, or cluster-scoped.
                ///
                /// A user who may write a parent then acts in all of the [controller's namespaces](Self::related), so check each
                /// namespace that comes from a spec. [Children elsewhere](crate::manual::other_objects#children-elsewhere) has
                /// an example.
                ///
                /// # Whose child it is
                ///
                /// The child's annotation has its parent's key and uid, and the parent's Namespace is its controlling owner. That
                /// needs `get` on the Namespace, in a ClusterRole, and a read for each parent. There is no finalizer.
                ///
                /// `apply_child` fails with `NameTaken` for any object without that annotation, and for the child of a parent
                /// with another key. A parent that is created again, or restored, takes over the children of its key. It prunes
                /// those that it does not apply.
                ///
                /// The options `adopt`, `create_only`, `keep`, `outlive_parent` and `shared` are errors for such a child.
                ///
                /// # When it is deleted
                ///
                /// It is pruned like any child, and Kubernetes deletes it with the parent's Namespace. The controller also
                /// deletes it once the server responds that the parent is gone, even if the parent was deleted with
                /// `--cascade=orphan`. A parent that a selector hides is not gone, and neither is one whose CRD is missing.
                ///
                /// - After a parent's deletion, its children stay until a replica runs that watches both namespaces.
                /// - The controller deletes only an object that has the annotation, that owner, and its own entry in
                ///   `managedFields`. So a child that was restored without them stays, unless a parent applies it again.
                ///   So may one whose owner was removed by deleting the parent's Namespace with `--cascade=orphan`.
                /// - A child whose annotation was removed, as by `kubectl replace`, is neither repaired nor deleted.
                ///
                /// # Panics
                ///
                /// As `manages_kind`. With namespaced parents, also:
                ///
                /// - For a built-in kind that runs Pods or holds data, such as Deployments, claims and Namespaces.
                /// - At the start, for a kind with [`holds_data`](crate::Reconciler::holds_data).
                /// - In a shard by [`ShardBy::Uid`](crate::ShardBy::Uid).
                /// - If the parents' resource was parsed from a name, and has no kind.
                #[doc(alias = "cross-namespace")]
                #[must_use]
                #[track_caller]
                pub fn manages_kind_elsewhere<U: Object>(self) -> Self {
                    let mut controller = self.manages_kind::<U>();
                    controller.builder = controller.builder.elsewhere();
                    controller
                }

                /// Declares a kind for [`fetch`](crate::ContextExt::fetch). Use it for Secrets and ConfigMaps, of which an operator
                /// reads only a few.
                ///
                /// Only names and versions are watched, in the same namespaces as for [`manages_kind`](Self::manages_kind). An object
                /// is requested when it is read, and kept while a key has read it. That needs the verbs `get`, `list` and `watch`.
                ///
                /// See the example on [`Controller`].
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

                /// Declares the RBAC verbs of the reconciler's direct calls for objects of type `U`, in the
                /// [controller's namespaces](Self::related), as in `.needs::<Pod>(&["get", "delete"])`.
                ///
                /// They are printed and [checked](crate::ManagerOptions::check_needs) with the verbs that follow from the other
                /// declarations. For a subresource or another namespace, use [`Operator::need`](crate::Operator::need).
                ///
                /// See the example on [`Controller`].
                #[doc(alias = "rbac")]
                #[must_use]
                pub fn needs<U: Object>(mut self, verbs: &[&str]) -> Self {
                    self.builder = self.builder.needs(crate::Need::of::<U>(verbs));
                    self
                }

                /// Limits how many parents change at once when the operator's revision changes.
                ///
                /// A call that would change a child fails while the parent has to wait, and that is no error. The controller has to
                /// end with [`reconcile`](Self::reconcile). The parent's type and CRD must have `status.conditions`, where its
                /// progress is kept.
                ///
                /// The conditions need `type`, `status`, `reason`, `message`, `observedGeneration` and `lastTransitionTime`. A
                /// parent's slot is written there before any child, so the limit holds with concurrent workers, lagging caches,
                /// crashes and failover.
                ///
                /// See the example on [`Controller`].
                ///
                /// # Special cases
                ///
                /// [`Rollout`](crate::Rollout) has the rules, and [Safe upgrades](crate::manual::upgrades) a worked case.
                ///
                /// | A parent that | |
                /// |---|---|
                /// | Is new, or was restored without its workloads | Does not wait, unless its status names another revision. Restored workloads are recognised by having no owner, and a name that contains their parent's. |
                /// | Has the label `informer-rollout=canary` | Goes first if it is ready, and the others wait until it is ready again |
                /// | Is paused, or skips a child | Gives up its slot once its children are ready, and is not complete |
                /// | Is scaled to zero, or loses its last workload, while it holds a slot | Keeps the slot, because that shows nothing about the revision. `Ready` is false with `RolloutStopped`. |
                ///
                /// # While a parent waits
                ///
                /// A child after the one that waits is created again as it was if someone deletes it, unless it is a workload or
                /// holds data. A hand edit of it stays.
                ///
                /// `Ready` is that of the stored children. It is false with `AwaitingRepair` if a child is missing, and with
                /// `AwaitingRollout` if an edit or a changed input is not applied yet. An input that the reconciler has read counts
                /// only if the child that waits depends on it, or a workload, Secret or ConfigMap follows that.
                ///
                /// # The annotation `informer-rollout`
                ///
                /// `release:REVISION` is valid only for the revision that it names, and any other value counts as `hold`. Holding
                /// does not stop a parent that is at the running revision, is changing to it, or is rolled back to it. Releasing or
                /// deleting a parent frees its slot, but is not a success.
                ///
                /// # Logs
                ///
                /// Each admission and completion is logged at `info`. A warning is logged when a replica takes parents back from a
                /// later revision, as an old standby would, and when a release gives a parent a new kind of child, which the
                /// previous release may not prune.
                ///
                /// # Limits
                ///
                /// - A restore without the status forgets the slots, so a broken release that was stopped reaches as many parents
                ///   again.
                /// - A parent that was created during a broken release takes its turn in the rollback, like any other.
                /// - A new leader gives out no slot before it has reconciled every parent once, or 30 s have passed without one.
                /// - A parent that the cache does not have, because it has never decoded or its namespace is forbidden, holds no
                ///   slot.
                /// - Several namespaces share their slots.
                #[doc(alias = "canary", alias = "staged")]
                #[must_use]
                pub fn rollout(mut self, rollout: $crate::adapters::exports::Rollout) -> Self
                where
                    T: $crate::client::api::adapter::imports::Serialize,
                {
                    self.builder = self.builder.rollout(rollout);
                    self
                }

                /// Lets this controller run in [`Manager::plan`](crate::Manager::plan). One that does not makes the plan incomplete.
                ///
                /// A plan stops only writes to the API server. Check [`Context::is_plan`](crate::Context::is_plan) before the
                /// reconciler changes anything else, such as a database or a cloud account.
                ///
                /// See the example on [`Controller`].
                #[must_use]
                pub fn supports_plan(mut self) -> Self {
                    self.builder = self.builder.supports_plan();
                    self
                }

                /// Replaces the rule that tells whether a child of this resource is ready.
                ///
                /// `rule` receives the child as JSON. It is not called while the child is being deleted, or its
                /// `status.observedGeneration` is behind. [`Readiness::of`](crate::Readiness::of) is the built-in rule.
                ///
                /// After a change of a Pod or custom resource whose status names no generation, a verdict of ready or failed
                /// counts once that status is newer than the change, or after 10 s.
                ///
                /// Readiness can also start one child after another. Apply the first child, and call `readiness()` on
                /// the result. If that child is not ready, return `End::waiting`; otherwise apply the next. Do not wait
                /// like that for a volume claim, because some claims are not bound until a Pod uses them.
                #[must_use]
                pub fn ready_when(
                    mut self,
                    resource: $crate::adapters::exports::Resource,
                    rule: impl Fn(&$crate::__private::Value) -> $crate::adapters::exports::Readiness + Send + Sync + 'static,
                ) -> Self {
                    self.builder = self.builder.ready_when(resource, rule);
                    self
                }

                /// Runs no reconcile if only the status of a child of this resource has changed, as that of a
                /// ResourceQuota does with each Pod: `.ignores_status(ResourceQuota::resource())`.
                ///
                /// Use it only if the reconciler does not read that status from the result of `apply_child`. A
                /// change of `status.observedGeneration` still runs the parent, and so does a change of an object
                /// that it has read with `read` or `fetch`.
                ///
                /// # Panics
                ///
                /// The controller's start panics if the kind is not managed or is cached as metadata only, and if
                /// `Ready` depends on the status. It does for workloads, Pods, Jobs, Services, claims, most custom
                /// kinds, and any kind with [`ready_when`](Self::ready_when).
                #[must_use]
                pub fn ignores_status(mut self, resource: $crate::adapters::exports::Resource) -> Self {
                    self.builder = self.builder.ignores_status(resource);
                    self
                }

                /// Returns the informer of `spec` in this controller's namespaces, to pass to [`manages`](Self::manages),
                /// [`reads`](Self::reads) or [`watches`](Self::watches). All shards share the informer, unless it has a
                /// [`filter`](crate::InformerSpec::filter).
                ///
                /// The namespaces are those of the [`Operator`](crate::Operator), or else of the parents' informer. If that comes
                /// from `multi_namespace`, the whole cluster is watched unless that is forbidden. A spec that names a namespace keeps it.
                ///
                /// With parents from `multi_namespace`, a kind whose cluster-wide list gets a 403 before it has ever completed is
                /// watched in the parents' namespaces, and follows `add` and `remove`. That is logged once, as
                /// `Notice::NamespaceFallback`, and lasts until the informer stops. A later 403 is an ordinary failure. If the
                /// factory has a default namespace, these kinds are watched only there.
                ///
                /// Controllers with the same fixed namespaces share one informer for each kind. An informer that can fall back is
                /// shared only by the controllers of one `multi_namespace` informer, and stops with it.
                ///
                /// A sharded controller is declared again at each start of a shard, so:
                ///
                /// - Add an index with `try_index(..).or_else(|_| informer.by_index_of(name))`, because a second `index` panics.
                /// - Add handlers in [`Operator::setup`](crate::Operator::setup), to an informer of the manager's factory, and select
                ///   with `labels`. A handler or a `filter` panics here, because each start would add another.
                /// - With saved state, or a transform that captures values, each shard has its own informer, which stops with it.
                ///
                /// See the example on [`watches_fn`](Self::watches_fn).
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

                /// Like [`manages_kind`](Self::manages_kind), with an informer of your own from [`related`](Self::related): one with a
                /// selector, or of an optional kind.
                ///
                /// The informer should keep `managedFields`; without them, every child is read once after a restart. Each type of
                /// informer adds seconds to the build, so prefer one of `DynamicObject`. Children can still be typed.
                ///
                /// A child that the informer would not receive, for example because it lacks the selector's label, is an error.
                /// A [filter](crate::InformerSpec::filter) is not checked, and must keep every child.
                ///
                /// | The child's informer caches | Notes |
                /// |---|---|
                /// | `DynamicObject`, as with `manages_kind` | Everything works, in about the memory of the JSON. For your own, use `InformerSpec::of(Deployment::resource())`. |
                /// | A whole type, or `Compact` | Everything works, but each type adds seconds to your build. |
                /// | A `projection!` | It does not compile. `manages_kind` accepts one, and caches whole objects. |
                /// | `MetadataOnly` | For a kind with a status, the controller needs `without_status` and no rollout. Otherwise it panics at the start, or for a custom kind fails each complete reconcile. `parse` on the result, `readiness` and `run_once` fail. A reordered list is noticed only through the generation, and not across a restart. A Secret is read after a restart, a relist or a change. |
                /// | Anything without `managedFields` or annotations | One read after a restart, and after a change. |
                /// | Anything without owner references | Children are not pruned, and their changes run no reconcile. That is logged as a warning. |
                #[must_use]
                pub fn manages<U: Object + $crate::client::api::adapter::imports::Serialize>(
                    mut self,
                    informer: &Informer<U>,
                ) -> Self {
                    self.builder = self.builder.manages(informer);
                    self
                }

                /// Like [`manages_kind_elsewhere`](Self::manages_kind_elsewhere), with an informer as for
                /// [`manages`](Self::manages). If that names a namespace, the parents can reach no other through it.
                ///
                /// # Panics
                ///
                /// As `manages_kind_elsewhere`.
                #[must_use]
                #[track_caller]
                pub fn manages_elsewhere<U: Object + $crate::client::api::adapter::imports::Serialize>(
                    mut self,
                    informer: &Informer<U>,
                ) -> Self {
                    self.builder = self.builder.manages(informer).elsewhere();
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
            }

            /// # Triggers
            ///
            /// A parent already runs when it changes, or one of its children or tracked reads does. These narrow that, or add other sources.
            impl<T: Object> Controller<T> {
                /// Enqueues a primary object only for changes that pass `predicate`. With several calls, all must pass.
                ///
                /// See the example on [`watches_fn`](Self::watches_fn).
                #[doc(alias = "WithPredicates", alias = "predicate_filter")]
                #[must_use]
                pub fn when(mut self, predicate: impl Predicate<T>) -> Self {
                    self.builder = self.builder.when(predicate);
                    self
                }

                /// When an object in `informer` changes, enqueues the keys that `map` returns for its old and its new state.
                ///
                /// ```
                #[doc = $crate::doc_use!(@prelude)]
                /// # type Site = DynamicObject;
                /// # type Pod = DynamicObject;
                ///
                /// fn with_triggers(sites: Controller<Site>) -> Controller<Site> {
                ///     let pods = sites.related(InformerSpec::<Pod>::new().without_managed_fields());
                ///     sites.when(generation_changed()).watches_fn(&pods, |pod| [pod.key().to_key()]) // the Site of the same name
                /// }
                /// ```
                #[doc(alias = "Watches", alias = "EnqueueRequestsFromMapFunc")]
                #[must_use]
                pub fn watches_fn<U: Object, K: IntoIterator<Item = Key>>(
                    self,
                    informer: &Informer<U>,
                    map: impl Fn(&Obj<U>) -> K + Send + Sync + 'static,
                ) -> Self {
                    self.watches(informer, mapped(map))
                }

                /// When an object in `informer` changes, enqueues its controlling owner if that is of this controller's kind.
                ///
                /// Use it for objects that you create with your own calls. [`manages_kind`](Self::manages_kind) includes it.
                ///
                /// If the primary resource was parsed from a name and has no kind, the kind is taken from the first owner
                /// reference whose UID matches a cached object. Until then, references to owners that are not cached are ignored.
                #[must_use]
                pub fn owns<U: Object>(mut self, informer: &Informer<U>) -> Self {
                    self.builder = self.builder.owns(informer);
                    self
                }

                /// When an object in `informer` changes, enqueues the keys that `mapper` returns.
                ///
                /// For a closure, use [`watches_fn`](Self::watches_fn). Ready-made mappers are in [`triggers`](crate::triggers).
                #[must_use]
                pub fn watches<U: Object>(mut self, informer: &Informer<U>, mapper: impl Mapper<U>) -> Self {
                    self.builder = self.builder.watches(informer, mapper);
                    self
                }

                /// Waits for `delay` after a key's first event, so that a burst of events causes one reconcile. Later events do
                /// not extend the wait. Initial lists, resyncs, retries and requeues are not delayed. The default is zero.
                ///
                /// The delay also applies to `enqueue`, but not to `enqueue_all`.
                #[must_use]
                pub fn debounce(mut self, delay: Duration) -> Self {
                    self.builder = self.builder.debounce(delay);
                    self
                }
            }

            /// # Settings
            impl<T: Object> Controller<T> {
                /// Sets the name under which this controller writes, in at most 121 characters. Children and status require it.
                ///
                /// It identifies the controller's fields and children, so keep it across releases.
                ///
                /// See the example on [`Controller`].
                ///
                /// # Two controllers of one kind
                ///
                /// The second [`Reconciler`](crate::Reconciler) of a factory panics when it starts, and a sharded one fails its
                /// manager, if the two share any of these:
                ///
                /// - The field manager and a kind of children, unless each has its own informer with a `filter`. Each would
                ///   prune the other's.
                /// - The type of `Ready`, unless each has `only` or a `filter`.
                /// - A finalizer, unless each has a `filter`.
                ///
                /// They may share all of them if their namespaces or selectors exclude each other, as `class=a` and `class=b` do.
                ///
                /// # Renaming
                ///
                /// Rename the controller that has no children, or else the one without shared fields and Jobs that run once.
                /// Shared fields stay with the old name, and a Job that is gone runs again. Children in other namespaces cannot
                /// be adopted: delete them by hand, and the renamed controller creates them again.
                ///
                /// For one release, apply the renamed controller's children with [`Child::adopt`](crate::Child::adopt), and keep
                /// applying all of them. They keep their uids and data. Until a child is adopted, the controller with the old name
                /// takes it for its own: it prunes the child if it manages that kind, unless the child holds data or is kept.
                #[doc(alias = "FieldOwner")]
                #[must_use]
                pub fn field_manager(mut self, name: &str) -> Self {
                    self.builder = self.builder.field_manager(name);
                    self
                }

                /// Sets the name in logs, spans and metrics. The default is the name of the primary resource.
                #[must_use]
                pub fn named(mut self, name: &str) -> Self {
                    self.builder = self.builder.named(name);
                    self
                }

                /// Sets the `reportingController` of [`cx.events()`](crate::ContextExt::events), such as `example.com/operator`.
                /// The default is the field manager. A character that the server does not allow there becomes `-`.
                #[must_use]
                pub fn event_source(mut self, name: &str) -> Self {
                    self.builder = self.builder.event_source(name);
                    self
                }

                /// Sets how many reconciles can run at once, each for a different key. `usize::MAX` means no limit, and zero
                /// counts as 1 and logs a warning. The default of [`start`](Self::start) is 4.
                ///
                /// The default of [`reconcile`](Self::reconcile) is 16, of which the backlog takes at most 12. On threads,
                /// the liveness probe fails once reconciles that are 30 s past their deadline have all 16, or those 12,
                /// and other keys wait.
                ///
                /// The retries of a rollout's canary stay out of the backlog until the canary has completed the new revision.
                /// Otherwise another parent could get that revision first.
                ///
                /// With `workers`, the backlog can take every worker, and a high value can overload the server. See
                /// [Controllers](crate::manual::controllers).
                ///
                /// Workers beyond the first four start on demand and end when they are idle, so a high limit costs nothing at rest.
                ///
                /// # Choosing a value
                ///
                /// The backlog has the keys of the initial list and of resyncs, and the retries of reconciles that
                /// timed out, or failed after over half a second. It gets every eighth turn.
                /// A parent leaves the backlog when someone edits it, or edits an object that it reads. After a
                /// failover, an edit waits behind the parents that changed while the new leader was a standby.
                ///
                /// If a webhook cannot handle 16 requests within its timeout, set half of what it handles in that time.
                /// If the API server gives the operator's priority level 16 requests at once or fewer, set less than
                /// that number, or give the Lease a FlowSchema. Otherwise writes that hang can block the renewal of the
                /// Lease.
                #[doc(alias = "MaxConcurrentReconciles", alias = "concurrency")]
                #[must_use]
                pub fn workers(mut self, workers: usize) -> Self {
                    self.builder = self.builder.workers(workers);
                    self
                }

                /// Replaces the retry delays. The default is exponential, from 5 ms to 1,000 s.
                ///
                /// If the last API response of a failed reconcile had a `Retry-After`, the retry waits at least that long.
                ///
                /// A failed reconcile is not run again by its own writes to the reconciled object, such as an error in its status.
                /// If the error's text varies, each attempt changes the object. From the second such failure in a row, the retry
                /// therefore waits at least 1 s, then 4 s and then 16 s, whatever the rate limiter says. Another client's change
                /// still runs the key at once, and so does the own write of a reconcile that has succeeded.
                ///
                /// An own write is recognised by its `resourceVersion` precondition, which updates and the library's status writes have. A patch
                /// without one is recognised only if it differs from the patches of the failed attempt before it. After `give_up`,
                /// such a patch still runs the key, 16 s later.
                #[must_use]
                pub fn rate_limiter(mut self, limiter: RateLimiter<Key>) -> Self {
                    self.builder = self.builder.rate_limiter(limiter);
                    self
                }

                /// Delays a key's next reconcile until the caches contain what its earlier ones wrote. This prevents conflicts, and
                /// duplicates of children that use `generateName`.
                ///
                /// It covers writes through [`cx.client()`](crate::ContextExt::client), and through any other client of the same
                /// server URL on the reconciler's own thread or task. A cache that lacks a write after `timeout` is brought up to
                /// date with a consistent read, and the key waits for that. The default is 5 s. Zero turns the feature off,
                /// unless the controller manages children.
                ///
                /// The caches are the controller's sources and its factory's other informers. Usually the response names the new
                /// version, and the key is released when that version's event arrives. Some writes cannot be recognised that way:
                ///
                /// | Write | Why not | What happens instead |
                /// |---|---|---|
                /// | An eviction, or `Api::bind` | The response has no version. | The key waits until the Pod is gone or being deleted, or has its next version. Without that event, the cache catches up after 250 ms. |
                /// | A collection delete, a raw request, a binding without a version | The response has no version. | The cache catches up at once. A collection delete that selects nothing is not awaited. |
                /// | One that timed out or was cancelled in flight | It may still be applied. | The cache catches up after the timeout. |
                /// | To an object that the cache's labels or names exclude | No event adds it. | The key waits until the object is not in the cache, which is usually at once. |
                /// | To an object that another field selector may exclude | An event may never come. | Without an event, the cache catches up after 250 ms. |
                ///
                /// Of several namespaces, only the written one catches up. While a cache cannot catch up, the key waits, the
                /// cache's errors are logged and the status page lists the key. An informer that has never synced because of a
                /// 403 or 404 is not waited for. An added source of a [member cluster](crate::FactoryOptions::member_cluster)
                /// gets only 3 s to catch up.
                #[doc(alias = "expectations")]
                #[must_use]
                pub fn read_own_writes(mut self, timeout: Duration) -> Self {
                    self.builder = self.builder.read_own_writes(timeout);
                    self
                }

                /// Makes the controller also reconcile keys whose object cannot be decoded. By default they wait until
                /// it decodes or is deleted.
                ///
                /// The reconciler must then use [`Context::lookup`](crate::Context::lookup), because `get` returns `None` or an
                /// old version for such an object. Every change to it triggers a reconcile, unless `labels_match` rejects it.
                /// Other predicates need a decoded object and are not asked.
                ///
                /// Plain `owns` follows the owner references of an undecodable child. With a predicate or a mapper of your own, or
                /// `labels_match`, `owns` and `watches` ignore an object that has never decoded.
                #[must_use]
                pub fn reconcile_undecodable(mut self) -> Self {
                    self.builder = self.builder.reconcile_undecodable();
                    self
                }

                /// Makes a controller by key reconcile on a manager's standbys too, for example to keep a table in each replica.
                ///
                /// Only the leader may write, so check [`Context::is_leader`](crate::Context::is_leader) first. Any other write to the
                /// API server fails as not sent, and so does that of a reconcile that began before its replica led. Events are not
                /// fenced, so each replica records its own.
                ///
                /// A new leader reconciles all existing objects again, and each deleted one whose reconcile has called `is_leader` or
                /// tried to write. A standby keeps those keys until it leads, so do not ask for a key that has nothing to write.
                ///
                /// The manager is not ready until each key that the controller has at its start has had one attempt. After
                /// `sync_timeout`, it logs the unfinished keys and is ready anyway.
                ///
                /// The start panics with [`reconcile`](Self::reconcile), and in a shard.
                #[must_use]
                #[doc(alias = "NeedLeaderElection")]
                pub fn on_every_replica(mut self) -> Self {
                    self.builder = self.builder.on_every_replica();
                    self
                }
            }

            /// # Other spellings
            ///
            /// These add a predicate to [`owns`](Self::owns) and [`watches`](Self::watches), or take a closure in place of one. Most
            /// controllers need none of them.
            impl<T: Object> Controller<T> {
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
            }

            impl RunningController {
                /// Returns true once the workers have ended, because the controller or its [`Factory`](crate::Factory) was
                /// stopped or the last factory was dropped. A controller cannot be restarted.
                pub fn is_stopped(&self) -> bool {
                    self.workers.wait_group.count() == 0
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
                /// [`is_readable`](crate::InformerHandle::is_readable) before you read its cache. A reconcile that reads it too
                /// early cannot write. When it has synced, the keys that ran in the meantime run again. The source keeps a leased
                /// informer running until it is removed.
                ///
                /// Add a source once and keep its handle. Its objects enqueue their keys when it is added, so adding it in every
                /// reconcile would loop. Inside a reconcile, `cx.controller()` returns the running controller.
                ///
                /// The controller holds no keys for the source's namespaces, but waits for its own writes in it. Under a manager,
                /// the source counts for failover. If it is added after the failover, an informer of a member cluster is behind
                /// until it has caught up, and one of any other factory is only as fresh as its watch.
                /// `manages` and `reads` cannot be added later, so declare them at the start, with an optional informer if
                /// necessary.
                ///
                /// If the informer watches another cluster, whose failure must not stop the controller, give its factory
                /// [`member_cluster`](crate::FactoryOptions::member_cluster).
                ///
                /// # Errors
                ///
                /// If the controller or the informer has stopped, or the controller already has 1,024 added sources. Also if the
                /// informer has `InformerSpec::shard`, because the objects of other shards would look deleted.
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
                    let (core, wait_group, factory) = $crate::__private::context_controller(cx)?;
                    Some(RunningController { workers: Workers { core, wait_group, factory } })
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

                /// Returns how many keys wait for a worker. Keys that wait for a retry or a cache do not count.
                pub fn queue_depth(&self) -> usize {
                    self.workers.core.status().depth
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

/// Defines an async adapter's `Controller` and its `RunningController`.
#[macro_export]
macro_rules! async_controller {
    () => {
        use crate::{Context, Error, InformerHandle, Key, Object, Outcome, ReconcileError};
        use std::fmt;
        use std::time::Duration;
        use $crate::adapters::executor::{AsyncFactory, Workers};
        use $crate::base::sync::Arc;
        use $crate::operators::controller::ControllerBuilder;

        /// Builds a controller: which objects it reconciles, and which changes trigger a reconcile.
        ///
        /// Reconciles begin when all of the controller's informers have synced. A key is never reconciled twice at once; if
        /// it is enqueued while running, it runs again afterwards. An error or panic is reported to the factory's observer
        /// and retried with backoff.
        ///
        /// An [`Operator`](crate::Operator) creates it for you. Declare the kinds that the reconciler uses, and end with
        /// [`reconcile`](Self::reconcile):
        ///
        /// ```
        #[doc = $crate::doc_use!(@prelude)]
        /// # type Site = DynamicObject;
        /// # type Deployment = DynamicObject;
        /// # type Secret = DynamicObject;
        /// # type Pod = DynamicObject;
        ///
        /// fn declare(sites: Controller<Site>) -> Reconciler<Site> {
        ///     sites
        ///         .manages_kind::<Deployment>() // for `cx.apply_child`
        ///         .fetches::<Secret>() // for `cx.fetch`
        ///         .needs::<Pod>(&["list"]) // for your own calls through `cx.client()`
        ///         .supports_plan()
        ///         .rollout(Rollout::new(env!("CARGO_PKG_VERSION")))
        ///         .reconcile(reconcile)
        /// }
        ///
        /// async fn reconcile(site: Obj<Site>, cx: Context<Site>) -> Result<End, ReconcileError> {
        ///     // Apply the children here.
        ///     Ok(End::complete())
        /// }
        ///
        /// // In a program without an `Operator`:
        /// fn add_controller(factory: &Factory) {
        ///     declare(Controller::new(factory.informer::<Site>()).field_manager("site-operator")).owns_status().start();
        /// }
        /// ```
        ///
        /// [`ContextExt`](crate::ContextExt) has the calls of a reconciler. To test one, use [the test kit](crate::manual::testing).
        pub struct Controller<T> {
            builder: ControllerBuilder<T>,
            handle: InformerHandle<T>,
            factory: Arc<AsyncFactory>,
        }

        // Rustdoc lists the methods in this order.
        $crate::__reconciler!(Fut);
        $crate::controller_methods!();

        /// # Timeouts
        impl<T: Object> Controller<T> {
            /// Limits how long a reconcile can take. Zero means no limit. The default is 5 minutes, and zero with [`start`](Self::start).
            ///
            /// At the deadline the future is dropped and the key is retried with backoff, so the reconciler must be safe to
            /// cancel at any `await`. Tasks that it spawned keep running unless dropping their handles cancels them.
            ///
            /// A reconcile that never reaches an `await` cannot be dropped. One second after the deadline it is reported as
            /// [`Observed::Overdue`](crate::monitoring::Observed::Overdue) and listed by [`stuck`](RunningController::stuck).
            #[doc(alias = "ReconciliationTimeout")]
            #[must_use]
            pub fn reconcile_deadline(mut self, deadline: Duration) -> Self {
                self.builder = self.builder.reconcile_deadline(deadline);
                self
            }
        }

        /// # Reconciling by key
        ///
        /// These start a reconciler that receives a key, also when its object is gone, and makes all writes through
        /// [`cx.client()`](crate::ContextExt::client). For children, a status or a rollout, use [`reconcile`](Self::reconcile). See
        /// [Controllers](crate::manual::controllers).
        impl<T: Object> Controller<T> {
            /// Starts a reconciler that receives a key.
            ///
            /// The workers are queued until the factory starts. Stopping the factory stops the controller.
            ///
            /// A factory that is never started is reported as [`Observed::ControllerWaits`](crate::monitoring::Observed::ControllerWaits),
            /// provided that this method is called inside the async runtime.
            ///
            /// ```no_run
            #[doc = $crate::doc_use!(@prelude)]
            ///
            /// # fn example(widgets: Informer<DynamicObject>, pods: Informer<DynamicObject>) {
            /// Controller::new(widgets).when(generation_changed()).owns(&pods).start(|key, cx| async move {
            ///     let Some(widget) = cx.get(&key) else { return Ok(Outcome::done()) }; // deleted
            ///     println!("{key} is at version {}, attempt {}", widget.version(), cx.attempt());
            ///     Ok(Outcome::done())
            /// });
            /// # }
            /// ```
            ///
            /// To test such a reconciler alone, call it with a context from [`Context::new`]. To test its triggers without a server, use
            /// [`Factory::fed`](crate::Factory::fed).
            ///
            /// # Panics
            ///
            /// If the controller has a declaration that needs [`reconcile`](Self::reconcile): `manages`, `manages_kind`,
            /// `ready_when`, `rollout` or `only`.
            pub fn start<F, Fut>(self, reconcile: F) -> RunningController
            where
                F: Fn(Key, Context<T>) -> Fut + Send + Sync + 'static,
                Fut: Future<Output = Result<Outcome, ReconcileError>> + Send + 'static,
            {
                RunningController { workers: Workers::start(self.factory, self.builder, &self.handle, reconcile) }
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
        ///
        /// ```
        #[doc = $crate::doc_use!("Key, RunningController")]
        ///
        /// /// `running` is the result of `start`.
        /// fn on_outside_event(running: &RunningController) {
        ///     running.enqueue(Key::new("web", "shop"));
        /// }
        /// ```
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
                $crate::base::guard::refuse_inside("wait()")?;
                crate::time::EXECUTOR.wait_none(&self.workers.wait_group, within).await
            }
        }

        impl fmt::Debug for RunningController {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                write!(f, "RunningController({} tasks, {:?})", self.workers.wait_group.count(), self.counts())
            }
        }
    };
}
