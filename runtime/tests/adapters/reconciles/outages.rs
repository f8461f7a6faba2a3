//! A manager stays up through outages and broken kinds, and is ready only if it can work.

use super::super::adapter::caching::ListStrategy;
use super::super::adapter::monitoring::{ElectionEvent, Observed};
use super::super::adapter::{ManagerError, StopReason};
use super::tasks::{elected, spawn_run};
use super::*;
use informer_runtime::operators::leader::LEASES;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Mutex, mpsc};

const RETRY: Duration = Duration::from_millis(50);
/// An outage passes this soon. If a slow machine passes it too, that is one more term.
const RENEW_DEADLINE: Duration = Duration::from_secs(1);

/// No test passes by waiting for a Lease to expire.
fn options(sharded: bool) -> ManagerOptions {
    let options = ManagerOptions::new().standby_on_lease_loss();
    if sharded {
        options
    } else {
        options.leader_election(LeaderElection::new("lock").timing(HOUR, RENEW_DEADLINE, RETRY))
    }
}

impl Cluster {
    pub(super) fn observed_manager(&self, options: ManagerOptions) -> Manager {
        let log = self.failures.clone();
        let observer = FactoryOptions::observed(Arc::new(move |event| {
            if event.is_failure() {
                log.add(event.to_string());
            }
        }));
        Manager::new(self.factory.client().clone(), options.factory(observer).handle_signals(false)).unwrap()
    }

    pub(super) fn clear_faults(&self) {
        self.served.with(|server, _| server.clear_faults());
    }

    pub(super) fn set_holder(&self, holder: &str) {
        let lease = json!({
            "metadata": {"namespace": "default", "name": "lock"},
            "spec": {"holderIdentity": holder, "leaseDurationSeconds": 3_600},
        });
        self.served.with(|server, _| server.put(&LEASES, &lease.to_string()).unwrap());
    }
}

fn add_controller(manager: &mut Manager, sharded: bool, setup: impl Fn(Informer<Site>) + Send + Sync + 'static) {
    if sharded {
        let sharding = Sharding::new("lock", 1).timing(HOUR, RENEW_DEADLINE, RETRY);
        manager.sharded(sharding, InformerSpec::new, move |sites, _| setup(sites)).unwrap();
    } else {
        setup(manager.factory().informer());
    }
}

/// For tests that expect every Lease to be released. One that a slow machine has lost would keep its holder.
fn add_shard_without_outage(manager: &mut Manager, setup: impl Fn(Informer<Site>) + Send + Sync + 'static) {
    let sharding = Sharding::new("lock", 1).timing(HOUR, HOUR / 2, RETRY);
    manager.sharded(sharding, InformerSpec::new, move |sites, _| setup(sites)).unwrap();
}

fn count(log: &Log, line: &str) -> usize {
    log.lines().iter().filter(|one| *one == line).count()
}

#[test]
fn outage_ends_the_term_and_the_next_one_runs_every_key_on_fresh_caches() {
    for sharded in [false, true] {
        with_cluster(|cluster| {
            cluster.site("a", "10.0.0.1");
            cluster.site("b", "10.0.0.1");
            let held_leases = Arc::new(AtomicUsize::new(0));
            let counter = Arc::clone(&held_leases);
            let observer = FactoryOptions::observed(Arc::new(move |observed| {
                if let Observed::Election { event: ElectionEvent::StartedLeading, .. } = observed {
                    counter.fetch_add(1, Ordering::SeqCst);
                } else if let Observed::Election { event: ElectionEvent::StoppedLeading(_), .. } = observed {
                    counter.fetch_sub(1, Ordering::SeqCst);
                }
            }));
            let options = options(sharded).factory(observer).handle_signals(false);
            let mut manager = Manager::new(cluster.factory.client().clone(), options).unwrap();
            let spec = InformerSpec::<ConfigMap>::new().strategy(ListStrategy::Paged);
            let maps = manager.factory().informer_with(spec).lister();
            let log = Log::default();
            let seen = log.clone();
            let (clients, first_client) = mpsc::channel();
            add_controller(&mut manager, sharded, move |sites| {
                seen.add("setup");
                let seen = seen.clone();
                let maps = maps.clone();
                let clients = clients.clone();
                Controller::new(sites).start(move |key, cx| {
                    seen.add(format!("{} {}", key.name(), maps.len()));
                    _ = clients.send(cx.client());
                    reconcile!(Ok(Outcome::done()))
                });
            });
            let (handle, run) = spawn_run(manager);
            until(|| count(&log, "a 0") > 0 && count(&log, "b 0") > 0 && handle.is_ready());

            cluster.hold_watches::<ConfigMap>();
            cluster.inject(Fault::fail(503).resource("leases").always());
            // A slow machine may have lost a Lease already, and may be acquiring it again.
            std::thread::sleep(RENEW_DEADLINE);
            until(|| held_leases.load(Ordering::SeqCst) == 0);
            assert!(handle.is_ready() && handle.is_healthy());
            cluster.child("a", "");
            let before = log.len();
            cluster.clear_faults();
            until(|| count(&log, "a 1") > 0 && count(&log, "b 1") > 0);
            assert!(log.lines()[before..].iter().all(|line| line.ends_with(" 1")), "{log:?}");
            assert_eq!(count(&log, "setup"), 1, "the shard has kept its cache");

            let api = first_client.recv().unwrap().api::<ConfigMap>();
            let write = background!(wait!(api.create("ns", &json!({"metadata": {"name": "late"}}))).map(drop));
            assert!(write.join().unwrap().unwrap_err().to_string().contains("the Lease was lost"));
            handle.stop();
            assert_eq!(run.join().unwrap().unwrap(), StopReason::Requested);
        });
    }
}

