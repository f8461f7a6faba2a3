//! Installing, running and uninstalling.

use super::*;
use std::process::{Child, Output};

/// Creates the namespace of an operator and two for its parents. Returns the value of `--watch-namespace` too.
fn namespaces(own: &str, is_cluster_wide: bool) -> ([String; 2], String) {
    let watched = ["a", "b"].map(|suffix| format!("{own}-{suffix}"));
    create_namespace(own, "restricted");
    for namespace in &watched {
        create_namespace(namespace, "baseline");
    }
    let flag = if is_cluster_wide { String::new() } else { watched.join(",") };
    (watched, flag)
}

fn await_pods(namespace: &str) {
    eventually("two Pods to pass the restricted profile", || {
        CLUSTER.list("pods").unwrap().iter().filter(|pod| pod["metadata"]["namespace"] == namespace).count() == 2
    });
}

fn await_ready(resource: &str, key: &str) {
    eventually(&format!("{key} to be ready"), || {
        let ready = condition(&CLUSTER.get(resource, key).unwrap().unwrap(), "Ready");
        if ready["status"] == "True" { Ok(()) } else { Err(ready.to_string()) }
    });
}

#[test]
#[ignore = "needs a live cluster and kubectl"]
fn readme_operator_runs_under_its_manifests() {
    let sites = Sites::new("readme");
    for (own, is_cluster_wide) in [("readme-all", true), ("readme-two", false)] {
        let (watched, _) = namespaces(own, is_cluster_wide);
        let operator = if is_cluster_wide { sites.operator() } else { sites.operator().namespaces(&watched) };
        let options = ManifestOptions {
            image: Some("example.com/site:2".into()),
            scraper_namespace: Some("monitoring".into()),
            has_flow_schema: true,
            has_edit_role: true,
            ..in_namespace(own)
        };
        install(&manifests(&operator, &options));
        let config = Config::from_kubeconfig(kubeconfig_of(own, "site-operator"), None).unwrap();
        assert_eq!(
            await_report(&operator, &config, PASSES),
            format!("Checked as system:serviceaccount:{own}:site-operator{PASSES}")
        );
        let replica = Checked::start(&operator, &config);
        replica.await_ready_leader();

        // An administrator of the namespace may use the custom resource.
        kubectl(&format!("create rolebinding ann --clusterrole admin --user ann --namespace {}", watched[0]), "");
        let admin = Config::from_kubeconfig(CLUSTER.kubeconfig().unwrap(), None).unwrap();
        let as_ann = admin.with_impersonation(informer_tokio::connection::Impersonation::new("ann"));
        let api = informer_blocking::Client::connect(as_ann).unwrap().api_of::<DynamicObject>(sites.resource());
        let site: Value = serde_json::from_str(&sites.object(&watched[0], "shop")).unwrap();
        eventually("the roles to be aggregated", || {
            let listed = api.list(&watched[0], &ListOptions::default());
            listed.and_then(|_| api.create(&watched[0], &site)).map_err(|error| error.to_string())
        });
        CLUSTER.apply(&sites.object(&watched[1], "shop")).unwrap();
        for namespace in &watched {
            await_ready(&sites.plural(), &format!("{namespace}/shop"));
        }
        assert!(!replica.get("/metrics").contains("code=\"403\""));
        await_pods(own);
        drop(replica);

        kubectl(
            "delete --wait=false -f -",
            &manifests(&operator, &ManifestOptions { omits_definitions: true, ..options }),
        );
        assert!(sites.get(&CLUSTER, &format!("{}/shop", watched[0])).is_object());
    }
}

/// The example operator as a process. Dropping it kills it.
struct Process(Child);

impl Drop for Process {
    fn drop(&mut self) {
        _ = self.0.kill();
        _ = self.0.wait();
    }
}

#[test]
#[ignore = "needs a live cluster and kubectl"]
fn example_runs_under_the_manifests_that_its_command_prints() {
    let program = test_support::build_programs(&["--example", "operator"]).join("examples/operator");
    let example = |kubeconfig: &PathBuf| {
        let mut command = Command::new(&program);
        command.env_clear().env("KUBECONFIG", kubeconfig);
        command
    };
    let admin = CLUSTER.kubeconfig().unwrap();
    let run = |arguments: &str| -> (Option<i32>, String) {
        let Output { status, stdout, stderr } = example(&admin).args(arguments.split(' ')).output().unwrap();
        (status.code(), String::from_utf8([stdout, stderr].concat()).unwrap())
    };
    for (own, is_cluster_wide) in [("example-two", false), ("example-all", true)] {
        let (watched, flag) = namespaces(own, is_cluster_wide);
        let account = format!("--as system:serviceaccount:{own}:app-operator --watch-namespace={flag}");
        for (command, expected) in [("check", 2), ("plan", 3)] {
            let (code, text) = run(&format!("{command} {account}"));
            let lease = format!(
                "create on leases.coordination.k8s.io in the namespace {own}, needed because the replicas elect"
            );
            assert!(code == Some(expected) && text.contains(&lease), "{text}");
        }

        let (_, printed) = run(&format!(
            "manifests --namespace {own} --image app:2 --edit-role --watch-namespace={flag} --sidecar-image side"
        ));
        install(&printed);
        eventually("the check to pass", || match run(&format!("check {account}")) {
            (Some(0), text) if text.contains(PASSES) => Ok(()),
            (_, text) => Err(text),
        });
        let pod = parse(&printed).pop().unwrap()["spec"]["template"]["spec"].take();
        let mut arguments: Vec<String> = serde_json::from_value(pod["containers"][0]["args"].clone()).unwrap();
        assert_eq!(arguments.pop().unwrap(), "--listen=:8080");
        let log = admin.with_file_name(format!("{own}.log"));
        // In a Pod, the operator does not search other namespaces for its Lease, and its role does not allow that.
        arguments.push("--allow-other-installations".into());
        let mut command = example(&kubeconfig_of(own, "app-operator"));
        command.args(arguments).stderr(std::fs::File::create(&log).unwrap());
        let process = Process(command.spawn().unwrap());

        for namespace in &watched {
            let metadata = json!({"name": "web", "namespace": namespace});
            let spec = json!({"image": "web", "replicas": 1, "secret": "web"});
            CLUSTER.apply(&json!({"apiVersion": "v1", "kind": "Secret", "metadata": metadata}).to_string()).unwrap();
            CLUSTER
                .apply(
                    &json!({"apiVersion": "example.com/v1", "kind": "App", "metadata": metadata, "spec": spec})
                        .to_string(),
                )
                .unwrap();
        }
        for namespace in &watched {
            await_ready("apps.example.com", &format!("{namespace}/web"));
            let deployment = CLUSTER.get("deployments", &format!("{namespace}/web")).unwrap().unwrap();
            assert_eq!(deployment["spec"]["template"]["spec"]["containers"][1]["image"], "side");
        }
        let (code, text) = run(&format!("plan {account} --sidecar-image side"));
        assert_eq!(code, Some(0), "{text}");
        for namespace in &watched {
            kubectl(&format!("delete apps.example.com web --timeout 60s --namespace {namespace}"), "");
        }
        await_pods(own);
        drop(process);
        let log = std::fs::read_to_string(log).unwrap();
        assert!(
            log.contains("starting app-operator") && !log.contains("orbidden") && !log.contains("missing "),
            "{log}"
        );
    }
}
