//! [`Servers`]: starts and restarts etcd and kube-apiserver, and copies etcd's data.
//!
//! This is the project's only launcher of a real server. Our own tests and `checks/peers/apiserver/run` use it through `__private`.

use super::credentials::{self, random};
use super::gateway::Gateway;
use super::http::Upstream;
use super::process::{Processes, Program};
use crate::error::Error;
use informer_runtime::Config;
use std::fs;
use std::hash::{BuildHasher, RandomState};
use std::io;
use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::ops::Range;
use std::path::{Path, PathBuf};

/// Another process can take the chosen port before a server binds it.
const MAX_STARTS: usize = 5;

/// Below the ephemeral range, so that no outgoing connection takes the port of a stopped server.
const PORTS: Range<u16> = 20_000..30_000;

/// How many random ports are tried.
const MAX_PORT_TRIES: usize = 100;

const ETCD_DATA: &str = "etcd";

/// etcd has no authentication, so it listens on Unix sockets in the private folder. It wants a port in their names.
const ETCD_SOCKET: &str = "client:0";

const ETCD_FLAGS: &str = "--unsafe-no-fsync --listen-peer-urls=unix://peer:0 \
    --initial-advertise-peer-urls=unix://peer:0 --initial-cluster=default=unix://peer:0";

/// The server makes its own certificate in `--cert-dir`, unless `apiserver.crt` is there. With aggregator routing, it calls a
/// webhook or an APIService at the endpoints of its Service, and so fails if there are none. Otherwise it would dial the
/// cluster IP on this machine's network.
const APISERVER_FLAGS: &str = "--cert-dir=. --bind-address=127.0.0.1 \
    --advertise-address=127.0.0.1 --endpoint-reconciler-type=none --token-auth-file=tokens.csv --authorization-mode=RBAC \
    --service-account-issuer=https://kubernetes.default.svc --service-account-key-file=accounts.pub \
    --service-account-signing-key-file=accounts.key --service-cluster-ip-range=10.96.0.0/16 --allow-privileged=true \
    --enable-aggregator-routing=true --profiling=false --enable-admission-plugins=OwnerReferencesPermissionEnforcement";

/// The server reports ready before it has created the two objects.
const READINESS_PATHS: [&str; 3] =
    ["/readyz", "/api/v1/namespaces/default", "/api/v1/namespaces/default/services/kubernetes"];

/// How to start [`Servers`]. Only the two programs are required.
#[derive(Clone, Default)]
pub struct Options {
    /// The absolute path of etcd.
    pub etcd: PathBuf,
    /// The absolute path of kube-apiserver.
    pub apiserver: PathBuf,
    /// An existing folder that stays, in place of a temporary one. Data, `accounts.key` and `apiserver.crt` in it are reused.
    pub folder: Option<PathBuf>,
    /// How kube-apiserver reaches etcd.
    pub storage: Storage,
    /// The ports of an earlier start, which are used if they are free.
    pub ports: Option<Ports>,
    /// The administrator's token, in place of a random one.
    pub token: Option<String>,
    /// More flags for each start of kube-apiserver. Paths are relative to the folder.
    pub flags: Vec<String>,
}

/// Where etcd runs.
#[derive(Clone, Copy, Default)]
pub enum Storage {
    /// In this cluster, on a Unix socket in its folder.
    #[default]
    Private,
    /// In this cluster, on a loopback port that every local user can reach.
    Exposed,
    /// In another cluster, at this loopback port.
    Joined(u16),
}

/// The loopback ports of a cluster.
#[derive(Clone, Copy)]
pub struct Ports {
    /// Unused with [`Storage::Private`].
    pub etcd: u16,
    /// kube-apiserver's.
    pub apiserver: u16,
}

/// Settings for one start of kube-apiserver.
#[derive(Clone, Default)]
pub struct Overrides {
    /// These come after all other flags.
    pub flags: Vec<String>,
    /// The name in the server's certificate, if that does not have 127.0.0.1.
    pub tls_name: Option<String>,
}

/// etcd and kube-apiserver. They end when this is dropped, or with this process.
pub struct Servers {
    /// For signals and process ids.
    pub processes: Processes,
    options: Options,
    ports: Ports,
    token: String,
    /// Of the last start.
    tls_name: Option<String>,
}