#[test]
fn lease_loss_interrupts_a_hanging_call_and_retries_its_key() {
    with_cluster(|cluster| {
        let (silent, address) = test_support::listen();
        let config = Config::from_url(&format!("http://{address}")).unwrap();
        let api = Client::connect(config).unwrap().timeout(HOUR).api::<ConfigMap>();
        let manager = cluster.observed_manager(elected().standby_on_lease_loss().shutdown_timeout(HOUR));
        let running = Controller::new(manager.factory().informer::<Site>()).start(move |key, cx| {
            let api = api.clone();
            reconcile!({
                if cx.attempt() == 1 {
                    _ = wait!(api.get(&key));
                }
                Ok(Outcome::done())
            })
        });
        running.enqueue(Key::new("ns", "deleted"));
        let (handle, run) = spawn_run(manager);
        let _connection = silent.accept().unwrap();
        cluster.steal_lease();
        until(|| running.counts().failures == 1);
        cluster.set_holder("");
        until(|| running.counts().done == 1);
        handle.stop();
        run.join().unwrap().unwrap();
    });
}

#[test]
fn leader_task_starts_anew_in_each_term() {
    with_cluster(|cluster| {
        let manager = cluster.observed_manager(elected().standby_on_lease_loss());
        let contexts = Arc::new(Mutex::new(Vec::new()));
        let started = Arc::clone(&contexts);
        manager.add_leader_task("backup", move |cx| {
            started.lock().unwrap().push(cx.clone());
            reconcile!({
                wait!(cx.stopped());
                if cx.is_cancelled() { Err("its write was refused".into()) } else { Ok(()) }
            })
        });
        let (handle, run) = spawn_run(manager);
        let cancelled = || contexts.lock().unwrap().iter().map(|cx| cx.is_cancelled()).collect::<Vec<_>>();
        until(|| cancelled() == [false]);
        cluster.steal_lease();
        until(|| cancelled() == [true] && handle.leader().as_deref() == Some("thief"));
        cluster.set_holder("");
        until(|| cancelled() == [true, false]);
        handle.stop();
        run.join().unwrap().unwrap();
        assert_eq!(cluster.lease_holder(), "");
    });
}

#[test]
fn leader_task_starts_again_after_an_error() {
    with_cluster(|cluster| {
        let manager = cluster.observed_manager(elected().standby_on_lease_loss());
        let starts = Log::default();
        let seen = starts.clone();
        manager.add_leader_task("backup", move |_| {
            seen.add("");
            let is_first = seen.len() == 1;
            reconcile!(if is_first { Err("connection refused".into()) } else { Ok(()) })
        });
        let (handle, run) = spawn_run(manager);
        until(|| starts.len() == 2);
        handle.stop();
        assert_eq!(run.join().unwrap().unwrap(), StopReason::Requested);
    });
}

#[test]
fn leader_task_that_cannot_start_again_is_rejected() {
    with_cluster(|cluster| {
        let manager = cluster.observed_manager(options(false));
        manager.add_task("once", RunWhen::Leader, |_| reconcile!(Ok(())));
        let error = spawn_run(manager).1.join().unwrap().unwrap_err();
        assert!(
            error.to_string().contains("\"once\" must be able to start again; add it with add_leader_task()"),
            "{error}"
        );
    });
}

