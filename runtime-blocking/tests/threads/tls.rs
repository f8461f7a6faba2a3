//! The blocking adapter's TLS stream.

use crate::support::tls::*;
use crate::support::*;
use informer_blocking::{Client, Config, Key};
use informer_runtime::client::transport::http1::SMALL_BUFFER;
use rustls::{ServerConnection, StreamOwned};
use std::io::{Read, Write};
use std::net::SocketAddr;
use std::sync::Arc;
use std::thread;

#[test]
fn early_response_is_read_while_the_request_is_still_being_sent() {
    // Larger than the buffers of both sockets.
    const LARGE: usize = 24 * 1024 * 1024;
    let ca = authority("right");
    let (listener, addr) = listen();
    let tls = ServerConnection::new(ca.server(ALPN, None)).unwrap();
    let server = thread::spawn(move || {
        let mut stream = StreamOwned::new(tls, listener.accept().unwrap().0);
        stream.read_exact(&mut [0; 100]).unwrap();
        // The server reads no more of the request until the client has read this whole response.
        let body = "y".repeat(LARGE);
        write!(stream, "HTTP/1.1 413 Large\r\ncontent-length: {LARGE}\r\n\r\n{body}").unwrap();
        stream.flush().unwrap();
        // The client may abandon the connection, so an error is fine.
        let _ = stream.read_to_end(&mut Vec::new());
    });
    let config = Config::from_url(&format!("https://{addr}")).unwrap().with_ca(ca.pem);
    let client = Client::connect(config).unwrap().timeout(LONG);
    let refused = client.api::<ConfigMap>().create("ns", &ConfigMap::new("m", &"x".repeat(LARGE))).unwrap_err();
    assert!(refused.to_string().contains("413"), "{refused}");
    server.join().unwrap();
}

#[test]
fn plain_http_server_at_an_https_url_is_named_in_the_error() {
    let served = serve();
    let config = Config::from_url(&format!("https://{}", served.addr())).unwrap().insecure(true);
    let error = Client::connect(config).unwrap().api::<ConfigMap>().get(&Key::new("ns", "m")).unwrap_err().to_string();
    assert!(error.contains("does not speak TLS"), "{error}");
}

/// Responds to each request with `respond(connection number)`, in one TLS record.
fn tls_server(authority: &Authority, respond: impl Fn(usize) -> Vec<u8> + Send + Sync + 'static) -> SocketAddr {
    let config = authority.server(ALPN, None);
    let respond = Arc::new(respond);
    let (listener, addr) = listen();
    thread::spawn(move || {
        for (number, stream) in listener.incoming().enumerate() {
            let tls = ServerConnection::new(Arc::clone(&config)).unwrap();
            let respond = Arc::clone(&respond);
            thread::spawn(move || {
                let mut stream = StreamOwned::new(tls, stream.unwrap());
                let mut request = Vec::new();
                let mut part = [0; 1024];
                while let Ok(read @ 1..) = stream.read(&mut part) {
                    request.extend_from_slice(&part[..read]);
                    if request.ends_with(b"\r\n\r\n") {
                        request.clear();
                        stream.write_all(&respond(number)).unwrap();
                    }
                }
            });
        }
    });
    addr
}

fn response_with(version: &str, bytes: usize) -> Vec<u8> {
    let map = serde_json::json!({
        "apiVersion": "v1", "kind": "ConfigMap",
        "metadata": {"name": "m", "namespace": "ns", "uid": "u", "resourceVersion": "1"},
        "data": {"v": version},
    })
    .to_string();
    let head = |length: usize| {
        format!("HTTP/1.1 200 OK\r\ncontent-type: application/json\r\ncontent-length: {length}\r\n\r\n")
    };
    let length = map.len().max(bytes.saturating_sub(head(100).len()));
    format!("{}{map:length$}", head(length)).into_bytes()
}

/// Bytes that are buffered in the TLS layer do not show when the socket is checked for unread data.
#[test]
fn unsolicited_response_is_not_used_for_the_next_request() {
    let ca = authority("right");
    let addr = tls_server(&ca, |connection| match connection {
        0 => {
            // The client's first read consumes exactly this response, and leaves the next one buffered.
            let mut both = response_with("0", SMALL_BUFFER);
            assert_eq!(both.len(), SMALL_BUFFER);
            both.extend(response_with("unsolicited", 0));
            both
        }
        later => response_with(&later.to_string(), 0),
    });
    let client = Client::connect(Config::from_url(&format!("https://{addr}")).unwrap().with_ca(ca.pem)).unwrap();
    let read = || client.api::<ConfigMap>().get(&Key::new("ns", "m")).unwrap().text().to_string();
    assert_eq!([(); 3].map(|()| read()), ["0", "1", "1"], "connection 0 is discarded, and connection 1 is reused");
}
