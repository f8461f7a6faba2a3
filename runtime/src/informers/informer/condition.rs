//! [`ConditionWait`]: waits on a thread or task until a cached object meets a predicate.

use super::{InformerHandle, Inner};
use crate::base::error::{Error, Why};
use crate::base::guard;
use crate::base::guard::lock_order::Level;
use crate::base::sync::atomic::Ordering;
use crate::base::sync::{Arc, Signal, deadline};
use crate::informers::cache::key_watch::{KeyState, KeyWatch};
use informer_core::{Key, Obj};
use std::fmt::Write as _;
use std::mem;
use std::time::{Duration, Instant};

/// Implements `Informer::wait_until`. Until it is dropped, each change of the cache costs a wake-up.
pub struct ConditionWait<T, F> {
    inner: Arc<Inner<T>>,
    key: Key,
    watch: Arc<KeyWatch<T>>,
    condition: F,
    /// The uid of the last state. It is empty if the object did not exist or had none.
    uid: String,
    /// A description of the last state, for the error.
    last: Option<String>,
}

/// The result of checking the recorded states.
enum Progress<T> {
    Met(Option<Obj<T>>),
    /// Wait past this generation of [`ConditionWait::signal`].
    Pending {
        is_synced: bool,
        seen: u64,
    },
}

impl<T: Send + Sync + 'static, F: FnMut(Option<&Obj<T>>) -> bool> ConditionWait<T, F> {
    /// Starts to record the states of `key`.
    ///
    /// # Errors
    ///
    /// If the informer can never hold that key, so that its absence would look like a deletion.
    pub fn new(informer: &InformerHandle<T>, key: &Key, condition: F) -> Result<Self, Error> {
        let inner = Arc::clone(&informer.0);
        let key = inner.store.key(key.clone());
        let is_elsewhere = inner.scope.namespace.as_ref().is_some_and(|own| own != key.namespace());
        let lacks_namespace = inner.resource.namespaced && !inner.status.is_manual && key.namespace().is_empty();
        if (is_elsewhere && inner.namespaces.is_none()) || lacks_namespace {
            let key = informer_core::Escaped(&key);
            let subject = &inner.status.subject;
            return Err(Error::InvalidSpec(format!("cannot wait for {key}: its namespace is not one of {subject}")));
        }
        let status = Arc::clone(&inner.status);
        let namespaces = inner.namespaces.clone();
        let namespace = key.namespace().to_string();
        let watch = Arc::new(KeyWatch::new(move || match &namespaces {
            Some(namespaces) => namespaces.is_ready(&namespace),
            None => status.lifecycle.has_synced(),
        }));
        // Counted first: the driver reads the count after a commit, which takes the same lock as `watch_key`.
        inner.status.waiters.fetch_add(1, Ordering::Relaxed);
        inner.store.watch_key(&key, &watch);
        Ok(ConditionWait { inner, key, watch, condition, uid: String::new(), last: None })
    }

    /// Waits on this thread.
    ///
    /// # Errors
    ///
    /// As `Informer::wait_until`.
    pub fn wait(mut self, timeout: Duration) -> Result<Option<Obj<T>>, Error> {
        let deadline = deadline(Instant::now(), timeout);
        loop {
            match self.check(Instant::now() >= deadline)? {
                Progress::Met(object) => return Ok(object),
                Progress::Pending { is_synced, seen } => {
                    _ = Self::signal(&self.inner, is_synced).wait_past(seen, Some(deadline))
                }
            }
        }
    }

    /// Waits on a task, until `timer` completes.
    ///
    /// # Errors
    ///
    /// As `Informer::wait_until`.
    #[cfg(feature = "async")]
    pub async fn wait_with(mut self, timer: impl Future<Output = ()>) -> Result<Option<Obj<T>>, Error> {
        use std::pin::pin;
        use std::task::Poll;

        let inner = Arc::clone(&self.inner);
        let mut timer = pin!(timer);
        let mut timed_out = false;
        loop {
            let mut changed = pin!(match self.check(timed_out)? {
                Progress::Met(object) => return Ok(object),
                Progress::Pending { is_synced, seen } => Self::signal(&inner, is_synced).past(seen),
            });
            let woken = |cx: &mut std::task::Context<'_>| match timer.as_mut().poll(cx) {
                Poll::Ready(()) => Poll::Ready(true),
                Poll::Pending => changed.as_mut().poll(cx).map(|()| false),
            };
            timed_out = std::future::poll_fn(woken).await;
        }
    }

    /// The informer's own signal is notified by commits and namespaces, and its factory's by the sync.
    fn signal(inner: &Inner<T>, is_synced: bool) -> &Signal {
        if is_synced || inner.namespaces.is_some() { &inner.status.store_changed } else { &inner.shared.changed }
    }

    /// Tests the condition on the states that were recorded since the last check, and decides whether to keep waiting.
    fn check(&mut self, timed_out: bool) -> Result<Progress<T>, Error> {
        let inner = Arc::clone(&self.inner);
        let generations = [false, true].map(|is_synced| Self::signal(&inner, is_synced).generation());
        // Read before the states: a stop comes after the last change.
        let is_stopped = inner.status.lifecycle.has_stopped();
        let is_synced = self.watch.is_synced();
        // Later states wait for the next round, so that a busy object cannot postpone the timeout.
        for _ in 0..self.watch.len() {
            let Some(state) = self.watch.next() else { break };
            if let Some(object) = self.evaluate(state) {
                return Ok(Progress::Met(object));
            }
        }
        let why = if is_stopped {
            Why::Stopped
        } else if !inner.status.lifecycle.has_started() && !inner.status.is_manual {
            Why::NotStarted
        } else if timed_out {
            Why::Late
        } else {
            guard::refuse_if_holding(Level::Driven, "wait_until()")?;
            return Ok(Progress::Pending { is_synced, seen: generations[usize::from(is_synced)] });
        };
        Err(self.not_met(why))
    }

    /// Returns the state that meets the condition, if this one or the deletion before it does.
    fn evaluate(&mut self, state: KeyState<T>) -> Option<Option<Obj<T>>> {
        let (uid, description) = match &state {
            KeyState::Present(object) => (object.uid().to_string(), format!("it is at version {}", object.version())),
            KeyState::Gone => (String::new(), "it does not exist".into()),
            KeyState::Undecodable { uid, error } => (uid.clone(), format!("it cannot be decoded: {error}")),
        };
        self.last = Some(description);
        let previous = mem::replace(&mut self.uid, uid);
        let was_recreated = !previous.is_empty() && !self.uid.is_empty() && previous != self.uid;
        if (was_recreated || matches!(state, KeyState::Gone)) && (self.condition)(None) {
            return Some(None);
        }
        let KeyState::Present(object) = state else { return None };
        (self.condition)(Some(&object)).then_some(Some(object))
    }

    fn not_met(&self, why: Why) -> Error {
        let status = &self.inner.status;
        let mut details = match &self.last {
            Some(last) if self.watch.is_synced() => last.clone(),
            _ if self.inner.namespaces.is_some() => "its namespace is not watched or has not synced".into(),
            _ => "the cache has not synced".into(),
        };
        if let Some(failure) = &*status.failure.lock() {
            _ = write!(details, "; last failure: {failure}");
        }
        Error::ConditionNotMet { subject: status.subject.to_string(), key: self.key.clone(), why, details }
    }
}

