//! The manifests, which are printed without a cluster.

use super::*;
use example_operator::tasks::Release;
use example_operator::{tasks, threads};

fn rules(operator: &Operator) -> String {
    manifests(operator, &ManifestOptions { only_rules: true, ..in_namespace("ops") })
}

fn with_image(image: &str) -> ManifestOptions {
    ManifestOptions { image: Some(image.into()), arguments: vec!["run".into()], ..ManifestOptions::default() }
}

#[test]
fn files_in_examples_deploy_are_the_printed_manifests() {
    let files = concat!(
        include_str!("../../../../../examples/deploy/crd.yaml"),
        include_str!("../../../../../examples/deploy/crd-policy.yaml"),
        include_str!("../../../../../examples/deploy/rbac.yaml"),
        include_str!("../../../../../examples/deploy/operator.yaml"),
    );
    let options = with_image("registry.example.com/app-operator:0.3.0");
    let printed = manifests(&tasks::operator(Release::new(None)), &options);
    assert!(printed == files, "put this into the four files in examples/deploy:\n{printed}");
    assert_eq!(manifests(&threads::operator(Release::new(None)), &options), printed);
}

#[test]
fn crds_are_annotated_in_both_commands_and_only_manifests_with_them_has_their_policies() {
    let operator = Sites::new("first").operator().crd(Sites::new("second").crd());
    let objects = parse(&manifests(&operator, &in_namespace("ops")));
    assert_eq!(objects[..2], parse(&informer_runtime::__private::crds(&operator).unwrap()));
    let annotations = json!({
        "helm.sh/resource-policy": "keep", "kustomize.toolkit.fluxcd.io/prune": "disabled",
        "argocd.argoproj.io/sync-options": "Prune=false,Delete=false",
    });
    assert!(objects[..6].iter().all(|object| object["metadata"]["annotations"] == annotations), "{objects:?}");
    for (policy, crd) in [(&objects[2], "sites.first.example.com"), (&objects[4], "sites.second.example.com")] {
        assert_eq!(policy["metadata"]["name"], format!("protect.{crd}"));
        assert_eq!(policy["spec"]["matchConditions"][0]["expression"], format!("oldObject.metadata.name == '{crd}'"));
    }
    let without = manifests(&operator, &ManifestOptions { omits_definitions: true, ..in_namespace("ops") });
    assert_eq!(parse(&without), objects[6..]);
}

#[test]
fn simulator_takes_the_manifests() {
    let cluster = Cluster::simulated().unwrap();
    let options = ManifestOptions { namespace: Some("default".into()), ..with_image("i") };
    cluster.apply(&manifests(&Sites::new("printed").operator(), &options)).unwrap();
    for resource in ["validatingadmissionpolicies", "validatingadmissionpolicybindings"] {
        assert!(cluster.get(resource, "protect.sites.printed.example.com").unwrap().is_some());
    }
}

#[test]
fn alerts_in_examples_deploy_are_the_printed_ones() {
    let options = ManifestOptions { only_alerts: true, ..ManifestOptions::default() };
    let printed = manifests(&tasks::operator(Release::new(None)), &options);
    let file = include_str!("../../../../../examples/deploy/prometheus/alerts.yaml");
    assert!(printed == file, "put this into examples/deploy/prometheus/alerts.yaml:\n{printed}");
}

fn alerts_in(namespace: &str) -> String {
    manifests(&tasks::operator(Release::new(None)), &ManifestOptions { only_alerts: true, ..in_namespace(namespace) })
}

#[test]
fn every_alert_has_the_namespace_as_a_label() {
    for namespace in ["ops", "123", "no"] {
        let file: Value = serde_saphyr::from_str(&alerts_in(namespace)).unwrap();
        for rule in file["groups"][0]["rules"].as_array().unwrap() {
            assert_eq!(rule["labels"]["namespace"], namespace, "{rule}");
        }
    }
}

