//! Records the requests that a test's simulators receive, and its plans, if `INFORMER_RECORD_REQUESTS` names a folder.
//!
//! Each test appends lines of JSON to a file of its name. `checks/system/compare-requests` normalizes and compares them.

use informer_operator::Plan;
use informer_sim::__private::{enable_stable_uids, observe_requests};
use informer_sim::{HttpRequest, Server};
use informer_testkit::Cluster;
use serde_json::{Value, json};
use std::fs::{self, File};
use std::io::Write;
use std::path::PathBuf;
use std::{env, thread};

/// [`Cluster::simulated`], with [`record_requests`].
pub fn simulated_cluster() -> Cluster {
    let cluster = Cluster::simulated().unwrap();
    cluster.server(record_requests);
    cluster
}

/// Records each request that `server` receives from now on.
pub fn record_requests(server: &mut Server) {
    let Some(file) = open_recording() else { return };
    // A child's hash covers its parent's uid, which would otherwise depend on the order of all creates and watches.
    enable_stable_uids(server);
    observe_requests(server, move |request| append(&file, &describe(request)));
}

/// Records both forms of a plan's output.
pub fn record_plan(plan: &Plan) {
    let Some(file) = open_recording() else { return };
    append(&file, &json!({"plan": plan.to_string(), "json": plan.to_json(), "exitCode": plan.exit_code()}));
}

/// The test harness names each test's thread after the test. Threads without a name share one file.
fn open_recording() -> Option<File> {
    let folder = PathBuf::from(env::var_os("INFORMER_RECORD_REQUESTS")?);
    // Cargo runs each test binary in the folder of its own package.
    assert!(folder.is_absolute(), "INFORMER_RECORD_REQUESTS must be an absolute path, but is {folder:?}");
    fs::create_dir_all(&folder).unwrap();

    let test = thread::current().name().unwrap_or("unnamed").replace("::", ".");
    Some(File::options().create(true).append(true).open(folder.join(test + ".jsonl")).unwrap())
}

fn describe(request: &HttpRequest) -> Value {
    let header = |wanted: &str| request.headers.iter().find(|(name, _)| name == wanted).map(|(_, value)| value);
    json!({
        "verb": request.method,
        "path": request.path,
        "query": request.query,
        "accept": header("accept"),
        "contentType": header("content-type"),
        "body": String::from_utf8_lossy(&request.body),
    })
}

/// Writes the line in one call, because a test's servers share the file.
fn append(mut file: &File, entry: &Value) {
    file.write_all(format!("{entry}\n").as_bytes()).unwrap();
}
