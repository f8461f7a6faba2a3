//! What the check says about the installed CRD, and what a replica does then.

use super::*;
use std::path::Path;

#[test]
#[ignore = "needs a live cluster and kubectl"]
fn crd_that_lacks_something_is_reported_and_a_newer_one_is_accepted() {
    let sites = Sites::new("schemas");
    let operator = sites.operator().own_namespace();
    let config = install_in("schemas", &operator);
    let newer = sites.edited_crd(|version| {
        fields(version, "spec")["port"] = json!({"x-kubernetes-int-or-string": true});
        fields(version, "spec")["tier"]["enum"] = json!(["free", "paid", "gold"]);
    });
    for (crd, expected) in [
        (sites.crd_without("status", "record"), "lacks the field status.record; apply the CRDs of this release"),
        (
            sites.edited_crd(|it| fields(it, "spec")["tier"]["enum"] = json!(["free"])),
            r#"lacks the value "paid" of spec.tier;"#,
        ),
        (
            sites.edited_crd(|it| fields(it, "spec")["image"]["type"] = json!("integer")),
            "lacks the type string of spec.image",
        ),
        (
            sites.edited_crd(|it| _ = it.as_object_mut().unwrap().remove("subresources")),
            "lacks the status subresource;",
        ),
        (
            sites.edited_crd(|it| it["served"] = json!(false)),
            "is not installed, or does not serve schemas.example.com/v1",
        ),
        (newer, PASSES),
    ] {
        install(&crd);
        await_report(&operator, &config, expected);
    }
}

#[test]
#[ignore = "needs a live cluster and kubectl"]
fn replica_with_an_outdated_crd_does_not_lead_until_that_is_applied() {
    let sites = Sites::new("outdated");
    let operator = sites.operator().own_namespace();
    let config = install_in("outdated", &operator);
    install(&sites.crd_without("status", "record"));
    await_report(&operator, &config, "outdated CRD");
    let replica = Checked::start(&operator, &config);
    replica.await_unmet_need();
    std::thread::sleep(Duration::from_secs(1));
    assert!(CLUSTER.get("leases", "outdated/site-operator").unwrap().is_none());
    install(&manifests(&operator, &in_namespace("outdated")));
    replica.await_ready_leader();
}

#[test]
#[ignore = "needs a live cluster and kubectl"]
fn older_release_takes_over_under_a_newer_crd() {
    log::capture_warnings();
    let sites = Sites::new("rollback");
    let release = |name: &str, version: &str, crd: Value| {
        let declare = |sites: Controller<_>| sites.reconcile(|_, _| async { Ok(End::complete()) });
        Operator::new(name, version).crd(crd).own_namespace().controller_with(sites.spec(), declare)
    };
    let smaller: Value = serde_json::from_str(&sites.crd_without("spec", "tier")).unwrap();
    let config = install_in("rollback", &release("site-operator", "1.10", smaller.clone()));
    let older = release("site-operator", "1.9", sites.crd());
    install(&manifests(&older, &ManifestOptions { omits_definitions: true, ..in_namespace("rollback") }));
    let replica = Checked::start(&older, &config);
    replica.await_ready_leader();
    CLUSTER.apply(&sites.object("rollback", "shop")).unwrap();
    await_ready_with(&sites, "rollback/shop", "True");
    assert_eq!(log::count("lacks the field spec.tier; it is from release 1.10"), 1);

    for (name, version) in
        [("site-operator", "1.10"), ("site-operator", "2"), ("site-operator", "main"), ("other", "1")]
    {
        await_report(&release(name, version, sites.crd()), &config, "error: outdated CRD");
    }
    // Without a release, as commit 2aa2b9c prints it.
    install(&smaller.to_string());
    await_report(&older, &config, "error: outdated CRD");
    await_report(&release("site-operator", "2", smaller), &config, PASSES);
}

