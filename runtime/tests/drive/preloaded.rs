//! Informers that are preloaded with the saved state of an earlier run.

use super::*;
use informer_core::controller::labels_match;
use informer_core::store::checkpoint::Saved;
use informer_core::{Object, Version};
use informer_runtime::__private::{AfterSave, SaveWait, Wait, enqueuing_handler};
use informer_runtime::informers::handler::Step;
use informer_runtime::informers::workqueue::WorkQueue;
use informer_runtime::operators::controller::{ControllerBuilder, Work};

fn built(json: &str) -> Obj<DynamicObject> {
    Obj::of(DynamicObject::decode(json.as_bytes(), &pods()).unwrap()).unwrap()
}

fn saved(objects: &[String], version: &str) -> Saved<DynamicObject> {
    Saved::new("pods", objects.iter().map(|json| built(json)), Version::new(version))
}

#[test]
fn saved_state_is_readable_at_once_and_handlers_receive_the_difference() {
    let factory = factory();
    let objects = [object("a", "3", ""), object("b", "4", ""), object("c", "5", "")];
    let informer = factory.informer(spec().preloaded(saved(&objects, "9"))).unwrap();
    let (registration, mut deliveries) = informer.channel(HandlerOptions::default());
    assert_eq!(versions(&informer), ["web/a@3", "web/b@4", "web/c@5"]);
    assert_eq!(informer.lister().namespace("web").list().len(), 3, "indexes have it, too");
    let mut driver = TestDriver::take(&factory);
    let (sent, _) = driver.process(IoEvent::Start);
    assert_eq!(sent[0].target(), "/api/v1/pods?limit=500");
    assert!(!informer.has_synced() && drain_events(&mut deliveries).is_empty() && factory.lagging().len() == 1);

    driver.respond_to_list("12", &[object("a", "3", ""), object("b", "10", ""), object("d", "11", "")]);
    assert!(informer.has_synced() && factory.lagging().is_empty());
    let mut received = drain_events(&mut deliveries);
    received[..3].sort();
    let difference = ["deleted web/c@5 (final state unknown)", "updated web/b@10 (was 4)", "added web/d@11", "synced"];
    assert_eq!(received, [&["added web/a@3", "added web/b@4", "added web/c@5"][..], &difference[..]].concat());
    assert!(!registration.has_synced(), "it is not marked before the loop says so");

    let (_late, mut deliveries) = informer.channel(HandlerOptions::default());
    driver.process(IoEvent::Tick);
    let mut late = drain_events(&mut deliveries);
    late[2..5].sort();
    assert_eq!(late[..2], ["added web/c@5", "deleted web/c@5 (final state unknown)"]);
    assert_eq!(late[2..], ["added web/a@3", "added web/b@10", "added web/d@11", "synced"]);
    driver.watch("DELETED", "a", 13, "");
    assert_eq!(drain_events(&mut deliveries), ["deleted web/a@13"]);
}

/// Covers every combination of saved and listed state.
#[test]
fn each_handler_sees_a_legal_sequence_that_ends_with_what_is_listed() {
    let object = |uid: &str, version: &str| incarnation("a", uid, version);
    let lists = [None, Some(object("u1", "5")), Some(object("u1", "6")), Some(object("u2", "7"))];
    let expected: [&[&str]; 4] = [
        &["added web/a@5", "deleted web/a@5 (final state unknown)", "synced"],
        &["added web/a@5", "synced"],
        &["added web/a@5", "updated web/a@6 (was 5)", "synced"],
        &["added web/a@5", "deleted web/a@5 (final state unknown)", "added web/a@7", "synced"],
    ];
    for had in [false, true] {
        for (list, expected) in lists.iter().zip(expected) {
            let factory = factory();
            let before: Vec<_> = had.then(|| object("u1", "5")).into_iter().collect();
            let informer = factory.informer(spec().preloaded(saved(&before, "9"))).unwrap();
            let (_registration, mut deliveries) = informer.channel(HandlerOptions::default());
            let mut driver = TestDriver::take(&factory);
            driver.process(IoEvent::Start);
            driver.respond_to_list("12", list.as_slice());
            let received = drain_events(&mut deliveries);
            match list {
                _ if had => assert_eq!(received, expected, "{list:?}"),
                Some(_) => assert_eq!((received.len(), received[1].as_str()), (2, "synced"), "{received:?}"),
                None => assert_eq!(received, ["synced"]),
            }
            assert_eq!(informer.lister().len(), list.iter().count());
        }
    }
}

