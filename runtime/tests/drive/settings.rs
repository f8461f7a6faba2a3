//! How the settings of a spec combine with each other and with a factory's defaults.

use super::*;
use informer_core::informer::InformerConfig;
use informer_core::store::checkpoint::Saved;
use informer_core::{Version, projection};
use informer_runtime::informers::cache::mutation_detector::MutationCheck;
use informer_runtime::informers::informer::InformerDefaults;
use informer_runtime::informers::informer::manual::FedSpec;

fn nodes() -> InformerSpec<DynamicObject> {
    InformerSpec::of(Resource::cluster("", "v1", "nodes", "Node"))
}

fn with_defaults(defaults: &InformerDefaults) -> FactoryCore {
    factory_with(FactoryOptions::default().with_defaults(defaults.clone()))
}

/// The path, label selector, field selector and page size of the first request.
fn first_request(factory: &FactoryCore, spec: InformerSpec<DynamicObject>) -> String {
    factory.informer(spec).unwrap();
    let request = TestDriver::take(factory).process(IoEvent::Start).0.remove(0);
    let query = ["labelSelector", "fieldSelector", "limit"].map(|name| request.query_value(name).unwrap_or("-"));
    format!("{} {}", request.path, query.join(" "))
}

/// A factory, and a function that takes its reports of ignored settings and mutations.
fn reporting() -> (FactoryCore, impl Fn() -> Vec<String>) {
    let reports = Arc::new(Mutex::new(Vec::new()));
    let sink = Arc::clone(&reports);
    let options = FactoryOptions::observed(Arc::new(move |observed| {
        if matches!(observed, Observed::Ignored(_) | Observed::Mutated { .. }) {
            sink.lock().push(observed.to_string());
        }
    }));
    let factory = factory_with(options);
    reports.lock().clear();
    (factory, move || std::mem::take(&mut *reports.lock()))
}

#[track_caller]
fn assert_reports(reports: &[String], expected: &[&str]) {
    let matches = reports.len() == expected.len() && reports.iter().zip(expected).all(|(got, want)| got.contains(want));
    assert!(matches, "{reports:?}");
}

#[test]
fn repeated_selectors_add_up() {
    let spec = ["a=1", "b=2", ""].iter().fold(spec(), |spec, text| spec.labels(&text.parse().unwrap()));
    let spec = ["x=1", "y!=2", ""].iter().fold(spec, |spec, text| spec.fields(&text.parse().unwrap()));
    assert_eq!(first_request(&factory(), spec), "/api/v1/pods a=1,b=2 x=1,y!=2 500");
}

#[test]
fn configured_keeps_earlier_settings() {
    let mut config = InformerConfig::new(pods());
    config.reflector.label_selector = Some("b=2".into());
    config.reflector.page_size = 9;
    let spec = spec().namespace("web").labels(&"a=1".parse().unwrap()).page_size(7).configured(config);
    assert_eq!(first_request(&factory(), spec), "/api/v1/namespaces/web/pods a=1,b=2 - 9");
}

#[test]
fn namespace_of_a_cluster_scoped_resource_is_reported() {
    let (factory, reports) = reporting();
    factory.informer(spec().namespace("a").namespace("a")).unwrap();
    factory.informer(spec().namespace("").namespace("a")).unwrap();
    assert_reports(&reports(), &[]);
    factory.informer(nodes().namespace("a")).unwrap();
    assert_reports(&reports(), &["cluster-scoped"]);
}

