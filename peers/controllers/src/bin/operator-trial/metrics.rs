//! Counts requests with the API server's `apiserver_request_total` metric.

use informer_controller_sides::Result;
use informer_peers::operator::Usage;
use informer_tokio::{Client, Operation, Verb};

/// Returns the requests and the CPU time since the server started, including failed ones.
///
/// The metric does not name the client, and the server sends requests to itself, so only the operator's resources count.
pub(crate) async fn requests(client: &Client) -> Result<Usage> {
    let text = String::from_utf8(client.execute(Operation::raw(Verb::Get, "/metrics")?).await?)?;
    let cpu = text.lines().find_map(|line| line.strip_prefix("process_cpu_seconds_total "));
    let server_cpu_s = cpu.ok_or("the server's metrics lack its CPU time")?.parse()?;
    let mut usage = Usage { server_cpu_s, ..Usage::default() };
    for (labels, count) in
        text.lines().filter_map(|line| line.strip_prefix("apiserver_request_total{")?.split_once("} "))
    {
        let label =
            |name| labels.split(',').find_map(|pair| pair.strip_prefix(name)).unwrap_or_default().trim_matches('"');
        let writes = match (label("group="), label("resource=")) {
            // Only the controller manager writes the status of a Deployment.
            ("apps", "deployments") if label("subresource=") == "status" => continue,
            ("example.com", "apps") | ("apps", "deployments") | ("", "services" | "secrets") => &mut usage.writes,
            ("events.k8s.io", "events") => &mut usage.events,
            _ => continue,
        };
        match label("verb=") {
            "WATCH" => {}
            "GET" | "LIST" => usage.reads += count.parse::<f64>()?,
            _ => *writes += count.parse::<f64>()?,
        }
    }
    // The Apps are created before the first call.
    if usage.writes == 0.0 { Err("the server's metrics show no writes".into()) } else { Ok(usage) }
}
