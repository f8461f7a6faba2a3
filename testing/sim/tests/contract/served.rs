//! The server on a loopback port, tested through plain sockets.

use crate::support::{CM, configmaps, pods};
use informer_core::object::Key;
use informer_sim::{Config, Fill, Served, Server};
use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::time::Duration;

fn served(config: Config) -> Served {
    let mut server = Server::new(config);
    server.register_common();
    Served::start(server, "127.0.0.1:0".parse().unwrap()).unwrap()
}

/// A minimal HTTP client. Reads time out after a minute, so that a test fails instead of hanging.
struct Client(BufReader<TcpStream>);

impl Client {
    fn new(served: &Served) -> Self {
        let stream = TcpStream::connect(served.addr()).unwrap();
        stream.set_read_timeout(Some(Duration::from_secs(60))).unwrap();
        Client(BufReader::new(stream))
    }

    fn send(&mut self, method: &str, target: &str, body: &str) {
        let request = format!("{method} {target} HTTP/1.1\r\nHost: x\r\nContent-Length: {}\r\n\r\n{body}", body.len());
        self.0.get_mut().write_all(request.as_bytes()).unwrap();
    }

    fn line(&mut self) -> String {
        let mut line = String::new();
        self.0.read_line(&mut line).unwrap();
        line.trim_end().to_owned()
    }

    /// Status and headers.
    fn head(&mut self) -> (u16, Vec<String>) {
        let first = self.line();
        let status = first.split(' ').nth(1).unwrap_or_else(|| panic!("no head: {first:?}")).parse().unwrap();
        let headers = std::iter::from_fn(|| Some(self.line()).filter(|line| !line.is_empty())).collect();
        (status, headers)
    }

    /// The next chunk; empty at the end.
    fn chunk(&mut self) -> Vec<u8> {
        let line = self.line();
        let len = usize::from_str_radix(&line, 16).unwrap_or_else(|_| panic!("no chunk: {line:?}"));
        let mut bytes = vec![0; len + 2];
        self.0.read_exact(&mut bytes).unwrap();
        bytes.truncate(len);
        bytes
    }

    fn request(&mut self, method: &str, target: &str, body: &str) -> (u16, String) {
        self.send(method, target, body);
        let (status, headers) = self.head();
        let length = headers.iter().find_map(|header| header.strip_prefix("content-length: "));
        let mut bytes = Vec::new();
        match length {
            Some(length) => {
                bytes.resize(length.parse().unwrap(), 0);
                self.0.read_exact(&mut bytes).unwrap();
            }
            None => {
                assert!(headers.iter().any(|header| header == "transfer-encoding: chunked"));
                loop {
                    let chunk = self.chunk();
                    if chunk.is_empty() {
                        break;
                    }
                    bytes.extend(chunk);
                }
            }
        }
        (status, String::from_utf8(bytes).unwrap())
    }

    /// Reads frames of a watch until there are `count`.
    fn frames(&mut self, count: usize) -> Vec<String> {
        let mut text = String::new();
        while text.matches('\n').count() < count {
            text += std::str::from_utf8(&self.chunk()).unwrap();
        }
        text.lines().map(str::to_owned).collect()
    }

    /// Reads until the server closes.
    fn read_rest(mut self) -> Vec<u8> {
        let mut rest = Vec::new();
        self.0.read_to_end(&mut rest).unwrap();
        rest
    }
}