#[test]
fn work_that_ignores_the_lease_loss_fails_the_manager() {
    for sharded in [false, true] {
        with_cluster(|cluster| {
            cluster.site("a", "10.0.0.1");
            let mut manager = cluster.observed_manager(options(sharded).shutdown_timeout(Duration::ZERO));
            let (_release, released) = mpsc::channel::<()>();
            let released = Arc::new(Mutex::new(released));
            let (entered, has_entered) = mpsc::channel();
            add_controller(&mut manager, sharded, move |sites| {
                let released = Arc::clone(&released);
                let entered = entered.clone();
                Controller::new(sites).start(move |_, _| {
                    _ = entered.send(());
                    _ = released.lock().unwrap().recv();
                    reconcile!(Ok(Outcome::done()))
                });
            });
            let (_, run) = spawn_run(manager);
            has_entered.recv().unwrap();
            cluster.inject(Fault::fail(503).resource("leases").always());
            assert!(matches!(run.join().unwrap(), Err(ManagerError::LeaseLost { .. })));
        });
    }
}

#[test]
fn stop_during_an_outage_is_graceful() {
    for sharded in [false, true] {
        with_cluster(|cluster| {
            cluster.site("a", "10.0.0.1");
            let mut manager = cluster.observed_manager(options(sharded));
            let log = Log::default();
            let seen = log.clone();
            add_controller(&mut manager, sharded, move |sites| {
                let seen = seen.clone();
                Controller::new(sites).start(move |_, _| {
                    seen.add("");
                    reconcile!(Ok(Outcome::done()))
                });
            });
            let (handle, run) = spawn_run(manager);
            until(|| log.len() > 0);
            cluster.inject(Fault::fail(503).always());
            until(|| cluster.reported("no longer held") > 0);
            handle.stop();
            assert_eq!(run.join().unwrap().unwrap(), StopReason::Requested);
        });
    }
}

#[test]
fn replica_is_not_ready_until_it_may_read_and_update_its_leases() {
    for (sharded, method) in [(false, "GET"), (false, "PUT"), (true, "GET"), (true, "POST"), (true, "PUT")] {
        with_cluster(|cluster| {
            cluster.set_holder("working");
            cluster.inject(Fault::fail(403).method(method).resource("leases").always());
            let mut manager = cluster.observed_manager(options(sharded));
            add_controller(&mut manager, sharded, |_| {});
            let (handle, run) = spawn_run(manager);
            until(|| cluster.reported("403") >= 3);
            assert!(!handle.is_ready() && handle.is_healthy(), "{method}");
            cluster.clear_faults();
            until(|| handle.is_ready());
            handle.stop();
            run.join().unwrap().unwrap();
            assert_eq!(cluster.lease_holder(), "working");
        });
    }
}

#[test]
fn failing_informer_that_was_added_later_holds_only_the_controllers_that_use_it() {
    with_cluster(|cluster| {
        cluster.site("a", "10.0.0.1");
        cluster.child("a", "");
        cluster.steal_lease();
        let manager = cluster.observed_manager(elected().sync_timeout(Duration::from_secs(4)));
        let factory = manager.factory().clone();
        let (handle, run) = spawn_run(manager);
        until(|| handle.is_ready());
        cluster.inject(Fault::fail(503).resource("configmaps").always());
        let maps = factory.informer::<ConfigMap>();
        let sites = || Controller::new(factory.informer::<Site>());
        let unrelated = sites().start(|_, _| reconcile!(Ok(Outcome::done())));
        let owner = sites().owns(&maps).start(|_, _| reconcile!(Ok(Outcome::done())));
        let lister = maps.lister();
        let reader = sites().start(move |key, cx| {
            let is_unused = lister.is_empty();
            reconcile!({
                if is_unused {
                    _ = wait!(cx.client().api::<Widget>().delete(&key, DeleteOptions::default()));
                }
                Ok(Outcome::done())
            })
        });
        factory.start();
        until(|| cluster.reported("503") > 0);
        cluster.set_holder("");
        until(|| {
            unrelated.counts().done > 0 && cluster.reported("it read the cache of configmaps, which has not synced") > 0
        });
        assert_eq!((owner.counts().reconciles, reader.counts().done), (0, 0));

        cluster.clear_faults();
        until(|| owner.counts().done > 0 && reader.counts().done > 0);
        assert_eq!(cluster.served.with(|server, _| server.count(&Widget::resource())), 1);
        handle.stop();
        run.join().unwrap().unwrap();
    });
}

