//! [`RecentPods`]: finds a Pod by uid or by IP, until some time after its deletion.
//!
//! An informer's cache has one Pod for each name, and forgets a deleted Pod at once. So a handler copies the Pods into
//! an `Indexer` by uid, where a recreated Pod is a separate entry. A work queue times the removal of the deleted ones.
//!
//! A static Pod, such as etcd, has two uids. Its node knows it by one that the kubelet has made, which is in the paths of
//! its logs. The API server has a mirror Pod with another uid, and with the node's in an annotation. Both find the Pod.
//!
//! Its limits:
//!
//! - A record can arrive before its Pod does. It then finds no Pod, or the previous holder of its IP.
//! - A late record from a reused IP finds the new holder. Prefer the uid where a record has one.
//! - A Pod that comes and goes during an outage may never be seen, and a restart forgets the deleted Pods.

use informer_blocking::handlers::{HandlerOptions, Registration};
use informer_blocking::{Index, caching::Indexer, prelude::*, queues::WorkQueue};
use k8s_openapi::api::core::v1::{Pod, PodIP};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use serde::Deserialize;
use std::sync::{Arc, Mutex};
use std::time::Instant;

/// On a mirror Pod, the uid by which the node knows its static Pod.
const MIRROR_ANNOTATION: &str = "kubernetes.io/config.mirror";

pub(crate) struct RecentPods {
    entries: Indexer<Entry>,
    by_static_uid: Index<Entry>,
    by_ip: Index<Entry>,
    /// The uids of deleted Pods, each delayed until its entry expires.
    expiries: WorkQueue<String>,
    retention: Duration,
    /// Keeps the handler from renewing an entry between the check of its expiry and its removal. Lookups do not take it.
    writing: Mutex<()>,
}

impl RecentPods {
    /// Keeps each Pod for `retention` after the handler has received its deletion.
    pub(crate) fn new(retention: Duration) -> Result<Arc<Self>, Error> {
        let entries = Indexer::new(|entry: &Entry| entry.pod.uid().to_string());
        let by_static_uid = entries.add_index("static-uid", |entry| entry.pod.static_uid())?;
        let by_ip = entries.add_index("ip", |entry| entry.ips.clone())?;
        let expiries = WorkQueue::new();
        Ok(Arc::new(RecentPods { entries, by_static_uid, by_ip, expiries, retention, writing: Mutex::new(()) }))
    }

    /// Adds the handler that fills this cache.
    pub(crate) fn follow(self: &Arc<Self>, informer: &Informer<PodInfo>) -> Registration {
        let pods = Arc::clone(self);
        informer.handle_with(HandlerOptions::named("recent-pods"), move |event| pods.record(event))
    }

    /// The kubelet replaces a deleted mirror Pod, so a static Pod can have several. One that is not deleted wins, and
    /// then the one that was deleted last.
    pub(crate) fn by_uid(&self, uid: &str) -> Option<Obj<PodInfo>> {
        if let Some(entry) = self.entries.get(uid) {
            return Some(entry.pod.clone());
        }
        let mirrors = self.by_static_uid.get(uid);
        let mirror = mirrors.iter().max_by_key(|entry| (entry.expires_at.is_none(), entry.expires_at))?;
        Some(mirror.pod.clone())
    }

    /// If several Pods have had the IP, a living one wins, and then the one that started last.
    pub(crate) fn by_ip(&self, ip: &str) -> Option<Obj<PodInfo>> {
        let holders = self.by_ip.get(ip);
        let holder = holders.iter().max_by_key(|entry| (entry.is_alive(), entry.pod.status.start_time.clone()))?;
        Some(holder.pod.clone())
    }

    /// Removes the expired Pods, and blocks its thread until [`stop_expiry`](Self::stop_expiry).
    pub(crate) fn run_expiry(&self) {
        while let Some(uid) = self.expiries.get() {
            self.expire(&uid, Instant::now());
        }
    }

    pub(crate) fn stop_expiry(&self) {
        self.expiries.shut_down();
    }

    fn record(&self, event: &Notification<PodInfo>) {
        let _writing = self.writing.lock();
        let pod = event.object().clone();
        let uid = pod.uid().to_string();

        // The last status of a Pod may no longer have its IPs.
        let mut ips = pod.own_ips();
        if ips.is_empty() {
            ips = self.entries.get(&uid).map(|earlier| earlier.ips.clone()).unwrap_or_default();
        }

        let is_deleted = matches!(event, Notification::Deleted { .. });
        let expires_at = is_deleted.then(|| Instant::now() + self.retention);
        self.entries.insert(Entry { pod, ips, expires_at });
        if is_deleted {
            self.expiries.add_after(uid, self.retention);
        }
    }

    /// The entry decides, because a uid can return: when its Pod matches a selector again, or etcd is restored.
    fn expire(&self, uid: &str, now: Instant) {
        let _writing = self.writing.lock();
        let Some(expires_at) = self.entries.get(uid).and_then(|entry| entry.expires_at) else { return };
        if expires_at <= now {
            self.entries.remove(uid);
        } else {
            // The Pod was deleted again, and the queue has kept only the earlier of the two delays.
            self.expiries.add_after(uid.to_string(), expires_at - now);
        }
    }
}

struct Entry {
    pod: Obj<PodInfo>,
    /// The last IPs that the Pod had.
    ips: Vec<String>,
    /// `None` until the Pod is deleted.
    expires_at: Option<Instant>,
}

impl Entry {
    /// A finished Pod has given up its IPs, although its status may still show them.
    fn is_alive(&self) -> bool {
        let status = &self.pod.status;
        let has_finished = matches!(status.phase.as_str(), "Succeeded" | "Failed");
        self.expires_at.is_none() && !has_finished && !status.pod_ips.is_empty()
    }
}

/// The cached fields of a Pod.
#[derive(Deserialize)]
pub(crate) struct PodInfo {
    metadata: LossyObjectMeta,
    #[serde(default)]
    spec: Spec,
    #[serde(default)]
    status: Status,
}
projection!(PodInfo of Pod);

impl PodInfo {
    /// `None` unless this is a mirror Pod.
    fn static_uid(&self) -> Option<String> {
        self.metadata.annotation(MIRROR_ANNOTATION).map(String::from)
    }

    /// A Pod on the host's network has the IPs of its node, which do not identify it.
    fn own_ips(&self) -> Vec<String> {
        if self.spec.host_network {
            return Vec::new();
        }
        self.status.pod_ips.iter().map(|address| address.ip.clone()).collect()
    }
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Spec {
    host_network: bool,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Status {
    phase: String,
    #[serde(rename = "podIPs")]
    pod_ips: Vec<PodIP>,
    start_time: Option<Time>,
}

#[cfg(test)]
#[path = "tests.rs"]
mod tests;
