//! The errors that a user sees when the server or the client rejects a connection or a request.

use crate::harness::{cluster, eventually};
use crate::sync::CONFIG_MAPS;
use crate::watcher::Watcher;
use informer_core::{DynamicObject, Resource};
use informer_runtime::informers::informer::InformerSpec;
use std::time::Duration;

/// Returns the error of `synced` after the first failure.
fn failure_of<T: Send + Sync + 'static>(watcher: &Watcher<T>) -> String {
    eventually(&format!("{} fails", watcher.name), || {
        // A rejected streaming list is followed at once by a paged list. Wait for that one to fail too.
        let failure = watcher.informer().last_failure().filter(|failure| failure.retry_in != Some(Duration::ZERO));
        failure.ok_or_else(|| format!("{}", watcher.informer().phase()))
    });
    let error = watcher.synced(Duration::from_millis(10)).expect_err("an informer without a list is not synced");
    println!("{}: {error}", watcher.name);
    error.to_string()
}

/// Starts informers as `user` on each runtime, and checks that the error of `synced` is one line with the expected
/// text.
fn refused(user: &str, resource: &Resource, parts: &[&str]) {
    let cluster = cluster();
    let spec = || InformerSpec::<DynamicObject>::of(resource.clone());
    let watchers = Watcher::pair(&cluster.config(user), None, spec).unwrap_or_else(|error| panic!("{user}: {error}"));
    for watcher in watchers {
        let error = failure_of(&watcher);
        for part in parts {
            assert!(error.contains(part), "{user}, {}: {part:?} is missing in: {error}", watcher.name);
        }
        assert!(!error.contains('\n'), "{error}");
        assert!(!watcher.informer().has_synced());
        assert_eq!(watcher.cached().len(), 0);
        watcher.stop();
    }
}

#[test]
#[ignore = "needs a real API server"]
fn unknown_token_is_reported() {
    refused("wrong-token", &CONFIG_MAPS, &["configmaps", "401 Unauthorized", "check the token"]);
}

#[test]
#[ignore = "needs a real API server"]
fn token_without_permissions_is_reported() {
    refused(
        "nobody",
        &CONFIG_MAPS,
        &[
            "configmaps",
            "403 Forbidden",
            r#"User "nobody" cannot list resource "configmaps""#,
            r#"grant the verb "list""#,
        ],
    );
}

#[test]
#[ignore = "needs a real API server"]
fn client_certificate_without_permissions_is_reported() {
    refused("nobody-cert", &CONFIG_MAPS, &["configmaps", "403 Forbidden", r#"User "nobody-by-certificate""#]);
}

#[test]
#[ignore = "needs a real API server"]
fn missing_credentials_are_reported() {
    refused("anonymous", &CONFIG_MAPS, &["configmaps", "403 Forbidden", r#"User "system:anonymous""#]);
}

#[test]
#[ignore = "needs a real API server"]
fn unknown_resource_is_reported() {
    let gadgets = Resource::namespaced("nowhere.example.com", "v1", "gadgets", "Gadget");
    refused("admin", &gadgets, &["gadgets", "404 NotFound", "check that the resource is installed", "(here: gadgets)"]);
}

#[test]
#[ignore = "needs a real API server"]
fn expired_client_certificate_is_reported() {
    refused("expired-cert", &CONFIG_MAPS, &["configmaps", "401 Unauthorized", "client certificate"]);
}

#[test]
#[ignore = "needs a real API server"]
fn client_certificate_from_another_ca_is_reported() {
    refused("foreign-cert", &CONFIG_MAPS, &["configmaps", "401 Unauthorized", "client certificate"]);
}

#[test]
#[ignore = "needs a real API server"]
fn untrusted_server_is_reported() {
    refused("wrong-ca", &CONFIG_MAPS, &["configmaps", "certificate", "certificate-authority"]);
}

#[test]
#[ignore = "needs a real API server"]
fn unreachable_server_is_reported() {
    let cluster = cluster();
    cluster.kill();
    let config = cluster.config("admin");
    let spec = || InformerSpec::<DynamicObject>::of(CONFIG_MAPS);
    for watcher in Watcher::pair(&config, None, spec).unwrap() {
        let error = failure_of(&watcher);
        for part in ["configmaps", "ConnectionRefused", "check the server's address"] {
            assert!(error.contains(part), "{}: {part:?} is missing in: {error}", watcher.name);
        }
        watcher.stop();
    }
}
