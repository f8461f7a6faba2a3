//! Timers on tokio's paused clock, where hours pass at once and each timer fires exactly when it is due.
//!
//! A paused clock advances to the next timer only when every task is waiting. Reaching an instant therefore shows that
//! no task spins before it. The tests compare only instants of that clock, never real time.

use informer_runtime::operators::controller::GATE_PATIENCE;
use informer_tokio::handlers::HandlerOptions;
use informer_tokio::monitoring::Observed;
use informer_tokio::objects::Version;
use informer_tokio::sources::{Change, FedSpec, Feeder};
use informer_tokio::triggers::mapped;
use informer_tokio::{
    Client, Config, Controller, DynamicObject, Factory, FactoryOptions, Informer, Key, Obj, Object, Outcome, Resource,
    RunningController,
};
use informer_tokio::{End, LeaderElection, Manager, ManagerOptions};
use std::future::{pending, ready};
use std::io;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::runtime::Builder;
use tokio::sync::mpsc::{UnboundedReceiver, unbounded_channel};
use tokio::time::{Instant, sleep, timeout};

const HOUR: Duration = Duration::from_secs(3_600);

/// Tokio rounds timers up to the next millisecond.
const ROUNDING: Duration = Duration::from_millis(5);

fn pods() -> Resource {
    "pods".parse().unwrap()
}

fn pod() -> Obj<DynamicObject> {
    let json = br#"{"metadata": {"namespace": "web", "name": "a", "uid": "u", "resourceVersion": "1"}}"#;
    Obj::of(DynamicObject::decode(json, &pods()).unwrap()).unwrap()
}

fn fed(factory: &Factory) -> (Informer<DynamicObject>, Feeder<DynamicObject>) {
    factory.fed(FedSpec::of(pods())).unwrap()
}

/// Receives the next `count` instants. Each must arrive within a hundred hours.
async fn next_instants(count: usize, reports: &mut UnboundedReceiver<Instant>) -> Vec<Instant> {
    let mut all = Vec::new();
    for _ in 0..count {
        all.push(
            timeout(100 * HOUR, reports.recv())
                .await
                .expect("an event within a hundred hours")
                .expect("the sender is alive"),
        );
    }
    all
}

fn gaps(instants: &[Instant]) -> Vec<Duration> {
    instants.windows(2).map(|pair| pair[1] - pair[0]).collect()
}

fn assert_hours(instants: &[Instant]) {
    for gap in gaps(instants) {
        assert!(gap >= HOUR && gap <= HOUR + ROUNDING, "{gap:?}");
    }
}

/// Starts a controller that sends the time of each reconcile and requeues after an hour.
fn hourly(informer: Informer<DynamicObject>) -> (RunningController, UnboundedReceiver<Instant>) {
    let (report, reports) = unbounded_channel();
    let running = Controller::new(informer).start(move |_, _| {
        report.send(Instant::now()).unwrap();
        ready(Ok(Outcome::requeue_after(HOUR)))
    });
    (running, reports)
}

#[tokio::test(start_paused = true)]
async fn requeue_after_follows_the_paused_clock() {
    let factory = Factory::offline();
    let (informer, feeder) = fed(&factory);
    let (running, mut reports) = hourly(informer);
    factory.start();
    feeder.list([pod()], Version::new("1")).unwrap();
    assert_hours(&next_instants(5, &mut reports).await);
    assert_eq!(running.counts().reconciles, 5);
    factory.stop(HOUR).await.unwrap();
}