#[test]
#[ignore = "needs promtool"]
fn promtool_finds_the_namespace_on_firing_alerts() {
    let folder = tempfile::tempdir().unwrap();
    std::fs::write(folder.path().join("alerts.yaml"), alerts_in("ops")).unwrap();
    std::fs::write(folder.path().join("test.yaml"), include_str!("namespace.test.yaml")).unwrap();
    let mut promtool = std::process::Command::new("promtool");
    let output = promtool.args(["test", "rules", "test.yaml"]).current_dir(&folder).output().unwrap();
    assert!(output.status.success(), "{output:?}");
}

#[test]
fn network_policy_restricts_only_the_port_of_the_metrics() {
    for (port, open) in [(8080, vec![[1, 8079], [8081, 65535]]), (1, vec![[2, 65535]]), (65535, vec![[1, 65534]])] {
        let address = std::net::SocketAddr::from(([0, 0, 0, 0], port));
        let operator = Sites::new("printed").operator().own_namespace().options(move |options| options.listen(address));
        let options = ManifestOptions { scraper_namespace: Some("monitoring".into()), ..with_image("i") };
        let objects = parse(&manifests(&operator, &options));
        let [.., deployment, policy] = &objects[..] else { panic!("{objects:?}") };

        let scraper = json!({"namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": "monitoring"}}});
        let ranges = open.iter().map(|[first, last]| json!({"protocol": "TCP", "port": first, "endPort": last}));
        let open = Vec::from_iter(ranges.chain([json!({"protocol": "UDP"}), json!({"protocol": "SCTP"})]));
        let expected = json!({
            "podSelector": deployment["spec"]["selector"], "policyTypes": ["Ingress"],
            "ingress": [{"from": [scraper], "ports": [{"protocol": "TCP", "port": port}]}, {"ports": open}],
        });
        assert_eq!(policy["spec"], expected);
    }
}

#[test]
fn flow_schema_has_the_namespaces_of_the_election_and_the_shards() {
    let sites = Sites::new("printed");
    let sharding = Sharding::new("sites", 4).namespace("locks");
    let operator = sites.base().sharded(sharding, sites.spec(), |sites: Controller<_>| sites.reconcile(deploy));
    let options = ManifestOptions { has_flow_schema: true, ..in_namespace("ops") };
    let schema = parse(&manifests(&operator, &options)).pop().unwrap();
    assert_eq!(schema["metadata"]["name"], "site-operator.ops");
    let rule = &schema["spec"]["rules"][0];
    assert_eq!(rule["subjects"][0]["serviceAccount"], json!({"name": "site-operator", "namespace": "ops"}));
    assert_eq!(rule["resourceRules"][0]["namespaces"], json!(["locks", "ops"]));
}

#[test]
fn stated_and_waived_verbs_change_the_roles_of_their_namespaces() {
    let sites = Sites::new("printed");
    let operator = sites
        .base()
        .namespaces(["a", "b"])
        .controller_with(sites.spec(), |sites| {
            sites
                .manages_kind::<Deployment>()
                .fetches_in::<ConfigMap>("shared")
                .needs::<Pod>(&["get"])
                .reconcile(deploy)
        })
        .need(Need::of::<Pod>(&["create"]).subresource("eviction"))
        .need(Need::of::<ConfigMap>(&["update"]).named("state").in_own_namespace())
        .waive(Need::of::<Deployment>(&["delete"]));
    let text = rules(&operator);
    let roles: Vec<_> = text.split("---\n").skip(1).collect();
    let namespaces: Vec<_> = parse(&text).iter().map(|role| role["metadata"]["namespace"].clone()).collect();
    assert_eq!(namespaces, ["a", "b", "ops", "shared"]);
    for role in &roles[..2] {
        for rule in [
            "[pods], verbs: [get, list]",
            "[pods/eviction], verbs: [create]",
            "[deployments], verbs: [get, list, watch, create, patch]",
        ] {
            assert!(role.contains(rule), "{role}");
        }
    }
    assert!(roles[2].contains("resourceNames: [state], resources: [configmaps], verbs: [get, update]"), "{text}");
    assert!(
        roles[3].ends_with("rules:\n- {apiGroups: [\"\"], resources: [configmaps], verbs: [get, list, watch]}\n"),
        "{text}"
    );
}

