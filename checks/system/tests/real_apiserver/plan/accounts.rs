//! Plans by accounts that may not write.

use super::*;

/// Returns the configuration of a new account that has these verbs on everything.
fn account(name: &str, verbs: &str) -> Config {
    let manifests = format!(
        "
{{apiVersion: v1, kind: ServiceAccount, metadata: {{name: {name}}}}}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {{name: {name}}}
rules: [{{apiGroups: ['*'], resources: ['*'], verbs: [{verbs}]}}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {{name: {name}}}
roleRef: {{apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: {name}}}
subjects: [{{kind: ServiceAccount, name: {name}, namespace: default}}]
"
    );
    cluster().apply(&manifests).unwrap();
    cluster().as_service_account(name).unwrap().config()
}

/// Installs a release, and returns the next one, which creates, changes and deletes a child.
fn install(scene: &Scene) -> Release {
    let map = |name, value| object(&CONFIG_MAPS, name, json!({"data": {"v": value}}));
    scene.install(&release([map("changed", "1"), map("old", "1"), map("same", "1")]));
    release([map("changed", "2"), map("new", "1"), map("same", "1")])
}

#[test]
#[ignore = "needs kube-apiserver"]
fn account_that_only_reads_learns_which_children_differ() {
    let scene = Scene::new("reader");
    let next = install(&scene);
    let plan = scene.plan_as(account("reader", "get, list, watch"), &next);
    let changes =
        "Site reader/web\n  change ConfigMap changed\n  create ConfigMap new\n  delete ConfigMap old\n  incomplete: ";
    assert!(plan.to_string().starts_with(changes) && plan.to_string().contains("403 Forbidden"), "{plan}");
    assert_eq!(plan.exit_code(), 3);
}

#[test]
#[ignore = "needs kube-apiserver"]
fn policy_of_the_manual_allows_a_plan_and_rejects_real_writes() {
    let scene = Scene::new("policy");
    let next = install(&scene);
    let config = account("planner", "get, list, watch, create, update, patch, delete");
    let manual = include_str!("../../../../../docs/plan.md");
    let policy = manual.split("```yaml\n").nth(1).and_then(|rest| rest.split("```").next()).unwrap();
    cluster().apply(&policy.replace("serviceaccount:operators:", "serviceaccount:default:")).unwrap();

    let planner = Endpoint(config.clone());
    let is_denied = |method, target: &str, body| planner.ask(method, target, body).body.contains("only dry runs");
    let maps = scene.path(&CONFIG_MAPS);
    eventually("the policy", || is_denied("POST", &maps, r#"{"metadata": {"generateName": "probe-"}}"#));
    assert!(is_denied("DELETE", &format!("{maps}/old?dryRun=All"), "{}"));
    assert!(is_denied("PATCH", &format!("{}/web/status", scene.path(&SITES)), r#"{"status": {"a": 1}}"#));

    let expected = "\
Site policy/web
  change ConfigMap changed: data.v
  create ConfigMap new
  delete ConfigMap old
Plan for 1 parent: 1 to create, 1 to change, 1 to delete; no workload restarts.";
    assert_eq!(scene.plan_as(config, &next).to_string(), expected);
}

#[test]
#[ignore = "needs kube-apiserver"]
fn namespace_that_cannot_be_listed_is_incomplete() {
    let scene = Scene::new("allowed");
    scene.create(&SITES, "web", json!({}));
    let rbac = "
{apiVersion: v1, kind: ServiceAccount, metadata: {name: tenant}}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: tenant, namespace: allowed}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: cluster-admin}
subjects: [{kind: ServiceAccount, name: tenant, namespace: default}]
";
    cluster().apply(rbac).unwrap();
    let config = cluster().as_service_account("tenant").unwrap().config();
    eventually("the binding", || Endpoint(config.clone()).ask("GET", &scene.path(&SITES), "").status == 200);
    let manager = Manager::new(Client::connect(config).unwrap(), ManagerOptions::new().handle_signals(false)).unwrap();
    let spec = InformerSpec::<DynamicObject>::of(SITES);
    let (sites, _) = manager.factory().multi_namespace(spec, ["allowed", "forbidden"]).unwrap();
    Controller::new(sites).supports_plan().start(|_, _| Ok(Outcome::done()));
    let expected = "\
Operator
  incomplete: cannot list sites.plan.test in the namespace forbidden
INCOMPLETE plan for 1 parent: no changes found.";
    assert_eq!(manager.plan().unwrap().to_string(), expected);
}

#[test]
#[ignore = "needs kube-apiserver"]
fn missing_crd_or_permission_is_named_and_other_controllers_are_planned() {
    let scene = Scene::new("missing");
    scene.create(&SITES, "web", json!({}));
    let rbac = "
{apiVersion: v1, kind: ServiceAccount, metadata: {name: old-release}}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: old-release}
rules: [{apiGroups: [plan.test], resources: ['*'], verbs: ['*']}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: old-release}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: old-release}
subjects: [{kind: ServiceAccount, name: old-release, namespace: default}]
";
    cluster().apply(rbac).unwrap();
    let config = cluster().as_service_account("old-release").unwrap().config();
    eventually("the binding", || Endpoint(config.clone()).ask("GET", &scene.path(&SITES), "").status == 200);

    let manager = new_manager(config);
    let sites = || Controller::new(scene.informer(&manager, &SITES)).supports_plan();
    let backups = scene.informer(&manager, &Resource::namespaced("plan.test", "v1", "backups", "Backup"));
    Controller::new(backups).named("backups").supports_plan().start(|_, _| panic!("it has no CRD"));
    sites().named("secrets").owns(&scene.informer(&manager, &SECRETS)).start(|_, _| panic!("it has no permission"));
    let optional = InformerSpec::<DynamicObject>::of(Resource::namespaced("plan.test", "v1", "extras", "Extra"));
    sites().named("sites").owns(&manager.factory().informer_with(optional.optional())).start(|key, cx| {
        cx.client().api_of::<DynamicObject>(SITES).add_finalizer(&cx.get(&key).unwrap(), "plan.test/a")?;
        Ok(Outcome::done())
    });
    let expected = "\
Operator
  incomplete: cannot list backups.plan.test (kind Backup): 404 NotFound; install a CRD that serves plan.test/v1
  incomplete: cannot list secrets (kind Secret) in the namespace missing: 403 Forbidden; grant list and watch
  incomplete: controller backups did not run, because it needs backups.plan.test
  incomplete: controller secrets did not run, because it needs secrets
Site missing/web
  change Site web: metadata.finalizers
INCOMPLETE plan for 1 parent: 1 to change; no restarts found.";
    assert_eq!(manager.plan().unwrap().to_string(), expected);
}
