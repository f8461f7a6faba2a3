//! Which requests share an informer.

use super::*;

#[test]
fn equivalent_selectors_share_an_informer_and_other_types_do_not() {
    let factory = factory();
    let labelled = |text: &str| spec().labels(&text.parse().unwrap());
    let first = factory.informer(labelled("b=2,a in (y,x)")).unwrap();
    first.try_index("mine", |_: &Obj<DynamicObject>| Some(String::new())).unwrap();
    let again = factory.informer(labelled("a in (x,y),b=2")).unwrap();
    assert!(again.by_index("mine").try_get("").is_ok(), "the same cache");
    let other = factory.informer(labelled("a in (x,y),b=2").transform(|_| Ok(7))).unwrap();
    assert!(other.by_index_of::<String>("mine").is_err(), "another type is another cache");
    let drives = factory.take_unstarted();
    assert_eq!(drives.len(), 2);
    // Every setting must match, including the tuning.
    let mut config = informer_core::informer::InformerConfig::new(pods());
    config.reflector.strategy = ListStrategy::Paged;
    config.reflector.label_selector = Some("a in (x,y),b=2".into());
    config.reflector.tuning.pages = 3;
    let error = factory.informer(spec().configured(config)).unwrap_err();
    let has_source = std::error::Error::source(&error).is_some();
    assert!(error.to_string().contains("another \"tuning\"") && !has_source, "{error}");
}

#[test]
fn two_closures_in_one_function_are_different_transforms() {
    let factory = factory();
    let length = |object: DynamicObject| Ok(object.json().len());
    let kind = |object: DynamicObject| Ok(object.kind().len());
    factory.informer(spec().transform(length)).unwrap();
    let error = factory.informer(spec().transform(kind)).unwrap_err();
    assert!(error.to_string().contains("another \"transform\""), "{error}");
    factory.informer(spec().transform(length)).unwrap();
    let twice = factory.informer(spec().transform(length).transform(Ok)).unwrap_err();
    assert!(twice.to_string().contains("another \"transform\""), "{twice}");
}

#[test]
fn empty_namespace_means_all_namespaces() {
    let factory = factory();
    let informer = factory.informer(spec()).unwrap();
    let mut driver = TestDriver::take(&factory);
    driver.list(&["a", "b"]);
    let lister = informer.lister();
    assert_eq!((lister.namespace("").list().len(), lister.namespace("web").list().len()), (2, 2));
    assert_eq!([lister.len(), lister.namespace("web").len(), lister.namespace("db").len()], [2, 2, 0]);
    assert!(lister.namespace("db").list().is_empty() && lister.namespace("db").get(&key("a")).is_none());
    assert!(lister.namespace("web").named("a").is_some() && lister.named("a").is_none());
    assert!(lister.namespace("").get(&key("a")).is_some());
}