#[test]
fn unchanged_objects_are_not_decoded_or_transformed_again() {
    let factory = factory();
    let decoded = Arc::new(AtomicU32::new(0));
    let count = Arc::clone(&decoded);
    let transform = move |object: DynamicObject| {
        count.fetch_add(1, Ordering::Relaxed);
        Ok(object)
    };
    let objects: Vec<_> = ["a", "b", "c"].iter().map(|name| object(name, "5", "")).collect();
    let saved = saved(&objects, "9").with_schema("pods");
    let informer = factory.informer(spec().transform(transform).schema("pods").preloaded(saved)).unwrap();
    let mut driver = TestDriver::take(&factory);
    driver.process(IoEvent::Start);
    let before = informer.lister().get(&key("a")).unwrap();
    driver.respond_to_list("12", &[object("a", "5", ""), object("b", "11", ""), object("c", "5", "")]);
    assert_eq!(decoded.load(Ordering::Relaxed), 1);
    assert!(Obj::ptr_eq(&before, &informer.lister().get(&key("a")).unwrap()));
}

#[test]
fn saved_state_with_a_transform_requires_a_schema() {
    let error = factory().informer(spec().transform(Ok).preloaded(saved(&[], "9"))).unwrap_err().to_string();
    assert!(error.starts_with("cannot start pods from saved state") && error.contains("call schema(name)"), "{error}");
}

#[test]
fn deleted_object_is_kept_only_if_the_informer_has_a_schema() {
    for has_schema in [false, true] {
        let factory = factory();
        let tracked = spec().transform(|_| Ok(Arc::new(())));
        let informer = factory.informer(if has_schema { tracked.schema("pods") } else { tracked }).unwrap();
        let mut driver = TestDriver::take(&factory);
        let consumer = informer.channel(HandlerOptions::default());
        driver.list(&["a"]);
        let object = Arc::downgrade(informer.lister().get(&key("a")).unwrap().value());
        drop(consumer);
        driver.watch("DELETED", "a", 6, "");
        driver.drive.rest();
        assert_eq!(object.upgrade().is_some(), has_schema);
    }
}

#[test]
fn deleted_object_is_released_without_a_save_once_the_handler_has_processed_it() {
    let factory = factory();
    let informer = factory.informer(spec().transform(|_| Ok(Arc::new(()))).schema("pods")).unwrap();
    let (_registration, mut deliveries) = informer.channel(HandlerOptions::default());
    let mut driver = TestDriver::take(&factory);
    driver.list(&["a", "b"]);
    let object = Arc::downgrade(informer.lister().get(&key("a")).unwrap().value());
    driver.watch("DELETED", "a", 6, "");
    drain_events(&mut deliveries);

    driver.now = driver.now + Duration::from_secs(2);
    driver.watch("MODIFIED", "b", 7, "");
    driver.drive.rest();
    assert!(object.upgrade().is_none());
}

#[test]
fn queued_deletion_stays_in_the_saved_state_if_its_worker_reads_a_recreated_object() {
    let factory = factory();
    let informer = factory.informer(spec().schema("pods")).unwrap();
    let queue = WorkQueue::new();
    let (_registration, mut handler) = enqueuing_handler(&informer, &queue);
    let mut driver = TestDriver::take(&factory);
    driver.list(&["a"]);
    driver.watch("DELETED", "a", 6, "");
    while handler.step() == Step::Delivered {}

    let mut save = SaveWait::new(&informer, AfterSave::Drain);
    assert!(!save.poll(&factory, false).unwrap());
    driver.process(IoEvent::Tick);
    driver.watch("ADDED", "a", 7, "");
    queue.try_get().unwrap().done();
    while handler.step() == Step::Delivered {}

    assert!(save.poll(&factory, false).unwrap());
    assert_eq!(format!("{:?}", save.finish().unwrap().objects()), "[web/a@5]");
}

#[test]
fn handler_added_during_the_first_list_also_starts_with_the_saved_state() {
    let factory = factory();
    let informer = factory.informer(spec().preloaded(saved(&[object("a", "5", "")], "9"))).unwrap();
    let mut driver = TestDriver::take(&factory);
    let (sent, _) = driver.process(IoEvent::Start);
    driver.process(IoEvent::Head(sent[0].id, &Head::new(200)));
    let (_registration, mut deliveries) = informer.channel(HandlerOptions::default());
    let (removed, mut nothing) = informer.channel(HandlerOptions::default());
    driver.process(IoEvent::Tick);
    removed.remove();
    driver.respond_to_list("12", &[]);
    assert_eq!(drain_events(&mut deliveries), ["added web/a@5", "deleted web/a@5 (final state unknown)", "synced"]);
    assert!(drain_events(&mut nothing).is_empty());
}

