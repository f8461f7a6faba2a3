//! Two installations that manage the same parents, and the handovers that must not look like that.

use super::*;
use k8s_openapi::api::apps::v1::StatefulSet;

static SITES: LazyLock<Sites> = LazyLock::new(|| Sites::new("rivals"));

fn declare(sites: Controller<DynamicObject>, image: &'static str) -> Reconciler<DynamicObject> {
    sites.manages_kind::<StatefulSet>().reconcile(move |site, cx| async move {
        let labels = json!({"site": "shop"});
        let template =
            json!({"metadata": {"labels": labels}, "spec": {"containers": [{"name": "db", "image": image}]}});
        let spec = json!({"selector": {"matchLabels": labels}, "template": template});
        let set = json!({"apiVersion": "apps/v1", "kind": "StatefulSet", "metadata": {"name": "shop"}, "spec": spec});
        cx.apply_child(&site, set).await?;
        Ok(End::complete())
    })
}

fn elected(watched: &str, image: &'static str) -> Operator {
    SITES.base().namespaces([watched]).controller_with(SITES.spec(), move |sites| declare(sites, image))
}

fn sharded(watched: &str, image: &'static str) -> Operator {
    let operator = SITES.base().namespaces([watched]).without_leader_election();
    operator.sharded(Sharding::new("sites", 2), SITES.spec(), move |sites| declare(sites, image))
}

fn create_site(namespace: &str) {
    create_namespace(namespace, "baseline");
    CLUSTER.apply(&SITES.object(namespace, "shop")).unwrap();
}

#[test]
#[ignore = "needs a live cluster and kubectl"]
fn two_installations_are_named_until_one_is_removed() {
    log::capture_warnings();
    create_site("fought");
    let start = |own: &str, operator: Operator| Checked::start(&operator, &install_in(own, &operator));
    let _first = start("first", elected("fought", "db:1"));
    let second = start("second", sharded("fought", "db:2"));
    await_ready_with(&SITES, "fought/shop", "with the Leases first/site-operator and second/sites");
    for lease in ["first/site-operator", "second/sites"] {
        eventually("a warning", || !log::lines_with(&["fought/shop", "another installation", lease]).is_empty());
    }
    drop(second);
    await_ready_with(&SITES, "fought/shop", "True");
}

#[test]
#[ignore = "needs a live cluster and kubectl"]
fn two_installations_with_rollouts_are_named() {
    create_site("rolled");
    let _replicas = [("blue", "db:1"), ("green", "db:2")].map(|(own, image)| {
        let declare = move |sites: Controller<_>| declare(sites.rollout(Rollout::new(own)), image);
        let operator = SITES.base().namespaces(["rolled"]).controller_with(SITES.spec(), declare);
        Checked::start(&operator, &install_in(own, &operator))
    });
    await_ready_with(&SITES, "rolled/shop", "with the Leases blue/site-operator and green/site-operator");
}

#[test]
#[ignore = "needs a live cluster and kubectl"]
fn handovers_name_no_second_installation_and_write_only_what_has_changed() {
    log::capture_warnings();
    create_site("handed");
    let first = elected("handed", "db:1");
    let renamed = first.clone().options(|options| options.leader_election(LeaderElection::new("renamed")));
    let config = install_in("handing", &first);
    let mut previous = None;
    for (step, operator, generation) in [
        ("the start", first.clone(), 1),
        ("a failover", first.clone(), 1),
        ("an upgrade", elected("handed", "db:2"), 2),
        ("a rollback", first, 3),
        ("a renamed Lease", renamed, 3),
        ("shards", sharded("handed", "db:1"), 3),
        ("an upgrade of shards", sharded("handed", "db:2"), 4),
    ] {
        install(&manifests(&operator, &in_namespace("handing")));
        let replica = Checked::start(&operator, &config);
        eventually(step, || replica.0.is_ready());
        drop(previous.take());
        let set = || CLUSTER.get("statefulsets", "handed/shop").unwrap().unwrap_or_default();
        eventually(step, || replica.0.is_leader() && set()["metadata"]["generation"] == generation);
        await_ready_with(&SITES, "handed/shop", "True");
        assert!(!set().to_string().contains("informer-child-lease"), "{step}");
        previous = Some(replica);
    }
    assert_eq!(log::lines_with(&["handed/shop", "installation"]), [""; 0]);
}
