//! Cache reads: by namespace, for namespaced and cluster-scoped resources, by index, and repeated.

use super::*;
use informer_core::Version;
use informer_core::store::Seen;
use informer_runtime::informers::cache::lister::Lister;
use std::collections::BTreeSet;

fn nodes() -> Resource {
    Resource::cluster("", "v1", "nodes", "Node")
}

fn node(name: &str, version: &str) -> String {
    object(name, version, "").replace(r#""namespace":"web","#, "").replace("\"Pod\"", "\"Node\"")
}

/// A Pod in the given namespace.
fn pod_in(namespace: &str, name: &str, version: u32) -> String {
    object(name, &version.to_string(), "x").replace("\"web\"", &format!("{namespace:?}"))
}

#[test]
fn b081_unseen_recreation_removes_the_old_object_from_indexes() {
    let factory = factory();
    let informer = factory.informer(spec()).unwrap();
    let by_label = informer.label_index("l");
    let (_registration, mut deliveries) = informer.channel(HandlerOptions::default());
    let mut driver = TestDriver::take(&factory);
    driver.process(IoEvent::Start);
    driver.respond_to_list("5", &[object("a", "5", "first")]);
    let watch = driver.last.unwrap();
    driver
        .process(IoEvent::Body(watch, br#"{"type":"ERROR","object":{"kind":"Status","reason":"Expired","code":410}}"#));
    driver.now = Time::from_millis(4_000);
    driver.process(IoEvent::Tick);
    driver.respond_to_list("9", &[object("a", "8", "second").replace("u-a", "another")]);
    let received = drain_events(&mut deliveries);
    assert_eq!(received, ["added web/a@5", "synced", "deleted web/a@5 (final state unknown)", "added web/a@8"]);
    assert_eq!((by_label.values(), by_label.get("second").len()), (vec!["second".to_string()], 1));
    assert!(by_label.get("first").is_empty());
}

#[test]
fn b091_object_that_fails_an_index_function_is_quarantined_until_fixed_or_deleted() {
    let failures = Arc::new(Mutex::new(Vec::new()));
    let sink = Arc::clone(&failures);
    let factory = factory_with(FactoryOptions::observed(Arc::new(move |event: &Observed<'_>| {
        if let Observed::Notice { notice: Notice::Failure(failure), .. } = event {
            sink.lock().push(failure.to_string());
        }
    })));
    let informer = factory.informer(spec()).unwrap();
    let label = |object: &Obj<DynamicObject>| {
        let text = object.json();
        let from = text.find("\"l\":\"").unwrap() + 5;
        text[from..from + text[from..].find('"').unwrap()].to_string()
    };
    let indexes = [
        informer.index("first", label),
        informer.index("picky", move |object: &Obj<DynamicObject>| {
            assert_ne!(label(object), "odd", "deliberate test panic");
            label(object)
        }),
        informer.index("last", label),
    ];
    let values = || {
        let values: BTreeSet<_> = indexes.iter().map(|index| index.values()).collect();
        assert_eq!(values.len(), 1, "all three say the same: {values:?}");
        values.into_iter().next().unwrap()
    };
    let reported = |object: &str| {
        let failures = std::mem::take(&mut *failures.lock());
        assert_eq!(failures.len(), 1, "once: {failures:?}");
        assert!(
            failures[0].contains(object) && failures[0].contains("the function of index \"picky\" panicked"),
            "{failures:?}"
        );
    };
    let mut driver = TestDriver::take(&factory);
    driver.process(IoEvent::Start);
    driver.respond_to_list("5", &[object("a", "5", "x"), object("b", "5", "odd")]);
    assert!(informer.has_synced(), "the list succeeds without that object");
    assert_eq!((versions(&informer), values()), (vec!["web/a@5".to_string()], vec!["x".to_string()]));
    reported("web/b at version 5");
    driver.watch("MODIFIED", "b", 6, "y");
    assert_eq!(
        (versions(&informer), values()),
        (vec!["web/a@5".into(), "web/b@6".into()], vec!["x".into(), "y".into()])
    );
    driver.watch("MODIFIED", "a", 7, "odd");
    reported("web/a at version 7");
    assert_eq!((versions(&informer).concat(), values()), ("web/a@5web/b@6".into(), vec!["x".into(), "y".into()]));
    driver.watch("DELETED", "a", 8, "odd");
    driver.watch("MODIFIED", "b", 9, "odd");
    assert_eq!((versions(&informer).concat(), values()), ("web/b@6".into(), vec!["y".into()]), "what is gone is gone");
    driver.watch("MODIFIED", "b", 10, "z");
    assert_eq!((versions(&informer).concat(), values()), ("web/b@10".into(), vec!["z".into()]));
}

/// New objects reuse the slots of deleted objects from another namespace.
#[test]
fn b095_namespace_reads_are_complete_and_exclusive_while_other_namespaces_change() {
    let factory = factory();
    let informer = factory.informer(spec()).unwrap();
    let mut driver = TestDriver::take(&factory);
    driver.process(IoEvent::Start);
    let stay = (0..50).map(|n| pod_in("stay", &format!("s{n}"), 5));
    let go = (0..10).map(|n| pod_in("even", &format!("p{n}"), 5));
    driver.respond_to_list("5", &stay.chain(go).collect::<Vec<_>>());
    let watch = driver.last.unwrap();
    std::thread::scope(|scope| {
        for _ in 0..2 {
            scope.spawn(|| {
                let lister = informer.lister();
                let all = LabelSelector::everything();
                for _ in 0..200 {
                    for (namespace, least, most) in [("stay", 50, 50), ("even", 0, 10), ("odd", 0, 10)] {
                        let lister = lister.namespace(namespace);
                        let pages: Vec<_> = lister.pages(7).iter().flat_map(|page| page.objects).collect();
                        for objects in [lister.list().into_vec(), lister.matching(&all).into_vec(), pages] {
                            assert!(objects.iter().all(|object| object.key().namespace() == namespace), "{objects:?}");
                            assert!((least..=most).contains(&objects.len()), "{} of {namespace}", objects.len());
                        }
                    }
                }
            });
        }
        for round in 1..60_u32 {
            let [from, to] = if round % 2 == 0 { ["odd", "even"] } else { ["even", "odd"] };
            for n in 0..10 {
                for (kind, namespace, later) in [("DELETED", from, 0), ("ADDED", to, 1)] {
                    let object = pod_in(namespace, &format!("p{n}"), 20 * round + 2 * n + later);
                    let event = format!("{{\"type\":\"{kind}\",\"object\":{object}}}\n");
                    driver.process(IoEvent::Body(watch, event.as_bytes()));
                }
            }
        }
    });
    assert_eq!((informer.lister().namespace("odd").len(), informer.lister().namespace("even").len()), (10, 0));
}

#[test]
fn b097_cluster_scoped_lookup_ignores_the_namespace() {
    let factory = factory();
    let informer = factory.informer(InformerSpec::<DynamicObject>::of(nodes()).strategy(ListStrategy::Paged)).unwrap();
    let mut driver = TestDriver::take(&factory);
    driver.process(IoEvent::Start);
    driver.respond_to_list_of("Node", "5", &[node("a", "5"), node("b", "5")]);
    let lister = informer.lister();
    let own = informer.own_writes();
    for key in [Key::new("", "a"), Key::new("web", "a")] {
        for found in [lister.get(&key), lister.namespace("web").get(&key), own.get(&key)] {
            assert_eq!(found.unwrap_or_else(|| panic!("{key} is not gone")).key().as_str(), "a");
        }
        let seen = informer.wait_for(&key, &Version::new("5"), Duration::ZERO).unwrap();
        assert!(matches!(&seen, Seen::Present(object) if object.key().as_str() == "a"), "{key}: {seen:?}");
    }
    assert!(lister.namespace("web").named("a").is_some() && lister.named("a").is_some());
    assert!(lister.get(&Key::new("web", "c")).is_none());
    let web = lister.namespace("web");
    let all = LabelSelector::everything();
    let read =
        [web.len(), web.list().len(), web.matching(&all).len(), web.pages(1).len(), own.matching("web", &all).len()];
    assert_eq!(read, [2; 5], "no part of it is in a namespace");
    own.deleted(Key::new("web", "a"), lister.named("a").unwrap().uid().to_uid(), Version::new("9")).unwrap();
    assert!(own.get(&Key::new("", "a")).is_none());
    own.forget(&Key::new("web", "a"));
    assert!(own.get(&Key::new("", "a")).is_some());
}

#[test]
fn b098_cluster_scoped_specs_with_different_namespaces_share_one_informer() {
    let factory = factory();
    let spec = || InformerSpec::<DynamicObject>::of(nodes()).strategy(ListStrategy::Paged);
    let same = [spec().namespace("a"), spec().namespace("b"), spec().namespace(""), spec()]
        .map(|spec| factory.informer(spec).unwrap());
    let handlers = same.each_ref().map(|informer| informer.channel(HandlerOptions::default()));
    let mut driver = TestDriver::take(&factory);
    let (sent, _) = driver.process(IoEvent::Start);
    assert_eq!(sent[0].target(), "/api/v1/nodes?limit=500");
    driver.respond_to_list_of("Node", "5", &["a", "b", "c", "d"].map(|name| node(name, "5")));
    for (informer, (_, mut deliveries)) in same.iter().zip(handlers) {
        assert_eq!(informer.lister().list().len(), 4);
        let mut received = drain_events(&mut deliveries);
        received.sort();
        assert_eq!(received, ["added a@5", "added b@5", "added c@5", "added d@5", "synced"], "each node once");
    }
}

#[test]
fn b099_repeated_reads_return_the_same_result() {
    let factory = factory();
    let informer = factory.informer(spec()).unwrap();
    let index = informer.label_index("l");
    let lister = informer.lister();
    let mut driver = TestDriver::take(&factory);
    driver.list(&["a", "b", "c"]);
    let web = lister.namespace("web");
    let own = informer.own_writes();
    let selector = "l in (x,)".parse().unwrap();
    for _ in 0..100 {
        let lengths = [
            lister.list().len(),
            web.list().len(),
            lister.matching(&selector).len(),
            web.matching(&selector).len(),
            index.get("").len(),
            index.keys("").len(),
            index.count(""),
            lister.pages(2).len(),
            lister.pages_matching(&selector, 2).iter().map(|page| page.objects.len()).sum(),
            own.list().len(),
            own.matching("web", &selector).len(),
            lister.snapshot().iter().count(),
        ];
        assert_eq!(lengths, [3; 12]);
        assert_eq!(index.values(), [""]);
    }
}

/// As a query string it would be empty, and the server would send everything.
#[test]
#[should_panic = "the label selector must be able to match an object"]
fn b107_selector_that_matches_nothing_is_rejected() {
    _ = spec().labels(&LabelSelector::nothing());
}

#[test]
fn b097_fixed_lister_without_namespaces_is_cluster_scoped() {
    let node = |name: &str| {
        let json = node(name, "5");
        Obj::of(DynamicObject::decode(json.as_bytes(), &nodes()).unwrap()).unwrap()
    };
    let nodes = Lister::of([node("a"), node("b")]);
    for key in [Key::new("", "a"), Key::new("web", "a")] {
        for lister in [nodes.clone(), nodes.namespace("web")] {
            assert!(lister.get(&key).is_some_and(|node| node.key().as_str() == "a"), "{key} is not gone");
        }
    }
    assert_eq!((nodes.namespace("web").len(), nodes.namespace("web").pages(1).len()), (2, 2));
    let token = nodes.namespace("web").pages(1).first().next.unwrap().to_string();
    assert_eq!(nodes.page_after(&token, 1).unwrap().objects.len(), 1, "one list, however it is named");

    let pod = Obj::of(DynamicObject::decode(object("a", "5", "").as_bytes(), &pods()).unwrap()).unwrap();
    let pods = Lister::of([pod]);
    assert!(pods.get(&Key::new("other", "a")).is_none() && pods.get(&Key::new("", "a")).is_none());
    assert_eq!((pods.namespace("web").len(), pods.namespace("other").len()), (1, 0));
}

#[test]
fn b102_stripped_managed_fields_are_absent_and_their_change_is_still_an_update() {
    let factory = factory();
    let strip = |object: DynamicObject| Ok(object.without(&["metadata", "managedFields"]));
    let [whole, stripped] =
        [spec().namespace("web"), spec().transform(strip)].map(|spec| factory.informer(spec).unwrap());
    let wrap = |drive| TestDriver { drive, last: None, paused: None, now: Time::ZERO };
    let mut drivers: Vec<_> = factory.take_unstarted().into_iter().map(wrap).collect();
    let received = Arc::new(Mutex::new(Vec::new()));
    let log = Arc::clone(&received);
    let (_registration, mut handler) = stripped.handler(HandlerOptions::default(), move |event: &Notification<_>| {
        let of = |object: &Obj<DynamicObject>| (object.version().to_string(), object.json().to_string());
        log.lock().push((event.old().map(of), of(event.object())));
    });
    let managed = |version: &str, manager: &str| {
        let fields =
            format!(r#""uid":"u-a","managedFields":[{{"manager":"{manager}","fieldsV1":"{}"}}]"#, "f".repeat(1_000));
        object("a", version, "").replace(r#""uid":"u-a""#, &fields)
    };
    for driver in &mut drivers {
        driver.process(IoEvent::Start);
        driver.respond_to_list("5", &[managed("5", "kubectl")]);
        let event = format!("{{\"type\":\"MODIFIED\",\"object\":{}}}\n", managed("6", "controller"));
        driver.process(IoEvent::Body(driver.last.expect("a watch is open"), event.as_bytes()));
    }
    while let Step::Delivered = handler.step() {}
    let plain = |version: &str| (version.to_string(), object("a", version, ""));
    assert_eq!(*received.lock(), [(None, plain("5")), (Some(plain("5")), plain("6"))]);
    let kept = |informer: &InformerHandle<DynamicObject>| informer.lister().get(&key("a")).unwrap().json().len();
    assert_eq!(kept(&whole) - kept(&stripped), managed("6", "controller").len() - object("a", "6", "").len());
}

#[test]
fn indexes_equal_a_full_scan_beyond_one_read_batch() {
    const OBJECTS: usize = 9_000;
    let factory = factory();
    let informer = factory.informer(spec()).unwrap();
    let mut driver = TestDriver::take(&factory);
    driver.process(IoEvent::Start);
    let items: Vec<_> = (0..OBJECTS).map(|n| object(&format!("n{n}"), "5", &n.to_string())).collect();
    driver.respond_to_list("5", &items);
    let lister = informer.lister();
    let answers = || {
        let selectors = ["l", "l>100", "l<8990", "l>5,l<8000", "l>8990", "l!=7,l>2", "l=8"];
        selectors.map(|selector| {
            let selector = selector.parse().unwrap();
            let keys = |found: Vec<Obj<DynamicObject>>| {
                found.iter().map(|object| object.key().to_string()).collect::<BTreeSet<_>>()
            };
            let found = keys(lister.matching(&selector).into_vec());
            assert_eq!(keys(lister.namespace("web").matching(&selector).into_vec()), found, "{selector}");
            found
        })
    };
    let before = answers();
    assert_eq!(before.each_ref().map(BTreeSet::len), [9_000, 8_899, 8_990, 7_994, 9, 8_996, 1]);
    let index = informer.label_index("l");
    assert!(answers() == before);
    assert_eq!((lister.namespace("web").len(), lister.namespace("db").len()), (OBJECTS, 0));
    let numbers = informer.index("number", |pod| pod.key().name()[1..].parse::<u32>().ok());
    assert!(numbers.values().into_iter().eq(0..OBJECTS as u32));
    assert_eq!(index.values().len(), OBJECTS);
}

#[test]
fn label_index_is_shared_unless_a_function_has_its_name() {
    let factory = factory();
    let informer = factory.informer(spec()).unwrap();
    let first = informer.label_index("l");
    let mut driver = TestDriver::take(&factory);
    driver.list(&[]);
    driver.watch("ADDED", "a", 6, "x");
    let indexes = [first, informer.label_index("l"), informer.try_label_index("l").unwrap()];
    driver.watch("ADDED", "b", 7, "x");
    for index in indexes {
        assert_eq!((index.name(), index.keys("x")), ("label:l", vec![key("a"), key("b")]));
    }

    informer.index("label:other", |_| "not the label");
    assert!(informer.try_label_index("other").unwrap_err().to_string().contains("\"label:other\" already"));
}

#[test]
fn misspelt_index_name_panics_with_the_names_that_exist() {
    let informer = factory().informer(spec()).unwrap();
    informer.label_index("l");
    let expected = r#"there is no index "l": add it to the informer first, or use one of ["namespace", "label:l"]"#;
    assert_eq!(panic_of(|| informer.by_index("l")), format!("pods: {expected}"));
    assert_eq!(informer.by_index_of::<String>("l").unwrap_err().to_string(), expected);
}

#[test]
fn reading_a_removed_index_panics_until_it_is_added_again() {
    let factory = factory();
    let informer = factory.informer(spec()).unwrap();
    let index = informer.label_index("l");
    TestDriver::take(&factory).list(&["a"]);
    informer.remove_index("label:l").unwrap();
    let panics = [
        panic_of(|| index.get("")),
        panic_of(|| index.keys("")),
        panic_of(|| index.count("")),
        panic_of(|| index.values()),
    ];
    assert!(panics.iter().all(|panic| panic.starts_with(r#"pods: there is no index "label:l""#)), "{panics:?}");
    informer.label_index("l");
    assert_eq!(index.count(""), 1);
}

#[test]
fn filter_panic_quarantines_the_object_with_its_metadata() {
    let factory = factory();
    let informer = factory.informer(spec().filter(|_| panic!("no"))).unwrap();
    let mut driver = TestDriver::take(&factory);
    driver.process(IoEvent::Start);
    let owners = r#""ownerReferences":[{"apiVersion":"apps/v1","kind":"ReplicaSet","name":"web","uid":"o"}],"labels""#;
    driver.respond_to_list("5", &[object("a", "5", "x").replace(r#""labels""#, owners)]);

    let quarantined = informer.lister().undecodable().remove(0);
    let metadata = quarantined.metadata();
    assert_eq!([&metadata.namespace, &metadata.name, &metadata.uid], ["web", "a", "u-a"]);
    assert_eq!(&metadata.labels["l"], "x");
    assert_eq!(metadata.owner_references[0].name, "web");
    assert_eq!(quarantined.error(), "the filter panicked: no");

    driver.watch("DELETED", "a", 6, "x");
    assert!(informer.lister().undecodable().is_empty());
}

#[test]
fn metadata_only_object_never_has_the_kind_of_its_list() {
    use informer_core::object::MetadataOnly;

    let factory = factory();
    let parts: Resource = "parts.v1.example.com".parse().unwrap();
    let spec = InformerSpec::<MetadataOnly<DynamicObject>>::of(parts).strategy(ListStrategy::Paged);
    let informer = factory.informer(spec).unwrap();
    let mut driver = TestDriver::take(&factory);
    driver.process(IoEvent::Start);
    let item = object("a", "5", "").replace("Pod", "PartialObjectMetadata").replace("v1", "meta.k8s.io/v1");
    driver.respond_to_list_of("PartialObjectMetadata", "5", &[item]);
    assert_eq!(informer.lister().get(&Key::new("web", "a")).unwrap().api_version_and_kind().1, "");

    // Release 0.1.8 could save this.
    let saved = r#"{"metadataOf": "example.com/v1/PartialObjectMetadata", "metadata": {"name": "a"}}"#;
    assert_eq!(serde_json::from_str::<MetadataOnly<DynamicObject>>(saved).unwrap().api_version_and_kind().1, "");
}
