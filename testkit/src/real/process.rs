//! [`Servers`]: starts the programs of a real cluster, and makes sure that they end with this process.
//!
//! Destructors do not run when a process aborts or is killed. So the servers join the process group of a watchdog: a shell
//! that reads a pipe, which the kernel closes when this process ends. Signals to the test's own group do not reach it.

use super::gateway::Gateway;
use super::http::Upstream;
use super::poll;
use crate::error::Error;
use base64::prelude::{BASE64_STANDARD, BASE64_URL_SAFE_NO_PAD, Engine};
use informer_runtime::Config;
use ring::rand::SystemRandom;
use ring::signature::{ECDSA_P256_SHA256_ASN1_SIGNING, EcdsaKeyPair, KeyPair};
use serde_json::json;
use std::fs::{self, DirBuilder, File};
use std::io;
use std::net::{Ipv4Addr, SocketAddr, TcpListener};
#[cfg(unix)]
use std::os::unix::{fs::DirBuilderExt, process::CommandExt};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

const WATCHDOG: &str = r#"read -r line; command -p rm -rf -- "$1"; kill -s KILL 0"#;

/// Another process can take the chosen port before a server binds it.
const MAX_STARTS: usize = 5;

/// etcd has no authentication, so it listens on Unix sockets in the private folder. It wants a port in their names.
const ETCD_FLAGS: &str = "--data-dir=data --unsafe-no-fsync \
    --listen-client-urls=unix://client:0 --advertise-client-urls=unix://client:0 --listen-peer-urls=unix://peer:0 \
    --initial-advertise-peer-urls=unix://peer:0 --initial-cluster=default=unix://peer:0";

/// The server makes its own certificate in `--cert-dir`. With aggregator routing, it calls a webhook or an APIService at the
/// endpoints of its Service, and so fails if there are none. Otherwise it would dial the cluster IP on this machine's network.
const APISERVER_FLAGS: &str = "--etcd-servers=unix://client:0 --cert-dir=. --bind-address=127.0.0.1 \
    --advertise-address=127.0.0.1 --endpoint-reconciler-type=none --token-auth-file=tokens.csv --authorization-mode=RBAC \
    --service-account-issuer=https://kubernetes.default.svc --service-account-key-file=accounts.pub \
    --service-account-signing-key-file=accounts.key --service-cluster-ip-range=10.96.0.0/16 --allow-privileged=true \
    --enable-aggregator-routing=true --profiling=false --enable-admission-plugins=OwnerReferencesPermissionEnforcement";

/// These plugins rely on a controller manager: one rejects Pods until their ServiceAccount exists, and the other adds a
/// finalizer to volumes and claims.
const WITHOUT_CONTROLLER_MANAGER: &str = "--disable-admission-plugins=ServiceAccount,StorageObjectInUseProtection";

/// The DER of a `SubjectPublicKeyInfo` for P-256, up to the point itself.
const P256_PUBLIC_KEY_PREFIX: &[u8] =
    b"\x30\x59\x30\x13\x06\x07\x2a\x86\x48\xce\x3d\x02\x01\x06\x08\x2a\x86\x48\xce\x3d\x03\x01\x07\x03\x42\x00";

pub(super) struct Servers {
    assets: PathBuf,
    folder: PathBuf,
    watchdog: Child,
    running: Vec<(&'static str, Child)>,
}

impl Servers {
    pub(super) fn start() -> Result<(Servers, Gateway), Error> {
        let assets = assets()?;
        let mut starts = 0;
        loop {
            starts += 1;
            let mut servers =
                Servers::new(&assets).map_err(|error| Error::setup("cannot prepare a temporary folder", error))?;
            match servers.launch() {
                Ok(gateway) => return Ok((servers, gateway)),
                Err(_) if starts < MAX_STARTS && servers.has_lost_port("kube-apiserver") => {}
                Err(error) => return Err(error),
            }
        }
    }

    pub(super) fn has_controller_manager(&self) -> bool {
        self.assets.join("kube-controller-manager").is_file()
    }

    pub(super) fn folder(&self) -> &Path {
        &self.folder
    }

    /// The administrator's kubeconfig file.
    pub(super) fn kubeconfig(&self) -> PathBuf {
        self.folder.join("kubeconfig")
    }

