//! Indexes that are added, removed and queried while the cache changes.

use super::*;

#[test]
fn index_added_between_decode_and_commit_runs_unlocked_and_its_panic_quarantines_one_object() {
    let factory = factory();
    let late: Arc<OnceLock<InformerHandle<DynamicObject>>> = Arc::default();
    let informer = Arc::clone(&late);
    // A transform runs after the driver has read the index functions, and before the commit.
    let adds = move |object: DynamicObject| {
        if object.json().contains("\"add-the-index\"") {
            let informer = informer.get().unwrap().clone();
            let inside = informer.clone();
            informer
                .try_index("late", move |object: &Obj<DynamicObject>| {
                    // Reading the cache would deadlock if the store's lock were held.
                    assert!(inside.lister().get(&key("a")).is_some());
                    assert_ne!(object.key().name(), "bad", "deliberate test panic");
                    vec![object.key().name().to_string()]
                })
                .unwrap();
        }
        Ok(object)
    };
    let informer = factory.informer(spec().transform(adds)).unwrap();
    late.set(informer.clone()).unwrap();
    let mut driver = TestDriver::take(&factory);
    driver.list(&["a"]);
    driver.watch("ADDED", "bad", 6, "add-the-index");
    let index = informer.by_index("late");
    assert_eq!((versions(&informer), index.values()), (vec!["web/a@5".to_string()], vec!["a".to_string()]));
    assert_eq!(informer.phase(), Phase::Watching, "the informer continues");
    let failure = informer.last_failure().expect("it is reported").to_string();
    assert!(
        failure.contains("web/bad at version 6 ") && failure.contains("the function of index \"late\" panicked"),
        "{failure}"
    );
    driver.watch("ADDED", "good", 7, "");
    assert_eq!(index.get("good").len(), 1);
    let is_stale = |name| informer.lister().is_stale(&key(name));
    assert!(!is_stale("good") && is_stale("bad"), "even if no version of it was ever cached");
    let lister = informer.lister();
    let informer_core::store::Lookup::Undecodable(bad) = lister.lookup(&key("bad")) else { panic!("it exists") };
    assert!(bad.last_good().is_none() && bad.metadata().resource_version == "6");
    assert_eq!(["web", "db"].map(|namespace| lister.namespace(namespace).undecodable().len()), [1, 0]);
    assert!(matches!(lister.namespace("db").lookup(&key("bad")), informer_core::store::Lookup::Unknown(_)));
    // The function panics on this version too, so the object stays quarantined.
    driver.watch("MODIFIED", "bad", 8, "");
    driver.watch("DELETED", "bad", 9, "");
    assert_eq!(versions(&informer), ["web/a@5", "web/good@7"]);
}

#[test]
fn index_that_panics_on_a_cached_object_is_refused_and_changes_nothing() {
    let factory = factory();
    let informer = factory.informer(spec()).unwrap();
    let mut driver = TestDriver::take(&factory);
    driver.list(&["a", "b"]);
    let error = informer
        .try_index("x", |object: &Obj<DynamicObject>| {
            assert_ne!(object.key().name(), "b", "no b");
            vec![String::new()]
        })
        .unwrap_err();
    let text = error.to_string();
    assert!(text.starts_with("the function of index \"x\" panicked on web/b: ") && text.contains("no b"), "{text}");
    assert!(informer.by_index_of::<String>("x").is_err(), "there is no such index");
    driver.watch("MODIFIED", "b", 6, "");
    assert_eq!(versions(&informer), ["web/a@5", "web/b@6"]);
    informer.try_index("x", |object: &Obj<DynamicObject>| vec![object.key().name().to_string()]).unwrap();
    assert_eq!(informer.by_index("x").values(), ["a", "b"]);
}

