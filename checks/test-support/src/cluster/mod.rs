//! [`Cluster`]: the server of `checks/peers/apiserver` with the users and certificates of its README, on the test kit's launcher.
//!
//! Unlike with `informer_testkit::Cluster`, clients connect straight to kube-apiserver, so they use TLS and HTTP/2.

mod users;

use informer_testkit::__private::{Options, Overrides, Servers, Storage};
pub use informer_testkit::__private::{Ports, Program};
use informer_testkit::BoxError;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::{env, fs};
pub use users::{CERTIFICATE, TOKEN};

/// Without the grace period, open watches outlive SIGTERM by a minute, while the port already refuses. The last two flags undo
/// choices of the test kit, because the simulator is compared with a server that has these values.
const APISERVER_FLAGS: [&str; 6] = [
    "--client-ca-file=pki/ca.crt",
    "--token-auth-file=pki/tokens.csv",
    "--disable-admission-plugins=ServiceAccount",
    "--shutdown-watch-termination-grace-period=1s",
    "--service-cluster-ip-range=10.0.0.0/24",
    "--allow-privileged=false",
];

/// The soak test runs beside a controller manager that is rate-limited, as in a cluster.
const CONTROLLER_MANAGER_FLAGS: [&str; 2] = ["--kube-api-qps=50", "--kube-api-burst=100"];

/// etcd and kube-apiserver in a folder that stays. They end when this is dropped, or with this process.
pub struct Cluster {
    folder: PathBuf,
    ports: Ports,
    /// The name of the certificate of the last start.
    certificate: Mutex<String>,
    servers: Mutex<Servers>,
}

/// The cluster to which a second kube-apiserver belongs.
pub struct Join<'a> {
    /// Its folder, from which the keys and tokens are copied.
    pub folder: &'a Path,
    /// The port of its etcd, or of a proxy to that.
    pub etcd_port: u16,
}

impl Cluster {
    /// Starts the servers, or with `join` only kube-apiserver. A folder that was used before keeps its data, and its ports if
    /// they are free. `flags` apply to every start of kube-apiserver.
    pub fn start(folder: &Path, flags: &[impl AsRef<str>], join: Option<Join<'_>>) -> Result<Cluster, BoxError> {
        let programs = built_programs()?;
        let apiserver = env::var_os("INFORMER_APISERVER_BINARY").filter(|file| !file.is_empty());
        match &join {
            Some(join) => users::copy_keys(join.folder, folder)?,
            None => users::write_keys(folder)?,
        }
        let servers = Servers::start(Options {
            etcd: programs.join("etcd"),
            apiserver: apiserver.map_or(Ok(programs.join("kube-apiserver")), std::path::absolute)?,
            folder: Some(folder.into()),
            storage: join.map_or(Storage::Exposed, |join| Storage::Joined(join.etcd_port)),
            ports: saved_ports(folder),
            token: Some(TOKEN.into()),
            flags: APISERVER_FLAGS
                .map(String::from)
                .into_iter()
                .chain(serving(CERTIFICATE).flags)
                .chain(flags.iter().map(|flag| flag.as_ref().into()))
                .collect(),
        })?;
        let ports = servers.ports();
        fs::write(folder.join("ports"), format!("{} {}\n", ports.etcd, ports.apiserver))?;
        users::write_kubeconfigs(folder, ports.apiserver)?;
        let certificate = Mutex::new(CERTIFICATE.into());
        Ok(Cluster { folder: folder.into(), ports, certificate, servers: Mutex::new(servers) })
    }

    /// The folder with the data, the logs, `pki` and `kubeconfig`.
    pub fn folder(&self) -> &Path {
        &self.folder
    }

    /// The ports on 127.0.0.1.
    pub fn ports(&self) -> Ports {
        self.ports
    }

    /// The path of a user's kubeconfig.
    pub fn kubeconfig(&self, user: &str) -> PathBuf {
        self.folder.join("kubeconfig").join(user)
    }

