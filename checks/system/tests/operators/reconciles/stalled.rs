//! `give_up` sets the condition `Stalled`, which kstatus reads.

use super::*;

async fn reconcile(db: Obj<Db>, cx: Context<Db>) -> Result<End, ReconcileError> {
    if db.spec["reports"] == true {
        cx.report_condition(Condition::new("Stalled", true, "Own", ""))?;
    }
    if db.spec["size"] == 0 { Err(ReconcileError::give_up("spec.size is 0")) } else { Ok(End::complete()) }
}

fn operator(site: &Site) -> Operator {
    site.operator().controller(|dbs: Controller<Db>| dbs.reconcile(reconcile))
}

fn stalled(site: &Site, name: &str) -> Value {
    condition(&site.get("dbs", name), "Stalled")
}

/// Leaves the parent `invalid` stalled by the library, and `own` by its reconciler.
fn assert_stalled_follows_give_up(site: &Site) {
    let _running = site.run(&operator(site));
    for name in ["invalid", "corrected", "own"] {
        site.create(name, json!({"size": 0, "reports": name == "own"}));
        site.await_ready(name, "False ReconcileFailed");
    }
    let found = stalled(site, "corrected");
    assert_eq!([&found["status"], &found["reason"], &found["message"]], ["True", "GaveUp", "spec.size is 0"]);
    assert_eq!(found["observedGeneration"], 1);

    for name in ["corrected", "own"] {
        site.edit(name, json!({"size": 1, "reports": false}));
        site.await_ready(name, "True Ready");
    }
    assert_eq!(stalled(site, "corrected"), Value::Null);
    assert_eq!(stalled(site, "own")["reason"], "Own");
}

#[test]
fn stalled_follows_give_up() {
    assert_stalled_follows_give_up(&Site::simulated());
}

#[test]
fn stalled_is_not_written_beside_another_condition_type() {
    let site = Site::simulated();
    let backups = |dbs: Controller<Db>| dbs.reconcile(reconcile).condition_type("BackupReady");
    let _running = site.run(&site.operator().controller(backups));
    site.create("db", json!({"size": 0}));
    until("the failure", || condition(&site.get("dbs", "db"), "BackupReady")["status"] == "False");
    assert_eq!(stalled(&site, "db"), Value::Null);
}

mod live {
    use super::*;
    use std::process::Command;

    #[test]
    #[ignore = "needs a live cluster"]
    fn kubectl_command_of_the_manual_removes_only_our_stalled() {
        let site = Site::live("stalled");
        assert_stalled_follows_give_up(&site);
        site.create("unseen", json!({}));
        assert_eq!(stalled(&site, "invalid")["reason"], "GaveUp");

        let (_, section) =
            include_str!("../../../../../docs/stored-formats.md").split_once("condition `Stalled`").unwrap();
        let command = section.split("```").nth(1).unwrap().strip_prefix("sh").unwrap();
        // Other tests share the cluster.
        let command = command.replace("sites", "dbs").replace(" -A ", " -n stalled ");
        let mut shell = Command::new("sh");
        let output =
            shell.args(["-c", &command]).env("KUBECONFIG", site.cluster.kubeconfig().unwrap()).output().unwrap();
        assert!(output.status.success() && output.stderr.is_empty(), "{}", String::from_utf8_lossy(&output.stderr));

        assert_eq!(stalled(&site, "invalid"), Value::Null);
        assert!(site.ready("invalid").starts_with("False ReconcileFailed"));
        assert_eq!(stalled(&site, "own")["reason"], "Own");
    }
}
