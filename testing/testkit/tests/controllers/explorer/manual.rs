//! Controllers in the styles that the manual teaches pass. One with children is in [`super::verdicts`].

use super::declared::*;
use super::*;
use informer_blocking::Child;

const SETS: Resource = Resource::namespaced("apps", "v1", "statefulsets", "StatefulSet");
const MONITORS: Resource = Resource::namespaced("example.com", "v1", "monitors", "Monitor");
const JOBS: Resource = Resource::namespaced("batch", "v1", "jobs", "Job");

/// A controller that manages `kinds`, which need not be installed. It is complete if `reconcile` succeeds.
fn managing(
    kinds: Vec<Resource>,
    rollout: Option<Rollout>,
    reconcile: fn(&Context<DynamicObject>, &Obj<DynamicObject>, Value) -> Result,
) -> Explorer<Factory> {
    let explorer = Explorer::new(move |factory: &Factory| {
        let mut controller = Controller::new(factory.informer_of::<DynamicObject>(SITES)).field_manager("sites");
        for kind in &kinds {
            controller =
                controller.manages(&factory.informer_with(InformerSpec::<DynamicObject>::of(kind.clone()).optional()));
        }
        if let Some(rollout) = &rollout {
            controller = controller.rollout(rollout.clone());
        }
        let reconciler = controller.reconcile(move |site, cx| {
            reconcile(&cx, &site, site.parse::<Value>()?["spec"].take())?;
            Ok(End::complete())
        });
        Ok(reconciler.may_prune_resource(MONITORS).owns_status().start())
    });
    explorer.manifest(CRD)
}

#[test]
fn the_operator_of_the_readme_passes() {
    let explorer = managing(vec![DEPLOYMENTS], None, |cx, site, spec| {
        cx.apply_child(site, web(&spec["image"]))?;
        Ok(())
    });
    let explorer = explorer.step("create", image("v1")).step("ready", replicas_ready(1)).step("upgrade", image("v2"));
    _ = passes_downtime(explorer.step("delete", delete));
}

#[test]
#[ignore = "heavy"]
fn heavy_database_of_the_children_page_passes() {
    let explorer = managing(vec![SECRETS, SETS, JOBS], None, |cx, db, spec| {
        let password = object(SECRETS, "a", json!({"stringData": {"password": token()}}));
        cx.apply_child(db, Child::new(password).create_only().outlive_parent())?;
        let mut set = object(SETS, "a", deployment(&spec["image"]));
        let claim = json!({"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": spec["size"]}}});
        set["spec"]["volumeClaimTemplates"] = json!([{"metadata": {"name": "data"}, "spec": claim}]);
        cx.apply_child(db, Child::new(set).recreate_orphaning().release("/spec/template/spec/containers/a/resources"))?;
        let mut init = object(JOBS, "a", json!({"spec": {"template": pod(&json!("init"))}}));
        init["spec"]["template"]["spec"]["restartPolicy"] = "Never".into();
        cx.apply_child(db, Child::new(init).run_once())?;
        Ok(())
    });
    let complete = json!({"status": {"succeeded": 1, "conditions": [{"type": "Complete", "status": "True"}]}});
    let explorer = explorer
        .step("create", spec(json!({"image": "v1", "size": "1Gi"})))
        .step("complete", move |cluster| cluster.patch("jobs", "a", &complete))
        .step("expire", |cluster| cluster.delete("jobs", "a"))
        .step("grow", spec(json!({"image": "v2", "size": "2Gi"})));
    _ = passes_downtime(explorer.step("delete", delete));
}

#[test]
fn the_staged_rollout_of_the_upgrades_page_passes() {
    let explorer = managing(vec![DEPLOYMENTS], Some(Rollout::new("1").max_parents(2)), |cx, db, spec| {
        cx.apply_child(db, web(&spec["image"]))?;
        Ok(())
    });
    _ = passes_downtime(
        explorer.step("create", image("v1")).step("ready", replicas_ready(1)).step("upgrade", image("v2")),
    );
}

#[test]
#[ignore = "heavy"]
fn heavy_optional_kind_of_its_page_passes() {
    let explorer = managing(vec![MONITORS], None, |cx, site, spec| {
        match cx.apply_child(site, object(MONITORS, "a", json!({"spec": spec}))) {
            Err(error) if error.is_not_installed() => {}
            result => _ = result?,
        }
        Ok(())
    });
    let crd = CRD.replace("sites", "monitors").replace("Site", "Monitor");
    let explorer = explorer.step("create", image("v1")).step("install", move |cluster| cluster.apply(&crd));
    _ = passes_downtime(explorer.step("upgrade", image("v2")));
}

#[test]
fn the_finalizer_of_the_client_page_passes() {
    let explorer = explorer(MAPS, |site| {
        let cleanup = || Ok::<_, ReconcileError>(());
        match site.api(SITES).reconcile_finalizer(&site.object, "example.com/dns", cleanup)? {
            Some(_) => site.set_status(json!({"published": true})),
            None => Ok(()),
        }
    });
    _ = passes_downtime(explorer.step("move", image("v2")).step("delete", delete));
}
