//! What a replica does when the server refuses its own requests.

use super::*;
use informer_tokio::connection::TokenSource;
use k8s_openapi::api::core::v1::Secret;
use k8s_openapi::api::rbac::v1::{ClusterRole, Role, RoleBinding};

static SITES: LazyLock<Sites> = LazyLock::new(|| Sites::new("refusals"));

/// An operator whose sites each have one create-only child.
fn creating(child: Value) -> Operator {
    SITES.base().own_namespace().controller_with(SITES.spec(), move |sites| {
        let child = child.clone();
        sites.manages_kind::<Secret>().manages_kind::<Role>().reconcile(move |site, cx| {
            let mut child = child.clone();
            async move {
                child["metadata"] = json!({"name": site.key().name()});
                cx.apply_child(&site, Child::new(child).create_only()).await?;
                Ok(End::complete())
            }
        })
    })
}

fn with_secret() -> Operator {
    creating(json!({"apiVersion": "v1", "kind": "Secret"}))
}

fn withhold(operator: &Operator, config: &Config, role: &Value, resource: &str, verb: &str) {
    apply(&without(role, resource, verb));
    await_report(operator, config, &format!("resources: [{resource}], verbs: [{verb}]"));
}

/// Longer than the check takes to review a refused request.
fn assert_stays_ready(replica: &Checked) {
    for _ in 0..40 {
        assert!(replica.0.is_ready());
        std::thread::sleep(Duration::from_millis(50));
    }
}

#[test]
#[ignore = "needs a live cluster and kubectl"]
fn verb_that_was_only_a_warning_is_required_once_it_is_used() {
    let operator = with_secret();
    let config = install_in("used", &operator);
    let role = roles(&operator, "used").remove(0);
    withhold(&operator, &config, &role, "sites", "patch");
    let replica = Checked::start(&operator, &config);
    replica.await_ready_leader();
    CLUSTER.apply(&SITES.object("used", "shop")).unwrap();
    replica.await_unmet_need();
    apply(&role);
    replica.await_ready_leader();
    await_ready_with(&SITES, "used/shop", "True");

    withhold(&operator, &config, &role, "secrets", "create");
    CLUSTER.apply(&SITES.object("used", "blog")).unwrap();
    replica.await_unmet_need();
}

#[test]
#[ignore = "needs a live cluster and kubectl"]
fn one_tenant_and_a_deleted_namespace_leave_replicas_ready() {
    log::capture_warnings();
    let watched = ["tenant-a", "tenant-b", "tenant-c"];
    for namespace in watched {
        create_namespace(namespace, "baseline");
    }
    let operator = with_secret().namespaces(watched);
    let config = install_in("tenants", &operator);
    let replica = Checked::start(&operator, &config);
    replica.await_ready_leader();
    withhold(&operator, &config, &roles(&operator, "tenants")[0], "secrets", "patch");
    kubectl("create quota none --hard secrets=0 --namespace tenant-b", "");
    kubectl("wait quota/none --for jsonpath={.status.hard.secrets}=0 --namespace tenant-b", "");
    for namespace in &watched[..2] {
        CLUSTER.apply(&SITES.object(namespace, "shop")).unwrap();
        await_ready_with(&SITES, &format!("{namespace}/shop"), "forbidden");
    }
    kubectl("delete namespace tenant-a --wait=false", "");
    assert_stays_ready(&replica);

    await_report(&operator, &config, ": 0 errors");
    let next = Checked::start(&operator, &config);
    eventually("the new replica to be ready", || next.0.is_ready());
    assert!(replica.0.is_ready());
    assert!(!log::lines_with(&["WARN", "tenant-a", "stop watching it if it was deleted"]).is_empty());
    drop(replica);
    next.await_ready_leader();
    CLUSTER.apply(&SITES.object("tenant-c", "shop")).unwrap();
    await_ready_with(&SITES, "tenant-c/shop", "True");
}

#[test]
#[ignore = "needs a live cluster and kubectl"]
fn refused_optional_requests_leave_the_replica_ready() {
    let sites = Sites::new("eventless");
    let declare = |sites: Controller<_>| sites.reconcile(|_, _| async { Err("no".into()) }).without_status();
    let operator = sites.base().own_namespace().controller_with(sites.spec(), declare);
    let config = install_in("eventless", &operator);
    withhold(&operator, &config, &roles(&operator, "eventless")[0], "events", "create");
    CLUSTER.apply(&sites.object("eventless", "shop")).unwrap();
    let replica = Checked::start(&operator, &config);
    eventually("an Event to be refused", || replica.get("/metrics").contains("code=\"403\""));
    assert_stays_ready(&replica);
}

