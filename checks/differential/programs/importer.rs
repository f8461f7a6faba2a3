//! Works in forty steps. Each stores a six-digit offset in the status, and that change runs the next.

use crate::app::{App, Fields, crd};
use informer_tokio::prelude::*;

const FIRST_OFFSET: u64 = 100_000;
const BATCH: u64 = 1_000;
const LAST_OFFSET: u64 = FIRST_OFFSET + 40 * BATCH;

pub(crate) fn declare(operator: Operator) -> Operator {
    operator.crd(crd()).own_namespace().controller(|apps: Controller<App>| apps.reconcile(reconcile))
}

async fn reconcile(app: Obj<App>, cx: Context<App>) -> Result<End, ReconcileError> {
    let offset = app.status.as_ref().and_then(|status| status.offset).unwrap_or(FIRST_OFFSET);
    if offset == LAST_OFFSET {
        return Ok(End::complete());
    }
    cx.report(&app, |status: &mut Fields| status.offset = Some(offset + BATCH))?;
    Ok(End::waiting("Importing", "the import is running"))
}
