//! The stable built-in resources that kube-apiserver stores, and how each is served.

use crate::config::Options;
use informer_core::object::Resource;
use std::sync::LazyLock;

// Each line has the API version, plural, kind and traits of one resource:
//
// - `cluster`: it is not namespaced.
// - `status`: it has the status subresource.
// - `generation`: the server counts generations.
// - `upsert`: an update creates a missing object.
// - `versioned`: an update must name a resource version.
// - `short=` and `category=`: further names in discovery.

/// Resources that a program cannot also register itself.
const FIXED: &str = "\
v1 namespaces Namespace cluster status short=ns
v1 nodes Node cluster status short=no
v1 persistentvolumes PersistentVolume cluster status short=pv
v1 pods Pod status generation short=po category=all
v1 configmaps ConfigMap short=cm
v1 secrets Secret
v1 services Service status upsert short=svc category=all
v1 endpoints Endpoints upsert short=ep
v1 events Event upsert short=ev
v1 serviceaccounts ServiceAccount short=sa
v1 persistentvolumeclaims PersistentVolumeClaim status short=pvc
v1 replicationcontrollers ReplicationController status generation short=rc category=all
apps/v1 deployments Deployment status generation short=deploy category=all
apps/v1 replicasets ReplicaSet status generation short=rs category=all
apps/v1 statefulsets StatefulSet status generation short=sts category=all
apps/v1 daemonsets DaemonSet status generation short=ds category=all
batch/v1 jobs Job status generation category=all
batch/v1 cronjobs CronJob status generation short=cj category=all
coordination.k8s.io/v1 leases Lease upsert versioned
discovery.k8s.io/v1 endpointslices EndpointSlice generation
networking.k8s.io/v1 ingresses Ingress status generation short=ing";

/// Resources that a program may register itself, before or after `register_common`.
const REPLACEABLE: &str = "\
events.k8s.io/v1 events Event upsert short=ev
networking.k8s.io/v1 networkpolicies NetworkPolicy generation short=netpol
policy/v1 poddisruptionbudgets PodDisruptionBudget status generation versioned short=pdb
rbac.authorization.k8s.io/v1 roles Role upsert
rbac.authorization.k8s.io/v1 rolebindings RoleBinding upsert
rbac.authorization.k8s.io/v1 clusterroles ClusterRole cluster upsert
rbac.authorization.k8s.io/v1 clusterrolebindings ClusterRoleBinding cluster upsert";

/// Replaceable resources that are listed after a program's own, so that a search by kind or plural finds those first.
const RARE: &str = "\
v1 limitranges LimitRange upsert short=limits
v1 podtemplates PodTemplate generation
v1 resourcequotas ResourceQuota status short=quota
admissionregistration.k8s.io/v1 mutatingadmissionpolicies MutatingAdmissionPolicy cluster generation versioned category=api-extensions
admissionregistration.k8s.io/v1 mutatingadmissionpolicybindings MutatingAdmissionPolicyBinding cluster generation versioned category=api-extensions
admissionregistration.k8s.io/v1 mutatingwebhookconfigurations MutatingWebhookConfiguration cluster generation versioned category=api-extensions
admissionregistration.k8s.io/v1 validatingadmissionpolicies ValidatingAdmissionPolicy cluster status generation versioned category=api-extensions
admissionregistration.k8s.io/v1 validatingadmissionpolicybindings ValidatingAdmissionPolicyBinding cluster generation versioned category=api-extensions
admissionregistration.k8s.io/v1 validatingwebhookconfigurations ValidatingWebhookConfiguration cluster generation versioned category=api-extensions
apiregistration.k8s.io/v1 apiservices APIService cluster status versioned category=api-extensions
apps/v1 controllerrevisions ControllerRevision
autoscaling/v2 horizontalpodautoscalers HorizontalPodAutoscaler status short=hpa category=all
autoscaling/v1 horizontalpodautoscalers HorizontalPodAutoscaler status short=hpa category=all
certificates.k8s.io/v1 certificatesigningrequests CertificateSigningRequest cluster status short=csr
flowcontrol.apiserver.k8s.io/v1 flowschemas FlowSchema cluster status generation
flowcontrol.apiserver.k8s.io/v1 prioritylevelconfigurations PriorityLevelConfiguration cluster status generation
networking.k8s.io/v1 ingressclasses IngressClass cluster generation
networking.k8s.io/v1 ipaddresses IPAddress cluster short=ip
networking.k8s.io/v1 servicecidrs ServiceCIDR cluster status
node.k8s.io/v1 runtimeclasses RuntimeClass cluster upsert versioned
resource.k8s.io/v1 deviceclasses DeviceClass cluster generation
resource.k8s.io/v1 resourceclaims ResourceClaim status
resource.k8s.io/v1 resourceclaimtemplates ResourceClaimTemplate
resource.k8s.io/v1 resourceslices ResourceSlice cluster generation
scheduling.k8s.io/v1 priorityclasses PriorityClass cluster generation short=pc
storage.k8s.io/v1 csidrivers CSIDriver cluster versioned
storage.k8s.io/v1 csinodes CSINode cluster versioned
storage.k8s.io/v1 csistoragecapacities CSIStorageCapacity versioned
storage.k8s.io/v1 storageclasses StorageClass cluster short=sc
storage.k8s.io/v1 volumeattachments VolumeAttachment cluster status versioned
storage.k8s.io/v1 volumeattributesclasses VolumeAttributesClass cluster short=vac";

