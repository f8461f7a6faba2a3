//! Joins a cluster for each kubeconfig Secret, and leaves it when the Secret changes or goes away.

use crate::copies::{self, Target};
use informer_tokio::RunningController;
use informer_tokio::prelude::*;
use informer_tokio::queues::RateLimiter;
use informer_tokio::triggers::{SourceHandle, itself};
use k8s_openapi::api::core::v1::{ConfigMap, Namespace, Secret};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// Marks a Secret whose key `kubeconfig` describes a member.
pub(crate) const MEMBER_LABEL: &str = "hub.example.com/member";

/// How long a write to a silent member occupies a worker.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);

/// The default backoff grows to many minutes, and a member that returns would wait that long for a failed write.
const MAX_RETRY_DELAY: Duration = Duration::from_secs(30);

/// The clusters that this replica has joined.
#[derive(Default)]
pub(crate) struct Hub {
    /// By the key of their Secret. A cluster that could not be joined is `None`, so that the metrics still show it.
    members: Mutex<BTreeMap<Key, Option<Member>>>,
}

/// A joined cluster. Dropping it leaves the cluster, and keeps the copies there.
struct Member {
    kubeconfig: String,
    factory: Factory,
    controller: RunningController,
    source: SourceHandle,
}

impl Drop for Member {
    /// None of these calls waits, so a reconciler may make them.
    fn drop(&mut self) {
        self.controller.abort();
        self.source.remove();
        self.factory.request_stop();
    }
}

/// Leaves all clusters when it is dropped, which also happens if its leader task is cancelled.
///
/// A standby does not reconcile, so it would keep using a Secret that was deleted. Its next term joins the clusters again.
pub(crate) struct Term(Arc<Hub>);

impl Drop for Term {
    fn drop(&mut self) {
        self.0.members().clear();
    }
}

/// Makes the membership of one cluster match its Secret. It sends nothing to that cluster, which may be down.
pub(crate) async fn reconcile(
    key: Key,
    cx: Context<Secret>,
    hub: Arc<Hub>,
    originals: Informer<ConfigMap>,
) -> Result<Outcome, ReconcileError> {
    let secret = cx.get(&key);
    let kubeconfig = secret.as_deref().and_then(kubeconfig_of);
    let is_unchanged =
        hub.members().get(&key).and_then(Option::as_ref).is_some_and(|member| Some(&*member.kubeconfig) == kubeconfig);
    if is_unchanged {
        return Ok(Outcome::done());
    }

    // Leave first, so that the old credentials are not used even if the new ones are invalid.
    let previous = if secret.is_some() { hub.members().insert(key.clone(), None) } else { hub.members().remove(&key) };
    if let Some(member) = previous.flatten() {
        drop(member);
        tracing::info!("left the cluster, which cancels its running reconciles");
    }
    if secret.is_none() {
        return Ok(Outcome::done());
    }
    let kubeconfig =
        kubeconfig.ok_or_else(|| ReconcileError::give_up("the Secret has no text in the key kubeconfig"))?;

    // Several hubs may share a member. The uid of its namespace distinguishes this one.
    let namespace = cx.client().api::<Namespace>().get(&Key::new("", key.namespace())).await?;
    let hub_id = namespace.metadata.uid.ok_or_else(|| ReconcileError::retry("the namespace has no uid"))?;

    let member = Member::join(&key, kubeconfig, hub_id, originals)?;
    tracing::info!("joined the cluster at {}", member.factory.client().config().server);
    hub.members().insert(key, Some(member));
    Ok(Outcome::done())
}

fn kubeconfig_of(secret: &Secret) -> Option<&str> {
    let value = secret.data.as_ref()?.get("kubeconfig")?;
    str::from_utf8(&value.0).ok()
}

impl Hub {
    /// Whether each member's cache has synced and follows its server, by the name of its Secret.
    pub(crate) fn health(&self) -> BTreeMap<String, bool> {
        let is_healthy = |member: &Member| member.factory.health().is_healthy();
        self.members()
            .iter()
            .map(|(key, member)| (key.name().into(), member.as_ref().is_some_and(is_healthy)))
            .collect()
    }

    pub(crate) fn term(self: &Arc<Self>) -> Term {
        Term(Arc::clone(self))
    }

    fn members(&self) -> MutexGuard<'_, BTreeMap<Key, Option<Member>>> {
        self.members.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Member {
    fn join(
        secret: &Key,
        kubeconfig: &str,
        hub_id: String,
        originals: Informer<ConfigMap>,
    ) -> Result<Member, ReconcileError> {
        // This refuses a kubeconfig that would run a program or read a file in our Pod.
        let config = Config::from_kubeconfig_str(kubeconfig, None).map_err(ReconcileError::give_up)?;
        let client = Client::connect(config)?.timeout(REQUEST_TIMEOUT);
        let factory = Factory::with_options(client.clone(), FactoryOptions::default().member_cluster());

        let ours: LabelSelector = format!("{}={hub_id}", copies::OWNER_LABEL).parse()?;
        let spec = InformerSpec::new().namespace(secret.namespace()).labels(&ours);
        let cache = factory.informer_with(spec);

        // Each member has a controller of its own, so one that hangs occupies only its own workers.
        let target = Arc::new(Target { api: client.api(), copies: cache.clone(), hub_id });
        let controller = Controller::new(originals)
            .named(&format!("copies-{}", secret.name()))
            .read_own_writes(Duration::from_secs(5))
            .reconcile_deadline(Duration::from_secs(60))
            .rate_limiter(RateLimiter::exponential(Duration::from_millis(200), MAX_RETRY_DELAY))
            .start(move |key, cx| copies::reconcile(key, cx, Arc::clone(&target)));

        // A copy has the key of its original. So a copy that is edited, or whose original is gone, gets a reconcile.
        let source = controller.watches(&cache, itself()).inspect_err(|_| controller.abort())?;
        factory.start();
        Ok(Member { kubeconfig: kubeconfig.into(), factory, controller, source })
    }
}
