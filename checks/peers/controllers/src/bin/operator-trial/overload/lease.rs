//! Counts how often the operator loses its Lease, from a watch of that Lease.
//!
//! The holder does not show a loss, because the only replica leads again under the same name. A loss is therefore a
//! renewal that is not stored within the renew deadline after the previous `renewTime`. That is when our operator stops
//! leading. client-go starts to count at its next attempt, so it continues for a few seconds more.
//!
//! The count misses a renewal that is stored just in time, but whose response comes too late. The greatest age of the
//! Lease shows whether a trial came that close.

use informer_controller_sides::{NAMESPACE, Result};
use informer_tokio::handlers::Registration;
use informer_tokio::prelude::*;
use serde_json::Value;
use std::sync::{Arc, Mutex};
use std::time::SystemTime;

const LEASES: Resource = Resource::namespaced("coordination.k8s.io", "v1", "leases", "Lease");
/// The default of both sides.
const RENEW_DEADLINE: Duration = Duration::from_secs(10);

pub(super) struct LeaseLosses {
    renewals: Arc<Mutex<Vec<Renewal>>>,
    _informer: Informer<DynamicObject>,
    _registration: Registration,
}

struct Renewal {
    /// The `renewTime`. The operator runs on this machine, so it has the same clock.
    sent: SystemTime,
    /// When the watch reported it.
    stored: SystemTime,
}

impl LeaseLosses {
    /// The operator's Lease must be the only one in its namespace.
    pub(super) fn watch(factory: &Factory) -> Self {
        let informer = factory.informer_with(InformerSpec::<DynamicObject>::of(LEASES).namespace(NAMESPACE));
        let renewals = Arc::new(Mutex::new(Vec::new()));
        let recorded = Arc::clone(&renewals);
        let registration = informer.handle(move |event| {
            if let Some(sent) = renew_time(event.object()) {
                recorded.lock().unwrap().push(Renewal { sent, stored: SystemTime::now() });
            }
        });
        LeaseLosses { renewals, _informer: informer, _registration: registration }
    }

    /// The losses so far, including one from which the operator has not recovered.
    pub(super) fn count(&self) -> Result<usize> {
        Ok(self.ages()?.into_iter().filter(|age| *age > RENEW_DEADLINE).count())
    }

    pub(super) fn greatest_age(&self) -> Result<Duration> {
        Ok(self.ages()?.into_iter().max().unwrap_or_default())
    }

    /// The age of each `renewTime` when the next one was stored, and the current age of the last.
    fn ages(&self) -> Result<Vec<Duration>> {
        let renewals = self.renewals.lock().unwrap();
        let (_, later) = renewals.split_first().ok_or("the operator has never acquired its Lease")?;
        let ends = later.iter().map(|next| next.stored).chain([SystemTime::now()]);
        renewals.iter().zip(ends).map(|(renewal, end)| Ok(end.duration_since(renewal.sent)?)).collect()
    }
}

fn renew_time(lease: &DynamicObject) -> Option<SystemTime> {
    let lease: Value = lease.parse().ok()?;
    let time: jiff::Timestamp = lease["spec"]["renewTime"].as_str()?.parse().ok()?;
    Some(time.into())
}
