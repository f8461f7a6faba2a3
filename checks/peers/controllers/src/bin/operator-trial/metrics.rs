//! Counts requests with the API server's `apiserver_request_total` metric, and tells when an operator is idle.

use crate::process::Operator;
use informer_controller_sides::Result;
use informer_peers::operator::Usage;
use informer_tokio::Client;
use informer_tokio::monitoring::Verb;
use informer_tokio::requests::Operation;
use std::time::Duration;

/// An operator is idle when it has written nothing for this long, and has used at most [`IDLE_CPU_S`].
const IDLE: Duration = Duration::from_secs(3);
/// Enough for renewing a Lease.
const IDLE_CPU_S: f64 = 0.05;
/// More than this means that the controller manager is still changing the children.
const IDLE_SERVER_CPU_S: f64 = 0.6;
/// If no Pod starts, the example never stops listing them. These allow for one list and its reconciles.
const POD_LIST_CPU_S: f64 = 0.005;
const POD_LIST_SERVER_CPU_S: f64 = 0.02;

/// Returns the requests and the CPU time since the server started, including failed ones.
///
/// The metric does not name the client, and the server sends requests to itself, so only the operator's resources count.
pub(crate) async fn requests(client: &Client) -> Result<Usage> {
    let text = text(client).await?;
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
            ("", "pods") if label("verb=") == "LIST" => {
                usage.pod_lists += count.parse::<f64>()?;
                continue;
            }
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

/// Returns the server's metrics in the Prometheus text format.
pub(crate) async fn text(client: &Client) -> Result<String> {
    Ok(String::from_utf8(client.execute(Operation::raw(Verb::Get, "/metrics")?).await?)?)
}

/// Returns the [`totals`] once the operator has worked off its queued keys and Events.
pub(crate) async fn wait_until_idle(client: &Client, operator: &mut Operator) -> Result<Usage> {
    let mut last = totals(client, operator).await?;
    loop {
        tokio::time::sleep(IDLE).await;
        let now = totals(client, operator).await?;
        let used = since(last, now);
        operator.check(&format!("it became idle; its last {IDLE:?} had {used:?}"))?;
        if used.writes + used.events == 0.0
            && used.cpu_s <= IDLE_CPU_S + used.pod_lists * POD_LIST_CPU_S
            && used.server_cpu_s <= IDLE_SERVER_CPU_S + used.pod_lists * POD_LIST_SERVER_CPU_S
        {
            return Ok(now);
        }
        last = now;
    }
}

/// The counters of the server and the operator, each since its start.
pub(crate) async fn totals(client: &Client, operator: &Operator) -> Result<Usage> {
    let cost = operator.cost()?;
    Ok(Usage { cpu_s: cost.cpu_s, peak_mib: cost.peak_mib, ..requests(client).await? })
}

pub(crate) fn since(before: Usage, now: Usage) -> Usage {
    Usage {
        cpu_s: now.cpu_s - before.cpu_s,
        peak_mib: now.peak_mib,
        writes: now.writes - before.writes,
        events: now.events - before.events,
        reads: now.reads - before.reads,
        pod_lists: now.pod_lists - before.pod_lists,
        server_cpu_s: now.server_cpu_s - before.server_cpu_s,
    }
}
