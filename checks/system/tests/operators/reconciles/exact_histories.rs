//! After any sequence of specs, and of edits by others, an exact part equals that of a new parent with the last spec.
//!
//! The histories are random. `INFORMER_FAULT_SEED` sets the seed, and `INFORMER_ROUNDS` their length.

use super::*;
use informer_core::rng::Rng;
use k8s_openapi::api::apps::v1::{DaemonSet, Deployment};
use k8s_openapi::api::batch::v1::CronJob;
use k8s_openapi::api::networking::v1::NetworkPolicy;
use test_support::http::Endpoint;

/// One kind of children. Each parent has one child of it, under its own name.
struct Kind {
    resource: Resource,
    /// The member that is exact.
    part: &'static str,
    generate: fn(&mut Rng) -> Value,
    /// What another client may write into that member.
    edits: fn() -> Value,
}

/// The workloads come last, so that `Ready` names a problem of another child although no Pod runs.
fn kinds() -> [Kind; 7] {
    let spec = |resource, generate, edits| Kind { resource, part: "spec", generate, edits };
    [
        spec(NetworkPolicy::resource(), policy, policy_edits),
        Kind { resource: ConfigMap::resource(), part: "data", generate: data, edits: data_edits },
        spec(Service::resource(), service, service_edits),
        spec(Deployment::resource(), deployment, deployment_edits),
        spec(StatefulSet::resource(), stateful_set, stateful_set_edits),
        spec(DaemonSet::resource(), workload, template_edits),
        spec(CronJob::resource(), cron_job, cron_job_edits),
    ]
}

fn pick(rng: &mut Rng, choices: Value) -> Value {
    choices[rng.below(choices.as_array().unwrap().len() as u64) as usize].clone()
}

fn policy(rng: &mut Rng) -> Value {
    let peers = json!([{"namespaceSelector": {"matchLabels": {"team": "a"}}}]);
    let expression = json!({"key": "app", "operator": "Exists", "values": null});
    json!({
        "podSelector": pick(rng, json!([null, {}, {"matchLabels": {"app": "a"}}, {"matchExpressions": [expression]}])),
        "ingress": pick(rng, json!([null, [], [{"from": peers}], [{"ports": [{"port": 80}]}]])),
        "egress": pick(rng, json!([null, [], [{"to": peers}], [{"ports": [{"port": 53}]}]])),
        "policyTypes": pick(rng, json!([null, null, null, null, [], ["Egress"], ["Ingress", "Egress"]])),
    })
}

fn policy_edits() -> Value {
    json!([
        {"egress": [{}]}, {"egress": null}, {"ingress": [{}]}, {"ingress": null},
        {"policyTypes": ["Ingress"]}, {"policyTypes": ["Egress"]}, {"policyTypes": ["Ingress", "Egress"]},
        {"policyTypes": []}, {"egress": [{}], "policyTypes": []}, {"egress": [], "policyTypes": []},
        {"podSelector": {"matchLabels": {"other": "b"}}}, {"podSelector": {}},
    ])
}

fn data(rng: &mut Rng) -> Value {
    pick(rng, json!([null, {}, {"a": "1"}, {"a": "2", "b": ""}, {"a": null, "b": "1"}]))
}

fn data_edits() -> Value {
    json!([{"a": "1"}, {"a": "x"}, {"a": null}, {"b": ""}, {"added": "x"}, null])
}

fn service(rng: &mut Rng) -> Value {
    let first = json!({"name": "a", "port": pick(rng, json!([80, 81])), "targetPort": pick(rng, json!([null, 8080]))});
    let mut spec = pick(
        rng,
        json!([
            {}, {"type": "ClusterIP", "internalTrafficPolicy": "Local"}, {"externalIPs": ["192.0.2.1"]},
            {"type": "NodePort"}, {"type": "NodePort", "externalTrafficPolicy": "Local"}, {"type": "LoadBalancer"},
            {"type": "ExternalName", "externalName": "example.com"}, {"sessionAffinity": "ClientIP"},
        ]),
    );
    spec["ports"] = pick(rng, json!([[first], [first, {"name": "b", "port": 53, "protocol": "UDP"}]]));
    spec["selector"] = pick(rng, json!([null, {}, {"app": "a"}, {"app": "a", "tier": "b"}]));
    spec
}

