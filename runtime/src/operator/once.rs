//! The requests for a Job that runs once.

use super::apply::Apply;
use super::records::Success;
use super::response::Header;
use crate::api::PatchType;
use crate::error::Error;
use informer_core::__private::{Note, Notes, Stored};
use serde_json::Value;

impl Apply<'_> {
    /// Returns the Job if the child runs once and has succeeded. Nothing else is then to be done.
    pub(super) async fn finished_job(&self, stored: &Stored) -> Result<Option<Value>, Error> {
        let Some(note) = self.desired.success_note() else { return Ok(None) };
        let live = stored.object();
        // A change that keeps the Pod template does not run it again.
        if self.desired.has_succeeded(&self.session.parent, live)
            && (self.desired.is_applied(live) || self.has_run().await?)
        {
            if self.may_write {
                self.complete(live, note).await?;
            }
            return Ok(Some(live.clone()));
        }
        let is_gone = live.is_null() || !live["metadata"]["deletionTimestamp"].is_null();
        Ok((is_gone && self.has_run().await?).then(|| self.desired.completed_job()))
    }

    /// Records the success, and only then lets the Job expire.
    async fn complete(&self, live: &Value, note: Note) -> Result<(), Error> {
        if !self.has_run().await? {
            self.write_note(note).await?;
        }
        let Some(patch) = self.desired.ttl_patch(live) else { return Ok(()) };
        match self.session.patch(self.kind.resource(), &self.desired.key, PatchType::Merge, &patch).await {
            Err(error) if !error.is_not_found() => Err(error),
            Ok(_) | Err(_) => Ok(()),
        }
    }

    /// Call it before a Job is recreated. It is replaced in order to run, even if its new template once succeeded.
    pub(super) async fn forget_success(&mut self) -> Result<(), Error> {
        if self.desired.success_note().is_some() && self.has_run().await? {
            let parent = &self.session.parent;
            let name = Note::name(parent, self.kind.resource(), &self.desired.key);
            self.session.patch_parent(&Note::removal(parent, [name.as_str()])).await?;
            self.record(|record| record.success = None);
            self.must_run = true;
        }
        Ok(())
    }

    async fn has_run(&self) -> Result<bool, Error> {
        if self.must_run {
            return Ok(false);
        }
        let parent = &self.session.parent;
        let find = |notes: &Notes| {
            notes.get(parent, self.kind.resource(), &self.desired.key).filter(|note| self.desired.has_run(note))
        };
        if let Some(note) = find(&parent.notes) {
            self.remember(note);
            return Ok(true);
        }
        let remembered = self.record(|record| record.success.clone());
        let remembered = remembered
            .filter(|success| success.parent_uid == parent.reference.uid && self.desired.has_run(&success.note));
        if remembered.as_ref().is_some_and(|success| success.parent_version == parent.version) {
            return Ok(true);
        }

        // The cache may be behind, or may drop annotations.
        let live = self.session.get::<Header>(&self.session.primary.scope().resource, &parent.key).await?;
        let Some(live) = live.filter(|live| live.metadata.uid == parent.reference.uid) else {
            return Err(self.error(Error::TryAgain, "its parent was deleted"));
        };
        match (find(&Notes::of(&live.metadata, &parent.manager)), remembered) {
            (Some(note), _) => self.remember(note),
            // `kubectl replace` of the parent has removed the note.
            (None, Some(success)) => self.write_note(success.note).await?,
            (None, None) => return Ok(false),
        }
        Ok(true)
    }

    async fn write_note(&self, note: Note) -> Result<(), Error> {
        self.session.patch_parent(&note.patch(&self.session.parent, self.kind.resource(), &self.desired.key)).await?;
        self.remember(note);
        Ok(())
    }

    fn remember(&self, note: Note) {
        let parent = &self.session.parent;
        let success =
            Success { note, parent_uid: parent.reference.uid.clone(), parent_version: parent.version.clone() };
        self.record(|record| record.success = Some(Box::new(success)));
    }
}
