//! Plain HTTP requests of a client, so that a test sees exactly what the server responds.

use informer_testkit::Cluster;
use serde_json::Value;
use std::io::{Read, Write};
use std::net::TcpStream;

/// Returns the body of the response, which is a `Status` after a refusal. A PATCH is a merge patch, and APPLY is a forced apply.
pub(super) fn send(cluster: &Cluster, method: &str, target: &str, body: &Value) -> Value {
    let (method, media, force) = match method {
        "PATCH" => ("PATCH", "merge-patch+json", ""),
        "APPLY" => ("PATCH", "apply-patch+yaml", "&force=true"),
        other => (other, "json", ""),
    };
    let config = cluster.config();
    let separator = if target.contains('?') { '&' } else { '?' };
    let body = body.to_string();
    let mut request = format!("{method} {target}{separator}fieldManager=raw{force} HTTP/1.1\r\nhost: test\r\n");
    if let Some(authorization) = config.authorization(false).unwrap() {
        request += &format!("authorization: {}\r\n", authorization.expose());
    }
    request += &format!("content-type: application/{media}\r\ncontent-length: {}\r\n", body.len());
    request += &format!("connection: close\r\n\r\n{body}");

    let mut stream = TcpStream::connect((config.server.host(), config.server.port())).unwrap();
    stream.write_all(request.as_bytes()).unwrap();
    let mut response = String::new();
    stream.read_to_string(&mut response).unwrap();
    let (head, body) = response.split_once("\r\n\r\n").unwrap();
    // JSON has no line breaks of this kind, so the lines of a chunked body alternate between sizes and chunks.
    let is_chunked = head.to_lowercase().contains("transfer-encoding: chunked");
    let body = if is_chunked { body.split("\r\n").skip(1).step_by(2).collect() } else { body.to_owned() };
    serde_json::from_str(&body).unwrap()
}

/// `ok`, or the code of a refusal with the reason and field of its first cause, as in `422 Required spec.selector`.
pub(super) fn verdict(response: &Value) -> String {
    if response["status"] != "Failure" {
        return "ok".into();
    }
    let cause = &response["details"]["causes"][0];
    match cause["reason"].as_str().zip(cause["field"].as_str()) {
        Some((reason, field)) => format!("{} {} {field}", response["code"], reason.trim_start_matches("FieldValue")),
        None => format!("{} {}", response["code"], response["reason"].as_str().unwrap_or_default()).trim_end().into(),
    }
}
