//! Deleted and replaced claims, new passwords, and the maintenance that must raise no alarm. The tests play the controllers of
//! claims; `node::claims` has the real ones.

use super::*;

const CLAIMS: &str = "persistentvolumeclaims";
const PAST: &str = "2020-01-01T00:00:00Z";
const FUTURE: &str = "2999-01-01T00:00:00Z";

async fn reconcile(db: Obj<Db>, cx: Context<Db>, image: &str) -> Result<End, ReconcileError> {
    let name = db.key().name();
    let spec = &db.spec;
    match spec["end"].as_str() {
        Some("paused") => return Ok(End::paused()),
        Some("failed") => return Err(ReconcileError::give_up("no")),
        Some("empty") => return Ok(End::complete()),
        _ => {}
    }
    cx.apply_child(&db, config_map(name, image)).await?;
    let mut set = stateful_set(name, spec["image"].as_str().unwrap_or(image), name);
    if let Some(secret) = spec["secret"].as_str() {
        let child =
            Child::new(json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": secret}})).create_only();
        let child = match secret {
            "token" => child,
            "session" => child.recreate(),
            _ => child.outlive_parent(),
        };
        cx.apply_child(&db, child).await?;
        set["spec"]["template"]["spec"]["containers"][0]["envFrom"] = json!([{"secretRef": {"name": secret}}]);
    }
    let claim = json!({"resources": {"requests": {"storage": spec["storage"].as_str().unwrap_or("1Gi")}}});
    set["spec"]["volumeClaimTemplates"] = json!([{"metadata": {"name": "data"}, "spec": claim}]);
    set["spec"]["replicas"] = spec["replicas"].as_u64().unwrap_or(1).into();
    set["spec"]["persistentVolumeClaimRetentionPolicy"] = spec["retention"].clone();
    let set = Child::new(set);
    cx.apply_child(&db, if spec["recreate"] == true { set.recreate() } else { set.recreate_orphaning() }).await?;
    Ok(End::complete())
}

/// A running operator whose release is named after its image.
struct Shop {
    site: Site,
    running: Option<RunningOperator<Factory>>,
}

impl Shop {
    /// It has the ready database `a`, on the volume `first`.
    fn with(spec: Value) -> Shop {
        let mut shop = Shop { site: Site::simulated(), running: None };
        shop.release("v1");
        shop.site.create("a", spec);
        shop.bind("data-a-0", "first", PAST);
        shop.assert_silent();
        shop
    }

    fn stop(&mut self) {
        if let Some(running) = self.running.take() {
            running.stop().unwrap();
        }
    }

    fn release(&mut self, image: &'static str) {
        self.stop();
        self.running = Some(self.site.run(&self.site.operator().controller(move |dbs| {
            let dbs = declare(dbs).manages_kind::<Secret>().rollout(Rollout::new(image).max_parents(1));
            dbs.reconcile(move |db, cx| reconcile(db, cx, image)).may_prune::<StatefulSet>()
        })));
    }

    /// Runs the operator and the workloads until neither changes anything.
    fn settle(&self) {
        until("the workloads to settle", || {
            self.site.cluster.wait_idle(self.running.as_ref().unwrap().factory()).unwrap();
            let before = self.site.list("statefulsets");
            self.site.simulate_workloads();
            before == self.site.list("statefulsets")
        });
    }

    fn edit(&self, spec: Value) {
        self.site.edit("a", spec);
        self.settle();
    }

    /// Creates a bound claim, in place of any other of its name.
    fn bind(&self, name: &str, volume: &str, created: &str) {
        if !self.site.get(CLAIMS, name).is_null() {
            self.delete(name);
            self.site.cluster.patch(CLAIMS, &self.site.key(name), &json!({"metadata": {"finalizers": null}})).unwrap();
        }
        let claim = json!({
            "apiVersion": "v1", "kind": "PersistentVolumeClaim",
            "metadata": {"namespace": "shop", "name": name, "creationTimestamp": created, "finalizers": ["example.com/pod"]},
            "spec": {"volumeName": volume}, "status": {"phase": "Bound"},
        });
        self.site.cluster.server(|server| server.put(&claim_resource(), &claim.to_string())).unwrap();
    }

    fn delete(&self, claim: &str) {
        self.site.cluster.delete(CLAIMS, &self.site.key(claim)).unwrap();
    }

    fn reason(&self, name: &str, type_: &str) -> Value {
        condition(&self.site.get("dbs", name), type_)["reason"].clone()
    }

    fn image(&self, name: &str) -> Value {
        self.site.get("statefulsets", name)["spec"]["template"]["spec"]["containers"][0]["image"].clone()
    }

    #[track_caller]
    fn assert_reasons(&self, ready: &str, data: Option<&str>) {
        self.settle();
        let reasons = json!([self.reason("a", "Ready"), self.reason("a", "DataIntact")]);
        assert_eq!(reasons, json!([ready, data]), "{}", self.site.get("dbs", "a"));
        assert_eq!(self.site.ready("a").starts_with("True"), ["Ready", "VolumeReplaced", "NewSecret"].contains(&ready));
    }

    #[track_caller]
    fn assert_silent(&self) {
        self.assert_reasons("Ready", None);
        assert_eq!(self.site.events("a"), [""; 0]);
    }

    fn accept_volumes(&self) {
        let command = commands(&condition(&self.site.get("dbs", "a"), "DataIntact")).remove(0);
        let annotation = command.strip_prefix("kubectl annotate --overwrite dbs.example.com a -n shop ").unwrap();
        let (name, value) = annotation.split_once('=').unwrap();
        self.site.cluster.patch("dbs", "shop/a", &json!({"metadata": {"annotations": {name: value}}})).unwrap();
    }

    fn accept_secret(&self, name: &str) {
        let patch = json!({"metadata": {"annotations": {"informer-note-generated": null}}});
        self.site.cluster.patch("secrets", &self.site.key(name), &patch).unwrap();
    }
}

fn claim_resource() -> Resource {
    Resource::namespaced("", "v1", CLAIMS, "PersistentVolumeClaim")
}

/// The commands in the message of a condition.
pub(crate) fn commands(condition: &Value) -> Vec<String> {
    condition["message"].as_str().unwrap().split('`').skip(1).step_by(2).map(String::from).collect()
}

#[test]
fn deleted_claim_is_reported_however_the_reconcile_ends() {
    for end in ["complete", "paused", "failed"] {
        let shop = Shop::with(json!({}));
        shop.edit(json!({"end": end}));
        shop.delete("data-a-0");
        shop.settle();
        let expected = "ClaimDeleted: StatefulSet a: the claim data-a-0 is being deleted, so Pod a-0 loses its data when it \
            is replaced. To keep the data, run `kubectl patch pv first -p '{\"spec\":{\"persistentVolumeReclaimPolicy\":\
            \"Retain\",\"claimRef\":{\"uid\":null}}}'` and then `kubectl delete pod a-0 -n shop`. Deleting the Pod or its \
            owners first discards it";
        assert_eq!(shop.site.ready("a"), format!("False {expected}"));
        assert_eq!(shop.site.events("a"), [expected]);
    }
}

#[test]
fn deleted_claim_keeps_its_pod_although_the_cache_is_behind() {
    for edit in [json!({"image": "v2"}), json!({"replicas": 0}), json!({"storage": "2Gi"}), json!({"end": "empty"})] {
        let shop = Shop::with(json!({"recreate": true}));
        let before = shop.site.get("statefulsets", "a");
        shop.site.cluster.server(|server| server.hold_watches(&claim_resource())).unwrap();
        shop.delete("data-a-0");
        shop.edit(edit);
        shop.assert_reasons("ClaimDeleted", None);
        assert_eq!(shop.site.get("statefulsets", "a"), before);
    }
}

#[test]
fn deleted_claim_takes_no_slot_and_is_upgraded_after_its_rescue() {
    let mut shop = Shop::with(json!({}));
    shop.site.create("b", json!({}));
    shop.settle();
    shop.stop();
    shop.delete("data-a-0");
    shop.release("v2");
    shop.assert_reasons("ClaimDeleted", None);
    assert_eq!([shop.image("a"), shop.reason("a", "RolledOut"), shop.image("b")], ["v1", "Waiting", "v2"]);

    shop.bind("data-a-0", "first", FUTURE);
    shop.assert_reasons("Ready", None);
    assert_eq!([shop.image("a"), shop.reason("a", "RolledOut")], ["v2", "Complete"]);
}

#[test]
fn deleted_claim_gives_up_its_slot() {
    let mut shop = Shop::with(json!({}));
    shop.site.create("b", json!({}));
    shop.settle();
    shop.release("broken");
    shop.settle();
    assert_eq!(["a", "b"].map(|name| shop.reason(name, "RolledOut")), ["Progressing", "Waiting"]);
    shop.delete("data-a-0");
    shop.assert_reasons("ClaimDeleted", None);
    assert_eq!(["a", "b"].map(|name| shop.reason(name, "RolledOut")), ["Waiting", "Progressing"]);
}

#[test]
fn restart_keeps_the_alarm_until_the_claims_are_listed() {
    let mut shop = Shop::with(json!({}));
    shop.delete("data-a-0");
    shop.settle();
    shop.stop();
    shop.site.cluster.inject(Fault::fail(503).resource(CLAIMS).always());
    shop.site.edit("a", json!({"unused": 1}));
    shop.release("v1");
    shop.site.await_ready("a", "False ClaimDeleted");
}

#[test]
fn forbidden_claims_withhold_an_upgrade_until_they_can_be_read() {
    let mut shop = Shop::with(json!({}));
    shop.stop();
    shop.site.cluster.inject(Fault::fail(403).resource(CLAIMS).always());
    shop.release("v2");
    shop.site.await_ready("a", "False ReconcileFailed");
    assert_eq!([shop.image("a"), shop.reason("a", "DataIntactNotes")], ["v1", "Recorded"]);

    shop.site.cluster.clear_faults();
    shop.site.await_ready("a", "True Ready");
    assert_eq!(shop.image("a"), "v2");
    shop.stop();
}

#[test]
fn healthy_parent_reads_no_claim() {
    let shop = Shop::with(json!({}));
    shop.site.cluster.inject(Fault::fail(500).resource(CLAIMS));
    shop.site.create("b", json!({}));
    shop.edit(json!({"unused": 1}));
    assert_eq!(shop.site.cluster.pending_faults(), 1);
}

#[test]
fn resynced_replica_is_reported_until_that_volume_is_accepted() {
    let mut shop = Shop::with(json!({"replicas": 2}));
    shop.bind("data-a-1", "second", PAST);
    shop.assert_silent();
    for volume in ["third", "fourth"] {
        shop.stop();
        shop.bind("data-a-1", volume, FUTURE);
        shop.release(volume);
        shop.assert_reasons("VolumeReplaced", Some("VolumeReplaced"));
        assert_eq!([shop.image("a"), shop.reason("a", "RolledOut")], [volume, "Complete"]);
        shop.accept_volumes();
        shop.assert_reasons("Ready", None);
    }
    assert!(shop.site.events("a")[0].starts_with("VolumeReplaced: the claim data-a-1 has another volume"));
}

#[test]
fn replaced_volume_is_reported_although_the_parents_type_has_no_conditions() {
    #[derive(Deserialize, Serialize)]
    struct Bare {
        metadata: Metadata,
    }
    impl_object!(Bare, Resource::namespaced("example.com", "v1", "dbs", "Db"));

    let mut shop = Shop::with(json!({}));
    shop.stop();
    shop.bind("data-a-0", "second", FUTURE);
    shop.running = Some(shop.site.run(&shop.site.operator().controller(|dbs: Controller<Bare>| {
        dbs.manages_kind::<StatefulSet>().reconcile(|_, _| async { Ok(End::paused()) })
    })));
    shop.assert_reasons("Paused", Some("VolumeReplaced"));
    shop.accept_volumes();
    shop.assert_reasons("Paused", None);
    shop.bind("data-a-0", "third", FUTURE);
    shop.assert_reasons("Paused", Some("VolumeReplaced"));
}

#[test]
fn migration_or_restore_under_a_stopped_parent_is_reported() {
    let shop = Shop::with(json!({}));
    shop.edit(json!({"replicas": 0}));
    shop.bind("data-a-0", "copy", FUTURE);
    shop.assert_silent();
    shop.edit(json!({"replicas": 1}));
    shop.assert_reasons("VolumeReplaced", Some("VolumeReplaced"));
}

#[test]
fn scaling_that_deletes_claims_is_silent() {
    let shop = Shop::with(json!({"retention": {"whenScaled": "Delete"}}));
    shop.edit(json!({"replicas": 0}));
    shop.delete("data-a-0");
    shop.assert_silent();
    shop.bind("data-a-0", "second", FUTURE);
    shop.edit(json!({"replicas": 1}));
    shop.assert_silent();
}

#[test]
fn recreation_is_silent_and_keeps_the_record() {
    let shop = Shop::with(json!({}));
    shop.edit(json!({"storage": "2Gi"}));
    shop.assert_silent();
    assert!(shop.site.get("statefulsets", "a")["spec"].to_string().contains("2Gi"));
    shop.bind("data-a-0", "second", FUTURE);
    shop.assert_reasons("VolumeReplaced", Some("VolumeReplaced"));
}

#[test]
fn deletion_and_restore_of_a_parent_are_silent() {
    let mut shop = Shop::with(json!({}));
    let status = shop.site.get("dbs", "a")["status"].clone();
    shop.site.cluster.patch("dbs", "shop/a", &json!({"metadata": {"finalizers": ["example.com/other"]}})).unwrap();
    shop.site.cluster.delete("dbs", "shop/a").unwrap();
    shop.settle();
    shop.delete("data-a-0");
    shop.assert_reasons("Terminating", None);
    shop.site.cluster.patch("dbs", "shop/a", &json!({"metadata": {"finalizers": null}})).unwrap();
    shop.settle();
    shop.stop();

    shop.bind("data-a-0", "restored", PAST);
    shop.site.create("a", json!({}));
    shop.site.cluster.patch("dbs", "shop/a", &json!({"status": status})).unwrap();
    shop.release("v1");
    shop.assert_silent();
}

#[test]
fn only_a_set_that_is_recreated_with_its_claims_is_disposable() {
    let shop = Shop::with(json!({"recreate": true, "retention": {"whenDeleted": "Delete"}}));
    shop.bind("data-a-0", "second", FUTURE);
    shop.delete("data-a-0");
    shop.edit(json!({"image": "v2"}));
    shop.assert_silent();
    assert_eq!(shop.image("a"), "v2");
    shop.edit(json!({"recreate": false}));
    shop.assert_reasons("ClaimDeleted", None);
}

#[test]
fn new_secret_that_is_no_password_gets_a_warning_at_most() {
    let shop = Shop::with(json!({"secret": "session", "retention": {"whenDeleted": "Delete"}}));
    shop.edit(json!({"secret": "token"}));
    shop.site.cluster.delete("secrets", "shop/session").unwrap();
    shop.assert_reasons("NewSecret", Some("NewSecret"));
    shop.accept_secret("token");
    shop.assert_reasons("Ready", None);
}

#[test]
fn new_password_beside_an_inherited_claim_outlasts_a_crash_and_a_new_parent() {
    let mut shop = Shop::with(json!({"end": "empty"}));
    // The Secret is stored, and nothing about it reaches the parent.
    shop.site.cluster.inject(Fault::fail(503).method("PATCH").resource("dbs").always());
    shop.site.edit("a", json!({"secret": "password", "end": null}));
    until("the Secret", || !shop.site.get("secrets", "password").is_null());
    shop.stop();
    shop.site.cluster.clear_faults();
    shop.release("v1");
    shop.assert_reasons("NewPassword", Some("NewPassword"));

    shop.site.cluster.delete("dbs", "shop/a").unwrap();
    shop.settle();
    shop.site.create("a", json!({"secret": "password"}));
    shop.assert_reasons("NewPassword", Some("NewPassword"));
    shop.accept_secret("password");
    shop.assert_reasons("Ready", None);
}

#[test]
#[ignore = "heavy"]
fn heavy_explorer_finds_no_fault_in_the_protection_of_claims() {
    const DB: &str = "{apiVersion: example.com/v1, kind: Db, metadata: {name: a}, spec: {secret: password}}";
    const CLAIM: &str =
        "{apiVersion: v1, kind: PersistentVolumeClaim, spec: {volumeName: first}, status: {phase: Bound},
        metadata: {name: data-a-0, finalizers: [example.com/pod]}}";
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let _entered = runtime.enter();
    let declare = |dbs| declare(dbs).manages_kind::<Secret>().reconcile(|db, cx| reconcile(db, cx, "v1"));
    let explorer =
        informer_testkit::Explorer::operator(&Operator::new("db-operator", "1").crd(crd()).controller(declare))
            .step("create", |cluster| cluster.apply(DB))
            .step("bind", |cluster| cluster.apply(CLAIM))
            .step("delete the claim", |cluster| cluster.delete(CLAIMS, "data-a-0"));
    explorer.skip("failed-read").skip("conflict").skip("long-crash").run().unwrap().assert_clean();
}

