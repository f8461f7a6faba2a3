//! The simulator in a process of its own, so that its CPU time is not counted.
//!
//! That process is this program again. It reads one [`Command`] from each line of its input, and prints a number.

use informer_core::Resource;
use informer_sim::{Config, Options, Served};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::io::{self, BufRead, BufReader, Write};
use std::process::{self, Child, ChildStdout, Stdio};

/// Makes this program the server.
pub(crate) const ARGUMENT: &str = "--serve";

/// The kind of the cached objects and of the parents.
pub(crate) const WIDGETS: Resource = Resource::namespaced("example.com", "v1", "widgets", "Widget");

/// A running server, which ends when this is dropped.
pub(crate) struct Server {
    pub(crate) url: String,
    process: Child,
    output: BufReader<ChildStdout>,
}

#[derive(Deserialize, Serialize)]
enum Command {
    Put { kind: String, count: usize, template: String },
    PutAndRestart { widget: String },
    Count { kind: String, containing: String },
    RegisterKinds { count: usize },
}

impl Server {
    pub(crate) fn start() -> Self {
        let mut command = process::Command::new(std::env::current_exe().unwrap());
        let mut process = command.arg(ARGUMENT).stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
        let mut output = BufReader::new(process.stdout.take().unwrap());
        Server { url: read_line(&mut output), process, output }
    }

    /// Creates or replaces `count` objects. Each has its number in place of every `#` in `template`.
    pub(crate) fn put(&mut self, kind: &str, count: usize, template: &Value) {
        self.send(&Command::Put { kind: kind.into(), count, template: template.to_string() });
    }

    /// Writes a Widget, and restarts before the watches have sent it. So only a new list can deliver it.
    pub(crate) fn put_and_restart(&mut self, widget: &Value) {
        self.send(&Command::PutAndRestart { widget: widget.to_string() });
    }

    /// Serves `count` more kinds, each in a group of its own that ends in `.example.org`.
    pub(crate) fn register_kinds(&mut self, count: usize) {
        self.send(&Command::RegisterKinds { count });
    }

    /// The number of objects of a kind whose JSON contains a string.
    pub(crate) fn count(&mut self, kind: &str, containing: &str) -> usize {
        self.send(&Command::Count { kind: kind.into(), containing: containing.into() })
    }

    fn send(&mut self, command: &Command) -> usize {
        writeln!(self.process.stdin.as_ref().unwrap(), "{}", serde_json::to_string(command).unwrap()).unwrap();
        read_line(&mut self.output).parse().expect("the server has carried out the command")
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        // This closes the server's input first.
        _ = self.process.wait();
    }
}

fn read_line(output: &mut impl BufRead) -> String {
    output.lines().next().expect("the server is running").unwrap()
}

/// Serves until the input ends.
pub(crate) fn serve() {
    // No burst of changes may end a watch, or a case would time a relist.
    let mut server =
        informer_sim::Server::new(Config { history: 100_000, watch_backlog: 100_000, ..Config::default() });
    server.register_common();
    server.register(WIDGETS, Options { custom: true, status_subresource: true });
    let served = Served::start(server, ([127, 0, 0, 1], 0).into()).unwrap();
    println!("{}", served.url());

    for line in io::stdin().lines() {
        let command = serde_json::from_str(&line.unwrap()).unwrap();
        println!("{}", served.with(|server, _| carry_out(server, command)));
    }
    process::exit(0);
}

/// Returns the number of objects that it has written or counted.
fn carry_out(server: &mut informer_sim::Server, command: Command) -> usize {
    let resource_of = |kind: String| server.resources().find(|it| it.kind == kind).expect("the kind is served").clone();
    match command {
        Command::Put { kind, count, template } => {
            let resource = resource_of(kind);
            for number in 0..count {
                server.put(&resource, &template.replace('#', &number.to_string())).unwrap();
            }
            count
        }
        Command::PutAndRestart { widget } => {
            server.put(&WIDGETS, &widget).unwrap();
            server.restart();
            1
        }
        Command::RegisterKinds { count } => {
            for number in 0..count {
                let resource = Resource::dynamic(&format!("g{number}.example.org"), "v1", "things", "Thing", true);
                server.register(resource, Options { custom: true, status_subresource: false });
            }
            count
        }
        Command::Count { kind, containing } => {
            server.list(&resource_of(kind)).iter().filter(|object| object.json().contains(&containing)).count()
        }
    }
}
