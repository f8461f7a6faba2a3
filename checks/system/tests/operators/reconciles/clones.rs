//! Children that are made from an object which was read from the server.

use super::*;

const HOLD: &str = "example.com/hold";

/// Copies the Secret `source` to the name in `spec.copy`, and adds the finalizer in `spec.finalizer`.
async fn reconcile(db: Obj<Db>, cx: Context<Db>) -> Result<End, ReconcileError> {
    let source = cx.fetch::<Secret>(&Key::new(db.key().namespace(), "source")).await?;
    if let (Some(mut secret), Some(name)) = (source, db.spec["copy"].as_str()) {
        secret.metadata.name = Some(name.into());
        if db.spec["clears_uid"] == true {
            secret.metadata.uid = None;
        }
        if let Some(finalizer) = db.spec["finalizer"].as_str() {
            secret.metadata.finalizers = Some(vec![finalizer.into()]);
        }
        cx.apply_child(&db, Child::new(&secret).adopt()).await?;
    }
    Ok(End::complete())
}

fn start(site: &Site) -> RunningOperator<Factory> {
    site.run(&site.operator().controller(|dbs| declare(dbs).manages_kind::<Secret>().reconcile(reconcile)))
}

/// The source has a finalizer, and an owner that exists.
fn create_source(site: &Site, is_controlled: bool) {
    site.create_secret("owner");
    let uid = site.get("secrets", "owner")["metadata"]["uid"].take();
    let owner = json!({"apiVersion": "v1", "kind": "Secret", "name": "owner", "uid": uid, "controller": is_controlled});
    site.create_secret("source");
    let metadata = json!({"labels": {"a": "b"}, "finalizers": [HOLD], "ownerReferences": [owner]});
    site.cluster.patch("secrets", &site.key("source"), &json!({"metadata": metadata, "data": {"a": "YQ=="}})).unwrap();
}

fn owners(object: &Value) -> Vec<&str> {
    let owners = object["metadata"]["ownerReferences"].as_array().unwrap();
    owners.iter().map(|owner| owner["name"].as_str().unwrap()).collect()
}

fn assert_clone_is_revoked(site: &Site, is_controlled: bool) {
    create_source(site, is_controlled);
    let running = start(site);

    // The copy begins with the finalizer, as the same program has made it with an earlier release.
    site.create("db", json!({"copy": "copy", "clears_uid": !is_controlled}));
    site.await_ready("db", "True Ready");
    assert_eq!(site.get("secrets", "copy")["metadata"]["finalizers"].is_array(), !is_controlled);
    site.edit("db", json!({"clears_uid": false}));
    site.await_ready("db", "True Ready");
    let copy = site.get("secrets", "copy");
    assert_eq!((&copy["metadata"]["finalizers"], owners(&copy)), (&Value::Null, vec!["db"]));
    assert_eq!([&copy["metadata"]["labels"]["a"], &copy["data"]["a"]], ["b", "YQ=="]);

    site.edit("db", json!({"copy": null}));
    site.cluster.wait_idle(running.factory()).unwrap();
    assert_eq!(site.get("secrets", "copy"), Value::Null);
    assert_eq!(site.get("secrets", "source")["metadata"]["finalizers"], json!([HOLD]));
}

#[test]
fn clone_has_neither_the_finalizers_nor_the_owners_of_its_source() {
    for is_controlled in [false, true] {
        assert_clone_is_revoked(&Site::simulated(), is_controlled);
    }
}

#[test]
#[ignore = "needs a real API server"]
fn clone_is_revoked_on_a_real_server() {
    assert_clone_is_revoked(&Site::on(Cluster::real().unwrap(), "clones", true), false);
}

#[test]
fn child_that_is_read_and_applied_again_is_no_clone() {
    let site = Site::simulated();
    create_source(&site, false);
    let running = start(&site);
    site.create("db", json!({"copy": "source", "finalizer": "example.com/ours"}));
    assert_eq!(site.cluster.wait_idle(running.factory()).unwrap().problems, [""; 0]);
    let child = site.get("secrets", "source");
    assert!(child["metadata"]["finalizers"].as_array().unwrap().contains(&"example.com/ours".into()), "{child}");
    assert_eq!(owners(&child), ["owner", "db"]);

    running.stop().unwrap();
    assert_eq!(site.cluster.wait_idle(start(&site).factory()).unwrap().problems, [""; 0]);
    assert_eq!(site.get("secrets", "source"), child);
}

/// The source has no owner and no finalizer, and each combination of the keys.
#[test]
fn clone_lacks_the_keys_by_which_a_deployer_tracks_its_source() {
    let keys = [
        ("annotations", "kubectl.kubernetes.io/last-applied-configuration", r#"{"data":{"removed":"YQ=="}}"#),
        ("annotations", "argocd.argoproj.io/tracking-id", "app:/Secret:default/source"),
        ("labels", "applyset.kubernetes.io/part-of", "set"),
    ];
    let site = Site::simulated();
    site.create_secret("source");
    let running = start(&site);
    for chosen in 1..1 << keys.len() {
        let mut metadata = json!({"labels": {"team": (chosen % 2 == 0).then_some("a")}, "annotations": {"note": "b"}});
        for (bit, (map, name, value)) in keys.into_iter().enumerate() {
            metadata[map][name] = json!((chosen >> bit & 1 == 1).then_some(value));
        }
        site.cluster.patch("secrets", &site.key("source"), &json!({"metadata": metadata})).unwrap();
        let name = format!("copy-{chosen}");
        site.create(&name, json!({"copy": name}));
        assert_eq!(site.cluster.wait_idle(running.factory()).unwrap().problems, [""; 0]);

        let copy = site.get("secrets", &name)["metadata"].take();
        assert_eq!(keys.map(|(map, name, _)| copy[map][name].as_str()), [None; 3], "{copy}");
        assert_eq!(copy["labels"]["team"], metadata["labels"]["team"]);
        assert_eq!(copy["annotations"]["note"], "b");
    }

    // The healthy look-alike: the source is the child, and keeps its keys.
    site.create("db", json!({"copy": "source"}));
    assert_eq!(site.cluster.wait_idle(running.factory()).unwrap().problems, [""; 0]);
    let source = site.get("secrets", "source")["metadata"].take();
    assert!(keys.iter().all(|(map, name, _)| source[map][name].is_string()), "{source}");
}

#[test]
fn copy_of_a_secret_without_its_uid_lacks_the_annotations_that_repeat_data() {
    let site = Site::simulated();
    site.create_secret("source");
    let applied = r#"{"data":{"removed":"YQ=="}}"#;
    let annotations = json!({
        "kubectl.kubernetes.io/last-applied-configuration": applied, "kapp.k14s.io/original": applied, "note": "b"
    });
    site.cluster.patch("secrets", &site.key("source"), &json!({"metadata": {"annotations": annotations}})).unwrap();
    let running = start(&site);
    site.create("db", json!({"copy": "copy", "clears_uid": true}));
    assert_eq!(site.cluster.wait_idle(running.factory()).unwrap().problems, [""; 0]);

    let copy = site.get("secrets", "copy");
    assert!(!copy.to_string().contains("removed"), "{copy}");
    assert_eq!(copy["metadata"]["annotations"]["note"], "b");
}
