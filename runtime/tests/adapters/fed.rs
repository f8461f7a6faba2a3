//! Manually populated informers.

use super::adapter::handlers::HandlerOptions;
use super::adapter::objects::{Uid, Version};
use super::adapter::sources::{Change, FedSpec, Refusal};
use super::*;

pub(crate) fn light(name: &str, version: u32) -> Obj<u32> {
    Obj::new(Key::new("hall", name), Uid::new(name), Version::new(&version.to_string()), version)
}

pub(crate) fn lights() -> FedSpec<u32> {
    FedSpec::of(Resource::namespaced("example.com", "v1", "lights", "Light"))
}

#[test]
fn handlers_sync_and_resync_while_the_feeder_is_idle_and_end_on_stop() {
    on_single_thread(|| {
        let factory = Factory::offline();
        let (informer, feeder) = factory.fed(lights()).unwrap();
        let add_handler = |options: HandlerOptions| {
            let (sender, events) = mpsc::channel();
            let handler = move |notification: &Notification<u32>| sender.send(notification.to_string()).unwrap();
            (informer.handle_with(options, handler), events)
        };
        let next = |events: &mpsc::Receiver<String>| events.recv_timeout(LONG).expect("a notification");
        let (first, first_events) = add_handler(HandlerOptions::default());
        factory.start();
        feeder.list([light("a", 1)], Version::new("1")).unwrap();
        block_on(factory.synced(LONG)).unwrap();
        assert_eq!(next(&first_events), "added hall/a@1");
        feeder.apply(Change::Applied(light("a", 2))).unwrap();
        assert_eq!(next(&first_events), "updated hall/a@2 (was 1)");

        let (late, late_events) = add_handler(HandlerOptions::default().with_resync(Duration::from_secs(1)));
        assert!(handler_syncs(&late), "a handler syncs while the feeder is idle");
        assert_eq!([next(&late_events), next(&late_events)], ["added hall/a@2", "resync hall/a@2"]);
        late.remove();
        wait_finished(&late);

        block_on(factory.stop(LONG)).expect("a live feeder does not block the stop");
        let refused = feeder.apply(Change::Applied(light("a", 3))).unwrap_err();
        assert_eq!(refused.why, Refusal::Stopped);
        assert!(first_events.recv().is_err() && first.is_finished(), "the handler is dropped");
        assert_eq!(informer.lister().len(), 1);
    });
}

#[test]
fn offline_factory_rejects_server_informers_and_requests() {
    on_single_thread(|| {
        let factory = Factory::offline();
        let pods: Resource = "pods".parse().unwrap();
        let error = factory.try_informer(InformerSpec::<DynamicObject>::of(pods.clone())).unwrap_err().to_string();
        assert_eq!(
            error,
            "pods: the factory has no server to read from: make it with a client, or feed the informer (Factory::fed)"
        );
        let api = factory.client().api_of::<DynamicObject>(pods);
        let error = block_on(api.get(&Key::new("web", "a"))).unwrap_err().to_string();
        assert!(
            error.starts_with("GET /api/v1/namespaces/web/pods/a: nothing was sent, as this client has no server"),
            "{error}"
        );
        factory.start();
        block_on(factory.synced(LONG)).unwrap();
        block_on(factory.stop(LONG)).unwrap();
    });
}

#[test]
fn controller_stops_when_the_last_factory_is_dropped() {
    on_single_thread(|| {
        for is_started in [true, false] {
            let factory = Factory::offline();
            let (pods, feeder) = factory.fed(FedSpec::<DynamicObject>::of("pods".parse().unwrap())).unwrap();
            let running = Controller::new(pods).start(|_, _| reconcile!(Ok(Outcome::done())));
            if is_started {
                factory.start();
            }
            let clone = factory.clone();
            drop(factory);
            assert!(!running.is_stopped());
            drop(clone);
            block_on(running.wait(LONG)).unwrap();
            assert!(running.is_stopped());
            drop(feeder);
        }
    });
}
