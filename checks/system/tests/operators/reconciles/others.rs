//! `manages_kind` among objects that are not children, and that it does not cache.

use super::*;

/// The spec names the ConfigMap, and says how to treat it.
async fn reconcile(db: Obj<Db>, cx: Context<Db>) -> Result<End, ReconcileError> {
    let child = Child::new(config_map(db.spec["config"].as_str().unwrap(), "ours"));
    let child = match db.spec["mode"].as_str() {
        Some("adopt") => child.adopt(),
        Some("outlive") => child.outlive_parent(),
        _ => child,
    };
    cx.apply_child(&db, child).await?;
    if let Some(set) = db.spec["skips"].as_str() {
        cx.skip_child(&StatefulSet::resource(), &Key::new(db.key().namespace(), set))?;
    }
    Ok(End::complete())
}

/// It retries only after an hour, so that an event has to run a parent again.
fn operator(site: &Site) -> Operator {
    let hour = Duration::from_secs(3600);
    site.operator().controller(move |dbs| {
        declare(dbs).rate_limiter(informer_core::queue::Limiter::exponential(hour, hour).into()).reconcile(reconcile)
    })
}

fn put(site: &Site, mut object: Value) {
    object["metadata"]["namespace"] = site.namespace.clone().into();
    site.cluster.apply(&object.to_string()).unwrap();
}

/// How many objects each informer of ConfigMaps has.
fn cached(site: &Site, running: &RunningOperator<Factory>) -> Vec<usize> {
    let _entered = site.runtime.enter();
    site.cluster.wait_idle(running.factory()).unwrap();
    let informers = running.factory().health().informers;
    informers.iter().filter(|it| it.subject.starts_with("configmaps")).map(|it| it.objects).collect()
}

fn all_config_maps(site: &Site) -> impl Fn() -> InformerSpec<DynamicObject> + use<> {
    let namespace = site.namespace.clone();
    move || InformerSpec::of(ConfigMap::resource()).namespace(&namespace)
}

mod live {
    use super::*;

    #[test]
    #[ignore = "needs a live cluster"]
    fn uncached_object_takes_a_name_until_it_is_deleted_or_adopted() {
        let site = Site::live("others-names");
        let running = site.run(&operator(&site));
        for name in ["freed", "adopted"] {
            put(&site, config_map(name, "theirs"));
            site.create(name, json!({"config": name}));
            site.await_ready(name, "it exists without an owner");
            assert_eq!(site.get("configmaps", name)["data"]["value"], "theirs");
        }
        let freed = Instant::now();
        site.cluster.delete("configmaps", &site.key("freed")).unwrap();
        site.await_ready("freed", "True Ready");
        assert!(freed.elapsed() < Duration::from_secs(6), "only the poll has found the free name");
        assert_eq!(cached(&site, &running), [1]);

        let uid = site.get("configmaps", "adopted")["metadata"]["uid"].take();
        site.edit("adopted", json!({"mode": "adopt"}));
        site.await_ready("adopted", "True Ready");
        assert_eq!(site.get("configmaps", "adopted")["metadata"]["uid"], uid);
        assert_eq!(cached(&site, &running), [2]);
    }

    #[test]
    #[ignore = "needs a live cluster"]
    fn children_without_an_owner_are_cached_and_taken_back() {
        let site = Site::live("others-ownerless");
        let running = site.run(&operator(&site));
        for name in ["outlive", "restored", "replaced", "erased"] {
            site.create(name, json!({"config": name, "mode": name}));
            site.await_ready(name, "True Ready");
        }
        let edit =
            |name, metadata| site.cluster.patch("configmaps", &site.key(name), &json!({"metadata": metadata})).unwrap();
        let is_owned = |name| site.get("configmaps", name)["metadata"]["ownerReferences"][0]["name"] == name;
        let uid = site.get("configmaps", "erased")["metadata"]["uid"].take();
        edit("erased", json!({"ownerReferences": null, "annotations": null, "managedFields": [{}]}));
        until("the child that has left the cache", || is_owned("erased"));
        assert_eq!(site.get("configmaps", "erased")["metadata"]["uid"], uid);
        running.stop().unwrap();

        edit("restored", json!({"ownerReferences": null, "managedFields": [{}]}));
        edit("replaced", json!({"ownerReferences": null, "annotations": null}));
        put(&site, config_map("theirs", ""));
        put(&site, config_map("shared", ""));
        let entry = json!({
            "manager": "informer-shared-1", "operation": "Apply", "apiVersion": "v1",
            "fieldsType": "FieldsV1", "fieldsV1": {"f:data": {"f:value": {}}},
        });
        edit("shared", json!({"managedFields": [entry]}));
        let paused =
            site.run(&site.operator().controller(|dbs| declare(dbs).reconcile(|_, _| async { Ok(End::paused()) })));
        assert_eq!(cached(&site, &paused), [5]);
        paused.stop().unwrap();

        let _running = site.run(&operator(&site));
        until("the adoptions", || is_owned("restored") && is_owned("replaced"));
    }

