//! The options of a TCP socket, which decide how soon a dead peer is noticed.

use crate::client::config::Pings;
use socket2::{SockRef, TcpKeepalive};
use std::time::Duration;

/// The idle time before the first TCP keepalive probe, as in client-go.
const KEEPALIVE_IDLE: Duration = Duration::from_secs(30);

/// How long [`configure_tcp`] lets a peer be silent. HTTP/2's default pings take as long.
const DEAD_PEER_TIMEOUT: Duration = Duration::from_secs(45);

/// Sets the options of a TCP socket. A socket that rejects one still works, so errors are ignored.
pub fn configure_tcp<'a>(socket: impl Into<SockRef<'a>>) {
    let socket = socket.into();
    // Requests are written whole, so waiting for more data only delays them.
    let _ = socket.set_tcp_nodelay(true);
    // Keeps NAT gateways and load balancers from dropping a quiet watch, and detects a dead peer. The probes are close
    // together, so that a connection survives an outage that ends within `DEAD_PEER_TIMEOUT` of the last packet. The
    // peer's kernel responds to them, so a slow server and a paused watch are not affected.
    let keepalive = TcpKeepalive::new().with_time(KEEPALIVE_IDLE);
    #[cfg(any(target_os = "linux", target_os = "macos", target_os = "freebsd", windows))]
    let keepalive = keepalive.with_interval(Duration::from_secs(1)).with_retries(15);
    let _ = socket.set_tcp_keepalive(&keepalive);
    // No probe is sent while a request is unacknowledged, and Linux would retransmit that for 15 minutes.
    #[cfg(target_os = "linux")]
    let _ = socket.set_tcp_user_timeout(Some(DEAD_PEER_TIMEOUT));
}

/// Like [`configure_tcp`], for an adapter that sends HTTP/2 pings.
///
/// A program that sets slower `pings` wants its connections to survive a longer outage, so TCP must not close them
/// after 45 s. Its sockets send a probe every 30 s, and keep the system's limits.
pub fn configure_tcp_with_pings<'a>(socket: impl Into<SockRef<'a>>, pings: Pings) {
    if pings.after.saturating_add(pings.within) <= DEAD_PEER_TIMEOUT {
        return configure_tcp(socket);
    }
    let socket = socket.into();
    let _ = socket.set_tcp_nodelay(true);
    let keepalive = TcpKeepalive::new().with_time(KEEPALIVE_IDLE);
    #[cfg(any(target_os = "linux", target_os = "macos", target_os = "freebsd", windows))]
    let keepalive = keepalive.with_interval(KEEPALIVE_IDLE);
    let _ = socket.set_tcp_keepalive(&keepalive);
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::client::transport::connect::dial_blocking;
    use std::net::TcpListener;
    use std::time::Instant;

    #[test]
    fn dialed_socket_has_keepalive_and_nodelay() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let tcp = dial_blocking("test", listener.local_addr(), Instant::now() + Duration::from_secs(60)).unwrap();
        assert!(SockRef::from(&tcp).keepalive().unwrap() && tcp.nodelay().unwrap());
        #[cfg(target_os = "linux")]
        {
            let socket = SockRef::from(&tcp);
            let probing = socket.tcp_keepalive_interval().unwrap() * socket.tcp_keepalive_retries().unwrap();
            assert_eq!(socket.tcp_keepalive_time().unwrap() + probing, Duration::from_secs(45));
            assert_eq!(socket.tcp_user_timeout().unwrap(), Some(Duration::from_secs(45)));
        }
    }

    #[test]
    #[cfg(target_os = "linux")]
    fn only_slower_pings_lift_the_limit_of_45s() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let seconds = Duration::from_secs;
        for (pings, interval, user_timeout) in [
            (Pings::default(), seconds(1), Some(seconds(45))),
            (Pings { after: seconds(5), within: seconds(40) }, seconds(1), Some(seconds(45))),
            (Pings { after: seconds(5), within: seconds(41) }, seconds(30), None),
            (Pings { after: Duration::MAX, ..Pings::default() }, seconds(30), None),
        ] {
            let tcp = std::net::TcpStream::connect(listener.local_addr().unwrap()).unwrap();
            configure_tcp_with_pings(&tcp, pings);
            let socket = SockRef::from(&tcp);
            assert!(socket.keepalive().unwrap() && tcp.nodelay().unwrap());
            assert_eq!(socket.tcp_keepalive_interval().unwrap(), interval, "{pings:?}");
            assert_eq!(socket.tcp_user_timeout().unwrap(), user_timeout, "{pings:?}");
        }
    }
}
