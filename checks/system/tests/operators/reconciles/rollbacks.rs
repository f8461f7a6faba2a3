//! A parent that is deleted after a rollback, with a status that only the newer release can decode.

use super::*;

const FINALIZER: &str = "example.com/bucket";

#[derive(Deserialize, Serialize)]
struct OlderDb {
    metadata: Metadata,
    status: Option<ParentStatus<Older>>,
}

#[derive(Default, Deserialize, Serialize)]
struct Older {
    bucket: Bucket,
}

#[derive(Clone, Copy, Debug, Default, Deserialize, PartialEq, Serialize)]
enum Bucket {
    #[default]
    Owned,
    Borrowed,
}

impl_object!(OlderDb, Resource::namespaced("example.com", "v1", "dbs", "Db"));

type Cleanups = Arc<Mutex<Vec<Bucket>>>;

fn older_release(site: &Site, cleanups: &Cleanups, adjust: fn(Reconciler<OlderDb>) -> Reconciler<OlderDb>) -> Operator {
    let cleanups = Arc::clone(cleanups);
    site.operator().controller(move |dbs: Controller<OlderDb>| {
        let cleanups = Arc::clone(&cleanups);
        let reconciler = dbs.when(generation_changed()).reconcile(|_, _| async { Ok(End::complete()) });
        adjust(reconciler.finalizer(FINALIZER, move |db, _| {
            cleanups.lock().unwrap().push(db.status.as_ref().unwrap().bucket);
            async { Ok(End::complete()) }
        }))
    })
}

fn set_bucket(site: &Site, name: &str, bucket: &str) {
    site.cluster.patch("dbs", &site.key(name), &json!({"status": {"bucket": bucket, "members": 1}})).unwrap();
}

fn delete_with_newer_variant(site: &Site, name: &str, finalizers: Value) {
    site.create(name, json!({}));
    set_bucket(site, name, "Archived");
    site.cluster.patch("dbs", &site.key(name), &json!({"metadata": {"finalizers": finalizers}})).unwrap();
    site.cluster.delete("dbs", &site.key(name)).unwrap();
}

fn assert_cleanup_gets_no_guessed_variant(site: &Site) {
    let cleanups = Cleanups::default();
    let _running = site.run(&older_release(site, &cleanups, |it| it));
    delete_with_newer_variant(site, "db", json!(["example.com/other", FINALIZER]));
    until("the advice", || site.ready("db").contains("kubectl patch") || !cleanups.lock().unwrap().is_empty());
    assert_eq!(*cleanups.lock().unwrap(), []);

    let ready = site.ready("db");
    assert!(ready.contains("status.bucket does not fit"), "{ready}");
    let patch: Value = ready.split('\'').nth_back(1).unwrap().parse().unwrap();
    let path = "/metadata/finalizers/1";
    assert_eq!(patch, json!([{"op": "test", "path": path, "value": FINALIZER}, {"op": "remove", "path": path}]));

    set_bucket(site, "db", "Borrowed");
    until("the cleanup", || site.get("dbs", "db")["metadata"]["finalizers"] == json!(["example.com/other"]));
    assert_eq!(*cleanups.lock().unwrap(), [Bucket::Borrowed]);
}

#[test]
fn cleanup_gets_no_guessed_variant() {
    assert_cleanup_gets_no_guessed_variant(&Site::simulated());
}

#[test]
fn unknown_variant_holds_a_parent_only_until_the_cleanup_deadline() {
    let site = Site::simulated();
    let cleanups = Cleanups::default();
    let _running = site.run(&older_release(&site, &cleanups, |it| it.cleanup_deadline(Duration::from_secs(1))));
    delete_with_newer_variant(&site, "db", json!([FINALIZER]));
    until("the parent to go", || site.get("dbs", "db").is_null());
    assert_eq!(*cleanups.lock().unwrap(), []);
    until("the warning", || site.events("db").iter().any(|event| event.starts_with("CleanupAbandoned")));
}

#[test]
fn unknown_variant_does_not_keep_a_retired_finalizer() {
    let site = Site::simulated();
    let operator = site.operator().controller(|dbs: Controller<OlderDb>| {
        dbs.reconcile(|_, _| async { Ok(End::complete()) }).retired_finalizer(FINALIZER)
    });
    site.run(&operator).stop().unwrap();
    delete_with_newer_variant(&site, "db", json!([FINALIZER]));
    let _running = site.run(&operator);
    until("the parent to go", || site.get("dbs", "db").is_null());
}

mod live {
    use super::*;

    #[test]
    #[ignore = "needs a live cluster"]
    fn cleanup_gets_no_guessed_variant() {
        assert_cleanup_gets_no_guessed_variant(&Site::live("guessed-variant"));
    }
}