    /// Starts a program that serves HTTPS with kube-apiserver's certificate, after ending it if it runs.
    pub(super) fn restart(
        &mut self,
        name: &'static str,
        flags: &str,
        is_ready: impl Fn(&Upstream) -> bool,
    ) -> Result<Upstream, Error> {
        let mut starts = 0;
        loop {
            starts += 1;
            self.stop(name);
            let address = free_address()?;
            self.spawn(name, &format!("{flags} --secure-port={}", address.port()))?;
            match self.wait_for(name, |folder| upstream(folder, address).filter(&is_ready)) {
                Err(_) if starts < MAX_STARTS && self.has_lost_port(name) => {}
                result => return result,
            }
        }
    }

    fn stop(&mut self, name: &str) {
        for (_, mut child) in self.running.extract_if(.., |(running, _)| *running == name) {
            _ = child.kill();
            _ = child.wait();
        }
    }

    fn new(assets: &Path) -> io::Result<Servers> {
        let folder = std::path::absolute(std::env::temp_dir().join(format!("informer-testkit-{}", random()?)))?;
        let (mut shell, mut builder) = (Command::new("/bin/sh"), DirBuilder::new());
        shell.args(["-c", WATCHDOG, "informer-testkit-watchdog"]).arg(&folder);
        #[cfg(unix)]
        shell.process_group(0);
        #[cfg(unix)]
        builder.mode(0o700);
        let watchdog = shell.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null()).spawn();
        let watchdog = watchdog.map_err(|error| io::Error::other(format!("cannot run /bin/sh: {error}")))?;
        let servers = Servers { assets: assets.into(), folder, watchdog, running: Vec::new() };
        builder.create(&servers.folder)?;
        Ok(servers)
    }

    fn launch(&mut self) -> Result<Gateway, Error> {
        let token = self.write_credentials().map_err(|error| Error::setup("cannot write the credentials", error))?;
        self.spawn("etcd", ETCD_FLAGS)?;
        self.wait_for("etcd", |folder| folder.join("client:0").exists().then_some(()))?;
        let address = free_address()?;
        let admission = if self.has_controller_manager() { "" } else { WITHOUT_CONTROLLER_MANAGER };
        self.spawn("kube-apiserver", &format!("{APISERVER_FLAGS} {admission} --secure-port={}", address.port()))?;
        let gateway = self.wait_for("kube-apiserver", |folder| connect(folder, address, &token))?;
        self.write_kubeconfig(address, &token).map_err(|error| Error::setup("cannot write the kubeconfig", error))?;
        Ok(gateway)
    }

    fn write_kubeconfig(&self, address: SocketAddr, token: &str) -> io::Result<()> {
        let authority = BASE64_STANDARD.encode(fs::read(self.folder.join("apiserver.crt"))?);
        let cluster = json!({"server": format!("https://{address}"), "certificate-authority-data": authority});
        let kubeconfig = json!({
            "apiVersion": "v1",
            "kind": "Config",
            "clusters": [{"name": "testkit", "cluster": cluster}],
            "users": [{"name": "admin", "user": {"token": token}}],
            "contexts": [{"name": "testkit", "context": {"cluster": "testkit", "user": "admin", "namespace": "default"}}],
            "current-context": "testkit",
        });
        fs::write(self.kubeconfig(), kubeconfig.to_string())
    }

    /// Returns the administrator's token.
    fn write_credentials(&self) -> io::Result<String> {
        let (algorithm, source) = (&ECDSA_P256_SHA256_ASN1_SIGNING, SystemRandom::new());
        let private = EcdsaKeyPair::generate_pkcs8(algorithm, &source).map_err(|_| no_randomness())?;
        let pair = EcdsaKeyPair::from_pkcs8(algorithm, private.as_ref(), &source).map_err(|_| no_randomness())?;
        let public = [P256_PUBLIC_KEY_PREFIX, pair.public_key().as_ref()].concat();
        for (file, label, der) in [("accounts.key", "PRIVATE", private.as_ref()), ("accounts.pub", "PUBLIC", &public)] {
            let pem =
                format!("-----BEGIN {label} KEY-----\n{}\n-----END {label} KEY-----\n", BASE64_STANDARD.encode(der));
            fs::write(self.folder.join(file), pem)?;
        }
        let token = random()?;
        fs::write(self.folder.join("tokens.csv"), format!("{token},admin,admin,system:masters\n"))?;
        Ok(token)
    }

