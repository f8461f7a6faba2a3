//! The status page: why an object is, or is not, being reconciled.

use crate::base::sync::Arc;
use crate::informers::informer::InformerHealth;
use crate::operators::controller::rollout::RolloutStatus;
use crate::operators::controller::{ControllerCore, ControllerStatus, KeyProblem};
use crate::operators::manager::handle::ManagerHandle;
use crate::operators::manager::task::{RunWhen, Task, TaskState};
use crate::operators::metrics::errors;
use crate::operators::sharding::ShardStatus;
use informer_core::Key;
use std::fmt::Display;
use std::time::{Duration, Instant};

/// Per controller.
const MAX_KEYS: usize = 200;
/// Per table cell.
const MAX_CHARS: usize = 1_000;

/// A controller counts as blocked if none of its workers has become free for this long.
const BLOCKED_AFTER: Duration = Duration::from_secs(1);

const HEAD: &str = concat!(
    "<!doctype html>\n<html lang=\"en\"><meta charset=\"utf-8\"><meta name=\"viewport\" content=\"width=device-width\">",
    "<title>Operator status</title><style>",
    include_str!("status_page.css"),
    "</style>",
);

/// Renders the status page as HTML.
pub(super) fn render(manager: &ManagerHandle) -> String {
    let factory = manager.factory();
    let mut page = Page(HEAD.into());
    let controllers = manager.gather(|factory| factory.controllers());
    let statuses: Vec<_> = controllers.iter().map(|controller| (&**controller, controller.status())).collect();
    let shards = manager.0.shard_statuses.lock().clone();
    page.element("h1", "Operator status");
    page.element("p", summary(manager, &statuses, &shards));
    page.table(
        "Running reconciles",
        ["Controller", "Key", "Running for"],
        statuses.iter().flat_map(|(controller, status)| {
            status
                .running
                .iter()
                .take(MAX_KEYS)
                .map(|(key, age)| [controller.name().into(), key.to_string(), seconds(*age)])
        }),
    );

    let problems: Vec<_> = controllers.iter().map(|one| (one.name(), one.problems(MAX_KEYS + 1))).collect();
    page.table(
        "Failing and waiting keys",
        ["Controller", "Key", "Trigger", "Failures", "Last error", "Next retry"],
        problems.iter().flat_map(|(name, keys)| keys.iter().take(MAX_KEYS).map(|key| problem_row(name, key))),
    );
    for (name, _) in problems.iter().filter(|(_, keys)| keys.len() > MAX_KEYS) {
        page.element("p", format_args!("Only the first {MAX_KEYS} keys of {name} are shown."));
    }
    page.element("p", "For one key, open /status/NAMESPACE/NAME, or /status/NAME if it is cluster-scoped.");
    add_rollouts(&mut page, &controllers);
    page.table(
        "Controllers",
        ["Name", "State", "Queued", "Delayed", "Busy workers", "Longest running", "Reconciles", "Errors"],
        statuses.iter().map(|(controller, status)| controller_row(controller, status)),
    );
    page.table(
        "Informers",
        ["Scope", "State", "Objects", "Undecodable", "Relists", "Last contact", "Last error"],
        manager
            .gather(|factory| factory.health().informers)
            .iter()
            .map(|informer| informer_row(informer, factory.clock().instant_now())),
    );
    page.table(
        "Leader election",
        ["Lease", "This replica", "Leader", "Last error"],
        manager.elector().map(|elector| {
            let leader = elector.holder().unwrap_or_else(|| "unknown".into());
            [elector.key().to_string(), elector.identity().into(), leader, elector.last_error().unwrap_or_default()]
        }),
    );
    if !shards.is_empty() {
        page.table(
            "Shards",
            ["Group", "Shard", "Holder", "On this replica", "Last error"],
            shards.into_iter().map(shard_row),
        );
    }
    let tasks = manager.0.tasks.all();
    if !tasks.is_empty() {
        page.table("Tasks", ["Name", "Runs", "State"], tasks.iter().map(|task| task_row(task)));
    }
    let checks = [manager.0.readiness.statuses(), manager.0.liveness.statuses()].concat();
    if !checks.is_empty() {
        page.table("Health checks", ["Name", "Probe", "Last result"], checks);
    }
    page.0
}

