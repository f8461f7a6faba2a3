//! The rule for Pods. A Pod stays `Ready` after a change of its image, until the kubelet has stopped the old container.
//!
//! `status.observedGeneration` only shows that the kubelet has seen the change, so the images are compared on every version.

use super::Readiness;
use super::evidence::{Finding, LastWrite};
use super::image::{Comparison, compare};
use super::status::{explanation, is_current, is_outdated, not_observed, whole_status};
use crate::view::{ConditionView, ContainerStatusView, ContainerView, PodView, condition};
use alloc::format;
use serde_json::Value;

/// A runtime may report any tag of an image that has several. If a Pod is still ready this long after its grace period, the
/// kubelet has had no container to replace. An unresponsive kubelet would have cost the Pod its `Ready` within a minute.
const ALIAS_AFTER_SECONDS: u64 = 300;

const DEFAULT_GRACE_SECONDS: u64 = 30;

pub(super) fn examine(write: &LastWrite<'_>) -> Finding {
    let pod = write.object;
    let ready = condition(pod, "Ready");
    Finding::Final(match PodView(pod).phase() {
        "Succeeded" => Readiness::ready(),
        "Failed" => Readiness::failed("PodFailed", explanation(whole_status(pod), "it has failed")),
        _ if !ready.is_true() => Readiness::in_progress("NotReady", explanation(ready, "it is not ready")),
        _ if is_outdated(ready, pod) => not_observed(),
        _ if write.has_first_spec() => Readiness::ready(),
        _ => return examine_containers(write, ready),
    })
}

fn examine_containers(write: &LastWrite<'_>, ready: ConditionView<'_>) -> Finding {
    let pod = write.object;
    let mut has_restarted = false;
    let mut are_all_known = true;
    for (container, status) in running_containers(PodView(pod)) {
        // A container that has started since the write has the new spec, whatever its image is called.
        if write.precedes(status.running_since()) {
            has_restarted = true;
            continue;
        }
        match compare(container.image().unwrap_or_default(), status.image(), status.image_id()) {
            Comparison::Same => {}
            Comparison::Unknown => are_all_known = false,
            Comparison::Different => return other_image(write, container, status),
        }
    }
    let is_observed = is_current(whole_status(pod), pod) || is_current(ready, pod);
    if are_all_known && (is_observed || has_restarted || write.precedes(ready.last_transition())) {
        return Finding::Final(Readiness::ready());
    }
    Finding::Undated { readiness: Readiness::ready(), written: write.time }
}

/// The containers and sidecars, each with its status or null. Other init containers do not run again for a new image.
fn running_containers(pod: PodView<'_>) -> impl Iterator<Item = (ContainerView<'_>, ContainerStatusView<'_>)> {
    let sidecars = pod.init_containers().filter(|init| init.restart_policy() == "Always");
    pod.containers().chain(sidecars).map(move |container| {
        let status = pod.all_statuses().find(|status| status.name() == container.name());
        (container, status.unwrap_or(ContainerStatusView(&Value::Null)))
    })
}

fn other_image(write: &LastWrite<'_>, container: ContainerView<'_>, status: ContainerStatusView<'_>) -> Finding {
    let name = container.name().unwrap_or_default();
    let message = format!("container {name} runs {}, not {}", status.image(), container.image().unwrap_or_default());
    let grace = PodView(write.object).grace_period_seconds().unwrap_or(DEFAULT_GRACE_SECONDS);
    let alias_from = write.time.map(|written| written.saturating_add(grace).saturating_add(ALIAS_AFTER_SECONDS));
    Finding::OtherImage { readiness: Readiness::in_progress("Updating", message), alias_from }
}
