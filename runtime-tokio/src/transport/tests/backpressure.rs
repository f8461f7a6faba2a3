//! Pausing and cancelling a request, as the server sees it.

use crate::{Client, Config, Factory};
use informer_core::time::Time;
use informer_core::wire::{Request, RequestId, Verb};
use informer_runtime::base::sync::{Arc, Mutex};
use informer_runtime::informers::informer::driver::{Drive, IoAction, IoEvent};
use std::collections::VecDeque;
use std::time::Duration;
use test_support::asynchronous::{eventually, listen};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

/// A fake informer that emits the test's actions and counts the body bytes.
#[derive(Default)]
struct FakeInformer {
    actions: VecDeque<IoAction>,
    bytes: usize,
    stopped: bool,
}

struct FakeDriver(Arc<Mutex<FakeInformer>>);

impl Drive for FakeDriver {
    fn handle(&mut self, _now: Time, event: IoEvent<'_>) {
        let mut informer = self.0.lock();
        match event {
            IoEvent::Body(_, bytes) => informer.bytes += bytes.len(),
            IoEvent::Stop => informer.stopped = true,
            IoEvent::Start | IoEvent::Tick | IoEvent::Connected(_) | IoEvent::Head(..) | IoEvent::End(..) => {}
        }
    }

    fn poll(&mut self, _now: Time) -> IoAction {
        self.0.lock().actions.pop_front().unwrap_or(IoAction::Wait(None))
    }

    fn is_stopped(&self) -> bool {
        self.0.lock().stopped
    }
}

#[tokio::test]
async fn paused_body_blocks_the_server_and_cancel_closes_the_connection() {
    let (listener, address) = listen().await;
    let url = format!("http://{address}");
    let factory = Factory::new(Client::connect(Config::from_url(&url).unwrap()).unwrap());
    let id = RequestId(1);
    let request = Request {
        id,
        verb: Verb::Watch,
        path: "/x".into(),
        query: Vec::new(),
        accept: "application/json",
        accept_encoding: "identity",
        fresh_connection: false,
        refresh_credentials: false,
        connect_within: Duration::from_secs(10),
    };
    let informer = Arc::new(Mutex::new(FakeInformer::default()));
    // The request is paused before its task is first polled.
    informer.lock().actions.extend([IoAction::Send(request), IoAction::Pause(id)]);
    factory.start();
    let inner = &factory.inner;
    inner.spawn_driver(Box::new(FakeDriver(Arc::clone(&informer))));

    let (mut socket, _) = listener.accept().await.unwrap();
    socket.write_all(b"HTTP/1.1 200 OK\r\n\r\n").await.unwrap();
    // Write more than all buffers hold, so that this ends only if the client reads.
    let writer = tokio::spawn(async move {
        let part = vec![b'x'; 64 * 1024];
        for _ in 0..1024 {
            socket.write_all(&part).await.unwrap();
        }
        socket
    });
    tokio::time::sleep(Duration::from_millis(100)).await;
    assert!(!writer.is_finished());
    assert_eq!(informer.lock().bytes, 0);

    informer.lock().actions.push_back(IoAction::Resume(id));
    inner.core.hold(false); // wakes the driver
    eventually("all of the body", || informer.lock().bytes == 64 * 1024 * 1024).await;

    let mut socket = writer.await.unwrap();
    informer.lock().actions.push_back(IoAction::Cancel(id));
    inner.core.hold(false);
    let mut rest = Vec::new();
    socket.read_to_end(&mut rest).await.unwrap();
    assert!(rest.starts_with(b"GET /x HTTP/1.1\r\n"));
    factory.stop(Duration::from_secs(2)).await.unwrap();
}
