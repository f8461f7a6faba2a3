//! [`KubeControllerExt`]: starts a controller with kube-runtime's `reconcile` and `error_policy`.

use crate::action::requeue_after;
use crate::object::KubeObject;
use informer_tokio::objects::Foreign;
use informer_tokio::{Controller, Lookup, Object, Outcome, ReconcileError, RunningController};
use std::fmt::{Debug, Display};
use std::sync::Arc;

mod sealed {
    /// A cached type from which a reconciler's `Arc<K>` can be made.
    pub trait Provides<K> {
        fn provide(&self) -> std::sync::Arc<K>;
    }

    pub trait Sealed {}
}

impl<K: Clone> sealed::Provides<K> for K {
    fn provide(&self) -> Arc<K> {
        Arc::new(self.clone())
    }
}

impl<K> sealed::Provides<K> for Foreign<K> {
    fn provide(&self) -> Arc<K> {
        self.to_arc()
    }
}

impl<K, const METADATA_ONLY: bool> sealed::Provides<K> for KubeObject<K, METADATA_ONLY> {
    fn provide(&self) -> Arc<K> {
        self.to_arc()
    }
}

impl<T> sealed::Sealed for Controller<T> {}

/// Adds [`start_kube`](Self::start_kube) to [`Controller`].
pub trait KubeControllerExt<T>: sealed::Sealed {
    /// Like [`Controller::start`], with the arguments of kube-runtime's `Controller::run`.
    ///
    /// `Action` is kube-runtime's, of any major version. As there, a deleted object is not reconciled, a failed reconcile
    /// is retried when `error_policy` says, without a backoff, and only the delay of the latest reconcile counts. `owns`
    /// follows every owner reference, not only the controlling one. A panic is retried with the controller's backoff.
    /// With [`read_own_writes`](Controller::read_own_writes), a key waits for its writes without a limit, and a cache that
    /// lacks one after 5 s catches up with a consistent read.
    ///
    /// The informer caches either `K`, which is cloned once per reconcile, or a [`KubeObject<K>`] or [`Foreign<K>`], which
    /// is shared.
    ///
    /// kube's `Action` has no accessor, so it is read from its `Debug` output. Another type does not compile, or fails each
    /// reconcile with an error that names it.
    #[doc(alias = "run")]
    fn start_kube<K, Ctx, Action, E, Fut>(
        self,
        reconcile: impl Fn(Arc<K>, Arc<Ctx>) -> Fut + Send + Sync + 'static,
        error_policy: impl Fn(Arc<K>, &E, Arc<Ctx>) -> Action + Send + Sync + 'static,
        context: Arc<Ctx>,
    ) -> RunningController
    where
        T: sealed::Provides<K>,
        K: Send + Sync + 'static,
        Ctx: Send + Sync + 'static,
        Action: Debug,
        E: Display,
        Fut: Future<Output = Result<Action, E>> + Send + 'static;

    /// Like [`start_kube`](Self::start_kube), and passes the result of each reconcile to `on_result`, in place of the stream
    /// that kube's `run` returns.
    ///
    /// `on_result` is called after `error_policy`. It is part of the reconcile: its writes are fenced, and the key's delay
    /// starts when it has finished.
    fn start_kube_with_results<K, Ctx, Action, E, Fut, Reporting>(
        self,
        reconcile: impl Fn(Arc<K>, Arc<Ctx>) -> Fut + Send + Sync + 'static,
        error_policy: impl Fn(Arc<K>, &E, Arc<Ctx>) -> Action + Send + Sync + 'static,
        context: Arc<Ctx>,
        on_result: impl Fn(Arc<K>, Result<Action, E>) -> Reporting + Send + Sync + 'static,
    ) -> RunningController
    where
        T: sealed::Provides<K>,
        K: Send + Sync + 'static,
        Ctx: Send + Sync + 'static,
        Action: Debug,
        E: Display,
        Fut: Future<Output = Result<Action, E>> + Send + 'static,
        Reporting: Future<Output = ()> + Send + 'static;
}

impl<T: Object> KubeControllerExt<T> for Controller<T> {
    fn start_kube<K, Ctx, Action, E, Fut>(
        self,
        reconcile: impl Fn(Arc<K>, Arc<Ctx>) -> Fut + Send + Sync + 'static,
        error_policy: impl Fn(Arc<K>, &E, Arc<Ctx>) -> Action + Send + Sync + 'static,
        context: Arc<Ctx>,
    ) -> RunningController
    where
        T: sealed::Provides<K>,
        K: Send + Sync + 'static,
        Ctx: Send + Sync + 'static,
        Action: Debug,
        E: Display,
        Fut: Future<Output = Result<Action, E>> + Send + 'static,
    {
        self.start_kube_with_results(reconcile, error_policy, context, |_, _| std::future::ready(()))
    }

    fn start_kube_with_results<K, Ctx, Action, E, Fut, Reporting>(
        self,
        reconcile: impl Fn(Arc<K>, Arc<Ctx>) -> Fut + Send + Sync + 'static,
        error_policy: impl Fn(Arc<K>, &E, Arc<Ctx>) -> Action + Send + Sync + 'static,
        context: Arc<Ctx>,
        on_result: impl Fn(Arc<K>, Result<Action, E>) -> Reporting + Send + Sync + 'static,
    ) -> RunningController
    where
        T: sealed::Provides<K>,
        K: Send + Sync + 'static,
        Ctx: Send + Sync + 'static,
        Action: Debug,
        E: Display,
        Fut: Future<Output = Result<Action, E>> + Send + 'static,
        Reporting: Future<Output = ()> + Send + 'static,
    {
        let functions = Arc::new((reconcile, error_policy, on_result));
        informer_tokio::__private::for_kube(self).start(move |key, cx| {
            let functions = Arc::clone(&functions);
            let context = Arc::clone(&context);
            async move {
                let (reconcile, error_policy, on_result) = &*functions;
                let cached = match cx.lookup(&key) {
                    Lookup::Present(cached) => cached,
                    Lookup::Gone | Lookup::Undecodable(_) => return Ok(Outcome::done()),
                    Lookup::Unknown(cause) => return Err(cause.into()),
                };
                let object = T::provide(&cached);
                // The result need not be `Send`, so its scope ends before the next await.
                let (outcome, reporting) = {
                    let result = reconcile(Arc::clone(&object), Arc::clone(&context)).await;
                    let outcome = match &result {
                        Ok(action) => after_success(action),
                        Err(error) => after_failure(error, &error_policy(Arc::clone(&object), error, context)),
                    };
                    (outcome, on_result(object, result))
                };
                reporting.await;
                outcome
            }
        })
    }
}

fn after_success(action: &impl Debug) -> Result<Outcome, ReconcileError> {
    Ok(requeue_after(action)?.map_or(Outcome::done(), Outcome::requeue_after))
}

fn after_failure(error: &impl Display, action: &impl Debug) -> Result<Outcome, ReconcileError> {
    // The alternate form includes the causes of an `anyhow::Error`.
    Err(match requeue_after(action)? {
        Some(delay) => ReconcileError::retry_after(format_args!("{error:#}"), delay),
        None => ReconcileError::give_up(format_args!("{error:#}")),
    })
}