#[test]
fn failover_skips_a_synced_cache_that_gets_503_unless_it_is_a_source() {
    for (code, is_source, is_skipped) in [(503, false, true), (503, true, false), (403, false, false)] {
        with_cluster(|cluster| {
            cluster.site("a", "10.0.0.1");
            cluster.steal_lease();
            let manager = cluster.observed_manager(elected().sync_timeout(Duration::from_secs(3)));
            let maps = manager.factory().informer_with::<ConfigMap>(super::super::fast_retries());
            let mut controller = Controller::new(manager.factory().informer::<Site>());
            if is_source {
                controller = controller.owns(&maps);
            }
            let running = controller.start(|_, _| reconcile!(Ok(Outcome::done())));
            let (handle, run) = spawn_run(manager);
            until(|| handle.is_ready());
            cluster.inject(Fault::fail(code).resource("configmaps").always());
            cluster.set_holder("");
            if is_skipped {
                until(|| running.counts().done > 0);
                assert_eq!(cluster.reported("the controllers that use this cache wait"), 1);
                handle.stop();
            }
            assert_eq!(run.join().unwrap().is_ok(), is_skipped);
            assert_eq!(running.counts().reconciles > 0, is_skipped);
        });
    }
}

#[test]
fn leader_task_waits_for_a_cache_that_was_skipped_for_503_and_for_no_other() {
    let fail_over = |code: u16, later_code: u16| {
        with_cluster(move |cluster| {
            cluster.site("a", "10.0.0.1");
            cluster.steal_lease();
            let manager = cluster.observed_manager(elected().sync_timeout(Duration::from_secs(8)));
            let maps = manager.factory().informer_with::<ConfigMap>(super::super::fast_retries());
            let running =
                Controller::new(manager.factory().informer::<Site>()).start(|_, _| reconcile!(Ok(Outcome::done())));
            let (sender, counts) = mpsc::channel();
            manager.add_leader_task("sweeper", move |_| {
                _ = sender.send(maps.lister().len());
                reconcile!(Ok(()))
            });
            let (handle, run) = spawn_run(manager);
            until(|| handle.is_ready());
            cluster.inject(Fault::fail(code).method("GET").resource("configmaps").always());
            cluster.set_holder("");
            until(|| running.counts().done > 0);
            if later_code != code {
                until(|| cluster.reported("the leader tasks wait") == 1);
                cluster.child("a", "");
                cluster.served.with(|server, _| {
                    server.clear_faults();
                    if later_code != 200 {
                        server.inject(Fault::fail(later_code).method("GET").resource("configmaps").always());
                    }
                });
            }
            assert_eq!(counts.recv_timeout(Duration::from_secs(60)), Ok(usize::from(later_code == 200)));
            assert_eq!(cluster.reported("the leader tasks wait"), usize::from(code == 503));
            assert_eq!(cluster.reported("sync_timeout has passed"), usize::from(later_code == 503));
            handle.stop();
            run.join().unwrap().unwrap();
        });
    };
    std::thread::scope(|scope| {
        for (code, later_code) in [(503, 200), (503, 503), (503, 404), (404, 404)] {
            scope.spawn(move || fail_over(code, later_code));
        }
    });
}

#[test]
fn independent_controllers_run_while_another_lacks_its_kind() {
    for (sharded, code) in [(false, 403), (false, 404), (true, 403)] {
        with_cluster(|cluster| {
            cluster.site("a", "10.0.0.1");
            cluster.inject(Fault::fail(code).resource("configmaps").always());
            // The other kind is refused before the free controller's source has synced.
            cluster.inject(Fault::delay(Duration::from_millis(200)).resource("widgets").always());
            let mut manager = cluster.observed_manager(options(sharded).independent_controllers());
            let maps = manager.factory().informer_with(super::super::fast_retries());
            let log = Log::default();
            let seen = log.clone();
            add_controller(&mut manager, sharded, move |sites| {
                let controllers =
                    [("free", Controller::new(sites.clone())), ("held", Controller::new(sites).owns(&maps))];
                for (name, controller) in controllers {
                    let seen = seen.clone();
                    controller.named(name).start(move |_, _| {
                        seen.add(name);
                        reconcile!(Ok(Outcome::done()))
                    });
                }
            });
            let (handle, run) = spawn_run(manager);
            until(|| count(&log, "free") > 0 && handle.is_ready());
            assert_eq!(count(&log, "held"), 0);
            assert!(sharded || cluster.reported("controller of held waits for") > 0);
            cluster.clear_faults();
            until(|| count(&log, "held") > 0);
            handle.stop();
            run.join().unwrap().unwrap();
        });
    }
}

