//! Children that copy all labels and annotations of a parent that kubectl has applied.

use super::log::{capture_warnings, count};
use super::*;
use informer_core::object::Meta;
use std::process::Command;

const APPLIED: &str = "kubectl.kubernetes.io/last-applied-configuration";

fn copied_metadata(db: &Db, name: &str) -> Value {
    let labels = Value::from_iter(db.metadata.labels());
    json!({"name": name, "labels": labels, "annotations": Value::from_iter(db.metadata.annotations())})
}

fn copying_set(db: &Db) -> Value {
    let mut set = stateful_set("db", "v1", "config");
    let claim = json!({"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}});
    set["metadata"] = copied_metadata(db, "db");
    set["spec"]["selector"]["matchLabels"] = set["metadata"]["labels"].clone();
    set["spec"]["template"]["metadata"] = set["metadata"].clone();
    set["spec"]["volumeClaimTemplates"] = json!([{"metadata": copied_metadata(db, "data"), "spec": claim}]);
    set
}

fn operator(site: &Site) -> Operator {
    site.operator().controller(|dbs: Controller<Db>| {
        dbs.manages_kind::<Secret>().manages_kind::<StatefulSet>().reconcile(|db, cx| async move {
            let password = json!({"apiVersion": "v1", "kind": "Secret", "metadata": copied_metadata(&db, "password")});
            cx.apply_child(&db, Child::new(password).create_only()).await?;
            cx.apply_child(&db, copying_set(&db)).await?;
            Ok(End::complete())
        })
    })
}

/// Applies the parent, and a Secret so that an ApplySet has that kind.
fn kubectl_apply(site: &Site, flags: &str, size: u8) {
    let metadata = json!({"name": "db", "labels": {"db": "db"}});
    let db = json!({"apiVersion": "example.com/v1", "kind": "Db", "metadata": metadata, "spec": {"size": size}});
    let secret = json!({"apiVersion": "v1", "kind": "Secret", "metadata": metadata});
    let folder = tempfile::tempdir().unwrap();
    std::fs::write(folder.path().join("db.json"), format!("{db}\n{secret}")).unwrap();
    let arguments = format!("apply --cache-dir . --validate=false -n {} -f db.json {flags}", site.namespace);
    let mut kubectl = Command::new("kubectl");
    kubectl.current_dir(&folder).env("KUBECTL_APPLYSET", "true").args(arguments.split_whitespace());
    let output = kubectl.arg("--kubeconfig").arg(site.cluster.kubeconfig().unwrap()).output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
}

mod live {
    use super::*;

    #[test]
    #[ignore = "needs a live cluster and kubectl"]
    fn kubectl_prunes_no_child_and_its_edits_restart_no_pod() {
        capture_warnings();
        for (namespace, flags) in [
            ("copies-label", "--prune -l db=db --prune-allowlist core/v1/Secret"),
            ("copies-set", "--prune --applyset set"),
        ] {
            let site = Site::live(namespace);
            let _running = site.run(&operator(&site));
            kubectl_apply(&site, flags, 1);
            site.await_ready("db", "True Ready");
            let password = site.get("secrets", "password");
            kubectl_apply(&site, flags, 2);
            site.await_ready("db", "True Ready");
            assert_eq!(site.get("secrets", "password"), password);
            assert_eq!(password["metadata"]["labels"], json!({"db": "db"}));
            assert_eq!(site.get("statefulsets", "db")["metadata"]["generation"], 1);
            assert_eq!(count(&format!("StatefulSet {namespace}/db copies its parent's")), 1);
        }
    }

    #[test]
    #[ignore = "needs a live cluster and kubectl"]
    fn templates_that_already_have_copies_do_not_change() {
        let site = Site::live("copies-stored");
        site.run(&operator(&site)).stop().unwrap();
        kubectl_apply(&site, "", 1);
        let db = site.get("dbs", "db");
        let mut set = copying_set(&serde_json::from_str(&db.to_string()).unwrap());
        set["metadata"]["namespace"] = site.namespace.clone().into();
        set["metadata"]["ownerReferences"] = json!([
            {"apiVersion": "example.com/v1", "kind": "Db", "name": "db", "uid": db["metadata"]["uid"], "controller": true},
        ]);
        site.cluster.apply(&set.to_string()).unwrap();
        let spec = site.get("statefulsets", "db")["spec"].take();
        assert!(spec["volumeClaimTemplates"][0]["metadata"]["annotations"][APPLIED].is_string());

        let _running = site.run(&operator(&site));
        site.await_ready("db", "True Ready");
        kubectl_apply(&site, "", 2);
        site.await_ready("db", "True Ready");
        assert_eq!(site.get("statefulsets", "db")["spec"], spec);
    }
}
