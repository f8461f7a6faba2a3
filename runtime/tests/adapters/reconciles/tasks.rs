//! The manager's tasks and health checks.

use super::super::adapter::{ManagerError, ManagerHandle, StopReason};
use super::*;
use informer_runtime::operators::leader::LEASES;
use std::sync::atomic::AtomicUsize;
use std::sync::{Mutex, mpsc};
use std::thread::JoinHandle;

const PHASES: [(&str, RunWhen); 3] =
    [("leader", RunWhen::Leader), ("after", RunWhen::AfterSync), ("before", RunWhen::BeforeSync)];
const RETRY: Duration = Duration::from_millis(50);

pub(super) type Run = JoinHandle<Result<StopReason, ManagerError>>;

/// Logs a line when it is dropped.
struct OnDrop(Log, String);

impl Drop for OnDrop {
    fn drop(&mut self) {
        self.0.add(self.1.clone());
    }
}

pub(super) fn elected() -> ManagerOptions {
    ManagerOptions::new().leader_election(LeaderElection::new("lock").timing(HOUR, HOUR / 2, RETRY))
}

pub(super) fn spawn_run(manager: Manager) -> (ManagerHandle, Run) {
    (manager.handle(), background!(wait!(manager.run())))
}

fn position(log: &Log, line: &str) -> usize {
    log.lines().iter().position(|one| one == line).unwrap_or_else(|| panic!("no {line:?} in {log:?}"))
}

fn has(log: &Log, line: &str) -> bool {
    log.lines().iter().any(|one| one == line)
}

/// Adds a task that logs its start, the stop signal and its end, and works for a while between the last two.
pub(crate) fn add_logging_task(manager: &Manager, name: &'static str, when: RunWhen, log: &Log) {
    let log = log.clone();
    manager.add_task(name, when, move |cx| {
        reconcile!({
            let _end = OnDrop(log.clone(), format!("{name} ended"));
            log.add(format!("{name} started"));
            wait!(cx.stopped());
            if when != RunWhen::Leader {
                log.add(format!("{name} stopping"));
            }
            std::thread::sleep(Duration::from_millis(30));
            Ok(())
        })
    });
}

/// Adds a task that does not return before the result is dropped.
fn add_stuck_task(manager: &Manager, name: &str, when: RunWhen, log: &Log) -> mpsc::Sender<()> {
    let log = log.clone();
    let (release, released) = mpsc::channel::<()>();
    manager.add_task(name, when, move |_| {
        log.add("stuck");
        reconcile!({
            wait!(super::super::ignore_stop(released));
            Ok(())
        })
    });
    release
}

impl Cluster {
    fn manager_with_tasks(&self, options: ManagerOptions) -> (Manager, Log) {
        let manager = Manager::new(self.factory.client().clone(), options.handle_signals(false)).unwrap();
        manager.factory().informer::<ConfigMap>();
        let log = Log::default();
        PHASES.iter().for_each(|(name, when)| add_logging_task(&manager, name, *when, &log));
        (manager, log)
    }

    pub(super) fn lease_holder(&self) -> String {
        let lease = self.served.with(|server, _| server.get(&LEASES, &Key::new("default", "lock"))).unwrap();
        let lease: Value = serde_json::from_str(lease.json()).unwrap();
        lease["spec"]["holderIdentity"].as_str().unwrap_or_default().into()
    }

    pub(super) fn steal_lease(&self) {
        let lease = json!({
            "metadata": {"namespace": "default", "name": "lock"},
            "spec": {"holderIdentity": "thief", "leaseDurationSeconds": 3_600},
        });
        self.served.with(|server, _| server.put(&LEASES, &lease.to_string()).unwrap());
    }
}

pub(crate) const STOPS: [&str; 5] =
    ["leader ended", "after stopping", "after ended", "before stopping", "before ended"];

