//! Generates many realistic objects and keeps changing them, to simulate a large cluster.
//!
//! ```
//! use informer_core::time::{Duration, Time};
//! use informer_sim::{Churn, Config, Fill, Server};
//!
//! let mut server = Server::new(Config::default());
//! server.register_common();
//! let fill: Fill = "pods=300:6900".parse().unwrap();
//! let pods = fill.apply(&mut server, 7).unwrap();
//! assert_eq!(server.count(&pods), 300);
//!
//! // Ten changes a second, for a second of virtual time.
//! let mut churn = Churn::new(&server, &pods, 10, 7);
//! let before = server.version();
//! churn.advance(&mut server, Time::ZERO + Duration::from_secs(1));
//! assert_eq!(server.version() - before, 10);
//! ```

use crate::server::Server;
use crate::status::Status;
use informer_core::object::{Key, Resource};
use informer_core::rng::Rng;
use informer_core::time::{Duration, Time};
use std::fmt::{self, Write};
use std::str::FromStr;

/// Number of namespaces that objects are spread over, as in the benchmarks' reference cluster.
const NAMESPACES: usize = 200;

/// Nodes that Pods are spread over.
const NODES: u64 = 5_000;

/// Values of the label `app`.
const APPS: [&str; 12] = [
    "api", "auth", "billing", "cart", "catalog", "checkout", "frontend", "gateway", "ingest", "mailer", "search",
    "worker",
];

/// The resource, number and size of the objects to generate. Parses from text such as `pods=100000:6900`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Fill {
    /// The resource, by its plural or `plural.group`.
    pub resource: String,
    /// The number of objects.
    pub count: usize,
    /// The approximate JSON size of one object. Each kind has a minimum, about 3 KiB for a Pod.
    pub bytes: usize,
}

/// The most bytes that a parsed [`Fill`] may ask for, so that a typo cannot exhaust memory. Each object counts 1 KiB on
/// top of its size.
pub const MAX_FILL: usize = 16 << 30;

impl FromStr for Fill {
    type Err = FillError;

    fn from_str(text: &str) -> Result<Self, FillError> {
        let error = || FillError(format!("{text:?} is not of the form RESOURCE=COUNT:BYTES, as in pods=100000:6900"));
        let (resource, size) = text.split_once('=').ok_or_else(error)?;
        let (count, bytes) = size.split_once(':').ok_or_else(error)?;
        let (Ok(count), Ok(bytes), false) = (count.parse(), bytes.parse(), resource.is_empty()) else {
            return Err(error());
        };
        let fill = Fill { resource: resource.into(), count, bytes };
        if fill.bytes.saturating_add(1024).saturating_mul(fill.count) > MAX_FILL {
            return Err(FillError(format!(
                "{text:?} would take more than {} GiB of memory: make fewer or smaller objects",
                MAX_FILL >> 30
            )));
        }
        Ok(fill)
    }
}

/// Why a server could not be filled.
#[derive(Clone, PartialEq, Eq)]
pub struct FillError(String);

impl fmt::Display for FillError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

informer_core::debug_is_display!(FillError);

impl std::error::Error for FillError {}

impl Fill {
    /// Creates the objects and returns their resource. Equal seeds give equal objects.
    ///
    /// # Errors
    ///
    /// If the server does not serve the resource, or rejects an object.
    pub fn apply(&self, server: &mut Server, seed: u64) -> Result<Resource, FillError> {
        let name = &self.resource;
        let resource = server
            .resources()
            .find(|resource| resource.to_string() == *name)
            .or_else(|| server.resources().find(|resource| resource.plural == name.as_str()))
            .cloned()
            .ok_or_else(|| {
                let served: Vec<String> = server.stored_resources().map(ToString::to_string).collect();
                FillError(format!("{name:?} is not served; available resources: {}", served.join(", ")))
            })?;
        let mut rng = Rng::derive(seed, name);
        for number in 0..self.count {
            let json = object(&resource, server.is_custom(&resource), number, self.bytes, &mut rng);
            server
                .put(&resource, &json)
                .map_err(|status: Status| FillError(format!("object {number} of {resource} was rejected: {status}")))?;
        }
        Ok(resource)
    }
}

