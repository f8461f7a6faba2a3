//! The `Api<T>` type of every adapter. Its requests are built in `verbs`.

/// Defines an adapter's `Api`.
#[macro_export]
macro_rules! __api_type {
    ($($async:ident $await:ident $Fut:ident)?) => {
        /// Reads and writes the objects of one resource on the server, bypassing all caches.
        ///
        /// Get one from [`Client::api`].
        ///
        /// ```
        #[doc = $crate::doc_use!(@prelude)]
        /// use serde_json::json;
        /// # type ConfigMap = DynamicObject;
        ///
        #[doc = concat!($crate::doc_use!(@async $($await)?), "fn example(client: &Client) -> Result<(), Error> {")]
        ///     let maps: Api<ConfigMap> = client.api();
        ///     let key = Key::new("web", "settings");
        #[doc = concat!("    if maps.get_opt(&key)", $crate::doc_use!(@await $($await)?), "?.is_some() {")]
        ///         let patch = json!({"data": {"colour": "blue"}});
        #[doc = concat!("        maps.merge_patch(&key, &patch)", $crate::doc_use!(@await $($await)?), "?;")]
        ///     }
        ///     let expired = ListOptions::default().labels("example.com/expired".parse()?);
        #[doc = concat!(r#"    maps.delete_collection("web", &expired, DeleteOptions::default())"#, $crate::doc_use!(@await $($await)?))]
        /// }
        /// ```
        ///
        /// A key is a `&Key`, or `&object.key()` for a cached object. Create, update and apply add `apiVersion` and `kind`
        /// if the body lacks them. Writes return the object as the server stored it. A type that is declared with
        /// `projection!` is refused as the body of an apply or a patch.
        ///
        /// A 401 is retried once with refreshed credentials. A 429 or 5xx with `Retry-After` is retried after that delay,
        /// up to 10 times and within the [timeout](Client::timeout). So is a read whose connection is reset or closed.
        ///
        /// A create with `generateName` and a JSON patch could take effect twice, so they are not retried after a 5xx that
        /// leaves their outcome unknown.
        ///
        /// After a retried 5xx, a conflict can be the result of your own first attempt. If a `Retry-After` does not fit in the
        /// timeout, the call fails at once, and [`Error::retry_after`] has the delay.
        ///
        /// # Errors
        ///
        /// Every call fails with [`Error::Api`] if the server rejects it, and with [`Error::Transport`] if there is no
        /// usable response. [`Error::is_not_sent`], [`Error::is_outcome_unknown`] and [`Error::is_response_undecodable`]
        /// tell whether a failed write took effect.
        pub struct Api<T> {
            client: Client,
            verbs: Verbs,
            object: PhantomData<fn() -> T>,
        }

        impl<T: Object> Api<T> {
            /// Returns an `Api` that writes as the field manager `name`, instead of [the client's](Client::with_field_manager).
            #[must_use]
            pub fn field_manager(&self, name: &str) -> Self {
                let mut api = self.clone();
                api.verbs.field_manager = name.into();
                api
            }

            /// Returns an `Api` whose server-side applies take over conflicting fields. Controllers usually want this.
            #[must_use]
            pub fn force(&self) -> Self {
                let mut api = self.clone();
                api.verbs.force = true;
                api
            }

            /// Returns an `Api` whose writes, including deletes and evictions, are validated and admitted but not stored.
            #[must_use]
            pub fn dry_run(&self) -> Self {
                let mut api = self.clone();
                api.verbs.dry_run = true;
                api
            }

            /// Returns an `Api` whose writes treat unknown and duplicate fields as `mode` says.
            #[must_use]
            pub fn field_validation(&self, mode: FieldValidation) -> Self {
                let mut api = self.clone();
                api.verbs.field_validation = Some(mode);
                api
            }

            /// Reads an object.
            ///
            /// # Errors
            ///
            /// [`Error::is_not_found`] if it does not exist.
            pub $($async)? fn get(&self, key: &Key<impl AsRef<str>>) -> Result<T, Error> {
                self.client.execute(self.verbs.get(key.borrowed(), None)?)$(.$await)?
            }

            /// Reads an object, or returns `None` if it does not exist.
            ///
            /// See the example on [`Api`].
            ///
            /// # Errors
            ///
            /// Any other 404, such as for a resource that is not installed, is still an error.
            #[doc(alias = "IgnoreNotFound")]
            pub $($async)? fn get_opt(&self, key: &Key<impl AsRef<str>>) -> Result<Option<T>, Error> {
                match self.get(key)$(.$await)? {
                    Err(error) if error.is_not_found() => Ok(None),
                    result => result.map(Some),
                }
            }

            /// Lists the objects in `namespace`, or in the whole cluster if it is empty, reading all pages.
            ///
            /// The pages form one consistent snapshot. If it expires before the last page, the list starts again, up to
            /// 3 times. The timeout applies to each page.
            ///
            /// # Errors
            ///
            /// As [`list_page`](Self::list_page).
            pub $($async)? fn list(&self, namespace: &str, options: &ListOptions) -> Result<ObjectList<T>, Error> {
                self.read_pages(namespace, Pager::all(options))$(.$await)?
            }

            /// Reads one page of a list. `token` is `None` for the first page, and then [`ObjectList::continue_token`].
            ///
            /// A page that exceeds 64 MiB is requested again with fewer objects.
            ///
            /// # Errors
            ///
            /// If any object does not fit `T`. Status 410 if the token has expired, usually after 5 minutes.
            pub $($async)? fn list_page(
                &self,
                namespace: &str,
                options: &ListOptions,
                token: Option<&str>,
            ) -> Result<ObjectList<T>, Error> {
                self.read_pages(namespace, Pager::one_page(options, token))$(.$await)?
            }

            /// Creates an object in `namespace`, which is empty for a cluster-scoped resource.
            ///
            /// # Errors
            ///
            /// [`Error::is_already_exists`] if the name is taken.
            pub $($async)? fn create(&self, namespace: &str, object: &(impl Serialize + ?Sized)) -> Result<T, Error> {
                self.client.execute(self.verbs.create(namespace, object)?)$(.$await)?
            }

            /// Writes the changes that you have made in `object`, which must carry the `resourceVersion` that you read.
            ///
            /// The client first reads the stored object, which needs the RBAC verb `get`. The request differs from it only where
            /// `object` differs from what its type reads of it. So a field that the type lacks stays, and a default that it
            /// fills in is not written. The [timeout](Client::timeout) applies to each request.
            ///
            /// Plain JSON is sent as written, without a read. So is a `DynamicObject`, and a type of `k8s-openapi` if the read is
            /// forbidden, unless a cache with a transform or saved state has that version of the object.
            ///
            /// Without a version, `object` replaces whatever is stored, if the kind allows that. The client tries up to five
            /// times if another write comes between its read and its own.
            ///
            /// # Errors
            ///
            /// [`Error::is_conflict`] if the object has changed since that version. [`Error::is_not_sent`] if the update
            /// could erase a field:
            ///
            /// - It edits or moves a list item that has a field which the type lacks, and no merge key such as `name`.
            /// - `object` lacks or changes a value just as a cache with a transform or saved state does.
            /// - `object` has no version, and is of your own type, which lacks a stored field.
            /// - The stored object does not fit the type.
            /// - `object` is [metadata-only](Object::is_metadata_only).
            /// - `T` is declared with `projection!`, and `object` is not of your own type.
            #[doc(alias = "replace")]
            pub $($async)? fn update(
                &self,
                key: &Key<impl AsRef<str>>,
                object: &(impl UpdateBody + ?Sized),
            ) -> Result<T, Error> {
                self.replace(self.verbs.update(key.borrowed(), None, object)?, BodyType::of::<T, _>(object))$(.$await)?
            }

            /// Replaces the status of an object. Like [`update`](Self::update), it writes only your changes.
            ///
            /// # Errors
            ///
            /// As [`update`](Self::update). If a CustomResourceDefinition lacks `subresources.status`, the server responds
            /// as if the object did not exist, so [`Error::is_not_found`] is true.
            #[doc(alias = "replace_status")]
            pub $($async)? fn update_status(
                &self,
                key: &Key<impl AsRef<str>>,
                object: &(impl UpdateBody + ?Sized),
            ) -> Result<T, Error> {
                let operation = self.verbs.update(key.borrowed(), Some("status"), object)?;
                self.replace(operation, BodyType::of::<T, _>(object))$(.$await)?
            }

            /// Creates or updates an object with server-side apply.
            ///
            /// `object` holds all fields that this field manager wants to own. A field that it applied earlier and now omits
            /// is removed, unless another manager owns it too. A missing `metadata.name` is taken from `key`.
            ///
            /// # Errors
            ///
            /// [`Error::is_conflict`] if it would change a field of another manager, unless [`force`](Self::force) is set.
            /// [`Error::is_not_sent`] if no [field manager](Client::with_field_manager) is set.
            pub $($async)? fn apply(
                &self,
                key: &Key<impl AsRef<str>>,
                object: &(impl Serialize + ?Sized),
            ) -> Result<T, Error> {
                self.client.execute(self.verbs.patch(key.borrowed(), None, PatchType::Apply, object)?)$(.$await)?
            }

            /// Updates the status with server-side apply. `object` has the form `{"status": {...}}`.
            ///
            /// # Errors
            ///
            /// As [`apply`](Self::apply) and [`update_status`](Self::update_status).
            pub $($async)? fn apply_status(
                &self,
                key: &Key<impl AsRef<str>>,
                object: &(impl Serialize + ?Sized),
            ) -> Result<T, Error> {
                let operation = self.verbs.patch(key.borrowed(), Some("status"), PatchType::Apply, object)?;
                self.client.execute(operation)$(.$await)?
            }

            /// Applies a JSON merge patch (RFC 7386). Fields that it omits are unchanged.
            ///
            /// A list is replaced as a whole. When patching a shared list such as `finalizers`, include the
            /// `metadata.resourceVersion` that the new list is based on.
            ///
            /// See the example on [`Api`].
            ///
            /// # Errors
            ///
            /// [`Error::is_conflict`] if the patch has a version and the object has changed since.
            pub $($async)? fn merge_patch(
                &self,
                key: &Key<impl AsRef<str>>,
                patch: &(impl Serialize + ?Sized),
            ) -> Result<T, Error> {
                self.client.execute(self.verbs.patch(key.borrowed(), None, PatchType::Merge, patch)?)$(.$await)?
            }

            /// Applies a JSON merge patch to the status. `patch` has the form `{"status": {...}}`.
            ///
            /// # Errors
            ///
            /// As [`merge_patch`](Self::merge_patch) and [`update_status`](Self::update_status).
            #[doc(alias = "patch_status")]
            pub $($async)? fn merge_patch_status(
                &self,
                key: &Key<impl AsRef<str>>,
                patch: &(impl Serialize + ?Sized),
            ) -> Result<T, Error> {
                let operation = self.verbs.patch(key.borrowed(), Some("status"), PatchType::Merge, patch)?;
                self.client.execute(operation)$(.$await)?
            }

            /// Applies a JSON patch (RFC 6902), which is a list of operations.
            ///
            /// # Errors
            ///
            /// Status 422 if an operation fails, including a `test`. The object is then unchanged.
            pub $($async)? fn json_patch(
                &self,
                key: &Key<impl AsRef<str>>,
                patch: &(impl Serialize + ?Sized),
            ) -> Result<T, Error> {
                self.client.execute(self.verbs.patch(key.borrowed(), None, PatchType::Json, patch)?)$(.$await)?
            }

            /// Applies a strategic merge patch, which merges lists such as `containers` by key.
            ///
            /// # Errors
            ///
            /// Status 415 for a custom resource.
            pub $($async)? fn strategic_merge_patch(
                &self,
                key: &Key<impl AsRef<str>>,
                patch: &(impl Serialize + ?Sized),
            ) -> Result<T, Error> {
                let operation = self.verbs.patch(key.borrowed(), None, PatchType::StrategicMerge, patch)?;
                self.client.execute(operation)$(.$await)?
            }

            /// Deletes an object. With finalizers or a grace period it still exists on return: see [`Deletion`].
            ///
            /// Its dependents, such as the Pods of a Job, are garbage collected later. Pass
            /// [`PropagationPolicy::Foreground`] to delete them first, or [`PropagationPolicy::Orphan`] to keep them.
            ///
            /// # Errors
            ///
            /// [`Error::is_conflict`] if a precondition fails. [`Error::is_not_sent`] if a precondition is empty or the
            /// grace period is not a whole number of seconds.
            pub $($async)? fn delete(
                &self,
                key: &Key<impl AsRef<str>>,
                options: impl Into<DeleteOptions>,
            ) -> Result<Deletion<T>, Error> {
                self.client.execute(self.verbs.delete(key.borrowed(), &options.into())?)$(.$await)?
            }

            /// Deletes all objects in `namespace` that `select` matches, whatever its page size.
            ///
            /// It needs the RBAC verb `deletecollection`. It is not atomic: after an error, some objects may be deleted.
            ///
            /// See the example on [`Api`].
            ///
            /// # Errors
            ///
            /// [`Error::is_not_sent`] if the resource is namespaced and `namespace` is empty.
            #[doc(alias = "DeleteAllOf")]
            pub $($async)? fn delete_collection(
                &self,
                namespace: &str,
                select: &ListOptions,
                options: impl Into<DeleteOptions>,
            ) -> Result<(), Error> {
                self.client.execute(self.verbs.delete_collection(namespace, select, &options.into())?)$(.$await)?
            }

            /// Reads the `scale` subresource.
            pub $($async)? fn get_scale(&self, key: &Key<impl AsRef<str>>) -> Result<Scale, Error> {
                self.client.execute(self.verbs.get_scale(key.borrowed())?)$(.$await)?
            }

            /// Sets the desired number of replicas by patching the `scale` subresource.
            #[doc(alias = "patch_scale")]
            pub $($async)? fn scale(&self, key: &Key<impl AsRef<str>>, replicas: i32) -> Result<Scale, Error> {
                self.client.execute(self.verbs.scale(key.borrowed(), replicas)?)$(.$await)?
            }

            /// Assigns a Pod to a Node, as a scheduler does. It needs `create` on `pods/binding`.
            ///
            /// The request applies only to this version of the Pod. So if its response is lost, it can take effect only as
            /// long as the Pod has that version.
            ///
            /// # Errors
            ///
            /// [`Error::is_conflict`] if the Pod has changed, has a Node or a scheduling gate, or is being deleted.
            pub $($async)? fn bind(&self, pod: &Obj<T>, node: &str) -> Result<(), Error> {
                let operation = self.verbs.bind(pod.key(), pod.uid(), pod.version(), node)?;
                self.client.execute(operation)$(.$await)?
            }

            /// Evicts a Pod: deletes it unless that would violate a PodDisruptionBudget.
            ///
            /// # Errors
            ///
            /// [`Error::is_disruption_budget`] if a budget forbids it at present. That is not retried.
            pub $($async)? fn evict(
                &self,
                key: &Key<impl AsRef<str>>,
                options: impl Into<DeleteOptions>,
            ) -> Result<(), Error> {
                self.client.execute(self.verbs.evict(key.borrowed(), &options.into())?)$(.$await)?
            }

            /// Reads a subresource by name. For one that is not JSON, such as `log`, use [`Operation::raw`].
            pub $($async)? fn get_subresource<R: DeserializeOwned>(
                &self,
                key: &Key<impl AsRef<str>>,
                subresource: &str,
            ) -> Result<R, Error> {
                self.client.execute(self.verbs.get::<T>(key.borrowed(), Some(subresource))?.json())$(.$await)?
            }

            /// Posts `body` to a subresource, such as the `token` of a ServiceAccount.
            pub $($async)? fn create_subresource<R: DeserializeOwned>(
                &self,
                key: &Key<impl AsRef<str>>,
                subresource: &str,
                body: &(impl Serialize + ?Sized),
            ) -> Result<R, Error> {
                let operation = self.verbs.create_subresource::<T>(key.borrowed(), subresource, body)?.json();
                self.client.execute(operation)$(.$await)?
            }

            /// Replaces a subresource, such as the `approval` of a CertificateSigningRequest.
            ///
            /// Like [`update`](Self::update), it writes only your changes.
            #[doc(alias = "replace_subresource")]
            pub $($async)? fn update_subresource<R: DeserializeOwned>(
                &self,
                key: &Key<impl AsRef<str>>,
                subresource: &str,
                body: &(impl UpdateBody + ?Sized),
            ) -> Result<R, Error> {
                let operation = self.verbs.update::<T>(key.borrowed(), Some(subresource), body)?.json();
                self.replace(operation, BodyType::of::<T, _>(body))$(.$await)?
            }

            /// Patches a subresource, such as `status` or `resize`, in any patch format.
            pub $($async)? fn patch_subresource<R: DeserializeOwned>(
                &self,
                key: &Key<impl AsRef<str>>,
                subresource: &str,
                kind: PatchType,
                patch: &(impl Serialize + ?Sized),
            ) -> Result<R, Error> {
                let operation = self.verbs.patch::<T>(key.borrowed(), Some(subresource), kind, patch)?.json();
                self.client.execute(operation)$(.$await)?
            }

            /// Calls `attempt` until it does not fail with a conflict, at most 5 times, with 10 to 160 ms in between.
            ///
            /// `attempt` must read the object from the server each time. "Already exists" is not retried.
            ///
            /// # Errors
            ///
            /// The last error of `attempt`.
            #[doc(alias = "RetryOnConflict")]
            pub $($async)? fn retry_on_conflict<R $(, $Fut: Future<Output = Result<R, Error>>)?>(
                &self,
                mut attempt: impl FnMut() -> $crate::client_api!(@returns Result<R, Error> $(, $Fut)?),
            ) -> Result<R, Error> {
                let mut attempts = 0;
                loop {
                    attempts += 1;
                    let delay = match attempt()$(.$await)? {
                        Ok(value) => return Ok(value),
                        Err(error) => conflict_delay(&error, attempts).ok_or(error)?,
                    };
                    Client::sleep(delay)$(.$await)?;
                }
            }

            /// Manages the finalizer `name`, such as `example.com/cleanup`. Call it at the start of a reconcile.
            ///
            /// This is for `Controller::start`, which reconciles by key. A [`Reconciler`](crate::Reconciler) has [`finalizer`](crate::Reconciler::finalizer).
            ///
            /// - If the object is not being deleted, adds the finalizer unless it is present, and returns the object
            ///   with the finalizer. Continue the reconcile with that object.
            /// - If it is being deleted and still has the finalizer on the server, calls `cleanup`, removes the finalizer
            ///   if that succeeds, and returns `None`. `cleanup` may write to the object. It runs again after a failure
            ///   or a crash, so it must be idempotent.
            /// - If it is being deleted without the finalizer, or turns out to be gone, returns `None`.
            /// - If a restore of etcd has undone the deletion that `object` shows, keeps the finalizer and returns `None`.
            ///
            /// # Errors
            ///
            /// The error of `cleanup`, or of a request. Adding fails if `object` is out of date.
            pub $($async)? fn reconcile_finalizer<$($Fut: Future<Output = Result<(), ReconcileError>>)?>(
                &self,
                object: &Obj<T>,
                name: &str,
                cleanup: impl FnOnce() -> $crate::client_api!(@returns Result<(), ReconcileError> $(, $Fut)?),
            ) -> Result<Option<Obj<T>>, ReconcileError> {
                if !object.metadata().is_terminating() {
                    return match self.add_finalizer(object, name)$(.$await)? {
                        Err(error) if error.is_not_found() => Ok(None),
                        result => Ok(Some(result?)),
                    };
                }
                // The cleanup's own writes trigger another reconcile, whose cache may still show the finalizer.
                let mut edit = FinalizerEdit::check(&self.verbs, object, name);
                self.edit_finalizer(&mut edit)$(.$await)??;
                if edit.is_present() {
                    cleanup()$(.$await)??;
                    self.edit_finalizer(&mut edit.then_remove())$(.$await)??;
                }
                Ok(None)
            }

            /// Adds a finalizer with a patch, unless `object` has it. Returns the object with the finalizer.
            ///
            /// Other finalizers stay, even if a transform has dropped them from `object`.
            ///
            /// # Errors
            ///
            /// [`Error::is_conflict`] if `object` is out of date.
            #[doc(alias = "AddFinalizer")]
            pub $($async)? fn add_finalizer(&self, object: &Obj<T>, name: &str) -> Result<Obj<T>, Error> {
                let mut edit = FinalizerEdit::add(&self.verbs, object, name);
                self.edit_finalizer(&mut edit)$(.$await)??;
                Ok(edit.into_object())
            }

            /// Removes a finalizer with a patch, if `object` has it. `object` may be out of date.
            ///
            /// Succeeds if the object is already gone, and leaves a newer object of the same name unchanged. If `object`
            /// is being deleted and shows no finalizers, as after a transform, they are read from the server.
            #[doc(alias = "RemoveFinalizer")]
            pub $($async)? fn remove_finalizer(&self, object: &Obj<T>, name: &str) -> Result<(), Error> {
                self.edit_finalizer(&mut FinalizerEdit::remove(&self.verbs, object, name))$(.$await)?
            }

            $($async)? fn replace<R>(&self, update: Operation<R>, body_type: BodyType) -> Result<R, Error> {
                let mut guarded = GuardedUpdate::new(update.request(), body_type, &self.client.settings)?;
                while let Some(read) = guarded.read()? {
                    let stored = self.client.execute(read)$(.$await)?;
                    let delay = match self.client.execute(guarded.write(&update, stored)?)$(.$await)? {
                        Ok(written) => return Ok(written),
                        Err(error) => guarded.retry_delay(&error).ok_or(error)?,
                    };
                    Client::sleep(delay)$(.$await)?;
                }
                self.client.execute(update)$(.$await)?
            }

            $($async)? fn edit_finalizer(&self, edit: &mut FinalizerEdit<'_, T>) -> Result<(), Error> {
                while let Some(operation) = edit.operation()? {
                    edit.record(self.client.execute(operation)$(.$await)?)?;
                }
                Ok(())
            }

            $($async)? fn read_pages(&self, namespace: &str, mut pager: Pager<T>) -> Result<ObjectList<T>, Error> {
                loop {
                    let operation = pager.operation(&self.verbs, namespace)?;
                    if let Some(list) = pager.record(self.client.execute(operation)$(.$await)?)? {
                        return Ok(list);
                    }
                }
            }
        }

        impl<T> Clone for Api<T> {
            fn clone(&self) -> Self {
                Api { client: self.client.clone(), verbs: self.verbs.clone(), object: PhantomData }
            }
        }

        impl<T> fmt::Debug for Api<T> {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                write!(f, "API of {}", self.verbs.resource)
            }
        }
    };
}
