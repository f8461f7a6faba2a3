//! An operator whose reconciler does nothing.

use crate::app::{App, crd};
use informer_tokio::prelude::*;

/// Its `setup` needs a variable that only its Pod has.
pub(crate) fn with_setup(operator: Operator) -> Operator {
    let declare = |apps: Controller<App>| apps.reconcile(|_, _| async { Ok(End::complete()) });
    operator.own_namespace().controller(declare).crd(crd()).setup(|_| {
        eprintln!("starting in {}", std::env::var("POD_NAME").expect("POD_NAME"));
        Ok(())
    })
}
