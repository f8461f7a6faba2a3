//! An update changes only what the program has changed, for generated objects, caches and edits.

use super::super::adapter::caching::InformerDefaults;
use super::super::adapter::{Compact, Informer};
use super::super::*;
use informer_core::rng::Rng;
use informer_sim::{Fault, Served};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use test_support::edits::{Case, Edited};
use test_support::seeds;

#[test]
fn update_differs_from_the_stored_object_only_by_the_edits() {
    on_single_thread(|| {
        let served = serve();
        let client = client(&served);
        let api = client.api::<Edited>();
        let whole = client.api_of::<DynamicObject>(Edited::resource());
        for seed in seeds(200) {
            let mut case = Case::new(seed);
            let key = Obj::of(block_on(whole.create("web", &case.object())).unwrap()).unwrap().key().to_key();
            let mut read = block_on(api.get(&key)).unwrap();
            case.edit(&mut read);
            let refusal = block_on(api.update(&key, &read)).err();
            assert!(refusal.as_ref().is_none_or(Error::is_not_sent), "seed {seed}: {refusal:?}");
            case.check(refusal.map(|error| error.to_string()), &json!(block_on(whole.get(&key)).unwrap())["spec"]);
        }
    });
}

type Data = BTreeMap<String, String>;

/// How a cache comes to differ from the server.
#[derive(Clone, Copy, Debug)]
enum Cache {
    Transform,
    TypedDefault,
    JsonDefault,
    CompactWithJsonDefault,
    Dynamic,
    SavedState,
}

const CACHES: [Cache; 6] = [
    Cache::Transform,
    Cache::TypedDefault,
    Cache::JsonDefault,
    Cache::CompactWithJsonDefault,
    Cache::Dynamic,
    Cache::SavedState,
];

fn started<T: Send + Sync + 'static>(factory: &Factory, spec: InformerSpec<T>) -> Informer<T> {
    let informer = factory.informer_with(spec);
    factory.start();
    block_on(factory.synced(LONG)).unwrap();
    informer
}

impl Cache {
    /// Starts a cache in which the object has the data `cached`, and reads the object from it.
    fn read(self, served: &Served, key: &Key, cached: Data) -> (Factory, ConfigMap) {
        let replace = move |map: &mut ConfigMap| map.data.clone_from(&cached);
        let in_json = replace.clone();
        let replace_json = move |json: &mut Value| {
            let mut map = serde_json::from_value(json.clone()).unwrap();
            in_json(&mut map);
            json["data"] = json!(map.data);
        };
        let defaults = match self {
            Cache::TypedDefault => InformerDefaults::new().transform_for(replace.clone()),
            Cache::JsonDefault | Cache::CompactWithJsonDefault => {
                InformerDefaults::new().transform(replace_json.clone())
            }
            Cache::Transform | Cache::Dynamic | Cache::SavedState => InformerDefaults::new(),
        };
        let options = FactoryOptions::default().with_defaults(defaults.namespace(key.namespace()));
        let factory = Factory::with_options(client(served), options);

        let map = match self {
            Cache::Transform => {
                let spec = InformerSpec::new().transform(move |mut map: ConfigMap| {
                    replace(&mut map);
                    Ok(map)
                });
                ConfigMap::clone(&started(&factory, spec).lister().get(key).unwrap())
            }
            Cache::TypedDefault | Cache::JsonDefault => {
                ConfigMap::clone(&started(&factory, InformerSpec::new()).lister().get(key).unwrap())
            }
            Cache::CompactWithJsonDefault => {
                started(&factory, InformerSpec::<Compact<ConfigMap>>::new()).lister().get(key).unwrap().unpack()
            }
            Cache::Dynamic => {
                let spec = InformerSpec::of(ConfigMap::resource()).transform(move |map: DynamicObject| {
                    let mut json = json!(map);
                    replace_json(&mut json);
                    DynamicObject::decode(json.to_string().as_bytes(), &ConfigMap::resource())
                });
                started(&factory, spec).lister().get(key).unwrap().parse().unwrap()
            }
            // The type of the earlier run has saved less than this one reads.
            Cache::SavedState => {
                let spec = || InformerSpec::<ConfigMap>::new().namespace(key.namespace()).schema("maps");
                let saved = started(&super::super::factory(served), spec()).saved().unwrap();
                let lines = saved.lines(|map| {
                    let mut map = map.clone();
                    replace(&mut map);
                    Ok(serde_json::to_string(&map)?)
                });
                let lines: Vec<String> = lines.collect::<Result<_, _>>().unwrap();
                let saved = spec().read_saved(lines.iter().map(String::as_str), |json| Ok(serde_json::from_str(json)?));
                ConfigMap::clone(&factory.informer_with(spec().preloaded(saved.unwrap())).lister().get(key).unwrap())
            }
        };
        (factory, map)
    }
}