/// Generates object `number`. Its name and namespace do not depend on `rng`.
fn object(resource: &Resource, custom: bool, number: usize, bytes: usize, rng: &mut Rng) -> String {
    let app = APPS[rng.below(APPS.len() as u64) as usize];
    let name = format!("{}-{number:06}", resource.kind.to_lowercase());
    let mut metadata = format!(r#""name":"{name}""#);
    if resource.namespaced {
        write!(metadata, r#","namespace":"ns-{}""#, number % NAMESPACES).expect("writing to a String cannot fail");
    }
    let hash = rng.below(1 << 36);
    let pod = resource.group.is_empty() && resource.plural == "pods";
    write!(
        metadata,
        r#","labels":{{"app":"{app}","app.kubernetes.io/name":"{app}","app.kubernetes.io/managed-by":"Helm","pod-template-hash":"{hash:09x}"}}"#
    )
    .expect("writing to a String cannot fail");
    let body = match (pod, custom) {
        (true, _) => pod_body(app, &name, rng),
        (false, true) => format!(r#""spec":{{"app":"{app}","size":{}}}"#, number % 10),
        (false, false) => format!(r#""data":{{"app":"{app}","number":"{number}"}}"#),
    };
    let managed = if pod { pod_managed_fields() } else { plain_managed_fields() };
    // The padding is random, like hashes and certificates, so that it does not compress unrealistically well.
    let rest = metadata.len() + body.len() + managed.len() + 330;
    let padding: String =
        (rest..bytes).map(|_| char::from(b"abcdefghijklmnopqrstuvwxyz012345"[rng.below(32) as usize])).collect();
    format!(
        r#"{{"apiVersion":"{}","kind":"{}","metadata":{{{metadata},"annotations":{{"checksum/config":"{hash:064x}","example.com/padding":"{padding}"}},{managed}}},{body}}}"#,
        resource.api_version(),
        resource.kind
    )
}

fn plain_managed_fields() -> String {
    r#""managedFields":[{"manager":"helm","operation":"Update","apiVersion":"v1","time":"2026-01-01T00:00:00Z","fieldsType":"FieldsV1","fieldsV1":{"f:data":{".":{},"f:app":{},"f:number":{}},"f:metadata":{"f:labels":{".":{},"f:app":{}}}}}]"#.into()
}

fn pod_managed_fields() -> String {
    let container = |name: &str| {
        format!(
            r#""k:{{\"name\":\"{name}\"}}":{{".":{{}},"f:env":{{".":{{}},"k:{{\"name\":\"LOG_LEVEL\"}}":{{".":{{}},"f:name":{{}},"f:value":{{}}}},"k:{{\"name\":\"POD_IP\"}}":{{".":{{}},"f:name":{{}},"f:valueFrom":{{".":{{}},"f:fieldRef":{{}}}}}}}},"f:image":{{}},"f:imagePullPolicy":{{}},"f:livenessProbe":{{".":{{}},"f:failureThreshold":{{}},"f:httpGet":{{".":{{}},"f:path":{{}},"f:port":{{}},"f:scheme":{{}}}},"f:periodSeconds":{{}}}},"f:name":{{}},"f:ports":{{".":{{}},"k:{{\"containerPort\":8080,\"protocol\":\"TCP\"}}":{{".":{{}},"f:containerPort":{{}},"f:protocol":{{}}}}}},"f:resources":{{".":{{}},"f:limits":{{".":{{}},"f:cpu":{{}},"f:memory":{{}}}},"f:requests":{{".":{{}},"f:cpu":{{}},"f:memory":{{}}}}}},"f:volumeMounts":{{".":{{}},"k:{{\"mountPath\":\"/etc/config\"}}":{{".":{{}},"f:mountPath":{{}},"f:name":{{}}}}}}}}"#
        )
    };
    format!(
        r#""managedFields":[{{"manager":"kube-controller-manager","operation":"Update","apiVersion":"v1","time":"2026-01-01T00:00:00Z","fieldsType":"FieldsV1","fieldsV1":{{"f:metadata":{{"f:annotations":{{".":{{}},"f:checksum/config":{{}}}},"f:labels":{{".":{{}},"f:app":{{}},"f:app.kubernetes.io/managed-by":{{}},"f:app.kubernetes.io/name":{{}},"f:pod-template-hash":{{}}}}}},"f:spec":{{"f:containers":{{{}}},"f:dnsPolicy":{{}},"f:restartPolicy":{{}},"f:schedulerName":{{}},"f:terminationGracePeriodSeconds":{{}},"f:volumes":{{".":{{}},"k:{{\"name\":\"config\"}}":{{".":{{}},"f:configMap":{{".":{{}},"f:defaultMode":{{}},"f:name":{{}}}},"f:name":{{}}}}}}}}}}}},{{"manager":"kubelet","operation":"Update","apiVersion":"v1","time":"2026-01-01T00:00:07Z","fieldsType":"FieldsV1","fieldsV1":{{"f:status":{{"f:conditions":{{"k:{{\"type\":\"ContainersReady\"}}":{{".":{{}},"f:lastTransitionTime":{{}},"f:status":{{}},"f:type":{{}}}},"k:{{\"type\":\"Ready\"}}":{{".":{{}},"f:lastTransitionTime":{{}},"f:status":{{}},"f:type":{{}}}}}},"f:containerStatuses":{{}},"f:hostIP":{{}},"f:phase":{{}},"f:podIP":{{}},"f:startTime":{{}}}}}},"subresource":"status"}}]"#,
        container("main")
    )
}

fn pod_body(app: &str, name: &str, rng: &mut Rng) -> String {
    let node = rng.below(NODES);
    let ip = format!("10.{}.{}.{}", rng.below(256), rng.below(256), 1 + rng.below(254));
    let image = format!("registry.example.com/shop/{app}:1.{}.{}", rng.below(40), rng.below(10));
    let digest = format!("{:016x}{:016x}{:016x}{:016x}", rng.next(), rng.next(), rng.next(), rng.next());
    let phase = match rng.below(100) {
        0..2 => "Pending",
        2..4 => "Succeeded",
        4 => "Failed",
        _ => "Running",
    };
    let ready = if phase == "Running" { "True" } else { "False" };
    let conditions = ["PodReadyToStartContainers", "Initialized", "Ready", "ContainersReady", "PodScheduled"]
        .map(|kind| {
            format!(
                r#"{{"type":"{kind}","status":"{ready}","lastProbeTime":null,"lastTransitionTime":"2026-01-01T00:00:07Z"}}"#
            )
        })
        .join(",");
    format!(
        r#""spec":{{"volumes":[{{"name":"config","configMap":{{"name":"{app}-config","defaultMode":420}}}},{{"name":"kube-api-access","projected":{{"sources":[{{"serviceAccountToken":{{"expirationSeconds":3607,"path":"token"}}}},{{"configMap":{{"name":"kube-root-ca.crt","items":[{{"key":"ca.crt","path":"ca.crt"}}]}}}}],"defaultMode":420}}}}],"containers":[{{"name":"main","image":"{image}","args":["--listen=:8080","--config=/etc/config/{app}.yaml"],"ports":[{{"containerPort":8080,"protocol":"TCP"}}],"env":[{{"name":"LOG_LEVEL","value":"info"}},{{"name":"POD_IP","valueFrom":{{"fieldRef":{{"apiVersion":"v1","fieldPath":"status.podIP"}}}}}}],"resources":{{"limits":{{"cpu":"500m","memory":"512Mi"}},"requests":{{"cpu":"100m","memory":"256Mi"}}}},"volumeMounts":[{{"name":"config","mountPath":"/etc/config"}},{{"name":"kube-api-access","readOnly":true,"mountPath":"/var/run/secrets/kubernetes.io/serviceaccount"}}],"livenessProbe":{{"httpGet":{{"path":"/healthz","port":8080,"scheme":"HTTP"}},"timeoutSeconds":1,"periodSeconds":10,"successThreshold":1,"failureThreshold":3}},"terminationMessagePath":"/dev/termination-log","terminationMessagePolicy":"File","imagePullPolicy":"IfNotPresent"}}],"restartPolicy":"Always","terminationGracePeriodSeconds":30,"dnsPolicy":"ClusterFirst","serviceAccountName":"{app}","nodeName":"node-{node}","securityContext":{{}},"schedulerName":"default-scheduler","tolerations":[{{"key":"node.kubernetes.io/not-ready","operator":"Exists","effect":"NoExecute","tolerationSeconds":300}}],"priority":0,"enableServiceLinks":true,"preemptionPolicy":"PreemptLowerPriority"}},"status":{{"phase":"{phase}","conditions":[{conditions}],"hostIP":"10.0.{}.{}","podIP":"{ip}","podIPs":[{{"ip":"{ip}"}}],"startTime":"2026-01-01T00:00:00Z","containerStatuses":[{{"name":"main","state":{{"running":{{"startedAt":"2026-01-01T00:00:05Z"}}}},"lastState":{{}},"ready":true,"restartCount":0,"image":"{image}","imageID":"registry.example.com/shop/{app}@sha256:{digest}","containerID":"containerd://{name}-{digest}","started":true}}],"qosClass":"Burstable"}}"#,
        node / 256,
        node % 256
    )
}

/// Changes random objects of one resource at a steady rate in virtual time: a label, an annotation or the status.
#[derive(Clone, Debug)]
pub struct Churn {
    resource: Resource,
    keys: Vec<Key>,
    interval: Option<Duration>,
    next: Time,
    rng: Rng,
    change_count: u64,
}

impl Churn {
    /// Plans `per_second` changes a second to the objects of `resource` that exist now. With 0, nothing changes.
    pub fn new(server: &Server, resource: &Resource, per_second: u32, seed: u64) -> Self {
        let keys: Vec<Key> = server.list(resource).iter().map(|object| object.key().clone()).collect();
        let interval = Duration::from_secs(1).checked_div(per_second).filter(|_| !keys.is_empty());
        let next = server.now() + interval.unwrap_or_default();
        Churn { resource: resource.clone(), keys, interval, next, rng: Rng::derive(seed, "churn"), change_count: 0 }
    }

    /// When the next change is due; `None` if there will be none.
    pub fn next(&self) -> Option<Time> {
        self.interval.map(|_| self.next)
    }

    /// Makes the changes that are due at `now`, each at its own time, and returns their number. Deleted objects are
    /// skipped.
    pub fn advance(&mut self, server: &mut Server, now: Time) -> usize {
        let Some(interval) = self.interval else { return 0 };
        let mut count = 0;
        while self.next <= now {
            server.handle(self.next, crate::Input::Tick);
            count += usize::from(self.change(server));
            self.next = self.next + interval;
        }
        count
    }

    fn change(&mut self, server: &mut Server) -> bool {
        let key = &self.keys[self.rng.below(self.keys.len() as u64) as usize];
        self.change_count += 1;
        let change_count = self.change_count;
        let patch = match self.rng.below(3) {
            0 => format!(r#"{{"metadata":{{"labels":{{"churn":"{}"}}}}}}"#, change_count),
            1 => format!(r#"{{"metadata":{{"annotations":{{"example.com/churn":"{change_count}"}}}}}}"#),
            _ => format!(r#"{{"status":{{"observedGeneration":{change_count}}}}}"#),
        };
        let Some(old) = server.get(&self.resource, key) else { return false };
        let json = crate::text::merge(old.json(), &patch).expect("both are JSON within the depth limit");
        server.put(&self.resource, &json).is_ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Config;

    fn filled(text: &str, seed: u64) -> (Server, Resource) {
        let mut server = Server::new(Config::default());
        server.register_common();
        let resource = text.parse::<Fill>().unwrap().apply(&mut server, seed).unwrap();
        (server, resource)
    }

    #[test]
    fn fill_above_memory_limit_is_rejected() {
        let error = "pods=99999999999:1".parse::<Fill>().unwrap_err().to_string();
        assert_eq!(
            error,
            "\"pods=99999999999:1\" would take more than 16 GiB of memory: make fewer or smaller objects"
        );
        assert!("pods=1000000:6900".parse::<Fill>().is_ok());
    }

    #[test]
    fn pods_have_requested_size_and_realistic_fields() {
        let (server, pods) = filled("pods=400:6900", 7);
        let all = server.list(&pods);
        assert_eq!(all.len(), 400);
        let bytes: usize = all.iter().map(|object| object.json().len()).sum();
        assert!((6_850..6_950).contains(&(bytes / 400)), "{}", bytes / 400);
        let pod: serde_json::Value = serde_json::from_str(all[0].json()).unwrap();
        assert!(pod["metadata"]["managedFields"][0]["fieldsV1"]["f:spec"]["f:containers"].is_object());
        assert!(pod["spec"]["nodeName"].as_str().unwrap().starts_with("node-"));
        assert!(pod["status"]["conditions"].as_array().unwrap().len() == 5);
        assert!(APPS.contains(&all[0].label("app").unwrap()));
        let managed = pod["metadata"]["managedFields"].to_string().len();
        assert!((1_500..2_600).contains(&managed), "{managed}");
    }

    #[test]
    fn equal_seeds_make_equal_objects() {
        let texts = |seed| {
            let (server, pods) = filled("pods=20:4000", seed);
            server.list(&pods).iter().map(|object| object.json().to_owned()).collect::<Vec<_>>()
        };
        assert_eq!(texts(1), texts(1));
        assert_ne!(texts(1), texts(2));
    }

    #[test]
    fn other_resources_are_filled_too() {
        for text in ["configmaps=10:900", "deployments.apps=10:900", "nodes=10:900"] {
            let (server, resource) = filled(text, 7);
            let all = server.list(&resource);
            assert_eq!(all.len(), 10);
            assert!((800..1_000).contains(&all[0].json().len()), "{text}: {}", all[0].json().len());
        }
    }

    #[test]
    fn custom_resources_are_filled_with_a_spec() {
        let widgets = Resource::namespaced("example.com", "v1", "widgets", "Widget");
        let mut server = Server::new(Config::default());
        server.register(widgets.clone(), crate::Options { custom: true, status_subresource: true });
        assert_eq!("widgets.example.com=12:900".parse::<Fill>().unwrap().apply(&mut server, 7).unwrap(), widgets);
        let key = Key::new("ns-11", "widget-000011");
        let widget: serde_json::Value = serde_json::from_str(server.get(&widgets, &key).unwrap().json()).unwrap();
        assert_eq!((widget["spec"]["size"].as_u64(), widget["metadata"]["generation"].as_u64()), (Some(1), Some(1)));
    }

    #[test]
    fn invalid_fill_error_names_the_problem() {
        let error = "pods=x:3".parse::<Fill>().unwrap_err().to_string();
        assert_eq!(error, "\"pods=x:3\" is not of the form RESOURCE=COUNT:BYTES, as in pods=100000:6900");
        let fill = Fill { resource: "ponies".into(), count: 1, bytes: 1 };
        let error = fill.apply(&mut Server::new(Config::default()), 1).unwrap_err().to_string();
        assert_eq!(
            error,
            "\"ponies\" is not served; available resources: customresourcedefinitions.apiextensions.k8s.io"
        );
    }

    #[test]
    fn churn_keeps_its_rate_and_leaves_specs_unchanged() {
        let (mut server, pods) = filled("pods=50:4000", 7);
        let mut churn = Churn::new(&server, &pods, 4, 3);
        assert_eq!(churn.next(), Some(Time::from_millis(250)));
        let before = server.version();
        assert_eq!(churn.advance(&mut server, Time::from_millis(249)), 0);
        assert_eq!(churn.advance(&mut server, Time::from_millis(5_000)), 20);
        assert_eq!(server.version(), before + 20);
        assert_eq!(server.count(&pods), 50);
        let generations = server.list(&pods).iter().filter(|pod| !pod.json().contains(r#""generation":1,"#)).count();
        assert_eq!(generations, 0);
    }

    #[test]
    fn churn_without_rate_or_objects_changes_nothing() {
        let (server, pods) = filled("pods=5:4000", 7);
        assert_eq!(Churn::new(&server, &pods, 0, 3).next(), None);
        let mut server = Server::new(Config::default());
        server.register_common();
        assert_eq!(Churn::new(&server, &pods, 9, 3).advance(&mut server, Time::from_millis(9_000)), 0);
    }
}
