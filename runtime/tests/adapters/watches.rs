//! Watches that hang, are interrupted, end or respond late. Each test checks the request that the informer sends next.

use super::*;
use informer_runtime::client::config::{TokenCell, TokenSource};
use std::io::{Read, Write};
use std::net::TcpStream;

const LIST: &str = r#"{"kind":"ConfigMapList","apiVersion":"v1","metadata":{"resourceVersion":"100"},"items":[]}"#;

const WATCH: &str = "HTTP/1.1 200 OK\r\ncontent-type: application/json\r\ntransfer-encoding: chunked\r\n\r\n";

/// A chunk with the event that adds `ns/m` at version 101.
fn event() -> String {
    let object = r#"{"kind":"ConfigMap","apiVersion":"v1","metadata":{"name":"m","namespace":"ns","uid":"u","resourceVersion":"101"}}"#;
    let line = format!("{{\"type\":\"ADDED\",\"object\":{object}}}\n");
    format!("{:x}\r\n{line}\r\n", line.len())
}

fn write(stream: &mut TcpStream, text: &str) {
    stream.write_all(text.as_bytes()).unwrap();
}

/// Serves empty lists, and calls `watch` with the number and the connection of each watch.
fn watch_server(watch: impl Fn(usize, &mut TcpStream) + Send + Sync + 'static) -> Script {
    let watch = Arc::new(watch);
    let watches = AtomicUsize::new(0);
    Script::start(move |request| {
        if !request.contains("watch=true") {
            return Reply::Respond(200, LIST.into());
        }
        let number = watches.fetch_add(1, Ordering::SeqCst) + 1;
        let watch = Arc::clone(&watch);
        Reply::talk(move |stream| watch(number, stream))
    })
}

fn watches(script: &Script) -> Vec<String> {
    script.requests().into_iter().filter(|request| request.contains("watch=true")).collect()
}

/// The version that the n-th watch starts from.
fn version(script: &Script, number: usize) -> String {
    let watches = watches(script);
    let (_, rest) = watches[number - 1].split_once("resourceVersion=").expect("a watch has a version");
    rest.split(['&', ' ']).next().unwrap().to_string()
}

/// `first` sends one event and ends the first watch. The second watch must resume after that event, without a relist.
#[track_caller]
fn assert_resumes_after(first: impl Fn(&mut TcpStream) + Send + Sync + 'static) {
    let script = watch_server(move |number, stream| {
        if number == 1 {
            return first(stream);
        }
        write(stream, WATCH);
        until_closed(stream);
    });
    let factory = factory_of(&script.url());
    let maps = factory.informer_with(paged::<ConfigMap>());
    factory.start();
    block_on(factory.synced(LONG)).unwrap();
    eventually("the event and a second watch", || maps.lister().len() == 1 && watches(&script).len() == 2);
    assert_eq!((version(&script, 1), version(&script, 2)), ("100".into(), "101".into()));
    assert_eq!(script.requests().len(), 3, "one list: {:?}", script.requests());
    block_on(factory.stop(STOP)).unwrap();
}

#[test]
fn watch_resumes_after_a_truncated_chunk_header() {
    on_single_thread(|| {
        assert_resumes_after(|stream| write(stream, &(WATCH.to_string() + &event() + "5")));
    });
}

#[test]
fn watch_resumes_after_a_clean_end() {
    on_single_thread(|| {
        assert_resumes_after(|stream| {
            write(stream, &(WATCH.to_string() + &event() + "0\r\n\r\n"));
            until_closed(stream);
        });
    });
}

#[test]
fn watch_resumes_after_connection_close() {
    on_single_thread(|| {
        assert_resumes_after(|stream| {
            let head = WATCH.replace("transfer-encoding", "connection: close\r\ntransfer-encoding");
            write(stream, &(head + &event() + "0\r\n\r\n"));
        });
    });
}

#[test]
fn watch_head_may_be_delayed_until_the_first_event() {
    on_single_thread(|| {
        assert_resumes_after(|stream| {
            thread::sleep(Duration::from_millis(200));
            write(stream, &(WATCH.to_string() + &event() + "0\r\n\r\n"));
        });
    });
}

fn short_timeouts() -> InformerSpec<ConfigMap> {
    let mut tuning = tuning();
    tuning.connect = Duration::from_millis(50);
    tuning.list_head = Duration::from_millis(50);
    tuning.watch_head = Duration::from_millis(50);
    paged().tuning(tuning)
}

