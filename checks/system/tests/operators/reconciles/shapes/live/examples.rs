//! Takes each example through a restart and a failover, or a rollback, and then through opting out and uninstalling.

#[allow(dead_code)] // its `main`
#[path = "../../../../../../../examples/operator/shapes/registrar.rs"]
mod registrar;
#[allow(dead_code)] // its `main`
#[path = "../../../../../../../examples/operator/shapes/reloader.rs"]
mod reloader;
#[allow(dead_code)] // its `main`
#[path = "../../../../../../../examples/operator/shapes/replicator.rs"]
mod replicator;

use super::*;
use std::cell::RefCell;
use std::path::Path;
use std::process::Command;
use test_support::Process;

#[derive(Clone, Copy)]
enum Disruption {
    RestartAndFailover,
    /// To the released program of this name, and forward again.
    Rollback(&'static str),
}

impl Disruption {
    /// Calls `edit` while no replica leads or during a handover, and `await_edit` afterwards. Returns the last leader.
    fn run<F>(
        self,
        site: &Site,
        folder: &Path,
        start: impl Fn() -> RunningOperator<F>,
        edit: impl Fn(&str),
        await_edit: impl Fn(&str),
    ) -> RunningOperator<F> {
        edit("AAAA");
        let first = start();
        await_edit("AAAA");
        first.stop().unwrap();
        edit("BBBB");
        let last = match self {
            Disruption::RestartAndFailover => {
                let leader = start();
                await_edit("BBBB");
                let standby = start();
                edit("CCCC");
                leader.stop().unwrap();
                await_edit("CCCC");
                edit("DDDD");
                standby
            }
            Disruption::Rollback(shape) => {
                let programs =
                    std::env::var("INFORMER_RELEASED").expect("INFORMER_RELEASED, from checks/system/released");
                let mut command = Command::new(Path::new(&programs).join("shapes"));
                command.arg("--kubeconfig").arg(site.cluster.kubeconfig().unwrap());
                command.env("SHAPE", shape).env("NAMESPACE", &site.namespace).env("RECORDS", folder);
                let mut released = Process::spawn(shape.into(), command, folder.join("log"));
                await_edit("BBBB");
                released.signal("TERM");
                assert!(released.child.wait().unwrap().success(), "{}", released.log());
                edit("DDDD");
                start()
            }
        };
        await_edit("DDDD");
        last
    }
}

fn token() -> Value {
    json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "token"}, "data": {"user": "YWxpY2U="}})
}

fn rotate(site: &Site, value: &str) {
    site.cluster.patch("secrets", &site.key("token"), &json!({"data": {"value": value}})).unwrap();
}

fn replicate(site: &Site, disruption: Disruption) {
    let folder = tempfile::tempdir().unwrap();
    let [taken, staying, leaving] = ["a-taken", "b", "c"].map(|suffix| site.tenant(suffix));
    let mut owner = Owner::of(site);
    owner.create(&site.namespace, token());
    owner.create(&taken, token());
    let to = json!({"matchExpressions": [{"key": "site", "operator": "In", "values": [site.namespace]}]});
    let start = || {
        let running = site.run(&replicator::operator());
        site.put(json!({
            "apiVersion": "example.com/v1", "kind": "Replication", "metadata": {"name": site.namespace},
            "spec": {"secret": "token", "from": site.namespace, "to": to},
        }));
        running
    };
    let copy = |namespace: &str| site.get_in("secrets", namespace, "token")["data"]["value"].take();
    let await_copies = |value: &str| until("the copies", || copy(&staying) == value && copy(&leaving) == value);
    let running = disruption.run(site, folder.path(), start, |value| rotate(site, value), await_copies);
    site.await_global("replications", &format!("{taken}/token: it exists without an owner; use Child::shared"));

    site.cluster.patch("namespaces", &leaving, &json!({"metadata": {"labels": {"site": null}}})).unwrap();
    until("the copy to go although another has failed", || copy(&leaving).is_null());
    site.cluster.patch("replications", &site.namespace, &json!({"spec": {"from": "nowhere", "to": to}})).unwrap();
    site.await_global("replications", "False");
    assert_eq!([copy(&staying), copy(&taken)], [json!("DDDD"), Value::Null]);

    site.cluster.delete("replications", &site.namespace).unwrap();
    running.stop().unwrap();
    until("the last copy to go", || copy(&staying).is_null());
    owner.check_and_delete();
}

