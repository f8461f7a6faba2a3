//! What `manifests` prints for Prometheus.

use crate::example;
use crate::manifests::print;
use serde_json::{Value, json};

const INSTALL: &str = "manifests --namespace ops --image i";

/// The objects that `flags` append to the output of `command`.
fn added_by(command: &str, flags: &str) -> Vec<Value> {
    let all = print("queues", &format!("{command} {flags}")).unwrap();
    all.strip_prefix(&print("queues", command).unwrap()[..]).unwrap().into()
}

#[test]
fn prometheus_scrapes_each_deployment_under_the_job_of_its_rules() {
    let added = added_by(INSTALL, "--prometheus --prometheus-label release=no --prometheus-label example.com/tier=1");
    assert_eq!(added.len(), 4);
    let installed = print("queues", INSTALL).unwrap();
    let rule_file = print("queues", "manifests --namespace ops --alerts").unwrap().remove(0);
    for (index, deployment) in installed.iter().filter(|it| it["kind"] == "Deployment").enumerate() {
        let monitor = &added[2 * index];
        let rule = &added[2 * index + 1];
        let name = deployment["metadata"]["name"].as_str().unwrap();
        let labels = json!({"app.kubernetes.io/name": name, "release": "no", "example.com/tier": "1"});
        assert_eq!(monitor["metadata"], json!({"name": name, "namespace": "ops", "labels": labels}));
        assert_eq!(monitor["spec"]["selector"], deployment["spec"]["selector"]);
        let port = &deployment["spec"]["template"]["spec"]["containers"][0]["ports"][0];
        assert_eq!(monitor["spec"]["podMetricsEndpoints"][0]["port"], port["name"]);

        let group = &rule_file["groups"][index];
        assert_eq!(rule["metadata"], monitor["metadata"]);
        assert_eq!(rule["spec"], json!({"groups": [group]}));
        for alert in group["rules"].as_array().unwrap() {
            assert_eq!(alert["labels"]["namespace"], "ops", "{alert}");
            let expression = alert["expr"].as_str().unwrap();
            let selectors = expression.matches('{').count();
            assert_eq!(expression.matches(&format!(r#"job="ops/{name}""#)).count(), selectors, "{expression}");
        }
    }
    let unverified = json!({"port": "https", "scheme": "https", "tlsConfig": {"insecureSkipVerify": true}});
    assert_eq!(added[2]["spec"]["podMetricsEndpoints"], json!([unverified]));
}

#[test]
fn prometheus_objects_of_the_webhooks_are_not_in_a_rollback() {
    assert_eq!(added_by(&format!("{INSTALL} --no-crds"), "--prometheus"), added_by(INSTALL, "--prometheus")[..2]);
}

#[test]
fn prometheus_rule_has_nothing_that_helm_would_evaluate() {
    let text = String::from_utf8(example(&format!("queues {INSTALL} --prometheus")).output().unwrap().stdout).unwrap();
    assert!(text.contains("$labels") && !text.contains("{{"), "{text}");
}

#[test]
fn mistakes_in_monitoring_flags_are_named() {
    for (flags, cause) in [
        ("--prometheus", "the scrape job in the alerts includes the operator's namespace"),
        ("--namespace ops --prometheus-label a=b", "not provided:\n  --prometheus"),
        ("--namespace ops --prometheus --prometheus-label a", "use KEY=VALUE"),
        ("--namespace ops --prometheus --prometheus-label a=b\n---", r#"invalid value "a=b\n---""#),
        ("--namespace ops --prometheus --prometheus-label app.kubernetes.io/name=a", "use another key"),
        ("--namespace ops --prometheus --listen off", "the scrapes of Prometheus need a port"),
        ("--namespace ops --network-policy a --listen :0", "the scrapes of Prometheus cannot reach"),
        ("--namespace ops --network-policy a,b", r#"invalid namespace "a,b""#),
        ("--namespace a\"} --alerts", "invalid namespace"),
        ("--alerts --image i", "cannot be used with"),
        ("--rules --flow-schema", "cannot be used with"),
    ] {
        let error = print("queues", &format!("manifests {flags}")).unwrap_err();
        assert!(error.contains(cause), "{flags}: {error}");
    }
}