fn service_edits() -> Value {
    let timeout = json!({"clientIP": {"timeoutSeconds": 5}});
    json!([
        {"type": "NodePort"}, {"type": "LoadBalancer"}, {"type": "ClusterIP"}, {"externalIPs": ["192.0.2.2"]},
        {"externalTrafficPolicy": "Local"}, {"internalTrafficPolicy": "Local"}, {"publishNotReadyAddresses": true},
        {"sessionAffinity": "ClientIP", "sessionAffinityConfig": timeout}, {"selector": {"other": "b"}},
        {"selector": null}, {"ports": [{"name": "ssh", "port": 22}]},
        {"ports": [{"name": "a", "port": 80, "targetPort": 22}]},
    ])
}

fn pod(rng: &mut Rng) -> Value {
    let container = |rng: &mut Rng, name: &str| {
        json!({
            "name": name, "image": pick(rng, json!(["app:1", "app:2", "app:latest", "app"])),
            "imagePullPolicy": pick(rng, json!([null, null, null, "Never"])),
            "env": pick(rng, json!([null, [], [{"name": "A", "value": "a"}]])),
            "resources": pick(rng, json!([null, {}, {"limits": {"cpu": "1"}}])),
        })
    };
    let mut app = container(rng, "app");
    app["livenessProbe"] = pick(rng, json!([null, {"httpGet": {"port": 80}}, {"exec": {"command": ["true"]}}]));
    let init = container(rng, "init");
    let mut spec = pick(
        rng,
        json!([
            {}, {}, {}, {"serviceAccountName": "a"}, {"serviceAccountName": "b"}, {"serviceAccountName": ""},
            {"serviceAccount": "a"}, {"serviceAccount": "b"},
        ]),
    );
    spec["containers"] = json!([app]);
    spec["initContainers"] = pick(rng, json!([null, [], [init], [init]]));
    spec["volumes"] = pick(rng, json!([null, [{"name": "v"}], [{"name": "v", "configMap": {"name": "c"}}]]));
    spec
}

fn pod_edits() -> Vec<Value> {
    let of_app = [
        json!({"image": "other:latest"}),
        json!({"image": "other:latest", "imagePullPolicy": ""}),
        json!({"imagePullPolicy": "Always"}),
        json!({"imagePullPolicy": "IfNotPresent"}),
        json!({"env": [{"name": "DEBUG", "value": "1"}]}),
        json!({"securityContext": {"privileged": true}}),
        json!({"resources": {"limits": {"memory": "1Gi"}}}),
        json!({"livenessProbe": {"timeoutSeconds": 9}}),
    ];
    let of_app = of_app.map(|mut container| {
        container["name"] = "app".into();
        json!({"containers": [container]})
    });
    let of_pod = [
        json!({"serviceAccountName": "admin"}),
        json!({"serviceAccountName": "admin"}),
        json!({"serviceAccount": "admin"}),
        json!({"serviceAccountName": "admin", "serviceAccount": "admin"}),
        json!({"serviceAccountName": "", "serviceAccount": ""}),
        json!({"hostNetwork": true}),
        json!({"securityContext": {"runAsUser": 0}}),
        json!({"containers": [{"name": "side", "image": "side"}]}),
        json!({"volumes": [{"name": "root", "hostPath": {"path": "/"}}]}),
    ];
    of_app.into_iter().chain(of_pod).collect()
}

fn workload(rng: &mut Rng) -> Value {
    let labels = json!({"app": "a"});
    json!({"selector": {"matchLabels": labels}, "template": {"metadata": {"labels": labels}, "spec": pod(rng)}})
}

fn template_edits() -> Value {
    let restart = json!({"template": {"metadata": {"annotations": {"restarted": "now"}}}});
    pod_edits().into_iter().map(|spec| json!({"template": {"spec": spec}})).chain([restart]).collect()
}

fn with_edits(mut edits: Value, further: Value) -> Value {
    edits.as_array_mut().unwrap().extend(further.as_array().unwrap().iter().cloned());
    edits
}

