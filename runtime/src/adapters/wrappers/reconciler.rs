//! The adapters' `Reconciler`.

/// Defines `Controller::reconcile` and `Reconciler`, inside the module of `Controller`. An async adapter passes `Fut`.
#[macro_export]
macro_rules! __reconciler {
    (@returns) => { Result<End, ReconcileError> };
    (@returns $Fut:ident) => { $Fut };
    (@future $call:expr) => { std::future::ready($call) };
    (@future $call:expr, $Fut:ident) => { $call };
    (@run $call:expr) => { __private::run_blocking($call) };
    (@run $call:expr, $Fut:ident) => { $call };
    ($($Fut:ident)?) => {
        mod reconciler {
            use super::{Controller, RunningController};
            use crate::{Context, End, Obj, Object, ReconcileError, Resource};
            use std::fmt;
            use std::time::Duration;
            use $crate::__private::{self, Functions, Policy, UserFunction};
            use $crate::client::api::adapter::imports::Serialize;
            use $crate::base::sync::Arc;

            fn erase<T $(, $Fut: Future<Output = Result<End, ReconcileError>> + Send + 'static)?>(
                function: impl Fn(Obj<T>, Context<T>) -> $crate::__reconciler!(@returns $($Fut)?) + Send + Sync + 'static,
            ) -> UserFunction<T> {
                Box::new(move |parent, cx| Box::pin($crate::__reconciler!(@future function(parent, cx) $(, $Fut)?)))
            }

            /// # The reconciler
            impl<T: Object + Serialize> Controller<T> {
                /// Sets the reconciler. It receives each parent that is not being deleted, applies its children, and returns how
                /// it has [ended](End). The library then prunes, and writes the status.
                ///
                /// Call it after the declarations, as in the example on [`Controller`].
                ///
                /// It also changes two defaults: [`reconcile_deadline`](Self::reconcile_deadline) is 5 minutes, and without
                /// [`workers`](Self::workers), at most 16 reconciles run at once.
                #[doc(alias = "Complete")]
                pub fn reconcile<$($Fut: Future<Output = Result<End, ReconcileError>> + Send + 'static)?>(
                    self,
                    reconciler: impl Fn(Obj<T>, Context<T>) -> $crate::__reconciler!(@returns $($Fut)?) + Send + Sync + 'static,
                ) -> Reconciler<T> {
                    let resource = self.handle.resource().clone();
                    let functions = Functions::new(&self.builder, resource, erase(reconciler));
                    let policy = Policy { ready_type: Some("Ready".into()), ..Policy::default() };
                    Reconciler { controller: self, policy, functions }
                }

                /// Reconciles only the parents for which `is_member` is true. The others get no finalizer, status or Event.
                /// `is_member` must be quick, and depend only on the parent.
                ///
                /// When a parent stops being a member, its children are pruned unless they hold data. What happens to its
                /// [cleanup](Reconciler::finalizer) depends on the parent's kind:
                ///
                /// - On [your own kind](Reconciler::owns_status), only a deletion runs the cleanup. The parent keeps the
                ///   finalizer until then, and gets the warning Event `CleanupDeferred`.
                /// - On any other kind, the cleanup runs at once, and the finalizer is removed.
                ///
                /// None of this waits for a rollout. The former member keeps its last status, but the condition
                /// `RolledOut` in that status no longer holds a slot. It also keeps the record of each claim or generated
                /// Secret that the library has not deleted. If one is missing when the parent returns, it counts as lost.
                ///
                /// If a parent does not decode, `is_member` sees it with empty values in place of those that do not fit. That
                /// decides only whether the error is shown on it. If an enum does not fit, and the parent has neither your status nor
                /// your finalizer, it gets an Event and no status, because that value may assign it to another operator. For the
                /// same reason, one without your finalizer is left alone if another client has written its `Ready`.
                ///
                /// # Several installations
                ///
                /// If the controller has children or a finalizer, it records its installation in an annotation of each member. No
                /// other installation with the same field manager or finalizer tears that parent down.
                ///
                /// - An installation is named by its manager's Lease, or else its first group of shards, or else its client's
                ///   namespace. A factory without a manager neither writes nor reads the record.
                /// - A member is taken over from any other installation, so you can move an operator or rename its Lease. The
                ///   finalizer goes with it, if both use the same name. On a kind that is not yours, the first installation may
                ///   run its cleanup before that.
                /// - A parent that stops being a member during a move is not torn down. If it is deleted, the warning Event
                ///   `OtherInstallation` gives the command that hands it over.
                /// - A parent without a record is torn down by any installation that rejects it. That includes one whose
                ///   record the server refuses, which is logged.
                /// - A plan shows the teardown of another installation's parents, unless it runs `--as` the operator's account.
                ///
                /// # Panics
                ///
                /// When the controller is started without [`reconcile`](Self::reconcile).
                #[must_use]
                pub fn only(mut self, is_member: impl Fn(&Obj<T>) -> bool + Send + Sync + 'static) -> Self {
                    self.builder = self.builder.only(is_member);
                    self
                }
            }

            /// A controller with its reconciler, from [`Controller::reconcile`]. Return it to
            /// [`Operator::controller`](crate::Operator::controller).
            ///
            /// ```
            #[doc = $crate::doc_use!(@prelude)]
            /// # type Bucket = DynamicObject;
            ///
            /// fn declare(buckets: Controller<Bucket>) -> Reconciler<Bucket> {
            ///     buckets.reconcile(reconcile).finalizer("example.com/bucket", clean_up)
            /// }
            ///
            #[doc = concat!($crate::doc_use!(@async $($Fut)?), "fn reconcile(bucket: Obj<Bucket>, _: Context<Bucket>) -> Result<End, ReconcileError> {")]
            ///     println!("creating {} unless it exists", bucket.uid());
            ///     Ok(End::complete())
            /// }
            ///
            #[doc = concat!($crate::doc_use!(@async $($Fut)?), "fn clean_up(bucket: Obj<Bucket>, _: Context<Bucket>) -> Result<End, ReconcileError> {")]
            ///     println!("deleting {} if it exists", bucket.uid());
            ///     Ok(End::complete()) // removes the finalizer
            /// }
            /// ```
            ///
            /// Each reconcile ends with the condition `Ready` and `status.observedGeneration`, also after an error, a panic or a
            /// timeout. If a call about a child or an input has failed, so does the reconcile, whatever it returns.
            ///
            /// - A conflict or a lost response is retried for 5 s before `Ready` and `observedGeneration` change.
            /// - A child that differs in each reconcile of the same inputs, such as a random password, is rewritten
            ///   three times. Then the reconcile fails.
            /// - In a namespace that is being deleted, the server refuses new children, and the parent waits with
            ///   `NamespaceTerminating`. Outside the parent's own, `apply_child` skips such a child unless it is create-only.
            /// - A thread cannot be cancelled, so there a timeout changes only the status. If blocking calls in async reconcilers
            ///   leave no thread free for 15 s, `/healthz` fails.
            /// - A claim, or a create-only Secret or ConfigMap, is created only once, unless it has `.recreate()`. An annotation of
            ///   the parent records that. If the child is then missing, `apply_child` fails until someone puts it back or
            ///   allows a new one. The error gives the command. If an edit such as `kubectl replace` removes the annotation, it
            ///   is written again. If no replica runs at that time, that needs an `apply_child` that finds the child, or finds it
            ///   reported as missing in the status.
            ///
            /// # Status
            ///
            /// The `Ready` and `observedGeneration` of a built-in kind stay as they are. A failure is then the warning Event
            /// `ReconcileFailed`, and `cx.report` still works. For a custom kind, the controller has to show
            /// [whose status it is](Self::owns_status).
            ///
            /// A change of the status runs the reconciler again. After 100 such runs in a row that have each changed it again, or 20 if
            /// only times near the current one change or a condition's message has six digits, the next waits for 100 ms.
            /// That doubles up to a minute, or up to a longer `requeue_after`, and a warning names the field.
            ///
            /// Values of four bytes or more in a Secret that is fetched, parsed as a child, or the parent are removed from errors, conditions,
            /// Events, and decode errors in reported fields. Other fields, your own log lines and the panic hook's output stay as they are.
            ///
            /// A status type of your own works in place of `ParentStatus`. The library fills in what the stored status lacks:
            ///
            /// - The [default of the CRD](crate::Operator::crd) is no status. Neither is one that lacks a required field, and has nothing
            ///   for the type but `Ready`, `observedGeneration` and empty values. A rollout's condition makes it one, so test a field instead.
            /// - A value that does not fit, such as an enum variant of a newer release, stops that parent, and `Ready` names the
            ///   field. An `#[serde(other)]` variant accepts it. It stops the cleanup too, until the `cleanup_deadline` if there
            ///   is one.
            /// - A missing required field is empty, zero, or the first variant of its enum. If its type accepts no such value, and other
            ///   fields of yours are stored, the parent is not reconciled, and `Ready` names the field. An `Option` avoids that.
            ///
            /// This applies to the parents' informer, and not to other informers or to calls of the client.
            ///
            /// If the status write fails, the reported fields are logged, kept in memory, and written before the reconciler runs
            /// again. If the server refuses a value, the others are stored, and `Ready` says so. The reconciler is then not called
            /// until the server accepts that value, or an edit of the spec discards it. If the server refuses every write, the
            /// parent gets the warning Event `StatusNotWritten`.
            ///
            /// [`Context::report`] describes the requests, and what happens with two writers of one field
            /// or a new API version of the parent.
            ///
            /// # Limits of the status
            ///
            /// A cleanup can see a reported value that is only in memory, so that it can delete what the value names. A reconciler
            /// sees such a value in these cases:
            ///
            /// - The server drops the field, because the CRD lacks it.
            /// - The server rejects the value, and the parent has no `metadata.generation`, as with a Service.
            /// - The server rejects every status as invalid, and the spec was edited since. That one edit also covers what
            ///   is reported after it, until a write succeeds.
            ///
            /// Two parents that read each other run each other without end if each reports the current time, or an
            /// error with a request id. That loop is not slowed down. It gets a warning if both parents are in the same
            /// shard, or the controller has no shards.
            #[must_use = "return it to `Operator::controller`"]
            pub struct Reconciler<T> {
                controller: Controller<T>,
                policy: Policy,
                functions: Functions<T>,
            }

            impl<T: Object + Serialize> Reconciler<T> {
                /// Delays the deletion of a parent until `cleanup` has returned [`End::complete`].
                ///
                /// The finalizer `name`, such as `example.com/backups`, is stored before the first reconcile. A parent that is
                /// being deleted runs only `cleanup`, and its `Ready` says what that waits for. The cleanup can run again after it
                /// has succeeded, so it must be idempotent.
                ///
                /// See the example on [`Reconciler`].
                ///
                /// # Panics
                ///
                /// If the controller has a finalizer already. The controller's start panics if it may
                /// [lose sight of a parent](Self::allow_hidden_parents).
                ///
                /// # After a restore of etcd
                ///
                /// A restore can undo the deletion of a parent. So the library reads the parent from the server, and
                /// stops if it is alive: before it starts the cleanup, and before it deletes the parent's children or
                /// withdraws its shared fields. If that second read fails, the cleanup is retried. If it fails in the
                /// last attempt, past a `cleanup_deadline`, shared fields are withdrawn anyway, or they would stay for
                /// ever.
                ///
                /// A cleanup that was already running may still remove the finalizer, which the next reconcile adds
                /// again.
                #[doc(alias = "AddFinalizer", alias = "cleanup")]
                #[track_caller]
                pub fn finalizer<$($Fut: Future<Output = Result<End, ReconcileError>> + Send + 'static)?>(
                    mut self,
                    name: &str,
                    cleanup: impl Fn(Obj<T>, Context<T>) -> $crate::__reconciler!(@returns $($Fut)?) + Send + Sync + 'static,
                ) -> Self {
                    assert!(self.policy.finalizer.is_none(), "a controller has one finalizer; do both cleanups in its function");
                    self.policy.finalizer = Some(name.into());
                    self.functions.cleanup = Some(erase(cleanup));
                    self
                }

                /// Removes the finalizer of a parent that has been terminating for `deadline`, although its cleanup still fails
                /// or waits. That is logged, and recorded in the warning Event `CleanupAbandoned`. By default it never gives up.
                ///
                /// After a restart, it first tries for a minute, or for `deadline` if that is shorter. A paused cleanup does not
                /// give up. The time in which the parent waits for a worker does not count.
                pub fn cleanup_deadline(mut self, deadline: Duration) -> Self {
                    self.policy.cleanup_deadline = Some(deadline);
                    self
                }

                /// Allows a [`finalizer`](Self::finalizer) although the controller may lose sight of a parent. Without this, its
                /// start panics if the parents' informer has a label selector or a `filter`, or if [`Controller::when`] has a
                /// predicate other than the built-in ones about changes.
                ///
                /// A hidden parent keeps the finalizer and gets no cleanup, so its deletion hangs. To let parents opt in and out,
                /// use [`Controller::only`] instead. This option is for two cases:
                ///
                /// - A changed label hands the parent to another installation, which has the same finalizer.
                /// - The predicate passes every addition, and every update that begins a deletion.
                pub fn allow_hidden_parents(mut self) -> Self {
                    self.policy.allows_hidden_parents = true;
                    self
                }

                /// Removes a finalizer of an earlier release from every parent. Without this, they could never be deleted.
                ///
                /// If the controller has a [`finalizer`](Self::finalizer), that takes its place, also for a parent that is
                /// already being deleted.
                pub fn retired_finalizer(mut self, name: &str) -> Self {
                    self.policy.retired_finalizers.push(name.into());
                    self
                }

                /// Lets a complete reconcile prune this kind, although that can delete data. Each custom kind that the controller
                /// manages needs this or [`holds_data`](Self::holds_data).
                ///
                /// Otherwise a PersistentVolumeClaim, PersistentVolume, StatefulSet, Namespace, CustomResourceDefinition or
                /// create-only Secret or ConfigMap that is no longer applied stays, and its parent is not ready until someone deletes it.
                /// While a Namespace that is no longer applied exists, its NetworkPolicies, ResourceQuotas and LimitRanges stay too.
                ///
                /// Only the group and plural of `U` count.
                ///
                /// # Children that Pods read
                ///
                /// By default, an unwanted ConfigMap, Secret or ServiceAccount stays while any of these is true:
                ///
                /// - A workload that you apply or skip is not ready, or an unwanted one is still being pruned.
                /// - A Pod of one of the parent's workloads needs it in order to start.
                /// - A Pod that keeps an older template refers to it in a volume, a variable or a pull secret, even as
                ///   optional. Examples are a Pod behind a StatefulSet's `partition`, and a Pod of a CronJob's running
                ///   Job.
                /// - A child that holds data is left over, because that data may need it.
                /// - A custom child has its name in its spec, other than as a label or beside the `kind` of a Service or a
                ///   workload. Or an unfinished Job, or a workload that is scaled to zero, requires it and is no longer
                ///   applied. The parent can still be ready, and a rollout does not wait.
                /// - Any other workload's current template still requires it. Waiting cannot help, so `Ready` is false with
                ///   `LeftoverChild`. Apply the child again, or correct the template.
                ///
                /// The parent's workloads include those with `.keep()` or `.outlive_parent()`, and those that were restored
                /// without an owner. If a workload or its Pods cannot be read, nothing is pruned, and `Ready` says why.
                pub fn may_prune<U: Object>(self) -> Self {
                    const { assert!(!U::DYNAMIC, "this type has no resource of its own: use may_prune_resource()") };
                    self.may_prune_resource(U::resource())
                }

                /// Like [`may_prune`](Self::may_prune), for a kind that you manage as `DynamicObject`.
                pub fn may_prune_resource(mut self, resource: Resource) -> Self {
                    self.policy.prunable.push(resource);
                    self
                }

                /// Keeps the children of this kind that are no longer applied, because each stands for data, such as a database or a
                /// bucket. The parent is then not ready until someone deletes the child, as for a claim.
                ///
                /// It overrides [`may_prune`](Self::may_prune), and works for a built-in kind too. It does not affect shared fields,
                /// or a child that you [recreate](crate::Child::recreate). The child is still deleted with its parent, unless it has
                /// [`outlive_parent`](crate::Child::outlive_parent).
                pub fn holds_data<U: Object>(self) -> Self {
                    const { assert!(!U::DYNAMIC, "this type has no resource of its own: use holds_data_resource()") };
                    self.holds_data_resource(U::resource())
                }

                /// Like [`holds_data`](Self::holds_data), for a kind that you manage as `DynamicObject`.
                pub fn holds_data_resource(mut self, resource: Resource) -> Self {
                    self.policy.data_kinds.push(resource);
                    self
                }

                /// Lets a parent with children in many namespaces prune the others while `apply_child` fails in some. By
                /// default, no child is pruned after a failure.
                ///
                /// Use it only if the reconciler ignores such an error, goes on with **all** other namespaces, and returns
                /// [`End::complete`]. If it leaves its loop early, the children that it has not reached are deleted.
                ///
                /// An unwanted child still stays if the failed child may have been meant to replace it:
                ///
                /// - It is in a namespace where an apply has failed.
                /// - It is cluster-scoped, or in the parent's namespace.
                /// - Its namespace has an unwanted workload, custom resource or child that holds data. That object may
                ///   be moving to the namespace of the failure.
                /// - It is a ConfigMap, a Secret or a ServiceAccount, and its Namespace is an unwanted child too, or
                ///   an unwanted cluster-scoped custom resource names it.
                ///
                /// No child at all is pruned after a failed read, or after a failed apply of a cluster-scoped object or
                /// in the parent's namespace.
                /// A failed apply of shared fields on a Namespace counts as a failure inside that namespace.
                pub fn prune_other_namespaces(mut self) -> Self {
                    self.policy.prunes_other_namespaces = true;
                    self
                }

                /// Saves the reconciles that only the library's own timers cause, after the reconciler has returned [`End::complete`].
                ///
                /// While a workload is not ready, the library looks at its Pods and writes its progress at intervals. By default,
                /// the reconciler also runs each time. With this option, it runs only if something has changed, such as the cause
                /// in `Ready`. A reconciler that has to poll must then return [`End::waiting`] or [`End::requeue_after`].
                pub fn skip_timer_reconciles(mut self) -> Self {
                    self.policy.skips_timer_reconciles = true;
                    self
                }

                /// States that the parents' custom kind is yours, so that the library writes its `Ready` and `observedGeneration`.
                /// A parent that [`only`](Controller::only) rejects then gets its cleanup only when it is deleted.
                ///
                /// That is implied if the `Operator` whose `controller`, `controller_with` or `sharded` adds this controller has
                /// [the CRD](crate::Operator::crd). The parents' type shows nothing, because it may come from another operator's crate.
                ///
                /// On another operator's kind, call [`without_status`](Self::without_status) or
                /// [`condition_type`](Self::condition_type) instead. With none of these, the controller does not [start](Self::start).
                pub fn owns_status(mut self) -> Self {
                    self.policy.claim_kind(&self.functions.resource);
                    self
                }

                /// Renames the condition `Ready`, for a second controller of the same parents, or for a kind that is not yours. That
                /// also leaves `status.observedGeneration` to the main controller.
                ///
                /// On another operator's kind, first check that the CRD declares `conditions` as a list with the key
                /// `type` (`x-kubernetes-list-map-keys`). Otherwise the whole list belongs to its last writer. After
                /// your write, the other operator's applies would fail with a conflict, unless it forces them.
                pub fn condition_type(mut self, name: &str) -> Self {
                    self.policy.ready_type = Some(name.into());
                    self.policy.owns_condition = true;
                    self.policy.leaves_generation = true;
                    self
                }

                /// Writes neither `Ready` nor `observedGeneration`, and records a failure as a warning Event. Use it if the parents have
                /// no status or are another operator's, or if every replica reconciles them, as an agent does.
                ///
                /// `cx.report` still works, if you declare the need to `patch` the subresource `status`.
                pub fn without_status(mut self) -> Self {
                    self.policy.ready_type = None;
                    self
                }

                /// Starts the controller on the factory of its informer, for a program without an [`Operator`](crate::Operator).
                /// The controller needs a [`field_manager`](Controller::field_manager).
                ///
                /// See the example on [`Controller`].
                ///
                /// # Panics
                ///
                /// An `Operator` panics in the same cases, before it sends a request:
                ///
                /// - The parents are of a custom kind, and nothing shows [whose status they have](Self::owns_status).
                /// - A managed custom kind has neither [`may_prune`](Self::may_prune) nor [`holds_data`](Self::holds_data).
                pub fn start(self) -> RunningController {
                    let Reconciler { mut controller, policy, functions } = self;
                    controller.builder = __private::with_policy(controller.builder, policy);
                    let functions = Arc::new(functions);
                    controller.start(move |key, cx| {
                        let client = crate::client::sender(&cx);
                        $crate::__reconciler!(@run functions.reconcile(&key, cx, client) $(, $Fut)?)
                    })
                }
            }

            impl<T> fmt::Debug for Reconciler<T> {
                fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                    write!(f, "Reconciler({})", self.functions.resource)
                }
            }

            /// Creates the controller of an operator.
            pub(crate) fn placed<T: Object>(parents: crate::Informer<T>, placement: &__private::Placement) -> Controller<T> {
                let mut controller = Controller::new(parents).field_manager(&placement.name);
                controller.builder = __private::placed(controller.builder, placement);
                controller
            }
        }
        pub use reconciler::Reconciler;
        pub(crate) use reconciler::placed;
    };
}
