//! A controller on `informer-core` alone, without an adapter. One loop performs the informer's IO over a plain `TcpStream`,
//! and reconciles the keys in the controller's queue.
//!
//! ```text
//! cargo run --example bare_core
//! ```

use informer_core::controller::{Controller, ControllerConfig, Keys, Mapper, Verdict, itself};
use informer_core::decode::{Codec, NoGuard};
use informer_core::informer::{HandlerId, Informer, InformerConfig, Input, Output};
use informer_core::listener::{Delivery, Overflow, Ring};
use informer_core::reflector::{End, ListStrategy};
use informer_core::store::Store;
use informer_core::time::Time;
use informer_core::wire::{Head, Request, RequestId};
use informer_core::{DynamicObject, Key, Resource};
use informer_sim::serve::Served;
use informer_sim::{Config, Server};
use std::collections::BTreeMap;
use std::io::{self, Read, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::time::{Duration, Instant};

const CONFIG_MAPS: Resource = Resource::namespaced("", "v1", "configmaps", "ConfigMap");

fn main() -> io::Result<()> {
    let mut server = Server::new(Config::default());
    server.register_common();
    for name in ["a", "b"] {
        server.put(&CONFIG_MAPS, &object(name, 1)).map_err(io::Error::other)?;
    }
    let served = Served::start(server, SocketAddr::from((Ipv4Addr::LOCALHOST, 0)))?;
    let (deliveries, reconciled) = run(&served)?;
    let expected = ["added web/a", "added web/b", "synced", "updated web/a", "deleted web/b"];
    assert!(
        deliveries.iter().zip(expected).all(|(delivery, expected)| delivery.starts_with(expected)),
        "{deliveries:?}"
    );
    let expected =
        [("web/a", Some("2")), ("web/b", None)].map(|(key, value)| (key.to_string(), value.map(String::from)));
    assert_eq!(reconciled, BTreeMap::from(expected));
    println!("checked: {} deliveries in the right order, from a list and a watch over plain sockets", deliveries.len());
    println!("checked: each key was reconciled with its latest state");
    Ok(())
}

/// The handler's deliveries, and the value that the last reconcile of each key saw.
type Observed = (Vec<String>, BTreeMap<String, Option<String>>);

/// Drives an informer and a controller until an update and a deletion have been delivered and reconciled.
fn run(served: &Served) -> io::Result<Observed> {
    let mut config = InformerConfig::new(CONFIG_MAPS);
    config.reflector.strategy = ListStrategy::Paged;
    let codec = Codec::<DynamicObject>::new(CONFIG_MAPS);
    let mut informer = Informer::new(config, 7);
    let mut store = Store::new(7);
    let mut ring = Ring::new(Overflow::default());
    let start = Instant::now();
    let mut deliveries = Vec::new();
    let mut open = None::<(RequestId, TcpStream)>;
    let mut controller = Controller::new(ControllerConfig::new(7));
    let mut reconciled = BTreeMap::new();
    let now = || Time::from_nanos(start.elapsed().as_nanos() as u64);
    informer.handle(now(), Input::AddHandler { id: HandlerId(0), resync: None });
    informer.handle(now(), Input::Start);
    while deliveries.len() < 5 {
        let wait = loop {
            match informer.poll_output() {
                Output::Send(request) => {
                    let (stream, head) = send(served.addr(), &request)?;
                    informer.handle(now(), Input::Head { id: request.id, head: &head });
                    open = Some((request.id, stream));
                }
                Output::Cancel(_) => open = None,
                Output::Decode(mut job) => {
                    job.probe(&store);
                    let decoded = job.decode(&codec, &store.indexers(), &NoGuard);
                    informer.handle(now(), Input::Decoded(decoded));
                }
                Output::Commit(commit) => {
                    let mut committed = store.commit(commit);
                    for notification in committed.notifications.drain(..) {
                        ring.push(notification);
                    }
                    informer.handle(now(), Input::Committed(committed.into_receipt()));
                }
                Output::Attach(_) => ring.replay(store.snapshot()),
                Output::Wait(deadline) => break deadline,
                // This loop needs none of these: it decodes each chunk at once, and its one handler stays and has no resync.
                Output::Pause(_) | Output::Resume(_) | Output::Begin(_) | Output::Complete(_) | Output::Detach(_) => {}
                Output::Resync(_) | Output::Unwanted(_) | Output::Notice(_) => {}
            }
        };
        while let Some(delivery) = ring.pop() {
            match delivery {
                Delivery::Notification(notification) => {
                    let mut keys = Keys::default();
                    itself().map(&notification, &mut keys);
                    for key in keys {
                        _ = controller.enqueue(now(), key);
                    }
                    deliveries.push(notification.to_string());
                }
                Delivery::Synced => {
                    deliveries.push("synced".into());
                    controller.open();
                    served.with(|server, _| server.put(&CONFIG_MAPS, &object("a", 2)).map_err(io::Error::other))?;
                    served.with(|server, _| server.delete(&CONFIG_MAPS, &"web/b".parse().expect("a key")));
                }
                _ => {} // `Delivery` is non-exhaustive
            }
            println!("{}", deliveries[deliveries.len() - 1]);
        }
        while let Some(run) = controller.next(now()) {
            reconciled.insert(run.key().to_string(), reconcile(&store, run.key()));
            println!("{}", controller.finished(now(), run, Verdict::Done));
        }
        let timeout = wait.map_or(Duration::from_secs(1), |deadline| deadline.at.since(now()));
        let Some((id, stream)) = &mut open else {
            std::thread::sleep(timeout);
            informer.handle(now(), Input::Tick);
            continue;
        };
        let id = *id;
        let mut bytes = [0; 4096];
        stream.set_read_timeout(Some(timeout.clamp(Duration::from_millis(1), Duration::from_secs(1))))?;
        match stream.read(&mut bytes) {
            Ok(0) => informer.handle(now(), Input::End { id, end: &End::Closed }),
            Ok(read) => informer.handle(now(), Input::Body { id, bytes: &bytes[..read] }),
            Err(error) if matches!(error.kind(), io::ErrorKind::WouldBlock | io::ErrorKind::TimedOut) => {
                informer.handle(now(), Input::Tick);
            }
            Err(error) => informer.handle(now(), Input::End { id, end: &End::Broken(error.to_string()) }),
        }
    }
    Ok((deliveries, reconciled))
}

/// Reads the key's current value from the cache. A reconcile uses that, and not the event that enqueued the key.
fn reconcile(store: &Store<DynamicObject>, key: &Key) -> Option<String> {
    let object: serde_json::Value = store.get(key.as_str())?.parse().ok()?;
    object["data"]["value"].as_str().map(String::from)
}

/// Sends a request and reads the response head. It uses HTTP/1.0, so the body is not chunked and ends with the connection.
fn send(addr: SocketAddr, request: &Request) -> io::Result<(TcpStream, Head)> {
    let mut stream = TcpStream::connect_timeout(&addr, request.connect_within)?;
    write!(stream, "GET {} HTTP/1.0\r\nhost: {addr}\r\naccept: {}\r\n\r\n", request.target(), request.accept)?;
    let mut text = Vec::new();
    let mut byte = [0];
    while !text.ends_with(b"\r\n\r\n") {
        stream.read_exact(&mut byte)?;
        text.push(byte[0]);
    }
    let text = String::from_utf8_lossy(&text).into_owned();
    let status = text.split(' ').nth(1).and_then(|code| code.parse().ok()).ok_or(io::ErrorKind::InvalidData)?;
    let mut head = Head::new(status);
    for (name, value) in text.lines().filter_map(|line| line.split_once(": ")) {
        head.set(name, value);
    }
    Ok((stream, head))
}

fn object(name: &str, value: u32) -> String {
    format!(
        r#"{{"apiVersion":"v1","kind":"ConfigMap","metadata":{{"name":"{name}","namespace":"web"}},"data":{{"value":"{value}"}}}}"#
    )
}