fn reload(site: &Site, disruption: Disruption) {
    let folder = tempfile::tempdir().unwrap();
    let mut owner = Owner::of(site);
    owner.create(&site.namespace, token());
    for name in ["api", "web", "bystander"] {
        let mut object = deployment(name, "none");
        object["spec"]["replicas"] = 0.into();
        object["spec"]["template"]["metadata"]["annotations"] = json!({"team": "blue"});
        owner.create(&site.namespace, object);
        site.annotate("deployments", name, json!({"example.com/reload": (name != "bystander").then_some("token")}));
    }
    let template = |name: &str| site.get("deployments", name)["spec"]["template"]["metadata"]["annotations"].take();
    let before = RefCell::new(BTreeMap::new());
    let edit = |value: &str| {
        before.replace(["api", "web"].map(|name| (name, template(name))).into());
        rotate(site, value);
    };
    let has_restarted = |name: &str| template(name) != before.borrow()[name];
    let start = || site.cluster.run(&reloader::operator().namespaces([&site.namespace])).unwrap();
    let await_restarts = |_: &str| until("the restarts", || has_restarted("api") && has_restarted("web"));
    disruption.run(site, folder.path(), start, edit, await_restarts).stop().unwrap();

    // Neither a restart of the operator nor opting out restarts a Pod.
    edit("DDDD");
    site.annotate("deployments", "web", json!({"example.com/reload": null}));
    let running = start();
    assert_eq!(site.cluster.wait_idle(running.factory()).unwrap().problems, [""; 0]);
    assert!(!has_restarted("api") && !has_restarted("web"));
    edit("EEEE");
    until("the member's restart", || has_restarted("api"));
    running.stop().unwrap();
    assert!(!has_restarted("web"));
    assert_eq!(template("api").to_string().matches("example.com/secret-").count(), 1);
    assert_eq!(template("bystander"), json!({"team": "blue"}));
    owner.check_and_delete();
}

fn register(site: &Site, disruption: Disruption) {
    let folder = tempfile::tempdir().unwrap();
    let mut owner = Owner::of(site);
    for name in ["staying", "leaving", "bystander"] {
        owner.create(&site.namespace, service(name));
    }
    let mut hasty_owner = Owner::of(site);
    hasty_owner.create(&site.namespace, service("deleted"));
    let bystander = site.get("services", "bystander");
    let start = |uninstall| {
        let flags = registrar::Flags { records: folder.path().into(), uninstall };
        site.run(&registrar::operator(flags).namespaces([&site.namespace]))
    };
    let members = ["staying", "leaving", "deleted"];
    let record = |name: &str| std::fs::read_to_string(folder.path().join(format!("{name}.{}", site.namespace))).ok();
    let edit = |value: &str| {
        for name in members {
            site.annotate("services", name, json!({"example.com/hostname": value}));
        }
    };
    let await_records =
        |value: &str| until("the records", || members.iter().all(|it| record(it).as_deref() == Some(value)));
    let running = disruption.run(site, folder.path(), || start(false), edit, await_records);
    let is_released = |name| site.get("services", name)["metadata"]["finalizers"].is_null();

    site.annotate("services", "leaving", json!({"example.com/hostname": null}));
    until("the finalizer to go", || is_released("leaving"));
    hasty_owner.check_and_delete();
    assert_eq!(members.map(record), [Some("DDDD".into()), None, None]);

    running.stop().unwrap();
    let running = start(true);
    until("all finalizers to go", || is_released("staying") && is_released("bystander"));
    running.stop().unwrap();
    assert_eq!(record("staying"), None);
    // The previous release puts its finalizer on every Service.
    assert!(matches!(disruption, Disruption::Rollback(_)) || site.get("services", "bystander") == bystander);
    owner.check_and_delete();
}

#[test]
#[ignore = "needs a live cluster"]
fn replicator_harms_nothing_through_a_restart_and_a_failover() {
    replicate(&Site::live("replicator"), Disruption::RestartAndFailover);
}

#[test]
#[ignore = "needs a live cluster and checks/system/released"]
fn replicator_harms_nothing_through_the_previous_release() {
    replicate(&Site::live("replicator-rollback"), Disruption::Rollback("replicator"));
}

fn replication(site: &Site, to: Value) -> Value {
    json!({
        "apiVersion": "example.com/v1", "kind": "Replication", "metadata": {"name": site.namespace},
        "spec": {"secret": "token", "from": site.namespace, "to": to},
    })
}

