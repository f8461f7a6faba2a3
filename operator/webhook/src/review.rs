//! [`Review`]: what a function knows of a request besides the object.

use crate::BoxError;
use informer_core::{Key, Object};
use informer_tokio::Client;
use serde::Deserialize;
use std::fmt;
use std::sync::{Arc, Mutex, PoisonError};
use tokio::runtime::Handle;
use tokio::time::{Instant, timeout_at};

/// The context of one call of a validator or mutator. See the example on [`Webhooks`](crate::Webhooks).
#[doc(alias = "AdmissionRequest")]
pub struct Review<T> {
    pub(crate) old: Option<T>,
    pub(crate) context: Arc<Context>,
}

/// What the functions of one request share.
pub(crate) struct Context {
    pub(crate) user: User,
    pub(crate) namespace: String,
    pub(crate) is_dry_run: bool,
    pub(crate) warnings: Mutex<Vec<String>>,
    pub(crate) host: Host,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct User {
    username: String,
    groups: Vec<String>,
}

/// What runs a request.
#[derive(Clone)]
pub(crate) struct Host {
    pub(crate) runtime: Handle,
    pub(crate) deadline: Instant,
    /// The error says why there is none.
    pub(crate) client: Arc<Result<Client, String>>,
}

/// A function has not returned in time.
#[derive(Debug)]
pub(crate) struct TimedOut;

impl<T> Review<T> {
    /// The stored object, in an update. If that does not convert or fit `T`, this is `None` and the user gets a warning,
    /// so that the object can be repaired.
    pub fn old(&self) -> Option<&T> {
        self.old.as_ref()
    }

    /// The name of the user who has sent the request.
    pub fn user(&self) -> &str {
        &self.context.user.username
    }

    /// That user's groups.
    pub fn groups(&self) -> &[String] {
        &self.context.user.groups
    }

    /// The object's namespace, which is empty for a cluster-scoped kind.
    pub fn namespace(&self) -> &str {
        &self.context.namespace
    }

    /// True if the object will not be stored. Any other request can still be refused later, so cause no side effects.
    pub fn is_dry_run(&self) -> bool {
        self.context.is_dry_run
    }

    /// Shows the user a warning, whether or not the request is refused.
    pub fn warn(&self, message: impl fmt::Display) {
        self.context.warn(message.to_string());
    }

    /// Reads an object from the API server, and blocks until the response. It needs a [permission](crate::Webhooks::need).
    ///
    /// # Errors
    ///
    /// If the request fails or the function's time is over. An object that does not exist is `None`.
    ///
    /// # Panics
    ///
    /// In an async function, which uses [`client`](Self::client) instead.
    pub fn get<K: Object>(&self, key: &Key) -> Result<Option<K>, BoxError> {
        self.context.block_on(async { Ok(self.client()?.api::<K>().get_opt(key).await?) })
    }

    /// A client of the API server for an async function, with the [permissions](crate::Webhooks::need) of the webhooks.
    ///
    /// # Errors
    ///
    /// If there is no cluster, as in [`Webhooks::admit`](crate::Webhooks::admit).
    pub fn client(&self) -> Result<&Client, BoxError> {
        self.context.client()
    }
}

impl Context {
    pub(crate) fn client(&self) -> Result<&Client, BoxError> {
        (*self.host.client).as_ref().map_err(|cause| format!("the webhook has no client: {cause}").into())
    }

    /// Runs `work` on the function's thread, and cancels it at the request's deadline.
    pub(crate) fn block_on<R>(&self, work: impl Future<Output = Result<R, BoxError>>) -> Result<R, BoxError> {
        let Host { runtime, deadline, .. } = &self.host;
        runtime.block_on(async { timeout_at(*deadline, work).await.map_err(|_| TimedOut)? })
    }

    pub(crate) fn warn(&self, message: String) {
        // The API server drops a warning that has a control character.
        let message = message.replace(char::is_control, " ");
        self.warnings.lock().unwrap_or_else(PoisonError::into_inner).push(message);
    }

    pub(crate) fn take_warnings(&self) -> Vec<String> {
        std::mem::take(&mut self.warnings.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

impl<T> fmt::Debug for Review<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "review of a request by {:?}", self.user())
    }
}

impl fmt::Display for TimedOut {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the webhook's function has timed out")
    }
}

impl std::error::Error for TimedOut {}
