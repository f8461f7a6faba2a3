//! Requests for single objects: connection reuse, name validation and response framing.

use crate::support::*;
use informer_blocking::{DeleteOptions, Key};
use serde_json::json;
use std::sync::atomic::{AtomicUsize, Ordering};

fn missing(name: &str) -> Reply {
    let details = json!({"name": name, "kind": "configmaps"});
    Reply::Respond(404, json!({"kind": "Status", "reason": "NotFound", "details": details, "code": 404}).to_string())
}

#[test]
fn requests_share_a_connection() {
    let script = Script::start(|_| missing("m"));
    let client = client_of(&script.url());
    for _ in 0..5 {
        assert!(client.api::<ConfigMap>().get(&Key::new("ns", "m")).unwrap_err().is_not_found());
    }
    assert_eq!((script.connections(), script.requests().len()), (1, 5));
}

#[test]
fn object_name_cannot_address_another_object_or_a_collection() {
    let script = Script::start(|_| missing("a\r\nx: y?#"));
    let client = client_of(&script.url());
    for name in ["", "..", "a/b"] {
        let key = Key::new("ns", name);
        let errors = [
            client.api::<ConfigMap>().get(&key).unwrap_err(),
            client.api::<ConfigMap>().delete(&key, DeleteOptions::default()).unwrap_err(),
        ];
        for error in errors {
            assert!(error.to_string().contains("nothing was sent"), "{error}");
        }
    }
    assert!(script.requests().is_empty());
    assert!(client.api::<ConfigMap>().get(&Key::new("ns", "a\r\nx: y?#")).unwrap_err().is_not_found());
    let head = script.requests().remove(0);
    assert!(head.starts_with("GET /api/v1/namespaces/ns/configmaps/a%0D%0Ax:%20y%3F%23 HTTP/1.1\r\n"), "{head}");
}

#[test]
fn response_is_read_in_every_framing() {
    let body = r#"{"metadata":{"name":"m"},"data":{"v":"1"}}"#;
    let framings = [
        format!("HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 200 OK\r\nContent-Length: {}\r\n\r\n{body}", body.len()),
        format!("HTTP/1.0 200 OK\r\n\r\n{body}"),
        format!(
            "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n5;x=y\r\n{}\r\n{:X}\r\n{}\r\n0\r\n\r\n",
            &body[..5],
            body.len() - 5,
            &body[5..]
        ),
    ];
    let requests = AtomicUsize::new(0);
    let count = framings.len();
    let script = Script::start(move |_| Reply::Raw(framings[requests.fetch_add(1, Ordering::SeqCst)].clone()));
    let client = client_of(&script.url());
    for _ in 0..count {
        assert_eq!(client.api::<ConfigMap>().get(&Key::new("ns", "m")).unwrap().text(), "1");
    }
}
