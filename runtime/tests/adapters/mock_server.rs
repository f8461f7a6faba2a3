//! An HTTP/1.1 server on loopback that records its requests. Its threads end with the test process.
#![allow(dead_code)] // Several test binaries include this file, and each uses a part.

use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair};
use rustls::server::WebPkiClientVerifier;
use rustls::{RootCertStore, ServerConfig, ServerConnection, StreamOwned};
use serde_json::Value;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpListener};
use std::sync::{Arc, Mutex};

pub(crate) struct MockServer {
    pub(crate) address: SocketAddr,
    pub(crate) url: String,
    pub(crate) ca: String,
    /// Has a certificate for 127.0.0.1 and `api.test`.
    pub(crate) tls: Arc<ServerConfig>,
    issuer: Issuer<'static, KeyPair>,
    requests: Arc<Mutex<Vec<Request>>>,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Request {
    pub(crate) head: String,
    pub(crate) body: String,
    /// The client certificate of its connection, as DER.
    pub(crate) certificate: Option<Vec<u8>>,
}

impl MockServer {
    /// The field `location` of a response body is also sent as a header.
    pub(crate) fn start(https: bool, respond: impl Fn(&Request) -> (u16, Value) + Send + Sync + 'static) -> Self {
        let respond = Arc::new(respond);
        let mut params = CertificateParams::default();
        let key = KeyPair::generate().unwrap();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.distinguished_name.push(DnType::CommonName, "mock CA");
        let ca = params.self_signed(&key).unwrap();
        let issuer = Issuer::new(params, key);
        let provider = Arc::new(rustls_ring_provider());
        let mut roots = RootCertStore::empty();
        roots.add(ca.der().clone()).unwrap();
        let clients =
            WebPkiClientVerifier::builder_with_provider(roots.into(), provider.clone()).allow_unauthenticated();
        let (certificate, key) = issue(&issuer);
        let builder = ServerConfig::builder_with_provider(provider).with_safe_default_protocol_versions().unwrap();
        let builder = builder.with_client_cert_verifier(clients.build().unwrap());
        let tls = Arc::new(
            builder.with_single_cert(vec![certificate.into()], key.serialize_der().try_into().unwrap()).unwrap(),
        );

        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        let url = format!("{}://{address}", if https { "https" } else { "http" });
        let server = MockServer { address, url, ca: ca.pem(), tls: tls.clone(), issuer, requests: Arc::default() };
        let requests = server.requests.clone();
        std::thread::spawn(move || {
            for mut socket in listener.incoming().flatten() {
                let mut tls = ServerConnection::new(tls.clone()).unwrap();
                let requests = requests.clone();
                let respond = respond.clone();
                let respond = move |request: Request| {
                    requests.lock().unwrap().push(request.clone());
                    respond(&request)
                };
                std::thread::spawn(move || {
                    if !https {
                        return serve(socket, respond);
                    }
                    tls.complete_io(&mut socket)?;
                    let certificate = tls.peer_certificates().map(|chain| chain[0].to_vec());
                    serve(StreamOwned::new(tls, socket), |request| {
                        respond(Request { certificate: certificate.clone(), ..request })
                    })
                });
            }
        });
        server
    }

    pub(crate) fn client_certificate(&self) -> (rcgen::Certificate, KeyPair) {
        issue(&self.issuer)
    }

    pub(crate) fn requests(&self) -> Vec<Request> {
        self.requests.lock().unwrap().clone()
    }
}

impl Request {
    pub(crate) fn header(&self, name: &str) -> Vec<&str> {
        self.head.lines().filter_map(|line| line.strip_prefix(name)?.strip_prefix(": ")).collect()
    }
}

fn issue(issuer: &Issuer<'_, KeyPair>) -> (rcgen::Certificate, KeyPair) {
    let key = KeyPair::generate().unwrap();
    (CertificateParams::new(["127.0.0.1".into(), "api.test".into()]).unwrap().signed_by(&key, issuer).unwrap(), key)
}

fn serve(stream: impl Read + Write, respond: impl Fn(Request) -> (u16, Value)) -> io::Result<()> {
    let mut stream = BufReader::new(stream);
    loop {
        let mut request = Request::default();
        while !request.head.ends_with("\r\n\r\n") {
            if stream.read_line(&mut request.head)? == 0 {
                return Ok(());
            }
        }
        let len = request.header("content-length").first().map_or(0, |len| len.parse().unwrap());
        stream.by_ref().take(len).read_to_string(&mut request.body)?;
        let (status, body) = respond(request);
        let location = body["location"].as_str().map(|url| format!("location: {url}\r\n")).unwrap_or_default();
        let body = body.to_string();
        stream.get_mut().write_all(
            format!("HTTP/1.1 {status} X\r\n{location}content-length: {}\r\n\r\n{body}", body.len()).as_bytes(),
        )?;
        stream.get_mut().flush()?;
    }
}

/// The provider that rustls has for ring. It shares no code of ours with the built-in provider.
#[expect(deprecated, reason = "the tests need no post-quantum key exchange")]
pub(crate) fn rustls_ring_provider() -> rustls::crypto::CryptoProvider {
    rustls::crypto::ring::default_provider()
}
