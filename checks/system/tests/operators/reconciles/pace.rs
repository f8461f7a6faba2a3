//! Neither events nor a reconciler's own writes decide how often it runs. The core's model checks the times.

use super::*;

#[test]
fn key_without_an_object_backs_off() {
    let site = Site::simulated();
    site.cluster.apply(&crd().to_string()).unwrap();
    let _entered = site.runtime.enter();
    let factory: Factory = site.cluster.factory().unwrap();
    let retries = Arc::new(Mutex::new(Vec::new()));
    let seen = Arc::clone(&retries);
    let limiter = informer_tokio::queues::RateLimiter::from_fn(move |_: &Key, failures| {
        seen.lock().unwrap().push(failures);
        Duration::from_millis(1)
    });
    let dbs = Controller::new(factory.informer::<Db>());
    let running = dbs.rate_limiter(limiter).start(|_, _| async { Err("down".into()) });
    factory.start();
    running.enqueue(Key::new("shop", "gone"));
    until("five failures", || running.counts().failures >= 5);
    assert_eq!(retries.lock().unwrap()[..5], [0, 1, 2, 3, 4]);
}

mod live {
    use super::super::*;
    use std::sync::atomic::{AtomicBool, AtomicU32, Ordering::Relaxed};

    #[test]
    #[ignore = "needs a live cluster"]
    fn events_during_a_fault_do_not_delay_the_recovery() {
        static IS_DOWN: AtomicBool = AtomicBool::new(true);
        let site = Site::live("eventful-fault");
        let _running = site.run(&site.operator().controller(|dbs: Controller<Db>| {
            dbs.reconcile(|_, _| async { if IS_DOWN.load(Relaxed) { Err("down".into()) } else { Ok(End::complete()) } })
        }));
        site.create("db", json!({}));
        site.await_ready("db", "False ReconcileFailed");
        let began = Instant::now();
        for event in 0..30 {
            site.cluster
                .patch("dbs", &site.key("db"), &json!({"metadata": {"labels": {"n": event.to_string()}}}))
                .unwrap();
        }
        // Lets the retries pass that were scheduled before the last event.
        std::thread::sleep(2 * began.elapsed() + Duration::from_secs(1));
        IS_DOWN.store(false, Relaxed);
        site.await_ready("db", "True Ready");
    }

    #[test]
    #[ignore = "needs a live cluster"]
    fn status_with_the_current_time_backs_off_and_phases_do_not() {
        static RUNS: AtomicU32 = AtomicU32::new(0);
        log::capture_warnings();
        let site = Site::live("restless");
        let _running = site.run(&site.operator().controller(|dbs: Controller<Db>| {
            dbs.reconcile(|db, cx| async move {
                if db.key().name() == "phases" {
                    cx.report(&db, |status: &mut Fields| status.members = (status.members + 100_000).min(4_000_000))?;
                    return Ok(End::complete());
                }
                RUNS.fetch_add(1, Relaxed);
                Ok(End::waiting("Polling", format!("not there at {:?}", Instant::now())))
            })
        }));
        site.create("phases", json!({}));
        site.create("clock", json!({}));
        until("the warning", || log::count("restless/clock changes the message or state of the condition Ready") == 1);
        until("the last phase", || site.get("dbs", "phases")["status"]["members"] == 4_000_000);
        std::thread::sleep(Duration::from_secs(2));
        assert!(RUNS.load(Relaxed) < 35, "{RUNS:?}");
        assert_eq!(log::count("restless/phases"), 0);
    }
}
