//! Sockets are reused, closed and never leaked. Unix sockets work too.

use super::*;
use std::io::Write;

#[test]
fn stop_closes_every_socket_while_the_client_lives() {
    on_single_thread(|| {
        let served = serve();
        let relay = Relay::to(served.addr());
        let client = client_of(&relay.url());
        let factory = Factory::new(client.clone());
        factory.informer_with(paged::<ConfigMap>());
        factory.informer_with(paged::<Widget>());
        factory.start();
        block_on(factory.synced(LONG)).unwrap();
        block_on(client.api::<ConfigMap>().create("web", &ConfigMap::new("a", "1"))).unwrap();
        eventually("both watches are open", || served.with(|server, _| server.open_calls()) == 2);
        assert!(relay.open() >= 3, "two watches, and the idle connections of lists and writes");
        block_on(factory.stop(STOP)).unwrap();
        eventually("every connection is closed", || relay.open() == 0);
        block_on(client.api::<ConfigMap>().get(&Key::new("web", "a"))).expect("the client reconnects");
    });
}

#[test]
fn successive_watches_use_one_socket_at_a_time() {
    on_single_thread(|| {
        let served = serve();
        let relay = Relay::to(served.addr());
        let factory = factory_of(&relay.url());
        factory.informer_with(paged::<ConfigMap>());
        factory.start();
        block_on(factory.synced(LONG)).unwrap();
        for _ in 0..100 {
            eventually("a watch is open", || served.with(|server, _| server.open_calls()) == 1);
            eventually("only the watch and the idle list connection are open", || relay.open() <= 2);
            served.with(|server, _| server.drop_watches());
        }
        // A closing socket can overlap with its successor.
        assert!(relay.most() <= 8, "{} sockets at a time", relay.most());
        assert!(relay.accepted() > 100);
        block_on(factory.stop(STOP)).unwrap();
        eventually("every connection is closed", || relay.open() == 0);
    });
}

#[test]
fn error_response_keeps_its_connection_only_if_the_body_ended() {
    on_single_thread(|| {
        let requests = AtomicUsize::new(0);
        let closed = Arc::new(AtomicUsize::new(0));
        let gone = Arc::clone(&closed);
        let script = Script::start(move |_| match requests.fetch_add(1, Ordering::SeqCst) {
            0 => Reply::Respond(503, "x".repeat(10_000)),
            1 => {
                let gone = Arc::clone(&gone);
                // Longer than the client reads of an error body, and never finished.
                Reply::talk(move |stream| {
                    let head = "HTTP/1.1 500 Internal Server Error\r\ncontent-length: 9000000\r\n\r\n";
                    let _ = stream.write_all((head.to_string() + &"x".repeat(100_000)).as_bytes());
                    until_closed(stream);
                    gone.fetch_add(1, Ordering::SeqCst);
                })
            }
            _ => Reply::Silence,
        });
        let factory = factory_of(&script.url());
        factory.informer_with(paged::<ConfigMap>());
        factory.start();
        eventually("the third request arrives", || script.requests().len() == 3);
        assert_eq!(script.connections(), 2);
        eventually("the half-read connection is closed", || closed.load(Ordering::SeqCst) == 1);
        block_on(factory.stop(STOP)).unwrap();
    });
}

#[test]
fn connection_close_is_honoured() {
    on_single_thread(|| {
        let (sender, further_requests) = mpsc::channel();
        let script = Script::start(move |_| {
            let sender = sender.clone();
            Reply::talk(move |stream| {
                let body = r#"{"metadata":{"name":"m","namespace":"ns"}}"#;
                let head = format!("HTTP/1.1 200 OK\r\nconnection: close\r\ncontent-length: {}\r\n\r\n", body.len());
                stream.write_all((head + body).as_bytes()).unwrap();
                _ = sender.send(read_request(stream));
            })
        });
        let api = client_of(&script.url()).api::<ConfigMap>();
        for expected in 1..=3 {
            block_on(api.get(&Key::new("ns", "m"))).unwrap();
            assert_eq!(script.connections(), expected);
            assert_eq!(further_requests.recv_timeout(LONG).unwrap(), None, "the client closes the connection");
        }
    });
}

