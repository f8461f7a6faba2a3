//! The methods that the `Client` of every adapter has. New verbs go to `Api`, not here.

/// Adds the methods that all adapters share to `Client`.
#[macro_export]
macro_rules! __client_methods {
    ($($async:ident $await:ident $Fut:ident)?) => {
        impl Client {
            /// Creates a client for the cluster that kubectl would use, or that this Pod runs in.
            ///
            /// See the example on [`Factory`](crate::Factory).
            ///
            /// # Errors
            ///
            /// As [`Config::load_default`] and [`connect`](Self::connect).
            #[doc(alias = "try_default")]
            pub fn connect_default() -> Result<Self, Error> {
                Client::connect(Config::load_default()?)
            }

            /// The API for the objects of type `T`.
            ///
            /// See the example on [`Api`].
            pub fn api<T: Object>(&self) -> Api<T> {
                const { assert!(!T::DYNAMIC, "this type has no fixed resource: use Client::api_of(resource)") };
                self.api_of(T::resource())
            }

            /// The API for `resource`, for a type such as `DynamicObject` that has no fixed resource.
            pub fn api_of<T: Object>(&self, resource: Resource) -> Api<T> {
                $crate::client::api::adapter::__private::remember_projection(T::PROJECTION);
                let verbs = Verbs::new(resource, &self.settings.field_manager);
                Api { client: self.clone(), verbs, object: PhantomData }
            }

            /// A client without a server: see [`Config::offline`].
            pub(crate) fn offline() -> Self {
                Client::connect(Config::offline()).expect("an offline configuration has nothing that can be invalid")
            }

            /// Sets the timeout of each call, from name resolution to the last byte, including retries and waits for the
            /// rate limit. The default is [`DEFAULT_TIMEOUT`].
            #[must_use]
            pub fn timeout(mut self, timeout: Duration) -> Self {
                self.settings.timeout = timeout;
                self
            }

            /// Returns a client that writes as the field manager `name` (at most 128 printable characters).
            ///
            /// Server-side apply requires one. Other writes default to the start of the
            /// [user agent](Config::with_user_agent).
            #[must_use]
            #[doc(alias = "FieldOwner")]
            pub fn with_field_manager(&self, name: &str) -> Self {
                let mut client = self.clone();
                client.settings.field_manager = name.into();
                client
            }

            /// Returns a client that sends at most `qps` requests per second after a burst of `burst` (0 counts as 1).
            ///
            /// Its clones share the limit, which replaces any earlier one. Informers are not limited. By default there
            /// is no limit.
            ///
            /// # Panics
            ///
            /// If `qps` is not greater than zero.
            #[must_use]
            #[doc(alias = "QPS")]
            pub fn with_rate_limit(&self, qps: f64, burst: u32) -> Self {
                let mut client = self.clone();
                client.settings.rate_limit = Some(Arc::new(RateLimit::new(qps, burst)));
                client
            }

            /// Returns a client without a rate limit, for requests that must not wait behind others.
            #[must_use]
            pub fn without_rate_limit(&self) -> Self {
                let mut client = self.clone();
                client.settings.rate_limit = None;
                client
            }

            /// Returns a client that obeys no `Retry-After`, and does not repeat an interrupted read. A call then returns its
            /// first error. It still tries new credentials after a 401.
            #[must_use]
            #[doc(alias = "MaxRetries")]
            pub fn without_retries(&self) -> Self {
                let mut client = self.clone();
                client.settings.retries = false;
                client
            }

            /// Returns a client whose writes fail as [not sent](Error::is_not_sent) while `fence`, or any earlier fence,
            /// returns false. Fences are checked for each retry, last when the connection is ready.
            #[must_use]
            #[doc(hidden)]
            pub fn with_write_fence(&self, fence: WriteFence) -> Self {
                let mut client = self.clone();
                client.settings.fences.push(fence);
                client
            }

            /// Returns a client that reports each finished request to `hook`, after any earlier hooks.
            #[must_use]
            #[doc(hidden)]
            pub fn with_request_hook(&self, hook: RequestHook) -> Self {
                let mut client = self.clone();
                client.settings.hooks.push(hook);
                client
            }

            /// Creates an event recorder that reports as `controller`, a name such as `example.com/operator`.
            ///
            /// Create it once and clone it: repeated events are only combined within one recorder.
            #[doc(alias = "GetEventRecorderFor")]
            pub fn event_recorder(&self, controller: &str) -> EventRecorder {
                let queue = EventQueue::new(controller, &self.settings.field_manager);
                self.settings.event_queues.register(&queue);
                EventRecorder::new(self, queue)
            }

            #[allow(dead_code)] // in an adapter without a manager
            pub(crate) fn plan_switch(&self) -> &$crate::__private::PlanSwitch {
                &self.settings.plan
            }

            /// Flushes the recorders of this client and its clones. What is left after `timeout` counts as dropped.
            #[allow(dead_code)] // in an adapter without a manager
            pub(crate) $($async)? fn finish_events(&self, timeout: Duration) {
                let deadline = deadline(Client::now(), timeout);
                for queue in self.settings.event_queues.flush() {
                    let left = deadline.saturating_duration_since(Client::now());
                    if !EventRecorder::new(self, queue).flush(left)$(.$await)? {
                        return self.settings.event_queues.abandon();
                    }
                }
            }

            /// Sends an operation, such as a [raw request](Operation::raw), and decodes its response.
            ///
            /// # Errors
            ///
            /// See [`Api`], which also describes the retries.
            pub $($async)? fn execute<R>(&self, operation: Operation<R>) -> Result<R, Error> {
                let mut execution = Execution::new(operation, &self.settings, Client::now());
                loop {
                    match execution.step(Client::now())? {
                        Step::Sleep(delay) => Client::sleep(delay)$(.$await)?,
                        Step::Send(attempt) => {
                            let response = self.send(attempt)$(.$await)?;
                            if let Some(result) = execution.finish(response, Client::now())? {
                                return Ok(result);
                            }
                        }
                    }
                }
            }

            /// Asks the server which resources it has. Nothing is cached: keep the result to resolve several names.
            ///
            /// This takes two requests, plus one for each API version on a server without aggregated discovery.
            ///
            /// # Errors
            ///
            /// If the list of API groups cannot be read. A single broken group is only listed in [`Discovery::failures`].
            #[doc(alias = "ServerGroupsAndResources")]
            pub $($async)? fn discover(&self) -> Result<Discovery, Error> {
                let mut requests = DiscoveryRequests::default();
                while let Some(operation) = requests.operation() {
                    requests.record(self.execute(operation)$(.$await)?)?;
                }
                Ok(requests.finish())
            }
        }

        impl fmt::Debug for Client {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                match self.config().is_offline() {
                    true => f.write_str("client of no server"),
                    false => write!(f, "client of {}", self.config().server),
                }
            }
        }
    };
}
