//! A hub goes on when one of its member clusters fails.

use super::super::adapter::caching::ListStrategy;
use super::super::adapter::objects::Version;
use super::super::fast_retries;
use super::tasks::{elected, spawn_run};
use super::*;

const OWN_WRITES_TIMEOUT: Duration = Duration::from_millis(50);

#[derive(Clone)]
struct Member {
    factory: Factory,
    maps: Informer<ConfigMap>,
}

impl Member {
    fn new(cluster: &Cluster, options: FactoryOptions) -> Member {
        let factory = Factory::with_options(cluster.factory.client().clone(), options);
        let maps = factory.informer_with(fast_retries().strategy(ListStrategy::Paged));
        Member { factory, maps }
    }

    fn declared(cluster: &Cluster) -> Member {
        Member::new(cluster, FactoryOptions::default().member_cluster())
    }

    fn join(&self, controller: &RunningController) {
        controller.watches_fn(&self.maps, |_| None).unwrap();
        self.factory.start();
        until(|| self.maps.is_readable());
    }

    fn api(&self) -> Api<ConfigMap> {
        self.factory.client().api()
    }
}

impl Cluster {
    /// Writes are still applied, but no cache learns of them.
    fn fail_reads(&self, code: u16) {
        self.hold_watches::<ConfigMap>();
        self.inject(Fault::fail(code).method("GET").resource("configmaps").always());
    }

    fn map_count(&self) -> usize {
        self.served.with(|server, _| server.count(&ConfigMap::resource()))
    }
}

fn with_hub_and_member(test: impl FnOnce(Cluster, Cluster)) {
    with_cluster(|remote| with_cluster(|hub| test(hub, remote)));
}

fn generated() -> Value {
    json!({"metadata": {"generateName": "copy-"}})
}

/// Starts a controller that creates a ConfigMap in the member if it sees none. Returns the log of what it sees.
fn start_creator(controller: Controller<Site>, member: &Member, checks_first: bool) -> (RunningController, Log) {
    let (running, seen) = start_before_join(controller, member, checks_first);
    member.join(&running);
    (running, seen)
}

fn start_before_join(controller: Controller<Site>, member: &Member, checks_first: bool) -> (RunningController, Log) {
    let seen = Log::default();
    let log = seen.clone();
    let for_reconciles = member.clone();
    let running = controller.start(move |_, _| {
        let member = for_reconciles.clone();
        let log = log.clone();
        reconcile!({
            if checks_first && !member.maps.is_readable() {
                log.add("skipped");
                return Ok(Outcome::done());
            }
            if !member.maps.lister().is_empty() {
                log.add("found");
                return Ok(Outcome::done());
            }
            wait!(member.api().create("ns", &generated())).inspect_err(|error| log.add(error.to_string()))?;
            Ok(Outcome::requeue_after(Duration::ZERO))
        })
    });
    (running, seen)
}

fn has(log: &Log, text: &str) -> bool {
    log.lines().iter().any(|line| line.contains(text))
}

#[test]
fn member_that_lacks_a_write_releases_the_key_and_runs_it_again_once_readable() {
    for loses_response in [false, true] {
        with_hub_and_member(|hub, remote| {
            let member = Member::declared(&remote);
            let (running, seen) = start_creator(hub.sites().read_own_writes(OWN_WRITES_TIMEOUT), &member, true);
            remote.fail_reads(503);
            if loses_response {
                remote.inject(Fault::lose_response().method("POST"));
            }
            hub.site("a", "10.0.0.1");
            hub.factory.start();
            until(|| has(&seen, "skipped") && running.is_idle());
            assert!(member.maps.has_synced() && !member.maps.is_readable());
            assert_eq!(hub.reported("may lack a write, and is not readable"), 1);
            assert_eq!(hub.reported("it is held"), 0);

            // The source maps no event to the key, and the reconciler has asked for no requeue.
            remote.clear_faults();
            until(|| has(&seen, "found"));
            assert_eq!(remote.map_count(), 1);
        });
    }
}

#[test]
fn member_that_is_read_while_behind_gets_no_duplicate_and_both_messages_name_the_cause() {
    with_hub_and_member(|hub, remote| {
        let member = Member::declared(&remote);
        let (_, seen) = start_creator(hub.sites().read_own_writes(OWN_WRITES_TIMEOUT), &member, false);
        remote.fail_reads(503);
        hub.site("a", "10.0.0.1");
        hub.factory.start();
        let cause = format!("read the cache of configmaps, which is behind its server {}", remote.served.url());
        until(|| hub.reported(&cause) > 0);
        assert!(has(&seen, &cause) && has(&seen, "is_readable()") && !has(&seen, "leader"), "{seen:?}");
        assert!(hub.reported("is_readable()") > 0 && hub.reported("has_synced()") == 0);

        remote.clear_faults();
        until(|| has(&seen, "found"));
        assert_eq!(remote.map_count(), 1);
    });
}