/// Names the kind of another operator, which the controller manages as `DynamicObject`.
#[derive(Deserialize, Serialize)]
pub(crate) struct Engine {
    metadata: Metadata,
}

impl_object!(Engine, Resource::namespaced("example.com", "v1", "engines", "Engine"));

pub(crate) fn engine_crd() -> Value {
    let mut crd = crd();
    crd["metadata"]["name"] = "engines.example.com".into();
    crd["spec"]["names"] = json!({"kind": "Engine", "plural": "engines"});
    crd
}

/// Applies the children in `spec.engines`.
pub(crate) fn engines(dbs: Controller<Db>) -> Reconciler<Db> {
    let engines = dbs.related(InformerSpec::<DynamicObject>::of(Engine::resource()));
    dbs.manages(&engines).reconcile(|db, cx| async move {
        for name in db.spec["engines"].as_array().unwrap() {
            cx.apply_child(&db, json!({"apiVersion": "example.com/v1", "kind": "Engine", "metadata": {"name": name}}))
                .await?;
        }
        Ok(End::complete())
    })
}

pub(crate) fn owned_by(engine: &Value, mut object: Value) -> Value {
    let metadata = &engine["metadata"];
    let owner =
        json!({"apiVersion": "example.com/v1", "kind": "Engine", "name": metadata["name"], "uid": metadata["uid"]});
    object["metadata"]["ownerReferences"] = json!([owner]);
    object["metadata"]["namespace"] = metadata["namespace"].clone();
    object
}
