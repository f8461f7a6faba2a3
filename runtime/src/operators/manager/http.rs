//! The manager's HTTP endpoints.

#[cfg(target_os = "linux")]
mod process_metrics;
pub(crate) mod server;
mod status_page;

pub(super) use server::Server;

use super::checks::Checks;
use super::exit::ManagerError;
use super::handle::ManagerHandle;
use super::options::HttpOptions;
use http::StatusCode;
use informer_core::Escaped;
use prometheus_client::encoding::prometheus_text;
use prometheus_client::registry::Registry;
use server::Content;
use std::sync::Arc;

/// How many requests may render the metrics at once, and how many the status page. A user's collector can block for
/// ever, and must not use up the threads that the probes need.
const MAX_RENDERS: usize = 16;

const REJECTED: &str = "the API server rejects the credentials; see the log";

/// Starts the server, if the options have an address.
pub(super) fn serve(options: HttpOptions, manager: &ManagerHandle) -> Result<Option<Server>, ManagerError> {
    let HttpOptions { address, registry, status_page } = options;
    let Some(address) = address else {
        return match status_page || registry.is_some() {
            true => Err(ManagerError::InvalidOptions("status_page() and registry() require listen()".into())),
            false => Ok(None),
        };
    };
    let mut registry = registry.unwrap_or_default();
    manager.register_metrics(&mut registry);
    let handle = manager.clone();
    let scrapes = Arc::new(());
    let pages = Arc::new(());
    let route = move |path: &str| match path.trim_end_matches('/') {
        "/healthz" if handle.has_hung_controller() => {
            probe(false, "the reconciles of a controller hang; see the log", &handle.0.liveness)
        }
        "/healthz" if handle.has_halted_controller() => {
            probe(false, "a controller has stopped with one of its sources; see the log", &handle.0.liveness)
        }
        "/healthz" if handle.0.needs_new_credentials() => probe(false, REJECTED, &handle.0.liveness),
        "/healthz" => probe(!handle.has_failed(), "the manager has failed; see the log", &handle.0.liveness),
        "/readyz" if handle.0.is_rejected() => probe(false, REJECTED, &handle.0.readiness),
        "/readyz" if handle.0.lacks_something() => {
            probe(false, "a permission is missing, or a CRD is missing or outdated; see the log", &handle.0.readiness)
        }
        "/readyz" if handle.has_synced() && !handle.can_take_part() => {
            probe(false, "this replica has not shown that it may update its Leases; see the log", &handle.0.readiness)
        }
        "/readyz" if handle.has_synced() && !handle.can_shards_work() => {
            probe(false, "no shard has synced in this replica; see the log", &handle.0.readiness)
        }
        "/readyz" if handle.has_synced() && !handle.has_first_pass() => {
            probe(false, "a controller has not reconciled its first keys yet", &handle.0.readiness)
        }
        "/readyz" => {
            probe(handle.is_serving(), "the caches have not synced, or the manager is stopping", &handle.0.readiness)
        }
        "/metrics" => limited(&scrapes, || metrics(&registry)),
        "/status" if status_page => limited(&pages, || html(status_page::render(&handle))),
        path if status_page && path.starts_with("/status/") => {
            limited(&pages, || html(status_page::render_key(&handle, &path["/status/".len()..])))
        }
        _ => Content::text(StatusCode::NOT_FOUND, "not found; try /healthz, /readyz or /metrics"),
    };
    let server = Server::start(address, route).map_err(|error| ManagerError::Listen(address, error))?;
    manager.0.address.get_or_init(|| server.address());
    Ok(Some(server))
}

fn html(page: String) -> Content {
    Content::ok("text/html; charset=utf-8", page)
}

/// Names the failing checks in controller-runtime's format. Their errors are only logged, because anyone can read this.
fn probe(passes: bool, failure: &str, checks: &Checks) -> Content {
    let failing = checks.failing().into_iter().map(|name| format!("[-]{} failed: reason withheld", Escaped(&name)));
    let lines: Vec<_> = (!passes).then(|| failure.to_string()).into_iter().chain(failing).collect();
    match lines.is_empty() {
        true => Content::text(StatusCode::OK, "ok"),
        false => Content::text(StatusCode::SERVICE_UNAVAILABLE, &lines.join("\n")),
    }
}

/// Each running call holds a clone of `running`, which a panic releases too.
fn limited(running: &Arc<()>, render: impl FnOnce() -> Content) -> Content {
    let permit = Arc::clone(running);
    if Arc::strong_count(&permit) - 1 > MAX_RENDERS {
        return Content::text(
            StatusCode::SERVICE_UNAVAILABLE,
            "too many earlier requests for this path are still running",
        );
    }
    render()
}

fn metrics(registry: &Registry) -> Content {
    let mut body = String::new();
    if prometheus_text::encode(&mut body, registry).is_err() {
        return Content::text(StatusCode::INTERNAL_SERVER_ERROR, "a metric in the registry could not be encoded");
    }
    #[cfg(target_os = "linux")]
    process_metrics::append(&mut body);
    Content::ok("text/plain; version=0.0.4; charset=utf-8", body)
}