#[test]
fn setting_that_cannot_take_effect_fails_the_request() {
    let mut preloaded = InformerConfig::new(pods());
    preloaded.preloaded = Some(Version::new("5"));
    let saved = || Saved::new("pods", [], Version::new("1"));
    let shard = "0/2".parse().unwrap();
    for (spec, expected) in [
        (spec().namespace("a").namespace("b").transform(Ok), r#"the namespaces "a" and "b""#),
        (spec().configured(preloaded), "pass the saved state to preloaded()"),
        (nodes().configured(InformerConfig::new(pods())), "a configuration for pods"),
        (spec().preloaded(saved()).preloaded(saved()), "call preloaded() once"),
        (spec().preloaded(saved()).shard(shard), "remove preloaded()"),
        (spec().shard(shard).preloaded(saved()), "remove preloaded()"),
    ] {
        let error = factory().informer(spec).unwrap_err();
        assert!(matches!(&error, Error::InvalidSpec(text) if text.contains(expected)), "{error}");
    }
}

/// Lists the object `web/a` in each informer that is not started yet, and returns how many there were.
fn list_all(factory: &FactoryCore) -> usize {
    let drives = factory.take_unstarted();
    let count = drives.len();
    for drive in drives {
        TestDriver { drive, last: None, paused: None, now: Time::ZERO }.list(&["a"]);
    }
    count
}

#[test]
fn transform_that_captures_values_or_is_a_pointer_gets_its_own_informer() {
    let factory = factory();
    let constant = |value: u8| spec().transform(move |_| Ok(value));
    let pointer = |function: fn(DynamicObject) -> Result<u8, DecodeError>| spec().transform(function);
    let plain = || spec().transform(|_| Ok(5));
    let specs = [constant(1), plain(), constant(2), pointer(|_| Ok(3)), pointer(|_| Ok(4)), plain()];
    let informers = specs.map(|spec| factory.informer(spec).unwrap());
    assert_eq!(list_all(&factory), 5, "a function that captures nothing is shared");
    assert_eq!(informers.map(|informer| *informer.lister().get(&key("a")).unwrap()), [1, 5, 2, 3, 4, 5]);
}

#[test]
fn mutation_check_is_shared_only_with_the_same_function() {
    let factory = factory();
    let checked = |check| factory.informer(spec().transform(|_| Ok(0u8)).check_mutations(check));
    let constant = |value: u64| MutationCheck::new(move |_: &u8| value);
    for check in [MutationCheck::by_hash(), MutationCheck::by_hash(), constant(1), constant(2)] {
        checked(check).unwrap();
    }
    assert!(matches!(checked(MutationCheck::new(|_| 0)), Err(Error::Conflict(_))));
    assert_eq!(list_all(&factory), 3);
}

#[test]
fn saved_state_is_loaded_even_if_the_informer_exists() {
    let first = factory();
    let earlier = first.informer(spec().schema("s")).unwrap();
    TestDriver::take(&first).list(&["old"]);
    let preloaded = || spec().schema("s").preloaded(earlier.saved().unwrap());

    let plain_first = factory();
    let informers = [spec().schema("s"), preloaded()].map(|spec| plain_first.informer(spec).unwrap());
    assert_eq!(informers.map(|informer| informer.lister().len()), [0, 1]);

    let plain_last = factory();
    let informers = [preloaded(), spec().schema("s")].map(|spec| plain_last.informer(spec).unwrap());
    assert_eq!(informers.map(|informer| informer.lister().len()), [1, 1]);
    assert_eq!(list_all(&plain_last), 1);
}

#[test]
fn repeated_mutation_checks_all_run() {
    let check = |at: usize| MutationCheck::new(move |cells: &[AtomicU32; 2]| cells[at].load(Ordering::Relaxed).into());
    for at in 0..2 {
        let (factory, reports) = reporting();
        let spec = spec().transform(|_| Ok(<[AtomicU32; 2]>::default()));
        let informer = factory.informer(spec.check_mutations(check(0)).check_mutations(check(1))).unwrap();
        let mut driver = TestDriver::take(&factory);
        driver.list(&["a"]);
        informer.lister().get(&key("a")).unwrap()[at].store(1, Ordering::Relaxed);
        driver.update(6..=6);
        assert_reports(&reports(), &["web/a"]);

        let spec = FedSpec::of(Resource::namespaced("example.com", "v1", "cells", "Cell"));
        let (_, feeder) = factory.fed(spec.check_mutations(check(0)).check_mutations(check(1))).unwrap();
        let cells = Obj::new(key("b"), informer_core::Uid::new("u"), Version::new("1"), <[AtomicU32; 2]>::default());
        feeder.list([cells.clone()], Version::new("1")).unwrap();
        cells[at].store(1, Ordering::Relaxed);
        feeder.delete(&key("b")).unwrap();
        assert_reports(&reports(), &["web/b"]);
    }
}

#[test]
fn first_list_is_consistent_unless_a_stale_one_is_allowed() {
    let version = |factory: FactoryCore, spec| {
        factory.informer::<DynamicObject>(spec).unwrap();
        TestDriver::take(&factory).process(IoEvent::Start).0[0].query_value("resourceVersion").map(String::from)
    };
    assert_eq!(version(factory(), spec()), None);
    assert_eq!(version(factory(), spec().allow_stale_first_list()).unwrap(), "0");
    assert_eq!(version(with_defaults(&InformerDefaults::new().allow_stale_first_list()), spec()).unwrap(), "0");

    let member = factory_with(FactoryOptions::default().member_cluster());
    let error = member.informer(spec().allow_stale_first_list()).unwrap_err().to_string();
    assert!(error.ends_with("remove allow_stale_first_list()"), "{error}");

    let shared = factory();
    shared.informer(spec().allow_stale_first_list()).unwrap();
    assert!(matches!(shared.informer(spec()), Err(Error::Conflict(_))));
}

#[test]
fn defaults_fill_in_what_the_spec_leaves_open() {
    let defaults = InformerDefaults::new()
        .namespace("shop")
        .labels(&"a=1".parse().unwrap())
        .fields(&"x=1".parse().unwrap())
        .strategy(ListStrategy::Paged)
        .page_size(7);
    for (spec, expected) in [
        (InformerSpec::of(pods()), "/api/v1/namespaces/shop/pods a=1 x=1 7"),
        (spec().with_defaults(&defaults), "/api/v1/namespaces/shop/pods a=1 x=1 7"),
        (nodes(), "/api/v1/nodes a=1 x=1 7"),
        (spec().namespace("web").page_size(500), "/api/v1/namespaces/web/pods a=1 x=1 500"),
        (spec().namespace("").labels(&"b=2".parse().unwrap()), "/api/v1/pods b=2,a=1 x=1 7"),
        (spec().without_defaults(), "/api/v1/pods - - 500"),
    ] {
        assert_eq!(first_request(&with_defaults(&defaults), spec), expected);
    }
}

#[test]
fn resync_comes_from_the_spec_then_the_resource_then_the_factory() {
    let seconds = Duration::from_secs;
    let general = InformerDefaults::new().resync(seconds(2)).resync_of("services".parse().unwrap(), seconds(1));
    let specific = general.clone().resync_of(pods(), seconds(3));
    for (defaults, spec, expected) in [
        (&general, spec(), Some(2)),
        (&specific, spec(), Some(3)),
        (&specific, spec().resync(seconds(4)), Some(4)),
        (&specific, spec().resync(Duration::ZERO), None),
    ] {
        assert_eq!(first_resync(defaults, spec), expected);
    }
}

#[test]
fn resync_for_overrides_the_period_of_only_its_types_resource() {
    #[derive(serde::Deserialize)]
    struct Pod {}
    projection!(Pod, pods(), without metadata);
    #[derive(serde::Deserialize)]
    struct Service {}
    projection!(Service, Resource::namespaced("", "v1", "services", "Service"), without metadata);

    let seconds = Duration::from_secs;
    let general = || InformerDefaults::new().resync(seconds(2));
    assert_eq!(first_resync(&general().resync_for::<Pod>(seconds(3)), spec()), Some(3));
    assert_eq!(first_resync(&general().resync_for::<Pod>(Duration::ZERO), spec()), None);
    assert_eq!(first_resync(&general().resync_for::<Service>(seconds(3)), spec()), Some(2));
}

/// The second in which a handler receives its first resync, if that is within five seconds.
fn first_resync(defaults: &InformerDefaults, spec: InformerSpec<DynamicObject>) -> Option<u64> {
    let factory = with_defaults(defaults);
    let (_registration, mut events) = factory.informer(spec).unwrap().channel(HandlerOptions::default());
    let mut driver = TestDriver::take(&factory);
    driver.list(&["a"]);
    drain_events(&mut events);
    (1..6).find(|second| {
        driver.process_at(Time::ZERO + Duration::from_secs(*second), IoEvent::Tick);
        drain_events(&mut events) == ["resync web/a@5"]
    })
}

#[test]
fn default_transforms_surround_those_of_the_spec() {
    let defaults = InformerDefaults::new()
        .transform(|object| object["trace"] = "json".into())
        .transform_for(|trace: &mut String| trace.push_str(", typed"))
        .transform_for(|_: &mut u8| panic!("no informer has this type"));
    let traced = || {
        spec().transform(|object: DynamicObject| {
            let object: serde_json::Value = serde_json::from_str(object.json()).unwrap();
            Ok(format!("{}, spec", object["trace"].as_str().unwrap()))
        })
    };
    let factory = with_defaults(&defaults);
    factory.informer(traced()).unwrap();
    let shared = factory.informer(traced().with_defaults(&defaults)).unwrap();
    assert!(matches!(factory.informer(traced().without_defaults()), Err(Error::Conflict(_))));
    TestDriver::take(&factory).list(&["a"]);
    assert_eq!(*shared.lister().get(&key("a")).unwrap(), "json, spec, typed");
}

#[test]
fn typed_default_transform_refuses_the_compact_form_of_its_type() {
    use informer_runtime::informers::cache::compact::Compact;

    let compact = || InformerSpec::<Compact<DynamicObject>>::of(pods());
    let factory = with_defaults(&InformerDefaults::new().transform_for(|_: &mut DynamicObject| {}));
    assert!(matches!(factory.informer(compact()), Err(Error::InvalidSpec(text)) if text.contains("transform_for")));
    factory.informer(compact().without_defaults()).unwrap();
    with_defaults(&InformerDefaults::new().transform_for(|_: &mut String| {})).informer(compact()).unwrap();
}

#[test]
fn first_save_without_a_schema_warns() {
    for (spec, expected) in [(spec(), &["call schema(name)"][..]), (spec().schema("pods"), &[])] {
        let (factory, reports) = reporting();
        let informer = factory.informer(spec).unwrap();
        let mut driver = TestDriver::take(&factory);
        driver.list(&["a"]);
        for _ in 0..2 {
            assert_eq!(informer.saved().unwrap().objects().len(), 1);
        }
        assert_reports(&reports(), expected);
    }
}
