//! A StatefulSet whose count is left to an autoscaler, and that deletes claims when it is scaled down.

use super::*;

async fn reconcile(db: Obj<Db>, cx: Context<Db>) -> Result<End, ReconcileError> {
    let mut set = stateful_set("db", "db", "config");
    let claim = json!({"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}});
    set["spec"]["volumeClaimTemplates"] = json!([{"metadata": {"name": "data"}, "spec": claim}]);
    set["spec"]["persistentVolumeClaimRetentionPolicy"] = json!({"whenScaled": "Delete"});
    set["spec"]["replicas"] = Value::Null;
    cx.apply_child(&db, set).await?;
    Ok(End::complete())
}

mod live {
    use super::*;

    #[test]
    #[ignore = "needs a live cluster"]
    fn stateful_set_that_is_deleted_unseen_returns_with_all_claims() {
        let site = Site::live("autoscaled");
        let operator = site.operator().controller(|dbs| declare(dbs).reconcile(reconcile));
        let scale = |replicas: u8| {
            site.cluster.patch("statefulsets", &site.key("db"), &json!({"spec": {"replicas": replicas}})).unwrap();
        };
        let await_pods = |count: usize| {
            until("the Pods", || site.get("statefulsets", "db")["status"]["readyReplicas"] == count);
            until("the claims", || site.list("persistentvolumeclaims").len() == count);
            site.await_ready("db", "True Ready");
        };
        let claim_uids =
            || Vec::from_iter(site.list("persistentvolumeclaims").iter().map(|claim| claim["metadata"]["uid"].clone()));

        let running = site.run(&operator);
        site.create("db", json!({}));
        await_pods(1);
        scale(3);
        await_pods(3);
        let claims = claim_uids();
        running.stop().unwrap();

        site.cluster.delete("statefulsets", &site.key("db")).unwrap();
        let _running = site.run(&operator);
        until("the StatefulSet", || site.get("statefulsets", "db").is_object());
        assert_eq!(site.get("statefulsets", "db")["spec"]["replicas"], 3);
        await_pods(3);
        assert_eq!(claim_uids(), claims);

        // The count is still the autoscaler's.
        scale(2);
        await_pods(2);
    }
}