impl Servers {
    /// Returns when kube-apiserver is ready.
    pub fn start(options: Options) -> Result<Servers, Error> {
        let mut servers = Servers::prepare(options).map_err(|error| Error::setup("cannot prepare a folder", error))?;
        let mut earlier = servers.options.ports;
        retry_if_port_is_taken(|| {
            servers.ports = earlier.take().map_or_else(free_ports, Ok)?;
            if let Storage::Joined(port) = servers.options.storage {
                servers.ports.etcd = port;
            }
            servers.start_etcd()?;
            servers.start_apiserver_once(servers.address(), &Overrides::default())
        })?;
        credentials::write_kubeconfig(servers.folder(), servers.address(), &servers.token)
            .map_err(|error| Error::setup("cannot write the kubeconfig", error))?;
        Ok(servers)
    }

    fn prepare(options: Options) -> io::Result<Servers> {
        let processes = match &options.folder {
            Some(folder) => Processes::in_existing(std::path::absolute(folder)?)?,
            None => {
                let folder = std::env::temp_dir().join(format!("informer-testkit-{}", random()?));
                Processes::in_temporary(std::path::absolute(folder)?)?
            }
        };
        let token = options.token.clone().map_or_else(random, Ok)?;
        credentials::write(&processes.folder, &token)?;
        Ok(Servers { processes, options, ports: Ports { etcd: 0, apiserver: 0 }, token, tls_name: None })
    }

    /// The ports, which restarts keep.
    pub fn ports(&self) -> Ports {
        self.ports
    }

    pub(super) fn folder(&self) -> &Path {
        &self.processes.folder
    }

    pub(super) fn address(&self) -> SocketAddr {
        (Ipv4Addr::LOCALHOST, self.ports.apiserver).into()
    }

    /// A client of the administrator for the kube-apiserver at `address`.
    pub(super) fn gateway(&self, address: SocketAddr) -> Result<Gateway, Error> {
        let upstream = upstream(self.folder(), address);
        let upstream = upstream.ok_or_else(|| Error::Setup("cannot read kube-apiserver's certificate".into()))?;
        Ok(Gateway::new(upstream, self.token.clone()))
    }

    /// True if kube-apiserver responds within a few seconds, and is ready.
    pub fn is_ready(&self) -> bool {
        is_ready(self.folder(), self.address(), &self.token, self.tls_name.as_deref())
    }

    /// Starts kube-apiserver again on its port, after killing it if it runs.
    pub fn start_apiserver(&mut self, overrides: &Overrides) -> Result<(), Error> {
        retry_if_port_is_taken(|| self.start_apiserver_once(self.address(), overrides))
    }

    /// Starts kube-apiserver on a new port that no client knows, and returns its address.
    pub(super) fn start_apiserver_privately(&mut self) -> Result<SocketAddr, Error> {
        retry_if_port_is_taken(|| {
            let address = free_address()?;
            self.start_apiserver_once(address, &Overrides::default()).map(|()| address)
        })
    }

    fn start_apiserver_once(&mut self, address: SocketAddr, overrides: &Overrides) -> Result<(), Error> {
        self.tls_name.clone_from(&overrides.tls_name);
        let own = format!("{APISERVER_FLAGS} --etcd-servers={} --secure-port={}", self.etcd_url(), address.port());
        let more = self.options.flags.iter().chain(&overrides.flags).map(String::as_str);
        self.processes.start(Program::ApiServer, &self.options.apiserver, own.split(' ').chain(more), |folder| {
            is_ready(folder, address, &self.token, self.tls_name.as_deref()).then_some(())
        })
    }

    fn etcd_url(&self) -> String {
        match self.options.storage {
            Storage::Private => format!("unix://{ETCD_SOCKET}"),
            Storage::Exposed | Storage::Joined(_) => format!("http://127.0.0.1:{}", self.ports.etcd),
        }
    }

    fn start_etcd(&mut self) -> Result<(), Error> {
        let url = self.etcd_url();
        let urls = match self.options.storage {
            Storage::Private => url.clone(),
            // etcd binds these in order, so the socket shows that the port is its own.
            Storage::Exposed => format!("{url},unix://{ETCD_SOCKET}"),
            Storage::Joined(_) => return Ok(()),
        };
        // A killed etcd leaves its socket behind.
        let socket = self.folder().join(ETCD_SOCKET);
        _ = fs::remove_file(&socket);
        let flags =
            format!("{ETCD_FLAGS} --data-dir={ETCD_DATA} --listen-client-urls={urls} --advertise-client-urls={url}");
        self.processes.start(Program::Etcd, &self.options.etcd, flags.split(' '), |_| socket.exists().then_some(()))
    }

