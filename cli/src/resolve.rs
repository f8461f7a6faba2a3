//! Turns the resource name on the command line into a [`Resource`].

use crate::output::Wake;
use crate::{StartError, print_message};
use informer_blocking::connection::HttpVersion;
use informer_blocking::{Client, Config};
use informer_core::Resource;
use std::sync::mpsc::{self, Receiver, Sender, SyncSender};
use std::thread;
use std::time::Duration;

/// The timeout of each discovery request, so that an unresponsive API group delays the command only briefly.
const TIMEOUT: Duration = Duration::from_secs(15);

/// How often discovery is repeated for a resource that is not installed yet.
const RETRY: Duration = Duration::from_secs(5);

/// Resolves `name`, through discovery only if it cannot be parsed. Returns `None` if the command is stopped first.
pub(crate) fn resolve(
    name: &str,
    config: &Config,
    wake: Sender<Wake>,
    woken: &Receiver<Wake>,
) -> Result<Option<Resource>, StartError> {
    if let Ok(resource) = name.parse() {
        return Ok(Some(resource));
    }
    let client = connect(config)?;
    let name = name.to_owned();
    thread::spawn(move || drop(wake.send(Wake::Resolved(discover(&client, &name)))));
    loop {
        match woken.recv() {
            Ok(Wake::Resolved(result)) => return Ok(Some(result?)),
            Ok(Wake::Store | Wake::Corrected { .. }) => {}
            Ok(Wake::Stop | Wake::Failed(_)) | Err(_) => return Ok(None),
        }
    }
}

/// Checks a name such as `deployment.v1.apps`, which was taken for a namespaced plural so that it needs no discovery.
///
/// Send the message of each 403 and 404 to the returned channel. If discovery knows the name under another path, the watch
/// at `index` is corrected. Otherwise the message, if there is one, is printed.
pub(crate) fn correct_on_refusal(
    assumed: Resource,
    has_namespace: bool,
    index: usize,
    config: &Config,
    wake: Sender<Wake>,
) -> Result<SyncSender<Option<String>>, StartError> {
    /// How many refusals may wait for a slow discovery.
    const BACKLOG: usize = 4;
    let client = connect(config)?;
    let name = format!("{}.{}.{}", assumed.plural, assumed.version, assumed.group);
    let (refused, refusals) = mpsc::sync_channel(BACKLOG);
    thread::spawn(move || {
        for message in refusals {
            let found = client.discover().ok().and_then(|all| Some(all.resolve(&name).ok()?.resource.clone()));
            // A watch with the right path may have synced, and its replacement would not report what was deleted since.
            let has_other_path =
                |found: &Resource| found.plural != assumed.plural || has_namespace && !found.namespaced;
            if let Some(resource) = found.filter(has_other_path) {
                _ = wake.send(Wake::Corrected { index, resource });
                return;
            }
            if let Some(message) = message {
                print_message(format_args!("informer: {message}"));
            }
        }
    });
    Ok(refused)
}

fn connect(config: &Config) -> Result<Client, StartError> {
    Ok(Client::connect(config.clone().with_http_version(HttpVersion::Http1))?.timeout(TIMEOUT))
}

/// Finds `name` through discovery, and keeps trying if it may be a custom resource that is not installed yet.
fn discover(client: &Client, name: &str) -> Result<Resource, String> {
    // The group of a custom resource always contains a dot.
    let names_custom_resource = name.matches('.').count() >= 2;
    let mut reported = None;
    loop {
        let is_waiting = reported.is_some();
        let problem = match client.discover().as_ref().map(|discovery| discovery.resolve(name)) {
            Ok(Ok(found)) if found.supports("list") => return Ok(found.resource.clone()),
            Ok(Ok(found)) => {
                return Err(format!("{} cannot be listed; its verbs are {:?}", found.resource, found.verbs));
            }
            Ok(Err(error)) if is_waiting || names_custom_resource && error.suggestions().is_empty() => {
                error.to_string()
            }
            Ok(Err(error)) => return Err(error.to_string()),
            Err(error) if is_waiting => error.to_string(),
            Err(error) => return Err(format!("cannot look up the resource {name:?}: {error}")),
        };
        if reported.as_ref() != Some(&problem) {
            print_message(format_args!("informer: {problem}; waiting for the resource to appear"));
        }
        reported = Some(problem);
        thread::sleep(RETRY);
    }
}