#[test]
fn watch_head_timeout_reopens_the_watch_without_a_relist() {
    on_single_thread(|| {
        let script = watch_server(|_, stream| until_closed(stream));
        let factory = factory_of(&script.url());
        let mut tuning = tuning();
        tuning.watch_head = Duration::from_millis(50);
        factory.informer_with(paged::<ConfigMap>().tuning(tuning));
        factory.start();
        block_on(factory.synced(LONG)).unwrap();
        eventually("the watch is reopened", || watches(&script).len() >= 3);
        for number in 1..=3 {
            assert_eq!(version(&script, number), "100");
        }
        let lists = script.requests().iter().filter(|request| !request.contains("watch=true")).count();
        assert_eq!(lists, 1);
        block_on(factory.synced(LONG)).expect("the informer stays synced");
        block_on(factory.stop(STOP)).unwrap();
    });
}

/// Over TCP the response head never arrives; over TLS the handshake never completes.
#[test]
fn silent_server_is_retried_and_the_sync_error_names_the_phase() {
    on_single_thread(|| {
        for scheme in ["http", "https"] {
            let connections = Arc::new(AtomicUsize::new(0));
            let count = Arc::clone(&connections);
            let server = Acceptor::start(move |mut stream| {
                count.fetch_add(1, Ordering::SeqCst);
                thread::spawn(move || drop(stream.read_to_end(&mut Vec::new())));
            });
            let url = format!("{scheme}://{}", server.address());
            let config = Config::from_url(&url).unwrap().insecure(scheme == "https");
            let factory = Factory::new(Client::connect(config).unwrap());
            factory.informer_with(short_timeouts());
            factory.start();
            eventually("a second connection", || connections.load(Ordering::SeqCst) >= 2);
            let error = block_on(factory.synced(Duration::from_millis(1))).unwrap_err().to_string();
            assert!(error.contains("configmaps") && error.contains("list"), "{error}");
            block_on(factory.stop(STOP)).unwrap();
        }
    });
}

#[test]
fn client_timeout_does_not_apply_to_watches() {
    on_single_thread(|| {
        let script = watch_server(|_, stream| {
            write(stream, WATCH);
            thread::sleep(Duration::from_millis(300));
            write(stream, &event());
            until_closed(stream);
        });
        let factory = Factory::new(client_of(&script.url()).timeout(Duration::from_millis(50)));
        let maps = factory.informer_with(paged::<ConfigMap>());
        factory.start();
        block_on(factory.synced(LONG)).unwrap();
        eventually("the event is cached", || maps.lister().get(&Key::new("ns", "m")).is_some());
        assert_eq!(watches(&script).len(), 1);
        block_on(factory.stop(STOP)).unwrap();
    });
}

#[test]
fn new_token_keeps_the_open_watch_and_is_sent_with_the_next() {
    on_single_thread(|| {
        let (rotate, rotated) = mpsc::channel();
        let rotated = Mutex::new(rotated);
        let script = watch_server(move |number, stream| {
            write(stream, WATCH);
            if number == 1 {
                rotated.lock().unwrap().recv().unwrap();
                write(stream, &(event() + "0\r\n\r\n"));
            }
            until_closed(stream);
        });
        let cell = TokenCell::new("old");
        let config = Config::from_url(&script.url()).unwrap().with_token_source(TokenSource::Shared(cell.clone()));
        let factory = Factory::new(Client::connect(config).unwrap());
        let maps = factory.informer_with(paged::<ConfigMap>());
        factory.start();
        eventually("the watch is open", || watches(&script).len() == 1);
        cell.set("new");
        rotate.send(()).unwrap();
        eventually("the open watch delivers the event", || maps.lister().len() == 1);
        eventually("a second watch", || watches(&script).len() == 2);
        let heads = watches(&script);
        assert!(heads[0].contains("authorization: Bearer old") && heads[1].contains("authorization: Bearer new"));
        assert_eq!(version(&script, 2), "101");
        block_on(factory.stop(STOP)).unwrap();
    });
}

#[test]
fn large_streaming_list_is_complete_and_its_watch_goes_on() {
    on_runtime(|| {
        let served = serve();
        let text = "x".repeat(5000);
        for number in 0..600 {
            put(&served, &format!("web/m{number}"), &text);
        }
        let factory = factory(&served);
        let maps = factory.informer::<ConfigMap>();
        factory.start();
        block_on(factory.synced(LONG)).unwrap();
        assert_eq!(maps.lister().list().iter().filter(|map| map.text() == text).count(), 600);
        put(&served, "web/later", "1");
        eventually("the event", || maps.lister().len() == 601);
        assert_eq!(factory.health().informers[0].lists, 1);
    });
}
