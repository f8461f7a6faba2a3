//! [`Watch`]: every change in the cluster in one order, read from etcd.
//!
//! It uses no informer, and has no gap while the API server restarts.

use super::history::{Change, Kind};
use base64::prelude::{BASE64_STANDARD, Engine};
use serde_json::{Value, json};
use std::io::{BufRead, BufReader};
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::{Receiver, TryRecvError, channel};
use test_support::http::Endpoint;

/// The flag that kube-apiserver needs for a [`Watch`], because it otherwise stores built-in kinds as protobuf.
pub(crate) const JSON_STORAGE: &str = "--storage-media-type=application/json";

const PREFIXES: [(&str, Kind); 6] = [
    ("/registry/example.com/apps/", Kind::App),
    ("/registry/deployments/", Kind::Deployment),
    ("/registry/services/specs/", Kind::Service),
    ("/registry/secrets/", Kind::Secret),
    ("/registry/configmaps/", Kind::Token),
    ("/registry/leases/", Kind::Lease),
];

pub(crate) struct Watch {
    etcd: Endpoint,
    curl: Child,
    lines: Receiver<String>,
    /// The revision of the last change that was read.
    pub(crate) revision: u64,
}

impl Watch {
    pub(crate) fn start(etcd: Endpoint) -> Self {
        let revision = latest_revision(&etcd);
        let all = json!({"key": "AA==", "range_end": "AA==", "start_revision": revision + 1});
        let url = format!("http://{}/v3/watch", etcd.0.server.authority());
        let mut curl = Command::new("curl");
        curl.args(["-sSN", "--noproxy", "*", "-d", &json!({"create_request": all}).to_string(), &url]);
        let mut curl = curl.stdout(Stdio::piped()).spawn().unwrap();
        let output = BufReader::new(curl.stdout.take().unwrap());
        let (sender, lines) = channel();
        std::thread::spawn(move || output.lines().map_while(Result::ok).try_for_each(|line| sender.send(line)));
        Watch { etcd, curl, lines, revision }
    }

    pub(crate) fn latest_revision(&self) -> u64 {
        latest_revision(&self.etcd)
    }

    /// The changes that have arrived since the last call.
    pub(crate) fn changes(&mut self) -> Vec<Change> {
        let mut changes = Vec::new();
        loop {
            let response: Value = match self.lines.try_recv() {
                Ok(line) => serde_json::from_str(&line).unwrap(),
                Err(TryRecvError::Empty) => return changes,
                Err(TryRecvError::Disconnected) => panic!("the watch of etcd has ended"),
            };
            assert!(response["result"].is_object() && response["result"]["canceled"] != true, "{response}");
            for event in response["result"]["events"].as_array().into_iter().flatten() {
                self.revision = number(&event["kv"]["mod_revision"]);
                changes.extend(parse(event, self.revision));
            }
        }
    }
}

impl Drop for Watch {
    fn drop(&mut self) {
        _ = self.curl.kill();
        _ = self.curl.wait();
    }
}

fn parse(event: &Value, revision: u64) -> Option<Change> {
    let decode = |field: &str| BASE64_STANDARD.decode(event["kv"][field].as_str().unwrap()).unwrap();
    let key = String::from_utf8(decode("key")).unwrap();
    let (rest, kind) = PREFIXES.iter().find_map(|(prefix, kind)| Some((key.strip_prefix(prefix)?, *kind)))?;
    let (namespace, name) = rest.split_once('/')?;
    let object = (event["type"] != "DELETE").then(|| {
        let mut object: Value = serde_json::from_slice(&decode("value")).expect(&key);
        object["metadata"]["resourceVersion"] = json!(revision.to_string());
        object
    });
    Some(Change { revision, kind, namespace: namespace.into(), name: name.into(), object })
}

pub(crate) fn latest_revision(etcd: &Endpoint) -> u64 {
    number(&etcd.must("POST", "/v3/kv/range", r#"{"key": "AA=="}"#)["header"]["revision"])
}

fn number(value: &Value) -> u64 {
    value.as_str().unwrap().parse().unwrap()
}
