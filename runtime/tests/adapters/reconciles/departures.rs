//! Sources, API versions and parents that go away while a controller runs.

use super::super::adapter::triggers::itself;
use super::super::support::{factory, fast_retries, serve, warnings_with};
use super::*;
use informer_runtime::informers::factory::any_factory::AnyFactory;
use std::sync::OnceLock;

#[test]
fn liveness_fails_after_a_source_has_ended_until_the_program_takes_over() {
    for remedy in ["stop the controller", "stop its primary", "start another"] {
        with_cluster(|cluster| {
            let manager =
                Manager::new(cluster.factory.client().clone(), ManagerOptions::new().handle_signals(false)).unwrap();
            let sites = manager.factory().informer::<Site>();
            let start = || Controller::new(sites.clone()).start(|_, _| reconcile!(Ok(Outcome::done())));
            let controller = start();
            let handle = manager.handle();
            let run = background!(wait!(manager.run()));
            controller.watches(&cluster.factory.informer::<ConfigMap>(), itself()).unwrap();
            cluster.factory.start();
            until(|| handle.is_ready() && controller.is_idle());
            assert!(handle.is_healthy());

            cluster.factory.request_stop();
            until(|| controller.is_stopped());
            assert!(!handle.is_healthy(), "{remedy}");
            match remedy {
                "stop the controller" => controller.stop(),
                "stop its primary" => sites.request_stop(),
                _ => drop(start()),
            }
            assert!(handle.is_healthy(), "{remedy}");
            handle.stop();
            run.join().unwrap().unwrap();
        });
    }
}

#[test]
fn cache_that_is_no_longer_served_holds_a_key_only_as_a_source() {
    for is_source in [false, true] {
        with_cluster(|cluster| {
            let held = || warnings_with("controller of unserved: ns/a is held by the cache of");
            assert!(held().is_empty());
            let maps = cluster.factory.informer_with(fast_retries());
            let mut controller = cluster.sites().named("unserved").read_own_writes(Duration::from_millis(20));
            if is_source {
                controller = controller.owns(&maps);
            }
            let running = controller.start(|_, cx| {
                reconcile!({
                    let child = json!({"metadata": {"generateName": "child-"}});
                    wait!(cx.client().api::<ConfigMap>().create("ns", &child))?;
                    Ok(Outcome::done())
                })
            });
            cluster.factory.start();
            until(|| maps.has_synced() && running.is_idle());
            cluster.inject(Fault::fail(404).method("GET").resource("configmaps").always());
            cluster.served.with(|server, _| server.drop_watches());
            until(|| maps.last_failure().is_some_and(|failure| failure.code == 404));

            running.enqueue(Key::new("ns", "a"));
            until(|| running.counts().done == 1);
            running.enqueue(Key::new("ns", "a"));
            if is_source {
                until(|| !held().is_empty());
                assert!(held()[0].contains("configmaps") && held()[0].contains("404"), "{:?}", held());
                assert_eq!(running.counts().reconciles, 1);
            } else {
                until(|| running.counts().done == 2);
            }
        });
    }
}

#[test]
fn reconciler_keeps_no_timer_for_a_deleted_parent() {
    for hides_deletions in [false, true] {
        with_cluster(|cluster| {
            let widgets = Controller::new(cluster.factory.informer::<Widget>()).field_manager("test");
            widgets
                .when_fn(move |event| !(hides_deletions && matches!(event, Notification::Deleted { .. })))
                .reconcile(|_, _| reconcile!(Ok(End::complete().requeue_after(HOUR))))
                .without_status()
                .start();
            cluster.factory.start();
            let timers = || cluster.factory.core().controllers()[0].status().delayed;
            cluster.put::<Widget>("stays", json!({}));
            cluster.put::<Widget>("goes", json!({}));
            until(|| timers() == 2);
            cluster.delete::<Widget>("goes");
            until(|| timers() == 1);
        });
    }
}

#[test]
fn parent_that_leaves_the_filter_with_our_finalizer_is_named_in_a_warning() {
    with_cluster(|cluster| {
        let warnings = || warnings_with("controller filtered: ");
        assert!(warnings().is_empty());
        let spec = InformerSpec::<Widget>::new().filter(|metadata| metadata.label("skip").is_none());
        let widgets = cluster.factory.informer_with(spec);
        Controller::new(widgets.clone())
            .named("filtered")
            .field_manager("test")
            .reconcile(|_, _| reconcile!(Ok(End::complete())))
            .finalizer("example.com/cleanup", |_, _| reconcile!(Ok(End::complete())))
            .allow_hidden_parents()
            .without_status()
            .start();
        cluster.factory.start();
        cluster.put::<Widget>("a", json!({}));
        until(|| widgets.lister().get(&Key::new("ns", "a")).is_some_and(|it| !it.metadata.finalizers.is_empty()));

        cluster.put::<Widget>(
            "a",
            json!({"metadata": {"labels": {"skip": "yes"}, "finalizers": ["example.com/cleanup"]}}),
        );
        until(|| warnings().len() == 1);
        assert!(warnings()[0].contains("ns/a has left") && warnings()[0].contains("Controller::only"));
    });
}

