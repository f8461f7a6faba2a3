//! Finds a parent by its uid, for a kept child that does not record the name of that parent.
//!
//! A cache may have only one shard or selector, or be behind, so only a list from the server shows that there is no such parent.
//! One list answers for all uids that children named before it began, because those parents had been created by then.

use super::response::decode;
use super::session::Session;
use crate::api::ListOptions;
use crate::error::Error;
use informer_core::object::MetadataOnly;
use informer_core::time::{Duration, Time};
use informer_core::{DynamicObject, Key};
use serde::Deserialize;
use std::collections::HashMap;

/// The answers stay true, so this only frees their memory.
const LIFETIME: Duration = Duration::from_secs(600);

/// What lists have shown.
#[derive(Default)]
pub(crate) struct FormerParents {
    /// The key of each parent, or `None` if it is gone, by the namespace of the children and the parent's uid.
    answers: HashMap<(String, String), Option<Key>>,
    listed: Option<Time>,
}

impl FormerParents {
    pub(super) fn expire(&mut self, now: Time) {
        if self.listed.is_some_and(|listed| now.since(listed) > LIFETIME) {
            *self = FormerParents::default();
        }
    }
}

#[derive(Deserialize)]
struct Page {
    metadata: PageMetadata,
    items: Option<Vec<Item>>,
}

#[derive(Deserialize)]
struct PageMetadata {
    #[serde(rename = "continue")]
    token: Option<String>,
}

#[derive(Deserialize)]
struct Item {
    metadata: Identity,
}

#[derive(Deserialize)]
struct Identity {
    name: String,
    uid: String,
}

/// Returns the key that the parent with this `uid` had, or `None` if it is gone. `namespace` is that of the child.
pub(super) async fn find_former_parent(session: &Session, namespace: &str, uid: &str) -> Result<Option<Key>, Error> {
    let state = &session.state;
    if let Some(answer) = state.former_parents.lock().answers.get(&(namespace.into(), uid.into())) {
        return Ok(answer.clone());
    }
    let mut answers: HashMap<String, Option<Key>> = HashMap::from([(uid.into(), None)]);
    for kind in &state.kinds {
        answers.extend(kind.unlocated_parents(namespace)?.into_iter().map(|uid| (uid, None)));
    }

    let verbs = session.verbs(&session.primary.scope().resource);
    let parents_namespace = session.parent.key.namespace();
    let mut token = None;
    loop {
        let request =
            verbs.list::<MetadataOnly<DynamicObject>>(parents_namespace, &ListOptions::default(), token.as_deref())?;
        let page: Page = decode(&session.send(request).await?)?;
        for Item { metadata } in page.items.unwrap_or_default() {
            if let Some(answer) = answers.get_mut(&metadata.uid) {
                *answer = Some(Key::new(parents_namespace, &metadata.name));
            }
        }
        token = page.metadata.token.filter(|token| !token.is_empty());
        if token.is_none() {
            break;
        }
    }

    let answer = answers[uid].clone();
    let now = session.controller()?.now();
    let mut known = state.former_parents.lock();
    known.answers.extend(answers.into_iter().map(|(uid, answer)| ((namespace.into(), uid), answer)));
    known.listed = Some(now);
    Ok(answer)
}
