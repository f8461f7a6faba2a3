//! [`Scale`]: the `scale` subresource.

use super::request::ApiRequest;
use crate::base::error::Error;
use serde::Deserialize;

/// The replica counts of a Deployment, StatefulSet, or other object that has the `scale` subresource.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Scale {
    /// The desired number of replicas (`spec.replicas`).
    pub desired: i32,
    /// The observed number of replicas (`status.replicas`).
    pub current: i32,
    /// The label selector of the replicas; empty if the object has none.
    pub selector: String,
}

#[derive(Deserialize)]
struct Body {
    spec: Replicas,
    #[serde(default)]
    status: Replicas,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Replicas {
    replicas: i32,
    selector: String,
}

impl ApiRequest {
    pub(super) fn read_scale(&self, code: u16, body: &[u8]) -> Result<Scale, Error> {
        let Body { spec, status } = self.read_json(code, body)?;
        Ok(Scale { desired: spec.replicas, current: status.replicas, selector: status.selector })
    }
}
