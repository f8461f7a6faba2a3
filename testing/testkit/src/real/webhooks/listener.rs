//! [`Listener`]: serves all webhooks of a cluster over TLS on 127.0.0.1, with kube-apiserver's own certificate.
//!
//! It runs until the cluster ends, so a request that is in flight while its webhook is removed is allowed and does not fail.

use super::{PROBE, Registration, review};
use crate::error::BoxError;
use crate::real::http::respond;
use crate::real::lock;
use base64::prelude::{BASE64_STANDARD, Engine};
use informer_sim::__private::RequestReader;
use rustls::crypto::CryptoProvider;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::{ServerConfig, ServerConnection, StreamOwned};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::io::Write;
use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream};
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::{fs, thread};

/// A review has two objects of at most 3 MiB each, which JSON may expand.
const MAX_REVIEW: usize = 64 << 20;

pub(in crate::real) struct Listener {
    address: SocketAddr,
    /// The certificate chain, as base64 of PEM.
    authority: String,
    shared: Arc<Shared>,
}

#[derive(Default)]
struct Shared {
    registrations: Mutex<BTreeMap<String, Arc<Registration>>>,
    stopped: AtomicBool,
}

impl Listener {
    pub(super) fn start(folder: &Path, provider: Arc<CryptoProvider>) -> Result<Listener, BoxError> {
        let pem = fs::read(folder.join("apiserver.crt"))?;
        let chain = CertificateDer::pem_slice_iter(&pem).collect::<Result<_, _>>()?;
        let key = PrivateKeyDer::from_pem_slice(&fs::read(folder.join("apiserver.key"))?)?;
        let builder = ServerConfig::builder_with_provider(provider).with_safe_default_protocol_versions()?;
        let tls = Arc::new(builder.with_no_client_auth().with_single_cert(chain, key)?);

        let socket = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
        let shared = Arc::<Shared>::default();
        let authority = BASE64_STANDARD.encode(pem);
        let listener = Listener { address: socket.local_addr()?, authority, shared: Arc::clone(&shared) };
        thread::Builder::new().name("testkit-webhooks".into()).spawn(move || {
            for client in socket.incoming().take_while(|_| !shared.stopped.load(Ordering::SeqCst)).flatten() {
                let tls = Arc::clone(&tls);
                let shared = Arc::clone(&shared);
                // kube-apiserver reports a failed connection to its own client.
                thread::spawn(move || _ = serve(client, tls, &shared));
            }
        })?;
        Ok(listener)
    }

    pub(super) fn client_config(&self, path: &str) -> Value {
        json!({"url": format!("https://{}/{path}", self.address), "caBundle": self.authority})
    }

    pub(super) fn add(&self, registration: &Arc<Registration>) {
        lock(&self.shared.registrations).insert(registration.name.clone(), Arc::clone(registration));
    }

    pub(super) fn remove(&self, registration: &Registration) {
        lock(&self.shared.registrations).remove(&registration.name);
    }

    pub(super) fn registrations(&self) -> Vec<Arc<Registration>> {
        lock(&self.shared.registrations).values().cloned().collect()
    }
}

impl Drop for Listener {
    fn drop(&mut self) {
        self.shared.stopped.store(true, Ordering::SeqCst);
        // Wakes the thread that accepts.
        _ = TcpStream::connect(self.address);
    }
}

fn serve(client: TcpStream, tls: Arc<ServerConfig>, shared: &Shared) -> Result<(), BoxError> {
    client.set_nodelay(true)?;
    let mut stream = StreamOwned::new(ServerConnection::new(tls)?, client);
    // The server does not pipeline, so a reader for each request loses nothing.
    loop {
        let Ok(Some(received)) = RequestReader::new(&mut stream, MAX_REVIEW).next_request(|| {}) else { return Ok(()) };
        let request = received.request;
        let mut review: Value = serde_json::from_slice(&request.body)?;
        let name = request.path.trim_start_matches('/');
        let registration = lock(&shared.registrations).get(name).cloned();
        let mut response = match registration {
            Some(registration) => registration.review(&review["request"]),
            None if name == PROBE => review::denied(403, "Forbidden", PROBE),
            None => review::allowed(),
        };
        response["uid"] = review["request"]["uid"].take();
        let body = json!({"apiVersion": "admission.k8s.io/v1", "kind": "AdmissionReview", "response": response});
        let headers = vec![("content-type".into(), "application/json".into())];
        respond(&mut stream, &request, 200, &headers, body.to_string().as_bytes())?;
        stream.flush()?;
    }
}