    /// The name of the certificate that kube-apiserver was last started with.
    pub fn certificate(&self) -> String {
        self.certificate.lock().unwrap().clone()
    }

    /// The process id of a program, if it runs.
    pub fn process_id(&self, program: Program) -> Option<u32> {
        self.servers().processes.id(program)
    }

    /// False if kube-apiserver is stopped, paused or starting.
    pub fn is_ready(&self) -> bool {
        self.servers().is_ready()
    }

    /// Signals kube-apiserver. After `TERM`, `INT` and `KILL` it waits for the exit, and returns true.
    pub fn signal(&self, signal: &str) -> Result<bool, BoxError> {
        let processes = &mut self.servers().processes;
        processes.signal(Program::ApiServer, signal)?;
        let ends = matches!(signal, "TERM" | "INT" | "KILL");
        if ends {
            processes.await_exit(Program::ApiServer)?;
        }
        Ok(ends)
    }

    /// Starts kube-apiserver on its port, in place of one that runs. The arguments apply to this start only.
    pub fn start_server(&self, certificate: &str, flags: &[impl AsRef<str>]) -> Result<(), BoxError> {
        let mut overrides = serving(certificate);
        overrides.flags.extend(flags.iter().map(|flag| flag.as_ref().into()));
        *self.certificate.lock().unwrap() = certificate.into();
        Ok(self.servers().start_apiserver(&overrides)?)
    }

    /// Starts or restarts kube-controller-manager. Its garbage collector takes up to 30 s to notice a CRD that is created later.
    pub fn start_controllers(&self, program: &Path) -> Result<(), BoxError> {
        Ok(self.servers().start_controller_manager(&std::path::absolute(program)?, &CONTROLLER_MANAGER_FLAGS)?)
    }

    /// Copies etcd's data under a name, replacing an earlier copy, and returns its path.
    pub fn snapshot(&self, name: &str) -> Result<PathBuf, BoxError> {
        let copy = self.folder.join("snapshots").join(name);
        // Removes an earlier copy, and leaves the parent folder.
        fs::create_dir_all(&copy).and_then(|()| fs::remove_dir_all(&copy))?;
        self.servers().snapshot(&copy)?;
        Ok(copy)
    }

    /// Restarts both servers with the data of a snapshot. Later revisions are then reused for other contents.
    pub fn restore(&self, name: &str) -> Result<(), BoxError> {
        let mut servers = self.servers();
        servers.restore(&self.folder.join("snapshots").join(name))?;
        Ok(servers.start_apiserver(&serving(&self.certificate()))?)
    }

    /// A test that panicked leaves the servers usable.
    fn servers(&self) -> MutexGuard<'_, Servers> {
        self.servers.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The folder of the programs that `checks/peers/apiserver/build` has built.
pub fn built_programs() -> Result<PathBuf, BoxError> {
    let output =
        Command::new(concat!(env!("CARGO_MANIFEST_DIR"), "/../peers/apiserver/build")).arg("--where").output()?;
    let folder = str::from_utf8(&output.stdout)?.trim_end().strip_prefix("bin ");
    Ok(folder.ok_or_else(|| String::from_utf8_lossy(&output.stderr).trim().to_string())?.into())
}

/// The ports of the last start in a folder.
pub fn saved_ports(folder: &Path) -> Option<Ports> {
    let text = fs::read_to_string(folder.join("ports")).ok()?;
    let mut ports = text.split_whitespace();
    Some(Ports { etcd: ports.next()?.parse().ok()?, apiserver: ports.last()?.parse().ok()? })
}

/// Makes the server present the certificate of this name.
fn serving(certificate: &str) -> Overrides {
    Overrides {
        flags: vec![
            format!("--tls-cert-file=pki/{certificate}.crt"),
            format!("--tls-private-key-file=pki/{certificate}.key"),
        ],
        tls_name: (certificate == users::ELSEWHERE).then(|| users::ELSEWHERE_HOST.into()),
    }
}
