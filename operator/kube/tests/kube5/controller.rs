//! kube-runtime's semantics, in paused time.

use informer_kube::KubeControllerExt;
use informer_tokio::objects::{Foreign, Version};
use informer_tokio::sources::{FedSpec, Feeder};
use informer_tokio::{Controller, Factory, Informer, Key, Obj, Object, Outcome};
use k8s_openapi::api::core::v1::{ConfigMap, Secret};
use kube::runtime::controller::Action;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::time::{Instant, sleep};

const DAY: Duration = Duration::from_secs(86_400);

fn cache<T: Object>() -> (Factory, Informer<T>, Feeder<T>) {
    let factory = Factory::offline();
    let (informer, feeder) = factory.fed(FedSpec::of(ConfigMap::resource())).unwrap();
    factory.start();
    let json = br#"{"metadata": {"namespace": "web", "name": "a", "uid": "u", "resourceVersion": "1"}}"#;
    feeder.list([Obj::of(T::decode(json, &ConfigMap::resource()).unwrap()).unwrap()], Version::new("1")).unwrap();
    (factory, informer, feeder)
}

/// The whole seconds between the reconciles of a day. `reconcile` receives the number of earlier ones.
async fn intervals(reconcile: fn(usize) -> Result<Action, &'static str>, on_error: Action) -> (Vec<u64>, u64) {
    let ((_factory, informer, _feeder), times) = (cache::<ConfigMap>(), Arc::new(Mutex::new(Vec::new())));
    let running = Controller::new(informer).start_kube(
        move |_, times: Arc<Mutex<Vec<Instant>>>| async move {
            times.lock().unwrap().push(Instant::now());
            let earlier = times.lock().unwrap().len() - 1;
            reconcile(earlier)
        },
        move |map, error, _| {
            assert_eq!((map.metadata.name.as_deref(), *error), (Some("a"), "broken"));
            on_error.clone()
        },
        Arc::clone(&times),
    );
    sleep(DAY).await;
    let intervals = times.lock().unwrap().windows(2).map(|pair| (pair[1] - pair[0]).as_secs()).collect();
    (intervals, running.counts().failures + running.counts().given_up)
}

#[tokio::test(start_paused = true)]
async fn requeue_waits_its_delay_and_await_change_ends_it() {
    let reconcile = |earlier| match earlier {
        0 => Ok(Action::requeue(Duration::from_secs(300))),
        1 => Ok(Action::requeue(Duration::ZERO)),
        _ => Ok(Action::await_change()),
    };
    assert_eq!(intervals(reconcile, Action::await_change()).await, (vec![300, 0], 0));
}

#[tokio::test(start_paused = true)]
async fn error_policy_sets_the_delay_without_a_backoff() {
    let reconcile = |earlier| if earlier < 30 { Err("broken") } else { Ok(Action::await_change()) };
    assert_eq!(intervals(reconcile, Action::requeue(Duration::from_secs(5))).await, (vec![5; 30], 30));
    assert_eq!(intervals(reconcile, Action::await_change()).await, (vec![], 1));
}

#[tokio::test(start_paused = true)]
async fn panic_is_retried_with_backoff() {
    let reconcile = |earlier| if earlier < 11 { panic!("expected") } else { Ok(Action::await_change()) };
    assert_eq!(intervals(reconcile, Action::await_change()).await.0, [0, 0, 0, 0, 0, 0, 0, 0, 1, 2, 5]);
}

#[tokio::test(start_paused = true)]
async fn deleted_object_is_not_reconciled_and_a_foreign_one_is_not_copied() {
    let ((_factory, informer, feeder), seen) = (cache::<Foreign<ConfigMap>>(), Arc::new(Mutex::new(Vec::new())));
    let running = Controller::new(informer.clone()).start_kube(
        |map: Arc<ConfigMap>, seen: Arc<Mutex<Vec<_>>>| async move {
            seen.lock().unwrap().push(map);
            Ok::<_, String>(Action::requeue(2 * DAY))
        },
        |_, _, _| unreachable!(),
        Arc::clone(&seen),
    );
    sleep(DAY).await;
    let cached = informer.lister().get(&Key::new("web", "a")).unwrap();
    feeder.list([], Version::new("2")).unwrap();
    sleep(10 * DAY).await;
    assert!(matches!(&seen.lock().unwrap()[..], [only] if Arc::ptr_eq(only, &cached.to_arc())));
    assert!(running.counts().done > 0, "the deletion was dispatched");
}

#[tokio::test(start_paused = true)]
async fn another_action_type_fails_the_reconcile() {
    let (_factory, informer, _feeder) = cache::<ConfigMap>();
    let reconcile = |_, _| async { Ok::<_, String>(Outcome::requeue_after(DAY)) };
    let running = Controller::new(informer).start_kube(reconcile, |_, _, _| Outcome::done(), Arc::new(()));
    sleep(Duration::from_secs(1)).await;
    let counts = running.counts();
    assert!(counts.failures > 1 && counts.failures == counts.reconciles, "{counts:?}");
}

#[tokio::test(start_paused = true)]
async fn owns_follows_an_owner_that_is_not_the_controller() {
    let (factory, parents, _feeder) = cache::<ConfigMap>();
    let (children, feeder) = factory.fed(FedSpec::<Secret>::new()).unwrap();
    let reconcile = |_, _| async { Ok::<_, String>(Action::await_change()) };
    let running =
        Controller::new(parents).owns(&children).start_kube(reconcile, |_, _, _| unreachable!(), Arc::new(()));
    factory.start();
    feeder.list([], Version::new("1")).unwrap();
    sleep(DAY).await;
    let json = br#"{"metadata": {"namespace": "web", "name": "child", "uid": "c", "resourceVersion": "2",
        "ownerReferences": [{"apiVersion": "v1", "kind": "ConfigMap", "name": "a", "uid": "u"}]}}"#;
    feeder.list([Obj::of(Secret::decode(json, &Secret::resource()).unwrap()).unwrap()], Version::new("2")).unwrap();
    sleep(DAY).await;
    assert_eq!(running.counts().reconciles, 2);
}
