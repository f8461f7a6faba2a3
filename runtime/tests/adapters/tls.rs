//! TLS verification, CA rotation and client certificates.

use super::support::tls::*;
use super::*;
use rustls::{ServerConnection, StreamOwned};
use std::io::{Read, Write};

#[test]
fn informers_reads_and_writes_work_over_tls() {
    on_single_thread(|| {
        let served = serve_with(SimConfig::default(), "127.0.0.1:0", &["configmaps=300:600"]);
        let ca = authority("right");
        let addr = tls_proxy(&ca, served.addr());
        let config = Config::from_url(&format!("https://{addr}")).unwrap().with_ca(ca.pem);
        let factory = Factory::new(Client::connect(config).unwrap());
        let maps = factory.informer_with(fast_retries());
        factory.start();
        block_on(factory.synced(LONG)).unwrap();
        assert_eq!(maps.lister().len(), 300);
        block_on(factory.client().api::<ConfigMap>().create("ns", &ConfigMap::new("m0", "1"))).unwrap();
        put(&served, "ns/m0", "2");
        let key = Key::new("ns", "m0");
        eventually("the watch delivers the update", || maps.lister().get(&key).is_some_and(|map| map.text() == "2"));
        for _ in 0..3 {
            assert_eq!(block_on(factory.client().api::<ConfigMap>().get(&key)).unwrap().text(), "2");
        }
        block_on(factory.stop(STOP)).unwrap();
        assert_eq!(task_count(&factory), 0);
    });
}

#[test]
fn unknown_ca_is_rejected_with_a_hint() {
    on_single_thread(|| {
        let served = serve();
        let addr = tls_proxy(&authority("theirs"), served.addr());
        let config = Config::from_url(&format!("https://{addr}")).unwrap();
        let client = Client::connect(config.clone().with_ca(authority("ours").pem)).unwrap();
        let error = block_on(client.api::<ConfigMap>().get(&Key::new("ns", "m"))).unwrap_err().to_string();
        assert!(error.contains("issued by an unknown CA; set the cluster's CA as certificate-authority"), "{error}");

        let factory = Factory::new(client);
        let maps = factory.informer_with(fast_retries());
        factory.start();
        eventually("a request fails", || factory.lagging().iter().any(|lagging| lagging.failure.is_some()));
        let failure = maps.last_failure().unwrap().to_string();
        assert!(failure.contains("set the cluster's CA as certificate-authority"), "{failure}");
        let error = block_on(factory.synced(Duration::from_millis(1))).unwrap_err().to_string();
        assert!(error.contains("issued by an unknown CA") && error.contains("CertificateError"), "{error}");
        block_on(factory.stop(STOP)).unwrap();

        // The system roots do not know this CA. A machine without any refuses to create the client.
        let error = Client::connect(config.clone())
            .and_then(|client| block_on(client.api::<ConfigMap>().get(&Key::new("ns", "m"))));
        let error = error.unwrap_err().to_string();
        assert!(error.contains("issued by an unknown CA") || error.contains("no system roots"), "{error}");
        let insecure = Client::connect(config.insecure(true)).unwrap();
        assert!(block_on(insecure.api::<ConfigMap>().get(&Key::new("ns", "m"))).unwrap_err().is_not_found());
    });
}

/// Anything on the network path can close the socket early, so only TLS can mark the end of such a body.
#[test]
fn body_without_a_length_is_complete_only_after_close_notify() {
    on_single_thread(|| {
        let ca = authority("right");
        let config = ca.server(ALPN, None);
        let (listener, addr) = listen();
        thread::spawn(move || {
            for (number, stream) in listener.incoming().enumerate() {
                let mut stream = StreamOwned::new(ServerConnection::new(Arc::clone(&config)).unwrap(), stream.unwrap());
                let mut request = [0; 4096];
                assert!(stream.read(&mut request).unwrap() > 0);
                let body = serde_json::to_string(&ConfigMap::new("m", "whole")).unwrap();
                write!(stream, "HTTP/1.1 200 OK\r\n\r\n{body}").unwrap();
                if number == 0 {
                    stream.conn.send_close_notify();
                }
                stream.flush().unwrap();
                stream.sock.shutdown(std::net::Shutdown::Write).unwrap();
            }
        });
        let client = Client::connect(Config::from_url(&format!("https://{addr}")).unwrap().with_ca(ca.pem)).unwrap();
        let read = || block_on(client.api::<ConfigMap>().get(&Key::new("ns", "m")));
        assert_eq!(read().unwrap().text(), "whole");
        let error = read().unwrap_err().to_string();
        assert!(error.contains("closed the connection"), "{error}");
    });
}

