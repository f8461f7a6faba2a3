//! etcd is restored from a backup, so the server reuses resource versions for different contents.

use crate::harness::{Cluster, PATIENCE, cluster, eventually};
use crate::network::quick;
use crate::sync::{CONFIG_MAPS, map_template};
use crate::watcher::{Collection, Watcher, list};
use informer_blocking::{Client, Controller, Factory, FactoryOptions, Outcome};
use informer_core::Key;
use informer_core::reflector::{ListStrategy, Tuning, reason};
use informer_runtime::informers::informer::InformerSpec;
use k8s_openapi::api::core::v1::ConfigMap;
use serde_json::Value;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};
use test_support::LateWatches;

/// Objects in the backup that do not change before the restore.
const KEPT: [&str; 3] = ["kept-0", "kept-1", "kept-2"];

/// The number of objects that are created after the backup.
const LOST: usize = 40;

/// Objects that are changed both before and after the restore, to the same versions but different contents.
const TWINS: [&str; 5] = ["twin-0", "twin-1", "twin-2", "twin-3", "twin-4"];

/// A backup, some changes, a restore, and then different changes.
struct Restore {
    maps: Collection,
    namespace: String,
    watchers: [Watcher<ConfigMap>; 3],
    /// The key and uid of each object that the restore removed.
    gone: Vec<(String, String)>,
    /// Objects that have the same version as before the restore, but different contents.
    twins: Vec<Key>,
}

fn version(object: &Value) -> u64 {
    let version = object["metadata"]["resourceVersion"].as_str().expect("the object has a version");
    version.parse().expect("the version is a number")
}

impl Restore {
    fn run(cluster: &Cluster, namespace: &str, spec: impl Fn() -> InformerSpec<ConfigMap>) -> Self {
        let namespace = cluster.namespace(namespace);
        let mut maps = Collection::new(cluster, &CONFIG_MAPS, &namespace, map_template());
        for name in KEPT {
            maps.create(name);
        }
        for name in ["changed", "deleted", "replaced"].into_iter().chain(TWINS) {
            maps.create(name);
        }
        let watchers = Watcher::synced_pair(&cluster.config("admin"), Some(&namespace), spec);
        cluster.snapshot("backup");
        maps.change("changed", "lost");
        maps.delete("deleted");
        maps.delete("replaced");
        maps.create("replaced");
        // Write more objects than a starting server does, both before and after the twins.
        for number in 0..20 {
            maps.create(&format!("lost-{number}"));
        }
        let known = TWINS.map(|name| version(&maps.change(name, "lost")));
        for number in 20..LOST {
            maps.create(&format!("lost-{number}"));
        }
        for watcher in &watchers {
            watcher.agrees_with(&cluster.admin());
        }
        let before = list(&cluster.admin(), &CONFIG_MAPS, Some(&namespace));
        // Disconnect the informers until all changes are made, so that they find the final state at once.
        for watcher in &watchers {
            watcher.cut_off(true);
        }
        cluster.restore("backup");
        // The restore deletes every object that is not in the backup, including the recreated `replaced`.
        let after = list(&cluster.admin(), &CONFIG_MAPS, Some(&namespace));
        assert_eq!(after.len(), 6 + TWINS.len(), "{after:?}");
        let gone = before.into_iter().filter(|(key, (uid, _))| after.get(key).is_none_or(|(now, _)| now != uid));
        let gone: Vec<_> = gone.map(|(key, (uid, _))| (key, uid)).collect();
        maps.deleted.extend(gone.clone());
        // Advance the resource version to just before the first twin's change, with writes that no informer watches.
        let filler = Collection::new(cluster, &CONFIG_MAPS, "default", map_template());
        let mut newest = version(&filler.create(&namespace));
        assert!(newest < known[0], "the server wrote more than was lost: {newest} and {}", known[0]);
        while newest + 1 < known[0] {
            newest = version(&filler.change(&namespace, &format!("to-{newest}")));
        }
        let again = TWINS.map(|name| version(&maps.change(name, "again")));
        let twins: Vec<Key> =
            (0..TWINS.len()).filter(|at| again[*at] == known[*at]).map(|at| Key::new(&namespace, TWINS[at])).collect();
        // The server may write in between, which shifts the versions of the remaining twins.
        assert!(!twins.is_empty(), "no version in {again:?} matches {known:?}");
        for watcher in &watchers {
            watcher.cut_off(false);
        }
        Restore { maps, namespace, watchers, gone, twins }
    }