/// Every server has this one.
const DEFINITIONS: &str = "apiextensions.k8s.io/v1 customresourcedefinitions CustomResourceDefinition cluster status \
    generation versioned short=crd short=crds category=api-extensions";

/// Which of the lists above a resource is in.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Tier {
    Always,
    Fixed,
    Replaceable,
    Rare,
}

/// One built-in resource.
#[derive(Debug)]
pub(crate) struct Builtin {
    pub(crate) resource: Resource,
    pub(crate) tier: Tier,
    traits: Vec<&'static str>,
}

pub(crate) static BUILTINS: LazyLock<Vec<Builtin>> = LazyLock::new(|| {
    let lists =
        [(Tier::Always, DEFINITIONS), (Tier::Fixed, FIXED), (Tier::Replaceable, REPLACEABLE), (Tier::Rare, RARE)];
    lists.into_iter().flat_map(|(tier, list)| list.lines().map(move |line| Builtin::parse(tier, line))).collect()
});

impl Builtin {
    fn parse(tier: Tier, line: &'static str) -> Self {
        let mut words: Vec<&str> = line.split(' ').collect();
        let traits = words.split_off(3);
        let (group, version) = words[0].split_once('/').unwrap_or(("", words[0]));
        let resource = Resource::dynamic(group, version, words[1], words[2], !traits.contains(&"cluster"));
        Builtin { resource, tier, traits }
    }

    /// The built-in resource with this group and plural, in any version.
    pub(crate) fn of(resource: &Resource) -> Option<&'static Builtin> {
        BUILTINS.iter().find(|it| it.resource.plural == resource.plural && it.resource.group == resource.group)
    }

    pub(crate) fn has(&self, name: &str) -> bool {
        self.traits.contains(&name)
    }

    /// The values of the traits that start with `prefix`.
    pub(crate) fn values(&self, prefix: &str) -> Vec<String> {
        self.traits.iter().filter_map(|word| word.strip_prefix(prefix)).map(str::to_owned).collect()
    }

    pub(crate) fn options(&self) -> Options {
        Options { custom: false, status_subresource: self.has("status") }
    }
}

/// True for the built-in resources whose responses a real server computes instead of storing them.
pub(crate) fn is_computed(group: &str, plural: &str) -> bool {
    match group {
        "" => matches!(plural, "bindings" | "componentstatuses"),
        "authentication.k8s.io" | "authorization.k8s.io" => plural.ends_with("reviews"),
        _ => false,
    }
}
