//! Where a factory's tasks run.

use crate::support::*;
use informer_smol::connection::HttpVersion;
use informer_smol::{Client, Config, Controller, Error, Factory, Outcome};
use std::sync::{Arc, mpsc};
use std::thread;

/// Returns the name of the thread that reconciles after `start`.
fn reconciling_thread(start: impl FnOnce(&Factory)) -> String {
    let served = serve();
    put(&served, "web/a", "1");
    let factory = factory(&served);
    let (sender, names) = mpsc::channel();
    Controller::new(factory.informer::<ConfigMap>()).start(move |_, _| {
        sender.send(thread::current().name().unwrap().to_string()).unwrap();
        async { Ok(Outcome::done()) }
    });
    start(&factory);
    let name = names.recv_timeout(LONG).unwrap();
    smol::block_on(factory.stop(LONG)).unwrap();
    name
}

fn blocking_wait_is_refused() -> bool {
    let factory = Factory::offline();
    let (maps, _) = factory.fed(informer_smol::sources::FedSpec::<ConfigMap>::new()).unwrap();
    matches!(maps.handle(|_| {}).wait_synced(Default::default()), Err(Error::WouldDeadlock { .. }))
}

#[test]
fn start_uses_the_global_executor() {
    assert!(reconciling_thread(Factory::start).starts_with("smol-"));
    assert!(smol::block_on(smol::spawn(async { blocking_wait_is_refused() })));
    assert!(!blocking_wait_is_refused());
}

#[cfg(feature = "async-std")]
#[test]
fn start_inside_async_std_uses_async_std() {
    use async_std::task::block_on;

    assert!(reconciling_thread(|factory| block_on(async { factory.start() })).starts_with("async-std"));
    assert!(block_on(async { blocking_wait_is_refused() }));
}

#[test]
fn start_on_uses_the_given_executor() {
    let executor = Arc::new(smol::Executor::new());
    let (_running, dropped) = smol::channel::bounded::<()>(1);
    let tasks = Arc::clone(&executor);
    thread::Builder::new().name("mine".into()).spawn(move || smol::block_on(tasks.run(dropped.recv()))).unwrap();
    assert_eq!(reconciling_thread(|factory| factory.start_on(&executor)), "mine");
    assert!(smol::block_on(executor.spawn(async { blocking_wait_is_refused() })));
}

#[test]
fn dropping_the_executor_ends_the_factorys_tasks() {
    let served = serve();
    let executor = Arc::new(smol::Executor::new());
    let factory = factory(&served);
    let registration = factory.informer::<ConfigMap>().handle_async(|_| async {});
    factory.start_on(&executor);
    assert_ne!(factory.tasks(), 0);
    drop(executor);
    assert!(factory.tasks() == 0 && registration.is_finished());
}

#[test]
fn http2_is_rejected() {
    let config = Config::from_url(&serve().url()).unwrap().with_http_version(HttpVersion::Http2);
    let error = Client::connect(config).unwrap_err().to_string();
    assert!(error.contains("informer-smol") && error.contains("HTTP/1.1"), "{error}");
}