fn deployment(rng: &mut Rng) -> Value {
    let mut spec = workload(rng);
    spec["replicas"] = pick(rng, json!([1, 2]));
    spec["strategy"] = pick(rng, json!([null, {}, {"type": "Recreate"}, {"rollingUpdate": {"maxSurge": 2}}]));
    spec
}

fn deployment_edits() -> Value {
    let recreate = json!({"strategy": {"type": "Recreate", "rollingUpdate": null}});
    with_edits(template_edits(), json!([{"replicas": 7}, {"paused": true}, recreate]))
}

fn stateful_set(rng: &mut Rng) -> Value {
    let mut spec = workload(rng);
    spec["replicas"] = 1.into();
    spec["updateStrategy"] = pick(rng, json!([null, {"type": "OnDelete"}, {"rollingUpdate": {"partition": 1}}]));
    spec
}

fn stateful_set_edits() -> Value {
    let partition = json!({"updateStrategy": {"rollingUpdate": {"partition": 5}}});
    let retention = json!({"persistentVolumeClaimRetentionPolicy": {"whenDeleted": "Delete"}});
    with_edits(template_edits(), json!([partition, retention]))
}

fn cron_job(rng: &mut Rng) -> Value {
    let mut pod = pod(rng);
    pod["restartPolicy"] = "Never".into();
    json!({"schedule": "0 0 1 1 *", "jobTemplate": {"spec": {"template": {"spec": pod}}}})
}

fn cron_job_edits() -> Value {
    let of_job = template_edits().as_array().unwrap().iter().map(|it| json!({"jobTemplate": {"spec": it}})).collect();
    with_edits(of_job, json!([{"suspend": true}]))
}

impl Kind {
    fn object(&self, name: &str, part: &Value) -> Value {
        let Kind { resource, .. } = self;
        json!({"apiVersion": resource.api_version(), "kind": resource.kind, "metadata": {"name": name}, self.part: part})
    }

    /// The exact part of the child `name`, without the addresses and ports that the server allocates.
    fn stored(&self, site: &Site, name: &str) -> Value {
        let mut part = site.get(&self.resource.plural, name)[self.part].take();
        let Some(fields) = part.as_object_mut() else { return part };
        for name in ["clusterIP", "clusterIPs", "ipFamilies", "ipFamilyPolicy", "healthCheckNodePort"] {
            fields.remove(name);
        }
        for port in fields.get_mut("ports").and_then(Value::as_array_mut).into_iter().flatten() {
            port.as_object_mut().unwrap().remove("nodePort");
        }
        part
    }

    /// Sends a random edit of the child `old`. Describes it, unless the server has refused it.
    fn edit(&self, site: &Site, rng: &mut Rng) -> Option<String> {
        let part = pick(rng, (self.edits)());
        let (method, query) = match rng.below(3) {
            0 => ("STRATEGIC", "fieldManager=editor"),
            1 => ("APPLY", "fieldManager=first&force=true"),
            _ => ("APPLY", "fieldManager=second&force=true"),
        };
        let path = format!("{}/old?{query}", self.resource.path(Some(&site.namespace)));
        let response = Endpoint(site.cluster.config()).ask(method, &path, &self.object("old", &part).to_string());
        (response.status == 200).then(|| format!("{method} {query} {part}"))
    }
}

/// `spec.parts` is text, so that the server keeps its nulls. A parent without it has served its purpose.
async fn reconcile(db: Obj<Db>, cx: Context<Db>) -> Result<End, ReconcileError> {
    let Some(parts) = db.spec["parts"].as_str() else { return Ok(End::paused()) };
    let parts: Vec<Value> = serde_json::from_str(parts)?;
    for (kind, part) in kinds().iter().zip(&parts) {
        let child = Child::new(kind.object(db.key().name(), part)).exact(&format!("/{}", kind.part));
        _ = cx.apply_child(&db, child).await;
    }
    Ok(End::complete())
}

fn operator(site: &Site) -> Operator {
    site.operator().controller(|dbs| {
        let dbs = declare(dbs).manages_kind::<NetworkPolicy>().manages_kind::<Deployment>();
        dbs.manages_kind::<DaemonSet>().manages_kind::<CronJob>().reconcile(reconcile)
    })
}

