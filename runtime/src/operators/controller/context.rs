//! [`Context`]: what a reconciler receives with its key.

use super::running::ControllerCore;
use super::scope::ReconcileScope;
use crate::base::sync::{Arc, WaitGroup};
use crate::client::api::RequestScope;
use crate::client::api::adapter::ClientSettings;
use crate::informers::cache::lister::Lister;
use crate::informers::factory::AnyClient;
use informer_core::store::Lookup;
use informer_core::{Key, Obj};
use std::any::Any;
use std::fmt;
use std::panic::AssertUnwindSafe;
use std::time::Instant;

/// What a reconciler receives with its parent or key. It reads caches, reports the status, and knows the attempt number.
///
/// Methods that call the API server, such as `cx.client` and `cx.apply_child`, are in each adapter's `ContextExt` trait,
/// which has an example of a whole reconciler.
///
/// If a reconciler only reads its cache, a unit test can [create one](Self::new) and call it directly. `apply_child` and `fetch`
/// need a running controller, so test those with `informer-testkit`.
///
/// ```
/// # use informer_core::controller::{Outcome, ReconcileError};
/// # use informer_core::time::Duration;
/// # use informer_core::{Key, Obj, Uid, Version};
/// # use informer_runtime::operators::controller::Context;
/// # use informer_runtime::informers::cache::lister::Lister;
/// struct Widget {
///     size: u32,
/// }
///
/// /// A reconciler that receives a key, for `Controller::start`.
/// fn reconcile(key: Key, cx: Context<Widget>) -> Result<Outcome, ReconcileError> {
///     let Some(widget) = cx.get(&key) else { return Ok(Outcome::done()) };
///     match widget.size {
///         0 => Err(ReconcileError::give_up("spec.size is 0")),
///         size if size > 9 && cx.attempt() < 3 => Err("too large for now".into()),
///         _ => Ok(Outcome::requeue_after(Duration::from_secs(60))),
///     }
/// }
///
/// let widget = |name: &str, size: u32| Obj::new(Key::new("web", name), Uid::new(name), Version::new("1"), Widget { size });
/// let cx = Context::new(Lister::of([widget("none", 0), widget("large", 10)]));
///
/// assert_eq!(reconcile(Key::new("web", "gone"), cx.clone()), Ok(Outcome::done()));
/// assert!(reconcile(Key::new("web", "none"), cx.clone()).unwrap_err().gives_up());
/// let large = Key::new("web", "large");
/// assert_eq!(reconcile(large.clone(), cx.clone()).unwrap_err().message(), "too large for now");
/// let third = reconcile(large, cx.with_attempt(3));
/// assert_eq!(third, Ok(Outcome::requeue_after(Duration::from_secs(60))));
/// ```
pub struct Context<T> {
    pub(super) lister: Lister<T>,
    pub(super) attempt: u32,
    pub(super) deadline: Option<Instant>,
    pub(super) scope: Option<Arc<ReconcileScope>>,
    /// Replaces the factory's client.
    pub(super) client: AssertUnwindSafe<Option<AnyClient>>,
    /// Counts the clones of the context that a `Reconciler` has received.
    pub(super) clones: Option<Arc<()>>,
}

impl<T> Clone for Context<T> {
    fn clone(&self) -> Self {
        Context {
            lister: self.lister.clone(),
            attempt: self.attempt,
            deadline: self.deadline,
            scope: self.scope.clone(),
            client: AssertUnwindSafe(self.client.clone()),
            clones: self.clones.clone(),
        }
    }
}

impl<T: Send + Sync + 'static> Context<T> {
    /// A context for a test: the first attempt, with no deadline. `lister` comes from [`Lister::of`] or an informer.
    ///
    /// It belongs to no controller, so calls such as `apply_child` fail with it.
    pub fn new(lister: Lister<T>) -> Self {
        Context { lister, attempt: 1, deadline: None, scope: None, client: AssertUnwindSafe(None), clones: None }
    }

    /// Sets the attempt number.
    ///
    /// # Panics
    ///
    /// If it is 0. Attempts count from 1.
    #[must_use]
    #[track_caller]
    pub fn with_attempt(mut self, attempt: u32) -> Self {
        assert!(attempt > 0, "with_attempt: attempts of a reconcile count from 1, so 0 is not valid");
        self.attempt = attempt;
        self
    }

    /// Sets the deadline.
    #[must_use]
    pub fn with_deadline(mut self, deadline: Instant) -> Self {
        self.deadline = Some(deadline);
        self
    }

    /// The cached object, or `None` if it was deleted.
    ///
    /// An object that cannot be decoded is missing or out of date here. By default its key is not reconciled. Use
    /// [`lookup`](Self::lookup) for other keys, and in a controller with `reconcile_undecodable`.
    pub fn get(&self, key: &Key<impl AsRef<str>>) -> Option<Obj<T>> {
        self.lister.get(key)
    }

    /// Returns whether the object is present, gone or undecodable, or that the cache cannot know.
    pub fn lookup(&self, key: &Key<impl AsRef<str>>) -> Lookup<T> {
        self.lister.lookup(key)
    }

    /// True once the controller was aborted, the process has lost leadership, or this reconcile has read a cache that the
    /// manager did not wait for and that has not synced or is behind. API writes fail from then on.
    ///
    /// A long reconcile on a thread should check this and return; an async one is dropped at its next `await`.
    pub fn is_cancelled(&self) -> bool {
        self.scope.as_ref().is_some_and(|scope| scope.is_cancelled())
    }

    /// True while this reconcile may write. Under `Controller::on_every_replica`, it is false on a standby, and until a new
    /// leader's caches have caught up. In any controller, it is false once the reconcile [is cancelled](Self::is_cancelled).
    pub fn is_leader(&self) -> bool {
        self.scope.as_ref().is_none_or(|scope| scope.may_write())
    }

    /// True if this reconcile is part of `Manager::plan`. Its writes to the API server are then dry runs, and it must not
    /// change any other system.
    #[doc(alias = "dry_run")]
    pub fn is_plan(&self) -> bool {
        self.scope.as_ref().is_some_and(|scope| scope.run.plan.is_some())
    }

    /// True if the newest version of the object could not be decoded.
    pub fn is_stale(&self, key: &Key<impl AsRef<str>>) -> bool {
        self.lister.is_stale(key)
    }

    /// The cache of the controller's own type.
    pub fn lister(&self) -> &Lister<T> {
        &self.lister
    }

    /// The number of failures in a row before this reconcile, plus one.
    pub fn attempt(&self) -> u32 {
        self.attempt
    }

    /// When this reconcile should end, if the controller has a deadline. On threads nothing enforces it, so derive
    /// timeouts from it.
    pub fn deadline(&self) -> Option<Instant> {
        self.deadline
    }
}

