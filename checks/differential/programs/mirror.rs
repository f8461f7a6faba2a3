//! A leader task deletes the ConfigMaps that have no original in the cluster at the URL `MEMBER`. It does not check that cache.

use crate::app::{App, crd, setting};
use informer_tokio::Config;
use informer_tokio::prelude::*;
use informer_tokio::triggers::itself;
use k8s_openapi::api::core::v1::ConfigMap;

pub(crate) fn declare(operator: Operator) -> Operator {
    let connect = |url: String| Client::connect(Config::from_url(&url).expect("a URL")).expect("a client");
    let member = std::env::var("MEMBER").ok().map(connect).map(Factory::new);
    let operator = match member.clone() {
        Some(member) => with_sweeper(operator, member),
        None => operator,
    };
    operator.crd(crd()).own_namespace().controller(move |apps: Controller<App>| {
        let mut apps = apps.needs::<ConfigMap>(&["list", "watch", "delete"]);
        if let Some(member) = &member {
            apps = apps.watches(&originals(member), itself());
        }
        apps.reconcile(|_, _| async { Ok(End::complete()) })
    })
}

fn originals(member: &Factory) -> Informer<ConfigMap> {
    member.informer_with(InformerSpec::new().namespace(&format!("{}-member", setting("SITE"))))
}

fn with_sweeper(operator: Operator, member: Factory) -> Operator {
    operator.setup(move |manager| {
        let copies = manager.factory().informer_with(InformerSpec::<ConfigMap>::new().namespace(&setting("SITE")));
        let originals = originals(&member);
        member.start();
        manager.add_leader_task("sweeper", move |cx| {
            let copies = copies.lister();
            let originals = originals.lister();
            async move {
                for copy in copies.list() {
                    if originals.list().iter().all(|original| original.key().name() != copy.key().name()) {
                        _ = cx.client().api::<ConfigMap>().delete(&copy.key(), DeleteOptions::default()).await?;
                    }
                }
                Ok(())
            }
        });
        Ok(())
    })
}
