//! `informer watch` against a scripted server: name resolution, `--objects`, `--diff` and escaping.

use super::{Running, finished, informer};
use serde_json::{Value, json};
use std::io::{BufRead, BufReader, Write};
use std::process::Stdio;
use std::sync::mpsc::{self, Receiver};
use std::thread;
use test_support::listen;

const NAME: &str = "a\n\u{1b}[2J\u{9b}";

fn site(version: &str, size: u32) -> Value {
    json!({"metadata": {"name": NAME, "resourceVersion": version}, "spec": {"size": size}})
}

/// Serves one site and one update of it. The first `absent_for` discoveries do not list the resource. Returns the URL and
/// the requested paths.
fn serve(mut absent_for: u32) -> (String, Receiver<String>) {
    let (listener, address) = listen();
    let url = format!("http://{address}");
    let (requested, paths) = mpsc::channel();
    thread::spawn(move || {
        let mut watches = Vec::new();
        for mut stream in listener.incoming().map_while(Result::ok) {
            let lines = BufReader::new(&stream).lines().map_while(Result::ok);
            let head: Vec<_> = lines.take_while(|line| !line.is_empty()).collect();
            let Some(path) = head.first().and_then(|line| line.split([' ', '?']).nth(1)) else { continue };
            let _ = requested.send(path.to_owned());
            let documents = match path {
                "/api" => vec![json!({"items": []})],
                "/apis" if absent_for > 0 => {
                    absent_for -= 1;
                    vec![json!({"items": []})]
                }
                "/apis" => vec![json!({"items": [{"metadata": {"name": "example.com"}, "versions": [{
                    "version": "v1",
                    "resources": [
                        {"resource": "sites", "responseKind": {"kind": "Site"}, "scope": "Namespaced", "verbs": ["list"]},
                        {"resource": "reviews", "responseKind": {"kind": "Review"}, "verbs": ["create"]},
                    ],
                }]}]})],
                _ => {
                    watches.push(stream.try_clone().unwrap());
                    let end = json!({"resourceVersion": "1", "annotations": {"k8s.io/initial-events-end": "true"}});
                    vec![
                        json!({"type": "ADDED", "object": site("1", 1)}),
                        json!({"type": "BOOKMARK", "object": {"metadata": end}}),
                        json!({"type": "MODIFIED", "object": site("2", 2)}),
                    ]
                }
            };
            let body: String = documents.iter().map(Value::to_string).collect();
            let _ = write!(stream, "HTTP/1.1 200 OK\r\nconnection: close\r\n\r\n{body}");
        }
    });
    (url, paths)
}

/// Reads up to the first line that contains `text`. No line may contain a control character.
fn line_with(watch: &mut Running, text: &str) -> String {
    let mut lines = std::iter::repeat_with(|| watch.line()).inspect(|line| assert!(!line.contains(char::is_control)));
    lines.find(|line| line.contains(text)).unwrap()
}

#[test]
fn json_records_carry_the_object_and_its_changes() {
    let (url, paths) = serve(0);
    let mut watch =
        Running::start(&["watch", "Site", "--server", &url, "-n", "web", "-A", "-ojson", "--objects", "--diff"]);
    let update: Value = serde_json::from_str(&line_with(&mut watch, "\"update\"")).unwrap();
    assert_eq!(update["key"], NAME);
    assert_eq!(update["changes"], json!([{"path": "spec.size", "old": 1, "new": 2}]));
    assert_eq!((&update["object"]["kind"], &update["object"]["spec"]), (&json!("Site"), &json!({"size": 2})));
    assert_eq!(paths.try_iter().collect::<Vec<_>>(), ["/api", "/apis", "/apis/example.com/v1/sites"]);
}

