//! Children whose readiness depends on the time or on their schema cause no false alarm.

use super::declared::object;
use super::*;
use informer_blocking::Child;

const THINGS: Resource = Resource::namespaced("example.com", "v1", "things", "Thing");
const NOTES: Resource = Resource::namespaced("example.com", "v1", "notes", "Note");

#[test]
fn settling_and_status_less_children_are_clean() {
    let things = CRD.replace("sites", "things").replace("Site", "Thing");
    let notes = CRD.replace("sites", "notes").replace("Site", "Note");
    let notes = notes.replace("x-kubernetes-preserve-unknown-fields: true", "properties: {spec: {type: object}}");
    let explorer = Explorer::new(|factory: &Factory| {
        let [sites, things, notes] = [SITES, THINGS, NOTES].map(|it| factory.informer_of::<DynamicObject>(it));
        let controller = Controller::new(sites).field_manager("sites").manages(&things).manages(&notes);
        let reconciler = controller.reconcile(|site, cx| {
            let spec = site.parse::<Value>()?["spec"].take();
            cx.apply_child(&site, Child::new(object(THINGS, "a", json!({"spec": spec}))))?;
            cx.apply_child(&site, Child::new(object(NOTES, "a", json!({}))))?;
            Ok(End::complete())
        });
        Ok(reconciler.may_prune_resource(THINGS).may_prune_resource(NOTES).owns_status().start())
    });
    let ready = json!({"status": {"conditions": [{"type": "Ready", "status": "True"}]}});
    let is_ready =
        |cluster: &Cluster| cluster.get("sites", "a").unwrap().unwrap()["status"]["conditions"][0]["status"] == "True";
    let has_settled = std::rc::Rc::new(std::cell::Cell::new(false));
    let noted = has_settled.clone();
    _ = clean_report_without(
        &[
            "rejected",
            "failed-read",
            "conflict",
            "lost-response",
            "crash-before",
            "long-crash",
            "stale",
            "lag",
            "missed",
            "down",
        ],
        with_site(explorer.manifest(things).manifest(notes))
            .step("report", move |cluster| cluster.patch("things", "a", &ready))
            .step("upgrade", image("v2"))
            .step("delete", move |cluster| {
                noted.set(noted.get() || is_ready(cluster));
                delete(cluster)
            }),
    );
    assert!(has_settled.get());
}