fn add_rollouts(page: &mut Page, controllers: &[Arc<ControllerCore>]) {
    let rollouts: Vec<_> = controllers.iter().filter_map(|one| Some((one.name(), one.rollout_status()?))).collect();
    if rollouts.is_empty() {
        return;
    }
    let counts = |rollout: &RolloutStatus| {
        let counts = rollout.counts.iter().filter(|(_, count)| *count > 0);
        counts.map(|(phase, count)| format!("{count} {}", phase.name())).collect::<Vec<_>>().join(", ")
    };
    page.table(
        "Rollouts",
        ["Controller", "Revision", "Parents"],
        rollouts.iter().map(|(name, rollout)| [name.to_string(), rollout.summary.clone(), counts(rollout)]),
    );
    page.table(
        "Parents that are changing",
        ["Controller", "Key", "State", "Revisions", "For"],
        rollouts.iter().flat_map(|(name, rollout)| {
            rollout.changing.iter().take(MAX_KEYS).map(|(key, state, age)| {
                [name.to_string(), key.to_string(), state.phase.name().into(), state.message(), seconds(*age)]
            })
        }),
    );
}

/// The page of one key. `path` is the percent-encoded rest of the URL after `/status/`.
pub(super) fn render_key(manager: &ManagerHandle, path: &str) -> String {
    let path = percent_encoding::percent_decode_str(path).decode_utf8_lossy();
    let mut page = Page(HEAD.into());
    let key = match path.parse::<Key>() {
        Ok(key) => key,
        Err(error) => {
            page.element("p", error);
            return page.0;
        }
    };
    let mut is_known = false;
    for controller in manager.gather(|factory| factory.controllers()) {
        let details = controller.key_details(&key);
        let running = controller.status().running.into_iter().find(|(running, _)| *running == key);
        let problems: Vec<_> =
            controller.problems(usize::MAX).into_iter().filter(|problem| problem.key == key).collect();
        if details.runs.is_empty() && running.is_none() && problems.is_empty() {
            continue;
        }
        is_known = true;
        page.element("h1", format_args!("{key} in {}", controller.name()));
        running.iter().for_each(|(_, age)| page.element("p", format_args!("Running for {}.", seconds(*age))));
        problems.iter().for_each(|problem| page.element("p", &problem.message));
        page.table("Recent runs", ["Ended", "Trigger", "Duration", "Result"], details.runs);
        page.table("Dependencies", ["Informer", "Read"], details.reads.into_iter().take(MAX_KEYS));
        page.table("Children", ["Kind", "Key", "Last written", "State"], details.children.into_iter().take(MAX_KEYS));
    }
    if !is_known {
        page.element("p", format_args!("This replica has not reconciled {key}, or the object does not exist."));
    }
    page.0
}

/// Says whether this replica reconciles, and if not, why.
fn summary(
    manager: &ManagerHandle,
    controllers: &[(&ControllerCore, ControllerStatus)],
    shards: &[ShardStatus],
) -> String {
    if manager.stop_reason().is_some() || manager.has_failed() {
        return "This replica is stopping and starts no more reconciles.".into();
    } else if let Some(error) = manager.0.check_error().filter(|_| !manager.has_synced()) {
        return format!("This replica does not reconcile yet: {error}.");
    } else if !manager.has_synced() {
        return "This replica does not reconcile until all informers have synced.".into();
    }
    let assigned: Vec<_> =
        controllers.iter().filter(|(controller, _)| manager.is_leader() || controller.shard.is_some()).collect();
    let stalls: Vec<_> = assigned.iter().filter_map(|(controller, status)| stall(controller, status)).collect();
    let state = if assigned.is_empty() && !shards.is_empty() {
        "runs no shard and does not reconcile."
    } else if assigned.is_empty() && !manager.is_leader() {
        "is a standby and does not reconcile. Failing keys are listed on the leader's page."
    } else if assigned.is_empty() {
        "has no running controller."
    } else if stalls.len() == assigned.len() {
        "cannot start a reconcile."
    } else if !stalls.is_empty() {
        "cannot start a reconcile in some controllers."
    } else {
        "is reconciling."
    };
    let error = shards.iter().find_map(|shard| shard.error.clone()).or_else(|| manager.elector()?.last_error());
    let error = error.map(|error| format!(" A Lease request failed: {error}")).unwrap_or_default();
    format!("This replica {state}{}{error}", stalls.concat())
}

/// A sentence on why the controller cannot start a reconcile, if it cannot.
fn stall(controller: &ControllerCore, status: &ControllerStatus) -> Option<String> {
    let reason = inactive_state(controller, status).or_else(|| {
        let (_, age) =
            status.running.last().filter(|(_, age)| status.active == status.workers && *age >= BLOCKED_AFTER)?;
        Some(format!("every worker has been busy for at least {}", seconds(*age)))
    })?;
    Some(format!(" {}: {reason}.", controller.name()))
}

