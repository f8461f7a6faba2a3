//! Refuses a run outside a Pod while the same operator leads in another namespace.
//!
//! A Lease is in its client's namespace, so `cargo run` would not meet the installed operator in an election, and both
//! would lead. The search runs beside the sync, and the manager takes no Lease before it has ended. The core's
//! [`LeaseSearch`] decides which Leases are alive.

use super::{ManagerCore, ManagerError};
use crate::base::clock::system_wall_clock;
use crate::base::error::Error;
use crate::base::guard;
use crate::base::sync::atomic::Ordering;
use crate::base::sync::{Arc, OnceLock, Signal};
use crate::client::api::ListOptions;
use crate::operators::leader::Lease;
use crate::operators::leader::host::Host;
use crate::operators::manager::handle::ManagerHandle;
use crate::operators::manager::needs::is_outage;
use informer_core::selector::FieldSelector;
use informer_core::{Escaped, Key};
use informer_operator::__private::leader::{Holders, LeaseSearch, ListedLease};
use std::mem;
use std::task::Poll;
use std::time::Duration;

/// The delay between two lists. A leader renews its Lease every 2 s by default.
const LIST_INTERVAL: Duration = Duration::from_secs(1);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

/// The search of one manager.
pub(super) struct OtherInstallations {
    /// The flag that turns the search off.
    flag: String,
    /// Set when the search has ended, with the live Lease if it has found one.
    found: Arc<OnceLock<Option<Key>>>,
}

impl OtherInstallations {
    pub(super) fn new(flag: String) -> Self {
        OtherInstallations { flag, found: Arc::default() }
    }
}

/// The Leases of one election or one group of shards, in every namespace but ours.
struct Query {
    own_namespace: String,
    options: ListOptions,
}

impl ManagerCore {
    /// Starts the search, if there is one.
    pub(super) fn search_other_installations(&self) {
        let (Some(search), Some(host)) = (&self.other_installations, &self.host) else { return };
        let found = Arc::clone(&search.found);
        let queries = self.lease_queries();
        let io = Arc::clone(host);
        let manager = self.handle.clone();
        let job = async move {
            let audit = &manager.0.hooks.audit;
            audit.is_searching_leases.store(true, Ordering::SeqCst);
            let lease = find_live_lease(&*io, &manager, &queries).await;
            audit.is_searching_leases.store(false, Ordering::SeqCst);
            found.get_or_init(|| lease);
            manager.factory().changed().notify();
        };
        host.spawn("informer-search", Box::pin(job));
    }

    /// Whether the manager may take its Leases. The search notifies the factory's signal when it has ended.
    pub(super) fn poll_other_installations(&self) -> Poll<Result<(), ManagerError>> {
        let Some(OtherInstallations { flag, found }) = &self.other_installations else { return Poll::Ready(Ok(())) };
        match found.get() {
            None => Poll::Pending,
            Some(None) => Poll::Ready(Ok(())),
            Some(Some(lease)) => Poll::Ready(Err(ManagerError::AlreadyRunning(format!(
                "this operator is already running with the Lease {}, and a second leader would undo its work; stop it, \
                 preview your changes with the command `plan`, or pass {flag} if the two have different parents",
                Escaped(lease)
            )))),
        }
    }

    fn lease_queries(&self) -> Vec<Query> {
        let query = |own: &Key, options| Query { own_namespace: own.namespace().into(), options };
        let mut queries = Vec::new();
        if let Some(elector) = self.handle.elector() {
            let name = FieldSelector::eq("metadata.name", elector.key().name()).expect("a Lease's name is valid");
            queries.push(query(elector.key(), ListOptions::default().fields(name)));
        }
        for group in &self.groups {
            queries.push(query(group.key(), ListOptions::default().labels(group.lease_selector())));
        }
        queries
    }
}

/// Lists until the result is certain, or the manager stops. An outage is waited out, because it proves nothing.
async fn find_live_lease(host: &dyn Host, manager: &ManagerHandle, queries: &[Query]) -> Option<Key> {
    let clock = manager.factory().clock();
    let never = Signal::new();
    let mut search = LeaseSearch::default();
    let mut has_explained_wait = false;
    while !manager.0.hooks.closed.load(Ordering::Acquire) {
        let cause = match list(host, queries).await.map(|leases| search.listed(clock.now(), leases)) {
            Ok(Holders::Alive(lease)) => return Some(lease),
            Ok(Holders::Gone) => return None,
            Ok(Holders::Unknown) => "its Lease is held in another namespace".into(),
            Err(error) if is_outage(&error) => error.to_string(),
            Err(error) => {
                _ = guard::call(|| tracing::info!("cannot look for this operator in other namespaces: {error}"));
                return None;
            }
        };
        if !mem::replace(&mut has_explained_wait, true) {
            _ = guard::call(|| tracing::info!("waiting to see whether this operator is already running: {cause}"));
        }
        host.wait(&never, never.generation(), Some(clock.instant_now() + LIST_INTERVAL)).await;
    }
    None
}

async fn list(host: &dyn Host, queries: &[Query]) -> Result<Vec<ListedLease>, Error> {
    let mut leases = Vec::new();
    for Query { own_namespace, options } in queries {
        let listed = host.list_leases("", options.clone(), REQUEST_TIMEOUT).await?.items;
        let parsed = listed.iter().filter_map(|object| object.parse::<Lease>().ok());
        let all = parsed.map(|lease| lease.listed(system_wall_clock()));
        leases.extend(all.filter(|lease| lease.key.namespace() != own_namespace));
    }
    Ok(leases)
}
