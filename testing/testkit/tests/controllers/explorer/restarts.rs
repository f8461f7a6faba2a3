//! A restart changes nothing, and equal inputs give equal children.

use super::declared::*;
use super::*;
use std::collections::{BTreeMap, HashMap};
use std::sync::Mutex;
use std::time::SystemTime;

const HOUR: Duration = Duration::from_secs(3_600);

fn with_changing_config(explorer: Explorer<Factory>) -> Explorer<Factory> {
    let explorer = explorer.manifest(config("c", "v1")).step("create", spec(json!({"config": "c"})));
    explorer.step("configure", put_config("c", "v2"))
}

#[test]
#[ignore = "heavy"]
fn heavy_untracked_read_is_named_despite_an_hourly_requeue() {
    let explorer = |is_tracked: bool, requeue: Duration| {
        with_changing_config(declared(move |it| {
            let untracked = it.site.cached("c").map(|map| map["data"]["image"].clone());
            let image = if is_tracked { it.configured_image()? } else { untracked };
            it.apply(web(&image.ok_or("no image")?))?;
            Ok(End::complete().requeue_after(requeue))
        }))
    };
    let finding = only_finding(explorer(false, HOUR), "restart/2", DEPLOYMENT, r#"image from "v1" to "v2""#);
    assert!(finding.cause.contains("configmaps default/c: it reads that object without tracking"), "{finding}");
    passes_checks(explorer(true, HOUR));
    // A short requeue is polling.
    passes_checks(explorer(false, Duration::from_secs(30)));
}

#[test]
fn a_missing_source_is_named() {
    let reads_from_server = explorer(PODS, |site| {
        let image = site.live(MAPS, "c")?.ok_or("no config")?["data"]["image"].take();
        site.put(DEPLOYMENTS, "a", deployment(&image))
    });
    let reads_from_server = reads_from_server.manifest(config("c", "v1")).step("configure", put_config("c", "v2"));
    let finding = only_finding(reads_from_server, "restart/2", DEPLOYMENT, "image");
    assert!(finding.cause.contains("configmaps default/c: it has no source of configmaps"), "{finding}");

    let explorer = |owned: Resource| {
        explorer(owned, |site| site.put(MAPS, "a", json!({}))).step("tamper", |it| it.delete("configmaps", "a"))
    };
    let finding = only_finding(explorer(PODS), "restart/2", "configmaps default/a", "creates it");
    assert!(finding.cause.contains("add `owns`"), "{finding}");
    passes_checks(explorer(MAPS));
}

#[test]
fn a_predicate_may_exclude_an_object_but_not_a_change_that_matters() {
    let explorer = |is_wanted: fn(&informer_blocking::Notification<DynamicObject>) -> bool| {
        let explorer = Explorer::new(move |factory: &Factory| {
            let sites = Controller::new(factory.informer_of::<DynamicObject>(SITES));
            Ok(sites.when_fn(is_wanted).start(|key, cx| {
                if let Some(object) = cx.get(&key) {
                    let site = Site { json: object.parse()?, object, children: cx.lister().clone(), cx };
                    site.put(MAPS, "a", json!({"data": {"team": site.json["metadata"]["labels"]["team"]}}))?;
                }
                Ok(Outcome::done())
            }))
        });
        let label = json!({"metadata": {"labels": {"team": "other"}}});
        with_site(explorer).step("label", move |cluster| cluster.patch("sites", "a", &label))
    };
    let on_new_generation = explorer(|event| {
        event.old().is_none_or(|old| old.metadata().generation != event.object().metadata().generation)
    });
    let finding = only_finding(on_new_generation, "restart/2", "configmaps default/a", "data.team");
    assert!(finding.cause.ends_with("sites.example.com default/a: a predicate dropped the event"), "{finding}");
    passes_checks(explorer(|event| event.object().parse::<Value>().unwrap()["metadata"]["labels"].is_null()));
}

#[test]
fn a_result_that_is_cached_in_memory_is_found() {
    let explorer = Explorer::new(|factory| {
        let first_image = Mutex::new(None);
        Ok(start(factory, &DEPLOYMENTS, move |site| {
            let image = first_image.lock().unwrap().get_or_insert(site.image().clone()).clone();
            site.put(DEPLOYMENTS, "a", deployment(&image))
        }))
    });
    let finding =
        only_finding(with_site(explorer).step("upgrade", image("v2")), "restart/2", DEPLOYMENT, "a restart changes");
    assert!(finding.cause.contains("in memory"), "{finding}");
}

#[test]
fn the_order_of_a_hash_map_is_found_in_a_list_a_text_and_a_hash() {
    type Render = fn(Vec<&str>) -> Value;
    let renderings: [Render; 3] = [
        |names| json!({"env": Vec::from_iter(names.iter().map(|name| json!({"name": name, "value": "1"})))}),
        |names| json!({"args": [names.join(",")]}),
        |names| json!({"args": [std::hash::BuildHasherDefault::<std::hash::DefaultHasher>::default().hash_one(names).to_string()]}),
    ];
    for (render, cause) in renderings.into_iter().zip(["sort the items", "sort the items", "HashMap"]) {
        let explorer = |is_sorted: bool| {
            let explorer = Explorer::new(move |factory| {
                // Each process has its own order.
                let settings = HashMap::from([("A", 1), ("B", 2), ("C", 3), ("D", 4), ("E", 5), ("F", 6)]);
                Ok(start_declared(factory, move |it| {
                    let sorted: BTreeMap<_, _> = settings.clone().into_iter().collect();
                    let names =
                        if is_sorted { sorted.into_keys().collect() } else { settings.keys().copied().collect() };
                    let mut child = web(&json!("v1"));
                    let container = child["spec"]["template"]["spec"]["containers"][0].as_object_mut().unwrap();
                    container.extend(render(names).as_object().unwrap().clone());
                    it.apply(child)?;
                    Ok(End::complete())
                }))
            });
            with_site(explorer)
        };
        let finding = only_finding(explorer(false), "", DEPLOYMENT, "containers[0]");
        assert!(finding.cause.contains(cause) || finding.cause.contains("in memory"), "{finding}");
        passes_checks(explorer(true));
    }
}

#[test]
fn a_time_in_whole_seconds_in_a_child_is_found() {
    let explorer = explorer(PODS, |site| {
        let now = SystemTime::UNIX_EPOCH.elapsed().unwrap().as_secs();
        site.put(MAPS, "a", json!({"data": {"file": format!("# generated at {now}")}}))
    });
    let finding = only_finding(explorer, "restart/1", "configmaps default/a", "a restart changes data.file");
    assert!(finding.cause.contains("puts a time"), "{finding}");
}

#[test]
fn runs_that_disagree_on_a_delete_are_found() {
    let runs = std::sync::Arc::new(Mutex::new(0));
    let counted = runs.clone();
    // Stands for a race that the second run loses.
    let reconcile = move |site: &Site| {
        let is_outdated = site.live(PODS, "a")?.is_some_and(|it| it["spec"]["containers"][0]["image"] != *site.image());
        if is_outdated && *runs.lock().unwrap() == 2 {
            site.delete(PODS, "a")?;
        }
        site.put(PODS, "a", pod(site.image()))
    };
    let explorer = explorer(MAPS, reconcile).step("upgrade", image("v2"));
    let explorer = explorer.before_each_run(move || *counted.lock().unwrap() += 1);
    only_finding(
        explorer,
        "repeat/2",
        "pods default/a",
        "deleted 0 time(s) in one run without faults, and 1 in another",
    );
}
