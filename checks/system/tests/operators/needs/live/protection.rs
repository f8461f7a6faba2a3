//! The printed policy keeps a CRD from being deleted, or replaced by that of a lower release.

use super::*;

const APPLY: &str = "apply --server-side -f -";

/// The manifests of a release, for the namespace that has the name of the sites' group.
fn release(sites: &Sites, version: &str, crd: Value) -> String {
    let namespace = sites.group.split('.').next().unwrap();
    manifests(&Operator::new("site-operator", version).crd(crd), &in_namespace(namespace))
}

/// Installs a release with one Site, and waits until the server enforces the policy.
fn install_with_a_site(name: &str, version: &str) -> Sites {
    let sites = Sites::new(name);
    create_namespace(name, "restricted");
    install(&release(&sites, version, sites.crd()));
    await_policy(&sites);
    let mut site: Value = serde_json::from_str(&sites.object(name, "shop")).unwrap();
    site["spec"]["tier"] = "paid".into();
    eventually("the CRD to be served", || try_kubectl(APPLY, &site.to_string()));
    sites
}

fn await_policy(sites: &Sites) {
    eventually("the policy to be enforced", || {
        let deletion = try_kubectl(&format!("delete crd {} --dry-run=server", sites.plural()), "");
        deletion.is_err_and(|error| error.contains("denied request"))
    });
}

/// Runs the command that a denial names.
fn follow_advice(denial: &str) {
    kubectl(denial.split('`').nth(1).unwrap().strip_prefix("kubectl ").unwrap(), "");
}

#[test]
#[ignore = "needs a live cluster and kubectl"]
fn deleting_the_manifests_keeps_the_crd_until_it_is_annotated() {
    let sites = install_with_a_site("uninstalled", "1");
    let printed = release(&sites, "1", sites.crd());
    let site = sites.get(&CLUSTER, "uninstalled/shop");

    let denial = try_kubectl("delete -f -", &printed).unwrap_err();
    assert!(denial.contains("deleting this CRD deletes all of its objects"), "{denial}");
    assert!(CLUSTER.get("serviceaccounts", "uninstalled/site-operator").unwrap().is_none());
    install(&printed);
    await_policy(&sites);
    assert_eq!(sites.get(&CLUSTER, "uninstalled/shop"), site);

    follow_advice(&denial);
    kubectl("delete -f -", &printed);
    assert_eq!(kubectl("get --ignore-not-found --output name -f -", &printed), "");

    // The permission has gone with the CRD.
    install(&printed);
    await_policy(&sites);
}

#[test]
#[ignore = "needs a live cluster and kubectl"]
fn lower_release_keeps_the_newer_fields_until_the_crd_is_annotated() {
    let sites = install_with_a_site("downgraded", "1.9.0");
    install(&release(&sites, "1.10.0", sites.crd()));
    let older = |version| release(&sites, version, serde_json::from_str(&sites.crd_without("spec", "tier")).unwrap());

    kubectl("delete serviceaccount site-operator --namespace downgraded", "");
    let denial = try_kubectl(APPLY, &older("1.9.0")).unwrap_err();
    assert!(denial.contains("release 1.9.0 differs from that of release 1.10.0"), "{denial}");
    assert!(CLUSTER.get("serviceaccounts", "downgraded/site-operator").unwrap().is_some());
    assert_eq!(sites.get(&CLUSTER, "downgraded/shop")["spec"]["tier"], "paid");

    follow_advice(&denial);
    assert!(try_kubectl(APPLY, &older("1.8.0")).unwrap_err().contains("release 1.8.0 differs"));
    install(&older("1.9.0"));
    eventually("the field to be dropped", || sites.get(&CLUSTER, "downgraded/shop")["spec"]["tier"].is_null());
}
