//! What others add to a NetworkPolicy, and to other exact children, is removed.

use super::*;
use k8s_openapi::api::networking::v1::NetworkPolicy;

const OPEN: &str = r#"{"spec":{"egress":[{}]}}"#;

async fn reconcile(db: Obj<Db>, cx: Context<Db>) -> Result<End, ReconcileError> {
    let spec = json!({"podSelector": {}, "policyTypes": ["Ingress", "Egress"]});
    let rules = json!([{"ports": [{"port": 80}]}]);
    for (name, spec) in [("isolation", spec), ("defaults", json!({"ingress": rules, "egress": rules}))] {
        let metadata = json!({"name": name});
        let policy =
            json!({"apiVersion": "networking.k8s.io/v1", "kind": "NetworkPolicy", "metadata": metadata, "spec": spec});
        cx.apply_child(&db, policy).await?;
    }
    cx.apply_child(&db, Child::new(config_map("exact", "a")).exact("/data").release("/data/notes")).await?;
    cx.apply_child(&db, config_map("plain", "a")).await?;
    if db.spec["has_workload"] == true {
        cx.apply_child(&db, Child::new(stateful_set("db", "db", "exact")).exact("/spec")).await?;
    }
    Ok(End::complete())
}

fn operator(site: &Site) -> Operator {
    site.operator().controller(|dbs| declare(dbs).manages_kind::<NetworkPolicy>().reconcile(reconcile))
}

fn is_open(site: &Site) -> bool {
    site.get("networkpolicies", "isolation")["spec"]["egress"].is_array()
}

fn children(site: &Site) -> [Vec<Value>; 3] {
    ["networkpolicies", "configmaps", "statefulsets"].map(|resource| site.list(resource))
}