#[test]
fn tasks_start_in_phases_and_stop_in_reverse() {
    for (has_election, has_shards) in [(false, false), (true, false), (false, true), (true, true)] {
        with_cluster(|cluster| {
            cluster.site("a", "10.0.0.1");
            cluster.inject(Fault::fail(503).resource("configmaps").always());
            let (mut manager, log) =
                cluster.manager_with_tasks(if has_election { elected() } else { ManagerOptions::new() });
            // The shutdown has to wait for this reconcile before it stops the tasks of earlier phases.
            let started = Log::default();
            let finish = Arc::new(AtomicBool::new(false));
            let lines = log.clone();
            let has_started = started.clone();
            let may_finish = Arc::clone(&finish);
            let setup = move |sites: Informer<Site>| {
                let log = lines.clone();
                let started = has_started.clone();
                let finish = Arc::clone(&may_finish);
                Controller::new(sites).start(move |key, cx| {
                    let log = log.clone();
                    let started = started.clone();
                    let finish = Arc::clone(&finish);
                    reconcile!({
                        started.add("");
                        while !finish.load(SeqCst) {
                            wait!(cx.client().api::<Widget>().get(&key))?;
                        }
                        log.add("reconciled");
                        Ok(Outcome::done())
                    })
                });
            };
            if has_shards {
                let sharding = Sharding::new("shards", 2).timing(HOUR, HOUR / 2, RETRY);
                manager.sharded(sharding, InformerSpec::new, move |sites, _| setup(sites)).unwrap();
            } else {
                setup(manager.factory().informer());
            }
            let (handle, run) = spawn_run(manager);
            until(|| log.len() > 0);
            assert_eq!(log.lines(), ["before started"]);
            cluster.served.with(|server, _| server.clear_faults());
            until(|| log.len() == 3 && started.len() == 1);
            assert_eq!(distinct(&log), ["after started", "before started", "leader started"]);

            handle.stop();
            until(|| has(&log, "leader ended"));
            finish.store(true, SeqCst);
            assert_eq!(run.join().unwrap().unwrap(), StopReason::Requested);
            assert_eq!(log.lines()[3..], [&STOPS[..1], &["reconciled"], &STOPS[1..]].concat());
        });
    }
}

#[test]
fn task_phases_see_the_informers_and_the_lease_in_their_documented_states() {
    with_cluster(|cluster| {
        let (manager, _) = cluster.manager_with_tasks(elected());
        let seen = Log::default();
        let started = Log::default();
        for (name, when) in PHASES {
            let seen = seen.clone();
            let started = started.clone();
            let factory = manager.factory().clone();
            manager.add_task("observer", when, move |cx| {
                reconcile!({
                    started.add("");
                    wait!(cx.stopped());
                    let leases = cx.client().api_of::<DynamicObject>(LEASES);
                    let lease: Value = wait!(leases.get(&Key::new("default", "lock")))?.parse()?;
                    let is_held = lease["spec"]["holderIdentity"].as_str().is_some_and(|holder| !holder.is_empty());
                    let has_informers = wait!(factory.catch_up(HOUR)).is_ok();
                    let writes = wait!(cx.client().api::<ConfigMap>().create("ns", &ConfigMap::new(name, ""))).is_ok();
                    seen.add(format!("{name}: lease {is_held}, informers {has_informers}, writes {writes}"));
                    Ok(())
                })
            });
        }
        let (handle, run) = spawn_run(manager);
        until(|| started.len() == 3);
        handle.stop();
        run.join().unwrap().unwrap();
        let expected = [
            "leader: lease true, informers true, writes true",
            "after: lease true, informers true, writes true",
            "before: lease false, informers false, writes true",
        ];
        assert_eq!(seen.lines(), expected);
    });
}

#[test]
fn leader_task_waits_for_the_lease_and_fresh_caches_while_other_tasks_write() {
    with_cluster(|cluster| {
        cluster.inject(Fault::fail(403).resource("leases").always());
        let (manager, log) = cluster.manager_with_tasks(elected());
        let maps = manager.factory().informer::<ConfigMap>().lister();
        let seen = Log::default();
        let lines = seen.clone();
        let (proceed, held) = mpsc::channel();
        manager.add_task("count", RunWhen::Leader, move |_| {
            lines.add(maps.len().to_string());
            reconcile!(Ok(()))
        });
        manager.add_task("client", RunWhen::AfterSync, move |cx| reconcile!(Ok(proceed.send(cx.client())?)));
        let (handle, run) = spawn_run(manager);
        let client = held.recv().unwrap();
        cluster.hold_watches::<ConfigMap>();
        let writer = client.clone();
        background!(wait!(writer.api::<ConfigMap>().create("ns", &ConfigMap::new("on-standby", ""))))
            .join()
            .unwrap()
            .unwrap();
        assert!(!has(&log, "leader started") && seen.len() == 0);

        cluster.served.with(|server, _| server.clear_faults());
        until(|| seen.len() == 1 && has(&log, "leader started"));
        assert_eq!(seen.lines(), ["1"]);
        assert!(handle.is_ready(), "tasks that return Ok do not stop the manager");
        handle.stop();
        run.join().unwrap().unwrap();
        let late =
            background!(wait!(client.api::<ConfigMap>().create("ns", &ConfigMap::new("late", "")))).join().unwrap();
        assert!(late.unwrap_err().is_not_sent());
    });
}

