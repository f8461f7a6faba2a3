//! A controller starts only if it has said of each custom kind of children whether that may be pruned.

use super::claims::{Engine, engine_crd, engines};
use super::parent_kinds::refusal;
use super::*;
use k8s_openapi::api::networking::v1::NetworkPolicy;
use k8s_openapi::api::rbac::v1::Role;

async fn complete(_: Obj<Db>, _: Context<Db>) -> Result<End, ReconcileError> {
    Ok(End::complete())
}

fn operator(site: &Site, declare: fn(Reconciler<Db>) -> Reconciler<Db>) -> Operator {
    site.operator().crd(engine_crd()).controller(move |dbs| declare(engines(dbs)))
}

fn assert_custom_child_is_kept_or_pruned_as_declared(site: &Site) {
    let message = refusal(site, || site.run(&operator(site, |it| it)));
    for part in ["engines.example.com", "may_prune", "holds_data"] {
        assert!(message.contains(part), "{message}");
    }

    // An Engine owns no volume, as a database in a cloud does not.
    let running = site.run(&operator(site, Reconciler::holds_data::<Engine>));
    site.create("a", json!({"engines": ["orders"]}));
    until("the child", || site.get("engines", "orders").is_object());
    site.edit("a", json!({"engines": []}));
    site.await_ready("a", "False LeftoverChild: Engine orders");
    running.stop().unwrap();

    let running = site.run(&operator(site, |it| it.holds_data_resource(Engine::resource()).may_prune::<Engine>()));
    site.edit("a", json!({"size": 2}));
    site.await_ready("a", "False LeftoverChild: Engine orders");
    assert!(site.get("engines", "orders").is_object());
    running.stop().unwrap();

    let _running = site.run(&operator(site, |it| it.may_prune_resource(Engine::resource())));
    site.await_ready("a", "True Ready");
    assert!(site.list("engines").is_empty());
}

#[test]
fn custom_child_is_kept_or_pruned_as_declared() {
    assert_custom_child_is_kept_or_pruned_as_declared(&Site::simulated());
}

#[test]
fn refusal_needs_no_operator() {
    let site = Site::simulated();
    let _entered = site.runtime.enter();
    let factory: Factory = site.cluster.factory().unwrap();
    let dbs = Controller::new(factory.informer::<Db>()).field_manager("db-operator").manages_kind::<Engine>();
    let message = refusal(&site, || dbs.reconcile(complete).owns_status().may_prune::<StatefulSet>().start());
    assert!(message.contains("engines.example.com"), "{message}");
}

#[test]
fn built_in_kinds_and_kinds_that_are_only_read_need_no_statement() {
    let site = Site::simulated();
    let _running = site.run(&site.operator().crd(engine_crd()).controller(|dbs: Controller<Db>| {
        let engines = dbs.related(InformerSpec::<DynamicObject>::of(Engine::resource()));
        let dbs = dbs.reads(&engines).owns(&engines).fetches::<Engine>();
        dbs.manages_kind::<NetworkPolicy>().manages_kind::<Role>().reconcile(complete)
    }));
    site.create("a", json!({}));
    site.await_ready("a", "True Ready");
}

#[test]
fn built_in_kind_can_hold_data() {
    let site = Site::simulated();
    let _running = site.run(&site.operator().controller(|dbs| {
        let reconciler = declare(dbs).reconcile(|db, cx| async move {
            cx.apply_child(&db, config_map(db.spec["map"].as_str().unwrap(), "v")).await?;
            Ok(End::complete())
        });
        reconciler.holds_data::<ConfigMap>()
    }));
    site.create("a", json!({"map": "old"}));
    site.await_ready("a", "True Ready");
    site.edit("a", json!({"map": "new"}));
    site.await_ready("a", "False LeftoverChild: ConfigMap old");
}

/// The library's 0.1 takes a 403 for these lists as proof that a custom child holds no data.
#[test]
fn roles_keep_the_lists_that_the_previous_release_needs() {
    use informer_runtime::__private::{ManifestOptions, manifests};
    let site = Site::simulated();
    let options = ManifestOptions { only_rules: true, namespace: Some("ops".into()), ..ManifestOptions::default() };
    for declare in [Reconciler::holds_data::<Engine>, Reconciler::may_prune::<Engine>] {
        let _entered = site.runtime.enter();
        let rules = manifests(&operator(&site, declare), &options).unwrap();
        for resource in ["persistentvolumeclaims", "statefulsets"] {
            assert!(rules.contains(&format!("resources: [{resource}], verbs: [list]")), "{rules}");
        }
    }
}

mod live {
    use super::*;

    #[test]
    #[ignore = "needs a live cluster"]
    fn custom_child_is_kept_or_pruned_as_declared() {
        assert_custom_child_is_kept_or_pruned_as_declared(&Site::live("declared-children"));
    }

    #[test]
    #[ignore = "needs a live cluster"]
    fn shared_fields_are_withdrawn_from_a_kind_that_holds_data() {
        let site = Site::live("shared-data");
        let _running = site.run(&site.operator().crd(engine_crd()).controller(|dbs: Controller<Db>| {
            let reconciler = dbs.manages_kind::<Engine>().reconcile(|db, cx| async move {
                if db.spec["shares"] == true {
                    cx.apply_child(&db, Child::new(engine(json!({"backup": "daily"}))).shared()).await?;
                }
                Ok(End::complete())
            });
            reconciler.holds_data::<Engine>().finalizer("example.com/fields", complete)
        }));
        let mut theirs = engine(json!({"size": 1}));
        theirs["metadata"]["namespace"] = site.namespace.as_str().into();
        site.cluster.apply(&theirs.to_string()).unwrap();
        site.create("a", json!({"shares": true}));
        until("the field", || site.get("engines", "theirs")["spec"]["backup"] == "daily");
        site.edit("a", json!({"shares": false}));
        site.await_ready("a", "True Ready");
        assert_eq!(site.get("engines", "theirs")["spec"], json!({"size": 1}));
    }

    fn engine(spec: Value) -> Value {
        json!({"apiVersion": "example.com/v1", "kind": "Engine", "metadata": {"name": "theirs"}, "spec": spec})
    }
}