#[test]
fn indexes_added_and_removed_during_changes_match_a_recomputation() {
    let factory = factory();
    let informer = factory.informer(spec()).unwrap();
    let mut driver = TestDriver::take(&factory);
    let names: Vec<String> = (0..40).map(|n| format!("p{n}")).collect();
    driver.list(&names.iter().map(String::as_str).collect::<Vec<_>>());
    let label = |object: &Obj<DynamicObject>| {
        let text = object.json();
        let from = text.find("\"l\":\"").unwrap() + 5;
        text[from..from + text[from..].find('"').unwrap()].to_string()
    };
    std::thread::scope(|scope| {
        let indexing = scope.spawn(|| {
            for round in 0..60 {
                informer.try_index(&format!("i{round}"), label).unwrap();
                if round % 3 == 0 {
                    informer.remove_index(&format!("i{round}")).unwrap();
                }
            }
        });
        for version in 6..800_u32 {
            let name = &names[(version as usize * 7) % names.len()];
            let kind = if version % 5 == 0 { "DELETED" } else { "MODIFIED" };
            driver.watch(kind, name, version, &(version % 11).to_string());
        }
        indexing.join().unwrap();
    });
    let objects = informer.lister().list();
    assert!(!objects.is_empty());
    for round in (0..60).filter(|round| round % 3 != 0) {
        let index = informer.by_index(&format!("i{round}"));
        let mut total = 0;
        for value in index.values() {
            let found = index.get(&value);
            assert!(found.iter().all(|object| label(object) == value));
            total += found.len();
        }
        assert_eq!(total, objects.len(), "index {round} holds every object once");
    }
}

#[test]
fn index_is_queried_with_its_value_type() {
    let factory = factory();
    let informer = factory.informer(spec()).unwrap();
    let mut driver = TestDriver::take(&factory);
    driver.list(&["a", "b", "longer"]);
    let by_length = informer.index("length", |object: &Obj<DynamicObject>| object.key().name().len());
    let by_key = informer.index("key", |object: &Obj<DynamicObject>| Some(object.key().to_key()));
    let by_label = informer.label_index("l");
    driver.watch("ADDED", "at-least-ten", 6, "x");
    driver.watch("ADDED", "cc", 7, "x");
    assert_eq!(by_length.values(), [1, 2, 6, 12], "sorted as numbers, not as strings");
    assert_eq!((by_length.count(&1), by_length.keys(&12)), (2, vec![key("at-least-ten")]));
    assert_eq!((by_key.get(&key("b")).len(), by_key.get(&key("none")).len()), (1, 0));
    assert_eq!((by_label.values(), by_label.count("x")), (vec![String::new(), "x".to_string()], 2));

    // An index found by name is queried with strings, or with its own value type.
    assert_eq!(informer.by_index("length").get("12").len(), 1);
    assert_eq!(informer.by_index_of::<usize>("length").unwrap().count(&1), 2);
    let error = informer.by_index_of::<u8>("length").unwrap_err().to_string();
    assert!(error.contains("index \"length\" holds values of type usize, not u8"), "{error}");

    // An old handle does not read a new index of the same name and another type.
    informer.remove_index("length").unwrap();
    assert!(by_length.try_get(&1).is_err());
    informer.index("length", |_: &Obj<DynamicObject>| "no number");
    assert!(by_length.try_get(&1).is_err());
}

#[test]
fn label_index_matches_a_full_scan() {
    let factory = factory();
    let informer = factory.informer(spec()).unwrap();
    let mut driver = TestDriver::take(&factory);
    driver.list(&["a", "b", "c"]);
    driver.watch("MODIFIED", "a", 6, "x");
    driver.watch("MODIFIED", "b", 7, "y");
    let selectors = ["l=x", "l in (x,y)", "l", "l!=x", "l notin (x)", "!l", "l=x,l!=x", "other,l=x", "!other,l=y", ""];
    let results = || {
        let lister = informer.lister();
        let found = selectors.map(|selector| {
            let selector = selector.parse().unwrap();
            let mut everywhere: Vec<_> = lister.matching(&selector).iter().map(|o| o.key().to_string()).collect();
            everywhere.sort();
            assert_eq!(lister.namespace("web").matching(&selector).len(), everywhere.len());
            assert!(lister.namespace("db").matching(&selector).is_empty());
            everywhere
        });
        assert!(lister.matching(&LabelSelector::nothing()).is_empty());
        found
    };
    let before = results();
    assert_eq!((before[0].len(), before[1].len(), before[2].len(), before[3].len()), (1, 2, 3, 2));
    informer.label_index("l");
    assert_eq!(results(), before);
    driver.watch("DELETED", "a", 8, "");
    assert_eq!(results()[..3], [vec![], vec!["web/b".to_string()], vec!["web/b".to_string(), "web/c".to_string()]]);
}