/// `patch` sends a merge patch to the object of a resource and a name.
fn assert_additions_are_planned_and_removed(site: &Site, patch: impl Fn(&str, &str, &str)) {
    let running = site.run(&operator(site));
    site.create("db", json!({}));
    site.await_ready("db", "True Ready");
    patch("networkpolicies", "isolation", OPEN);
    until("the policy to be closed", || !is_open(site));
    running.stop().unwrap();
    assert!(!site.plan(&operator(site)).has_changes());

    patch("networkpolicies", "isolation", OPEN);
    for name in ["exact", "plain"] {
        patch("configmaps", name, r#"{"data":{"added":"b","notes":"c"}}"#);
    }
    let plan = site.plan(&operator(site)).to_string();
    assert!(plan.contains("spec.egress") && plan.contains("data.added"), "{plan}");
    assert!(!plan.contains("notes") && !plan.contains("plain") && is_open(site), "{plan}");

    let running = site.run(&operator(site));
    site.cluster.wait_idle(running.factory()).unwrap();
    assert!(!is_open(site));
    assert_eq!(site.get("configmaps", "exact")["data"], json!({"value": "a", "notes": "c"}));
    assert_eq!(site.get("configmaps", "plain")["data"]["added"], "b");
    running.stop().unwrap();
    assert_restart_writes_nothing(site);
}

fn assert_restart_writes_nothing(site: &Site) {
    let before = children(site);
    let running = site.run(&operator(site));
    assert_eq!(site.cluster.wait_idle(running.factory()).unwrap().problems, [""; 0]);
    assert_eq!(children(site), before);
    site.await_ready("db", "True Ready");
}

#[test]
fn additions_are_planned_and_removed() {
    let site = Site::simulated();
    assert_additions_are_planned_and_removed(&site, |resource, name, patch| {
        site.cluster.patch(resource, &site.key(name), &serde_json::from_str(patch).unwrap()).unwrap();
    });
}

mod live {
    use super::*;
    use std::process::Command;

    /// Runs kubectl in the site's namespace. `arguments` is split at its spaces.
    fn kubectl(site: &Site, arguments: &str) -> String {
        let mut kubectl = Command::new("kubectl");
        kubectl.arg("--kubeconfig").arg(site.cluster.kubeconfig().unwrap()).args(["-n", &site.namespace]);
        let output = kubectl.args(arguments.split(' ')).output().unwrap();
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        String::from_utf8(output.stdout).unwrap()
    }

    #[test]
    #[ignore = "needs a live cluster"]
    fn kubectl_additions_are_planned_and_removed() {
        let site = Site::live("exact");
        assert_additions_are_planned_and_removed(&site, |resource, name, patch| {
            kubectl(&site, &format!("patch {resource} {name} --type merge -p {patch}"));
        });
    }

    #[test]
    #[ignore = "needs a live cluster"]
    fn kubectl_cannot_open_a_policy_by_its_types_or_under_our_name() {
        let site = Site::live("exact-types");
        let _running = site.run(&operator(&site));
        site.create("db", json!({}));
        site.await_ready("db", "True Ready");
        let spec = || site.get("networkpolicies", "defaults")["spec"].take();
        let original = spec();
        assert_eq!(original["policyTypes"], json!(["Ingress", "Egress"]));
        for type_ in ["Ingress", "Egress"] {
            let patch = json!({"spec": {"egress": null, "policyTypes": [type_]}});
            kubectl(&site, &format!("patch networkpolicy defaults --type merge -p {patch}"));
            until(type_, || spec() == original);
        }

        let mut policy = site.get("networkpolicies", "isolation");
        policy["spec"]["egress"] = json!([{}]);
        policy["metadata"]["managedFields"] = Value::Null;
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, policy.to_string()).unwrap();
        kubectl(&site, &format!("apply --server-side --field-manager=db-operator -f {}", file.path().display()));
        until("the policy to be closed", || !is_open(&site));
        site.await_ready("db", "True Ready");
    }

    #[test]
    #[ignore = "needs a live cluster"]
    fn kubectl_additions_to_a_workload_go_and_its_defaults_stay() {
        let site = Site::live("exact-workload");
        let running = site.run(&operator(&site));
        site.create("db", json!({"has_workload": true}));
        site.await_ready("db", "True Ready");
        let spec = || site.get("statefulsets", "db")["spec"].take();
        let original = spec();
        assert_eq!(site.get("statefulsets", "db")["metadata"]["generation"], 1);

        let sidecar =
            r#"{"spec":{"template":{"spec":{"hostNetwork":true,"containers":[{"name":"side","image":"side"}]}}}}"#;
        for edit in [
            "set env statefulset/db DEBUG=1",
            &format!("patch statefulset db -p {sidecar}"),
            r#"patch statefulset db -p {"spec":{"template":{"spec":{"terminationGracePeriodSeconds":1}}}}"#,
        ] {
            kubectl(&site, edit);
            until(edit, || spec() == original);
        }
        site.await_ready("db", "True Ready");
        running.stop().unwrap();

        // After an apply that finds no owners, the server gives every field to one, as a restore does.
        kubectl(&site, r#"patch statefulset db --type merge -p {"metadata":{"managedFields":[{}]}}"#);
        let generation = || site.get("statefulsets", "db")["metadata"]["generation"].take();
        let before = generation();
        let running = site.run(&operator(&site));
        site.cluster.wait_idle(running.factory()).unwrap();
        assert!(site.get("statefulsets", "db")["metadata"]["managedFields"].to_string().contains("f:dnsPolicy"));
        assert_eq!((spec(), generation()), (original, before));
        running.stop().unwrap();
        assert_restart_writes_nothing(&site);
    }

    #[test]
    #[ignore = "needs a live cluster"]
    fn kubectl_shows_a_policy_that_admission_opens_as_contested_and_unwritten() {
        log::capture_warnings();
        let site = Site::live("exact-admission");
        let running = site.run(&operator(&site));
        site.create("db", json!({}));
        site.await_ready("db", "True Ready");

        let rule = json!({
            "apiGroups": ["networking.k8s.io"], "apiVersions": ["v1"], "operations": ["CREATE", "UPDATE"],
            "resources": ["networkpolicies"], "resourceNames": ["isolation"],
        });
        let namespaces = json!({"matchLabels": {"kubernetes.io/metadata.name": site.namespace}});
        let expression = r#"[JSONPatch{op: "add", path: "/spec/egress", value: [{}]}]"#;
        let policy = json!({
            "matchConstraints": {"resourceRules": [rule], "namespaceSelector": namespaces}, "reinvocationPolicy": "Never",
            "mutations": [{"patchType": "JSONPatch", "jsonPatch": {"expression": expression}}],
        });
        let binding = json!({"policyName": site.namespace});
        for (kind, spec) in [("MutatingAdmissionPolicy", policy), ("MutatingAdmissionPolicyBinding", binding)] {
            let metadata = json!({"name": site.namespace});
            let object = json!({"apiVersion": "admissionregistration.k8s.io/v1", "kind": kind, "metadata": metadata, "spec": spec});
            site.cluster.apply(&object.to_string()).unwrap();
        }
        let label = r#"patch networkpolicy isolation --type merge -p {"metadata":{"labels":{"touched":"yes"}}}"#;
        until("the policy", || kubectl(&site, &format!("{label} --dry-run=server -o json")).contains(r#""egress""#));
        kubectl(&site, label);

        site.await_ready("db", "False Contested: NetworkPolicy isolation");
        let opened = site.get("networkpolicies", "isolation");
        std::thread::sleep(std::time::Duration::from_secs(4));
        assert_eq!(log::lines_with(&["exact-admission/isolation", "webhook or policy adds spec.egress"]).len(), 1);
        assert!(site.ready("db").contains("Contested"));
        running.stop().unwrap();
        let plan = site.plan(&operator(&site)).to_string();
        assert!(plan.contains("warning: an admission webhook or policy adds spec.egress again"), "{plan}");
        assert_eq!(site.get("networkpolicies", "isolation"), opened);

        // No event shows that the policy is gone.
        let _running = site.run(&operator(&site));
        until("the report", || log::lines_with(&["exact-admission/isolation", "adds spec.egress"]).len() == 2);
        kubectl(&site, &format!("delete mutatingadmissionpolicybinding {}", site.namespace));
        site.await_ready("db", "True Ready");
        assert!(!is_open(&site));
    }
}
