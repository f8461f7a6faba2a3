//! Admission webhooks that a test writes as closures.

use crate::cluster::Cluster;
use crate::error::Error;
use crate::objects::lookup;
use crate::real::{Hook, Real, Registration};
use serde_json::Value;
use std::fmt;
use std::sync::{Arc, Weak};

/// What a webhook knows about a request, apart from the object.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Admission {
    /// The stored object; `None` for a create.
    pub old: Option<Value>,
    /// The namespace of the request. Empty for a cluster-scoped object other than a Namespace.
    pub namespace: String,
    /// True if the server will not store the result.
    pub is_dry_run: bool,
}

/// Why a [validating webhook](Cluster::validating_webhook) denies a request.
#[derive(Clone, Debug)]
pub struct Denial {
    pub(crate) field: Option<String>,
    pub(crate) message: String,
}

impl Denial {
    /// Denies with 403 and no causes, as policy engines do.
    pub fn forbidden(message: impl Into<String>) -> Denial {
        Denial { field: None, message: message.into() }
    }

    /// Denies with 422 and a `FieldValueInvalid` cause, as kubebuilder's webhooks do. `field` is a path such as
    /// `spec.containers[0].image`. The message is `Kind.group "name" is invalid: field: Invalid value: value: message`.
    pub fn invalid(field: impl Into<String>, message: impl Into<String>) -> Denial {
        Denial { field: Some(field.into()), message: message.into() }
    }
}

/// A running webhook. Dropping it removes the webhook, and waits until the server no longer calls it.
///
/// # Panics
///
/// When it is dropped, if the hook has panicked and no [wait](Cluster::wait_idle) has reported that, or if the webhook
/// cannot be removed.
#[must_use = "dropping it removes the webhook"]
pub struct Webhook {
    /// Weak, so that the server still stops with the last `Cluster`.
    real: Weak<Real>,
    registration: Arc<Registration>,
}

impl Cluster {
    /// Runs `hook` as a mutating admission webhook, which edits the object before the server validates it.
    ///
    /// The server calls it for each create and update of the resource in any namespace, including patches, applies, dry runs
    /// and the test's own writes. Subresources such as `status` are not covered. The webhook is in effect when this returns.
    /// Mutating webhooks run in the order in which they were added.
    ///
    /// If the hook panics, the request fails with 500 and the panic's message, and so does the next
    /// [`wait_idle`](Self::wait_idle).
    ///
    /// # Errors
    ///
    /// On the simulator, which has no admission, and if the resource is not served.
    pub fn mutating_webhook(
        &self,
        resource: &str,
        hook: impl Fn(&Admission, &mut Value) + Send + Sync + 'static,
    ) -> Result<Webhook, Error> {
        self.add_webhook("mutating_webhook", resource, Hook::Mutating(Box::new(hook)))
    }

    /// Runs `hook` as a validating admission webhook, which may deny an object that the server has found valid.
    ///
    /// It covers the same requests as a [`mutating_webhook`](Self::mutating_webhook), and a panic has the same effect.
    ///
    /// ```no_run
    /// use informer_testkit::{Cluster, Denial};
    ///
    /// let cluster = Cluster::real()?;
    /// let _webhook = cluster.validating_webhook("configmaps", |request, _map| match request.old {
    ///     Some(_) => Err(Denial::forbidden("ConfigMaps may not change")),
    ///     None => Ok(()),
    /// })?;
    /// # Ok::<(), informer_testkit::Error>(())
    /// ```
    ///
    /// # Errors
    ///
    /// On the simulator, which has no admission, and if the resource is not served.
    pub fn validating_webhook(
        &self,
        resource: &str,
        hook: impl Fn(&Admission, &Value) -> Result<(), Denial> + Send + Sync + 'static,
    ) -> Result<Webhook, Error> {
        self.add_webhook("validating_webhook", resource, Hook::Validating(Box::new(hook)))
    }

    fn add_webhook(&self, method: &str, resource: &str, hook: Hook) -> Result<Webhook, Error> {
        let real = self.require_real(method)?;
        let resource = lookup(&mut &**real, resource)?;
        let registration = real.add_webhook(resource, hook)?;
        Ok(Webhook { real: Arc::downgrade(real), registration })
    }
}

impl Drop for Webhook {
    fn drop(&mut self) {
        let removed = self.real.upgrade().map_or(Ok(()), |real| real.remove_webhook(&self.registration));
        if let Err(error) = self.registration.take_panic().and(removed)
            && !std::thread::panicking()
        {
            panic!("{error}");
        }
    }
}

impl fmt::Debug for Webhook {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Webhook").field("name", &self.registration.name).finish_non_exhaustive()
    }
}