#[test]
fn independent_controllers_wait_for_an_informer_that_any_of_them_may_read() {
    with_cluster(|cluster| {
        cluster.site("a", "10.0.0.1");
        cluster.inject(Fault::fail(403).resource("configmaps").always());
        let manager = cluster
            .observed_manager(ManagerOptions::new().independent_controllers().sync_timeout(Duration::from_secs(1)));
        let _lister = manager.factory().informer::<ConfigMap>().lister();
        let running =
            Controller::new(manager.factory().informer::<Site>()).start(|_, _| reconcile!(Ok(Outcome::done())));
        assert!(matches!(spawn_run(manager).1.join().unwrap(), Err(ManagerError::NotSynced(_))));
        assert_eq!(running.counts().reconciles, 0);
    });
}

#[test]
fn sharded_replica_whose_source_cannot_sync_is_not_ready_and_gives_its_shards_back() {
    for resource in ["configmaps", "widgets"] {
        with_cluster(|cluster| {
            cluster.site("a", "10.0.0.1");
            cluster.inject(Fault::fail(403).resource(resource).always());
            let mut manager = cluster.observed_manager(options(true).independent_controllers());
            let log = Log::default();
            let seen = log.clone();
            add_shard_without_outage(&mut manager, move |sites| {
                let seen = seen.clone();
                Controller::new(sites).fetches::<ConfigMap>().start(move |key, _| {
                    seen.add(key.name());
                    reconcile!(Ok(Outcome::done()))
                });
            });
            let (handle, run) = spawn_run(manager);
            let leases = || cluster.served.with(|server, _| server.list(&LEASES));
            let is_released = |json: &str| serde_json::from_str::<Value>(json).unwrap()["spec"]["holderIdentity"] == "";
            until(|| cluster.reported("403") > 0 && leases().iter().all(|lease| is_released(lease.json())));
            assert!(!handle.is_ready() && handle.is_healthy() && log.len() == 0, "{resource}");

            cluster.clear_faults();
            until(|| count(&log, "a") > 0 && handle.is_ready());
            handle.stop();
            run.join().unwrap().unwrap();
        });
    }
}

#[test]
fn sharded_replica_that_gave_its_shards_back_stops_gracefully() {
    with_cluster(|cluster| {
        cluster.inject(Fault::fail(403).resource("widgets").always());
        let mut manager = cluster.observed_manager(options(true).independent_controllers());
        add_shard_without_outage(&mut manager, |sites| {
            Controller::new(sites).start(|_, _| reconcile!(Ok(Outcome::done())));
        });
        let (handle, run) = spawn_run(manager);
        let leases = || cluster.served.with(|server, _| server.list(&LEASES));
        let is_released = |json: &str| serde_json::from_str::<Value>(json).unwrap()["spec"]["holderIdentity"] == "";
        until(|| cluster.reported("403") > 0 && leases().iter().all(|lease| is_released(lease.json())));
        handle.stop();
        assert_eq!(run.join().unwrap().unwrap(), StopReason::Requested);
    });
}

#[test]
fn independent_controllers_lead_again_although_a_kind_has_lost_its_permission() {
    with_cluster(|cluster| {
        cluster.site("a", "10.0.0.1");
        cluster.steal_lease();
        let manager =
            cluster.observed_manager(elected().independent_controllers().sync_timeout(Duration::from_secs(6)));
        let factory = manager.factory();
        let sites = || Controller::new(factory.informer::<Site>());
        let free = sites().start(|_, _| reconcile!(Ok(Outcome::done())));
        let held = sites().owns(&factory.informer::<ConfigMap>()).start(|_, _| reconcile!(Ok(Outcome::done())));
        let (handle, run) = spawn_run(manager);
        until(|| handle.is_ready());
        cluster.inject(Fault::fail(403).resource("configmaps").always());
        cluster.set_holder("");
        until(|| free.counts().done > 0);
        assert_eq!((held.counts().reconciles, cluster.reported("use this cache wait")), (0, 1));

        cluster.clear_faults();
        until(|| held.counts().done > 0);
        handle.stop();
        run.join().unwrap().unwrap();
    });
}
