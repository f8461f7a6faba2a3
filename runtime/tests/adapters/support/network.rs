//! Ports that refuse or ignore connections.

/// The URL of a loopback port with no listener.
pub(crate) fn closed_port() -> String {
    format!("http://{}", test_support::free_address())
}

/// Returns an address whose listen backlog is full, so that connection attempts hang, and the sockets that keep it so.
#[cfg(target_os = "linux")]
pub(crate) fn full_backlog() -> (std::net::SocketAddr, impl Sized) {
    let (listener, addr) = test_support::listen();
    let mut backlog = Vec::new();
    loop {
        match std::net::TcpStream::connect_timeout(&addr, std::time::Duration::from_millis(500)) {
            Ok(one) => backlog.push(one),
            Err(error) => {
                assert_eq!(error.kind(), std::io::ErrorKind::TimedOut, "{error}");
                return (addr, (listener, backlog));
            }
        }
    }
}

/// True while a connection attempt to this port is pending.
#[cfg(target_os = "linux")]
pub(crate) fn is_connecting_to(port: u16) -> bool {
    const SYN_SENT: &str = "02";
    let table = std::fs::read_to_string("/proc/net/tcp").unwrap();
    let to = format!(":{port:04X}");
    table
        .lines()
        .map(|line| line.split_whitespace().skip(2))
        .any(|mut fields| fields.next().is_some_and(|remote| remote.ends_with(&to)) && fields.next() == Some(SYN_SENT))
}