#[test]
#[ignore = "needs a live cluster and kubectl"]
fn child_role_names_the_needs_that_allow_it() {
    log::capture_warnings();
    let rules = json!([{"apiGroups": [""], "resources": ["pods"], "verbs": ["get"]}]);
    let operator = creating(json!({"apiVersion": "rbac.authorization.k8s.io/v1", "kind": "Role", "rules": rules}));
    let _replica = Checked::start(&operator, &install_in("granting", &operator));
    CLUSTER.apply(&SITES.object("granting", "shop")).unwrap();
    await_ready_with(&SITES, "granting/shop", ".needs::<Pod>(");
    eventually("a warning", || log::count(r#"add `.needs::<Pod>(&["get"])`"#) > 0);
    install(&manifests(&operator.need(Need::of::<Pod>(&["get"])), &in_namespace("granting")));
    await_ready_with(&SITES, "granting/shop", "True");
}

#[test]
#[ignore = "needs a live cluster and kubectl"]
fn child_binding_names_a_need_that_allows_only_its_role() {
    let operator = SITES.base().own_namespace().controller_with(SITES.spec(), |sites| {
        sites.manages_kind::<RoleBinding>().reconcile(|site, cx| async move {
            let name = site.key().name();
            let binding = json!({
                "apiVersion": "rbac.authorization.k8s.io/v1", "kind": "RoleBinding", "metadata": {"name": name},
                "roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": name},
            });
            cx.apply_child(&site, binding).await?;
            Ok(End::complete())
        })
    });
    let _replica = Checked::start(&operator, &install_in("binding", &operator));
    CLUSTER.apply(&SITES.object("binding", "view")).unwrap();
    await_ready_with(&SITES, "binding/view", r#".need(Need::of::<ClusterRole>(&[\"bind\"]).named(\"view\"))"#);
    install(&manifests(&operator.need(Need::of::<ClusterRole>(&["bind"]).named("view")), &in_namespace("binding")));
    await_ready_with(&SITES, "binding/view", "True");

    CLUSTER.apply(&SITES.object("binding", "edit")).unwrap();
    await_ready_with(&SITES, "binding/edit", "the operator can grant only what it holds");
}

#[test]
#[ignore = "needs a live cluster and kubectl"]
fn replica_that_cannot_write_the_status_does_not_reconcile() {
    static EFFECTS: AtomicUsize = AtomicUsize::new(0);
    let operator = SITES.base().own_namespace().without_leader_election().controller_with(SITES.spec(), |sites| {
        sites.reconcile(|_, _| async {
            EFFECTS.fetch_add(1, Ordering::SeqCst);
            Ok(End::complete())
        })
    });
    let config = install_in("unrecorded", &operator);
    let role = roles(&operator, "unrecorded").remove(0);
    withhold(&operator, &config, &role, "sites/status", "patch");
    CLUSTER.apply(&SITES.object("unrecorded", "shop")).unwrap();
    let replica = Checked::start(&operator, &config);
    replica.await_unmet_need();
    std::thread::sleep(Duration::from_secs(1));
    assert_eq!(EFFECTS.load(Ordering::SeqCst), 0);
    apply(&role);
    await_ready_with(&SITES, "unrecorded/shop", "True");
}

#[test]
#[ignore = "needs a live cluster and kubectl"]
fn refused_write_of_an_optional_kind_is_forgotten_if_no_parent_needs_it_or_it_works_elsewhere() {
    let sites = Sites::new("partial");
    let operator = sites.base().controller_with(sites.spec(), |sites| {
        let deployments = sites.related(InformerSpec::<DynamicObject>::of(Deployment::resource()).optional());
        sites.manages(&deployments).reconcile(deploy)
    });
    let config = install_in("partial", &operator);
    let role = roles(&operator, "partial").into_iter().find(|role| role["kind"] == "ClusterRole").unwrap();
    withhold(&operator, &config, &role, "deployments", "patch");
    for namespace in ["granted", "denied"] {
        create_namespace(namespace, "baseline");
    }
    kubectl("create role deployer --verb patch --resource deployments --namespace granted", "");
    kubectl(
        "create rolebinding deployer --role deployer --serviceaccount partial:site-operator --namespace granted",
        "",
    );
    let replica = Checked::start(&operator, &config);
    replica.await_ready_leader();
    CLUSTER.apply(&sites.object("denied", "shop")).unwrap();
    replica.await_unmet_need();
    CLUSTER.delete(&sites.plural(), "denied/shop").unwrap();
    replica.await_ready_leader();

    for (namespace, ready) in [("granted", "True"), ("denied", "forbidden")] {
        CLUSTER.apply(&sites.object(namespace, "shop")).unwrap();
        await_ready_with(&sites, &format!("{namespace}/shop"), ready);
    }
    assert_stays_ready(&replica);
    drop(replica);
    let restarted = Checked::start(&operator, &config);
    restarted.await_ready_leader();
    assert_stays_ready(&restarted);

    CLUSTER.apply(&sites.object("granted", "blog")).unwrap();
    await_ready_with(&sites, "granted/blog", "True");
    kubectl(&format!("delete {} --all --namespace granted", sites.plural()), "");
    CLUSTER.apply(&sites.object("denied", "blog")).unwrap();
    await_ready_with(&sites, "denied/blog", "forbidden");
    assert_stays_ready(&restarted);
}

/// The server accepts a token for up to 10 s after the deletion of its account.
#[test]
#[ignore = "needs a live cluster and kubectl"]
fn slow_rejected_token_is_not_ready_and_is_read_again_or_asks_for_a_restart() {
    let operator = with_secret();
    let config = install_in("rejected", &operator);
    let file = tempfile::NamedTempFile::new().unwrap();
    let renew = || std::fs::write(&file, kubectl("create token site-operator --namespace rejected", "")).unwrap();
    renew();
    let with_file = Checked::start(&operator, &config.clone().with_token_source(TokenSource::file(file.path())));
    with_file.await_ready_leader();
    let fixed = Checked::start(&operator, &config);
    eventually("the standby to be ready", || fixed.0.is_ready());
    kubectl("delete serviceaccount site-operator --namespace rejected", "");
    install(&manifests(&operator, &in_namespace("rejected")));
    for replica in [&with_file, &fixed] {
        eventually("a 401", || replica.get("/readyz").contains("rejects the credentials") && !replica.0.is_ready());
    }
    assert!(with_file.0.is_healthy() && !fixed.0.is_healthy());
    assert!(fixed.get("/healthz").contains("rejects the credentials"));
    renew();
    with_file.await_ready_leader();
}
