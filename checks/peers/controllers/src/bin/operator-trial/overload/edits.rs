//! Times edits of healthy Apps while the operator retries the hung ones.

use crate::apps::Apps;
use crate::workload::REPLICAS;
use informer_controller_sides::Result;
use informer_peers::overload::Edits;
use std::sync::Arc;
use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

const EDITS: usize = 9;
/// Hung requests time out in waves, every 10 s. With this interval, each edit comes at another point of a wave.
const INTERVAL: Duration = Duration::from_secs(3);
/// A slower edit counts as having taken this long.
const TIMEOUT: Duration = Duration::from_secs(60);

/// Edits another App in each [`INTERVAL`], even if earlier edits are not deployed yet.
pub(super) async fn measure(apps: Apps) -> Result<Edits> {
    let apps = Arc::new(apps);
    let mut edits = JoinSet::new();
    for number in 0..EDITS {
        sleep(INTERVAL).await;
        let apps = Arc::clone(&apps);
        edits.spawn(async move { timeout(TIMEOUT, apps.time_edit(number, REPLICAS + 1)).await.unwrap_or(Ok(TIMEOUT)) });
    }
    let mut times = edits.join_all().await.into_iter().collect::<Result<Vec<_>>>()?;
    times.sort();
    Ok(Edits { median_s: times[EDITS / 2].as_secs_f64(), worst_s: times[EDITS - 1].as_secs_f64() })
}
