//! HTTP/2 while packets vanish. Each test has its own network namespace.

use crate::front::{Setup, front};
use crate::harness::block_on;
use crate::shared::host::as_root::{DETECTION, drop_packets, in_own_network, shell};
use crate::shared::support::*;
use informer_tokio::connection::{HttpVersion, Pings};
use informer_tokio::{Client, Config, Factory, Key};
use std::time::Duration;

#[test]
#[ignore = "needs root and nft"]
fn slower_pings_keep_a_watch_through_a_long_outage() {
    in_own_network(|| {
        let served = serve();
        let (address, traffic) = block_on(front(&served, Setup::default()));
        let pings = Pings { after: Duration::from_secs(90), within: Duration::from_secs(120) };
        let config = Config::from_url(&format!("http://{address}")).unwrap();
        let client = Client::connect(config.with_http_version(HttpVersion::Http2).with_pings(pings)).unwrap();
        let factory = Factory::new(client);
        let maps = factory.informer::<ConfigMap>();
        factory.start();
        block_on(factory.synced(LONG)).unwrap();
        let connections = traffic.accepted();

        // Lets the last delayed ACK through. Otherwise the server's retransmission backoff would prolong the outage.
        std::thread::sleep(Duration::from_secs(1));
        drop_packets(&format!("tcp sport {}", address.port()));
        drop_packets(&format!("tcp dport {}", address.port()));
        std::thread::sleep(DETECTION);
        shell("nft flush chain inet test input");

        put(&served, "web/a", "1");
        eventually("the cache has the object", || maps.lister().get(&Key::new("web", "a")).is_some());
        assert_eq!(traffic.accepted(), connections);
    });
}
