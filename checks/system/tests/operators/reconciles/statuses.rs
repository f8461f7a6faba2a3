//! What deployers and reconcilers see of a parent's status: before the first reconcile, and if it does not fit its type.

use super::*;
use informer_runtime::__private::crds;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use serde::de::DeserializeOwned;

const FINALIZER: &str = "example.com/backups";
const ROOT: &str = "/spec/versions/0/schema/openAPIV3Schema";

/// Has the shape that `kube::CustomResource` derives.
#[derive(Deserialize, Serialize)]
struct Parent<S> {
    metadata: ObjectMeta,
    spec: Value,
    status: Option<S>,
}

impl<S: DeserializeOwned + Send + Sync + 'static> Object for Parent<S> {
    type Meta = ObjectMeta;

    fn resource() -> Resource {
        Db::resource()
    }

    fn metadata(&self) -> &ObjectMeta {
        &self.metadata
    }
}

async fn complete<T>(_: Obj<T>, _: Context<T>) -> Result<End, ReconcileError> {
    Ok(End::complete())
}

/// The default status in the printed CRD.
fn default(operator: Operator) -> Value {
    let printed: Value = serde_saphyr::from_str(&crds(&operator).unwrap()).unwrap();
    printed.pointer(ROOT).unwrap()["properties"]["status"]["default"].clone()
}

/// Its status requires no field.
fn lax_crd() -> Value {
    let mut crd = crd();
    crd.pointer_mut(ROOT).unwrap()["properties"]["status"]["required"] = json!([]);
    crd
}

#[test]
fn crds_are_printed_although_the_setup_or_a_declaration_needs_the_pod() {
    let base = Operator::new("db-operator", "1").crd(lax_crd()).setup(|_| panic!("POD_NAME is not set"));
    let working = base.clone().controller(|dbs: Controller<Db>| dbs.reconcile(complete));
    assert_eq!(default(working), json!({"observedGeneration": 0}));
    assert_eq!(default(base.controller(|_: Controller<Db>| panic!("POD_NAME is not set"))), Value::Null);

    static NAME: OnceLock<&str> = OnceLock::new();
    let dependent = Operator::new("db-operator", "1").crd(lax_crd()).setup(|_| {
        NAME.get_or_init(|| "dbs");
        Ok(())
    });
    let dependent = dependent.controller(|dbs: Controller<Db>| dbs.named(NAME.get().unwrap()).reconcile(complete));
    assert_eq!(default(dependent), json!({"observedGeneration": 0}));
}

#[test]
fn default_status_needs_a_controller_that_raises_it_and_a_schema_that_accepts_it() {
    type Adjust = fn(Reconciler<Db>) -> Reconciler<Db>;
    let crd = lax_crd;
    let base = |crd: Value| Operator::new("db-operator", "1").crd(crd);
    let with = |operator: Operator, adjust: Adjust| operator.controller(move |dbs| adjust(dbs.reconcile(complete)));
    let unobserved = json!({"observedGeneration": 0});
    let second = with(base(crd()), |it| it.condition_type("BackedUp"));
    assert_eq!(default(base(crd())), Value::Null);
    assert_eq!(default(with(base(crd()), Reconciler::without_status)), Value::Null);
    assert_eq!(default(second.clone()), Value::Null);
    assert_eq!(default(with(second, |it| it)), unobserved);

    let rules = "x-kubernetes-validations";
    let frozen = json!({"type": "string", "default": "", rules: [{"rule": "self == oldSelf"}]});
    for (path, name, value, expected) in [
        ("", rules, json!([{"rule": "has(self.spec)"}]), unobserved),
        ("", rules, json!([{"rule": "!has(self.status) || self.status.members > 0"}]), Value::Null),
        ("/properties/status", rules, json!([{"rule": "has(self.conditions)"}]), Value::Null),
        ("/properties/status/properties", "id", frozen, Value::Null),
        ("/properties/status", "required", json!(["members"]), Value::Null),
        ("/properties/status/properties", "observedGeneration", json!({"type": "integer", "minimum": 1}), Value::Null),
        ("/properties/status", "default", json!({}), json!({})),
        ("/properties/status", "required", json!(["conditions"]), json!({"observedGeneration": 0, "conditions": []})),
    ] {
        let mut crd = crd();
        crd.pointer_mut(&format!("{ROOT}{path}")).unwrap()[name] = value;
        assert_eq!(default(with(base(crd), |it| it)), expected, "{path}/{name}");
    }
}

