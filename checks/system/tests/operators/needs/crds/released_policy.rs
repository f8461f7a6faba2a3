//! The policy of this tree replaces that of a released one, and the other way round.
//!
//! `stored/fdaed3fb-policy.yaml` has the CRD, the policy and the binding that fdaed3fb prints for release 2 of the
//! sites. Never regenerate that file; add another for a new release.

use super::*;

const RELEASED: &str = include_str!("../../stored/fdaed3fb-policy.yaml");

const DELETE: &str = "delete crd sites.released.example.com --dry-run=server";
const DELETE_COLLECTION: &str = "delete --raw /apis/apiextensions.k8s.io/v1/customresourcedefinitions?dryRun=All";

#[test]
fn released_objects_keep_their_names_labels_and_annotations() {
    let released = parse(RELEASED);
    let printed = protected("2", Sites::new("released").crd());
    assert_eq!([&printed[0], &printed[2]], [&released[0], &released[2]]);
    assert_eq!(printed[1]["metadata"], released[1]["metadata"]);
}

#[test]
#[ignore = "needs a real API server and kubectl"]
fn kubectl_upgrades_the_released_policy_and_rolls_it_back() {
    let sites = Sites::new("released");
    let mut lacking = sites.crd();
    fields(&mut lacking["spec"]["versions"][0], "spec").as_object_mut().unwrap().remove("tier");
    let lower = protected("1", lacking).remove(0).to_string();

    for apply in ["apply -f -", APPLY] {
        let cluster = Cluster::real().unwrap();
        let kubectl = |command: &str, input: &str| run_kubectl(&cluster, command, input).unwrap();
        let annotate = |annotation: &str| kubectl(&format!("annotate crd {} {annotation}", sites.plural()), "");
        let policy = || {
            let policy = cluster.get("validatingadmissionpolicies", "protect.sites.released.example.com");
            policy.unwrap().unwrap()["spec"].take()
        };
        let check_annotations = || {
            let downgrade = format!("{apply} --dry-run=server");
            for (command, input, name, value) in
                [(DELETE, "", "informer-allow-deletion", "true"), (&downgrade, &lower, "informer-allow-release", "1")]
            {
                await_denial(&cluster, command, input);
                annotate(&format!("{name}={value}"));
                kubectl(command, input);
                annotate(&format!("{name}-"));
            }
        };

        kubectl(apply, RELEASED);
        let released_policy = policy();
        check_annotations();

        // Only the newer policy sees the deletion of a collection, so this shows which one the server has loaded.
        kubectl(apply, &protected_text("3", sites.crd()));
        await_denial(&cluster, DELETE_COLLECTION, "");
        check_annotations();

        kubectl(apply, RELEASED);
        assert_eq!(policy(), released_policy);
        eventually("the released policy", || run_kubectl(&cluster, DELETE_COLLECTION, ""));
        check_annotations();
    }
}
