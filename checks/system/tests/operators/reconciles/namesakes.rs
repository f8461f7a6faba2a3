//! Two children that have one kind and name in different groups, as a core and a Knative Service do.

use super::*;

const SERVING: &str = "services.serving.example.com";

#[derive(Deserialize, Serialize)]
struct Serving {
    metadata: Metadata,
    spec: Value,
    status: Option<Value>,
}

impl_object!(Serving, Resource::namespaced("serving.example.com", "v1", "services", "Service"));

/// It applies the core Service, and then the other one if there is an image. That is also the revision.
fn release(site: &Site, image: Option<&'static str>) -> Operator {
    site.operator().controller(move |dbs: Controller<Db>| {
        let dbs = dbs.manages_kind::<Service>().manages_kind::<Serving>().manages_kind::<ConfigMap>();
        dbs.rollout(Rollout::new(image.unwrap_or("plain")))
            .reconcile(move |db, cx| async move {
                cx.apply_child(&db, service("db")).await?;
                if let Some(image) = image {
                    if db.spec["hasConfig"] == true {
                        cx.apply_child(&db, config_map("db", image)).await?;
                    }
                    let mut serving = service("db");
                    serving["apiVersion"] = "serving.example.com/v1".into();
                    serving["spec"] = json!({"image": image});
                    cx.apply_child(&db, serving).await?;
                }
                Ok(End::complete())
            })
            .may_prune::<Serving>()
    })
}

fn set_ready(site: &Site, status: &str) {
    let conditions = json!([{"type": "Ready", "status": status, "reason": "Probe"}]);
    site.cluster.patch(SERVING, &site.key("db"), &json!({"status": {"conditions": conditions}})).unwrap();
}

/// A parent that has completed the release of `image`, is held, and has been reconciled twice by the release `v2`.
fn held_after(site: &Site, image: Option<&'static str>, spec: Value) -> RunningOperator<Factory> {
    let any = json!({"type": "object", "x-kubernetes-preserve-unknown-fields": true});
    let mut definition = crd();
    definition["metadata"]["name"] = SERVING.into();
    definition["spec"]["group"] = "serving.example.com".into();
    definition["spec"]["names"] = json!({"kind": "Service", "plural": "services"});
    definition["spec"]["versions"][0]["schema"]["openAPIV3Schema"] = any;
    site.cluster.apply(&definition.to_string()).unwrap();

    let running = site.run(&release(site, image));
    site.create("db", spec);
    if image.is_some() {
        until("the child", || site.get(SERVING, "db").is_object());
        set_ready(site, "True");
    }
    site.await_ready("db", "True Ready");
    running.stop().unwrap();

    let annotate = |annotations: Value| {
        site.cluster.patch("dbs", &site.key("db"), &json!({"metadata": {"annotations": annotations}})).unwrap();
    };
    annotate(json!({"informer-rollout": "hold"}));
    let running = site.run(&release(site, Some("v2")));
    until("the hold", || condition(&site.get("dbs", "db"), "RolledOut")["reason"] == "Held");
    annotate(json!({"run": "again"}));
    site.cluster.wait_idle(running.factory()).unwrap();
    running
}

#[test]
fn namesake_is_neither_changed_nor_created_while_its_parent_is_held() {
    for image in [Some("v1"), None] {
        let site = Site::simulated();
        let running = held_after(&site, image, json!({}));
        assert_eq!(site.get(SERVING, "db")["spec"]["image"].as_str(), image);

        // The first Service is still repaired.
        site.cluster.delete("services", &site.key("db")).unwrap();
        site.cluster.wait_idle(running.factory()).unwrap();
        assert_eq!(site.get("services", "db")["spec"]["clusterIP"], "None");
        assert_eq!(site.get(SERVING, "db")["spec"]["image"].as_str(), image);
        site.await_ready("db", "True Ready");
    }
}

#[test]
fn namesake_counts_for_the_readiness_of_a_held_parent() {
    let site = Site::simulated();
    // The reconciler stops at the ConfigMap, between the two Services.
    let running = held_after(&site, Some("v1"), json!({"hasConfig": true}));
    set_ready(&site, "False");
    site.cluster.wait_idle(running.factory()).unwrap();
    let ready = site.ready("db");
    assert!(ready.starts_with("False ") && ready.contains("Service db"), "{ready}");
    assert_eq!(site.get(SERVING, "db")["spec"]["image"], "v1");
}