mod live {
    use super::*;
    use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};
    use test_support::eventually;

    static CALLS: AtomicUsize = AtomicUsize::new(0);

    /// Puts what a reconciler has seen into `Ready`, and runs it again soon.
    fn seeing(message: String) -> End {
        CALLS.fetch_add(1, SeqCst);
        End::waiting("Seen", message).requeue_after(Duration::from_millis(50))
    }

    fn await_calls() {
        let before = CALLS.load(SeqCst);
        until("more reconciles", || CALLS.load(SeqCst) > before + 3);
    }

    /// A kind that only one test uses, and its object `a`. The plural is also the namespace.
    struct Kind {
        site: Site,
        plural: &'static str,
        crd: Value,
    }

    impl Kind {
        /// Without `fields`, the CRD keeps unknown fields at its root.
        fn new(plural: &'static str, fields: Option<Value>) -> Self {
            let mut crd = crd();
            crd["metadata"]["name"] = format!("{plural}.example.com").into();
            crd["spec"]["names"] = json!({"kind": format!("Of{plural}"), "plural": plural});
            let root = crd.pointer_mut(ROOT).unwrap();
            match fields {
                Some(fields) => root["properties"]["status"] = json!({"type": "object", "properties": fields}),
                None => *root = json!({"type": "object", "x-kubernetes-preserve-unknown-fields": true}),
            }
            Kind { site: Site::live(plural), plural, crd }
        }

        fn run<T: Object + Serialize>(&self, declare: fn(Controller<T>) -> Reconciler<T>) -> RunningOperator<Factory> {
            let resource = Resource::dynamic("example.com", "v1", self.plural, &format!("Of{}", self.plural), true);
            let operator = Operator::new(self.plural, "1").crd(&self.crd).namespaces([self.plural]);
            self.site.run(&operator.controller_with(move || InformerSpec::of(resource.clone()), declare))
        }

        fn create(&self) {
            let metadata = json!({"name": "a", "namespace": self.plural});
            let kind = &self.crd["spec"]["names"]["kind"];
            let object = json!({"apiVersion": "example.com/v1", "kind": kind, "metadata": metadata, "spec": {}});
            self.site.cluster.apply(&object.to_string()).unwrap();
        }

        fn patch(&self, patch: Value) {
            self.site.cluster.patch(self.plural, &self.site.key("a"), &patch).unwrap();
        }

        fn delete(&self) {
            self.site.cluster.delete(self.plural, &self.site.key("a")).unwrap();
        }

        fn get(&self) -> Value {
            self.site.get(self.plural, "a")
        }

        /// Returns the status once `Ready` is current and has this message.
        #[track_caller]
        fn await_message(&self, message: &str) -> Value {
            eventually(message, || {
                let parent = self.get();
                let ready = condition(&parent, "Ready");
                let is_current = ready["observedGeneration"] == parent["metadata"]["generation"];
                if is_current && ready["message"] == message { Ok(()) } else { Err(ready.to_string()) }
            });
            self.get()["status"].take()
        }

        /// A reconcile that changes nothing sends no request about the parent.
        #[track_caller]
        fn assert_at_rest(&self) {
            let cluster = &self.site.cluster;
            await_calls();
            cluster.inject(Fault::delay(Duration::ZERO).resource(self.plural).name("a"));
            await_calls();
            assert_eq!(cluster.pending_faults(), 1);
            cluster.clear_faults();
        }
    }

    #[test]
    #[ignore = "needs a live cluster"]
    fn new_parent_is_unobserved_for_deployers_and_has_no_status_for_its_reconciler() {
        static HAS_STATUS: Mutex<Vec<bool>> = Mutex::new(Vec::new());
        async fn look(db: Obj<Db>, _: Context<Db>) -> Result<End, ReconcileError> {
            HAS_STATUS.lock().unwrap().push(db.status.is_some());
            Ok(End::complete())
        }
        let kind = Kind::new("novices", Some(json!({"members": {"type": "integer", "default": 3}})));
        let first_call_has_status = |declare| {
            assert_eq!(kind.get()["status"], json!({"observedGeneration": 0, "members": 3}));
            let running = kind.run::<Db>(declare);
            until("the first call to end", || kind.get()["status"]["observedGeneration"] != 0);
            _ = kind.site.cluster.delete(kind.plural, &kind.site.key("a"));
            until("the parent to go", || kind.get().is_null());
            running.stop().unwrap();
            std::mem::take(&mut *HAS_STATUS.lock().unwrap())[0]
        };
        kind.run(|dbs| dbs.reconcile(look)).stop().unwrap();

        kind.create();
        assert!(!first_call_has_status(|dbs| dbs.reconcile(look)), "from the cache");
        kind.create();
        assert!(!first_call_has_status(|dbs| dbs.reconcile(look).finalizer(FINALIZER, look)), "from a response");
        kind.create();
        kind.patch(json!({"metadata": {"finalizers": [FINALIZER]}}));
        kind.delete();
        assert!(!first_call_has_status(|dbs| dbs.reconcile(look).finalizer(FINALIZER, look)), "in a cleanup");
    }

    #[test]
    #[ignore = "needs a live cluster"]
    fn status_with_a_required_field_is_absent_until_that_is_reported() {
        #[derive(Default, Deserialize, Serialize)]
        struct Link {
            url: String,
        }
        async fn link(parent: Obj<Parent<Link>>, cx: Context<Parent<Link>>) -> Result<End, ReconcileError> {
            if let Some(url) = parent.spec["url"].as_str() {
                cx.report(&parent, |link: &mut Link| link.url = url.into())?;
            }
            Ok(seeing(json!(parent.status).to_string()))
        }
        let kind = Kind::new("links", Some(json!({"url": {"type": "string"}})));
        kind.run(|parents| parents.reconcile(link)).stop().unwrap();
        kind.create();
        assert!(
            serde_json::from_value::<Parent<Link>>(kind.get()).unwrap().status.is_none(),
            "as a typed call sees it"
        );
        let _running = kind.run(|parents| parents.reconcile(link));
        assert_eq!(kind.await_message("null")["url"], Value::Null);
        kind.assert_at_rest();
        kind.patch(json!({"spec": {"url": "u"}}));
        assert_eq!(kind.await_message(r#"{"url":"u"}"#)["url"], "u");
    }

    #[derive(Debug, Default, Deserialize, Serialize)]
    enum Phase {
        #[default]
        Running,
    }

    #[derive(Default, Deserialize, Serialize)]
    struct Older {
        id: String,
        phase: Phase,
        size: Option<u64>,
    }

    async fn resize<T: Object + Serialize>(parent: Obj<T>, cx: Context<T>) -> Result<End, ReconcileError> {
        let mut seen = String::new();
        cx.report(&parent, |fields: &mut Older| {
            fields.size = json!(parent)["spec"]["size"].as_u64();
            seen = format!("{} {:?}", fields.id, fields.phase);
        })?;
        Ok(seeing(seen))
    }

    fn newer_variant_stops_the_reconciler_and_the_cleanup<T: Object + Serialize>(plural: &'static str) {
        let fields = json!({"id": {"type": "string"}, "phase": {"type": "string"}, "size": {"type": "integer"}});
        let kind = Kind::new(plural, Some(fields));
        let strict = |it: Controller<T>| {
            it.when(generation_changed()).rollout(Rollout::new("v1")).reconcile(resize).finalizer(FINALIZER, resize)
        };
        let running = kind.run(strict);
        kind.create();
        kind.await_message(" Running");
        let migrate = || {
            kind.patch(json!({"status": {"id": "b-1", "phase": "Migrating"}}));
            eventually("Ready to name the field and the cure", || {
                let ready = condition(&kind.get(), "Ready").to_string();
                let is_named = ready.contains("status.phase does not fit") && ready.contains("serde(other)");
                if is_named { Ok(()) } else { Err(ready) }
            });
        };
        migrate();
        kind.patch(json!({"status": {"phase": "Running"}}));
        kind.await_message("b-1 Running");
        migrate();
        kind.patch(json!({"spec": {"size": 2}}));
        until("the edit to be seen", || kind.get()["status"]["observedGeneration"] == 2);
        assert_eq!(kind.get()["status"]["size"], Value::Null);
        running.stop().unwrap();

        let _running = kind.run(strict);
        migrate();
        kind.delete();
        until("Ready to say how the wait ends", || {
            condition(&kind.get(), "Ready").to_string().contains("kubectl patch")
        });
        kind.patch(json!({"status": {"id": "b-2", "phase": "Running"}}));
        kind.await_message("b-2 Running");
    }

    #[test]
    #[ignore = "needs a live cluster"]
    fn newer_variant_in_parent_status_stops_the_reconciler_and_the_cleanup() {
        newer_variant_stops_the_reconciler_and_the_cleanup::<Parent<ParentStatus<Older>>>("rollbacks");
    }

    #[test]
    #[ignore = "needs a live cluster"]
    fn newer_variant_in_own_status_type_stops_the_reconciler_and_the_cleanup() {
        #[derive(Deserialize, Serialize)]
        struct Own {
            conditions: Vec<Condition>,
            #[serde(flatten)]
            fields: Older,
        }
        newer_variant_stops_the_reconciler_and_the_cleanup::<Parent<Own>>("downgrades");
    }

    #[test]
    #[ignore = "needs a live cluster"]
    fn crd_that_preserves_unknown_fields_keeps_its_stored_status() {
        let kind = Kind::new("freeforms", None);
        kind.site.cluster.apply(&kind.crd.to_string()).unwrap();
        kind.create();
        let synced = json!({"type": "Synced", "status": "True", "severity": "Info"});
        kind.patch(json!({"status": {"bucket": "b-1", "conditions": [synced]}}));
        let _running = kind.run::<Db>(|dbs| dbs.reconcile(complete));
        until("the status", || condition(&kind.get(), "Ready")["status"] == "True");
        assert_eq!(kind.get()["status"]["bucket"], "b-1");
        assert_eq!(condition(&kind.get(), "Synced"), synced);
    }

    #[test]
    #[ignore = "needs a live cluster"]
    fn release_command_quotes_the_revision() {
        let site = Site::live("quoted");
        let run = |revision: &'static str| {
            site.run(&site.operator().controller(move |dbs| {
                declare(dbs).rollout(Rollout::new(revision).max_parents(0)).reconcile(move |db, cx| async move {
                    cx.apply_child(&db, config_map("a", revision)).await?;
                    Ok(End::complete())
                })
            }))
        };
        let running = run("1");
        site.create("a", json!({}));
        site.await_ready("a", "True Ready");
        running.stop().unwrap();
        let _running = run("2(pg17)");
        until("the parent to wait", || condition(&site.get("dbs", "a"), "RolledOut")["reason"] == "Waiting");
        site.cluster.delete("configmaps", &site.key("a")).unwrap();
        site.await_ready("a", " a -n quoted 'informer-rollout=release:2(pg17)'");
    }
}
