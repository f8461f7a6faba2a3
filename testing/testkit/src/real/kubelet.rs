//! [`Kubelet`]: writes the status of Pods as a test's rule says, and finishes their deletion. It runs no containers.

use super::gateway::Gateway;
use super::lock;
use crate::error::Error;
use crate::objects::{Refusal, key_of, path};
use crate::panics;
use crate::pod_state::PodState;
use informer_core::__private::wire::rfc3339;
use informer_core::Resource;
use informer_sim::HttpRequest;
use serde_json::{Value, json};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, Mutex, Weak};
use std::thread;
use std::time::{Duration, Instant, SystemTime};

const PODS: Resource = Resource::namespaced("", "v1", "pods", "Pod");

/// The Pods are polled and not watched, because a rule may depend on more than the Pod.
const BETWEEN_PASSES: Duration = Duration::from_millis(100);

/// Once no Pod has changed for this long, the passes slow down. Each one lists all Pods, so idle clusters would keep a core busy.
const IDLE_AFTER: Duration = Duration::from_secs(20);
const BETWEEN_IDLE_PASSES: Duration = Duration::from_secs(1);

pub(crate) type Rule = Box<dyn FnMut(&Value) -> PodState + Send>;

pub(crate) struct Kubelet {
    gateway: Arc<Gateway>,
    /// Locked for a whole pass, so that a replaced rule has no later effect.
    state: Mutex<State>,
}

enum State {
    /// No rule was set, and no thread runs.
    Off,
    Running(Rule),
    /// The rule has panicked, with this message.
    Panicked(String),
}

/// What a pass has done.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Pass {
    Unchanged,
    Changed,
}

impl Kubelet {
    pub(super) fn new(gateway: Arc<Gateway>) -> Arc<Kubelet> {
        Arc::new(Kubelet { gateway, state: Mutex::new(State::Off) })
    }

    /// Replaces the rule, and applies it to the existing Pods.
    pub(crate) fn run(self: &Arc<Self>, rule: Rule) -> Result<(), Error> {
        let mut state = lock(&self.state);
        if matches!(*state, State::Off) {
            let kubelet = Arc::downgrade(self);
            let thread = thread::Builder::new().name("testkit-kubelet".into()).spawn(move || keep_syncing(&kubelet));
            thread.map_err(|error| Error::setup("cannot start a thread", error))?;
        }
        *state = State::Running(rule);
        drop(state);
        self.sync().map(drop)
    }

    /// Applies the rule, if there is one, to each Pod.
    pub(super) fn sync(&self) -> Result<Pass, Error> {
        let mut state = lock(&self.state);
        let rule = match &mut *state {
            State::Off => return Ok(Pass::Unchanged),
            State::Running(rule) => rule,
            State::Panicked(message) => return Err(rule_panicked(message)),
        };
        catch_unwind(AssertUnwindSafe(|| self.apply(rule))).unwrap_or_else(|panic| {
            let message = panics::message(&*panic);
            *state = State::Panicked(message.into());
            Err(rule_panicked(message))
        })
    }

    fn apply(&self, rule: &mut Rule) -> Result<Pass, Error> {
        let mut pass = Pass::Unchanged;
        for mut pod in self.gateway.list(&PODS.path(None), "application/json")? {
            pod["apiVersion"] = "v1".into();
            pod["kind"] = "Pod".into();
            let Some(request) = next_request(&pod, rule) else { continue };
            pass = Pass::Changed;
            match self.gateway.call(request) {
                // The Pod has changed since the list. The next pass sees it.
                Ok(_) | Err(Refusal { code: 404 | 409, .. }) => {}
                Err(refusal) => {
                    return Err(Error::setup(format_args!("cannot run the Pod {}", key_of(&pod)), refusal.message));
                }
            }
        }
        Ok(pass)
    }
}

/// Ends with the cluster.
fn keep_syncing(kubelet: &Weak<Kubelet>) {
    let mut last_change = Instant::now();
    loop {
        thread::sleep(if last_change.elapsed() < IDLE_AFTER { BETWEEN_PASSES } else { BETWEEN_IDLE_PASSES });
        let Some(kubelet) = kubelet.upgrade() else { return };
        // A wait makes its own pass, and so reports an error that lasts.
        if matches!(kubelet.sync(), Ok(Pass::Changed)) {
            last_change = Instant::now();
        }
    }
}

fn next_request(pod: &Value, rule: &mut Rule) -> Option<HttpRequest> {
    let metadata = &pod["metadata"];
    let path = path(&PODS, &key_of(pod));
    if metadata["deletionGracePeriodSeconds"].as_u64().is_some_and(|seconds| seconds > 0) {
        let options = json!({"gracePeriodSeconds": 0, "preconditions": {"uid": metadata["uid"]}});
        return Some(HttpRequest::new("DELETE", &path).body(options.to_string()));
    }
    if PodState::of(pod).is_final() {
        return None;
    }
    // A finalizer holds this Pod, and its containers have been killed.
    let wanted = if metadata["deletionTimestamp"].is_string() { PodState::Failed } else { rule(pod) };
    let now = rfc3339(SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_secs());
    let status = wanted.next_status(pod, &now)?;
    let patch = json!({"metadata": {"resourceVersion": metadata["resourceVersion"]}, "status": status});
    let request = HttpRequest::new("PATCH", &format!("{path}/status?fieldManager=kubelet"));
    Some(request.header("content-type", "application/merge-patch+json").body(patch.to_string()))
}

fn rule_panicked(message: &str) -> Error {
    Error::setup("the rule of run_pods panicked", message)
}
