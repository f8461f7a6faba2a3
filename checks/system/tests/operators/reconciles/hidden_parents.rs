//! A finalizer on parents that the controller may lose sight of.

use super::*;
use std::panic::{AssertUnwindSafe, catch_unwind};

fn with_finalizer(dbs: Controller<Db>) -> Reconciler<Db> {
    let done = |_, _| async { Ok(End::complete()) };
    dbs.field_manager("test").reconcile(done).finalizer("example.com/a", done)
}

fn labelled(class: &str) -> InformerSpec<Db> {
    InformerSpec::new().labels(&format!("class={class}").parse().unwrap())
}

/// The message with which a controller refuses to start under a hand-built manager. It is empty if it starts.
fn refusal(spec: InformerSpec<Db>, declare: fn(Controller<Db>) -> Reconciler<Db>) -> String {
    let site = Site::simulated();
    let _entered = site.runtime.enter();
    let manager = Manager::new(Client::connect(site.cluster.config()).unwrap(), ManagerOptions::new()).unwrap();
    let reconciler = declare(Controller::new(manager.factory().informer_with(spec))).owns_status();
    let panic = catch_unwind(AssertUnwindSafe(|| reconciler.start())).err();
    panic.map(|message| *message.downcast::<String>().unwrap()).unwrap_or_default()
}

#[test]
fn finalizer_is_refused_beside_anything_that_hides_parents() {
    for (cause, message) in [
        ("label selector", refusal(labelled("a"), with_finalizer)),
        ("InformerSpec::filter", refusal(InformerSpec::new().filter(|_| true), with_finalizer)),
        ("Controller::when", refusal(InformerSpec::new(), |dbs| with_finalizer(dbs.when_fn(|_| true)))),
    ] {
        assert!(message.contains(cause) && message.contains("Controller::only"), "{cause}: {message}");
    }
}

#[test]
fn controller_that_can_strand_no_finalizer_starts() {
    assert_eq!(refusal(labelled("a"), |dbs| dbs.reconcile(|_, _| async { Ok(End::complete()) })), "");
    assert_eq!(refusal(InformerSpec::new(), |dbs| with_finalizer(dbs.when(generation_changed()).only(|_| true))), "");
    assert_eq!(refusal(InformerSpec::new(), |dbs| with_finalizer(dbs.when_fn(|_| true)).allow_hidden_parents()), "");
}

#[test]
fn allowed_selector_hands_a_parent_to_the_next_installation() {
    let site = Site::simulated();
    let run = |class: &'static str| {
        site.run(
            &site.operator().controller_with(move || labelled(class), |it| with_finalizer(it).allow_hidden_parents()),
        )
    };
    let label =
        |class| site.cluster.patch("dbs", "shop/db", &json!({"metadata": {"labels": {"class": class}}})).unwrap();
    let first = run("a");
    site.create("db", json!({}));
    label("a");
    site.await_ready("db", "True Ready");
    first.stop().unwrap();

    label("b");
    site.cluster.delete("dbs", "shop/db").unwrap();
    assert_eq!(site.get("dbs", "db")["metadata"]["finalizers"], json!(["example.com/a"]));
    let _second = run("b");
    until("the cleanup", || site.get("dbs", "db").is_null());
}