#[test]
fn rotated_ca_is_trusted_without_a_restart() {
    on_single_thread(|| {
        let mut served = serve();
        put(&served, "ns/a", "1");
        let (old, new) = (authority("old"), authority("new"));
        let tls = Arc::new(Mutex::new(old.server(ALPN, None)));
        let addr = changing_tls_proxy(Arc::clone(&tls), served.addr());
        let folder = Folder::new("ca");
        let config = Config::from_url(&format!("https://{addr}")).unwrap();
        let client = Client::connect(config.with_ca_file(folder.write("ca.crt", &old.pem))).unwrap();
        let factory = Factory::new(client.clone());
        let maps = factory.informer_with(paged::<ConfigMap>());
        factory.start();
        block_on(factory.synced(LONG)).unwrap();

        *tls.lock().unwrap() = new.server(ALPN, None);
        served.restart().unwrap(); // every connection breaks
        let failed = |with: &str| maps.last_failure().is_some_and(|failure| failure.to_string().contains(with));
        eventually("the new certificate is refused", || failed("unknown CA"));
        folder.write("ca.crt", &new.pem[..new.pem.len() / 2]);
        eventually("a half-written file is reported", || failed("older files are in use"));
        folder.write("ca.crt", &new.pem);
        put(&served, "ns/b", "1");
        eventually("the informer has recovered", || maps.lister().len() == 2);
        assert_eq!(block_on(client.api::<ConfigMap>().get(&Key::new("ns", "a"))).unwrap().text(), "1");
        block_on(factory.stop(STOP)).unwrap();
    });
}

#[test]
fn renewed_client_certificate_is_presented_without_a_restart() {
    on_single_thread(|| {
        let served = serve();
        put(&served, "ns/a", "1");
        let (ca, users, strangers) = (authority("cluster"), authority("users"), authority("strangers"));
        let addr = changing_tls_proxy(Arc::new(Mutex::new(ca.server(ALPN, Some(&users)))), served.addr());
        let folder = Folder::new("identity");
        let (cert, key) = strangers.issue();
        let config = Config::from_url(&format!("https://{addr}")).unwrap().with_ca(ca.pem);
        let config =
            config.with_client_certificate_files(folder.write("tls.crt", &cert), folder.write("tls.key", &key));
        let factory = Factory::new(Client::connect(config).unwrap());
        let maps = factory.informer_with(paged::<ConfigMap>());
        factory.start();
        eventually("the untrusted certificate is rejected", || maps.last_failure().is_some());
        let (cert, key) = users.issue();
        folder.write("tls.crt", &cert);
        folder.write("tls.key", &key);
        block_on(factory.synced(LONG)).unwrap();
        assert_eq!(maps.lister().len(), 1);
        block_on(factory.stop(STOP)).unwrap();
    });
}

/// The certificate is sent in the handshake, so the retry cannot reuse the connection.
#[test]
fn client_certificate_is_presented_on_a_new_connection_after_a_401() {
    on_single_thread(|| {
        let (ca, users) = (authority("cluster"), authority("users"));
        let requests = AtomicUsize::new(0);
        let script = Script::start(move |_| match requests.fetch_add(1, Ordering::SeqCst) {
            1 | 2 => Reply::Respond(200, r#"{"metadata":{"name":"m","namespace":"ns"}}"#.into()),
            _ => Reply::Respond(401, "{}".into()),
        });
        let addr = changing_tls_proxy(Arc::new(Mutex::new(ca.server(ALPN, Some(&users)))), script.addr());
        let (cert, key) = users.issue();
        let config = Config::from_url(&format!("https://{addr}")).unwrap().with_ca(ca.pem);
        let client = Client::connect(config.with_client_certificate(cert, key.as_str())).unwrap();
        for requests in [2, 3] {
            block_on(client.api::<ConfigMap>().get(&Key::new("ns", "m"))).unwrap();
            assert_eq!((script.requests().len(), script.connections()), (requests, 2));
        }

        // A request is retried only once.
        let error = block_on(client.api::<ConfigMap>().get(&Key::new("ns", "m"))).unwrap_err().to_string();
        assert!(error.contains("401"), "{error}");
        assert_eq!((script.requests().len(), script.connections()), (5, 3));
    });
}