#[test]
#[ignore = "needs a live cluster and kubectl"]
fn check_is_repeated_until_it_has_an_answer() {
    let sites = Sites::new("unanswered");
    let operator = sites.operator().own_namespace();
    let config = install_in("unanswered", &operator);
    install(&sites.crd_without("spec", "tier"));
    await_report(&operator, &config, "outdated CRD");
    // The schema of a new CRD is not found at first.
    for code in [404, 503] {
        let proxy = test_support::LateWatches::to(config.clone(), "unanswered");
        proxy.fail_schemas(Some(code));
        let replica = Checked::start(&operator, &proxy.config);
        eventually("two failures", || proxy.requests().iter().filter(|line| line.contains("/openapi/")).count() >= 2);
        proxy.fail_schemas(None);
        replica.await_unmet_need();
        assert!(CLUSTER.get("leases", "unanswered/site-operator").unwrap().is_none());
    }
}

#[test]
#[ignore = "needs a live cluster and kubectl"]
fn slow_check_is_repeated_after_a_start_without_an_answer() {
    let sites = Sites::new("overdue");
    let operator = sites.operator().own_namespace();
    let proxy = test_support::LateWatches::to(install_in("overdue", &operator), "overdue");
    install(&sites.crd_without("spec", "tier"));
    proxy.fail_schemas(Some(503));
    let replica = Checked::start(&operator, &proxy.config);
    replica.await_ready_leader();
    proxy.fail_schemas(None);
    replica.await_unmet_need();
}

fn definitions_in(path: &Path) -> Vec<Value> {
    if let Ok(entries) = std::fs::read_dir(path) {
        let paths = std::collections::BTreeSet::from_iter(entries.map(|entry| entry.unwrap().path()));
        return paths.iter().flat_map(|path| definitions_in(path)).collect();
    }
    let text = std::fs::read_to_string(path).unwrap_or_default();
    let documents = text.split("\n---").filter(|document| document.contains("\nkind: CustomResourceDefinition"));
    let skip = |error: &serde_saphyr::Error| println!("skipping a document of {}: {error}", path.display());
    let parsed = documents.filter_map(|document| serde_saphyr::from_str::<Value>(document).inspect_err(skip).ok());
    parsed.filter(|definition| definition["spec"]["versions"].is_array()).collect()
}

/// The spec that the server would store for a CRD.
fn stored_spec(definition: &str) -> Value {
    let stored = kubectl("apply --server-side --dry-run=server --output json -f -", definition);
    serde_json::from_str::<Value>(&stored).unwrap()["spec"].take()
}

/// Prints each CRD in the YAML files under the folder `INFORMER_CRDS`, installs it, and checks each version against itself.
#[test]
#[ignore = "needs a live cluster, kubectl and INFORMER_CRDS"]
fn slow_published_crds_give_no_false_alarm() {
    let folder = std::env::var_os("INFORMER_CRDS").expect("set INFORMER_CRDS to a folder of manifests");
    let definitions = definitions_in(folder.as_ref());
    assert!(!definitions.is_empty());
    let mut versions = 0;
    for definition in &definitions {
        let spec = &definition["spec"];
        let text = |value: &Value| value.as_str().unwrap().to_string();
        let served = spec["versions"].as_array().unwrap().iter().filter(|version| version["served"] == true);
        let resources: Vec<_> = served
            .map(|it| {
                Resource::dynamic(&text(&spec["group"]), &text(&it["name"]), &text(&spec["names"]["plural"]), "", false)
            })
            .collect();
        versions += resources.len();
        let operator = Operator::new("published", "1").crd(definition).setup(move |manager| {
            for resource in &resources {
                _ = manager.factory().informer_of::<DynamicObject>(resource.clone());
            }
            Ok(())
        });
        let printed = manifests(&operator, &in_namespace("default"));
        let printed = printed.split("\n---\n").next().unwrap();
        let mut marked = definition.clone();
        informer_operator::__private::needs::mark_release(&mut marked, "published", "1");
        assert!(
            stored_spec(printed) == stored_spec(&marked.to_string()),
            "printing has changed {}",
            definition["metadata"]["name"]
        );
        kubectl("apply --server-side -f -", printed);
        await_report(&operator, &Config::from_kubeconfig(CLUSTER.kubeconfig().unwrap(), None).unwrap(), PASSES);
    }
    println!("{} CRDs with {versions} served versions", definitions.len());
}
