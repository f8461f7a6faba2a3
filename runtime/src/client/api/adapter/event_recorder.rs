//! The `EventRecorder` type of every adapter.

/// Defines an adapter's `EventRecorder`.
#[macro_export]
macro_rules! __event_recorder_type {
    ($($async:ident $await:ident $Fut:ident)?) => {
        /// Writes Kubernetes Events (`events.k8s.io/v1`) in the background. Recording never blocks and never fails.
        ///
        /// In a reconciler, get it from `cx.events()`, as in the example on [`ContextExt`](crate::ContextExt).
        ///
        /// Create one with [`Client::event_recorder`] and clone it. It needs the verbs `create` and `patch` on
        /// `events.events.k8s.io`. Events about cluster-scoped objects go to the namespace `default`.
        ///
        /// Identical events less than 6 minutes apart become one Event with a series, whose count is updated at most
        /// every 10 s. An event is dropped if 4,096 others are waiting, if the server rejects it, or after 12 failed tries.
        /// One object gets 25 distinct Events of each type, and then one every 5 minutes; more are dropped.
        ///
        /// Events are written whether or not this replica is the leader. A [plan](crate::Manager::plan) discards them.
        ///
        /// On tokio, an event that is recorded outside the runtime waits for the next event or `flush` inside it.
        #[derive(Clone)]
        #[doc(alias = "Recorder")]
        pub struct EventRecorder {
            client: Client,
            queue: Arc<EventQueue>,
        }

        impl EventRecorder {
            /// Records an event of type `Normal` about `object`.
            ///
            /// `reason` (such as `ScaledUp`) and `action` (such as `Scale`) are required CamelCase words, truncated to
            /// 128 bytes. `note` is for people, and is truncated to 1,024 bytes.
            #[doc(alias = "Eventf", alias = "publish")]
            pub fn normal(&self, object: &impl AsObject, reason: &str, action: &str, note: impl fmt::Display) {
                self.record(Event::new(object.as_object(), "Normal", reason, action, &note.to_string()));
            }

            /// Records an event of type `Warning` about `object`. See [`normal`](Self::normal) for the arguments.
            pub fn warning(&self, object: &impl AsObject, reason: &str, action: &str, note: impl fmt::Display) {
                self.record(Event::new(object.as_object(), "Warning", reason, action, &note.to_string()));
            }

            /// Waits until all events are written or dropped. Returns false on timeout.
            ///
            /// Call it before the program exits. `Manager::run` does so for the recorders of its client.
            pub $($async)? fn flush(&self, timeout: Duration) -> bool {
                let deadline = deadline(Client::now(), timeout);
                while !self.queue.flush() {
                    self.start_job();
                    if Client::now() >= deadline {
                        return false;
                    }
                    Client::sleep(Duration::from_millis(10))$(.$await)?;
                }
                true
            }

            /// The number of events dropped so far. The cause is logged through `tracing`.
            pub fn dropped(&self) -> u64 {
                self.queue.dropped()
            }

            fn new(client: &Client, queue: Arc<EventQueue>) -> Self {
                let mut client = client.clone();
                // An Event reports what has already happened, so it is still right after the Lease is gone.
                $crate::__private::remove_fences(&mut client.settings);
                EventRecorder { client, queue }
            }

            fn record(&self, event: Event) {
                if self.client.settings.is_planning() {
                    return;
                }
                self.queue.record(event, Client::now());
                self.start_job();
            }

            fn start_job(&self) {
                if let Some(job) = self.queue.job() {
                    let client = self.client.clone();
                    Client::spawn(move || Self::write_events(client, job));
                }
            }

            $($async)? fn write_events(client: Client, mut job: EventJob) {
                while let Some(step) = job.step(Client::now()) {
                    match step {
                        EventStep::Sleep(delay) => Client::sleep(delay)$(.$await)?,
                        EventStep::Write(operation) => {
                            let result = client.execute(*operation)$(.$await)?;
                            job.finish(result.err(), Client::now());
                        }
                    }
                }
            }
        }

        impl fmt::Debug for EventRecorder {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.debug_struct("EventRecorder").field("client", &self.client).finish_non_exhaustive()
            }
        }
    };
}