fn inactive_state(controller: &ControllerCore, status: &ControllerStatus) -> Option<String> {
    if controller.is_stopping() {
        Some("stopped".into())
    } else if status.unsynced_sources.is_empty() {
        status.paused.clone()
    } else {
        Some(format!("waiting for informers: {}", status.unsynced_sources.join("; ")))
    }
}

fn shard_row(shard: ShardStatus) -> [String; 5] {
    let holder = shard.holder.unwrap_or_else(|| if shard.error.is_some() { "unknown" } else { "none" }.into());
    [shard.group.to_string(), shard.index.to_string(), holder, shard.state.into(), shard.error.unwrap_or_default()]
}

fn task_row(task: &Task) -> [String; 3] {
    let when = match task.when {
        RunWhen::BeforeSync => "before the caches sync",
        RunWhen::AfterSync => "after the caches sync",
        RunWhen::Leader => "on the leader",
    };
    let state = match task.state() {
        TaskState::NotStarted => "not started",
        TaskState::Starting(_) | TaskState::Running if task.is_stopping() => "stopping",
        TaskState::Starting(_) | TaskState::Running => "running",
        TaskState::Finished => "finished",
        TaskState::Failed => "failed; see the log",
        TaskState::Cancelled => "cancelled",
    };
    [task.name.clone(), when.into(), state.into()]
}

fn problem_row(controller: &str, problem: &KeyProblem) -> [String; 6] {
    let KeyProblem { key, trigger, attempts, message, retry_in, .. } = problem;
    let retry = retry_in.map_or("after a change".into(), |delay| format!("in {}", seconds(delay)));
    [controller.into(), key.to_string(), trigger.clone(), attempts.to_string(), message.clone(), retry]
}

fn controller_row(controller: &ControllerCore, status: &ControllerStatus) -> [String; 8] {
    [
        controller.name().into(),
        inactive_state(controller, status).unwrap_or_else(|| "running".into()),
        status.depth.to_string(),
        status.delayed.to_string(),
        if status.workers == usize::MAX {
            status.active.to_string()
        } else {
            format!("{} of {}", status.active, status.workers)
        },
        if status.active > 0 { seconds(status.longest_running) } else { String::new() },
        status.counts.reconciles.to_string(),
        errors(&status.counts).to_string(),
    ]
}

/// The cells of one informer's row. They must not quote the content of an object.
fn informer_row(informer: &InformerHealth, now: Instant) -> [String; 7] {
    let age = |since| seconds(now.saturating_duration_since(since));
    let state = match informer.degraded_since {
        _ if !informer.synced => format!("not synced ({})", informer.phase),
        _ if !informer.blocked_by.is_empty() => format!("blocked by {}", informer.blocked_by.join(", ")),
        Some(since) => format!("stale for {} ({})", age(since), informer.phase),
        None if informer.not_installed => "not installed".into(),
        None => informer.phase.to_string(),
    };
    // Other messages, such as decode errors, may quote an object.
    let error = informer.failure.as_ref().map(|failure| match failure.code {
        400..500 => format!("{} {}: {}", failure.code, failure.reason, failure.message),
        _ => format!("{}; see the log", failure.reason),
    });
    [
        informer.subject.clone(),
        state,
        informer.objects.to_string(),
        informer.quarantined.to_string(),
        informer.relists.to_string(),
        informer.last_contact.map_or("never".into(), |at| format!("{} ago", age(at))),
        error.unwrap_or_default(),
    ]
}

fn seconds(duration: Duration) -> String {
    format!("{:.1} s", duration.as_secs_f64())
}

/// HTML under construction. All variable text goes through [`element`](Self::element), and none into attributes.
struct Page(String);

impl Page {
    fn element(&mut self, tag: &'static str, text: impl Display) {
        let mut text = text.to_string();
        if let Some((end, _)) = text.char_indices().nth(MAX_CHARS) {
            text.replace_range(end.., "…");
        }
        let text = text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;");
        self.0 += &format!("<{tag}>{text}</{tag}>");
    }

    fn table<const N: usize>(&mut self, title: &str, columns: [&str; N], rows: impl IntoIterator<Item = [String; N]>) {
        self.element("h2", title);
        let mut rows = rows.into_iter().peekable();
        if rows.peek().is_none() {
            return self.element("p", "None.");
        }
        self.0 += "<div><table><tr>";
        columns.iter().for_each(|column| self.element("th", column));
        for row in rows {
            self.0 += "</tr>\n<tr>";
            row.iter().for_each(|cell| self.element("td", cell));
        }
        self.0 += "</tr></table></div>\n";
    }
}
