//! `read_indexed` fails or has every object with the value, whichever objects do not decode.

use super::super::adapter::Compact;
use super::*;
use informer_core::rng::Rng;
use std::collections::BTreeMap;
use std::sync::Mutex;

const PARENTS: [&str; 3] = ["p", "q", "r"];

#[derive(serde::Deserialize)]
struct Route {
    metadata: LossyObjectMeta,
    spec: RouteSpec,
}
impl_object!(Route, Widget::resource(), LossyObjectMeta);

#[derive(serde::Deserialize)]
#[allow(dead_code, reason = "only decoded")]
struct RouteSpec {
    parent: String,
    mode: Mode,
    #[serde(default)]
    ports: Vec<u16>,
    keep_data: Option<bool>,
}

#[derive(serde::Deserialize)]
enum Mode {
    On,
}

/// Stores random Routes. Returns the names that each parent has, or `None` if one of its Routes does not decode.
///
/// `last_good` has the parent of each Route when it last decoded. The index keeps that, so its read fails too.
fn store_routes(
    cluster: &Cluster,
    rng: &mut Rng,
    last_good: &mut BTreeMap<&str, &str>,
) -> BTreeMap<String, Option<Vec<String>>> {
    let mut expected = BTreeMap::from(PARENTS.map(|parent| (parent.to_string(), Some(Vec::new()))));
    for name in ["a", "b", "c", "d"] {
        let parent = PARENTS[rng.below(3) as usize];
        let mut spec = json!({"parent": parent, "mode": "On"});
        let fitting = spec.clone();
        match rng.below(9) {
            0 => spec["mode"] = json!("Newer"),
            1 => spec["ports"] = json!([80, "http", 70_000]),
            2 => spec = json!({"parent": parent}),
            3 => spec["keepData"] = json!(true),
            _ => {}
        }
        let names = expected.get_mut(parent).unwrap();
        match names {
            Some(names) if spec == fitting => names.push(name.into()),
            Some(_) | None => *names = None,
        }
        if spec == fitting {
            last_good.insert(name, parent);
        } else if let Some(earlier) = last_good.get(name) {
            expected.insert(earlier.to_string(), None);
        }
        cluster.put::<Route>(name, json!({"spec": spec}));
    }
    cluster.put::<Route>("unrelated", json!({"other": 1}));
    cluster.put::<Route>("unrelated-spec", json!({"spec": {"other": 1}}));
    expected
}

fn check<T: Object>(seed: u64, parent_of: fn(&Obj<T>) -> String) {
    with_cluster(|cluster| {
        let mut rng = Rng::new(seed);
        let mut last_good = BTreeMap::new();
        let mut expected = store_routes(&cluster, &mut rng, &mut last_good);
        for parent in PARENTS {
            cluster.put::<ConfigMap>(parent, json!({}));
        }
        let routes = cluster.factory.informer::<T>();
        let parents = cluster.factory.informer::<ConfigMap>();
        let is_late = rng.below(3) == 0;
        if is_late {
            cluster.factory.start();
            until(|| cluster.factory.lagging().is_empty());
        }

        // An unrelated object must not block a read even if its metadata gives it the value.
        let by_parent = routes.index("parent", move |route| {
            if route.key().name().starts_with("unrelated") { PARENTS[0].into() } else { parent_of(route) }
        });
        let results = Arc::new(Mutex::new(BTreeMap::new()));
        let successes = Log::default();
        let latest = Arc::clone(&results);
        let log = successes.clone();
        let _running = Controller::new(parents).reads(&routes).start(move |key, cx| {
            let routes = cx.read_indexed(&by_parent, key.name()).ok();
            let names = routes.map(|routes| Vec::from_iter(routes.iter().map(|route| route.key().name().to_string())));
            if names.is_some() {
                log.add(key.name());
            }
            // Only a retry finds that the objects from before the index have been decoded again.
            let retries = is_late && names.is_none();
            latest.lock().unwrap().insert(key.name().to_string(), names);
            reconcile!(if retries { Err("the read has failed".into()) } else { Ok(Outcome::done()) })
        });
        cluster.factory.start();
        until(|| results.lock().unwrap().len() == PARENTS.len());
        let has_partial_result = || successes.lines().iter().any(|parent| expected[parent].is_none());
        assert!(!has_partial_result(), "seed {seed}: {:?}, and not {expected:?}", results.lock().unwrap());
        let await_results = |expected: &BTreeMap<_, _>| {
            test_support::eventually(&format!("seed {seed}, late {is_late}: {expected:?}"), || {
                let results = results.lock().unwrap();
                if *results == *expected { Ok(()) } else { Err(format!("{results:?}")) }
            });
        };
        await_results(&expected);
        assert!(!has_partial_result(), "seed {seed}");

        // Each repair and each new misfit runs the keys that it affects.
        expected = store_routes(&cluster, &mut rng, &mut last_good);
        await_results(&expected);
    });
}

#[test]
fn read_indexed_fails_only_for_the_values_of_objects_that_do_not_decode() {
    for seed in test_support::seeds(16) {
        if seed % 4 == 0 {
            check::<Compact<Route>>(seed, |route| route.unpack().spec.parent);
        } else {
            check::<Route>(seed, |route| route.spec.parent.clone());
        }
    }
}

#[test]
fn controller_drops_a_key_that_its_informer_can_never_have() {
    with_cluster(|cluster| {
        let sites = cluster.factory.informer_with(InformerSpec::new().namespace("ns"));
        let (running, seen) = cluster.start(Controller::new(sites).workers(1));
        for namespace in ["other", "", "ns"] {
            running.enqueue(Key::new(namespace, "a"));
        }
        until(|| cluster.reported("has dropped a key") == 2 && seen.len() == 1 && running.is_idle());
        assert_eq!(seen.lines(), ["a gone"]);
    });
}
