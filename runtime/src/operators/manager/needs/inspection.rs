//! [`inspect`]: asks the server about permissions and CRDs, with requests that every authenticated user may send.

use crate::api::Operation;
use crate::error::Error;
use crate::leader::host::Host;
use informer_core::__private::needs::{
    Access, ExpectedVersion, Findings, Needs, Permission, Reason, RulesReview, Served, Severity,
};
use informer_core::wire::Verb;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// The limit of each request. A replica does not lead before its first check has ended.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

const ACCESS_REVIEWS: &str = "/apis/authorization.k8s.io/v1/selfsubjectaccessreviews";
const RULES_REVIEWS: &str = "/apis/authorization.k8s.io/v1/selfsubjectrulesreviews";
const SUBJECT_REVIEWS: &str = "/apis/authentication.k8s.io/v1/selfsubjectreviews";

type Wanted<'a> = (&'a Permission, &'a Reason);

/// The result of one check.
pub(crate) struct Inspected {
    pub(crate) findings: Findings,
    /// A part is unchecked because of an outage, and not because the server refuses or lacks the request.
    pub(crate) was_interrupted: bool,
}

/// Checks `needs` once. A CRD that is not installed gets the severity `missing_definition`.
pub(crate) async fn inspect(host: &dyn Host, needs: &Needs, missing_definition: Severity) -> Inspected {
    let mut inspection = Inspection { host, findings: Findings::default(), documents: BTreeMap::new() };
    let mut failures = Vec::new();
    for expected in needs.expected_versions() {
        if let Err(error) = inspection.check_definition(&expected, missing_definition).await {
            let is_outage = is_outage(&error);
            failures.push((format!("the CRD {}", expected.name()), error));
            // Each further one would wait for its timeout too.
            if is_outage {
                break;
            }
        }
    }
    if let Err(error) = inspection.check_permissions(needs).await {
        failures.push(("the permissions".into(), error));
    }
    let was_interrupted = failures.iter().any(|(_, error)| is_outage(error));
    if !was_interrupted {
        inspection.findings.user = inspection.user().await;
    }
    let mut findings = inspection.findings;
    findings.unchecked.extend(failures.into_iter().map(|(part, error)| format!("cannot check {part}: {error}")));
    Inspected { findings, was_interrupted }
}

fn is_outage(error: &Error) -> bool {
    if let Error::Api(refused) = error { matches!(refused.status.code, 401 | 429 | 500..) } else { true }
}

/// One check in progress.
struct Inspection<'a> {
    host: &'a dyn Host,
    findings: Findings,
    /// The responses by their paths, because the CRDs of a group share them. Empty after a 404.
    documents: BTreeMap<String, Vec<u8>>,
}

impl Inspection<'_> {
    async fn check_definition(&mut self, expected: &ExpectedVersion<'_>, missing: Severity) -> Result<(), Error> {
        let api_version = expected.api_version();
        let resources = serde_json::from_slice(self.document(format!("/apis/{api_version}")).await?);
        let Served::Yes(mut lacking) = expected.compare_discovery(&resources.unwrap_or_default()) else {
            self.findings.add_missing_definition(expected, missing);
            return Ok(());
        };
        let document = self.document(format!("/openapi/v3/apis/{api_version}")).await;
        let result = document.map(|document| expected.compare_schema(document)).map(|schema| match schema {
            Some(fields) => lacking.extend(fields),
            None => self.findings.unchecked.push(format!(
                "cannot check the CRD {}: the server has not published its schema under /openapi/v3",
                expected.name()
            )),
        });
        self.findings.add_outdated_definition(expected, &lacking);
        result
    }

    async fn document(&mut self, path: String) -> Result<&[u8], Error> {
        if !self.documents.contains_key(&path) {
            let body = match self.host.send(Operation::raw(Verb::Get, &path)?, REQUEST_TIMEOUT).await {
                Err(error) if error.has_status(404) => Vec::new(),
                response => response?,
            };
            self.documents.insert(path.clone(), body);
        }
        Ok(&self.documents[&path])
    }

    /// One access review for each verb and namespace would take seconds, so each namespace gets one rules review.
    async fn check_permissions(&mut self, needs: &Needs) -> Result<(), Error> {
        let wanted: Vec<Wanted<'_>> = needs.permissions().collect();
        let (cluster_wide, mut namespaced): (Vec<_>, Vec<_>) =
            wanted.into_iter().partition(|(it, _)| it.namespace.is_empty());
        let mut denied = Vec::new();
        for wanted in cluster_wide {
            if !self.is_allowed(wanted.0).await? {
                denied.push(wanted);
            }
        }
        self.drop_granted_cluster_wide(&mut namespaced).await?;
        let mut confirmed = BTreeSet::new();
        for in_namespace in namespaced.chunk_by(|a, b| a.0.namespace == b.0.namespace) {
            let rules = self.rules(&in_namespace[0].0.namespace).await?;
            for wanted @ (permission, _) in in_namespace.iter().filter(|(it, _)| !rules.allows(&it.access)) {
                let is_certain = rules.is_complete() && confirmed.contains(&permission.access);
                if is_certain || !self.is_allowed(permission).await? {
                    confirmed.insert(&permission.access);
                    denied.push(*wanted);
                }
            }
        }
        self.findings.add_denials(&denied);
        Ok(())
    }

    /// Asks for the whole cluster first, if that can save requests.
    async fn drop_granted_cluster_wide(&self, wanted: &mut Vec<Wanted<'_>>) -> Result<(), Error> {
        let accesses: BTreeSet<&Access> = wanted.iter().map(|(permission, _)| &permission.access).collect();
        let namespaces: BTreeSet<_> = wanted.iter().map(|(permission, _)| &permission.namespace).collect();
        if namespaces.len() <= accesses.len() {
            return Ok(());
        }
        for access in accesses {
            if self.is_allowed(&Permission { namespace: String::new(), access: access.clone() }).await? {
                wanted.retain(|(permission, _)| permission.access != *access);
            }
        }
        Ok(())
    }

    /// If the server refuses the review, the result allows nothing and is incomplete, so each verb gets an access review.
    async fn rules(&self, namespace: &str) -> Result<RulesReview, Error> {
        match self.review(RULES_REVIEWS, RulesReview::request(namespace)).await {
            Err(error) if is_outage(&error) => Err(error),
            response => Ok(RulesReview(response.unwrap_or_default())),
        }
    }

    async fn is_allowed(&self, permission: &Permission) -> Result<bool, Error> {
        let review = self.review(ACCESS_REVIEWS, permission.review()).await?;
        let allowed = review["status"]["allowed"].as_bool();
        allowed.ok_or_else(|| Error::Context("the response to an access review has no status.allowed".into()))
    }

    async fn user(&self) -> Option<String> {
        let request = json!({"apiVersion": "authentication.k8s.io/v1", "kind": "SelfSubjectReview"});
        Some(self.review(SUBJECT_REVIEWS, request).await.ok()?["status"]["userInfo"]["username"].as_str()?.into())
    }

    async fn review(&self, path: &str, body: Value) -> Result<Value, Error> {
        let response = self.host.send(Operation::raw(Verb::Create, path)?.with_json(&body)?, REQUEST_TIMEOUT).await?;
        Ok(serde_json::from_slice(&response).unwrap_or_default())
    }
}
