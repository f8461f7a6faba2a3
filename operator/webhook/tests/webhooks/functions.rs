//! `admit` and `check_round_trips`.

use crate::queues::{crd, webhooks};
use crate::{Queue, pod, queue};
use informer_webhook::{Review, Webhooks, move_field};
use k8s_openapi::api::core::v1::Pod;
use serde_json::json;

#[test]
fn mutator_keeps_unknown_fields_and_adds_no_zero_values_in_any_version() {
    for (version, field) in [("v1", "topic"), ("v1beta1", "subject")] {
        let mut object = queue(version, json!({field: "orders", "size": 1, "newer": [{"a": null}]}));
        let admitted = webhooks().admit(&object, None).unwrap();
        object["spec"]["retryTopic"] = "orders-retry".into();
        assert_eq!((admitted.object, admitted.warnings), (object, Vec::new()));
    }
    let error = webhooks().admit(&queue("v3", json!({})), None).unwrap_err().to_string();
    assert!(error.contains(r#"cannot convert the version "v3""#), "{error}");
}

#[test]
fn only_a_pod_that_opts_in_gets_the_sidecar() {
    let mut opted_in = pod("true");
    opted_in["spec"]["containers"][0]["newer"] = 1.into();
    let containers = webhooks().admit(&opted_in, None).unwrap().object["spec"]["containers"].take();
    let sidecar = json!({"name": "queue-proxy", "image": "example.com/queue-proxy:1"});
    assert_eq!(containers, json!([opted_in["spec"]["containers"][0], sidecar]));
    assert_eq!(webhooks().admit(&pod("false"), None).unwrap().object, pod("false"));
}

#[test]
fn undecodable_object_is_refused_without_its_value_and_can_be_repaired() {
    let broken = queue("v1", json!({"topic": "t", "size": "secret"}));
    let error = webhooks().admit(&broken, None).unwrap_err().to_string();
    assert!(error.contains("spec.size") && !error.contains("secret"), "{error}");
    let repaired = webhooks().admit(&queue("v1", json!({"topic": "t", "size": 1})), Some(&broken)).unwrap();
    assert!(repaired.warnings[0].contains("the stored object cannot be read"));
    let mut labelled = broken.clone();
    labelled["metadata"]["labels"] = json!({"a": "b"});
    assert_eq!(webhooks().admit(&labelled, Some(&broken)).unwrap().object, labelled);
}

#[test]
fn object_that_does_not_fit_the_mutator_is_refused_unless_the_old_one_does_not_either() {
    let webhooks = Webhooks::new().mutate(|_: &mut Queue, _: &Review<Queue>| Ok(()));
    let [fitting, misfit, other_misfit] =
        [json!("t"), json!(1), json!(2)].map(|topic| queue("v1", json!({"topic": topic})));
    for old in [None, Some(&fitting)] {
        let error = webhooks.admit(&misfit, old).unwrap_err().to_string();
        assert!(error.starts_with("spec.topic: the operator cannot read this Queue: invalid type"), "{error}");
    }
    assert!(webhooks.admit(&other_misfit, Some(&misfit)).unwrap().warnings[0].starts_with("the mutator was skipped"));
}

#[tokio::test]
async fn async_functions_run_in_order_before_the_validators() {
    let append = |suffix| {
        async move |queue: &mut Queue, _: &Review<Queue>| {
            tokio::time::sleep(std::time::Duration::from_millis(1)).await;
            queue.spec.topic += suffix;
            Ok(())
        }
    };
    let validate = async |queue: &Queue, review: &Review<Queue>| {
        review.warn(format_args!("{}\nseen", queue.spec.topic));
        Ok(())
    };
    let webhooks = Webhooks::new().validate_async(validate).mutate_async(append("-1")).mutate_async(append("-2"));
    assert_eq!(webhooks.admit(&queue("v1", json!({"topic": "t"})), None).unwrap().warnings, ["t-1-2 seen"]);
}

#[test]
fn mutate_pods_async_edits_or_refuses_only_a_pod_that_opts_in() {
    let set_hostname = async |pod: &mut Pod, _: &Review<Pod>| {
        tokio::time::sleep(std::time::Duration::from_millis(1)).await;
        let spec = pod.spec.get_or_insert_default();
        if spec.hostname.is_some() {
            return Err("the Pod has a hostname".into());
        }
        spec.hostname = Some("injected".into());
        Ok::<(), informer_webhook::BoxError>(())
    };
    let webhooks = Webhooks::new().mutate_pods_async("example.com/inject", set_hostname);

    let mut with_hostname = pod("true");
    with_hostname["spec"]["hostname"] = "injected".into();
    assert_eq!(webhooks.admit(&pod("true"), None).unwrap().object, with_hostname);
    assert_eq!(webhooks.admit(&pod("false"), None).unwrap().object, pod("false"));
    let error = webhooks.admit(&with_hostname, None).unwrap_err().to_string();
    assert!(error.contains("the Pod has a hostname"), "{error}");
}

#[test]
fn round_trip_names_the_field_that_is_lost_changed_or_untested() {
    let example = [queue("v1", json!({"topic": "t", "size": 1}))];
    webhooks().check_round_trips(&crd(), &example).unwrap();
    let check =
        |webhooks: Webhooks, examples: &[_]| webhooks.check_round_trips(&crd(), examples).unwrap_err().to_string();
    let down = |object: &mut _| move_field(object, "/spec/topic", "/spec/subject");

    let unmoved = Webhooks::new().convert::<Queue>("v1beta1", |_| Ok(()), |_| Ok(()));
    assert_eq!(check(unmoved, &example), "example 1: spec.topic is lost, because the schema of v1beta1 lacks it");
    let one_way = Webhooks::new().convert::<Queue>("v1beta1", |_| Ok(()), down);
    assert_eq!(check(one_way, &example), "example 1: spec.subject differs after a conversion to v1beta1 and back");
    let untested = check(webhooks(), &[queue("v1", json!({"size": 1}))]);
    assert!(untested.starts_with("only some versions have spec."), "{untested}");
    let strict = |object: &mut serde_json::Value| {
        object["spec"].get("subject").ok_or("no subject")?;
        move_field(object, "/spec/subject", "/spec/topic")
    };
    assert!(check(Webhooks::new().convert::<Queue>("v1beta1", strict, down), &example).contains("server-side apply"));
}

#[test]
fn round_trip_reports_the_violations_that_a_conversion_introduces() {
    let check = |schema: &serde_json::Value, topic: &serde_json::Value| {
        let mut crd = json!(crd());
        for version in crd["spec"]["versions"].as_array_mut().unwrap() {
            let (name, schema) = if version["name"] == "v1" {
                ("topic", &json!({"items": schema["items"]}))
            } else {
                ("subject", schema)
            };
            version["schema"]["openAPIV3Schema"]["properties"]["spec"]["properties"][name] = schema.clone();
        }
        // The example is partial: it lacks the required size.
        webhooks().check_round_trips(&crd, &[queue("v1", json!({"topic": topic}))]).map_err(|error| error.to_string())
    };
    let cases = json!({
        "type": ["integer", 3, "3"], "enum": [["a"], "a", "b"], "pattern": ["^a+$", "aa", "ab"], "minimum": [1, 1, 0],
        "maxLength": [1, "é", "ab"], "minItems": [1, [1], []], "x-kubernetes-int-or-string": [true, "1", 1.5],
        "x-kubernetes-list-type": ["set", [1, 2], [1, 1]],
        "x-kubernetes-list-map-keys": [["name"], [{}, {}, {"name": "a"}], [{"name": "a"}, {"name": "a"}]],
    });
    for (keyword, case) in cases.as_object().unwrap() {
        let [rule, valid, invalid] = [0, 1, 2].map(|at| &case[at]);
        let schema = json!({keyword: rule, "items": {"x-kubernetes-preserve-unknown-fields": true}});
        assert_eq!(check(&schema, valid), Ok(()));
        let expected = format!("example 1: the conversion to v1beta1 violates its schema: spec.subject ({keyword})");
        // A later version may widen these on purpose.
        let only_warns = ["enum", "pattern", "minimum", "maxLength", "minItems"].contains(&keyword.as_str());
        assert_eq!(check(&schema, invalid), if only_warns { Ok(()) } else { Err(expected) });
    }
}

#[test]
fn round_trip_warns_once_of_each_violation_that_a_server_accepts() {
    let arguments = ["--nocapture", "round_trip_reports_the_violations"];
    let output = std::process::Command::new(std::env::current_exe().unwrap()).args(arguments).output().unwrap();
    let stderr = String::from_utf8(output.stderr).unwrap();
    let mut warnings = Vec::from_iter(stderr.lines());
    warnings.sort_unstable();
    let expected = ["enum", "maxLength", "minItems", "minimum", "pattern"]
        .map(|keyword| format!("warning: the conversion to v1beta1 violates its schema: spec.subject ({keyword})"));
    assert_eq!(warnings, expected);
}
