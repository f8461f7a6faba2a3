//! With `ignores_status`, the status of a quota runs no reconcile.

use super::*;
use k8s_openapi::api::core::v1::ResourceQuota;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

/// Returns how often the reconciler runs for three calls of `change_usage`. Each changes the status of the quota.
fn runs_for_usage(site: &Site, ignores: bool, change_usage: impl Fn(usize)) -> usize {
    let runs = Arc::new(AtomicUsize::new(0));
    let counted = Arc::clone(&runs);
    let running = site.run(&site.operator().controller(move |dbs: Controller<Db>| {
        let runs = Arc::clone(&counted);
        let dbs = if ignores { dbs.ignores_status(ResourceQuota::resource()) } else { dbs };
        dbs.manages_kind::<ResourceQuota>().reconcile(move |db, cx| {
            runs.fetch_add(1, Relaxed);
            async move {
                let spec = json!({"hard": {"secrets": "10"}});
                let quota =
                    json!({"apiVersion": "v1", "kind": "ResourceQuota", "metadata": {"name": "q"}, "spec": spec});
                cx.apply_child(&db, quota).await?;
                Ok(End::complete())
            }
        })
    }));
    site.create("db", json!({}));
    site.await_ready("db", "True Ready");
    site.cluster.wait_idle(running.factory()).unwrap();

    runs.store(0, Relaxed);
    for used in 1..=3 {
        change_usage(used);
        let quantity = used.to_string();
        until("the usage", || site.get("resourcequotas", "q")["status"]["used"]["secrets"] == quantity);
        site.cluster.wait_idle(running.factory()).unwrap();
    }
    let for_usage = runs.load(Relaxed);

    // A quota has no generation, so only its contents show this edit.
    site.cluster.patch("resourcequotas", &site.key("q"), &json!({"spec": {"hard": {"secrets": "99"}}})).unwrap();
    until("the repair", || site.get("resourcequotas", "q")["spec"]["hard"]["secrets"] == "10");
    for_usage
}

#[test]
fn status_of_a_quota_runs_its_parent_unless_it_is_ignored() {
    for (ignores, expected) in [(false, 3), (true, 0)] {
        let site = Site::simulated();
        let runs = runs_for_usage(&site, ignores, |used| {
            let status = json!({"status": {"used": {"secrets": used.to_string()}}});
            site.cluster.patch("resourcequotas", &site.key("q"), &status).unwrap();
        });
        assert_eq!(runs, expected);
    }
}

#[test]
fn status_that_ready_reads_or_of_another_kind_cannot_be_ignored() {
    let site = Site::simulated();
    let _entered = site.runtime.enter();
    site.cluster.apply(&crd().to_string()).unwrap();
    for (resource, cause) in [(StatefulSet::resource(), "Ready would be outdated"), (Secret::resource(), "not manage")]
    {
        let factory: Factory = site.cluster.factory().unwrap();
        let dbs = declare(Controller::new(factory.informer::<Db>()).field_manager("db")).ignores_status(resource);
        let reconciler = dbs.reconcile(|_, _| async { Ok(End::complete()) }).owns_status();
        let panic = catch_unwind(AssertUnwindSafe(|| drop(reconciler.start()))).unwrap_err();
        assert!(panic.downcast_ref::<String>().unwrap().contains(cause));
    }
}

mod live {
    use super::*;

    #[test]
    #[ignore = "needs a live cluster"]
    fn ignored_status_of_a_quota_runs_no_reconcile() {
        let site = Site::live("quota-usage");
        assert_eq!(runs_for_usage(&site, true, |used| site.create_secret(&format!("secret-{used}"))), 0);
    }
}
