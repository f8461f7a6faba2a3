//! The command line, as a [`Request`] for the supervisor.

use serde::{Deserialize, Serialize};
use std::fmt::Display;
use std::path::{PathBuf, absolute};
use test_support::cluster::CERTIFICATE;

const USAGE: &str = "usage:
  run start DIR [--compaction 5s] [--owner PID] [--join OTHER-DIR ETCD-PORT] [-- KUBE-APISERVER-FLAG...]
  run stop DIR                       end everything that was started in DIR
  run stop-server DIR [SIGNAL]       TERM (default), INT, KILL: wait for the end; STOP, CONT and others: only send
  run start-server DIR [--certificate NAME] [-- KUBE-APISERVER-FLAG...]
                                     start it again on the same port
  run start-controllers DIR PROGRAM  start this kube-controller-manager, in place of one that runs
  run snapshot DIR NAME              keep a copy of etcd's data under a name
  run restore DIR NAME               restart both servers with that copy
  run status DIR                     the lines of start; \"ready\" only if it is";

#[derive(Serialize, Deserialize)]
pub(crate) enum Request {
    Start(Start),
    Stop,
    StopServer { signal: String },
    StartServer { certificate: String, flags: Vec<String> },
    StartControllers { program: PathBuf },
    Snapshot { name: String },
    Restore { name: String },
    Status,
}

#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Start {
    /// The process with which the cluster ends.
    pub(crate) owner: Option<u32>,
    /// The other cluster's folder, and the port of its etcd.
    pub(crate) join: Option<(PathBuf, u16)>,
    pub(crate) flags: Vec<String>,
}

/// The lines for standard output, or a failure.
pub(crate) type Reply = Result<String, Failure>;

#[derive(Serialize, Deserialize)]
pub(crate) struct Failure {
    pub(crate) code: u8,
    pub(crate) message: String,
}

impl Request {
    pub(crate) fn parse(command: &str, arguments: &[&str]) -> Result<Request, Failure> {
        let mut parts = arguments.splitn(2, |argument| *argument == "--");
        let options = parts.next().unwrap_or_default();
        let flags: Vec<String> = parts.flatten().map(|flag| flag.to_string()).collect();
        let is_name = |name: &str| !name.is_empty() && name.bytes().all(|it| it.is_ascii_alphanumeric() || it == b'-');
        Ok(match (command, options) {
            ("start", _) => Request::Start(Start::parse(options, flags)?),
            ("start-server", []) => Request::StartServer { certificate: CERTIFICATE.into(), flags },
            ("start-server", &["--certificate", name]) if is_name(name) => {
                Request::StartServer { certificate: name.into(), flags }
            }
            _ if !flags.is_empty() => return Err(Failure::usage()),
            ("stop", []) => Request::Stop,
            ("stop-server", []) => Request::StopServer { signal: "TERM".into() },
            ("stop-server", [signal]) => Request::StopServer { signal: signal.trim_start_matches("SIG").into() },
            ("start-controllers", [program]) => Request::StartControllers { program: absolute(program)? },
            ("snapshot", &[name]) if is_name(name) => Request::Snapshot { name: name.into() },
            ("restore", &[name]) if is_name(name) => Request::Restore { name: name.into() },
            ("status", []) => Request::Status,
            _ => return Err(Failure::usage()),
        })
    }
}

impl Start {
    fn parse(mut options: &[&str], flags: Vec<String>) -> Result<Start, Failure> {
        let mut start = Start { flags, ..Start::default() };
        loop {
            options = match options {
                [] => return Ok(start),
                ["--compaction", interval, rest @ ..] => {
                    start.flags.insert(0, format!("--etcd-compaction-interval={interval}"));
                    rest
                }
                ["--owner", id, rest @ ..] => {
                    start.owner = Some(id.parse().map_err(|_| Failure::usage())?);
                    rest
                }
                ["--join", other, port, rest @ ..] => {
                    start.join = Some((absolute(other)?, port.parse().map_err(|_| Failure::usage())?));
                    rest
                }
                _ => return Err(Failure::usage()),
            };
        }
    }
}

impl Failure {
    pub(crate) fn usage() -> Self {
        Failure::misuse(USAGE)
    }

    pub(crate) fn misuse(message: impl Display) -> Self {
        Failure { code: 2, message: message.to_string() }
    }

    /// Something is not installed or built.
    pub(crate) fn missing(message: impl Display) -> Self {
        Failure { code: 3, message: message.to_string() }
    }
}

impl<E: Display> From<E> for Failure {
    fn from(error: E) -> Self {
        Failure { code: 1, message: error.to_string() }
    }
}
