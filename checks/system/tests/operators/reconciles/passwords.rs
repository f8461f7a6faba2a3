//! A generated password, and a StatefulSet whose claims outlive the parent.

use super::*;

fn operator(site: &Site) -> Operator {
    site.operator().controller(|dbs: Controller<Db>| {
        dbs.manages_kind::<Secret>().manages_kind::<StatefulSet>().reconcile(|db, cx| async move {
            let password = json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "password"}});
            cx.apply_child(&db, Child::new(password).create_only()).await?;
            let mut set = stateful_set("db", "v1", "");
            let claim = json!({"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}});
            set["spec"]["template"]["spec"]["containers"][0]["envFrom"] = json!([{"secretRef": {"name": "password"}}]);
            set["spec"]["volumeClaimTemplates"] = json!([{"metadata": {"name": "data"}, "spec": claim}]);
            cx.apply_child(&db, set).await?;
            Ok(End::complete())
        })
    })
}

mod live {
    use super::*;

    #[test]
    #[ignore = "needs a live cluster"]
    fn owned_password_is_refused_unless_an_earlier_release_has_generated_it() {
        let site = Site::live("owned-password");
        let _running = site.run(&operator(&site));
        site.create("db", json!({}));
        site.await_ready("db", "apply that Secret with Child::outlive_parent");
        assert_eq!(site.get("statefulsets", "db"), Value::Null);

        let unchecked = json!({"metadata": {"annotations": {"informer-note-checked": null}}});
        site.cluster.patch("secrets", &site.key("password"), &unchecked).unwrap();
        until("the Secret to lose its owner", || {
            site.get("secrets", "password")["metadata"]["ownerReferences"].is_null()
        });
        let password = site.get("secrets", "password");
        site.cluster.delete("dbs", &site.key("db")).unwrap();
        until("the garbage collector", || site.get("statefulsets", "db").is_null());

        site.create("db", json!({}));
        until("the next StatefulSet", || !site.get("statefulsets", "db").is_null());
        let adopted = site.get("secrets", "password");
        assert_eq!(adopted["metadata"]["uid"], password["metadata"]["uid"]);
        assert_eq!(adopted["metadata"]["ownerReferences"], Value::Null);
    }
}
