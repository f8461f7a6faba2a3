//! The background process that owns a [`Cluster`], and how a command reaches it. Each message is one line of JSON.

use crate::request::{Failure, Reply, Request, Start};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::os::unix::net::{UnixListener, UnixStream};
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{self, Command, ExitCode, Stdio};
use std::time::Duration;
use std::{env, fs, thread};
use test_support::cluster::{CERTIFICATE, Cluster, Join, Program, TOKEN, built_programs, saved_ports};

/// The first argument of a supervisor.
pub(crate) const SUPERVISE: &str = "--supervise";

/// Used relative to the cluster's folder, because the path of a socket may have only about 100 bytes.
const SOCKET: &str = "control";

/// The last [`Start`], with which `restore` starts a stopped cluster.
const LAST_START: &str = "start.json";

const BETWEEN_OWNER_CHECKS: Duration = Duration::from_secs(1);

pub(crate) fn send(folder: &Path, request: &Request) -> Reply {
    if matches!(request, Request::Start(_)) {
        fs::create_dir_all(folder)?;
    }
    let folder = &folder.canonicalize().map_err(|_| format!("no folder {}", folder.display()))?;
    if let Ok(socket) = inside(folder, || UnixStream::connect(SOCKET)) {
        write_line(&socket, request)?;
        return read_line(&socket)?;
    }
    match request {
        Request::Start(start) => spawn(folder, start),
        Request::Stop => Ok(String::new()),
        Request::Status => describe(folder, CERTIFICATE),
        Request::Restore { name } if folder.join("snapshots").join(name).is_dir() => {
            let last: Start = read_line(fs::File::open(folder.join(LAST_START))?)?;
            spawn(folder, &Start { owner: None, ..last })?;
            send(folder, request)
        }
        Request::StopServer { .. }
        | Request::StartServer { .. }
        | Request::StartControllers { .. }
        | Request::Snapshot { .. }
        | Request::Restore { .. } => Err(format!("nothing runs in {}", folder.display()).into()),
    }
}

/// The supervisor has its own process group, so a Ctrl-C does not reach it, and it keeps no pipe of the caller open.
fn spawn(folder: &Path, start: &Start) -> Reply {
    built_programs().map_err(Failure::missing)?;
    let mut command = Command::new(env::current_exe()?);
    command.arg(SUPERVISE).arg(folder).arg(serde_json::to_string(start)?).process_group(0);
    let supervisor = command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::null()).spawn()?;
    read_line(supervisor.stdout.expect("it is piped"))?
}

/// Starts the cluster, replies on standard output, and then serves one request at a time until `stop`.
pub(crate) fn supervise(folder: &Path, start: &str) -> ExitCode {
    let (cluster, listener) = match launch(folder, start) {
        Ok(launched) => launched,
        Err(failure) => {
            _ = write_line(io::stdout(), &Reply::Err(failure));
            return ExitCode::FAILURE;
        }
    };
    // Nobody knows of a cluster whose `start` was interrupted.
    if write_line(io::stdout(), &status(&cluster)).is_err() {
        return ExitCode::FAILURE;
    }
    for socket in listener.incoming().flatten() {
        let Ok(request) = read_line(&socket) else { continue };
        if matches!(request, Request::Stop) {
            drop((listener, cluster));
            _ = write_line(&socket, &Reply::Ok(String::new()));
            break;
        }
        _ = write_line(&socket, &perform(&cluster, request));
    }
    ExitCode::SUCCESS
}

fn launch(folder: &Path, text: &str) -> Result<(Cluster, UnixListener), Failure> {
    let start: Start = serde_json::from_str(text)?;
    fs::write(folder.join(LAST_START), text)?;
    _ = fs::remove_file(folder.join(SOCKET));
    let listener = inside(folder, || UnixListener::bind(SOCKET))?;
    if let Some(owner) = start.owner {
        thread::spawn(move || exit_with(owner));
    }
    let join = start.join.as_ref().map(|(folder, port)| Join { folder, etcd_port: *port });
    Ok((Cluster::start(folder, &start.flags, join)?, listener))
}

/// The launcher's watchdog then kills the servers.
fn exit_with(owner: u32) {
    let mut check = Command::new("/bin/sh");
    check.args(["-c", &format!("kill -0 {owner}")]).stdout(Stdio::null());
    while check.status().map_or(true, |status| status.success()) {
        thread::sleep(BETWEEN_OWNER_CHECKS);
    }
    process::exit(0);
}

fn perform(cluster: &Cluster, request: Request) -> Reply {
    let folder = cluster.folder();
    match request {
        Request::Start(_) => return Err(format!("already running in {}", folder.display()).into()),
        Request::StopServer { signal } => {
            return Ok(if cluster.signal(&signal)? { "stopped\n".into() } else { format!("sent {signal}\n") });
        }
        Request::StartServer { certificate, flags } => {
            if !folder.join(format!("pki/{certificate}.key")).exists() {
                return Err(Failure::misuse(format!("no certificate {certificate:?} in {}/pki", folder.display())));
            }
            if cluster.process_id(Program::ApiServer).is_some() {
                return Err(format!("kube-apiserver already runs in {}", folder.display()).into());
            }
            cluster.start_server(&certificate, &flags)?;
        }
        Request::StartControllers { program } if !program.is_file() => {
            return Err(Failure::missing(format!("{} is not a program", program.display())));
        }
        Request::StartControllers { program } => cluster.start_controllers(&program)?,
        Request::Snapshot { name } => return Ok(format!("snapshot {}\n", cluster.snapshot(&name)?.display())),
        Request::Restore { name } => cluster.restore(&name)?,
        Request::Status | Request::Stop => {}
    }
    status(cluster)
}

fn status(cluster: &Cluster) -> Reply {
    let programs =
        [("etcd", Program::Etcd), ("apiserver", Program::ApiServer), ("controllers", Program::ControllerManager)];
    let line = |(name, program)| Some(format!("{name} {}\n", cluster.process_id(program)?));
    let running: String = programs.into_iter().filter_map(line).collect();
    let ready = if cluster.is_ready() { "ready\n" } else { "" };
    Ok(running + &describe(cluster.folder(), &cluster.certificate())? + ready)
}

/// The lines of `status` that also hold for a stopped cluster.
fn describe(folder: &Path, certificate: &str) -> Reply {
    let port = saved_ports(folder).ok_or_else(|| format!("nothing was started in {}", folder.display()))?.apiserver;
    let folder = folder.display();
    Ok(format!(
        "url https://127.0.0.1:{port}\ntoken {TOKEN}\nca {folder}/pki/ca.crt\nkubeconfig {folder}/kubeconfig/admin\n\
         kubeconfigs {folder}/kubeconfig\ncertificate {certificate}\n"
    ))
}

/// Returns to the caller's directory afterwards, because environment variables can have paths that are relative to it.
fn inside<T>(folder: &Path, work: impl FnOnce() -> io::Result<T>) -> io::Result<T> {
    let directory = env::current_dir()?;
    env::set_current_dir(folder)?;
    let result = work();
    env::set_current_dir(directory).and(result)
}

fn write_line(mut to: impl Write, message: &impl Serialize) -> io::Result<()> {
    writeln!(to, "{}", serde_json::to_string(message)?)
}

fn read_line<T: DeserializeOwned>(from: impl Read) -> io::Result<T> {
    let line = BufReader::new(from).lines().next().ok_or_else(|| io::Error::other("the supervisor has ended"))??;
    Ok(serde_json::from_str(&line)?)
}
