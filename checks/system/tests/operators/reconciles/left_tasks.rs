//! A reconciler that spawns a task, and returns without it.

use super::*;

/// Applies the ConfigMap `extra` if the spec wants it. `spec.task` says what a spawned task holds.
async fn reconcile(db: Obj<Db>, cx: Context<Db>) -> Result<End, ReconcileError> {
    if db.spec["extra"] == true {
        cx.apply_child(&db, config_map("extra", "")).await?;
    }
    match db.spec["task"].as_str() {
        Some("context") => drop(tokio::spawn(hold(cx.clone()))),
        Some("client") => drop(tokio::spawn(hold((cx.client(), cx.events())))),
        Some("aborted") => tokio::spawn(hold(cx.clone())).abort(),
        Some("awaited") => {
            let cx = cx.clone();
            tokio::spawn(async move { cx.attempt() }).await?;
        }
        _ => {}
    }
    Ok(End::complete())
}

async fn hold<T>(_held: T) {
    std::future::pending().await
}

fn assert_only_a_held_context_stops_the_pruning(site: &Site) {
    let _running = site.run(&site.operator().controller(|dbs| declare(dbs).reconcile(reconcile)));
    for task in ["client", "awaited", "aborted", "context"] {
        site.create("db", json!({"extra": true, "task": task}));
        site.await_ready("db", "True Ready");
        site.create("db", json!({"extra": false, "task": task}));
        site.await_ready(
            "db",
            if task == "context" { "a task still holds the reconciler's context" } else { "True Ready" },
        );
        assert_eq!(site.get("configmaps", "extra").is_object(), task == "context", "{task}");
    }
}

#[test]
fn only_a_held_context_stops_the_pruning() {
    assert_only_a_held_context_stops_the_pruning(&Site::simulated());
}

mod live {
    use super::*;

    #[test]
    #[ignore = "needs a live cluster"]
    fn only_a_held_context_stops_the_pruning() {
        assert_only_a_held_context_stops_the_pruning(&Site::live("left-task"));
    }
}