    /// Checks that the caches have the restored state, and that handlers received the right events.
    fn check(self, cluster: &Cluster) {
        let Restore { maps, namespace, watchers, gone, twins } = self;
        for watcher in &watchers {
            watcher.agrees_with(&cluster.admin());
            for twin in &twins {
                let twin = watcher.informer().lister().get(twin).expect("the twin is cached");
                let labels = twin.metadata.labels.as_ref().expect("the twin has labels");
                assert_eq!(
                    labels["changed"], "again",
                    "{}: {twin:?} has its contents from before the restore",
                    watcher.name
                );
            }
        }
        // The informers must follow later changes too.
        maps.create("new");
        maps.change("kept-0", "after");
        for watcher in watchers {
            watcher.agrees_with(&cluster.admin());
            watcher.fails(reason::WENT_BACKWARDS, 1);
            let reported: Vec<_> = watcher.failures();
            let reported: Vec<_> = reported.iter().filter(|failure| failure.reason == reason::WENT_BACKWARDS).collect();
            println!("{}: {}", watcher.name, reported[0]);
            assert_eq!(reported.len(), 1, "{}: once for one restore: {reported:?}", watcher.name);
            for seen in watcher.seen() {
                maps.explains(&watcher.name, &seen);
                let story = |name: &str| seen.story(&format!("{namespace}/{name}"));
                for name in KEPT.into_iter().chain(TWINS) {
                    assert!(!story(name).contains(&"deleted"), "{}: {name}: {:?}", watcher.name, story(name));
                }
                assert_eq!(story("changed"), ["added", "updated", "updated"], "{}", watcher.name);
                assert_eq!(story("deleted"), ["added", "deleted", "added"], "{}", watcher.name);
                assert_eq!(story("replaced"), ["added", "deleted", "added", "deleted", "added"], "{}", watcher.name);
                for number in 0..LOST {
                    assert_eq!(story(&format!("lost-{number}")), ["added", "deleted"], "{}", watcher.name);
                }
                // An unchanged object may get one update, because these types cannot be compared for equality.
                let kept = story("kept-1");
                assert!(kept == ["added"] || kept == ["added", "updated"], "{}: {kept:?}", watcher.name);
                // No watch reported these deletions.
                assert_eq!(gone.len(), LOST + 1);
                for lost in &gone {
                    assert!(seen.missed.contains(lost), "{}: {lost:?}: {:?}", watcher.name, seen.missed);
                }
            }
            watcher.asks_within_its_backoff();
            watcher.stop();
        }
    }
}

#[test]
#[ignore = "needs a real API server, and is slow"]
fn slow_restore_is_detected_by_a_relist_at_the_old_version() {
    let cluster = cluster();
    // A watch that ends this soon without an event counts as a failure, and causes a relist.
    let mut tuning = quick();
    tuning.short_watch = Duration::from_secs(5);
    tuning.short_watches = 1;
    let second = Duration::from_secs(1);
    let spec = || InformerSpec::new().min_watch_timeout(second).tuning(tuning.clone());
    let restore = Restore::run(&cluster, "restored", spec);
    for watcher in &restore.watchers {
        watcher.fails("Timeout", 1);
    }
    restore.check(&cluster);
}

#[test]
#[ignore = "needs a real API server"]
fn restore_that_no_watch_shows_is_detected_by_the_version_probe() {
    let cluster = cluster();
    let restore = Restore::run(&cluster, "restored-unseen", || InformerSpec::new().tuning(quick()));
    restore.check(&cluster);
}

