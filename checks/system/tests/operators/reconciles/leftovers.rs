//! Unwanted children that stay although their parent is ready.

mod live {
    use super::super::*;
    use k8s_openapi::api::core::v1::PersistentVolumeClaim;

    #[test]
    #[ignore = "needs a live cluster"]
    fn partition_keeps_only_what_its_pods_name_or_says_why_it_cannot_tell() {
        let site = Site::live("held-back");
        let _running = site.run(&site.operator().controller(|dbs| {
            declare(dbs).reconcile(|db, cx| async move {
                let [config, token] = ["config", "token"].map(|name| db.spec[name].as_str().unwrap());
                let mut set = stateful_set("db", "db", config);
                set["spec"]["replicas"] = 2.into();
                set["spec"]["updateStrategy"] = json!({"rollingUpdate": {"partition": 1}});
                for child in [config_map(config, ""), config_map(token, ""), set] {
                    cx.apply_child(&db, child).await?;
                }
                Ok(End::complete())
            })
        }));
        let exists = |name| site.get("configmaps", name).is_object();
        let state = |config: &str, token: &str| {
            site.create("held", json!({"config": config, "token": token}));
            site.await_ready("held", "True Ready");
        };
        state("old", "first");
        state("new", "second");
        assert!(exists("old") && !exists("first"));
        assert!(site.events("held").iter().all(|event| !event.starts_with("LeftoverChild")));

        site.cluster.inject(Fault::fail(403).method("GET").resource("pods").always());
        site.create("held", json!({"config": "new", "token": "third"}));
        site.await_ready("held", "False ReconcileFailed");
        assert!(exists("old") && exists("second"));
        site.cluster.clear_faults();
    }

    #[test]
    #[ignore = "needs a live cluster"]
    fn renamed_claim_is_named_in_the_plan_the_log_and_an_event() {
        log::capture_warnings();
        let site = Site::live("renamed-claim");
        let release = |name: &'static str| {
            site.operator().controller(move |dbs| {
                declare(dbs).manages_kind::<PersistentVolumeClaim>().reconcile(move |db, cx| async move {
                    let spec = json!({"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}});
                    let claim = json!({"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": name}, "spec": spec});
                    cx.apply_child(&db, Child::new(claim).outlive_parent()).await?;
                    Ok(End::complete())
                })
            })
        };
        let running = site.run(&release("uploads"));
        site.create("renamer", json!({}));
        site.await_ready("renamer", "NotBound");
        running.stop().unwrap();

        let warning = "PersistentVolumeClaim uploads is no longer applied";
        let plan = site.plan(&release("files"));
        assert!(plan.is_complete() && plan.to_string().contains(&format!("warning: {warning}")), "{plan}");
        let running = site.run(&release("files"));
        site.cluster.wait_idle(running.factory()).unwrap();
        assert_eq!(Vec::from_iter(site.events("renamer").iter().map(|event| event.contains(warning))), [true]);
        assert_eq!((log::count(warning), site.list("persistentvolumeclaims").len()), (1, 2));
    }
}