#[test]
fn rolled_back_server_overrides_the_saved_state() {
    let factory = factory();
    let informer =
        factory.informer(spec().preloaded(saved(&[object("a", "95", ""), object("b", "7", "")], "100"))).unwrap();
    let (_registration, mut deliveries) = informer.channel(HandlerOptions::default());
    let mut driver = TestDriver::take(&factory);
    let (sent, _) = driver.process(IoEvent::Start);
    let too_large = r#"{"kind":"Status","apiVersion":"v1","status":"Failure","reason":"Timeout","code":504,
        "message":"Too large resource version: 100, current: 50","details":{"causes":[{"reason":"ResourceVersionTooLarge"}]}}"#;
    driver.process(IoEvent::Head(sent[0].id, &Head::new(504)));
    driver.process(IoEvent::Body(sent[0].id, too_large.as_bytes()));
    let (sent, deadline) = driver.process(IoEvent::End(sent[0].id, &End::Closed));
    if sent.is_empty() {
        driver.now = deadline.expect("it tries again").at;
        driver.process(IoEvent::Tick);
    }
    driver.respond_to_list("50", &[object("b", "7", ""), object("c", "40", "")]);
    assert_eq!(versions(&informer), ["web/b@7", "web/c@40"]);
    let mut received = drain_events(&mut deliveries);
    received.sort();
    assert_eq!(
        received,
        ["added web/a@95", "added web/b@7", "added web/c@40", "deleted web/a@95 (final state unknown)", "synced"]
    );
}

#[test]
fn saved_state_round_trips_through_lines() {
    let spec = || spec().schema("pods");
    let first = factory();
    let informer = first.informer(spec()).unwrap();
    assert!(informer.saved().is_none());
    let mut driver = TestDriver::take(&first);
    driver.list(&["a", "b"]);
    driver.watch("MODIFIED", "b", 6, "");
    let saved = informer.saved().unwrap();
    let lines: Vec<String> = saved.lines(|pod| Ok(pod.json().to_string())).collect::<Result<_, _>>().unwrap();

    let second = factory();
    let read = |spec: &InformerSpec<DynamicObject>| {
        spec.read_saved(lines.iter().map(String::as_str), |json| DynamicObject::decode(json.as_bytes(), &pods()))
    };
    let saved = read(&spec()).unwrap();
    let elsewhere = read(&spec().namespace("web")).unwrap_err().to_string();
    assert!(elsewhere.starts_with("the saved state belongs to pods, not to pods in namespace \"web\""), "{elsewhere}");
    let elsewhere = second.informer(spec().namespace("web").preloaded(saved.clone())).unwrap_err().to_string();
    assert!(elsewhere.starts_with("the saved state belongs to pods, not to pods in namespace \"web\""), "{elsewhere}");
    let again = second.informer(spec().preloaded(saved)).unwrap();
    assert_eq!((versions(&again), again.lister().version()), (versions(&informer), "6".to_string()));
    assert!(again.saved().is_some(), "a run that never reached its server can be saved as it began");
}