#[test]
fn sharded_controller_declares_its_kinds_without_a_shard() {
    let sites = Sites::new("printed");
    let declare = |sites: Controller<_>| sites.manages_kind::<Deployment>().needs::<Pod>(&["get"]).reconcile(deploy);
    let text = rules(&sites.base().without_leader_election().sharded(Sharding::new("sites", 4), sites.spec(), declare));
    for rule in [
        "[deployments], verbs: [get, list",
        "[pods], verbs: [get, list]",
        "[leases], verbs: [get, list, create, update, delete]",
    ] {
        assert!(text.contains(rule), "{text}");
    }
}

#[test]
fn reconcilers_of_keys_and_plain_informers_are_printed() {
    let sites = Sites::new("printed");
    let resource = sites.resource();
    let operator = sites.base().without_leader_election().setup(move |manager| {
        let factory = manager.factory();
        _ = factory.informer::<ConfigMap>();
        _ = factory.fed(informer_tokio::sources::FedSpec::<Deployment>::new());
        let controller = Controller::new(factory.informer_of::<DynamicObject>(resource.clone()));
        _ = controller.owns(&factory.informer::<Pod>()).start(|_, _| async { Ok(Outcome::done()) });
        Ok(())
    });
    let expected = [
        r#"- {apiGroups: [""], resources: [configmaps], verbs: [list, watch]}"#,
        r#"- {apiGroups: [""], resources: [pods], verbs: [list, watch]}"#,
        "- {apiGroups: [events.k8s.io], resources: [events], verbs: [create, patch]}",
        "- {apiGroups: [printed.example.com], resources: [sites], verbs: [list, watch]}",
    ];
    assert_eq!(Vec::from_iter(rules(&operator).lines().filter(|line| line.starts_with("- "))), expected);
}

#[test]
fn deployment_follows_the_options_and_printing_opens_no_port() {
    let (_taken, address) = test_support::listen();
    let address = std::net::SocketAddr::from(([0, 0, 0, 0], address.port()));
    let operator = Sites::new("printed").operator().own_namespace().without_leader_election();
    let operator = operator.options(move |options| options.listen(address).shutdown_timeout(Duration::from_secs(100)));
    let objects = parse(&manifests(&operator, &ManifestOptions { omits_definitions: true, ..with_image("no") }));
    assert_eq!(objects[0]["kind"], "ServiceAccount");
    let spec = &objects.last().unwrap()["spec"];
    assert_eq!((&spec["replicas"], &spec["strategy"]["type"]), (&json!(1), &json!("Recreate")));
    let pod = &spec["template"]["spec"];
    assert_eq!(pod["terminationGracePeriodSeconds"], 115);
    assert_eq!(pod["containers"][0]["image"], "no");
    assert_eq!(pod["containers"][0]["ports"][0]["containerPort"], address.port());
}

#[test]
fn invalid_input_is_named() {
    let operator = Sites::new("printed").operator();
    let flow_schema = |options| ManifestOptions { has_flow_schema: true, ..options };
    for (operator, options, cause) in [
        (operator.clone().own_namespace(), flow_schema(ManifestOptions::default()), "the FlowSchema must name"),
        (operator.clone().without_leader_election(), flow_schema(in_namespace("a")), "it has no Lease"),
        (operator.clone(), ManifestOptions::default(), "pass --namespace"),
        (operator.clone(), in_namespace("a\n---"), r#"invalid namespace "a\n---""#),
        (operator.clone(), with_image("a b"), r#"invalid image "a b""#),
        (operator.clone().need(Need::of::<Pod>(&["read"])), in_namespace("a"), r#""read" is not an RBAC verb"#),
        (operator.crd(json!({})), in_namespace("a"), "invalid argument of Operator::crd"),
        (Operator::new("Sites", "1"), in_namespace("a"), r#"the operator's name "Sites""#),
    ] {
        let error = informer_runtime::__private::manifests(&operator, &options).unwrap_err().to_string();
        assert!(error.contains(cause), "{error}");
    }
}
