//! Reconciles do not run on caches that lack earlier writes. The watches in these tests deliver nothing.

use super::super::adapter::ManagerError;
use super::super::adapter::caching::ListStrategy;
use super::super::adapter::monitoring::Verb;
use super::super::adapter::requests::Operation;
use super::*;

fn generated() -> Value {
    json!({"metadata": {"generateName": "child-"}})
}

impl Cluster {
    fn refuse_reads(&self) {
        self.inject(Fault::fail(403).method("GET").resource("configmaps").always());
    }

    pub(super) fn relists(&self) -> u64 {
        self.factory.health().informers.iter().map(|informer| informer.lists - 1).sum()
    }

    /// A manager whose reconciler logs how many ConfigMaps a lister has.
    fn manager(&self, options: ManagerOptions, sharded: bool) -> (Manager, Log) {
        let mut manager = Manager::new(self.factory.client().clone(), options.handle_signals(false)).unwrap();
        let spec = InformerSpec::<ConfigMap>::new().strategy(ListStrategy::Paged);
        let maps = manager.factory().informer_with(spec).lister();
        let seen = Log::default();
        let log = seen.clone();
        let setup = move |sites: Informer<Site>| {
            let log = log.clone();
            let maps = maps.clone();
            Controller::new(sites).start(move |_, _| {
                log.add(maps.len().to_string());
                reconcile!(Ok(Outcome::done()))
            });
        };
        if sharded {
            let sharding = Sharding::new("lock", 1).timing(HOUR, HOUR / 2, Duration::from_millis(50));
            manager.sharded(sharding, InformerSpec::new, move |sites, _| setup(sites)).unwrap();
        } else {
            setup(manager.factory().informer());
        }
        (manager, seen)
    }

    /// Calls `write` with the client of a first reconcile. The log has the cache's size in each reconcile.
    fn write_from_context(
        &self,
        spec: InformerSpec<ConfigMap>,
        timeout: Duration,
        write: impl FnOnce(Client) -> std::thread::JoinHandle<bool>,
    ) -> (RunningController, Log) {
        let maps = self.factory.informer_with(spec).lister();
        let seen = Log::default();
        let log = seen.clone();
        let (sender, client) = std::sync::mpsc::channel();
        let running = self.sites().read_own_writes(timeout).start(move |_, cx| {
            log.add(maps.len().to_string());
            _ = sender.send(cx.client());
            reconcile!(Ok(Outcome::done()))
        });
        self.factory.start();
        until(|| self.factory.lagging().is_empty());
        self.hold_watches::<ConfigMap>();
        running.enqueue(Key::new("ns", "a"));
        assert!(write(client.recv().unwrap()).join().unwrap());
        (running, seen)
    }
}

fn next_reconcile((running, seen): (RunningController, Log)) -> Vec<String> {
    running.enqueue(Key::new("ns", "a"));
    until(|| seen.len() == 2);
    seen.lines()
}

fn create(client: Client) -> std::thread::JoinHandle<bool> {
    background!(wait!(client.api::<ConfigMap>().create("ns", &generated())).is_ok())
}

fn candidate(sharded: bool) -> ManagerOptions {
    let election = LeaderElection::new("lock").timing(HOUR, HOUR / 2, Duration::from_millis(50));
    if sharded { ManagerOptions::new() } else { ManagerOptions::new().leader_election(election) }
}

#[test]
fn new_lease_holder_waits_for_a_cache_that_it_reads_through_a_lister() {
    for (sharded, waits, expected) in [(false, true, "1"), (true, true, "1"), (false, false, "0"), (true, false, "0")] {
        with_cluster(|cluster| {
            cluster.site("a", "10.0.0.1");
            cluster.inject(Fault::fail(403).resource("leases").always());
            let options = if waits { candidate(sharded) } else { candidate(sharded).without_freshness_wait() };
            let (manager, seen) = cluster.manager(options, sharded);
            let factory = manager.factory().clone();
            let handle = manager.handle();
            let run = background!(wait!(manager.run()));
            until(|| factory.lagging().is_empty());
            cluster.hold_watches::<ConfigMap>();
            cluster.child("a", "");
            cluster.served.with(|server, _| server.clear_faults());
            until(|| seen.len() > 0);
            handle.stop();
            run.join().unwrap().unwrap();
            assert_eq!(seen.lines(), [expected]);
        });
    }
}