#[test]
fn table_is_escaped_and_a_versioned_name_needs_no_discovery() {
    let (url, paths) = serve(0);
    let mut watch = Running::start(&["watch", "sites.v1api2020.example.com", "--server", &url, "--objects", "--diff"]);
    assert!(line_with(&mut watch, "update").contains(r"a\n\u{1b}[2J\u{9b} "));
    assert_eq!(watch.line().trim(), "~ spec.size: 1 -> 2");
    assert_eq!(line_with(&mut watch, "name").trim(), r#""name": "a\n\u001b[2J\u009b","#);
    assert_eq!(paths.try_iter().collect::<Vec<_>>(), ["/apis/example.com/v1api2020/sites"]);
}

#[test]
fn unusable_names_are_explained() {
    let (url, _paths) = serve(0);
    for (name, expected) in [
        ("stes", "did you mean sites.example.com?"),
        ("sites.exmaple.com", "did you mean sites.example.com?"),
        ("gadgets", "not installed"),
        ("reviews", "cannot be listed"),
        ("sites,", "invalid resource name"),
        ("sites,pods/a", "invalid resource name"),
        ("sites/", "invalid object name"),
        ("sites/a/b", "invalid object name"),
        (&["pods"; 33].join(","), "the limit is 32"),
    ] {
        let (code, out, error) = finished(&["watch", name, "--server", &url]);
        assert!(code == Some(2) && out.is_empty() && error.contains(expected), "{name}: {error}");
    }
}

#[test]
fn missing_custom_resource_is_awaited_until_it_appears_or_the_command_stops() {
    for absent_for in [1, u32::MAX] {
        let (url, _paths) = serve(absent_for);
        let mut command = informer(&["watch", "sites.example.com", "--server", &url]);
        let mut child = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
        let message = BufReader::new(child.stderr.take().unwrap()).lines().next().unwrap().unwrap();
        let mut watch = Running { lines: BufReader::new(child.stdout.take().unwrap()).lines(), child };
        assert!(message.ends_with("is not installed; waiting for the resource to appear"), "{message}");
        if absent_for == 1 {
            line_with(&mut watch, "synced");
        }
        if crate::HAS_SIGNALS {
            watch.signal("TERM");
            assert_eq!(watch.code(), Some(0));
        }
    }
}

#[cfg(unix)]
#[test]
fn summary_counts_the_objects_of_a_resource_without_versions() {
    let (listener, address) = listen();
    thread::spawn(move || {
        for mut stream in listener.incoming().map_while(Result::ok) {
            BufReader::new(&stream).lines().map_while(Result::ok).find(String::is_empty);
            let list = json!({"kind": "NodeMetricsList", "metadata": {}, "items": [{"metadata": {"name": "a"}}]});
            let _ = write!(stream, "HTTP/1.1 200 OK\r\nconnection: close\r\n\r\n{list}");
        }
    });
    let url = format!("http://{address}");
    for (form, synced, summary) in [("changes", "watching", ": 1 object"), ("table", "synced", "store    1 objects")] {
        let mut watch =
            Running::start(&["watch", "nodes.v1beta1.metrics.k8s.io", "--server", &url, "--list=paged", "-o", form]);
        line_with(&mut watch, synced);
        watch.signal("TERM");
        let last = watch.line();
        assert!(last.ends_with(summary), "{last}");
    }
}

#[cfg(target_os = "linux")]
#[test]
fn full_disk_during_the_summary_is_an_error() {
    // The server never responds, so the summary is the only line.
    let (listener, address) = listen();
    let full = std::fs::OpenOptions::new().write(true).open("/dev/full").unwrap();
    let mut command = informer(&["watch", "pods", "--server", &format!("http://{address}"), "-o", "changes"]);
    let watch = command.stdout(full).stderr(Stdio::piped()).spawn().unwrap();
    let _connection = listener.accept().unwrap();
    assert!(std::process::Command::new("kill").arg(watch.id().to_string()).status().unwrap().success());
    let output = watch.wait_with_output().unwrap();
    let message = String::from_utf8(output.stderr).unwrap();
    assert_eq!(output.status.code(), Some(1), "{message}");
    assert!(message.contains("standard output: No space left on device"), "{message}");
}
