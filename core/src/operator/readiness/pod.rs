//! The rule for Pods. A Pod stays `Ready` after a change of its image, until the kubelet has stopped the old container.
//!
//! `status.observedGeneration` only shows that the kubelet has seen the change, so the images are compared on every version.

use super::Readiness;
use super::evidence::{Finding, LastWrite};
use super::image::{Comparison, compare};
use super::status::{condition, explanation, is_current, is_outdated, not_observed};
use crate::operator::json::{items, text};
use alloc::format;
use serde_json::Value;

/// A runtime may report any tag of an image that has several. If a Pod is still ready this long after its grace period, the
/// kubelet has had no container to replace. An unresponsive kubelet would have cost the Pod its `Ready` within a minute.
const ALIAS_AFTER_SECONDS: u64 = 300;

const DEFAULT_GRACE_SECONDS: u64 = 30;

pub(super) fn examine(write: &LastWrite<'_>) -> Finding {
    let pod = write.object;
    let ready = condition(pod, "Ready");
    Finding::Final(match text(&pod["status"]["phase"]) {
        "Succeeded" => Readiness::ready(),
        "Failed" => Readiness::failed("PodFailed", explanation(&pod["status"], "it has failed")),
        _ if ready["status"] != "True" => Readiness::in_progress("NotReady", explanation(ready, "it is not ready")),
        _ if is_outdated(ready, pod) => not_observed(),
        _ if write.has_first_spec() => Readiness::ready(),
        _ => return examine_containers(write, ready),
    })
}

fn examine_containers(write: &LastWrite<'_>, ready: &Value) -> Finding {
    let pod = write.object;
    let mut has_restarted = false;
    let mut are_all_known = true;
    for (container, status) in running_containers(pod) {
        // A container that has started since the write has the new spec, whatever its image is called.
        if write.precedes(&status["state"]["running"]["startedAt"]) {
            has_restarted = true;
            continue;
        }
        match compare(text(&container["image"]), text(&status["image"]), text(&status["imageID"])) {
            Comparison::Same => {}
            Comparison::Unknown => are_all_known = false,
            Comparison::Different => return other_image(write, container, status),
        }
    }
    let is_observed = is_current(&pod["status"], pod) || is_current(ready, pod);
    if are_all_known && (is_observed || has_restarted || write.precedes(&ready["lastTransitionTime"])) {
        return Finding::Final(Readiness::ready());
    }
    Finding::Undated { readiness: Readiness::ready(), written: write.time }
}

/// The containers and sidecars, each with its status or null. Other init containers do not run again for a new image.
fn running_containers(pod: &Value) -> impl Iterator<Item = (&Value, &Value)> {
    let sidecars = items(&pod["spec"]["initContainers"]).iter().filter(|init| init["restartPolicy"] == "Always");
    items(&pod["spec"]["containers"]).iter().chain(sidecars).map(|container| {
        let lists = ["containerStatuses", "initContainerStatuses"].map(|list| items(&pod["status"][list]));
        let status = lists.into_iter().flatten().find(|status| status["name"] == container["name"]);
        (container, status.unwrap_or(&Value::Null))
    })
}

fn other_image(write: &LastWrite<'_>, container: &Value, status: &Value) -> Finding {
    let name = text(&container["name"]);
    let message = format!("container {name} runs {}, not {}", text(&status["image"]), text(&container["image"]));
    let grace = write.object["spec"]["terminationGracePeriodSeconds"].as_u64().unwrap_or(DEFAULT_GRACE_SECONDS);
    let alias_from = write.time.map(|written| written.saturating_add(grace).saturating_add(ALIAS_AFTER_SECONDS));
    Finding::OtherImage { readiness: Readiness::in_progress("Updating", message), alias_from }
}