#[test]
fn member_that_is_read_before_it_has_synced_gets_no_duplicate() {
    with_hub_and_member(|hub, remote| {
        remote.put::<ConfigMap>("copy", json!({}));
        let member = Member::declared(&remote);
        let (running, seen) = start_before_join(hub.sites(), &member, false);
        running.watches_fn(&member.maps, |_| None).unwrap();
        hub.site("a", "10.0.0.1");
        hub.factory.start();
        until(|| has(&seen, "which has not synced; check is_readable() first"));

        member.factory.start();
        until(|| has(&seen, "found"));
        assert_eq!(remote.map_count(), 1);
    });
}

#[test]
fn member_that_is_awaited_before_it_has_synced_does_not_disable_writes() {
    with_hub_and_member(|hub, remote| {
        let member = Member::declared(&remote);
        let seen = Log::default();
        let log = seen.clone();
        let for_reconciles = member.clone();
        let running = hub.sites().start(move |_, _| {
            let member = for_reconciles.clone();
            let log = log.clone();
            reconcile!({
                let is_behind = wait!(member.maps.at_least(&Version::new("1"), Duration::ZERO)).is_err();
                let is_written = wait!(member.api().create("ns", &generated())).is_ok();
                log.add(format!("behind: {is_behind}, written: {is_written}"));
                Ok(Outcome::done())
            })
        });
        running.watches_fn(&member.maps, |_| None).unwrap();
        hub.site("a", "10.0.0.1");
        hub.factory.start();
        until(|| seen.len() > 0);
        assert_eq!(seen.lines()[0], "behind: true, written: true");
    });
}

#[test]
fn member_holds_the_key_without_the_option_or_as_a_declared_source() {
    for is_declared_source in [false, true] {
        with_hub_and_member(|hub, remote| {
            let mut controller = hub.sites().read_own_writes(OWN_WRITES_TIMEOUT);
            let mut member = Member::new(&remote, FactoryOptions::default());
            if is_declared_source {
                member = Member::declared(&remote);
                controller = controller.watches_fn(&member.maps, |_| None);
            }
            let advice = format!("at {}, give that factory FactoryOptions::member_cluster", remote.served.url());
            let advice_count = || super::super::support::warnings_with(&advice).len();
            assert_eq!(advice_count(), 0);
            let (running, seen) = start_creator(controller, &member, true);
            remote.fail_reads(503);
            hub.site("a", "10.0.0.1");
            hub.factory.start();
            until(|| hub.reported("it is held") == 1 && member.maps.last_failure().is_some());
            assert!(member.maps.is_readable());
            assert_eq!(running.counts().reconciles, 1);

            remote.clear_faults();
            until(|| has(&seen, "found"));
            assert_eq!(seen.lines(), ["found"]);
            assert_eq!(advice_count(), usize::from(!is_declared_source));
        });
    }
}

#[test]
fn member_is_not_behind_before_the_timeout_although_it_catches_up_at_once() {
    with_hub_and_member(|hub, remote| {
        remote.child("a", "");
        let member = Member::declared(&remote);
        let api = member.api();
        let running = hub.sites().read_own_writes(HOUR).start(move |_, cx| {
            let api = api.clone();
            reconcile!({
                if cx.attempt() > 1 {
                    return Ok(Outcome::done());
                }
                wait!(api.delete_collection("ns", &ListOptions::default(), DeleteOptions::default()))?;
                Err(ReconcileError::retry("once more"))
            })
        });
        member.join(&running);
        remote.fail_reads(503);
        hub.site("a", "10.0.0.1");
        hub.factory.start();
        until(|| member.maps.last_failure().is_some());
        assert!(member.maps.is_readable());
        assert_eq!(running.counts().done, 0);
        remote.clear_faults();
        until(|| running.counts().done == 1);
    });
}

#[test]
fn member_that_can_catch_up_stays_readable_after_a_failed_write() {
    with_hub_and_member(|hub, remote| {
        let member = Member::declared(&remote);
        let (_, seen) = start_creator(hub.sites().read_own_writes(OWN_WRITES_TIMEOUT), &member, true);
        remote.inject(Fault::fail(500).method("POST"));
        hub.site("a", "10.0.0.1");
        hub.factory.start();
        until(|| has(&seen, "found"));
        assert!(has(&seen, "500") && !has(&seen, "skipped"), "{seen:?}");
    });
}

#[test]
fn member_with_several_namespaces_warns_and_holds_the_key() {
    with_hub_and_member(|hub, remote| {
        let factory = Member::declared(&remote).factory;
        let (maps, _namespaces) = factory.multi_namespace(fast_retries(), ["ns", "other"]).unwrap();
        let member = Member { factory, maps };
        let (running, _) = start_creator(hub.sites().read_own_writes(OWN_WRITES_TIMEOUT), &member, true);
        assert_eq!(hub.reported("use one informer for each namespace"), 1);
        remote.fail_reads(403);
        hub.site("a", "10.0.0.1");
        hub.factory.start();
        until(|| hub.reported("it is held") == 1);
        assert_eq!(running.counts().reconciles, 1);
    });
}