#[test]
fn saved_state_with_another_schema_is_rejected_by_read_saved_and_by_the_factory() {
    let first = factory();
    let informer = first.informer(spec().schema("pods v1")).unwrap();
    TestDriver::take(&first).list(&["a"]);
    let saved = informer.saved().unwrap();
    assert_eq!(saved.schema(), "pods v1");
    let lines: Vec<String> = saved.lines(|pod| Ok(pod.json().to_string())).collect::<Result<_, _>>().unwrap();
    let read = |spec: InformerSpec<DynamicObject>| {
        spec.read_saved(lines.iter().map(String::as_str), |json| DynamicObject::decode(json.as_bytes(), &pods()))
    };
    assert!(read(spec().schema("pods v1")).is_ok());
    let by_type = std::any::type_name::<DynamicObject>();
    for (spec, wanted) in [(spec().schema("pods v2"), "pods v2"), (spec(), by_type)] {
        let expected = format!("the saved state has schema pods v1, not {wanted}; start without it");
        assert_eq!(factory().informer(spec.preloaded(saved.clone())).unwrap_err().to_string(), expected);
    }
    assert!(read(spec().schema("pods v2")).is_err() && read(spec()).is_err());
    let of_a_type = spec().read_saved(
        [r#"{"informerState":1,"of":"pods","schema":"mine::Pod","resourceVersion":"9","objects":0}"#],
        |json| DynamicObject::decode(json.as_bytes(), &pods()),
    );
    assert!(of_a_type.unwrap_err().to_string().contains("has schema mine::Pod, not informer_core::"));
}

#[test]
fn finished_deletion_is_not_saved_for_an_ended_consumer_once_a_new_object_has_the_name() {
    let factory = factory();
    let informer = factory.informer(spec().schema("pods")).unwrap();
    let (_permanent, mut handler) = informer.handler(HandlerOptions::default(), |_: &_| ());
    let (temporary, _deliveries) = informer.channel(HandlerOptions::default());
    let mut driver = TestDriver::take(&factory);
    driver.list(&["a", "b"]);
    temporary.remove();
    driver.watch("DELETED", "a", 6, "");
    driver.watch("DELETED", "b", 7, "");
    driver.event("ADDED", &incarnation("a", "new", "8"));
    while handler.step() == Step::Delivered {}

    assert_eq!(format!("{:?}", informer.saved().unwrap().objects()), "[web/b@5, web/a@8]");
}

#[test]
fn delayed_key_keeps_its_deletion_only_while_it_has_no_object() {
    let factory = factory();
    let informer = factory.informer(spec().schema("pods")).unwrap();
    let queue = WorkQueue::new();
    let (_registration, mut handler) = enqueuing_handler(&informer, &queue);
    let mut driver = TestDriver::take(&factory);
    driver.list(&["a", "b"]);
    driver.watch("DELETED", "a", 6, "");
    driver.watch("DELETED", "b", 7, "");
    driver.event("ADDED", &incarnation("a", "new", "8"));
    while handler.step() == Step::Delivered {}
    while let Some(key) = queue.try_get() {
        queue.add_after(Key::clone(&key), Duration::from_secs(3600));
        key.done();
    }

    assert_eq!(format!("{:?}", informer.saved().unwrap().objects()), "[web/b@5, web/a@8]");
}

#[test]
fn late_consumer_receives_the_deletions_since_the_sync_unless_their_name_is_in_use_again() {
    let factory = factory();
    let objects = [object("a", "5", ""), object("b", "5", "")];
    let informer = factory.informer(spec().preloaded(saved(&objects, "5"))).unwrap();
    let (_early, mut handler) = informer.handler(HandlerOptions::default(), |_: &_| ());
    let mut driver = TestDriver::take(&factory);
    driver.list(&["a", "b"]);
    driver.watch("DELETED", "a", 6, "");
    driver.watch("DELETED", "b", 7, "");
    driver.event("ADDED", &incarnation("a", "new", "8"));
    while handler.step() == Step::Delivered {}

    let (_late, mut deliveries) = informer.channel(HandlerOptions::default());
    driver.process(IoEvent::Tick);
    let expected = ["added web/b@5", "deleted web/b@5 (final state unknown)", "added web/a@8", "synced"];
    assert_eq!(drain_events(&mut deliveries), expected);
}

#[test]
fn late_controller_reconciles_a_saved_object_that_has_stopped_matching_its_predicate() {
    let factory = factory();
    let informer = factory.informer(spec().preloaded(saved(&[object("a", "3", "x")], "3"))).unwrap();
    let mut driver = TestDriver::take(&factory);
    driver.process(IoEvent::Start);
    driver.respond_to_list("5", &[object("a", "4", "y"), object("b", "5", "y")]);

    let builder = ControllerBuilder::new(informer.clone()).when(labels_match("l=x".parse().unwrap()));
    let (controller, mut sources) = builder.build(&factory);
    driver.process(IoEvent::Tick);
    while sources[0].step() == Step::Delivered {}
    let Work::Run(run) = controller.next() else { panic!("nothing is reconciled") };
    assert_eq!(*run.key(), key("a"));
    assert!(matches!(controller.next(), Work::Wait(..)));
}

#[test]
fn request_with_a_schema_does_not_share_an_informer_that_keeps_no_deletions() {
    let factory = factory();
    factory.informer(spec()).unwrap();
    let result = factory.informer(spec().schema(std::any::type_name::<DynamicObject>()));
    assert!(matches!(result, Err(Error::Conflict(..))));
}
