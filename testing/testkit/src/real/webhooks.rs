//! Registers admission webhooks with kube-apiserver, and waits until a change to them is in effect.
//!
//! The server does not report which configurations it has loaded. So each configuration has a second webhook that denies a
//! *probe*: the dry run of a LimitRange with a label that names the configuration. Hooks never see probes.

mod listener;
mod review;

pub(super) use listener::Listener;
pub(crate) use review::Hook;

use super::{Real, lock, poll};
use crate::error::Error;
use informer_core::Resource;
use informer_sim::HttpRequest;
use serde_json::{Value, json};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};

const PROBE_LABEL: &str = "testkit.informer.invalid/probe";

/// The path of the webhooks that deny probes, and their message.
const PROBE: &str = "informer-testkit-probe";

/// The longest that the server allows, because a test machine may be overloaded.
const TIMEOUT_SECONDS: u32 = 30;

/// One hook, and the name of its configuration.
pub(crate) struct Registration {
    pub(crate) name: String,
    resource: Resource,
    hook: Hook,
    /// The message of the first panic that has not been reported.
    panic: Mutex<Option<String>>,
}

impl Real {
    pub(crate) fn add_webhook(&self, resource: Resource, hook: Hook) -> Result<Arc<Registration>, Error> {
        static NUMBERS: AtomicU64 = AtomicU64::new(0);
        // The server calls mutating webhooks in the order of their configurations' names.
        let name = format!("informer-testkit-{:08}", NUMBERS.fetch_add(1, Ordering::Relaxed));
        let registration = Arc::new(Registration { name, resource, hook, panic: Mutex::default() });
        let listener = self.webhook_listener()?;
        listener.add(&registration);
        let result = self
            .gateway
            .send_json("POST", registration.collection(), &registration.configuration(&listener))
            .and_then(|_| poll("the webhook is in effect", || Ok(self.is_called(&registration)?.then_some(()))));
        if result.is_err() {
            _ = self.remove_webhook(&registration);
        }
        result.map(|()| registration)
    }

    pub(crate) fn remove_webhook(&self, registration: &Registration) -> Result<(), Error> {
        self.webhook_listener()?.remove(registration);
        let path = format!("{}/{}", registration.collection(), registration.name);
        match self.gateway.call(HttpRequest::new("DELETE", &path)) {
            Err(refusal) if refusal.code != 404 => Err(Error::setup("cannot remove a webhook", refusal.message)),
            Ok(_) | Err(_) => poll("the webhook is removed", || Ok((!self.is_called(registration)?).then_some(()))),
        }
    }

    /// Fails once for each hook that has panicked.
    pub(crate) fn check_webhooks(&self) -> Result<(), Error> {
        let registrations = lock(&self.webhooks).as_deref().map(Listener::registrations).unwrap_or_default();
        registrations.iter().try_for_each(|registration| registration.take_panic())
    }

    fn webhook_listener(&self) -> Result<Arc<Listener>, Error> {
        let mut slot = lock(&self.webhooks);
        if let Some(listener) = &*slot {
            return Ok(Arc::clone(listener));
        }
        let listener = Listener::start(lock(&self.servers).folder(), self.gateway.crypto_provider());
        let listener = listener.map_err(|error| Error::setup("cannot serve webhooks", error))?;
        Ok(Arc::clone(slot.insert(Arc::new(listener))))
    }

    /// Sends a probe.
    fn is_called(&self, registration: &Registration) -> Result<bool, Error> {
        let probe = json!({"metadata": {"name": PROBE, "labels": {PROBE_LABEL: registration.name}}});
        let request = HttpRequest::new("POST", "/api/v1/namespaces/kube-system/limitranges?dryRun=All");
        match self.gateway.call(request.body(probe.to_string())) {
            Ok(_) => Ok(false),
            Err(refusal) if refusal.message.ends_with(PROBE) => Ok(true),
            Err(refusal) => Err(Error::setup("cannot check whether a webhook is in effect", refusal.message)),
        }
    }
}

impl Registration {
    /// Fails if the hook has panicked since the last call.
    pub(crate) fn take_panic(&self) -> Result<(), Error> {
        lock(&self.panic).take().map_or(Ok(()), |message| Err(Error::Setup(message)))
    }

    fn collection(&self) -> &'static str {
        match self.hook {
            Hook::Mutating(_) => "/apis/admissionregistration.k8s.io/v1/mutatingwebhookconfigurations",
            Hook::Validating(_) => "/apis/admissionregistration.k8s.io/v1/validatingwebhookconfigurations",
        }
    }

    fn configuration(&self, listener: &Listener) -> Value {
        let webhook = |path: &str, group: &str, plural: &str, selector: Value| {
            json!({
                "name": format!("{path}.testkit.invalid"),
                "clientConfig": listener.client_config(path),
                "rules": [{"apiGroups": [group], "apiVersions": ["*"], "resources": [plural], "operations": ["CREATE", "UPDATE"]}],
                "objectSelector": {"matchExpressions": [selector]},
                "admissionReviewVersions": ["v1"],
                "sideEffects": "None",
                "failurePolicy": "Fail",
                "timeoutSeconds": TIMEOUT_SECONDS,
            })
        };
        let is_no_probe = json!({"key": PROBE_LABEL, "operator": "DoesNotExist"});
        let is_own_probe = json!({"key": PROBE_LABEL, "operator": "In", "values": [self.name]});
        let webhooks = [
            webhook(&self.name, &self.resource.group, &self.resource.plural, is_no_probe),
            webhook(PROBE, "", "limitranges", is_own_probe),
        ];
        json!({"metadata": {"name": self.name}, "webhooks": webhooks})
    }
}
