//! Turns the resource name on the command line into a [`Resource`].

use crate::output::Wake;
use crate::{StartError, print_message};
use informer_blocking::connection::HttpVersion;
use informer_blocking::{Client, Config};
use informer_core::Resource;
use std::sync::mpsc::{Receiver, Sender};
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
    if name.is_empty() || !name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-._".contains(&byte)) {
        return Err(
            format!("invalid resource name {name:?}: give one resource, such as pods or deployments.apps").into()
        );
    }
    let client = Client::connect(config.clone().with_http_version(HttpVersion::Http1))?.timeout(TIMEOUT);
    let name = name.to_owned();
    thread::spawn(move || drop(wake.send(Wake::Resolved(discover(&client, &name)))));
    loop {
        match woken.recv() {
            Ok(Wake::Resolved(result)) => return Ok(Some(result?)),
            Ok(Wake::Store) => {}
            Ok(Wake::Stop | Wake::Failed(_)) | Err(_) => return Ok(None),
        }
    }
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
