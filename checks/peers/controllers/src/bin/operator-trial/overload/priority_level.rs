//! Puts all requests of the operator, including those for its Lease, into a priority level with few seats.

use super::{account, post, wait_for_effect};
use crate::metrics;
use informer_controller_sides::Result;
use informer_tokio::Client;
use serde_json::json;

const API: &str = "/apis/flowcontrol.apiserver.k8s.io/v1";
const NAME: &str = "app-operator";
const SEATS: usize = 5;
/// The server divides its 600 seats among these and the 245 shares of the built-in levels, and rounds up.
const SHARES: usize = 2;

/// Creates the FlowSchema and its level, and fails unless the server gives that level [`SEATS`] seats.
pub(super) async fn create(client: &Client) -> Result {
    let everything =
        json!({"verbs": ["*"], "apiGroups": ["*"], "resources": ["*"], "namespaces": ["*"], "clusterScope": true});
    let subject = json!({"kind": "User", "user": {"name": account::user_name()}});
    let schema = json!({
        "metadata": {"name": NAME},
        "spec": {
            "priorityLevelConfiguration": {"name": NAME},
            // Before every built-in schema that matches a ServiceAccount.
            "matchingPrecedence": 50,
            "rules": [{"subjects": [subject], "resourceRules": [everything]}],
        },
    });
    post(client, &format!("{API}/flowschemas"), &schema).await?;

    let limited = json!({
        "nominalConcurrencyShares": SHARES,
        // By default, a level borrows the seats that other levels do not use.
        "borrowingLimitPercent": 0,
        "limitResponse": {"type": "Queue", "queuing": {}},
    });
    let level = json!({"metadata": {"name": NAME}, "spec": {"type": "Limited", "limited": limited}});
    post(client, &format!("{API}/prioritylevelconfigurations"), &level).await?;

    let expected = format!("apiserver_flowcontrol_current_limit_seats{{priority_level=\"{NAME}\"}} {SEATS}");
    let has_seats = async || Ok(metrics::text(client).await?.lines().any(|line| line == expected));
    wait_for_effect(&format!("a limit of {SEATS} seats"), has_seats).await
}
