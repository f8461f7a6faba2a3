//! Requests that wait for an HTTP/2 connection which is slow to open, or never opens.

use crate::front::{Setup, front};
use crate::http2::h2;
use crate::support::*;
use bytes::Bytes;
use informer_runtime::operators::leader::LEASES;
use informer_tokio::Api;
use informer_tokio::prelude::*;
use std::net::{SocketAddr, TcpStream};
use std::sync::{Arc, Mutex};
use std::time::Instant;
use test_support::asynchronous::Replica;
use tokio::task::JoinHandle;
use tokio::time::timeout;

/// A client whose stalled dial outlasts the test.
fn patient_client(address: SocketAddr) -> Client {
    h2(address).timeout(10 * LONG)
}

fn spawn_write(client: &Client, name: &str) -> JoinHandle<ConfigMap> {
    let maps = client.api::<ConfigMap>();
    let map = ConfigMap::new(name, "1");
    tokio::spawn(async move { maps.create("web", &map).await.unwrap() })
}

/// A load balancer that accepts its first connection in silence, and forwards the later ones.
struct Balancer {
    acceptor: Acceptor,
    silent: Arc<Mutex<Option<TcpStream>>>,
}

impl Balancer {
    fn to(server: SocketAddr) -> Self {
        let silent = Arc::new(Mutex::new(None));
        let first = Arc::clone(&silent);
        let acceptor = Acceptor::start(move |client| match &mut *first.lock().unwrap() {
            first @ None => *first = Some(client),
            Some(_) => _ = TcpStream::connect(server).map(|server| test_support::splice(&client, &server)),
        });
        Balancer { acceptor, silent }
    }

    /// Returns a client, and its write that has got the silent connection.
    async fn stalled_client(&self) -> (Client, JoinHandle<ConfigMap>) {
        let client = patient_client(self.acceptor.address());
        let stalled = spawn_write(&client, "stalled");
        eventually("the first dial stalls", || self.silent.lock().unwrap().is_some()).await;
        (client, stalled)
    }
}

#[tokio::test]
async fn stalled_dial_blocks_no_other_call_and_its_own_call_uses_the_next_connection() {
    let served = serve();
    let (address, traffic) = front(&served, Setup::default()).await;
    let balancer = Balancer::to(address);
    let (client, stalled) = balancer.stalled_client().await;

    timeout(LONG, spawn_write(&client, "other")).await.expect("the other call gets through").unwrap();
    timeout(LONG, stalled).await.expect("the first call gets through").unwrap();
    assert_eq!(traffic.connections_of("POST"), [0, 0]);
}

#[tokio::test]
async fn stalled_dial_does_not_keep_a_leader_from_taking_and_renewing_its_lease() {
    let served = serve();
    let (address, _) = front(&served, Setup::default()).await;
    let balancer = Balancer::to(address);
    let (client, _stalled) = balancer.stalled_client().await;

    let election = LeaderElection::new("lock").timing(3 * LONG, 2 * LONG, Duration::from_millis(50));
    let manager = Manager::new(client, ManagerOptions::new().leader_election(election).handle_signals(false)).unwrap();
    let replica = Replica::spawn(manager.handle(), manager.run());
    eventually("the replica leads", || replica.handle.is_leader()).await;
    let lease = || served.with(|server, _| server.list(&LEASES)).remove(0);
    let taken = lease();
    eventually("the Lease is renewed", || !Arc::ptr_eq(&lease(), &taken)).await;
    replica.stop().await;
}

#[tokio::test]
async fn thousand_calls_on_a_slow_link_start_one_dial_a_second() {
    const CALLS: usize = 1_000;
    const STREAMS_PER_CONNECTION: usize = 100;

    // No handshake completes until the test allows it.
    let (allow, allowed) = tokio::sync::watch::channel(false);
    let dials = Log::default();
    let accepted = dials.clone();
    let address = scripted(move |_, Peer(socket)| {
        accepted.add("");
        let mut allowed = allowed.clone();
        async move {
            allowed.wait_for(|is_allowed| *is_allowed).await.unwrap();
            let Ok(mut connection) = h2::server::handshake(socket).await else { return };
            while let Some(Ok((_, mut respond))) = connection.accept().await {
                let mut body = respond.send_response(http::Response::new(()), false).unwrap();
                body.send_data(Bytes::from_static(br#"{"metadata":{"name":"a"}}"#), true).unwrap();
            }
        }
    })
    .await;

    let started = Instant::now();
    let seconds = || started.elapsed().as_secs() as usize;
    let client = patient_client(address);
    let get = |maps: Api<ConfigMap>| async move { maps.get(&Key::new("web", "a")).await };
    let calls: Vec<_> = (0..CALLS).map(|_| tokio::spawn(get(client.api()))).collect();
    dials.until(3).await;
    assert!(dials.len() <= 1 + seconds(), "{} dials in {} s", dials.len(), seconds());

    allow.send(true).unwrap();
    for call in calls {
        call.await.unwrap().unwrap();
    }
    assert!(dials.len() <= CALLS / STREAMS_PER_CONNECTION + seconds(), "{} dials in {} s", dials.len(), seconds());
}
