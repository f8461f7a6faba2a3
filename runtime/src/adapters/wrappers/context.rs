//! The adapters' `ContextExt`.

/// Defines `ContextExt` beside the adapter's `Client`. An async adapter passes `await`.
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
            use $crate::client::api::adapter::imports::Serialize;
            use $crate::adapters::exports::{AppliedChild, Child, Context, Error, Key, Obj, Object};
            use $crate::adapters::exports::objects::IntoChild;
            use $crate::adapters::exports::requests::Operation;

            struct Sender(Client);

            impl __private::SendRequest for Sender {
                fn send_request(&self, operation: Operation<Vec<u8>>) -> __private::Pending<'_, Vec<u8>> {
                    Box::pin(async { self.0.execute(operation)$(.$await)? })
                }

                fn spawn(&self, job: __private::Pending<'static, ()>) {
                    $crate::__context_ext!(@spawn job $(, $await)?);
                }
            }

            pub(crate) fn sender<T: Object>(cx: &Context<T>) -> $crate::base::sync::Arc<dyn __private::SendRequest> {
                $crate::base::sync::Arc::new(Sender(cx.client()))
            }

            pub trait Sealed {}
            impl<T> Sealed for Context<T> {}

            /// The methods of [`Context`] that use this runtime's [`Client`]. The prelude includes it.
            ///
            /// ```
            #[doc = $crate::doc_use!(@prelude)]
            /// use serde_json::json;
            /// # type Site = DynamicObject;
            /// # type Secret = DynamicObject;
            ///
            /// /// Its controller declares `fetches::<Secret>()` and `manages_kind::<ConfigMap>()`.
            #[doc = concat!($crate::doc_use!(@async $($await)?), "fn reconcile(site: Obj<Site>, cx: Context<Site>) -> Result<End, ReconcileError> {")]
            ///     let key = Key::new(site.key().namespace(), "tls");
            #[doc = concat!("    if cx.fetch::<Secret>(&key)", $crate::doc_use!(@await $($await)?), "?.is_none() {")]
            ///         // The reconciler runs again when the Secret appears.
            ///         return Ok(End::waiting("NoCertificate", "the Secret tls does not exist"));
            ///     }
            ///     let metadata = json!({"name": site.key().name()});
            ///     let settings = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": {"tls": "on"}});
            #[doc = concat!("    if cx.apply_child(&site, settings)", $crate::doc_use!(@await $($await)?), "?.was_changed() {")]
            ///         cx.events().normal(&site, "Configured", "Apply", "the settings have changed");
            ///     }
            ///     Ok(End::complete())
            /// }
            /// ```
            ///
            /// [`Context::report`] writes the status. The calls about children, the rollout and the status need a
            /// [`Reconciler`](crate::Reconciler), and fail in a controller that reconciles by key.
            pub trait ContextExt<T>: Sealed {
                /// Makes a child of `parent` exist as given, with an owner reference. It sends nothing if the child is up to date.
                ///
                /// `parent` is the object that is being reconciled. Declare the child's kind with
                /// [`Controller::manages_kind`](crate::Controller::manages_kind). Fields that an earlier reconcile set and this one omits are
                /// removed, except `spec.replicas`. [`Child`] has the options.
                ///
                /// If another client's edit makes the apply invalid, the conflicting fields are removed. If that client keeps
                /// changing the child back, repairs are delayed by up to 30 s, and the result is meanwhile the child as it is.
                ///
                /// Each deletion, recreation, adoption and repair is logged at `info` with its reason. A key that changes one child
                /// five times in a row is logged and flagged on the status page.
                ///
                /// ```
                #[doc = $crate::doc_use!(@prelude)]
                /// use serde_json::json;
                /// # type Site = DynamicObject;
                ///
                #[doc = concat!($crate::doc_use!(@async $($await)?), "fn reconcile(site: Obj<Site>, cx: Context<Site>) -> Result<End, ReconcileError> {")]
                ///     let metadata = json!({"name": site.key().name()});
                ///     let spec = json!({"selector": {"example.com/site": site.key().name()}, "ports": [{"port": 80}]});
                ///     let service = json!({"apiVersion": "v1", "kind": "Service", "metadata": metadata, "spec": spec});
                #[doc = concat!("    cx.apply_child(&site, service)", $crate::doc_use!(@await $($await)?), "?; // a typed object works too: `&service`")]
                ///     Ok(End::complete()) // prunes the children that were not applied
                /// }
                /// ```
                ///
                /// # When a request is sent
                ///
                /// `apply_child` decides from the cache whether a child is up to date, and then sends nothing. That also holds
                /// after a restart, and after a change of the child's status. It does not compare values, because the server
                /// normalises them, for example `0.5` CPUs to `500m`. It asks four questions instead:
                ///
                /// | Question | How it is answered |
                /// |---|---|
                /// | Do you still want the same? | The child's annotation has the hash of the object that was last applied. |
                /// | Has someone changed one of your fields? | The server then gives that field to them in `managedFields`. |
                /// | Has someone reordered one of your lists, such as `env`? | That changes no ownership, so the order of the items is compared. |
                /// | For a Secret, are the values the same? | They are compared directly, because a hash in an annotation would let readers test guesses. |
                ///
                /// An apply that removes a field is preceded by a read. So are others if the child's
                /// [informer](crate::Controller::manages) caches too little.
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
                /// An object that is not read costs a few hundred bytes. One that is read is requested again after it has changed
                /// or the informer has listed again, and keys that run at that moment each send a request. The result is never
                /// older than an earlier one for that key.
                ///
                /// See the example on [`ContextExt`].
                ///
                /// # Errors
                ///
                /// If the kind was not declared, the key's namespace is missing or not watched, the request fails, or the object does not fit `K`.
                fn fetch<K: Object>(&self, key: &Key) -> $crate::__context_ext!(@returns Option<K> $(, $await)?);

                /// Returns the factory's client, bound to this reconcile and with the controller's field manager.
                ///
                /// On any thread or task, and also after the reconcile has returned, its writes count for
                /// [`read_own_writes`](crate::Controller::read_own_writes) and fail once the controller is aborted or has
                /// lost its Lease.
                ///
                /// [`Api`](crate::Api) has an example of its calls.
                fn client(&self) -> Client;

                /// Returns the controller's recorder of Kubernetes Events. It reports under the name of the field manager, or of
                /// [`Controller::event_source`](crate::Controller::event_source).
                ///
                /// See the example on [`ContextExt`].
                fn events(&self) -> EventRecorder;

                /// Deletes the children of a `parent` that is being deleted, ahead of the garbage collector. Call it in a
                /// finalizer's cleanup. It succeeds once they are gone, but their own dependents, such as Pods, may remain.
                ///
                /// It leaves [kept](Child::keep) children and those of other field managers, and does nothing if the deletion
                /// has the orphan policy.
                ///
                /// The [tutorial](crate::manual::tutorial#5-a-finalizer) has an example.
                ///
                /// # Errors
                ///
                /// If a request fails, or `parent` is not being deleted. [`Error::TryAgain`] while a finalizer or grace period
                /// holds a child; its removal runs the reconciler again. It is also returned, before any delete, if a restore of
                /// etcd has undone the parent's deletion.
                fn delete_children(&self, parent: &Obj<T>) -> $crate::__context_ext!(@returns () $(, $await)?);

                /// Returns true if this reconcile may disrupt `parent`. Otherwise, return early; the key runs again when its turn
                /// comes. A [`Reconciler`](crate::Reconciler) needs it only for other work than its children, such as restarting a member.
                ///
                /// It is true for a parent that is new, or has completed the revision of
                /// [`Controller::rollout`](crate::Controller::rollout). Any other takes one of a limited number of slots, until all of
                /// its children are ready.
                ///
                /// # Errors
                ///
                /// If a request fails, the controller has no valid rollout, or the parent's type or CRD drops a part of the
                /// condition `RolledOut`.
                fn may_roll_out(&self, parent: &Obj<T>) -> $crate::__context_ext!(@returns bool $(, $await)?)
                where
                    T: Serialize;

                /// Returns the controller of this reconcile, for example to add a source. It is `None` for a context from
                /// [`Context::new`], and may be after the controller has ended.
                fn controller(&self) -> Option<crate::RunningController>;

                /// Sets the client. Without one, every request of a context from [`Context::new`] fails.
                #[must_use]
                fn with_client(self, client: Client) -> Self;

                /// Writes what was [reported](Context::report) so far, without waiting for the end of the reconcile. Returns
                /// true if the status has changed.
                ///
                /// Call it before a step that must not be repeated after a crash, or after one whose result must not be
                /// lost. `Ready` and `observedGeneration` wait for the end.
                ///
                /// It returns false without writing while the repair of a field that
                /// [another controller also states](Context::report#two-writers-of-one-field) is delayed.
                ///
                /// ```
                #[doc = $crate::doc_use!(@prelude)]
                /// # type Database = DynamicObject;
                /// # fn migrate() {}
                ///
                /// #[derive(Default, serde::Deserialize, serde::Serialize)]
                /// struct Fields {
                ///     migrating: bool,
                /// }
                ///
                #[doc = concat!($crate::doc_use!(@async $($await)?), "fn reconcile(db: Obj<Database>, cx: Context<Database>) -> Result<End, ReconcileError> {")]
                ///     cx.report(&db, |status: &mut Fields| status.migrating = true)?;
                #[doc = concat!("    cx.save_status(&db)", $crate::doc_use!(@await $($await)?), "?; // users see it, also if the process crashes")]
                ///     migrate();
                ///     cx.report(&db, |status: &mut Fields| status.migrating = false)?;
                ///     Ok(End::complete())
                /// }
                /// ```
                ///
                /// # Errors
                ///
                /// If a request fails, the resource has no status subresource, or the controller was not started with
                /// [`Controller::reconcile`](crate::Controller::reconcile).
                #[doc(alias = "set_status")]
                fn save_status(&self, parent: &Obj<T>) -> $crate::__context_ext!(@returns bool $(, $await)?)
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

                fn delete_children(&self, parent: &Obj<T>) -> $crate::__context_ext!(@returns () $(, $await)?) {
                    let call = __private::delete_children(self, parent, sender(self));
                    $crate::__context_ext!(@run call $(, $await)?)
                }

                fn save_status(&self, parent: &Obj<T>) -> $crate::__context_ext!(@returns bool $(, $await)?)
                where
                    T: Serialize,
                {
                    let call = __private::save_status(self, parent, sender(self));
                    $crate::__context_ext!(@run call $(, $await)?)
                }
            }
        }
        pub use context_ext::ContextExt;
        pub(crate) use context_ext::sender;
    };
}