    fn spawn(&mut self, name: &'static str, flags: &str) -> Result<(), Error> {
        let program = self.assets.join(name);
        let mut command = Command::new(&program);
        command.args(flags.split_whitespace()).current_dir(&self.folder).stdin(Stdio::null());
        #[cfg(unix)]
        command.process_group(self.watchdog.id().cast_signed());
        let log = File::create(self.folder.join(format!("{name}.log")));
        let child = log.and_then(|log| command.stdout(log.try_clone()?).stderr(log).spawn());
        self.running.push((name, child.map_err(|error| Error::setup(program.display(), error))?));
        Ok(())
    }

    fn wait_for<T>(&mut self, name: &'static str, ready: impl Fn(&Path) -> Option<T>) -> Result<T, Error> {
        let mut culprit = name;
        let result = poll(&format!("{name} is ready"), || {
            for (name, child) in &mut self.running {
                if let Ok(Some(status)) = child.try_wait() {
                    culprit = name;
                    return Err(Error::Setup(format!("{name} ended with {status}")));
                }
            }
            Ok(ready(&self.folder))
        });
        result.map_err(|error| Error::Setup(format!("{error}; its log ends with: {}", self.log(culprit))))
    }

    fn has_lost_port(&self, name: &str) -> bool {
        self.log(name).contains("address already in use")
    }

    /// The last lines of a server's log.
    pub(super) fn log(&self, name: &str) -> String {
        let log = fs::read(self.folder.join(format!("{name}.log"))).unwrap_or_default();
        let log = String::from_utf8_lossy(&log[log.len().saturating_sub(2_000)..]);
        log.lines().collect::<Vec<_>>().join(" | ")
    }
}

impl Drop for Servers {
    fn drop(&mut self) {
        for (_, child) in self.running.iter_mut().rev() {
            _ = child.kill();
            _ = child.wait();
        }
        // This closes the pipe first.
        _ = self.watchdog.wait();
    }
}

fn assets() -> Result<PathBuf, Error> {
    if !cfg!(unix) {
        return Err(Error::Setup("that needs a Unix system".into()));
    }
    let fix = "set it to a folder with etcd and kube-apiserver, as `setup-envtest use -p path` prints";
    let folder = std::env::var_os("KUBEBUILDER_ASSETS").and_then(|folder| std::path::absolute(folder).ok());
    let folder = folder.ok_or_else(|| Error::Setup(format!("KUBEBUILDER_ASSETS is not set; {fix}")))?;
    match ["etcd", "kube-apiserver"].into_iter().find(|name| !folder.join(name).is_file()) {
        Some(name) => Err(Error::Setup(format!("KUBEBUILDER_ASSETS ({}) has no {name}; {fix}", folder.display()))),
        None => Ok(folder),
    }
}

fn free_address() -> Result<SocketAddr, Error> {
    let address = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).and_then(|listener| listener.local_addr());
    address.map_err(|error| Error::setup("no port is free", error))
}

/// Trusts only the certificate in our own folder. `None` until kube-apiserver has written it.
fn upstream(folder: &Path, address: SocketAddr) -> Option<Upstream> {
    let config = Config::from_url(&format!("https://{address}")).ok()?;
    let tls = config.with_ca(fs::read(folder.join("apiserver.crt")).ok()?).tls_config().ok()??;
    Some(Upstream::new(address, tls))
}

/// Returns a gateway once the server is ready.
fn connect(folder: &Path, address: SocketAddr, token: &str) -> Option<Gateway> {
    let gateway = Gateway::new(upstream(folder, address)?, token.into());
    // The server reports ready before it has created these.
    let paths = ["/readyz", "/api/v1/namespaces/default", "/api/v1/namespaces/default/services/kubernetes"];
    paths.iter().all(|path| matches!(gateway.get(path), Ok(Some(_)))).then_some(gateway)
}

fn random() -> io::Result<String> {
    let bytes = ring::rand::generate::<[u8; 16]>(&SystemRandom::new()).map_err(|_| no_randomness())?;
    Ok(BASE64_URL_SAFE_NO_PAD.encode(bytes.expose()))
}

fn no_randomness() -> io::Error {
    io::Error::other("the system's random number generator failed")
}