/// Only the informer of the parents probes. The other two would keep the lost objects.
#[test]
#[ignore = "needs a real API server"]
fn restore_behind_throttled_probes_relists_every_informer_before_the_next_reconcile() {
    let cluster = cluster();
    let namespaces = ["parents", "children", "others"].map(|name| cluster.namespace(&format!("restored-{name}")));
    let collections = namespaces.each_ref().map(|name| Collection::new(&cluster, &CONFIG_MAPS, name, map_template()));
    for maps in &collections {
        maps.create("kept");
    }
    cluster.snapshot("throttled");
    // Write more objects than a starting server does.
    for number in 0..LOST {
        for maps in &collections {
            maps.create(&format!("lost-{number}"));
        }
    }

    let proxy = LateWatches::to(cluster.config("admin"), "default");
    let is_cut_off = Arc::new(AtomicBool::new(false));
    let refuses = Arc::clone(&is_cut_off);
    let mut options = FactoryOptions::default();
    options.gate = Some(Arc::new(move |_| {
        if refuses.load(SeqCst) { Err(std::io::Error::other("the test cut the network")) } else { Ok(()) }
    }));
    let factory = Factory::with_options(Client::connect(proxy.config.clone()).unwrap(), options);
    let spec = |version_probe| {
        let mut tuning = Tuning::default();
        tuning.version_probe = version_probe;
        InformerSpec::<ConfigMap>::new().strategy(ListStrategy::Paged).tuning(tuning)
    };
    let parents = factory.informer_with(spec(Tuning::default().version_probe).namespace(&namespaces[0]));
    let children = factory.informer_with(spec(Duration::MAX).namespace(&namespaces[1]));
    let (both, _set) = factory.multi_namespace(spec(Duration::MAX), &namespaces[1..]).unwrap();
    let listers = [parents.lister(), children.lister(), both.lister()];
    // The sizes of the caches in each reconcile.
    let sizes = Arc::new(Mutex::new(Vec::new()));
    let recorded = Arc::clone(&sizes);
    let controller = Controller::new(parents).owns(&children).start(move |_, _| {
        recorded.lock().unwrap().push(listers.each_ref().map(|lister| lister.len()));
        Ok(Outcome::done())
    });
    factory.start();
    factory.synced(PATIENCE).unwrap();
    eventually("the first reconciles", || sizes.lock().unwrap().len() > LOST && controller.is_idle());

    is_cut_off.store(true, SeqCst);
    cluster.restore("throttled");
    sizes.lock().unwrap().clear();
    let before = proxy.requests().len();
    proxy.throttle_probes(2);
    is_cut_off.store(false, SeqCst);
    eventually("the reconciles of the lost parents", || sizes.lock().unwrap().len() >= LOST && controller.is_idle());
    assert_eq!(sizes.lock().unwrap().iter().find(|sizes| **sizes != [1, 1, 2]), None);

    for maps in &collections {
        maps.create("new");
    }
    eventually("later changes", || children.lister().len() == 2 && both.lister().len() == 4);
    let requests = proxy.requests().split_off(before);
    let count = |query: &str| requests.iter().filter(|request| request.contains(query)).count();
    assert_eq!((count("?limit=1 "), count("?limit=500 ")), (3, 4), "{requests:#?}");
    factory.stop(PATIENCE).unwrap();
}

/// The real server sends neither events nor an error on a watch from a version that it has not reached.
#[test]
#[ignore = "needs a real API server"]
fn watch_from_a_future_version_is_accepted_and_silent() {
    let cluster = cluster();
    let namespace = cluster.namespace("future");
    let maps = Collection::new(&cluster, &CONFIG_MAPS, &namespace, map_template());
    let now = maps.create("a");
    let now: u64 = now["metadata"]["resourceVersion"].as_str().unwrap().parse().unwrap();
    let path = CONFIG_MAPS.path(Some(&namespace));
    let target =
        format!("{path}?watch=true&allowWatchBookmarks=true&timeoutSeconds=2&resourceVersion={}", now + 1_000_000);
    let began = Instant::now();
    let watch = cluster.admin().watch_and(&target, || {
        maps.create("b");
        maps.change("a", "unseen");
    });
    assert_eq!((watch.status, watch.body.as_str()), (200, ""), "no event, no bookmark, no error");
    // The bound is loose, because it only has to show that the watch did not end at once.
    assert!(began.elapsed() > Duration::from_secs(1), "it ended after {:?}", began.elapsed());
    let answer = cluster.admin().ask("GET", &format!("{path}?resourceVersion={}", now + 1_000_000), "");
    assert_eq!(answer.status, 504, "{}", answer.body);
    assert!(answer.body.contains("ResourceVersionTooLarge"), "{}", answer.body);
}
