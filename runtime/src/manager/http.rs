//! The manager's HTTP endpoints.

mod server;
mod status_page;

pub(super) use server::Server;

use super::exit::ManagerError;
use super::handle::ManagerHandle;
use super::options::HttpOptions;
use http::StatusCode;
use prometheus_client::encoding::prometheus_text;
use prometheus_client::registry::Registry;
use server::Content;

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
    let route = move |path: &str| match path {
        "/healthz" => probe(handle.is_healthy(), "an informer panicked, or the Lease was lost"),
        "/readyz" => probe(handle.is_ready(), "the caches have not synced, or the manager is stopping"),
        "/metrics" => metrics(&registry),
        "/status" if status_page => Content::ok("text/html; charset=utf-8", status_page::render(&handle)),
        path if status_page && path.starts_with("/status/") => {
            Content::ok("text/html; charset=utf-8", status_page::render_key(&handle, &path["/status/".len()..]))
        }
        _ => Content::text(StatusCode::NOT_FOUND, "not found; try /healthz, /readyz or /metrics"),
    };
    let server = Server::start(address, route).map_err(|error| ManagerError::Listen(address, error))?;
    manager.0.address.get_or_init(|| server.address());
    Ok(Some(server))
}

fn probe(passes: bool, failure: &str) -> Content {
    if passes { Content::text(StatusCode::OK, "ok") } else { Content::text(StatusCode::SERVICE_UNAVAILABLE, failure) }
}

fn metrics(registry: &Registry) -> Content {
    let mut body = String::new();
    match prometheus_text::encode(&mut body, registry) {
        Ok(()) => Content::ok("text/plain; version=0.0.4; charset=utf-8", body),
        Err(_) => Content::text(StatusCode::INTERNAL_SERVER_ERROR, "a metric in the registry could not be encoded"),
    }
}
