//! Inputs that change quickly, or do not decode.

use super::*;

#[test]
#[ignore = "needs a live cluster"]
fn child_follows_an_input_that_changes_before_every_reconcile() {
    log::capture_warnings();
    let site = Site::live("busy-inputs");
    let _running = site.run(&site.operator().controller(|dbs: Controller<Db>| {
        let routes = dbs.related(InformerSpec::<DynamicObject>::of(Service::resource()));
        declare(dbs).reads(&routes).reconcile(move |db, cx| {
            let routes = cx.read_matching(&routes.lister(), &LabelSelector::everything());
            async move {
                let count = routes?.len();
                if let Err(error) = cx.apply_child(&db, config_map("routes", &count.to_string())).await {
                    cx.report_condition(Condition::new("Refused", true, "Refused", error.to_string()))?;
                }
                if count < 12 {
                    let next: Service = serde_json::from_value(placed(service(&format!("r{count}")), "busy-inputs"))?;
                    cx.client().api::<Service>().create("busy-inputs", &next).await?;
                }
                Ok(End::complete())
            }
        })
    }));
    site.create("a", json!({}));
    until("all routes", || site.get("configmaps", "routes")["data"]["value"] == "12");
    assert_eq!(condition(&site.get("dbs", "a"), "Refused"), Value::Null);
    assert_eq!(log::lines_with(&["busy-inputs/routes"]), [""; 0]);
}

#[test]
#[ignore = "needs a live cluster"]
fn edits_of_a_parent_without_a_generation_are_not_random_contents() {
    log::capture_warnings();
    let site = Site::live("edited-parent");
    site.create_secret("a");
    let _running = site.run(&site.operator().controller(|secrets: Controller<Secret>| {
        secrets.manages_kind::<ConfigMap>().reconcile(|secret, cx| async move {
            cx.apply_child(&secret, config_map("count", &secret.data.iter().flatten().count().to_string())).await?;
            Ok(End::complete())
        })
    }));
    for count in (1..9).map(|count| count.to_string()) {
        site.cluster.patch("secrets", &site.key("a"), &json!({"stringData": {&count: "x"}})).unwrap();
        until("the count", || site.get("configmaps", "count")["data"]["value"] == count);
    }
    assert_eq!(log::lines_with(&["edited-parent/count"]), [""; 0]);
}

#[test]
#[ignore = "needs a live cluster"]
fn reconciler_goes_on_without_an_input_that_does_not_decode_and_keeps_its_child() {
    let site = Site::live("bad-input");
    let _running = site.run(&site.operator().controller(|dbs: Controller<Db>| {
        let inputs = dbs.related(InformerSpec::<DynamicObject>::of(Db::resource()));
        declare(dbs).only(|db| db.key().name() == "main").reads(&inputs).reconcile(move |db, cx| {
            let inputs = cx.read_matching(&inputs.lister(), &LabelSelector::everything());
            async move {
                for input in inputs? {
                    let Ok(StrictDb { spec, .. }) = input.parse() else {
                        cx.skip_child(&ConfigMap::resource(), &input.key().to_key())?;
                        continue;
                    };
                    cx.apply_child(&db, config_map(input.key().name(), &spec.size.to_string())).await?;
                }
                Ok(End::complete())
            }
        })
    }));
    let names = ["bad", "gone", "main"];
    let sizes = || json!(names.map(|name| site.get("configmaps", name)["data"]["value"].take()));
    for name in names {
        site.create(name, json!({"size": 1}));
    }
    until("all children", || sizes() == json!(["1", "1", "1"]));
    site.edit("bad", json!({"size": "large"}));
    site.edit("main", json!({"size": 2}));
    site.cluster.delete("dbs", &site.key("gone")).unwrap();
    until("the others to follow", || sizes() == json!(["1", null, "2"]));
}
