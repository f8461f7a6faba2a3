//! Which fields of built-in kinds the server often leaves out.
//!
//! The tables say which fields can be omitted, but the server defaults or requires many of those. A warning must not name
//! one of them, so apart from numbers and booleans, only the fields that are listed here count.

use super::schema::{Empty, Field, Kind, Shape, Type};

/// Numbers that the server never leaves at zero: those of a probe, and of an object with a spec.
const NEVER_ZERO: &str = "generation timeoutSeconds periodSeconds successThreshold failureThreshold sizeBytes";

const STRINGS: &str = "containerID currentRevision externalName generateName host hostIP hostname ip message nodeName \
    nominatedNodeName note podCIDR podIP priorityClassName providerID reason subPath subdomain updateRevision value volumeName \
    workingDir";

const COLLECTIONS: &str = "active addresses allocatable allocatedResources annotations args binaryData capacity command \
    conditions containerStatuses data env envFrom ephemeralContainerStatuses ephemeralContainers externalIPs finalizers hard \
    hostIPs imagePullSecrets images ingress initContainerStatuses initContainers labels limits matchExpressions matchLabels \
    nodeSelector notReadyAddresses overhead ownerReferences podCIDRs podIPs ports requests secrets selector subsets taints tls \
    tolerations used volumeClaimTemplates volumeMounts volumes";

/// Go pointers without a default, and timestamps that can be `null`.
const UNSET: &str = "activeDeadlineSeconds affinity claimRef completionTime deletionTimestamp eventTime firstTimestamp \
    holderIdentity ingressClassName lastProbeTime lastScaleTime lastScheduleTime lastSuccessfulTime lastTimestamp livenessProbe \
    readinessProbe running startTime startupProbe targetRef terminated valueFrom waiting zone";

/// The exceptions to the lists above, as a kind and the end of a path. An empty kind stands for all.
const ALWAYS_SET: [(&str, &str); 10] = [
    ("", "spec.template.metadata.labels"),
    ("", "IPs[].ip"),
    ("Namespace", "metadata.labels"),
    ("PersistentVolume", "spec.capacity"),
    ("PersistentVolumeClaim", "spec.resources.requests"),
    ("ReplicationController", "spec.selector"),
    ("StatefulSet", "[].spec.resources.requests"),
    ("Event", "series.count"),
    ("ResourceClaim", ".count"),
    ("ResourceClaimTemplate", ".count"),
];

/// True if valid objects of `kind` can lack `field`, which is at `path`.
pub(super) fn is_often_omitted(kind: &Kind, path: &str, field: &Field) -> bool {
    let is_in = |names: &str| names.split(' ').any(|name| name == field.name);
    if ALWAYS_SET.iter().any(|(name, end)| (name.is_empty() || *name == kind.name) && path.ends_with(end)) {
        return false;
    }
    match (field.shape, field.empty) {
        // A list or map that is `null` reads as empty.
        (Shape::List | Shape::Map, empty) => empty == Empty::Keep && is_in(COLLECTIONS),
        (Shape::One, Empty::Omit) if matches!(field.element, Type::Bool | Type::Int32 | Type::Int64) => {
            !is_in(NEVER_ZERO)
        }
        (Shape::One, Empty::Omit) => is_in(STRINGS),
        (Shape::One | Shape::Inline, _) => is_in(UNSET),
    }
}