#[test]
#[ignore = "needs a live cluster"]
fn replicator_keeps_a_copy_that_becomes_its_source() {
    let site = Site::live("replicator-moved");
    let [first, second] = ["a", "b"].map(|suffix| site.tenant(suffix));
    site.put(placed(token(), &site.namespace));
    let running = site.run(&replicator::operator());
    site.put(replication(&site, json!({"matchLabels": {"site": site.namespace}})));
    site.await_global("replications", "True");
    let copies = || [&first, &second].map(|namespace| site.get_in("secrets", namespace, "token"));
    let before = copies();
    assert!(before.iter().all(Value::is_object));

    site.cluster.patch("replications", &site.namespace, &json!({"spec": {"from": first}})).unwrap();
    site.cluster.wait_idle(running.factory()).unwrap();
    assert_eq!(copies(), before);
    site.await_global("replications", "True");
    site.cluster.delete("replications", &site.namespace).unwrap();
}

#[test]
#[ignore = "needs a live cluster and kubectl"]
fn kubectl_cannot_give_the_replicator_a_selector_that_has_lost_a_requirement() {
    let site = Site::live("replicator-selector");
    let tenant = site.tenant("a");
    site.put(placed(token(), &site.namespace));
    let running = site.run(&replicator::operator());
    let folder = tempfile::tempdir().unwrap();
    let kubectl = |command: &str, to: &Value| {
        std::fs::write(folder.path().join("parent.json"), replication(&site, to.clone()).to_string()).unwrap();
        let mut kubectl = Command::new("kubectl");
        kubectl.current_dir(&folder).args(command.split(' ')).args(["--cache-dir", ".", "-f", "parent.json"]);
        kubectl.arg("--kubeconfig").arg(site.cluster.kubeconfig().unwrap()).output().unwrap().status.success()
    };
    let has_copy = || {
        site.cluster.wait_idle(running.factory()).unwrap();
        site.get_in("secrets", &tenant, "token").is_object()
    };

    let in_site = json!({"key": "site", "operator": "In", "values": [site.namespace]});
    let mut copied = Vec::new();
    for to in [
        json!({"matchLabels": {"site": site.namespace, "team": null}}),
        json!({"matchLabels": {"team": null}, "matchExpressions": [in_site]}),
        json!({"matchExpressions": [in_site, {"key": "team", "operator": "NotIn", "values": [null]}]}),
        json!({"matchExpressions": [in_site, {"key": "team", "operator": "In", "values": null}]}),
        json!({"matchExpressions": [in_site, null]}),
        json!({"matchLabels": {"team": null}}),
        json!({"matchLabels": null}),
        json!({"matchLabels": {}}),
        json!({"matchExpressions": []}),
    ] {
        for command in ["create", "apply", "apply --server-side"] {
            if kubectl(command, &to) {
                copied.extend(has_copy().then(|| format!("{command} {to}")));
                assert!(kubectl("delete --cascade=foreground", &to));
            }
        }
    }
    assert_eq!(copied, [""; 0]);

    // An edit that empties a label removes it from the stored selector.
    assert!(kubectl("apply", &json!({"matchLabels": {"site": site.namespace, "team": "a"}})));
    assert!(kubectl("apply", &json!({"matchLabels": {"site": site.namespace, "team": null}})));
    assert!(!has_copy());
    assert!(kubectl("apply", &json!({"matchLabels": {"site": site.namespace}})));
    assert!(has_copy());
    site.cluster.delete("replications", &site.namespace).unwrap();
}

#[test]
#[ignore = "needs a live cluster"]
fn reloader_harms_nothing_through_a_restart_and_a_failover() {
    reload(&Site::live("reloader"), Disruption::RestartAndFailover);
}

#[test]
#[ignore = "needs a live cluster and checks/system/released"]
fn reloader_harms_nothing_through_the_previous_release() {
    reload(&Site::live("reloader-rollback"), Disruption::Rollback("reloader"));
}

#[test]
#[ignore = "needs a live cluster"]
fn registrar_harms_nothing_through_a_restart_and_a_failover() {
    register(&Site::live("registrar"), Disruption::RestartAndFailover);
}

#[test]
#[ignore = "needs a live cluster and checks/system/released"]
fn registrar_harms_nothing_through_the_previous_release() {
    register(&Site::live("registrar-rollback"), Disruption::Rollback("registrar"));
}
