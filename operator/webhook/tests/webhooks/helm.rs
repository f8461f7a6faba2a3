//! The manual's move of the webhooks out of a chart, with real Helm. Pods are only marked ready, and run nothing.

use crate::site::Site;
use informer_testkit::{Cluster, PodState};

const KINDS: &str = "deployments,services,serviceaccounts,clusterroles,clusterrolebindings,pdb,\
    mutatingwebhookconfigurations,validatingwebhookconfigurations";

/// Installs the first release from a chart that holds the webhooks, and has its CRD in `crd_folder`.
fn install_whole_chart(cluster: &Cluster, crd_folder: &str) -> Site {
    cluster.run_pods(|_| PodState::Ready).unwrap();
    let mut site = Site::of(cluster.kubeconfig().unwrap());
    site.follow("openssl req");
    site.flags = "--webhook-ca tls.crt";
    site.run(
        "mkdir -p chart/{crds,templates}; echo '{apiVersion: v2, name: queues, version: 1.0.0}' >chart/Chart.yaml",
    );
    let printed = site.run("operator manifests --namespace ops --image queues:0 --webhook-pdb");
    let (crd, rest): (Vec<_>, Vec<_>) = printed.split("---\n").partition(|it| it.contains("kind: CustomResourceDef"));
    let chart = site.folder.path().join("chart");
    std::fs::write(chart.join(crd_folder).join("crd.yaml"), crd.concat()).unwrap();
    std::fs::write(chart.join("templates/operator.yaml"), rest.join("---\n")).unwrap();
    site.run("helm install queue-operator ./chart --namespace ops --wait; rm chart/*/crd.yaml");
    site
}

/// A line with the kind and the uid of the CRD, and of each object of the webhooks.
fn identities(site: &Site) -> String {
    let get = "kubectl get --ignore-not-found --no-headers -o custom-columns=:.kind,:.metadata.uid";
    site.run(&format!("{get} crds; {get} -n ops {KINDS} -l app.kubernetes.io/name=queue-operator-webhooks"))
}

fn take_over_server(site: &mut Site) {
    site.release = 2;
    site.follow("--force-conflicts -f all.yaml -l app.kubernetes.io/component");
}

fn upgrade(site: &Site) {
    site.follow("until old=");
    site.follow("helm upgrade --install");
}

#[test]
#[ignore = "needs Helm, kubectl and kube-controller-manager"]
fn webhooks_and_crd_survive_the_move_and_later_commands_of_helm() {
    for crd_folder in ["crds", "templates"] {
        let cluster = Cluster::real().unwrap();
        let mut site = install_whole_chart(&cluster, crd_folder);
        let installed = identities(&site);
        assert_eq!(installed.lines().count(), 9, "{installed}");

        site.follow("helm get manifest");
        take_over_server(&mut site);
        upgrade(&site);
        site.follow("owner=helm");
        assert_eq!(identities(&site), installed);

        site.release = 3;
        upgrade(&site);
        site.run("helm rollback queue-operator 2 --namespace ops --wait");
        let refused = site.try_run("helm rollback queue-operator 1 --namespace ops").unwrap_err();
        assert!(refused.contains("release has no 1 version"), "{refused}");
        site.run("helm uninstall queue-operator --namespace ops");
        assert_eq!(identities(&site), installed);
        assert_eq!(site.run("kubectl get deployments -n ops -o jsonpath={..image}"), "queues:1");
    }
}

#[test]
#[ignore = "needs Helm, kubectl and kube-controller-manager"]
fn move_without_the_annotation_deletes_the_webhooks() {
    let cluster = Cluster::real().unwrap();
    let mut site = install_whole_chart(&cluster, "crds");
    take_over_server(&mut site);
    upgrade(&site);
    let left = identities(&site);
    assert!(left.starts_with("CustomResourceDefinition") && left.lines().count() == 1, "{left}");
}
