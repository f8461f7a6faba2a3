//! Stopping a factory while its threads are blocked.

use crate::shared::stop::assert_stops;
use crate::support::*;
use informer_blocking::core::reflector::Phase;
use informer_blocking::{Error, Factory, FactoryOptions};
use std::io::Write;
use std::sync::{Arc, Mutex, mpsc};
use std::time::Duration;

#[test]
fn stop_interrupts_the_body_of_a_list() {
    let (closed, is_closed) = mpsc::channel();
    let script = Script::start(move |_| {
        let closed = closed.clone();
        Reply::talk(move |stream| {
            let item = r#"{"metadata":{"namespace":"ns","name":"a","uid":"u","resourceVersion":"1"}}"#;
            let start = format!(r#"{{"kind":"ConfigMapList","metadata":{{"resourceVersion":"1"}},"items":[{item},"#);
            write!(stream, "HTTP/1.1 200 OK\r\ncontent-length: 100000\r\n\r\n{start}").unwrap();
            until_closed(stream);
            _ = closed.send(());
        })
    });
    let factory = factory_of(&script.url());
    let (decoded, is_decoded) = mpsc::channel();
    let maps = factory.informer_with(paged::<ConfigMap>().transform(move |map| {
        _ = decoded.send(());
        Ok(map)
    }));
    factory.start();
    is_decoded.recv_timeout(LONG).expect("the first item is decoded");
    assert!(maps.phase() == Phase::Listing && is_closed.try_recv().is_err());
    assert_stops(&factory);
    is_closed.recv_timeout(LONG).expect("the connection is closed");
    assert!(!maps.has_synced() && maps.lister().is_empty());
    assert_eq!(script.requests().len(), 1);
}

#[test]
fn stop_waits_for_a_blocked_request_hook() {
    let served = serve();
    let (enter, is_in) = mpsc::channel();
    let (let_go, held) = mpsc::channel::<()>();
    let enter = Mutex::new(enter);
    let held = Mutex::new(held);
    let mut options = FactoryOptions::default();
    options.gate = Some(Arc::new(move |_| {
        enter.lock().unwrap().send(()).unwrap();
        let _ = held.lock().unwrap().recv();
        Ok(())
    }));
    let factory = Factory::with_options(client(&served), options);
    factory.informer::<ConfigMap>();
    factory.start();
    is_in.recv_timeout(LONG).unwrap();
    eventually("only the hook is left", || {
        matches!(factory.stop(Duration::from_millis(10)), Err(Error::StillRunning(1)))
    });
    drop(let_go);
    factory.stop(LONG).unwrap();
}
