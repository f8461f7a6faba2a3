//! [`inspect`]: asks the server about permissions and CRDs, with requests that every authenticated user may send.

use crate::base::error::Error;
use crate::client::api::Operation;
use crate::operators::leader::host::Host;
use informer_core::wire::Verb;
use informer_operator::__private::needs::{
    Access, Differences, ExpectedVersion, Findings, Needs, Permission, RulesReview, Served, Severity, Suspect, Usage,
};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// The limit of each request. A replica does not lead before its first check has ended.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

const ACCESS_REVIEWS: &str = "/apis/authorization.k8s.io/v1/selfsubjectaccessreviews";
const RULES_REVIEWS: &str = "/apis/authorization.k8s.io/v1/selfsubjectrulesreviews";
const SUBJECT_REVIEWS: &str = "/apis/authentication.k8s.io/v1/selfsubjectreviews";

/// The result of one check.
pub(crate) struct Inspected {
    pub(crate) findings: Findings,
    /// A part is unchecked because of an outage, and not because the server refuses or lacks the request.
    pub(crate) was_interrupted: bool,
    /// The server has not published the schema of a CRD yet.
    pub(crate) awaits_schema: bool,
}

/// Checks `needs` once. A missing CRD or permission gets at most the severity `limit`.
pub(crate) async fn inspect(host: &dyn Host, needs: &Needs, limit: Severity) -> Inspected {
    let mut inspection = Inspection::new(host);
    let mut failures = Vec::new();
    for expected in needs.expected_versions() {
        if let Err(error) = inspection.check_definition(&expected, limit).await {
            let is_outage = is_outage(&error);
            failures.push((format!("the CRD {}", expected.name()), error));
            // Each further one would wait for its timeout too.
            if is_outage {
                break;
            }
        }
    }
    if let Err(error) = inspection.check_permissions(needs, limit).await {
        failures.push(("the permissions".into(), error));
    }
    let was_interrupted = failures.iter().any(|(_, error)| is_outage(error));
    if !was_interrupted {
        inspection.findings.user = inspection.user().await;
    }
    let mut findings = inspection.findings;
    let awaits_schema = !findings.unchecked.is_empty();
    findings.unchecked.extend(failures.into_iter().map(|(part, error)| format!("cannot check {part}: {error}")));
    Inspected { findings, was_interrupted, awaits_schema }
}

/// Finds the missing permissions behind `refused` requests. A quota, a policy and a tenant's Role respond with 403 too.
pub(super) async fn explain(
    host: &dyn Host,
    needs: &Needs,
    refused: &BTreeSet<Access>,
    usage: &Usage,
) -> Result<Findings, Error> {
    let mut inspection = Inspection::new(host);
    'suspects: for Suspect { declared, elsewhere } in needs.suspects(refused, usage) {
        for permission in declared.iter().map(|(permission, _)| *permission).chain(&elsewhere).collect::<Vec<_>>() {
            if inspection.is_allowed(permission).await? {
                continue 'suspects;
            }
        }
        inspection.findings.add_denials(&declared);
    }
    Ok(inspection.findings)
}

pub(crate) fn is_outage(error: &Error) -> bool {
    if let Error::Api(refused) = error { matches!(refused.status.code, 401 | 429 | 500..) } else { true }
}

/// One check in progress.
struct Inspection<'a> {
    host: &'a dyn Host,
    findings: Findings,
    /// The responses by their paths, because the CRDs of a group share them. Empty after a 404.
    documents: BTreeMap<String, Vec<u8>>,
}

impl<'a> Inspection<'a> {
    fn new(host: &'a dyn Host) -> Self {
        Inspection { host, findings: Findings::default(), documents: BTreeMap::new() }
    }

    async fn check_definition(&mut self, expected: &ExpectedVersion<'_>, missing: Severity) -> Result<(), Error> {
        let api_version = expected.api_version();
        let resources = serde_json::from_slice(self.document(format!("/apis/{api_version}")).await?);
        let Served::Yes(lacking) = expected.compare_discovery(&resources.unwrap_or_default()) else {
            self.findings.add_missing_definition(expected, missing);
            return Ok(());
        };
        self.findings.add_differences(expected, &Differences { lacking, later_release: None });
        match expected.compare_schema(self.document(format!("/openapi/v3/apis/{api_version}")).await?) {
            Some(differences) => self.findings.add_differences(expected, &differences),
            None => self.findings.unchecked.push(format!(
                "cannot check the CRD {}: the server has not published its schema under /openapi/v3",
                expected.name()
            )),
        }
        Ok(())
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
    async fn check_permissions(&mut self, needs: &Needs, limit: Severity) -> Result<(), Error> {
        let wanted = needs.permissions().map(|(permission, _)| permission);
        let (cluster_wide, mut namespaced): (Vec<_>, Vec<_>) = wanted.partition(|it| it.namespace.is_empty());
        let mut denied = BTreeSet::new();
        for permission in cluster_wide {
            if !self.is_allowed(permission).await? {
                denied.insert(permission);
            }
        }
        self.drop_granted_cluster_wide(&mut namespaced).await?;
        let mut confirmed = BTreeSet::new();
        for in_namespace in namespaced.chunk_by(|a, b| a.namespace == b.namespace) {
            let rules = self.rules(&in_namespace[0].namespace).await?;
            for &permission in in_namespace.iter().filter(|it| !rules.allows(&it.access)) {
                let is_certain = rules.is_complete() && confirmed.contains(&permission.access);
                if is_certain || !self.is_allowed(permission).await? {
                    confirmed.insert(&permission.access);
                    denied.insert(permission);
                }
            }
        }
        self.findings.add_denials(&needs.weigh(&denied, limit));
        Ok(())
    }

    /// Asks for the whole cluster first, if that can save requests.
    async fn drop_granted_cluster_wide(&self, wanted: &mut Vec<&Permission>) -> Result<(), Error> {
        let accesses: BTreeSet<&Access> = wanted.iter().map(|permission| &permission.access).collect();
        let namespaces: BTreeSet<_> = wanted.iter().map(|permission| &permission.namespace).collect();
        if namespaces.len() <= accesses.len() {
            return Ok(());
        }
        for access in accesses {
            if self.is_allowed(&Permission { namespace: String::new(), access: access.clone() }).await? {
                wanted.retain(|permission| permission.access != *access);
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