/// Each of four keys is absent, cached as it is stored, dropped from the cache, or masked there.
fn stored_and_cached(rng: &mut Rng) -> (Data, Data) {
    let mut stored = Data::new();
    let mut cached = Data::new();
    for key in ["a", "b", "c", "d"] {
        let value = format!("value of {key}");
        let in_cache = match rng.below(7) {
            0 | 1 => continue,
            2 => None,
            3 => Some("***".to_string()),
            _ => Some(value.clone()),
        };
        stored.insert(key.into(), value);
        cached.extend(in_cache.map(|value| (key.into(), value)));
    }
    (stored, cached)
}

#[test]
fn update_of_a_cached_object_never_writes_what_the_cache_has_changed() {
    on_runtime(|| {
        let served = serve();
        let api = client(&served).api::<ConfigMap>();
        let whole = client(&served).api_of::<DynamicObject>(ConfigMap::resource());
        for seed in seeds(120) {
            let mut rng = Rng::new(seed);
            let (stored, cached) = stored_and_cached(&mut rng);
            let key = Key::new(&format!("case-{seed}"), "map");
            let object = json!({"metadata": {"namespace": key.namespace(), "name": "map"}, "data": stored});
            served.with(|server, _| server.put(&ConfigMap::resource(), &object.to_string()).unwrap());
            // The first write drops an empty `data`, so that the second one below keeps the version.
            block_on(api.merge_patch(&key, &json!({}))).unwrap();

            let cache = CACHES[seed as usize % CACHES.len()];
            let (factory, from_cache) = cache.read(&served, &key, cached.clone());
            // The response to a write is no sign that a later body has come from the server.
            block_on(api.merge_patch(&key, &json!({}))).unwrap();
            let source = rng.below(5);
            let is_from_server = source < 2;
            let mut body = match source {
                0 => block_on(api.get(&key)).unwrap(),
                1 => block_on(api.list(key.namespace(), &Default::default())).unwrap().items.remove(0),
                _ => from_cache,
            };
            body.metadata.labels.insert("edited", "true");
            // Some programs avoid conflicts in this way.
            if rng.below(4) == 0 {
                body.metadata.resource_version = Default::default();
            }
            let mut expected = stored.clone();
            let edited = ["a", "b", "e"][rng.below(3) as usize].to_string();
            let value = match rng.below(3) {
                0 => None,
                1 => Some("new".to_string()),
                _ => stored.get(&edited).cloned(),
            };
            if let Some(value) = value {
                body.data.insert(edited.clone(), value.clone());
                expected.insert(edited.clone(), value);
            } else if body.data.remove(&edited).is_some() {
                expected.remove(&edited);
            }

            let keeps_json = matches!(cache, Cache::Dynamic | Cache::CompactWithJsonDefault);
            let result = if !keeps_json || rng.below(2) == 0 {
                block_on(api.update(&key, &body))
            } else {
                let dynamic = DynamicObject::decode(json!(body).to_string().as_bytes(), &ConfigMap::resource());
                block_on(api.update(&key, &dynamic.unwrap()))
            };
            let after = block_on(whole.get(&key)).unwrap().parse::<ConfigMap>().unwrap().data;
            let context = format!("seed {seed}: {cache:?} has {cached:?} of {stored:?}; sent {:?}", body.data);
            match result {
                Ok(_) => assert_eq!(after, expected, "{context}"),
                Err(error) => {
                    assert!(error.is_not_sent() && error.to_string().contains(" data"), "{context}: {error}");
                    assert_eq!(after, stored, "{context}");
                    // Without such a value, the body is the same as one from the cache.
                    let has_uncached_value = body.data.iter().any(|(key, value)| match cached.get(key) {
                        Some(in_cache) => stored.get(key) == Some(value) && in_cache != value,
                        None => stored.contains_key(key),
                    });
                    assert!(cached != stored && !(is_from_server && has_uncached_value), "{context}: {error}");
                }
            }
            block_on(factory.stop(LONG)).unwrap();
        }
    });
}

#[test]
fn update_of_a_cached_object_is_not_sent_without_the_permission_to_get_it() {
    on_runtime(|| {
        for cache in CACHES {
            let served = serve();
            let key = Key::new("web", "map");
            let object = json!({"metadata": {"namespace": "web", "name": "map"}, "data": {"a": "dropped"}});
            served.with(|server, _| server.put(&ConfigMap::resource(), &object.to_string()).unwrap());
            let (factory, mut body) = cache.read(&served, &key, Data::new());
            body.metadata.labels.insert("edited", "true");

            let api = client(&served).api::<ConfigMap>();
            served.with(|server, _| server.inject(Fault::fail(403).method("GET").name("map").always()));
            let error = block_on(api.update(&key, &body)).unwrap_err();
            assert!(error.is_not_sent() && error.to_string().contains("grant `get`"), "{cache:?}: {error}");

            served.with(|server, _| server.clear_faults());
            assert_eq!(block_on(api.get(&key)).unwrap().data["a"], "dropped", "{cache:?}");
            block_on(factory.stop(LONG)).unwrap();
        }
    });
}