    #[test]
    #[ignore = "needs a live cluster"]
    fn skipped_workload_that_is_not_ours_yet_keeps_its_configuration() {
        let site = Site::live("others-skipped");
        let _running = site.run(&operator(&site));
        put(&site, stateful_set("legacy", "db", "old"));
        site.create("db", json!({"config": "old", "skips": "legacy"}));
        site.await_ready("db", "True Ready");
        site.edit("db", json!({"config": "new"}));
        site.await_ready("db", "was kept because StatefulSet legacy requires it");
        assert!(!site.get("configmaps", "old").is_null());
    }

    #[test]
    #[ignore = "needs a live cluster"]
    fn informer_of_a_managed_kind_has_every_object_whenever_it_is_requested() {
        let site = Site::live("others-readers");
        put(&site, config_map("theirs", ""));
        for is_first in [true, false] {
            let spec = all_config_maps(&site);
            let running = site.run(&site.operator().controller(move |dbs: Controller<Db>| {
                let early = is_first.then(|| dbs.related(spec()));
                let dbs = declare(dbs);
                let maps = early.unwrap_or_else(|| dbs.related(spec()));
                let lister = maps.lister();
                dbs.reads(&maps).owns(&maps).reconcile(move |db, cx| {
                    let theirs = cx.read(&lister, &Key::new(db.key().namespace(), "theirs"));
                    async move { Ok(End::waiting("Read", format!("found: {}", theirs?.is_some()))) }
                })
            }));
            site.create("db", json!({"config": "ours", "isFirst": is_first}));
            site.await_ready("db", "found: true");
            assert_eq!(cached(&site, &running), [site.list("configmaps").len()]);
            running.stop().unwrap();
        }

        let running = site.run(&operator(&site));
        site.await_ready("db", "True Ready");
        let late = running.factory().informer_with(all_config_maps(&site)());
        until("the late informer to sync without a start", || late.has_synced());
        assert_eq!(cached(&site, &running), [1, site.list("configmaps").len()]);
    }

    #[test]
    #[ignore = "needs a live cluster"]
    fn reconcile_that_reads_a_late_informer_before_its_list_prunes_nothing() {
        let site = Site::live("others-late");
        put(&site, config_map("input", ""));
        let running = site.run(&operator(&site));
        site.create("db", json!({"config": "output"}));
        site.await_ready("db", "True Ready");
        running.stop().unwrap();
        let output = site.get("configmaps", "output");
        site.edit("db", json!({"edited": true}));

        static FACTORY: Mutex<Option<Factory>> = Mutex::new(None);
        let operator = site.operator().setup(|manager| {
            *FACTORY.lock().unwrap() = Some(manager.factory().clone());
            Ok(())
        });
        let _running = site.run(&operator.controller(|dbs| {
            declare(dbs).reconcile(|db, cx| async move {
                let spec = InformerSpec::<DynamicObject>::of(ConfigMap::resource()).namespace(db.key().namespace());
                let maps = FACTORY.lock().unwrap().as_ref().unwrap().informer_with(spec).lister();
                if maps.get(&Key::new(db.key().namespace(), "input")).is_some() {
                    cx.apply_child(&db, config_map("output", "ours")).await?;
                }
                Ok(End::complete())
            })
        }));
        site.await_ready("db", "True Ready");
        assert_eq!(site.get("configmaps", "output"), output);
    }

    #[test]
    #[ignore = "needs a live cluster"]
    fn controllers_of_two_kinds_share_one_cache_of_their_children() {
        let site = Site::live("others-two");
        put(&site, config_map("theirs", ""));
        let running = site.run(&operator(&site).controller(|secrets: Controller<Secret>| {
            secrets.manages_kind::<ConfigMap>().reconcile(|secret, cx| async move {
                cx.apply_child(&secret, config_map("of-secret", "")).await?;
                Ok(End::complete())
            })
        }));
        site.create("db", json!({"config": "of-db"}));
        site.create_secret("parent");
        assert_eq!(cached(&site, &running), [2]);
        for name in ["of-db", "of-secret"] {
            site.cluster.delete("configmaps", &site.key(name)).unwrap();
            until("the repair", || !site.get("configmaps", name).is_null());
        }
    }
}
