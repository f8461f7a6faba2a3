//! Sends the requests of a [`ParentMigration`].

use super::response::decode;
use super::session::Session;
use crate::api::PatchType;
use crate::error::{Error, ErrorKind};
use crate::observe::Observed;
use crate::sync::atomic::Ordering;
use informer_core::__private::{MigrationStep, ParentMigration};
use informer_core::DynamicObject;
use serde_json::Value;

impl Session {
    /// Moves outdated `managedFields` entries of the parent `live`, and returns the result. Returns `None` if nothing was
    /// written. A rejection is logged once for the controller, because the reconcile does not depend on it.
    pub(super) async fn migrate_parent(&self, live: &Value) -> Result<Option<Value>, Error> {
        match self.send_migration(live).await {
            Err(error) if is_rejection(&error) => {
                if !self.state.has_reported_migration.swap(true, Ordering::Relaxed) {
                    self.controller()?.observe(&Observed::Ignored(&format!(
                        "cannot update the API versions in the managedFields of {}, so applies fail once its CRD drops \
                         one of them; this needs `patch` on {}, and is reported once: {error}",
                        self.parent.key,
                        self.primary.scope().resource,
                    )));
                }
                Ok(None)
            }
            result => result,
        }
    }

    async fn send_migration(&self, live: &Value) -> Result<Option<Value>, Error> {
        let resource = &self.primary.scope().resource;
        let key = &self.parent.key;
        let mut dry_runs = self.verbs(resource);
        dry_runs.dry_run = true;
        let mut migration = ParentMigration::new(live, &self.parent.manager);
        loop {
            match migration.step() {
                MigrationStep::Probe(patch) => {
                    let probe = dry_runs.patch::<DynamicObject>(key.borrowed(), None, PatchType::Merge, &patch)?;
                    migration.probed(&decode(&self.send(probe).await?)?);
                }
                MigrationStep::Patch(patch) => {
                    return decode(&self.patch(resource, key, PatchType::Merge, &patch).await?).map(Some);
                }
                MigrationStep::Done => return Ok(None),
            }
        }
    }
}

/// True if the server does not allow a write, although the object exists.
pub(super) fn is_rejection(error: &Error) -> bool {
    matches!(error.kind(), ErrorKind::Invalid | ErrorKind::Forbidden | ErrorKind::Rejected) && !error.has_status(404)
}
