//! `informer watch` as a process: what its standard output is connected to, and bad arguments.
#![cfg_attr(not(unix), allow(dead_code, reason = "most helpers are for the tests with signals or `poll`"))]

use std::io::{BufRead, BufReader, Read};
use std::process::{Child, Command, Output, Stdio};
use std::sync::mpsc;
use std::thread;
use std::time::Duration;

/// The timeout for waits that should succeed. Only a test that hangs reaches it.
const LONG: Duration = Duration::from_secs(60);

fn informer(arguments: &[&str]) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_informer"));
    command.args(arguments).stdin(Stdio::null()).stderr(Stdio::piped());
    command
}

/// A simulated server, killed at the end.
struct Server(Child, String);

impl Server {
    fn start(arguments: &[&str]) -> Server {
        let mut child = informer(&[&["serve"], arguments].concat()).stdout(Stdio::piped()).spawn().unwrap();
        let mut line = String::new();
        BufReader::new(child.stdout.take().unwrap()).read_line(&mut line).unwrap();
        let url = line.trim().strip_prefix("listening on ").expect("the first line has the address").to_string();
        Server(child, url)
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        self.0.kill().unwrap();
        self.0.wait().unwrap();
    }
}

/// Waits for the process, and returns its exit code and standard error.
fn wait_for_exit(mut child: Child) -> (Option<i32>, String) {
    let (sender, stderr_text) = mpsc::channel();
    let id = child.id();
    thread::spawn(move || {
        let mut text = String::new();
        child.stderr.take().unwrap().read_to_string(&mut text).unwrap();
        let _ = sender.send((child.wait().unwrap().code(), text));
    });
    stderr_text.recv_timeout(LONG).unwrap_or_else(|_| {
        signal(id, "KILL");
        panic!("the process did not end")
    })
}

fn signal(id: u32, name: &str) {
    assert!(Command::new("kill").args([format!("-{name}"), id.to_string()]).status().unwrap().success());
}

fn refused(arguments: &[&str]) -> String {
    let Output { status, stdout, stderr } = informer(arguments).stdout(Stdio::piped()).output().unwrap();
    let text = String::from_utf8(stderr).unwrap();
    assert_eq!((status.code(), stdout.len()), (Some(2), 0), "{text}");
    text
}

#[cfg(unix)]
#[test]
fn closed_stdout_ends_an_idle_watch() {
    let server = Server::start(&["--resource", "pods=3:500"]);
    for runtime in ["tokio", "smol", "blocking"] {
        let arguments = ["watch", "pods", "--server", &server.1, "--runtime", runtime, "--output", "json"];
        let mut watch = informer(&arguments).stdout(Stdio::piped()).spawn().unwrap();
        let mut lines = BufReader::new(watch.stdout.take().unwrap()).lines().map(Result::unwrap);
        lines.find(|line| line.contains("\"phase\":\"watching\"")).unwrap();
        lines.find(|line| line.contains("\"synced\"")).unwrap();
        drop(lines);
        assert_eq!(wait_for_exit(watch), (Some(0), String::new()), "{runtime}");
    }
}

#[cfg(unix)]
#[test]
fn blocked_stdout_does_not_keep_watch_from_stopping() {
    // The line that prints the store is larger than a pipe's buffer.
    let server = Server::start(&["--resource", "pods=3000:500"]);
    for runtime in ["tokio", "smol", "blocking"] {
        let arguments = ["watch", "pods", "--server", &server.1, "--runtime", runtime, "--output", "json"];
        let mut watch = informer(&arguments).stdout(Stdio::piped()).spawn().unwrap();
        let mut reader = BufReader::new(watch.stdout.take().unwrap());
        reader.by_ref().lines().map(Result::unwrap).find(|line| line.contains("\"add\"")).unwrap();
        signal(watch.id(), "TERM");
        let (code, text) = wait_for_exit(watch);
        assert_eq!(code, Some(1), "{runtime}: {text}");
        assert!(text.contains("standard output: nobody read it"), "{runtime}: {text}");
    }
}

#[cfg(target_os = "linux")]
#[test]
fn full_disk_is_an_error() {
    let server = Server::start(&["--resource", "pods=3:500"]);
    let full = std::fs::OpenOptions::new().write(true).open("/dev/full").unwrap();
    let watch = informer(&["watch", "pods", "--server", &server.1]).stdout(full).spawn().unwrap();
    let (code, text) = wait_for_exit(watch);
    assert_eq!(code, Some(1), "{text}");
    assert!(text.contains("standard output: No space left on device"), "{text}");
}

#[test]
fn invalid_token_is_rejected_before_any_request_and_not_printed() {
    let text = refused(&["watch", "pods", "--server", "http://127.0.0.1:1", "--token", "MARKED\nhost: x"]);
    assert!(text.contains("the token cannot be sent") && !text.contains("MARKED"), "{text}");
}

#[cfg(unix)]
#[test]
fn signal_ends_serve_while_it_creates_its_objects() {
    // Creating these would take gigabytes and most of a minute. The signal comes long before that.
    let serve = informer(&["serve", "--resource", "pods=10000000:500"]).stdout(Stdio::piped()).spawn().unwrap();
    signal(serve.id(), "TERM");
    assert_eq!(wait_for_exit(serve).0, None, "ended by the signal");
}

#[test]
fn context_together_with_a_server_address_is_rejected() {
    let text = refused(&["watch", "pods", "--server", "http://127.0.0.1:1", "--context", "x"]);
    assert!(text.contains("--context") && text.contains("cannot be used with"), "{text}");
}

#[test]
fn namespace_for_a_cluster_scoped_resource_is_rejected() {
    let text = refused(&["watch", "nodes", "--server", "http://127.0.0.1:1", "--namespace", "web"]);
    assert!(text.contains("nodes are cluster-scoped: omit --namespace"), "{text}");
}

#[test]
fn http2_on_the_blocking_runtime_is_rejected_with_a_hint() {
    let text = refused(&["watch", "pods", "--server", "http://127.0.0.1:1", "--runtime", "blocking", "--http", "2"]);
    assert!(text.contains("informer-blocking speaks HTTP/1.1 only; choose"), "{text}");
}
