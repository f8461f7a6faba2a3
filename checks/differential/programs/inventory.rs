//! Reports the ConfigMaps beside the parent. It requests their lister after the start, and also manages that kind.

use crate::app::{App, Fields, config_map, crd};
use informer_tokio::prelude::*;
use k8s_openapi::api::core::v1::ConfigMap;
use std::sync::OnceLock;

static FACTORY: OnceLock<Factory> = OnceLock::new();
static CONFIG_MAPS: OnceLock<Informer<DynamicObject>> = OnceLock::new();

pub(crate) fn declare(operator: Operator) -> Operator {
    let operator = operator.setup(|manager| {
        FACTORY.get_or_init(|| manager.factory().clone());
        Ok(())
    });
    operator.crd(crd()).controller(|apps: Controller<App>| apps.manages_kind::<ConfigMap>().reconcile(reconcile))
}

async fn reconcile(app: Obj<App>, cx: Context<App>) -> Result<End, ReconcileError> {
    cx.apply_child(&app, config_map("child", "1")).await?;
    let factory = FACTORY.get().ok_or("the setup has not run")?;
    let informer = CONFIG_MAPS.get_or_init(|| factory.informer_with(InformerSpec::of(ConfigMap::resource())));
    let found = informer.lister().namespace(app.key().namespace()).list();
    let mut names = Vec::from_iter(found.iter().map(|map| map.key().name()));
    names.sort_unstable();
    cx.report(&app, |status: &mut Fields| status.summary = Some(names.join(" ")))?;
    Ok(End::complete().requeue_after(Duration::from_secs(1)))
}