fn put(served: &Served, name: &str, value: &str) -> u64 {
    let json = format!(r#"{{"metadata":{{"name":"{name}","namespace":"n"}},"data":{{"v":"{value}"}}}}"#);
    served.with(|server, _| server.put(&configmaps(), &json).unwrap())
}

#[test]
fn one_connection_serves_many_requests() {
    let served = served(Config::default());
    let mut client = Client::new(&served);
    assert_eq!(client.request("GET", "/readyz", ""), (200, "ok".into()));
    let (status, created) = client.request("POST", CM, r#"{"metadata":{"name":"a"}}"#);
    assert!(status == 201 && created.contains(r#""name":"a""#));
    assert_eq!(client.request("GET", &format!("{CM}/zz"), "").0, 404);
    let (status, list) = client.request("GET", CM, "");
    assert!(status == 200 && list.contains(r#""resourceVersion":"2""#));
    assert_eq!(client.request("DELETE", &format!("{CM}/a"), "").0, 200);
}

#[test]
fn pipelined_requests_get_responses_in_order() {
    let served = served(Config::default());
    let mut client = Client::new(&served);
    for name in ["a", "b", "c"] {
        client.send("POST", CM, &format!(r#"{{"metadata":{{"name":"{name}"}}}}"#));
    }
    for name in ["a", "b", "c"] {
        let (status, headers) = client.head();
        assert_eq!(status, 201);
        let length = headers.iter().find_map(|header| header.strip_prefix("content-length: ")).unwrap();
        let mut body = vec![0; length.parse().unwrap()];
        client.0.read_exact(&mut body).unwrap();
        assert!(String::from_utf8(body).unwrap().contains(&format!(r#""name":"{name}""#)));
    }
}

#[test]
fn watch_streams_events_and_ends_at_its_timeout() {
    let served = served(Config::default());
    let mut client = Client::new(&served);
    client.send("GET", &format!("{CM}?watch=1&resourceVersion=1&timeoutSeconds=1"), "");
    assert_eq!(client.head().0, 200);
    put(&served, "a", "1");
    assert!(client.frames(1)[0].starts_with(r#"{"type":"ADDED""#));
    assert!(client.chunk().is_empty());
    // The connection can be reused.
    assert_eq!(client.request("GET", CM, "").0, 200);
}

#[test]
fn stalled_client_does_not_block_a_large_list() {
    let mut server = Server::new(Config::default());
    server.register_common();
    "pods=3000:6900".parse::<Fill>().unwrap().apply(&mut server, 7).unwrap();
    let served = Served::start(server, "127.0.0.1:0".parse().unwrap()).unwrap();
    let mut stalled = Client::new(&served);
    stalled.send("GET", "/api/v1/pods", "");
    let mut client = Client::new(&served);
    let (status, list) = client.request("GET", "/api/v1/pods", "");
    assert_eq!((status, list.matches(r#""nodeName":"#).count()), (200, 3_000));
    // The stalled client eventually receives the same list.
    let (status, _) = stalled.head();
    let mut bytes = 0;
    loop {
        let chunk = stalled.chunk();
        if chunk.is_empty() {
            break;
        }
        bytes += chunk.len();
    }
    assert_eq!((status, bytes), (200, list.len()));
}

#[test]
fn stalled_watch_is_closed_and_others_continue() {
    let served = served(Config { watch_backlog: 20, ..Config::default() });
    let target = format!("{CM}?watch=1&resourceVersion=1");
    let mut stalled = Client::new(&served);
    stalled.send("GET", &target, "");
    assert_eq!(stalled.head().0, 200);
    let mut reader = Client::new(&served);
    reader.send("GET", &target, "");
    assert_eq!(reader.head().0, 200);
    let large = "x".repeat(200_000);
    let mut count = 0;
    // Write until the stalled client's socket buffers are full. The other client keeps up.
    while served.with(|server, _| server.open_calls()) == 2 {
        put(&served, "a", &format!("{count}{large}"));
        count += 1;
        assert!(count < 2_000, "the stalled watch was never closed");
        assert!(reader.frames(1)[0].len() > large.len());
    }
    assert!(stalled.drain_frames() < count);
}

impl Client {
    /// Reads the rest of a chunked body and counts its frames.
    fn drain_frames(&mut self) -> usize {
        let mut frames = 0;
        loop {
            let chunk = self.chunk();
            if chunk.is_empty() {
                return frames;
            }
            frames += chunk.iter().filter(|&&byte| byte == b'\n').count();
        }
    }
}

#[test]
fn twenty_watches_see_a_thousand_changes() {
    let served = served(Config::default());
    let mut clients: Vec<Client> = (0..20)
        .map(|_| {
            let mut client = Client::new(&served);
            client.send("GET", &format!("{CM}?watch=1&resourceVersion=1"), "");
            assert_eq!(client.head().0, 200);
            client
        })
        .collect();
    for round in 0..1_000 {
        put(&served, "a", &round.to_string());
    }
    for client in &mut clients {
        let frames = client.frames(1_000);
        assert_eq!(frames.len(), 1_000);
        assert!(frames[999].contains(r#""resourceVersion":"1001""#));
    }
}

#[test]
fn disconnect_frees_the_watch() {
    let served = served(Config::default());
    let mut client = Client::new(&served);
    client.send("GET", &format!("{CM}?watch=1&resourceVersion=1"), "");
    assert_eq!(client.head().0, 200);
    assert_eq!(served.with(|server, _| server.open_calls()), 1);
    drop(client);
    while served.with(|server, _| server.open_calls()) > 0 {
        std::thread::yield_now();
    }
}

#[test]
fn a_restart_ends_watches_cleanly_keeps_objects_and_forgets_history() {
    let mut served = served(Config::default());
    put(&served, "a", "1");
    put(&served, "a", "2");
    let mut client = Client::new(&served);
    client.send("GET", &format!("{CM}?watch=1&resourceVersion=2"), "");
    assert_eq!(client.head().0, 200);
    assert_eq!(client.frames(1).len(), 1);
    let url = served.url();
    served.restart().unwrap();
    assert_eq!(served.url(), url);
    assert!(client.chunk().is_empty());
    assert!(client.read_rest().is_empty());

    let mut client = Client::new(&served);
    assert!(client.request("GET", CM, "").1.contains(r#""v":"2""#));
    let (status, old) = client.request("GET", &format!("{CM}?watch=1&resourceVersion=2"), "");
    assert_eq!(status, 200);
    assert!(old.contains("too old resource version: 2 (3)"), "{old}");
}

#[test]
fn down_refuses_connections_until_up() {
    let mut served = served(Config::default());
    served.down();
    assert!(TcpStream::connect(served.addr()).is_err());
    put(&served, "a", "written while down");
    served.up().unwrap();
    assert!(Client::new(&served).request("GET", CM, "").1.contains("written while down"));
    served.stop();
    served.stop();
    assert!(TcpStream::connect(served.addr()).is_err());
}

#[test]
fn up_fails_while_the_port_stays_in_use_and_waits_for_a_brief_use() {
    let mut served = served(Config::default());
    served.down();
    let holder = informer_sim::__private::bind_again(served.addr()).unwrap();
    assert_eq!(served.up().unwrap_err().kind(), std::io::ErrorKind::AddrInUse);

    let release = std::thread::spawn(move || {
        std::thread::sleep(Duration::from_millis(50));
        drop(holder);
    });
    served.up().unwrap();
    release.join().unwrap();
    assert_eq!(Client::new(&served).request("GET", CM, "").0, 200);
}

#[test]
fn stopping_does_not_wait_for_a_client_that_does_not_read() {
    let mut server = Server::new(Config::default());
    server.register_common();
    "pods=3000:6900".parse::<Fill>().unwrap().apply(&mut server, 7).unwrap();
    let mut served = Served::start(server, "127.0.0.1:0".parse().unwrap()).unwrap();
    let mut stalled = Client::new(&served);
    stalled.send("GET", "/api/v1/pods", "");
    assert_eq!(stalled.head().0, 200);
    served.stop();
    drop(stalled);
}

#[test]
fn churn_runs_in_the_background() {
    let mut server = Server::new(Config::default());
    server.register_common();
    "pods=10:4000".parse::<Fill>().unwrap().apply(&mut server, 7).unwrap();
    let from = server.version();
    let churn = informer_sim::Churn::new(&server, &pods(), 200, 3);
    let served = Served::start(server, "127.0.0.1:0".parse().unwrap()).unwrap();
    let mut client = Client::new(&served);
    client.send("GET", &format!("/api/v1/pods?watch=1&resourceVersion={from}"), "");
    assert_eq!(client.head().0, 200);
    served.churn(churn);
    assert!(client.frames(20).iter().all(|frame| frame.starts_with(r#"{"type":"MODIFIED""#)));
}

#[test]
fn non_http_input_gets_400_and_closes_the_connection() {
    let served = served(Config::default());
    let mut client = Client::new(&served);
    client.0.get_mut().write_all(b"\x16\x03\x01\x02\r\n\r\n").unwrap();
    let response = String::from_utf8(client.read_rest()).unwrap();
    assert!(
        response.starts_with("HTTP/1.1 400 Bad Request\r\n") && response.contains("connection: close"),
        "{response}"
    );
}

#[test]
fn http_1_0_body_ends_with_the_connection() {
    let served = served(Config::default());
    let key: Key = "n/a".parse().unwrap();
    put(&served, "a", &"x".repeat(5_000));
    assert!(served.with(|server, _| server.get(&configmaps(), &key)).is_some());
    let mut client = Client::new(&served);
    client.0.get_mut().write_all(format!("GET {CM} HTTP/1.0\r\n\r\n").as_bytes()).unwrap();
    let response = String::from_utf8(client.read_rest()).unwrap();
    let (head, body) = response.split_once("\r\n\r\n").unwrap();
    assert!(!head.contains("chunked") && body.starts_with('{') && body.ends_with("}\n"));
}

#[test]
fn down_returns_while_a_client_keeps_its_connection_open() {
    let mut served = served(Config::default());
    let mut client = Client::new(&served);
    assert_eq!(client.request("GET", CM, "").0, 200);
    served.down();
    assert_eq!(client.0.read(&mut [0]).unwrap(), 0);
}

#[cfg(unix)]
mod descriptors {
    use super::*;
    use std::fs::File;
    use std::process::Command;
    use std::{env, iter, thread};

    /// Runs the calling test again in a child process with these arguments of `ulimit`, and there calls `test`.
    fn with_limit(limit: &str, test: impl FnOnce()) {
        if env::var_os("HAS_DESCRIPTOR_LIMIT").is_some() {
            return test();
        }
        let mut child = Command::new("sh");
        child.arg("-c").arg(format!(r#"ulimit {limit} && exec "$0" --exact "$1""#));
        child.arg(env::current_exe().unwrap()).arg(thread::current().name().unwrap());
        let output = child.env("HAS_DESCRIPTOR_LIMIT", "").output().unwrap();
        assert!(String::from_utf8_lossy(&output.stdout).contains("test result: ok. 1 passed"), "{output:?}");
    }

    fn open_files(most: usize) -> Vec<File> {
        iter::from_fn(|| File::open("/dev/null").ok()).take(most).collect()
    }

    #[test]
    fn down_returns_without_a_free_descriptor_and_up_recovers() {
        with_limit("-n 64", || {
            let mut served = served(Config::default());
            // Lets the accept thread block. The test also passes if it has not.
            thread::sleep(Duration::from_millis(50));
            let files = open_files(64);
            served.down();
            drop(files);
            served.up().unwrap();
            assert_eq!(Client::new(&served).request("GET", CM, "").0, 200);
        });
    }

    #[test]
    fn start_raises_the_soft_limit_of_macos() {
        with_limit("-S -n 256", || {
            let _served = served(Config::default());
            assert_eq!(open_files(900).len(), 900);
        });
    }

    #[test]
    fn start_keeps_the_soft_limit_of_linux() {
        with_limit("-S -n 1024", || {
            let _served = served(Config::default());
            assert!(open_files(1024).len() < 1024);
        });
    }
}
