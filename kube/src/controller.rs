//! [`KubeControllerExt`]: starts a controller with kube-runtime's `reconcile` and `error_policy`.

use crate::action::requeue_after;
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

impl<T> sealed::Sealed for Controller<T> {}

/// Adds [`start_kube`](Self::start_kube) to [`Controller`].
pub trait KubeControllerExt<T>: sealed::Sealed {
    /// Like [`Controller::start`], with the arguments of kube-runtime's `Controller::run`.
    ///
    /// `Action` is kube-runtime's, of any major version. As there, a deleted object is not reconciled, and a failed reconcile
    /// is retried when `error_policy` says, without a backoff. `owns` follows every owner reference, not only the
    /// controlling one. A panic is retried with the controller's backoff.
    /// [`read_own_writes`](Controller::read_own_writes) is on, with a default timeout of 5 s.
    ///
    /// The informer caches either `K`, which is cloned once per reconcile, or [`Foreign<K>`], which is shared.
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
        let functions = Arc::new((reconcile, error_policy));
        informer_tokio::__private::for_kube(self).start(move |key, cx| {
            let (functions, context) = (Arc::clone(&functions), Arc::clone(&context));
            async move {
                let (reconcile, error_policy) = &*functions;
                let Lookup::Present(cached) = cx.lookup(&key) else { return Ok(Outcome::done()) };
                let object = T::provide(&cached);
                match reconcile(Arc::clone(&object), Arc::clone(&context)).await {
                    Ok(action) => Ok(requeue_after(&action)?.map_or(Outcome::done(), Outcome::requeue_after)),
                    Err(error) => Err(match requeue_after(&error_policy(object, &error, context))? {
                        // The alternate form includes the causes of an `anyhow::Error`.
                        Some(delay) => ReconcileError::retry_after(format_args!("{error:#}"), delay),
                        None => ReconcileError::give_up(format_args!("{error:#}")),
                    }),
                }
            }
        })
    }
}
