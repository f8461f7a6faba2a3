//! [`Claims`]: the cache of the claims beside one kind of StatefulSets.

use super::read_source::{ReadSource, Stamp};
use crate::base::sync::Arc;
use crate::informers::informer::InformerHandle;
use informer_core::object::DecodeError;
use informer_core::{Key, LossyObjectMeta, Object, Resource};
use informer_operator::__private::controller::Query;
use informer_operator::__private::reconcile::{CLAIMS, Claim, ClaimCache};
use serde::Deserialize;

/// A claim without its metadata. It is `None` until it is bound.
#[derive(Deserialize)]
pub(crate) struct SlimClaim {
    #[serde(skip)]
    bound: Option<Claim>,
}

impl Object for SlimClaim {
    type Meta = LossyObjectMeta;

    fn resource() -> Resource {
        CLAIMS
    }

    fn metadata(&self) -> &LossyObjectMeta {
        Stamp {}.metadata()
    }

    fn decode(json: &[u8], _: &Resource) -> Result<Self, DecodeError> {
        Ok(SlimClaim { bound: Claim::read(&Claim::FIELDS.parse(json)?) })
    }
}

pub(crate) struct Claims {
    pub(crate) informer: InformerHandle<SlimClaim>,
    pub(crate) reads: Arc<ReadSource>,
}

impl ClaimCache for Claims {
    fn get(&self, parent: &Key, claim: &Key) -> Option<Claim> {
        self.reads.dependencies.lock().register(parent, Query::Key(claim.clone()));
        self.informer.0.store.get(claim)?.bound.clone()
    }

    fn is_loading(&self, namespace: &str) -> bool {
        let status = self.reads.cache.status();
        let has_listed = match self.reads.cache.namespaces() {
            Some(namespaces) => namespaces.is_ready(namespace),
            None => status.lifecycle.has_synced(),
        };
        !has_listed
    }
}