/// The places at which two values differ.
fn differences(old: &Value, new: &Value, path: &str) -> Vec<String> {
    let names: std::collections::BTreeSet<String> = match (old, new) {
        _ if old == new => return Vec::new(),
        (Value::Object(old), Value::Object(new)) => old.keys().chain(new.keys()).cloned().collect(),
        (Value::Array(old), Value::Array(new)) if old.len() == new.len() => {
            (0..old.len()).map(|index| index.to_string()).collect()
        }
        _ => return vec![format!("{path} is {old}, and {new} in a new child")],
    };
    let below = |name: &String| {
        let [old, new] = [old, new].map(|value| value.pointer(&format!("/{name}")).unwrap_or(&Value::Null));
        differences(old, new, &format!("{path}/{name}"))
    };
    names.iter().flat_map(below).collect()
}

fn assert_exact_parts_equal_those_of_a_new_parent(site: &Site, rounds: u64) {
    let number = |name, default| std::env::var(name).map_or(default, |text| text.parse().unwrap());
    let mut rng = Rng::new(number("INFORMER_FAULT_SEED", 1));
    let kinds = kinds();
    let mut parts = kinds.each_ref().map(|kind| (kind.generate)(&mut rng));
    let mut histories = parts.each_ref().map(|part| vec![format!("spec {part}")]);
    let mut faults = Vec::new();
    let mut edit_count = 0;

    // The first start installs the CRD.
    site.run(&operator(site)).stop().unwrap();
    for round in 0..number("INFORMER_ROUNDS", rounds) {
        let spec = json!({"parts": json!(parts).to_string()});
        let new = format!("new-{round}");
        site.create("old", spec.clone());
        site.create(&new, spec);
        let running = site.run(&operator(site));
        let mut check = |histories: &[Vec<String>; 7]| {
            site.cluster.wait_idle(running.factory()).unwrap();
            // Each edit can be undone, so nothing excuses a difference.
            let is_failure = |ready: &String| ready.contains("Contested") || ready.contains("ReconcileFailed");
            faults.extend([site.ready("old"), site.ready(&new)].into_iter().filter(is_failure));
            for (kind, history) in kinds.iter().zip(histories) {
                let found = differences(&kind.stored(site, "old"), &kind.stored(site, &new), &kind.resource.kind);
                let latest = history[history.len().saturating_sub(6)..].join("\n    ");
                faults.extend(found.iter().map(|fault| format!("round {round}: {fault}, after\n    {latest}")));
            }
        };
        let mut edit_each = |rng: &mut Rng, histories: &mut [Vec<String>; 7]| {
            for (kind, history) in kinds.iter().zip(histories) {
                let edits = Vec::from_iter((0..rng.below(3)).filter_map(|_| kind.edit(site, rng)));
                edit_count += edits.len() as u64;
                history.extend(edits);
            }
        };
        check(&histories);
        edit_each(&mut rng, &mut histories);
        check(&histories);
        running.stop().unwrap();

        // The next operator meets these edits together with the next spec.
        edit_each(&mut rng, &mut histories);
        for ((kind, part), history) in kinds.iter().zip(&mut parts).zip(&mut histories) {
            if rng.below(4) > 0 {
                *part = (kind.generate)(&mut rng);
                history.push(format!("spec {part}"));
            }
        }
        site.edit(&new, json!({"parts": null}));
    }
    assert!(faults.is_empty(), "{}", faults.join("\n"));
    assert!(edit_count > 5 * rounds, "only {edit_count} edits were accepted");
}

#[test]
fn exact_parts_equal_those_of_a_new_parent() {
    assert_exact_parts_equal_those_of_a_new_parent(&Site::simulated(), 5);
}

#[test]
#[ignore = "needs a real API server"]
fn slow_exact_parts_equal_those_of_a_new_parent_on_a_real_server() {
    assert_exact_parts_equal_those_of_a_new_parent(&Site::on(Cluster::real().unwrap(), "exact-histories", true), 30);
}