#[test]
fn dead_idle_connection_is_replaced_for_a_read_but_not_for_a_write() {
    on_single_thread(|| {
        // The server closes each connection at its third request, without warning.
        let requests = AtomicUsize::new(0);
        let script = Script::start(move |_| match requests.fetch_add(1, Ordering::SeqCst) % 3 {
            2 => Reply::Close,
            _ => Reply::Respond(200, r#"{"metadata":{"name":"a","namespace":"web"}}"#.into()),
        });
        let api = client_of(&script.url()).api::<ConfigMap>();
        for connections in [1, 1, 2, 2] {
            block_on(api.get(&Key::new("web", "a"))).unwrap();
            assert_eq!(script.connections(), connections);
        }
        let lost = block_on(api.create("web", &ConfigMap::new("a", "1"))).unwrap_err();
        assert!(matches!(&lost, Error::Transport { .. }) && lost.is_outcome_unknown() && !lost.is_not_sent(), "{lost}");
        assert!(lost.to_string().starts_with("POST /api/v1/namespaces/web/configmaps: "), "{lost}");
        let requests = script.requests();
        let methods: Vec<_> = requests.iter().map(|request| request.split(' ').next().unwrap()).collect();
        assert_eq!(methods, ["GET", "GET", "GET", "GET", "GET", "POST"]);
        assert_eq!(script.connections(), 2);
    });
}

#[cfg(unix)]
#[test]
fn unix_socket_is_reached_with_both_url_schemes() {
    on_single_thread(|| {
        use std::net::TcpStream;
        use std::os::unix::net::UnixListener;

        let served = serve();
        put(&served, "ns/m", "1");
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("api.sock");
        let listener = UnixListener::bind(&path).unwrap();
        let upstream = served.addr();
        // The threads end with the test process.
        thread::spawn(move || {
            for client in listener.incoming() {
                let mut client = client.unwrap();
                let mut server = TcpStream::connect(upstream).unwrap();
                let mut back = client.try_clone().unwrap();
                let mut forth = server.try_clone().unwrap();
                thread::spawn(move || {
                    let _ = std::io::copy(&mut server, &mut back);
                    let _ = back.shutdown(std::net::Shutdown::Both);
                });
                thread::spawn(move || {
                    let _ = std::io::copy(&mut client, &mut forth);
                    let _ = forth.shutdown(std::net::Shutdown::Both);
                });
            }
        });
        let escaped = path.to_str().unwrap().replace('/', "%2F");
        let key = Key::new("ns", "m");
        for url in [format!("unix:{}", path.display()), format!("http+unix://{escaped}/")] {
            let factory = factory_of(&url);
            let maps = factory.informer_with(paged::<ConfigMap>());
            factory.start();
            block_on(factory.synced(LONG)).unwrap();
            assert_eq!(maps.lister().get(&key).unwrap().text(), "1");
            put(&served, "ns/later", "1");
            eventually("the watch delivers the object", || maps.lister().len() == 2);
            delete(&served, "ns/later");
            assert_eq!(block_on(factory.client().api::<ConfigMap>().get(&key)).unwrap().text(), "1");
            block_on(factory.stop(STOP)).unwrap();
            assert_eq!(task_count(&factory), 0);
        }
        std::fs::remove_file(&path).unwrap();
        let error = block_on(client_of(&format!("unix:{}", path.display())).api::<ConfigMap>().get(&key))
            .unwrap_err()
            .to_string();
        assert!(error.contains(&format!("cannot connect to {}: No such file", path.display())), "{error}");
    });
}

#[test]
fn host_name_is_tried_at_all_its_addresses() {
    on_single_thread(|| {
        // `localhost` may resolve to ::1 first; the server listens on 127.0.0.1 only.
        let served = serve();
        put(&served, "web/a", "1");
        let port = served.addr().port();
        let by_name = client_of(&format!("http://localhost:{port}"));
        assert_eq!(block_on(by_name.api::<ConfigMap>().get(&Key::new("web", "a"))).unwrap().text(), "1");
    });
}

#[test]
#[ignore = "needs an IPv6 loopback address"]
fn ipv6_address_is_reached() {
    on_single_thread(|| {
        std::net::TcpListener::bind("[::1]:0").expect("this machine has no IPv6 loopback");
        let served = serve_with(SimConfig::default(), "[::1]:0", &[]);
        put(&served, "ns/m", "1");
        let factory = factory(&served);
        let maps = factory.informer::<ConfigMap>();
        factory.start();
        block_on(factory.synced(LONG)).unwrap();
        assert_eq!(maps.lister().len(), 1);
        assert_eq!(block_on(client(&served).api::<ConfigMap>().get(&Key::new("ns", "m"))).unwrap().text(), "1");
        block_on(factory.stop(STOP)).unwrap();
    });
}
