//! Finds a parent by its uid, for a kept child that does not record the name of that parent.
//!
//! A cache may have only one shard or selector, or be behind, so only a list from the server shows that there is no
//! such parent. One list answers for all uids that children named before it began, because those parents had been
//! created by then.

use super::host::SendRequest;
use super::response::decode;
use super::state::OperatorState;
use crate::base::error::Error;
use crate::client::api::ListOptions;
use crate::client::api::adapter::Verbs;
use crate::client::api::pager::follow;
use informer_core::__private::pages::PageChain;
use informer_core::object::MetadataOnly;
use informer_core::{DynamicObject, Key};
use serde::Deserialize;
use std::collections::HashMap;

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
pub(super) async fn find_former_parent(
    state: &OperatorState,
    client: &dyn SendRequest,
    parents_namespace: &str,
    namespace: &str,
    uid: &str,
) -> Result<Option<Key>, Error> {
    if let Some(answer) = state.former_parents.lock().answers.get(&(namespace.into(), uid.into())) {
        return Ok(answer.clone());
    }
    let mut answers: HashMap<String, Option<Key>> = HashMap::from([(uid.into(), None)]);
    for kind in &state.kinds {
        answers.extend(kind.objects.unlocated_parents(namespace)?.into_iter().map(|uid| (uid, None)));
    }

    let verbs = Verbs::new(state.rules.parents.clone(), "");
    let mut token = None;
    let mut tokens = PageChain::default();
    loop {
        let request =
            verbs.list::<MetadataOnly<DynamicObject>>(parents_namespace, &ListOptions::default(), token.as_deref())?;
        let description = request.request().describe();
        let page: Page = decode(&client.send_request(request.undecoded()).await?)?;
        for Item { metadata } in page.items.unwrap_or_default() {
            if let Some(answer) = answers.get_mut(&metadata.uid) {
                *answer = Some(Key::new(parents_namespace, &metadata.name));
            }
        }
        token = page.metadata.token.filter(|token| !token.is_empty());
        let Some(token) = &token else { break };
        follow(&mut tokens, token, &description)?;
    }

    let answer = answers[uid].clone();
    let now = state.host()?.now();
    let mut known = state.former_parents.lock();
    known.answers.extend(answers.into_iter().map(|(uid, answer)| ((namespace.into(), uid), answer)));
    known.listed = now;
    Ok(answer)
}
