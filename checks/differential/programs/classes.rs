//! Reconciles the parents of one class, which is an enum without `#[serde(other)]`.

use crate::app::{apps, crd};
use informer_tokio::prelude::*;
use serde::{Deserialize, Serialize};

#[derive(Deserialize, Serialize)]
struct Gateway {
    metadata: Metadata,
    spec: Spec,
    status: Option<ParentStatus>,
}

impl_object!(Gateway, apps());

#[derive(Deserialize, Serialize)]
struct Spec {
    class: Class,
}

#[derive(Deserialize, PartialEq, Serialize)]
enum Class {
    Internal,
    External,
}

pub(crate) fn declare(operator: Operator) -> Operator {
    operator.crd(crd()).own_namespace().controller(|gateways: Controller<Gateway>| {
        gateways.only(|it| it.spec.class == Class::Internal).reconcile(|_, _| async { Ok(End::complete()) })
    })
}
