//! What the parent and the log say about a request that the server has refused.

use super::log::{capture_warnings, count};
use super::*;
use informer_runtime::client::config::Impersonation;
use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::api::core::v1::LimitRange;

/// Lets the user `forbidden` run a controller of databases, and create ConfigMaps, of which a quota allows none.
const ACCOUNT: &str = "
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: forbidden, namespace: forbidden}
rules:
- {apiGroups: [example.com, events.k8s.io], resources: ['*'], verbs: ['*']}
- {apiGroups: [''], resources: [configmaps, events], verbs: ['*']}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: forbidden, namespace: forbidden}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: forbidden}
subjects: [{kind: User, name: forbidden}]
---
apiVersion: v1
kind: ResourceQuota
metadata: {name: none, namespace: forbidden}
spec: {hard: {configmaps: '0'}}
";

mod live {
    use super::*;

    #[test]
    #[ignore = "needs a live cluster"]
    fn changed_job_template_has_its_cause_and_advice_in_ready() {
        let site = Site::live("job-template");
        let _running = site.run(&site.operator().controller(|dbs: Controller<Db>| {
            dbs.manages_kind::<Job>().reconcile(|db, cx| async move {
                // The server's message is then truncated before the cause.
                let container = json!({"name": "job", "image": db.spec["image"], "args": ["x".repeat(20_000)]});
                let spec = json!({"template": {"spec": {"restartPolicy": "Never", "containers": [container]}}});
                let job = json!({"apiVersion": "batch/v1", "kind": "Job", "metadata": {"name": "job"}, "spec": spec});
                cx.apply_child(&db, job).await?;
                Ok(End::complete())
            })
        }));
        site.create("db", json!({"image": "v1"}));
        until("the Job", || !site.get("jobs", "job").is_null());
        site.edit("db", json!({"image": "v2"}));
        site.await_ready(
            "db",
            "refused: spec.template: Invalid value: <redacted>: field is immutable; only a new object can have this \
             change; see Child::recreate; 422 Invalid: ",
        );
    }

    #[test]
    #[ignore = "needs a live cluster"]
    fn dropped_403_is_logged_once_with_the_missing_declaration() {
        capture_warnings();
        // A shared cluster would report the denials to the next test that waits until it is idle.
        let site = Site::on(live_cluster(), "forbidden", true);
        site.cluster.apply(ACCOUNT).unwrap();
        let operator = site.operator().options(|_| ManagerOptions::new().handle_signals(false).check_needs(true));
        let operator = operator.controller(|dbs: Controller<Db>| {
            dbs.needs::<ConfigMap>(&["create"]).reconcile(|db, cx| async move {
                let map = config_map(db.key().name(), "");
                _ = cx.client().api::<ConfigMap>().create("forbidden", &map).await;
                _ = cx.client().api::<LimitRange>().get(&db.key()).await;
                Ok(End::complete())
            })
        });
        // This installs the CRD.
        site.run(&operator).stop().unwrap();
        let client = Client::connect(site.cluster.config().with_impersonation(Impersonation::new("forbidden")));
        site.runtime.spawn(operator.manager(client.unwrap()).unwrap().run());
        for name in ["a", "b"] {
            site.create(name, json!({}));
            site.await_ready(name, "True Ready");
        }
        assert_eq!(count(r#"forbidden with 403; add `.needs::<LimitRange>(&["get"])` to the controller"#), 1);
        assert_eq!(count("create on configmaps in the namespace forbidden with 403; the operator declares that"), 1);
        assert_eq!(count("forbidden with 403"), 2);
    }
}