#[test]
fn replica_that_creates_the_lease_starts_leader_tasks_after_its_dry_run() {
    for (fault, is_ready) in [(Fault::delay(Duration::from_millis(200)), true), (Fault::fail(403), false)] {
        with_cluster(|cluster| {
            cluster.inject(fault.clone().method("PUT").resource("leases").always());
            let (manager, _) = cluster.manager_with_tasks(elected());
            let handle = manager.handle();
            let (report, reported) = mpsc::channel();
            manager.add_task("readiness", RunWhen::Leader, move |_| reconcile!(Ok(report.send(handle.is_ready())?)));
            let (handle, run) = spawn_run(manager);
            assert_eq!(reported.recv().unwrap(), is_ready);
            cluster.served.with(|server, _| server.clear_faults());
            handle.stop();
            run.join().unwrap().unwrap();
        });
    }
}

#[test]
fn lost_lease_cancels_and_fences_leader_tasks_then_stops_the_others() {
    with_cluster(|cluster| {
        let (manager, log) = cluster.manager_with_tasks(elected());
        let (sender, context) = mpsc::channel();
        let other = cluster.factory.client().clone();
        let writes = Log::default();
        let lines = writes.clone();
        manager.add_task("writer", RunWhen::Leader, move |cx| {
            reconcile!({
                sender.send(cx.clone())?;
                // An async task is dropped. A thread ends only because even this unrelated client is fenced.
                loop {
                    wait!(other.api::<ConfigMap>().create("ns", &json!({"metadata": {"generateName": "a-"}})))?;
                    lines.add("");
                }
            })
        });
        let (_, run) = spawn_run(manager);
        let cx = context.recv().unwrap();
        until(|| log.len() == 3 && writes.len() > 0);
        assert!(!cx.is_stopping() && !cx.is_cancelled());
        cluster.steal_lease();
        let error = run.join().unwrap().unwrap_err();
        assert!(matches!(error, ManagerError::LeaseLost { .. }), "{error}");
        assert_eq!(log.lines()[3..], STOPS);
        assert!(cx.is_stopping() && cx.is_cancelled());
        assert!(
            background!(wait!(cx.client().api::<ConfigMap>().create("ns", &ConfigMap::new("b", ""))))
                .join()
                .unwrap()
                .unwrap_err()
                .is_not_sent()
        );
        assert_eq!(cluster.lease_holder(), "thief");
    });
}

#[test]
fn failed_task_ends_run_gracefully_with_its_name_and_cause() {
    for (when, panics) in PHASES.into_iter().flat_map(|(_, when)| [(when, false), (when, true)]) {
        with_cluster(|cluster| {
            let (manager, log) = cluster.manager_with_tasks(elected());
            let lines = log.clone();
            manager.add_task("parser", when, move |cx| {
                reconcile!({
                    while lines.len() < 3 {
                        assert!(!wait!(cx.stopped_within(Duration::from_millis(5))));
                    }
                    if panics {
                        std::panic::resume_unwind(Box::new("on purpose"));
                    }
                    "x".parse::<u8>()?;
                    Ok(())
                })
            });
            let (handle, run) = spawn_run(manager);
            let error = run.join().unwrap().unwrap_err();
            let message = if panics { "panicked: on purpose" } else { "invalid digit found in string" };
            assert_eq!(error.to_string(), format!("the task \"parser\" failed: {message}"));
            let ManagerError::TaskFailed { task, cause, .. } = error else { panic!("{error}") };
            assert_eq!((task.as_str(), cause.is::<std::num::ParseIntError>()), ("parser", !panics));
            assert_eq!(log.lines()[3..], STOPS);
            assert_eq!((cluster.lease_holder().as_str(), handle.is_healthy()), ("", false));
        });
    }
}

