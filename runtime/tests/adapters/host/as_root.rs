//! Packets that vanish. Each test has its own network namespace, with only a loopback interface.

use super::*;
use std::io::{Read, Write};
use std::time::Instant;

const SERVER: &str = "127.0.0.1:8001";

/// The 45 s in which a dead connection is noticed, and the slack of the kernel's timers.
pub(crate) const DETECTION: Duration = Duration::from_secs(55);

pub(crate) fn in_own_network(test: impl FnOnce()) {
    let measured = in_own_process(&["unshare", "--net", "--mount"], || {
        shell("ip link set lo up");
        shell("nft 'add table inet test; add chain inet test input { type filter hook input priority 0; }'");
        on_runtime(test);
    });
    eprint!("{measured}");
}

pub(crate) fn shell(script: &str) {
    assert!(Command::new("sh").args(["-c", script]).status().unwrap().success(), "{script}");
}

pub(crate) fn drop_packets(condition: &str) {
    shell(&format!("nft add rule inet test input {condition} drop"));
}

fn use_client_ports(range: &str) {
    std::fs::write("/proc/sys/net/ipv4/ip_local_port_range", range).unwrap();
}

#[test]
#[ignore = "needs root and nft"]
fn watch_and_pooled_connection_recover_when_their_packets_vanish() {
    in_own_network(|| {
        use_client_ports("40000 40999");
        let served = serve_with(SimConfig::default(), SERVER, &[]);
        put(&served, "web/a", "1");
        let key = Key::new("web", "a");
        let factory = factory(&served);
        let maps = factory.informer::<ConfigMap>();
        factory.start();
        block_on(factory.synced(LONG)).unwrap();
        let api = client(&served).api::<ConfigMap>();
        block_on(api.get(&key)).unwrap();

        // As after a VPN's reconnect, the old connections are silent and new ones work.
        use_client_ports("41000 41999");
        drop_packets("tcp sport 40000-40999");
        drop_packets("tcp dport 40000-40999");
        let start = Instant::now();
        put(&served, "web/a", "2");

        assert_eq!(block_on(api.get(&key)).unwrap().text(), "2");
        eventually("the cache has the change", || maps.lister().get(&key).unwrap().text() == "2");
        eprintln!("recovered after {:?}", start.elapsed());
        assert!(start.elapsed() < DETECTION);
    });
}

#[test]
#[ignore = "needs root and nft"]
fn paused_watch_and_slow_response_outlast_the_keepalive() {
    use adapter::handlers::{HandlerOptions, Overflow};
    const OBJECTS: usize = 3000;

    in_own_network(|| {
        let config = SimConfig { watch_backlog: OBJECTS, ..SimConfig::default() };
        let served = serve_with(config, SERVER, &[]);
        let relay = Relay::to(served.addr());
        let factory = factory_of(&relay.url());
        let maps = factory.informer::<ConfigMap>();
        let (release, released) = mpsc::channel::<()>();
        let options = HandlerOptions::named("blocked").with_overflow(Overflow::Pause { limit: 1 });
        maps.handle_with(options, move |_| _ = released.recv());
        factory.start();
        block_on(factory.synced(LONG)).unwrap();
        for number in 0..OBJECTS {
            put(&served, &format!("web/m{number}"), &"x".repeat(10_000));
        }

        let slow = Acceptor::threaded(|mut socket| {
            _ = socket.read(&mut [0; 4096])?;
            thread::sleep(DETECTION);
            let body = r#"{"metadata": {"name": "a"}, "data": {"v": "late"}}"#;
            write!(socket, "HTTP/1.1 200 OK\r\ncontent-length: {}\r\n\r\n{body}", body.len())
        });
        let api = client_of(&slow.url()).api::<ConfigMap>();
        assert_eq!(block_on(api.get(&Key::new("web", "a"))).unwrap().text(), "late");

        assert!(maps.lister().len() < OBJECTS, "the watch is paused");
        drop(release);
        eventually("the cache has all objects", || maps.lister().len() == OBJECTS);
        assert_eq!(relay.accepted(), 1);
    });
}

/// Returns a client of a name with an IPv6 and an IPv4 address.
fn dual_stack_client() -> Client {
    let hosts = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&hosts, "::1 api.test\n127.0.0.1 api.test\n").unwrap();
    shell(&format!("mount --bind {} /etc/hosts", hosts.path().display()));
    let mut addresses = std::net::ToSocketAddrs::to_socket_addrs("api.test:8001").unwrap();
    assert!(addresses.next().unwrap().is_ipv6());
    client_of("http://api.test:8001")
}

#[test]
#[ignore = "needs root and nft"]
fn silent_ipv6_address_does_not_hold_up_ipv4() {
    in_own_network(|| {
        let served = serve_with(SimConfig::default(), SERVER, &[]);
        put(&served, "web/a", "1");
        drop_packets("ip6 daddr ::1");
        let api = dual_stack_client().api::<ConfigMap>();
        let start = Instant::now();
        block_on(api.get(&Key::new("web", "a"))).unwrap();
        eprintln!("the call took {:?}", start.elapsed());
        eventually("the other attempt is closed", || {
            std::fs::read_to_string("/proc/net/tcp6").unwrap().lines().count() == 1
        });
        assert!(start.elapsed() < Duration::from_secs(10), "the first address has a timeout of 32 s");
    });
}

#[test]
#[ignore = "needs root and nft"]
fn slow_ipv6_attempt_stays_open_beside_a_silent_ipv4_address() {
    in_own_network(|| {
        let served = serve_with(SimConfig::default(), "[::1]:8001", &[]);
        put(&served, "web/a", "1");
        drop_packets("ip daddr 127.0.0.1");
        // Only the first SYN is lost. The kernel repeats it after a second.
        drop_packets("ip6 daddr ::1 tcp flags == syn limit rate 1/hour burst 1 packets");
        let api = dual_stack_client().api::<ConfigMap>();
        assert_eq!(block_on(api.get(&Key::new("web", "a"))).unwrap().text(), "1");
    });
}