#[test]
fn manager_without_election_starts_from_one_consistent_list() {
    with_cluster(|cluster| {
        cluster.site("a", "10.0.0.1");
        cluster.served.with(|server, _| server.serve_stale(&ConfigMap::resource(), server.version()).unwrap());
        cluster.child("a", "");
        let (manager, seen) = cluster.manager(ManagerOptions::new(), false);
        let factory = manager.factory().clone();
        let run = background!(wait!(manager.run()));
        until(|| seen.len() > 0);
        assert_eq!(seen.lines(), ["1"]);
        assert!(factory.health().informers.iter().all(|informer| informer.lists == 1));
        factory.request_stop();
        run.join().unwrap().unwrap();
    });
}

#[test]
fn standby_that_cannot_catch_up_releases_its_lease_and_leads_later() {
    with_cluster(|cluster| {
        cluster.site("a", "10.0.0.1");
        let timing = [2_000, 1_500, 50].map(Duration::from_millis);
        let election = super::super::adapter::LeaderElection::new("lock").timing(timing[0], timing[1], timing[2]);
        let options = ManagerOptions::new().leader_election(election).standby_on_lease_loss();
        let (manager, seen) = cluster.manager(options.sync_timeout(Duration::from_secs(2)), false);
        manager.factory().start();
        until(|| manager.factory().lagging().is_empty());
        cluster.inject(Fault::fail(429).method("GET").resource("configmaps").always());
        let handle = manager.handle();
        let run = background!(wait!(manager.run()));
        until(|| handle.is_leader());
        until(|| handle.leader().is_none());
        assert!(handle.is_ready() && handle.is_healthy());
        assert_eq!(seen.len(), 0);

        cluster.served.with(|server, _| server.clear_faults());
        until(|| seen.len() > 0);
        handle.stop();
        run.join().unwrap().unwrap();
    });
}

#[test]
fn replica_that_cannot_catch_up_releases_its_lease_and_says_why() {
    for sharded in [false, true] {
        with_cluster(|cluster| {
            cluster.site("a", "10.0.0.1");
            let (manager, seen) = cluster.manager(candidate(sharded).sync_timeout(Duration::from_secs(2)), sharded);
            manager.factory().start();
            until(|| manager.factory().lagging().is_empty());
            cluster.refuse_reads();
            let error = background!(wait!(manager.run())).join().unwrap().unwrap_err();
            assert!(matches!(error, ManagerError::CachesBehind(_)), "{error}");
            assert!(error.to_string().contains("configmaps") && error.to_string().contains("403"), "{error}");
            assert_eq!(seen.len(), 0);

            // An unreleased Lease would last an hour.
            cluster.served.with(|server, _| server.clear_faults());
            let (manager, seen) = cluster.manager(candidate(sharded), sharded);
            let handle = manager.handle();
            let run = background!(wait!(manager.run()));
            until(|| seen.len() > 0);
            handle.stop();
            run.join().unwrap().unwrap();
        });
    }
}

#[test]
fn catch_up_covers_every_namespace_and_names_a_failure() {
    with_cluster(|cluster| {
        let catch_up = |timeout| {
            let factory = cluster.factory.clone();
            background!(wait!(factory.catch_up(timeout))).join().unwrap().map_err(|error| error.to_string())
        };
        let (maps, namespaces) =
            cluster.factory.multi_namespace(InformerSpec::<ConfigMap>::new(), ["a", "ns"]).unwrap();
        assert!(catch_up(HOUR).unwrap_err().contains("not started"));
        cluster.factory.start();
        catch_up(HOUR).unwrap();
        cluster.hold_watches::<ConfigMap>();
        cluster.child("a", "");
        catch_up(HOUR).unwrap();
        assert_eq!(maps.lister().len(), 1);

        cluster.refuse_reads();
        cluster.child("b", "");
        catch_up(HOUR).unwrap();
        assert!(!namespaces.status("ns").unwrap().is_ready());
        cluster.served.with(|server, _| (server.release_watches(), server.clear_faults()));
        until(|| namespaces.status("ns").unwrap().is_ready());
        assert_eq!(maps.lister().len(), 2);

        cluster.inject(Fault::fail(500).always());
        until(|| catch_up(Duration::from_millis(50)).unwrap_err().contains("500"));
    });
}

#[test]
fn own_write_holds_its_key_past_the_timeout_until_the_cache_has_caught_up() {
    with_cluster(|cluster| {
        let spec = InformerSpec::new().strategy(ListStrategy::Paged);
        let (running, seen) = cluster.write_from_context(spec, Duration::from_millis(20), create);
        cluster.refuse_reads();
        running.enqueue(Key::new("ns", "a"));
        until(|| cluster.reported("403") >= 2);
        assert_eq!((seen.len(), cluster.reported("timed out waiting for the writes of ns/a")), (1, 1));
        cluster.served.with(|server, _| server.clear_faults());
        until(|| running.is_idle());
        assert_eq!(seen.lines(), ["0", "1"]);
    });
}