#[test]
fn member_cluster_that_is_down_fails_only_its_readers_when_a_manager_starts_to_lead() {
    with_cluster(|cluster| {
        let served = serve();
        let member = factory(&served);
        let maps = member.informer_with(fast_retries());
        member.start();
        until(|| maps.has_synced());
        served.with(|server, _| server.inject(Fault::fail(503).always()));

        cluster.site("reads", "10.0.0.1");
        cluster.site("does-not", "10.0.0.2");
        let manager =
            Manager::new(cluster.factory.client().clone(), ManagerOptions::new().handle_signals(false)).unwrap();
        let lister = maps.lister();
        let controller = Controller::new(manager.factory().informer::<Site>()).start(move |key, _| {
            if key.name() == "reads" {
                _ = lister.get(&key);
            }
            reconcile!(Ok(Outcome::done()))
        });
        controller.watches(&maps, itself()).unwrap();
        let handle = manager.handle();
        let run = background!(wait!(manager.run()));
        until(|| controller.counts().failures > 1 && controller.counts().done == 1);

        served.with(|server, _| server.clear_faults());
        until(|| controller.counts().done >= 2);
        handle.stop();
        run.join().unwrap().unwrap();
    });
}

#[test]
fn leader_task_waits_for_a_slow_member_until_it_syncs_fails_is_removed_or_times_out() {
    // The controllers go on after half of this.
    const SYNC_TIMEOUT: Duration = Duration::from_secs(8);
    let run_until = |ending: &'static str| {
        with_cluster(move |cluster| {
            let served = serve();
            let member = factory(&served);
            let maps = member.informer_with(fast_retries().namespace(ending));
            let warnings = |text: &str| warnings_with(text).iter().filter(|line| line.contains(ending)).count();
            assert_eq!(warnings("leader tasks"), 0);
            cluster.site("a", "10.0.0.1");
            let options = ManagerOptions::new().handle_signals(false).sync_timeout(SYNC_TIMEOUT);
            let manager = Manager::new(cluster.factory.client().clone(), options).unwrap();
            let controller =
                Controller::new(manager.factory().informer::<Site>()).start(|_, _| reconcile!(Ok(Outcome::done())));
            let source = controller.watches(&maps, itself()).unwrap();
            let saw_synced = Arc::new(OnceLock::new());
            let result = Arc::clone(&saw_synced);
            let cache = maps.clone();
            manager.add_leader_task("sweeper", move |_| {
                let result = Arc::clone(&result);
                let cache = cache.clone();
                reconcile!({
                    result.get_or_init(|| cache.has_synced());
                    Ok(())
                })
            });
            let handle = manager.handle();

            // The member responds to nothing while this closure holds its lock.
            let run = served.with(|server, _| {
                member.start();
                let run = background!(wait!(manager.run()));
                if ending == "is-down" {
                    server.inject(Fault::fail(503).always());
                    return run;
                }
                until(|| controller.counts().done == 1 && warnings("the leader tasks wait") == 1);
                assert_eq!(saw_synced.get(), None);
                if ending == "is-removed" {
                    source.remove();
                }
                until(|| ending == "responds" || saw_synced.get().is_some());
                run
            });
            until(|| saw_synced.get().is_some());
            assert_eq!(saw_synced.get(), Some(&(ending == "responds")), "{ending}");
            assert_eq!(warnings("sync_timeout has passed"), usize::from(ending == "hangs"), "{ending}");
            handle.stop();
            run.join().unwrap().unwrap();
        });
    };
    std::thread::scope(|scope| {
        for ending in ["responds", "is-down", "is-removed", "hangs"] {
            scope.spawn(move || run_until(ending));
        }
    });
}

#[test]
fn added_source_that_was_never_authenticated_holds_no_key() {
    with_cluster(|cluster| {
        cluster.inject(Fault::fail(401).method("GET").resource("configmaps").always());
        let maps = cluster.factory.informer::<ConfigMap>();
        let running = cluster.sites().read_own_writes(HOUR).start(|_, cx| {
            reconcile!({
                wait!(cx.client().api::<ConfigMap>().create("ns", &json!({"metadata": {"generateName": "child-"}})))?;
                Ok(Outcome::done())
            })
        });
        running.watches(&maps, itself()).unwrap();
        cluster.factory.start();
        for runs in 1..=2 {
            running.enqueue(Key::new("ns", "a"));
            until(|| running.counts().done == runs);
        }
    });
}