#[test]
fn member_in_a_plan_is_readable_if_it_has_synced_and_otherwise_makes_the_plan_incomplete() {
    for has_synced in [true, false] {
        with_hub_and_member(|hub, remote| {
            hub.site("a", "10.0.0.1");
            let member = Member::declared(&remote);
            if has_synced {
                member.factory.start();
                until(|| member.maps.is_readable());
            }
            remote.fail_reads(503);
            let manager = hub.observed_manager(ManagerOptions::new());
            let maps = member.maps.clone();
            Controller::new(manager.factory().informer::<Site>()).supports_plan().start(move |_, cx| {
                cx.controller().unwrap().watches_fn(&maps, |_| None).unwrap();
                maps.is_readable();
                reconcile!(Ok(Outcome::done()))
            });
            let plan = background!(wait!(manager.plan())).join().unwrap().unwrap();
            assert_eq!(plan.is_complete(), has_synced, "{plan}");
            assert_eq!(plan.to_string().contains("configmaps was not readable"), !has_synced, "{plan}");
        });
    }
}

#[test]
fn member_with_the_hubs_url_is_skipped_at_a_failover_only_if_it_is_declared() {
    for is_declared in [true, false] {
        with_cluster(|hub| {
            hub.site("a", "10.0.0.1");
            hub.steal_lease();
            let manager = hub.observed_manager(elected().sync_timeout(Duration::from_secs(4)));
            let member =
                if is_declared { Member::declared(&hub) } else { Member::new(&hub, FactoryOptions::default()) };
            let (_, seen) = start_creator(Controller::new(manager.factory().informer()), &member, true);
            let (handle, run) = spawn_run(manager);
            until(|| handle.is_ready());
            hub.fail_reads(403);
            hub.child("by-the-old-leader", "");
            hub.set_holder("");
            if is_declared {
                until(|| has(&seen, "skipped"));
                hub.clear_faults();
                until(|| has(&seen, "found"));
                handle.stop();
            }
            let result = run.join().unwrap();
            assert_eq!(result.is_ok(), is_declared);
            assert_eq!(hub.reported("give that factory FactoryOptions::member_cluster"), usize::from(!is_declared));
            assert_eq!(hub.map_count(), 1);
        });
    }
}

#[test]
fn member_that_ran_on_the_standby_and_becomes_a_source_later_has_to_catch_up() {
    with_hub_and_member(|hub, remote| {
        hub.site("a", "10.0.0.1");
        let member = Member::declared(&remote);
        member.factory.start();
        until(|| member.maps.is_readable());
        remote.hold_watches::<ConfigMap>();
        remote.child("by-the-old-leader", "");

        let manager = hub.observed_manager(elected());
        let running =
            Controller::new(manager.factory().informer::<Site>()).start(|_, _| reconcile!(Ok(Outcome::done())));
        let (handle, run) = spawn_run(manager);
        until(|| running.counts().done > 0);
        member.join(&running);
        assert_eq!(member.maps.lister().len(), 1);

        remote.fail_reads(503);
        running.watches_fn(&member.maps, |_| None).unwrap();
        assert!(member.maps.is_readable(), "it catches up once in a term");
        handle.stop();
        run.join().unwrap().unwrap();
    });
}

#[test]
fn member_syncs_from_a_consistent_list_and_is_unreadable_before_and_after_it_runs() {
    with_cluster(|remote| {
        remote.child("old", "");
        remote.served.with(|server, _| server.serve_stale(&ConfigMap::resource(), server.version()).unwrap());
        remote.child("new", "");
        let member = Member::declared(&remote);
        assert!(!member.maps.is_readable());
        member.factory.start();
        until(|| member.maps.is_readable());
        assert_eq!(member.maps.lister().len(), 2);
        member.factory.request_stop();
        assert!(!member.maps.is_readable());
    });
}

#[test]
fn member_object_with_the_parents_name_is_not_taken_for_the_parent() {
    with_hub_and_member(|hub, remote| {
        hub.site("a", "10.0.0.1");
        let member = Member::declared(&remote);
        let api = member.factory.client().api_of::<DynamicObject>(Widget::resource());
        let parents = hub.factory.informer_of::<DynamicObject>(Widget::resource());
        let reconciler = Controller::new(parents.clone()).field_manager("hub").reconcile(move |parent, _| {
            let api = api.clone();
            reconcile!({
                wait!(api.merge_patch(&parent.key(), &json!({"spec": {"addr": "10.0.0.1"}})))?;
                Ok(End::complete())
            })
        });
        // The copy's version is ahead of the parent's, as if the cached parent were stale.
        for host in 0..20 {
            remote.site("a", &format!("10.0.1.{host}"));
        }
        let running = reconciler.owns_status().start();
        member.join(&running);
        hub.factory.start();
        let parent = || json!(parents.lister().get(&Key::new("ns", "a")).as_deref());
        until(|| parent()["status"]["conditions"][0]["status"] == "True" && running.is_idle());

        // An unchanged status costs no request, unless the cached parent seems to be stale.
        hub.inject(Fault::fail(500).resource("widgets").name("a").always());
        let before = running.counts().reconciles;
        running.enqueue(Key::new("ns", "a"));
        until(|| running.counts().reconciles > before && running.is_idle());
        assert_eq!(hub.failures.lines(), [""; 0]);
    });
}