#[test]
fn own_write_without_a_version_is_confirmed_without_a_timeout() {
    with_cluster(|cluster| {
        let raw =
            Operation::raw(Verb::Create, "/api/v1/namespaces/ns/configmaps").unwrap().with_json(&generated()).unwrap();
        let write = |client: Client| background!(wait!(client.execute(raw)).is_ok());
        assert_eq!(next_reconcile(cluster.write_from_context(InformerSpec::new(), HOUR, write)), ["0", "1"]);
    });
}

#[test]
fn own_write_with_a_lost_response_is_confirmed() {
    with_cluster(|cluster| {
        cluster.inject(Fault::lose_response());
        let write = |client: Client| background!(wait!(client.api::<ConfigMap>().create("ns", &generated())).is_err());
        let written = cluster.write_from_context(InformerSpec::new(), Duration::from_millis(20), write);
        assert_eq!(next_reconcile(written), ["0", "1"]);
    });
}

#[test]
fn own_write_that_a_selector_excludes_is_not_awaited() {
    let by_label = InformerSpec::new().labels(&"a=b".parse().unwrap());
    for spec in [by_label, InformerSpec::new().fields(&"metadata.name=b".parse().unwrap())] {
        with_cluster(|cluster| {
            assert_eq!(next_reconcile(cluster.write_from_context(spec, HOUR, create)), ["0", "0"]);
            assert_eq!(cluster.relists(), 0);
        });
    }
}

#[test]
fn own_write_that_moves_an_object_out_of_the_selector_is_awaited() {
    with_cluster(|cluster| {
        cluster.put::<ConfigMap>("a", json!({"metadata": {"labels": {"a": "b"}}}));
        let key = Key::new("ns", "a");
        let patch = json!({"metadata": {"labels": null}});
        let write = |client: Client| background!(wait!(client.api::<ConfigMap>().merge_patch(&key, &patch)).is_ok());
        let spec = InformerSpec::new().labels(&"a=b".parse().unwrap());
        assert_eq!(next_reconcile(cluster.write_from_context(spec, Duration::from_millis(20), write)), ["1", "0"]);
    });
}

#[test]
fn own_write_to_another_cluster_is_not_awaited() {
    with_cluster(|remote| {
        (0..50).for_each(|version| remote.child("a", &version.to_string()));
        let api = remote.factory.client().api::<ConfigMap>();
        with_cluster(|cluster| {
            cluster.site("a", "10.0.0.1");
            let maps = cluster.factory.informer::<ConfigMap>();
            let running = cluster.sites().owns(&maps).read_own_writes(HOUR).start(move |_, _| {
                let api = api.clone();
                reconcile!({
                    wait!(api.create("ns", &generated()))?;
                    Ok(Outcome::requeue_after(Duration::ZERO))
                })
            });
            cluster.factory.start();
            until(|| running.counts().requeued >= 2);
            assert_eq!(cluster.relists(), 0);
        });
    });
}

#[test]
fn context_client_is_fenced_on_another_thread() {
    with_cluster(|cluster| {
        let mut kept = None;
        let (running, _) =
            cluster.write_from_context(InformerSpec::new(), HOUR, |client| create(kept.insert(client).clone()));
        running.abort();
        assert!(!create(kept.unwrap()).join().unwrap());
        assert_eq!(cluster.served.with(|server, _| server.count(&ConfigMap::resource())), 1);
    });
}

#[test]
fn collection_delete_catches_up_only_its_namespace_and_only_if_it_deleted_something() {
    with_cluster(|cluster| {
        let names = (0..49).map(|number| format!("other-{number}")).chain(["ns".into()]);
        let spec = InformerSpec::<ConfigMap>::new().strategy(ListStrategy::Paged);
        let maps = cluster.factory.multi_namespace(spec, names).unwrap().0.lister();
        let seen = Log::default();
        let log = seen.clone();
        let running = cluster.sites().read_own_writes(HOUR).start(move |_, cx| {
            log.add(maps.len().to_string());
            reconcile!({
                let api = cx.client().api::<ConfigMap>();
                wait!(api.delete_collection("ns", &ListOptions::default(), DeleteOptions::default()))?;
                Ok(Outcome::done())
            })
        });
        cluster.factory.start();
        until(|| cluster.factory.lagging().is_empty());
        let reconcile = |count| {
            running.enqueue(Key::new("ns", "a"));
            until(|| running.counts().done == count);
        };
        let lists = cluster.relists();
        (1..=10).for_each(reconcile);
        assert_eq!(cluster.relists(), lists);

        cluster.hold_watches::<ConfigMap>();
        cluster.child("a", "");
        (11..=20).for_each(reconcile);
        assert_eq!((cluster.relists(), seen.len()), (lists + 1, 20));
    });
}
