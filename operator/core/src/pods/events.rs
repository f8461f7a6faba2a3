//! [`EventQuery`]: the causes that only Events show.

use crate::json::text;
use crate::view::{MetadataView, Timestamp};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use serde_json::Value;

const FAILURES_TO_START: [&str; 6] = [
    "FailedCreate",
    "FailedMount",
    "FailedAttachVolume",
    "FailedMapVolume",
    "FailedCreatePodSandBox",
    "NetworkNotReady",
];

/// These show that the failures before them are over.
const SUCCESSES: [&str; 4] = ["SuccessfulCreate", "SuccessfulAttachVolume", "Pulling", "Pulled"];

/// The kubelet repeats a failure that lasts within this many seconds.
const REPEATED_WITHIN: u64 = 300;

/// Asks why a Pod is not created or not set up, or whether a probe has stopped a container.
pub(super) struct EventQuery {
    pub(super) uid: String,
    container: Option<String>,
}

impl EventQuery {
    pub(super) fn new(object: MetadataView<'_>, container: Option<&str>) -> Self {
        EventQuery { uid: object.uid().unwrap_or_default().into(), container: container.map(String::from) }
    }

    /// The details in the object's `events`, the latest first.
    pub(super) fn details(&self, events: &[Value]) -> Vec<String> {
        let time = |event: &Value| Timestamp(&event["lastTimestamp"]).seconds().unwrap_or(0);
        let successes = events.iter().filter(|event| SUCCESSES.contains(&text(&event["reason"])));
        let succeeded = successes.map(time).max().filter(|_| self.container.is_none());
        let mut found: Vec<_> = events.iter().filter_map(|event| Some((time(event), self.detail(event)?))).collect();
        found.sort_unstable();
        let latest = found.last().map_or(0, |(time, _)| *time);
        found.retain(|(time, _)| Some(*time) > succeeded && latest - time <= REPEATED_WITHIN);
        found.into_iter().rev().map(|(_, detail)| detail).collect()
    }

    fn detail(&self, event: &Value) -> Option<String> {
        let reason = text(&event["reason"]);
        let message = text(&event["message"]).trim_start_matches("(combined from similar events): ");
        let Some(container) = &self.container else {
            return FAILURES_TO_START.contains(&reason).then(|| without_pod_name(message).into());
        };
        // No field has the kind of probe. Unlike `Unhealthy`, this Event has none of the probe's output.
        let has_failed = |probe: &&str| message.starts_with(&format!("Container {container} failed {probe} probe"));
        let probe = ["liveness", "startup"].into_iter().find(has_failed).filter(|_| reason == "Killing")?;
        Some(format!("it fails its {probe} probe"))
    }
}

/// Each attempt has another generated name, or another id of a sandbox.
pub(super) fn without_pod_name(message: &str) -> &str {
    let refusal = ["\" is forbidden: ", "\" is invalid: "].into_iter().find_map(|words| message.split_once(words));
    let sandbox = || message.split_once("for sandbox \"")?.1.split_once("\": ");
    refusal.or_else(sandbox).map_or(message, |(_, rest)| rest)
}
