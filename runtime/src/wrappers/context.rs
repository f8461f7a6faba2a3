//! The adapters' `ContextExt`.

/// Defines `ContextExt` beside the adapter's `Client`. An async adapter passes `await`.
#[doc(hidden)]
#[macro_export]
macro_rules! __context_ext {
    (@returns $value:ty) => { Result<$value, Error> };
    (@returns $value:ty, $await:ident) => { impl Future<Output = Result<$value, Error>> + Send };
    (@run $call:expr) => { __private::run_blocking($call) };
    (@run $call:expr, $await:ident) => { $call };
    (@spawn $job:ident) => { Client::spawn(move || _ = __private::run_blocking($job)) };
    (@spawn $job:ident, $await:ident) => { Client::spawn(move || async { _ = $job.await }) };
    ($($await:ident)?) => {
        mod context_ext {
            use super::{Client, EventRecorder};
            use $crate::__private;
            use $crate::api::adapter::imports::Serialize;
            use $crate::exports::{AppliedChild, Child, Condition, Context, Error, IntoChild, Key, Obj, Object, Operation};

            struct Sender(Client);

            impl __private::SendRequest for Sender {
                fn send_request(&self, operation: Operation<Vec<u8>>) -> __private::Pending<'_, Vec<u8>> {
                    Box::pin(async { self.0.execute(operation)$(.$await)? })
                }

                fn spawn(&self, job: __private::Pending<'static, ()>) {
                    $crate::__context_ext!(@spawn job $(, $await)?);
                }
            }

            pub(crate) fn sender<T: Object>(cx: &Context<T>) -> $crate::sync::Arc<dyn __private::SendRequest> {
                $crate::sync::Arc::new(Sender(cx.client()))
            }

            pub trait Sealed {}
            impl<T> Sealed for Context<T> {}

            /// The methods of [`Context`] that use this runtime's [`Client`]. The prelude includes it.
            pub trait ContextExt<T>: Sealed {
                /// Returns the factory's client, bound to this reconcile and with the controller's field manager.
                ///
                /// On any thread or task, and also after the reconcile has returned, its writes count for
                /// [`read_own_writes`](crate::Controller::read_own_writes) and fail once the controller is aborted or has
                /// lost its Lease.
                fn client(&self) -> Client;

                /// Returns the controller's recorder of Kubernetes Events. It reports under the name of the field manager, or of
                /// [`Controller::event_source`](crate::Controller::event_source).
                fn events(&self) -> EventRecorder;

                /// Sets the client. Without one, every request of a context from [`Context::new`] fails.
                #[must_use]
                fn with_client(self, client: Client) -> Self;

                /// Returns the controller of this reconcile, for example to add a source. It is `None` for a context from
                /// [`Context::new`], and may be after the controller has ended.
                fn controller(&self) -> Option<crate::RunningController>;

                /// Makes a child of `parent` exist as given, with an owner reference. It sends nothing if the child is up to date.
                ///
                /// `parent` is the object that is being reconciled. Declare the child's kind with
                /// [`Controller::manages_kind`](crate::Controller::manages_kind). Fields that an earlier reconcile set and this one omits are
                /// removed, except `spec.replicas`. [`Child`] has the options.
                ///
                /// If another client's edit makes the apply invalid, the conflicting fields are removed. If that client keeps
                /// changing the child back, repairs are delayed by up to 30 s, and the result is meanwhile the child as it is.
                ///
                /// # Errors
                ///
                /// If a request fails, or the child is invalid or outside its informer's scope. [`Error::NameTaken`] if an object
                /// of its name is not this controller's. [`Error::TryAgain`] if that object is being deleted, or a write is needed
                /// while `parent` is. If its optional kind [is not installed](Error::is_not_installed), the other kinds can still
                /// be pruned.
                #[doc(alias = "CreateOrUpdate")]
                fn apply_child(&self, parent: &Obj<T>, child: impl IntoChild) -> $crate::__context_ext!(@returns AppliedChild $(, $await)?);

                /// Returns a related object, and reconciles this key again when that object is created, changed or deleted.
                ///
                /// Declare its kind with [`Controller::fetches`](crate::Controller::fetches) or `fetches_in`. It sends a request only if no current copy
                /// is kept. The result is at least as new as that of [`Context::read`] would be.
                ///
                /// # Errors
                ///
                /// If the kind was not declared, the key's namespace is missing or not watched, the request fails, or the object does not fit `K`.
                fn fetch<K: Object>(&self, key: &Key) -> $crate::__context_ext!(@returns Option<K> $(, $await)?);

                /// Returns true if this reconcile may disrupt `parent`. Otherwise, return early; the key runs again when its turn
                /// comes. A [`Reconciler`](crate::Reconciler) needs it only for other work than its children, such as restarting a member.
                ///
                /// It is true for a parent that is new, or has completed the revision of
                /// [`Controller::rollout`](crate::Controller::rollout). Any other takes one of a limited number of slots, until all of
                /// its children are ready. With `Controller::start`, an edited parent does not wait.
                ///
                /// # Errors
                ///
                /// If a request fails, the controller has no valid rollout, or the parent's type or CRD drops a part of the
                /// condition `RolledOut`.
                fn may_roll_out(&self, parent: &Obj<T>) -> $crate::__context_ext!(@returns bool $(, $await)?)
                where
                    T: Serialize;

                /// Deletes this controller's children of `parent` that this reconcile has not applied. A
                /// [`Reconciler`](crate::Reconciler) returns `End::complete` instead. Otherwise, call it after the last
                /// [`apply_child`](Self::apply_child), also if there was none. It does nothing while `parent` is being deleted
                /// or waits for a rollout. If all children are ready, it also completes the parent's rollout.
                ///
                /// # Errors
                ///
                /// If a request fails. Also, without deleting anything, if an `apply_child` of this reconcile has not succeeded,
                /// and with [`Error::TryAgain`] if the server has a newer spec, labels or annotations than `parent`.
                fn prune_children(&self, parent: &Obj<T>) -> $crate::__context_ext!(@returns () $(, $await)?);

                /// Deletes the children of a `parent` that is being deleted, ahead of the garbage collector. Call it in a
                /// finalizer's cleanup. It succeeds once they are gone, but their own dependents, such as Pods, may remain.
                ///
                /// It leaves [kept](Child::keep) children and those of other field managers, and does nothing if the deletion
                /// has the orphan policy.
                ///
                /// # Errors
                ///
                /// If a request fails, or `parent` is not being deleted. [`Error::TryAgain`] while a finalizer or grace period
                /// holds a child; its removal runs the reconciler again.
                fn delete_children(&self, parent: &Obj<T>) -> $crate::__context_ext!(@returns () $(, $await)?);

                /// Writes this controller's status fields and conditions, with the generation of `parent` as `observedGeneration`.
                /// Returns true if the status changed; an unchanged one is not written.
                ///
                /// `fields` is a struct or a JSON object. Fields that an earlier call wrote and this one omits are removed, as
                /// are null ones. Pass `()` to write only conditions. Conditions of other types stay as they are;
                /// [`Condition::absent`] removes one.
                ///
                /// In a [`Reconciler`](crate::Reconciler), it writes its arguments and what was [reported](Context::report) at once,
                /// and nothing else: omitted and null fields stay, and `Ready` and `observedGeneration` wait for the end.
                ///
                /// # Errors
                ///
                /// If a request fails, the resource has no status subresource, or `fields` contains conditions.
                #[doc(alias = "SetStatusCondition")]
                fn set_status(
                    &self,
                    parent: &Obj<T>,
                    fields: impl Serialize,
                    conditions: impl IntoIterator<Item = Condition>,
                ) -> $crate::__context_ext!(@returns bool $(, $await)?)
                where
                    T: Serialize;
            }

            impl<T: Object> ContextExt<T> for Context<T> {
                fn client(&self) -> Client {
                    __private::context_client(self, |client: &mut Client| &mut client.settings)
                        .unwrap_or_else(Client::offline)
                }

                fn events(&self) -> EventRecorder {
                    __private::context_events(self, |source| self.client().event_recorder(source))
                }

                fn controller(&self) -> Option<crate::RunningController> {
                    crate::RunningController::of(self)
                }

                fn with_client(self, client: Client) -> Self {
                    __private::with_context_client(self, client)
                }

                fn apply_child(&self, parent: &Obj<T>, child: impl IntoChild) -> $crate::__context_ext!(@returns AppliedChild $(, $await)?) {
                    let call = __private::apply_child(self, parent, Child::new(child), sender(self));
                    $crate::__context_ext!(@run call $(, $await)?)
                }

                fn fetch<K: Object>(&self, key: &Key) -> $crate::__context_ext!(@returns Option<K> $(, $await)?) {
                    let call = __private::fetch(self, key, sender(self));
                    $crate::__context_ext!(@run call $(, $await)?)
                }

                fn may_roll_out(&self, parent: &Obj<T>) -> $crate::__context_ext!(@returns bool $(, $await)?)
                where
                    T: Serialize,
                {
                    let call = __private::may_roll_out(self, parent, sender(self));
                    $crate::__context_ext!(@run call $(, $await)?)
                }

                fn prune_children(&self, parent: &Obj<T>) -> $crate::__context_ext!(@returns () $(, $await)?) {
                    let call = __private::prune_children(self, parent, sender(self));
                    $crate::__context_ext!(@run call $(, $await)?)
                }

                fn delete_children(&self, parent: &Obj<T>) -> $crate::__context_ext!(@returns () $(, $await)?) {
                    let call = __private::delete_children(self, parent, sender(self));
                    $crate::__context_ext!(@run call $(, $await)?)
                }

                fn set_status(
                    &self,
                    parent: &Obj<T>,
                    fields: impl Serialize,
                    conditions: impl IntoIterator<Item = Condition>,
                ) -> $crate::__context_ext!(@returns bool $(, $await)?)
                where
                    T: Serialize,
                {
                    let call = __private::set_status(self, parent, fields, Vec::from_iter(conditions), sender(self));
                    $crate::__context_ext!(@run call $(, $await)?)
                }
            }
        }
        pub use context_ext::ContextExt;
        pub(crate) use context_ext::sender;
    };
}
