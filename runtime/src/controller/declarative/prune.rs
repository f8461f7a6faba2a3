//! Implements `cx.prune_children` and `cx.delete_children`.

use super::kinds::Target;
use super::session::{Header, MAX_CONFLICTS, Pending, SendRequest, Session};
use crate::controller::Context;
use crate::error::Error;
use informer_core::{Key, Obj, Object, Resource};

/// Implements `ContextExt::prune_children`.
pub fn prune_children<T: Object>(
    cx: &Context<T>,
    parent: &Obj<T>,
    client: Box<dyn SendRequest>,
) -> Pending<'static, ()> {
    Box::pin(prune(Session::new(cx, parent, client)))
}

/// Implements `ContextExt::delete_children`.
pub fn delete_children<T: Object>(
    cx: &Context<T>,
    parent: &Obj<T>,
    client: Box<dyn SendRequest>,
) -> Pending<'static, ()> {
    Box::pin(delete_all(Session::new(cx, parent, client)))
}

async fn prune(session: Result<Session, Error>) -> Result<(), Error> {
    let session = session?;
    if session.parent.is_terminating {
        return Ok(());
    }
    let unwanted = session.unwanted()?;
    if !unwanted.is_empty() {
        session.confirm_parent().await?;
    }
    session.delete_each(unwanted).await.map(drop)
}

async fn delete_all(session: Result<Session, Error>) -> Result<(), Error> {
    let session = session?;
    if !session.parent.is_terminating {
        return Err(Error::Context(format!("{} is not being deleted; use prune_children", session.parent.key)));
    }
    session.scope.progress.lock().stated.clear();
    match session.delete_each(session.unwanted()?).await? {
        Some(child) => Err(Error::TryAgain(format!("waiting for {child}, which is being deleted"))),
        None => Ok(()),
    }
}

impl Session {
    fn unwanted(&self) -> Result<Vec<(&Resource, Target)>, Error> {
        let (mut progress, kinds, mut unwanted) = (self.scope.progress.lock(), &self.state.kinds, Vec::new());
        if progress.unapplied > 0 {
            return Err(Error::Context(format!(
                "no child of {} was deleted, because another one was not applied",
                self.parent.key
            )));
        }
        progress.has_pruned = true;
        for kind in kinds.iter().filter(|kind| !kind.cache().status().is_absent()) {
            // Several informers, perhaps of different API versions, can hold the same object.
            let resource = kind.resource();
            let is_same = |other: &Resource| (&other.group, &other.plural) == (&resource.group, &resource.plural);
            let is_wanted = |key: &Key| {
                (0..kinds.len()).any(|index| {
                    is_same(kinds[index].resource()) && progress.stated.contains_key(&(index, key.clone()))
                })
            };
            unwanted.extend(kind.unwanted(&self.parent, &is_wanted)?.into_iter().map(|target| (resource, target)));
        }
        // The reconciler may have left out children of a kind that was not installed when it checked.
        if !unwanted.is_empty() && self.state.install_changes() != self.scope.install_changes {
            return Err(Error::TryAgain(format!(
                "no child of {} was deleted, because a kind of children was installed or removed during the reconcile",
                self.parent.key
            )));
        }
        Ok(unwanted)
    }

    /// Names a child that is not gone yet, if there is one. One that cannot be deleted does not keep the others.
    async fn delete_each(&self, targets: Vec<(&Resource, Target)>) -> Result<Option<String>, Error> {
        let (mut result, mut remaining) = (Ok(()), None);
        for (resource, target) in targets {
            let name = format!("{} {}", resource.kind, target.key);
            match self.delete_if_ours(resource, target).await {
                Ok(true) => {}
                Ok(false) => remaining = Some(name),
                Err(error) => result = result.and(Err(error)),
            }
        }
        result.map(|()| remaining)
    }

    /// Returns true if the object is gone or is no longer ours.
    async fn delete_if_ours(&self, resource: &Resource, mut target: Target) -> Result<bool, Error> {
        for _ in 0..MAX_CONFLICTS {
            match self.delete(resource, &target).await {
                Err(error) if error.is_conflict() => {}
                result => return result,
            }
            match self.get::<Header>(resource, &target.key).await? {
                Some(Header { metadata }) if metadata.uid == target.uid && self.parent.may_delete(&metadata) => {
                    target.version = metadata.resource_version;
                }
                Some(_) | None => return Ok(true),
            }
        }
        self.delete(resource, &target).await
    }
}