impl<T, F> Drop for ConditionWait<T, F> {
    fn drop(&mut self) {
        self.inner.store.unwatch_key(&self.key, &self.watch);
        self.inner.status.waiters.fetch_sub(1, Ordering::Relaxed);
    }
}

#[cfg(all(test, not(shuttle)))]
mod tests {
    use super::*;
    use crate::informers::factory::{FactoryCore, FactoryOptions};
    use crate::informers::informer::manual::FedSpec;
    use informer_core::informer::Change;
    use informer_core::{DynamicObject, Object, Resource, Version};

    const NODES: Resource = Resource::cluster("", "v1", "nodes", "Node");

    fn node(version: usize) -> Obj<DynamicObject> {
        let json = format!(r#"{{"metadata": {{"name": "a", "uid": "u", "resourceVersion": "{version}"}}}}"#);
        Obj::of(DynamicObject::decode(json.as_bytes(), &NODES).unwrap()).unwrap()
    }

    #[test]
    fn wait_until_bounds_its_backlog_and_releases_its_watch() {
        let factory = FactoryCore::new(crate::Config::offline(), FactoryOptions::default());
        let (nodes, feeder) = factory.fed(FedSpec::<DynamicObject>::of(NODES)).unwrap();
        feeder.list([node(1)], Version::new("1")).unwrap();
        let key = Key::new("ignored", "a");
        let mut calls = 0;
        let is_last = |node: Option<&Obj<DynamicObject>>| {
            calls += 1;
            node.is_some_and(|node| node.version().as_str() == "2000")
        };
        let finished = ConditionWait::new(&nodes, &key, is_last).unwrap();
        let dropped = ConditionWait::new(&nodes, &key, |_| false).unwrap();
        let watches = [&finished.watch, &dropped.watch].map(Arc::downgrade);
        (2..=2_000).for_each(|version| feeder.apply(Change::Applied(node(version))).unwrap());
        drop(dropped);
        assert!(finished.wait(Duration::ZERO).unwrap().is_some());
        assert_eq!(calls, 1_024);
        assert!(watches.iter().all(|watch| watch.upgrade().is_none()));
        assert_eq!(nodes.0.status.waiters.load(Ordering::Relaxed), 0);
    }
}
