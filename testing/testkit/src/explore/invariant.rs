//! The user's invariants, and the [`Objects`] that they see.

use crate::cluster::parse;
use crate::error::{BoxError, Error};
use informer_core::{Key, Resource};
use informer_sim::{Server, StoredObject};
use serde_json::Value;
use std::fmt;
use std::sync::{Arc, mpsc};
use std::time::Duration;

/// The server waits for an invariant, so one that blocks must be reported before the controller's request times out.
const CHECK_TIMEOUT: Duration = Duration::from_secs(20);

type Check = dyn Fn(&Objects) -> Result<(), BoxError> + Send + Sync;

#[derive(Clone)]
pub(super) struct Invariant {
    pub(super) name: String,
    pub(super) check: Arc<Check>,
}

pub(super) struct Violation {
    pub(super) name: String,
    pub(super) message: String,
}

/// The objects of the server at one instant, as an [invariant](crate::Explorer::invariant) sees them.
///
/// Resources and objects are named as for a [`Cluster`](crate::Cluster).
pub struct Objects(Vec<(Resource, Vec<Arc<StoredObject>>)>);

impl Objects {
    /// An object, or `None` if it does not exist.
    ///
    /// # Errors
    ///
    /// If the resource is not served.
    pub fn get(&self, resource: &str, name: &str) -> Result<Option<Value>, Error> {
        let (resource, objects) = self.find(resource)?;
        let (namespace, name) = name.split_once('/').unwrap_or(("default", name));
        let key = Key::new(if resource.namespaced { namespace } else { "" }, name);
        Ok(objects.iter().find(|object| *object.key() == key).map(|object| parse(object)))
    }

    /// The objects of all namespaces, ordered by key.
    ///
    /// # Errors
    ///
    /// If the resource is not served.
    pub fn list(&self, resource: &str) -> Result<Vec<Value>, Error> {
        Ok(self.find(resource)?.1.iter().map(|object| parse(object)).collect())
    }

    fn find(&self, name: &str) -> Result<&(Resource, Vec<Arc<StoredObject>>), Error> {
        let found = self.0.iter().find(|(it, _)| it.plural == name || it.kind == name || it.to_string() == name);
        found.ok_or_else(|| Error::Setup(format!("resource {name:?} is not served")))
    }
}

impl fmt::Debug for Objects {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Objects").finish_non_exhaustive()
    }
}

/// Returns the first invariant that does not hold. Each runs on its own thread, which contains a panic or a deadlock.
pub(super) fn check(invariants: &[Invariant], server: &Server, timeout: Duration) -> Result<Option<Violation>, Error> {
    if invariants.is_empty() {
        return Ok(None);
    }
    let objects = Arc::new(Objects(server.resources().map(|it| (it.clone(), server.list(it))).collect()));
    for Invariant { name, check } in invariants {
        let (check, objects, (sender, result)) = (Arc::clone(check), Arc::clone(&objects), mpsc::channel());
        let thread = std::thread::spawn(move || _ = sender.send(check(&objects)));
        let message = match result.recv_timeout(timeout.min(CHECK_TIMEOUT)) {
            Ok(Ok(())) => continue,
            Ok(Err(error)) if error.is::<Error>() => {
                return Err(Error::setup(format_args!("invariant {name:?}"), error));
            }
            Ok(Err(error)) => error.to_string(),
            Err(mpsc::RecvTimeoutError::Disconnected) => {
                let panic = thread.join().err();
                let text = panic.as_ref().and_then(|panic| {
                    panic.downcast_ref::<String>().map(String::as_str).or(panic.downcast_ref::<&str>().copied())
                });
                text.unwrap_or("it panicked").into()
            }
            Err(mpsc::RecvTimeoutError::Timeout) => {
                return Err(Error::Timeout(format!(
                    "invariant {name:?} does not return; it must not use a client, nor a lock that is held during an API call"
                )));
            }
        };
        return Ok(Some(Violation { name: name.clone(), message }));
    }
    Ok(None)
}