    /// Copies etcd's data to the new folder `copy`. etcd is paused meanwhile, so the copy is what a crash would leave.
    pub fn snapshot(&mut self, copy: &Path) -> Result<(), Error> {
        self.processes.signal(Program::Etcd, "STOP")?;
        let copied = copy_data(&self.folder().join(ETCD_DATA), copy);
        self.processes.signal(Program::Etcd, "CONT")?;
        copied.map_err(|error| Error::setup("cannot copy etcd's data", error))
    }

    /// Restarts etcd with the data of a [`snapshot`](Self::snapshot), so that later revisions are used again. It kills
    /// kube-apiserver, which has those revisions in memory, and leaves it stopped.
    pub fn restore(&mut self, copy: &Path) -> Result<(), Error> {
        if !copy.is_dir() {
            return Err(Error::Setup(format!("there is no snapshot in {}", copy.display())));
        }
        self.processes.kill(Program::ApiServer);
        self.processes.kill(Program::Etcd);
        let data = self.folder().join(ETCD_DATA);
        let replaced = fs::remove_dir_all(&data).and_then(|()| copy_data(copy, &data));
        replaced.map_err(|error| Error::setup("cannot replace etcd's data", error))?;
        retry_if_port_is_taken(|| self.start_etcd())
    }
}

pub(super) fn retry_if_port_is_taken<T>(mut start: impl FnMut() -> Result<T, Error>) -> Result<T, Error> {
    for _ in 1..MAX_STARTS {
        match start() {
            Err(error) if error.to_string().contains("address already in use") => {}
            result => return result,
        }
    }
    start()
}

/// Listens on a loopback port that can be closed and bound again later.
pub fn stable_listener() -> io::Result<TcpListener> {
    let random_port = |_| PORTS.start + RandomState::new().hash_one(()) as u16 % (PORTS.end - PORTS.start);
    let mut ports = (0..MAX_PORT_TRIES).map(random_port);
    let listener = ports.find_map(|port| TcpListener::bind((Ipv4Addr::LOCALHOST, port)).ok());
    listener.ok_or_else(|| io::Error::other(format!("cannot listen on 127.0.0.1 at ports in {PORTS:?}")))
}

pub(super) fn free_address() -> Result<SocketAddr, Error> {
    stable_listener().and_then(|listener| listener.local_addr()).map_err(|error| Error::setup("no port is free", error))
}

fn free_ports() -> Result<Ports, Error> {
    Ok(Ports { etcd: free_address()?.port(), apiserver: free_address()?.port() })
}

/// Trusts only the certificates in our own folder. `None` until kube-apiserver has written them.
pub(super) fn upstream(folder: &Path, address: SocketAddr) -> Option<Upstream> {
    let config = Config::from_url(&format!("https://{address}")).ok()?;
    let tls = config.with_ca(fs::read(folder.join("apiserver.crt")).ok()?).tls_config().ok()??;
    Some(Upstream::new(address, tls))
}

fn is_ready(folder: &Path, address: SocketAddr, token: &str, tls_name: Option<&str>) -> bool {
    let Some(upstream) = upstream(folder, address).and_then(|it| it.for_probes(tls_name)) else { return false };
    let gateway = Gateway::new(upstream, token.into());
    READINESS_PATHS.iter().all(|path| matches!(gateway.get(path), Ok(Some(_))))
}

/// Leaves out the file of 64 MB that etcd allocates ahead for its next log.
fn copy_data(from: &Path, to: &Path) -> io::Result<()> {
    fs::create_dir(to)?;
    fs::set_permissions(to, fs::metadata(from)?.permissions())?;
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        let target = to.join(entry.file_name());
        if entry.file_type()?.is_dir() {
            copy_data(&entry.path(), &target)?;
        } else if target.extension().is_none_or(|extension| extension != "tmp") {
            fs::copy(entry.path(), target)?;
        }
    }
    Ok(())
}