#[test]
fn task_that_fails_while_it_stops_fails_run() {
    with_cluster(|cluster| {
        let (manager, log) = cluster.manager_with_tasks(ManagerOptions::new());
        manager.add_task("flush", RunWhen::BeforeSync, |cx| {
            reconcile!({
                wait!(cx.stopped());
                Err("disk full".into())
            })
        });
        let (handle, run) = spawn_run(manager);
        until(|| log.len() == 3);
        handle.stop();
        assert_eq!(run.join().unwrap().unwrap_err().to_string(), "the task \"flush\" failed: disk full");
    });
}

#[test]
fn failed_sync_stops_the_started_tasks_and_drops_the_others() {
    with_cluster(|cluster| {
        cluster.inject(Fault::fail(403).always());
        let (manager, log) = cluster.manager_with_tasks(elected().sync_timeout(RETRY));
        let unstarted = OnDrop(log.clone(), "dropped".into());
        manager.add_task("unstarted", RunWhen::Leader, move |_| {
            unstarted.0.add("ran");
            reconcile!(Ok(()))
        });
        let error = spawn_run(manager).1.join().unwrap().unwrap_err();
        assert!(matches!(error, ManagerError::NotSynced(_)), "{error}");
        assert_eq!(distinct(&log), ["before ended", "before started", "before stopping", "dropped"]);
        assert!(position(&log, "dropped") < position(&log, "before stopping"));
    });
}

#[test]
fn stop_before_run_starts_no_task() {
    with_cluster(|cluster| {
        let (manager, log) = cluster.manager_with_tasks(elected());
        manager.factory().informer::<ConfigMap>().handle(|_| {});
        Controller::new(manager.factory().informer::<Site>()).start(|_, _| reconcile!(Ok(Outcome::done())));
        manager.handle().stop();
        assert_eq!(spawn_run(manager).1.join().unwrap().unwrap(), StopReason::Requested);
        assert_eq!(log.len(), 0);
    });
}

#[test]
fn task_that_ignores_the_stop_is_named_and_only_a_leader_task_keeps_the_lease() {
    for (_, when) in PHASES {
        with_cluster(|cluster| {
            let (manager, log) = cluster.manager_with_tasks(elected().shutdown_timeout(RETRY));
            let _release = add_stuck_task(&manager, "deaf", when, &log);
            let (handle, run) = spawn_run(manager);
            until(|| log.len() == 4);
            handle.stop();
            let error = run.join().unwrap().unwrap_err();
            assert_eq!(error.to_string(), "tasks were still running after the shutdown timeout of 50ms: deaf");
            assert_eq!(log.lines()[4..], STOPS);
            assert_eq!(cluster.lease_holder().is_empty(), when != RunWhen::Leader);
        });
    }
}

#[test]
fn health_check_that_fails_panics_or_blocks_fails_only_its_own_probe() {
    with_cluster(|cluster| {
        let (manager, _) = cluster.manager_with_tasks(ManagerOptions::new());
        let mode = Arc::new(Mutex::new("ok"));
        let blocked = Arc::new(AtomicUsize::new(0));
        let (release, released) = mpsc::channel::<()>();
        let current = Arc::clone(&mode);
        let calls = Arc::clone(&blocked);
        let released = Mutex::new(released);
        let own = manager.handle();
        manager.add_liveness_check("database", move || {
            let mode = *current.lock().unwrap();
            match mode {
                "error" => return Err("down".into()),
                "panic" => std::panic::resume_unwind(Box::new("on purpose")),
                "block" => {
                    calls.fetch_add(1, SeqCst);
                    _ = released.lock().unwrap().recv();
                }
                _ => assert!(own.is_healthy(), "a check does not wait for itself"),
            }
            Ok(())
        });
        let (handle, run) = spawn_run(manager);
        until(|| handle.is_ready() && handle.is_healthy());
        for failure in ["error", "panic", "block"] {
            *mode.lock().unwrap() = failure;
            assert!((0..200).all(|_| !handle.is_healthy() && handle.is_ready()), "{failure}");
            if failure == "block" {
                until(|| blocked.load(SeqCst) == 1);
                *mode.lock().unwrap() = "ok";
                release.send(()).unwrap();
            }
            *mode.lock().unwrap() = "ok";
            until(|| handle.is_healthy());
        }
        assert_eq!(blocked.load(SeqCst), 1);
        handle.stop();
        run.join().unwrap().unwrap();
        until(|| Arc::strong_count(&mode) == 1);
    });
}
