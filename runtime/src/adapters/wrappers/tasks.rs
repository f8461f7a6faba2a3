//! The adapters' `Manager::add_task`, health checks and `TaskContext`.

/// Adds tasks and health checks to the `Manager` of the enclosing module.
#[macro_export]
macro_rules! __manager_tasks {
    (async) => {
        $crate::__manager_tasks! {
            @define async await;
            /// The task is spawned on the runtime and must not block. Cancelling it drops its future.
            ///
            /// ```no_run
            #[doc = $crate::doc_use!("Manager, RunWhen")]
            /// # async fn write_report() -> std::io::Result<()> { Ok(()) }
            /// # fn example(manager: Manager) {
            /// manager.add_task("report", RunWhen::AfterSync, |cx| async move {
            ///     while !cx.stopped_within(std::time::Duration::from_secs(3_600)).await {
            ///         write_report().await?;
            ///     }
            ///     Ok(())
            /// });
            /// # }
            /// ```
            pub fn add_task<F, Fut>(&self, name: impl Into<String>, when: RunWhen, task: F)
            where
                F: FnOnce(TaskContext) -> Fut + Send + 'static,
                Fut: Future<Output = Result<(), Box<dyn std::error::Error + Send + Sync>>> + Send + 'static,
            {
                let body = self.task_starter().body(|cx| Box::pin(async move { task(cx).await }));
                self.core.add_task(name.into(), when, body);
            }
            pub fn add_leader_task<F, Fut>(&self, name: impl Into<String>, task: F)
            where
                F: Fn(TaskContext) -> Fut + Send + Sync + 'static,
                Fut: Future<Output = Result<(), Box<dyn std::error::Error + Send + Sync>>> + Send + 'static,
            {
                let task = Arc::new(task);
                let starter = self.task_starter();
                let factory = move || {
                    let task = Arc::clone(&task);
                    starter.clone().body(|cx| Box::pin(async move { task(cx).await }))
                };
                self.core.add_leader_task(name.into(), std::sync::Arc::new(factory));
            }
        }

        impl TaskContext {
            /// Completes when the task should stop. The future borrows nothing, so it can be a server's shutdown signal.
            pub fn stopped(&self) -> impl Future<Output = ()> + Send + use<> {
                let cx = self.clone();
                async move { cx.task.stopped(&*cx.host).await }
            }
        }

        fn now() -> Instant {
            crate::time::EXECUTOR.now()
        }
    };
    (blocking) => {
        $crate::__manager_tasks! {
            @define;
            /// The task runs on its own thread, which cannot be interrupted: cancelling it only refuses its writes.
            ///
            /// ```no_run
            #[doc = $crate::doc_use!("Manager, RunWhen")]
            /// # fn write_report() -> std::io::Result<()> { Ok(()) }
            /// # fn example(manager: Manager) {
            /// manager.add_task("report", RunWhen::AfterSync, |cx| {
            ///     while !cx.stopped_within(std::time::Duration::from_secs(3_600)) {
            ///         write_report()?;
            ///     }
            ///     Ok(())
            /// });
            /// # }
            /// ```
            pub fn add_task<F>(&self, name: impl Into<String>, when: RunWhen, task: F)
            where
                F: FnOnce(TaskContext) -> Result<(), Box<dyn std::error::Error + Send + Sync>> + Send + 'static,
            {
                self.core.add_task(name.into(), when, self.task_starter().blocking_body(task));
            }
            pub fn add_leader_task<F>(&self, name: impl Into<String>, task: F)
            where
                F: Fn(TaskContext) -> Result<(), Box<dyn std::error::Error + Send + Sync>> + Send + Sync + 'static,
            {
                let task = Arc::new(task);
                let starter = self.task_starter();
                let factory = move || {
                    let task = Arc::clone(&task);
                    starter.clone().blocking_body(move |cx| task(cx))
                };
                self.core.add_leader_task(name.into(), std::sync::Arc::new(factory));
            }
        }

        impl TaskStarter {
            fn blocking_body(self, task: impl FnOnce(TaskContext) -> TaskResult + Send + 'static) -> TaskBody {
                self.body(|cx| {
                    Box::pin(async move {
                        cx.task.mark_running();
                        task(cx)
                    })
                })
            }
        }

        impl TaskContext {
            /// Blocks until the task should stop.
            pub fn stopped(&self) {
                finish(self.task.stopped(&*self.host));
            }
        }

        fn now() -> Instant {
            Instant::now()
        }
    };
    (@define $($async:ident $await:ident)?; $add_task:item $add_leader_task:item) => {
        use crate::RunWhen;
        use $crate::__private::{Task, TaskBody};

        type TaskResult = Result<(), Box<dyn std::error::Error + Send + Sync>>;

        impl Manager {
            /// Adds a task of your own, such as a server or a periodic job, which [`run`](Self::run) starts and stops.
            ///
            /// The task should return soon after [`TaskContext::stopped`]. It is cancelled after the shutdown timeout and, if
            /// it is a [leader task](RunWhen::Leader), when the Lease is lost. If it returns `Ok`, the manager keeps running. If
            /// it returns an error or panics, the manager shuts down with [`ManagerError::TaskFailed`].
            ///
            #[doc(alias = "Runnable", alias = "Add")]
            $add_task

            /// Adds a [leader task](RunWhen::Leader) that starts anew each time this replica acquires the Lease, as
            /// [`standby_on_lease_loss`](ManagerOptions::standby_on_lease_loss) requires. Otherwise it is like
            /// [`add_task`](Self::add_task).
            ///
            /// If it returns an error, that is logged, and it starts again after 1 s, doubling up to 30 s. A panic, or an error
            /// during a graceful shutdown, still fails the manager.
            #[doc(alias = "OnStartedLeading")]
            $add_leader_task

            /// Makes `/readyz` and [`ManagerHandle::is_ready`] fail while `check` returns an error.
            ///
            /// Each probe calls it on a separate thread, outside any async runtime. A call that panics or takes more than a
            /// second counts as failed, and no other starts until it has returned. The response names the check, and its
            /// error is logged.
            #[doc(alias = "AddReadyzCheck")]
            pub fn add_readiness_check(
                &self,
                name: impl Into<String>,
                check: impl Fn() -> Result<(), Box<dyn std::error::Error + Send + Sync>> + Send + Sync + 'static,
            ) {
                self.core.add_readiness_check(name.into(), check);
            }

            /// Makes `/healthz` and [`ManagerHandle::is_healthy`] fail while `check` returns an error, so that Kubernetes
            /// restarts the container. It is called like a [readiness check](Self::add_readiness_check).
            ///
            /// It must also pass on a standby and before the caches have synced.
            ///
            /// To avoid needless restarts, it must pass during an outage of the API server too.
            ///
            /// `/healthz` also fails in these cases:
            ///
            /// - The manager has failed.
            /// - The check `runtime` fails: the async runtime has not run a new task for 15 s, usually because a
            ///   reconciler blocks its only thread.
            /// - A controller has stopped because one of its informers was stopped.
            /// - On threads, reconciles that are 30 s past their deadline have all 16 workers of a `Reconciler` without a
            ///   `workers` setting, or all 12 of its backlog, and other keys wait.
            /// - The API server rejects credentials that the process reads only at its start.
            #[doc(alias = "AddHealthzCheck")]
            pub fn add_liveness_check(
                &self,
                name: impl Into<String>,
                check: impl Fn() -> Result<(), Box<dyn std::error::Error + Send + Sync>> + Send + Sync + 'static,
            ) {
                self.core.add_liveness_check(name.into(), check);
            }

            fn task_starter(&self) -> TaskStarter {
                TaskStarter { client: self.unfenced.clone(), host: Arc::clone(&self.host) }
            }
        }

        /// What a task's context is made of.
        #[derive(Clone)]
        struct TaskStarter {
            client: Client,
            host: Arc<dyn Host>,
        }

        impl TaskStarter {
            fn body(self, run: impl FnOnce(TaskContext) -> Job<'static, TaskResult> + Send + 'static) -> TaskBody {
                let TaskStarter { client, host } = self;
                Box::new(move |task: Arc<Task>| run(TaskContext { client: client.with_write_fence(task.write_fence()), task, host }))
            }
        }

        /// What a [task](Manager::add_task) receives: the signal to stop, and a client. It is cheap to clone.
        ///
        /// See the example on [`Manager::add_task`].
        #[derive(Clone)]
        pub struct TaskContext {
            task: Arc<Task>,
            host: Arc<dyn Host>,
            client: Client,
        }

        impl TaskContext {
            /// Waits until the task should stop, and returns true, or until `timeout`, and returns false. Use it for the
            /// pause of a periodic job.
            pub $($async)? fn stopped_within(&self, timeout: Duration) -> bool {
                finish(self.task.stopped_within(&*self.host, timeout, now))$(.$await)?
            }

            /// Returns true once the task should stop. It may still finish its work, unless it [is cancelled](Self::is_cancelled).
            ///
            /// A leader task should also stop once a write was refused because it has read a cache that is behind.
            pub fn is_stopping(&self) -> bool {
                self.task.is_stopping()
            }

            /// Returns true once the shutdown has timed out or ended, or a leader task has lost its Lease. API writes fail from
            /// then on. Check it before a call to another system that only the leader may make.
            pub fn is_cancelled(&self) -> bool {
                self.task.is_cancelled()
            }

            /// Returns a client whose writes fail, on any thread, once the task [is cancelled](Self::is_cancelled).
            ///
            /// Unlike the client of [`Manager::factory`], it lets a task that runs on every replica write on a standby.
            pub fn client(&self) -> Client {
                self.client.clone()
            }
        }

        impl fmt::Debug for TaskContext {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                self.task.fmt(f)
            }
        }
    };
}