#[test]
fn factory_created_and_populated_outside_the_runtime_follows_its_paused_clock() {
    let before = Factory::offline();
    let runtime = Builder::new_current_thread().enable_all().start_paused(true).build().unwrap();
    let after = Factory::offline();
    for factory in [before, after] {
        let (informer, feeder) = fed(&factory);
        let (running, mut reports) = hourly(informer);
        runtime.block_on(async { factory.start() });
        // The feeder is called outside the runtime, where the clock is the real one.
        feeder.list([pod()], Version::new("1")).unwrap();
        let hours = runtime.block_on(next_instants(3, &mut reports));
        assert_hours(&hours);
        // The paused clock is now hours ahead of the real one. A change must still be delivered at once.
        feeder.apply(Change::Applied(pod())).unwrap();
        let next = runtime.block_on(next_instants(1, &mut reports));
        assert!(next[0] - hours[2] <= ROUNDING, "{:?}", next[0] - hours[2]);
        assert!(runtime.block_on(next_instants(1, &mut reports))[0] - next[0] <= HOUR + ROUNDING);
        drop(running);
        runtime.block_on(factory.stop(HOUR)).unwrap();
    }
}

#[tokio::test(start_paused = true)]
async fn reconcile_deadline_and_backoff_follow_the_paused_clock() {
    let factory = Factory::offline();
    let (informer, feeder) = fed(&factory);
    let (report, mut reports) = unbounded_channel();
    let (deadlines, mut until) = unbounded_channel();
    let running = Controller::new(informer).reconcile_deadline(HOUR).start(move |_, cx| {
        report.send(Instant::now()).unwrap();
        deadlines.send(Instant::from_std(cx.deadline().unwrap())).unwrap();
        pending()
    });
    factory.start();
    feeder.list([pod()], Version::new("1")).unwrap();
    let runs = next_instants(4, &mut reports).await;
    for gap in gaps(&runs) {
        assert!(
            gap > HOUR && gap < HOUR + Duration::from_secs(1),
            "an hour, and some milliseconds of backoff: {gap:?}"
        );
    }
    for (started, until) in runs.iter().zip(next_instants(4, &mut until).await) {
        assert_eq!(until - *started, HOUR);
    }
    let counts = running.counts();
    assert_eq!((counts.reconciles, counts.cut_short, counts.panics), (4, 3, 0), "{counts:?}");
    running.stop();
    factory.stop(2 * HOUR).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn informer_backoff_follows_the_paused_clock() {
    let request_times = Arc::new(Mutex::new(Vec::new()));
    let mut options = FactoryOptions::default();
    let note = Arc::clone(&request_times);
    options.gate = Some(Arc::new(move |_| {
        note.lock().unwrap().push(Instant::now());
        Err(io::Error::from(io::ErrorKind::ConnectionRefused))
    }));
    let client = Client::connect(Config::from_url("http://127.0.0.1:9").unwrap()).unwrap();
    let factory = Factory::with_options(client, options);
    let informer = factory.informer_of::<DynamicObject>(pods());
    factory.start();
    sleep(HOUR).await;
    let gaps = gaps(&request_times.lock().unwrap());
    for gap in &gaps {
        assert!(*gap >= Duration::from_millis(800) && *gap <= Duration::from_secs(6) + ROUNDING, "{gap:?}");
    }
    for gap in &gaps[3..] {
        assert!(*gap >= Duration::from_secs(3), "the backoff has reached its cap: {gap:?}");
    }
    assert!(gaps.len() >= 3_600 / 6 - 1 && gaps.len() <= 3_600 / 3 + 3, "{}", gaps.len());
    assert!(!informer.has_synced());
    let late = factory.synced(HOUR).await.unwrap_err().to_string();
    assert!(late.contains("pods"), "{late}");
    factory.stop(HOUR).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn resyncs_and_item_retries_follow_the_paused_clock() {
    let factory = Factory::offline();
    let (informer, feeder) = fed(&factory);
    let (report, mut reports) = unbounded_channel();
    informer.handle_with(HandlerOptions::default().with_resync(HOUR), move |_| report.send(Instant::now()).unwrap());
    let mut items = informer.items(Default::default());
    factory.start();
    feeder.list([pod()], Version::new("1")).unwrap();
    assert_hours(&next_instants(5, &mut reports).await);

    // Backoff of the default limiter: 5 ms, doubled each time.
    let mut tries = Vec::new();
    for attempt in 1..=12 {
        let item = items.next().await.unwrap();
        assert_eq!(item.attempt(), attempt);
        tries.push(Instant::now());
        item.retry("not yet");
    }
    let waits = gaps(&tries);
    assert!(waits.is_sorted() && waits[10] >= Duration::from_millis(5 << 10), "{waits:?}");
    drop(items);
    factory.stop(HOUR).await.unwrap();
}

/// Returns options whose observer sends each report of a waiting or stopped controller, with its time.
fn observe_controllers() -> (FactoryOptions, UnboundedReceiver<(Instant, String)>) {
    let (report, reports) = unbounded_channel();
    let observer = move |observed: &Observed<'_>| {
        if let Observed::ControllerWaits { .. } | Observed::ControllerStopped { .. } = observed {
            report.send((Instant::now(), observed.to_string())).unwrap();
        }
    };
    (FactoryOptions::observed(Arc::new(observer)), reports)
}

#[tokio::test(start_paused = true)]
async fn controller_reports_an_unstarted_factory_once_and_runs_after_the_start() {
    let (options, mut reports) = observe_controllers();
    let server = Client::connect(Config::from_url("http://127.0.0.1:9").unwrap()).unwrap();
    let factory = Factory::with_options(server, options);
    let reads = Controller::new(factory.informer_of::<DynamicObject>("configmaps".parse().unwrap()));
    let reads = reads.start(|_, _| ready(Ok(Outcome::done())));
    let begin = Instant::now();
    let (when, line) = timeout(HOUR, reports.recv()).await.expect("a report").unwrap();
    assert_eq!(
        line,
        "controller of configmaps waits for configmaps: not started; call start() after requesting an informer"
    );
    assert!(when - begin >= GATE_PATIENCE && when - begin <= GATE_PATIENCE + ROUNDING, "{:?}", when - begin);

    // This controller's source is populated, so it waits only for the start.
    let (informer, feeder) = fed(&factory);
    feeder.list([pod()], Version::new("1")).unwrap();
    let (running, mut runs) = hourly(informer);
    let (_, line) = timeout(HOUR, reports.recv()).await.expect("a report").unwrap();
    assert_eq!(line, "controller of pods waits for the start of its factory: call start()");
    sleep(HOUR).await;
    assert!(reports.try_recv().is_err() && runs.try_recv().is_err(), "no second report and no reconcile");

    factory.start();
    next_instants(1, &mut runs).await;
    factory.stop(HOUR).await.unwrap();
    assert!(reads.is_stopped() && running.is_stopped() && reports.try_recv().is_err());
}

#[tokio::test(start_paused = true)]
async fn controller_reports_nothing_if_its_factory_starts_or_stops_in_time() {
    for starts in [false, true] {
        let (options, mut reports) = observe_controllers();
        let factory = Factory::offline_with(options);
        let (informer, feeder) = fed(&factory);
        feeder.list([pod()], Version::new("1")).unwrap();
        let (_running, mut runs) = hourly(informer);
        sleep(GATE_PATIENCE / 2).await;
        if starts {
            factory.start();
            assert_hours(&next_instants(2, &mut runs).await);
        } else {
            factory.stop(HOUR).await.unwrap();
            sleep(HOUR).await;
        }
        assert!(reports.try_recv().is_err(), "starts: {starts}");
    }
}

#[tokio::test(start_paused = true)]
async fn controller_reports_an_unsynced_source_after_ten_seconds() {
    let (options, mut reports) = observe_controllers();
    let factory = Factory::offline_with(options);
    let other = Factory::offline();
    let (informer, feeder) = fed(&factory);
    let maps: Resource = "configmaps".parse().unwrap();
    let (borrowed, _not_fed) = other.fed(FedSpec::<DynamicObject>::of(maps)).unwrap();
    let running = Controller::new(informer)
        .watches(&borrowed, mapped(|_: &_| [Key::new("web", "a")]))
        .workers(2)
        .start(|_, _| ready(Ok(Outcome::done())));
    let begin = Instant::now();
    factory.start();
    feeder.list([pod()], Version::new("1")).unwrap();
    let (when, line) = timeout(HOUR, reports.recv()).await.expect("a report").unwrap();
    assert_eq!(line, "controller of pods waits for configmaps: nothing was fed yet: call Feeder::list");
    let waited = when - begin;
    assert!(waited >= GATE_PATIENCE && waited <= GATE_PATIENCE + ROUNDING, "{waited:?}");
    assert!(!running.is_idle(), "a Pod is queued");
    sleep(HOUR).await;

    borrowed.request_stop();
    let (_, line) = timeout(HOUR, reports.recv()).await.expect("a report").unwrap();
    assert_eq!(
        line,
        "controller of pods stopped: its source configmaps was stopped; to go on without \
        an added source, call SourceHandle::remove before you stop its informer or factory",
        "no other report came first"
    );
    running.wait(HOUR).await.unwrap();
    assert_eq!(running.counts().reconciles, 0);
    factory.stop(HOUR).await.unwrap();
    assert!(reports.try_recv().is_err(), "stopping the factory is not reported");
}

#[tokio::test(start_paused = true)]
async fn quiet_watch_of_a_custom_source_stays_open() {
    let script = crate::support::source::SourceScript::with_objects(1);
    let calls = script.calls.clone();
    let spec = informer_tokio::InformerSpec::<crate::support::ConfigMap>::new();
    let maps = informer_tokio::RunningInformer::start_from(script, spec, |_| {}).unwrap();
    tokio::time::sleep(Duration::from_secs(3600)).await;
    assert_eq!(calls.lines(), ["list", "watch 1"]);
    assert!(maps.last_failure().is_none() && maps.degraded_since().is_none());
}

#[test]
fn informer_is_degraded_while_its_current_thread_runtime_is_not_driven() {
    let runtime = Builder::new_current_thread().enable_all().start_paused(true).build().unwrap();
    let _entered = runtime.enter();
    let script = crate::support::source::SourceScript::with_objects(1);
    let spec = informer_tokio::InformerSpec::<crate::support::ConfigMap>::new();
    let maps = informer_tokio::RunningInformer::start_from(script, spec, |_| {}).unwrap();
    runtime.block_on(sleep(HOUR));
    assert_eq!(maps.degraded_since(), None);

    // The first poll moves the clock, and no task runs outside `block_on`.
    let mut context = std::task::Context::from_waker(std::task::Waker::noop());
    _ = std::pin::pin!(tokio::time::advance(HOUR)).poll(&mut context);
    assert!(maps.degraded_since().is_some_and(|since| Instant::now().into_std() - since >= HOUR));

    runtime.block_on(sleep(ROUNDING));
    assert_eq!(maps.degraded_since(), None);
}

#[tokio::test(start_paused = true)]
async fn slow_reconcile_is_logged_by_key_each_time_its_age_doubles() {
    let (sender, mut lines) = unbounded_channel();
    let factory = Factory::offline_with(FactoryOptions::observed(Arc::new(move |observed| {
        if observed.is_failure() {
            _ = sender.send(observed.to_string());
        }
    })));
    let (informer, feeder) = fed(&factory);
    feeder.list([pod()], Version::new("1")).unwrap();
    Controller::new(informer).workers(1).start(|_, _| pending());
    factory.start();
    for age in [30, 60, 120] {
        let expected = format!("controller of pods: the reconcile of web/a has been running for {age} s");
        assert_eq!(timeout(HOUR, lines.recv()).await.unwrap(), Some(expected));
    }
}

/// Runs 600 parents whose reconciles take `duration`, and then a healthy one, for ten minutes. Returns whether that has run,
/// and after how many seconds liveness has first failed.
async fn run_slow_parents(duration: Duration, deadline: Duration) -> (bool, Option<u64>) {
    let server = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let client = Client::connect(Config::from_url(&format!("http://{}", server.local_addr().unwrap())).unwrap());
    let manager = Manager::new(client.unwrap(), ManagerOptions::new().handle_signals(false)).unwrap();
    let (informer, feeder) = fed(manager.factory());
    let parent = |name: usize| {
        let json =
            format!(r#"{{"metadata": {{"namespace": "web", "name": "{name}", "uid": "u", "resourceVersion": "1"}}}}"#);
        Obj::of(DynamicObject::decode(json.as_bytes(), &pods()).unwrap()).unwrap()
    };
    feeder.list((0..600).map(parent), Version::new("1")).unwrap();
    let (report, mut reports) = unbounded_channel();
    let controller = Controller::new(informer).field_manager("test").reconcile_deadline(deadline);
    let reconciler = controller.reconcile(move |parent, _| {
        let report = report.clone();
        async move {
            if parent.key() == pod().key() {
                report.send(()).unwrap()
            } else {
                sleep(duration).await
            }
            Ok(End::complete())
        }
    });
    let _running = reconciler.without_status().start();
    let handle = manager.handle();
    tokio::spawn(manager.run());
    sleep(Duration::from_secs(60)).await;
    feeder.list((0..600).map(parent).chain([pod()]), Version::new("2")).unwrap();
    let mut failed_at = None;
    for second in (60..600).step_by(10) {
        failed_at = failed_at.or((!handle.is_healthy()).then_some(second));
        sleep(Duration::from_secs(10)).await;
    }
    (reports.try_recv().is_ok(), failed_at)
}

/// Without a deadline, no reconcile is overdue.
#[tokio::test(start_paused = true)]
async fn backlog_that_hangs_without_a_deadline_stops_no_new_parent_and_stays_live() {
    assert_eq!(run_slow_parents(HOUR, Duration::ZERO).await, (true, None));
}

#[tokio::test(start_paused = true)]
async fn liveness_passes_if_all_workers_are_slow_or_are_cancelled() {
    let five_minutes = Duration::from_secs(300);
    assert_eq!(run_slow_parents(five_minutes, Duration::ZERO).await, (true, None));
    assert_eq!(run_slow_parents(HOUR, five_minutes).await, (true, None));
}

#[tokio::test(start_paused = true)]
#[cfg(feature = "metrics")]
async fn oldest_failure_ages_although_more_keys_fail_than_are_recorded() {
    use informer_tokio::prometheus_client::{encoding::text::encode, registry::Registry};

    let factory = Factory::offline();
    let mut registry = Registry::default();
    informer_tokio::monitoring::MetricsCollector::register(&mut registry).add_factory("", &factory);
    let (apps, _feeder) = crate::one_thread::apps(&factory, 1_010);
    let delay = Duration::from_secs(700);
    Controller::new(apps).start(move |_, _| async move {
        tokio::time::sleep(Duration::from_millis(1)).await;
        Err(informer_tokio::ReconcileError::retry_after("down", delay))
    });
    factory.start();
    tokio::time::sleep(Duration::from_secs(1_000)).await;

    let mut page = String::new();
    encode(&mut page, &registry).unwrap();
    assert!(test_support::sample(&page, "informer_controller_oldest_failure_seconds") > Some(999.0), "{page}");
}

#[tokio::test(start_paused = true)]
async fn election_stays_on_a_runtime_whose_clock_is_paused() {
    let served = crate::support::serve();
    let (sender, mut threads) = unbounded_channel();
    let note_thread = move || _ = sender.send(std::thread::current().id());
    let client = crate::support::client(&served).with_request_hook(Arc::new(move |_| note_thread()));
    let election = LeaderElection::new("lock");
    let options = ManagerOptions::new().leader_election(election).handle_signals(false);
    tokio::spawn(Manager::new(client, options).unwrap().run());
    assert_eq!(threads.recv().await, Some(std::thread::current().id()));
}