/// Implements `ContextExt::client`.
pub fn context_client<T, C: Any + Clone>(cx: &Context<T>, settings: fn(&mut C) -> &mut ClientSettings) -> Option<C> {
    let factory_client = || cx.scope.as_ref()?.shared.client.as_ref();
    let any_client = cx.client.as_ref().or_else(factory_client)?;
    let mut client = any_client.downcast_ref::<C>()?.clone();
    if let Some(scope) = &cx.scope {
        let settings = settings(&mut client);
        settings.scope = Some(scope.clone());
        if let Some(name) = scope.state().and_then(|state| state.field_manager.clone()) {
            settings.field_manager = name;
        }
    }
    Some(client)
}

/// Implements `ContextExt::events`. `create` receives the name of the source.
pub fn context_events<T, R: Any + Clone + Send + Sync>(cx: &Context<T>, create: impl Fn(&str) -> R) -> R {
    let Some(scope) = &cx.scope else { return create("informer") };
    let source = &scope.shared.event_source;
    let recorder = scope.shared.events.get_or_init(|| Arc::new(create(source)));
    recorder.downcast_ref::<R>().cloned().unwrap_or_else(|| create(source))
}

/// Implements `ContextExt::controller`: returns the controller, the wait group of its workers, and the adapter's factory.
pub fn context_controller<T, F: Any + Send + Sync>(
    cx: &Context<T>,
) -> Option<(Arc<ControllerCore>, Arc<WaitGroup>, Arc<F>)> {
    let core = cx.scope.as_ref()?.controller.upgrade()?;
    let (factory, wait_group) = core.adapter.get()?.clone();
    Some((core, wait_group, factory.upgrade()?.downcast().ok()?))
}

/// Implements `ContextExt::with_client`.
pub fn with_context_client<T>(cx: Context<T>, client: impl Any + Send + Sync) -> Context<T> {
    Context { client: AssertUnwindSafe(Some(Arc::new(client))), ..cx }
}

impl<T> fmt::Debug for Context<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "attempt {}, with a {:?}", self.attempt, self.lister)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use informer_core::{Uid, Version};

    fn light(name: &str, version: &str, on: bool) -> Obj<bool> {
        Obj::new(Key::new("hall", name), Uid::new(name), Version::new(version), on)
    }

    #[test]
    fn new_context_has_given_objects_attempt_and_deadline() {
        let cx = Context::new(Lister::of([light("a", "1", false), light("b", "2", false), light("a", "3", true)]));
        assert_eq!((cx.attempt(), cx.deadline()), (1, None), "a first attempt without a deadline");
        let (a, gone) = (Key::new("hall", "a"), Key::new("hall", "c"));
        assert!(
            cx.get(&a).is_some_and(|light| *light && light.version().as_str() == "3"),
            "the last duplicate of a key wins"
        );
        assert!(cx.get(&gone).is_none());
        assert_eq!((cx.lister().len(), cx.lister().version().as_str()), (2, ""));
        assert_eq!(format!("{cx:?}"), "attempt 1, with a lister of 2 objects");

        let until = Instant::now();
        let later = cx.clone().with_attempt(7).with_deadline(until);
        assert_eq!((later.attempt(), later.deadline()), (7, Some(until)));
        assert!(later.get(&a).is_some());
        assert_eq!((cx.attempt(), cx.deadline()), (1, None), "changing a clone leaves the original unchanged");
    }

    #[test]
    #[should_panic(expected = "attempts of a reconcile count from 1")]
    fn with_attempt_panics_on_zero() {
        drop(Context::new(Lister::<bool>::of([])).with_attempt(0));
    }
}
