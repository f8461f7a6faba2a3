//! Operators whose reconciler does nothing. They differ in what they pass to `Operator`.

use crate::app::{App, crd};
use informer_tokio::prelude::*;

/// Its CRD is installed in another way.
pub(crate) fn without_crd(operator: Operator) -> Operator {
    operator.own_namespace().controller(|apps: Controller<App>| apps.reconcile(|_, _| async { Ok(End::complete()) }))
}

/// Its `setup` needs a variable that only its Pod has.
pub(crate) fn with_setup(operator: Operator) -> Operator {
    without_crd(operator).crd(crd()).setup(|_| {
        eprintln!("starting in {}", std::env::var("POD_NAME").expect("POD_NAME"));
        Ok(())
    })
}
