//! ServiceAccount tokens, and the requests that RBAC denies.

use super::gateway::{Gateway, Target};
use super::http::header;
use super::{Real, poll};
use crate::error::Error;
use crate::objects::{key, path, text};
use informer_core::Resource;
use informer_runtime::Config;
use informer_runtime::client::config::Secret;
use informer_sim::HttpRequest;
use serde_json::{Value, json};
use std::sync::atomic::{AtomicU64, Ordering};

const SERVICE_ACCOUNTS: Resource = Resource::namespaced("", "v1", "serviceaccounts", "ServiceAccount");

/// Longer than any test.
const TOKEN_SECONDS: u64 = 7 * 24 * 3_600;

const LEASE_GROUP: &str = "coordination.k8s.io";

const MAX_DENIALS: usize = 100;

/// What the authorizer, the escalation check and the two checks of owner references say.
const DENIAL_PHRASES: [&str; 4] =
    ["\" cannot ", "attempting to grant RBAC permissions", "cannot set an ownerRef", "cannot set blockOwnerDeletion"];

/// The start of the names of the objects that [`Real::await_rbac`] creates.
pub(super) const MARKER: &str = "informer-testkit-marker-";

#[derive(Clone, Debug)]
pub(crate) struct Identity {
    pub(super) token: Secret,
    pub(super) namespace: String,
}

impl Real {
    pub(crate) fn service_account(&self, name: &str) -> Result<Identity, Error> {
        let key = key(&SERVICE_ACCOUNTS, name);
        let request = json!({"spec": {"expirationSeconds": TOKEN_SECONDS}});
        let response = self.gateway.send_json("POST", &format!("{}/token", path(&SERVICE_ACCOUNTS, &key)), &request)?;
        self.tokens.fetch_add(1, Ordering::SeqCst);
        self.await_rbac()?;
        Ok(Identity { token: text(&response, "/status/token").into(), namespace: key.namespace().into() })
    }

    /// Waits until the authorizer has seen every earlier change. It has one cache for each of the four RBAC kinds, so this
    /// creates one more object of each, waits until they grant access, and deletes them.
    pub(super) fn await_rbac(&self) -> Result<(), Error> {
        static MARKERS: AtomicU64 = AtomicU64::new(0);
        if self.tokens.load(Ordering::SeqCst) == 0 || !self.gateway.record().rbac_changed {
            return Ok(());
        }
        for (kind, scope) in [("Role", "/namespaces/kube-system"), ("ClusterRole", "")] {
            let name = format!("{MARKER}{}", MARKERS.fetch_add(1, Ordering::Relaxed));
            let roles = format!("/apis/rbac.authorization.k8s.io/v1{scope}/{}", kind.to_lowercase());
            let rules = json!([{"apiGroups": [""], "resources": [name], "verbs": ["get"]}]);
            let (role, subjects) = (json!({"kind": kind, "name": name}), json!([{"kind": "User", "name": name}]));
            let markers = [
                (format!("{roles}s"), json!({"metadata": {"name": name}, "rules": rules})),
                (
                    format!("{roles}bindings"),
                    json!({"metadata": {"name": name}, "roleRef": role, "subjects": subjects}),
                ),
            ];
            markers.iter().try_for_each(|(path, body)| self.gateway.send_json("POST", path, body).map(drop))?;
            let access = json!({"namespace": "kube-system", "resource": name, "verb": "get"});
            let review = json!({"spec": {"user": name, "resourceAttributes": access}});
            poll("the RBAC rules are in effect", || {
                let path = "/apis/authorization.k8s.io/v1/subjectaccessreviews";
                Ok((self.gateway.send_json("POST", path, &review)?["status"]["allowed"] == true).then_some(()))
            })?;
            for (path, _) in markers.iter().rev() {
                self.gateway.send_json("DELETE", &format!("{path}/{name}"), &json!({}))?;
            }
        }
        let mut record = self.gateway.record();
        record.rbac_changed = false;
        record.denied.clear();
        Ok(())
    }
}

impl Gateway {
    /// Records a 403 response if it comes from RBAC, and not from admission or a quota.
    pub(super) fn note_denial(&self, body: &[u8]) {
        let status: Value = serde_json::from_slice(body).unwrap_or_default();
        let (message, mut record) = (text(&status, "/message"), self.record());
        let is_rbac = DENIAL_PHRASES.iter().any(|phrase| message.contains(phrase));
        if is_rbac && record.denied.len() < MAX_DENIALS {
            record.denied.insert(format!("403 Forbidden: {message}"));
        }
    }

    /// The denied requests since the last call, or since the last change to the rules.
    pub(crate) fn take_denials(&self) -> Vec<String> {
        std::mem::take(&mut self.record().denied).into_iter().collect()
    }

    /// A denied request without which a manager cannot acquire a Lease. An elector that may not list or watch polls instead.
    pub(crate) fn take_lease_denial(&self, is_sharded: bool) -> Option<String> {
        let is_fatal = |denial: &&String| {
            denial.contains("resource \"leases\"")
                && !denial.contains("cannot watch ")
                && (is_sharded || !denial.contains("cannot list "))
        };
        let mut record = self.record();
        let denial = record.denied.iter().find(is_fatal)?.clone();
        record.denied.take(&denial)
    }

    /// Records a successful create if it is that of a Lease.
    pub(super) fn note_create(&self, request: &HttpRequest, Target { resource, key, .. }: &Target) {
        let credentials = header(&request.headers, "authorization").unwrap_or_default();
        if resource.group == LEASE_GROUP && resource.plural == "leases" && !credentials.ends_with(&self.token) {
            self.record().created_leases.insert((credentials.into(), key.clone()));
        }
    }

    /// Fails if this client may not update a Lease that it has created. Its first renewal may come after the test's end.
    pub(crate) fn check_lease_renewal(&self, config: &Config) -> Result<(), Error> {
        let Ok(Some(own)) = config.authorization(false) else { return Ok(()) };
        let leases = self.record().created_leases.clone();
        for lease @ (credentials, key) in leases.iter().filter(|(credentials, _)| credentials == own.expose()) {
            let access = json!({
                "group": LEASE_GROUP, "resource": "leases", "verb": "update", "namespace": key.namespace(), "name": key.name(),
            });
            let review = HttpRequest::new("POST", "/apis/authorization.k8s.io/v1/selfsubjectaccessreviews")
                .header("authorization", credentials)
                .body(json!({"spec": {"resourceAttributes": access}}).to_string());
            let response = self.call(review).map_err(|refusal| Error::setup("an access review", refusal.message))?;
            if response["status"]["allowed"] != true {
                let cause = format!("its account cannot update resource \"leases\" in API group {LEASE_GROUP:?}");
                return Err(Error::setup(format_args!("the manager cannot renew the Lease {key}"), cause));
            }
            self.record().created_leases.remove(lease);
        }
        Ok(())
    }
}
