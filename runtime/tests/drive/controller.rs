//! When a controller starts, what it reports while it waits or loses a source, and when it is idle. The tests use no
//! threads or tasks, and a manual clock.

use informer_core::controller::{Verdict, mapped};
use informer_core::informer::Change;
use informer_core::listener::Notification;
use informer_core::{DynamicObject, Key, Obj, Object, Resource, Version};
use informer_runtime::Config;
use informer_runtime::base::clock::AsyncRuntime;
use informer_runtime::base::observe::Observed;
use informer_runtime::base::sync::{Arc, Mutex};
use informer_runtime::informers::factory::{FactoryCore, FactoryOptions};
use informer_runtime::informers::handler::{HandlerLoop, Step};
use informer_runtime::informers::informer::manual::{FedSpec, Feeder};
use informer_runtime::informers::informer::{InformerHandle, InformerSpec};
use informer_runtime::operators::controller::{ControllerBuilder, ControllerCore, GATE_PATIENCE, Work};
use proptest::prelude::*;
use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

thread_local!(static NOW: Cell<Instant> = Cell::new(Instant::now()));

const HOUR: Duration = Duration::from_secs(3_600);

fn advance(duration: Duration) {
    NOW.set(NOW.get() + duration);
}

fn widgets() -> Resource {
    Resource::namespaced("example.com", "v1", "widgets", "Widget")
}

fn maps() -> Resource {
    "configmaps".parse().unwrap()
}

fn widget() -> Obj<DynamicObject> {
    let json = br#"{"metadata": {"namespace": "web", "name": "shop", "uid": "u", "resourceVersion": "1"}}"#;
    Obj::of(DynamicObject::decode(json, &widgets()).unwrap()).unwrap()
}

/// The controller events that observers received, each with whether it is a failure.
#[derive(Clone, Default)]
struct Reports(Arc<Mutex<Vec<(bool, String)>>>);

impl Reports {
    fn factory(&self) -> FactoryCore {
        let lines = Arc::clone(&self.0);
        let mut options = FactoryOptions::observed(Arc::new(move |observed| {
            if let Observed::ControllerWaits { .. } | Observed::ControllerStopped { .. } = observed {
                lines.lock().push((observed.is_failure(), observed.to_string()));
            }
        }));
        options.decode_threads = Some(0);
        options.async_runtime = Some(AsyncRuntime { is_here: || false, now: || NOW.get() });
        FactoryCore::new(Config::from_url("http://127.0.0.1:1").unwrap(), options)
    }

    /// Takes the recorded lines, and asserts that all are failures.
    fn take(&self) -> Vec<String> {
        let lines = std::mem::take(&mut *self.0.lock());
        assert!(lines.iter().all(|(is_failure, _)| *is_failure), "{lines:?}");
        lines.into_iter().map(|(_, line)| line).collect()
    }
}

fn read(factory: &FactoryCore, resource: Resource) -> InformerHandle<DynamicObject> {
    factory.informer(InformerSpec::of(resource)).unwrap()
}

fn fed(factory: &FactoryCore, resource: Resource) -> (InformerHandle<DynamicObject>, Feeder<DynamicObject>) {
    factory.fed(FedSpec::of(resource)).unwrap()
}

/// A controller and the loops of its sources.
struct ManualController {
    core: Arc<ControllerCore>,
    loops: Vec<Box<dyn HandlerLoop>>,
}

impl ManualController {
    fn new(
        factory: &FactoryCore,
        primary: &InformerHandle<DynamicObject>,
        other: &InformerHandle<DynamicObject>,
    ) -> Self {
        let all = mapped(|_: &_| [Key::new("web", "shop")]);
        let (core, loops) = ControllerBuilder::new(primary.clone()).watches(other, all).build(factory);
        ManualController { core, loops }
    }

    /// Runs the source loops until they are empty, and drops closed ones as an adapter does.
    fn deliver(&mut self) {
        self.loops.retain_mut(|source| {
            loop {
                match source.step() {
                    Step::Delivered => {}
                    Step::Empty(_) => return true,
                    Step::Closed => return false,
                }
            }
        });
    }

    /// The deadline of a worker that finds no work.
    fn waits_until(&self) -> Option<Instant> {
        match self.core.next() {
            Work::Wait(_, until) => until,
            Work::Run(run) => panic!("{} runs", run.key()),
            Work::Stop => panic!("it stops"),
        }
    }

    fn stops(&self) -> bool {
        matches!(self.core.next(), Work::Stop)
    }
}

const NOT_STARTED: &str =
    "controller of widgets.example.com waits for configmaps: not started; call start() after requesting an informer";

#[test]
fn source_of_an_unstarted_factory_is_reported_once_after_the_timeout() {
    let reports = Reports::default();
    let own = reports.factory();
    let other = reports.factory();
    let (primary, feeder) = fed(&own, widgets());
    let mut controller = ManualController::new(&own, &primary, &read(&other, maps()));
    feeder.list([widget()], Version::new("1")).unwrap();
    controller.deliver();

    let due = NOW.get() + GATE_PATIENCE;
    assert_eq!(controller.waits_until(), Some(due), "a worker wakes at the timeout");
    advance(GATE_PATIENCE - Duration::from_nanos(1));
    assert_eq!((controller.waits_until(), reports.take()), (Some(due), vec![]));
    advance(Duration::from_nanos(1));
    assert_eq!((controller.waits_until(), reports.take()), (None, vec![NOT_STARTED.to_string()]));
    advance(HOUR);
    assert_eq!((controller.waits_until(), reports.take()), (None, vec![]), "once");
}

#[test]
fn source_requested_after_the_start_is_reported_as_not_started() {
    let reports = Reports::default();
    let factory = reports.factory();
    let (primary, feeder) = fed(&factory, widgets());
    let _started = factory.take_unstarted();
    let mut controller = ManualController::new(&factory, &primary, &read(&factory, maps()));
    feeder.list([widget()], Version::new("1")).unwrap();
    controller.deliver();
    controller.waits_until();
    advance(GATE_PATIENCE);
    controller.waits_until();
    assert_eq!(reports.take(), [NOT_STARTED]);
}

#[test]
fn controller_starts_when_the_reported_source_syncs() {
    let reports = Reports::default();
    let factory = reports.factory();
    let (primary, feeder) = fed(&factory, widgets());
    let (late, late_feeder) = fed(&factory, maps());
    let mut controller = ManualController::new(&factory, &primary, &late);
    feeder.list([widget()], Version::new("1")).unwrap();
    controller.deliver();
    controller.waits_until();
    advance(GATE_PATIENCE);
    controller.waits_until();
    let line = "controller of widgets.example.com waits for configmaps: nothing was fed yet: call Feeder::list";
    assert_eq!(reports.take(), [line]);

    late_feeder.list([], Version::new("1")).unwrap();
    controller.deliver();
    assert!(matches!(controller.core.next(), Work::Run(_)));
    assert!(reports.take().is_empty());
}

#[test]
fn unstarted_primary_informer_is_reported() {
    let reports = Reports::default();
    let factory = reports.factory();
    let primary = read(&factory, widgets());
    let other = read(&factory, maps());
    let controller = ManualController::new(&factory, &primary, &other);
    controller.waits_until();
    advance(GATE_PATIENCE);
    controller.waits_until();
    let reason = "not started; call start() after requesting an informer";
    let line =
        format!("controller of widgets.example.com waits for widgets.example.com: {reason} | configmaps: {reason}");
    assert_eq!(reports.take(), [line]);
}

#[test]
fn factory_stop_stops_current_and_later_controllers() {
    let reports = Reports::default();
    let factory = reports.factory();
    let others = reports.factory();
    let primary = read(&factory, widgets());
    let other = read(&others, maps());
    let controller = ManualController::new(&factory, &primary, &other);
    assert!(!controller.stops());
    factory.request_stop();
    assert!(controller.stops() && ManualController::new(&factory, &primary, &other).stops());
    assert!(reports.take().is_empty(), "a stop is not reported as a lost source");
}

#[test]
fn before_start_reports_once_unless_the_factory_started() {
    let reports = Reports::default();
    let reason = "not started; call start() after requesting an informer";
    for (is_fed, starts, expected) in [
        (false, false, format!("widgets.example.com: {reason}")),
        (true, false, "the start of its factory: call start()".to_string()),
        (true, true, String::new()),
    ] {
        let own = reports.factory();
        let others = reports.factory();
        let primary = if is_fed { fed(&own, widgets()).0 } else { read(&own, widgets()) };
        let (other, feeder) = fed(&others, maps());
        // A synced source is not reported, even though its notifications are not consumed.
        feeder.list([], Version::new("1")).unwrap();
        let controller = ManualController::new(&own, &primary, &other);
        let due = NOW.get() + GATE_PATIENCE;
        assert_eq!(controller.core.before_start().map(|(_, until)| until), Some(due));
        let drives = if starts { own.take_unstarted() } else { Vec::new() };
        advance(GATE_PATIENCE);
        assert!(controller.core.before_start().is_none(), "it has been reported, or the workers take over");
        let waits = "controller of widgets.example.com waits for ";
        let lag = if is_fed { "widgets.example.com: nothing was fed yet: call Feeder::list | " } else { "" };
        assert_eq!(reports.take(), if starts { vec![] } else { vec![format!("{waits}{lag}{expected}")] });
        drop(drives);
    }
}

#[test]
fn wait_is_not_reported_while_all_informers_are_listing() {
    let reports = Reports::default();
    let factory = reports.factory();
    let (primary, feeder) = fed(&factory, widgets());
    let other = read(&factory, maps());
    let second = reports.factory();
    let third = read(&second, widgets());
    let slow = ManualController::new(&second, &third, &other);
    slow.waits_until();
    advance(GATE_PATIENCE / 2);
    // The informers were not started at the first check, and are listing now.
    let _drives = (factory.take_unstarted(), second.take_unstarted());
    for _ in 0..3 {
        advance(GATE_PATIENCE);
        assert_eq!(slow.waits_until(), Some(NOW.get() + GATE_PATIENCE));
    }
    assert!(reports.take().is_empty());

    // If another source is already synced, the wait is reported.
    let mut unequal = ManualController::new(&factory, &primary, &other);
    feeder.list([], Version::new("1")).unwrap();
    unequal.deliver();
    unequal.waits_until();
    advance(GATE_PATIENCE);
    unequal.waits_until();
    assert_eq!(reports.take(), ["controller of widgets.example.com waits for configmaps: no response yet"]);
}

#[test]
fn predicate_or_mapper_stuck_in_the_initial_state_is_reported() {
    let reports = Reports::default();
    let factory = reports.factory();
    let (primary, feeder) = fed(&factory, widgets());
    let (other, other_feeder) = fed(&factory, maps());
    let mut controller = ManualController::new(&factory, &primary, &other);
    feeder.list([widget()], Version::new("1")).unwrap();
    other_feeder.list([], Version::new("1")).unwrap();
    let primary = controller.loops.remove(0);
    controller.deliver();
    controller.waits_until();
    advance(GATE_PATIENCE);
    controller.waits_until();
    let line = "controller of widgets.example.com waits for widgets.example.com: a predicate or mapper has not finished \
                processing its initial state";
    assert_eq!(reports.take(), [line]);
    drop(primary);
}

#[test]
fn lost_source_is_reported_once() {
    let reports = Reports::default();
    let own = reports.factory();
    let other = reports.factory();
    let (primary, feeder) = fed(&own, widgets());
    let lost = read(&other, maps());
    let mut controller = ManualController::new(&own, &primary, &lost);
    feeder.list([widget()], Version::new("1")).unwrap();
    controller.deliver();
    controller.waits_until();
    lost.request_stop();
    controller.deliver();
    assert!(controller.stops());
    let line = "controller of widgets.example.com stopped: its source configmaps was stopped; to go on without \
        an added source, call SourceHandle::remove before you stop its informer or factory";
    assert_eq!(reports.take(), [line]);
    controller.core.stop();
    assert!(controller.stops() && controller.stops());
    assert!(reports.take().is_empty());
}

#[test]
fn lost_source_report_distinguishes_a_stop_from_a_dead_driver() {
    for stop in [true, false] {
        let reports = Reports::default();
        let own = reports.factory();
        let other = reports.factory();
        let (primary, _feeder) = fed(&own, widgets());
        let mut controller = ManualController::new(&own, &primary, &read(&other, maps()));
        controller.waits_until();
        let drives = other.take_unstarted();
        if stop {
            other.request_stop();
        }
        drop(drives);
        controller.deliver();
        assert!(controller.stops());
        let line = if stop {
            "controller of widgets.example.com stopped: its source configmaps was stopped; to go on without \
        an added source, call SourceHandle::remove before you stop its informer or factory"
        } else {
            "controller of widgets.example.com stopped: the driver of its source configmaps panicked or its async runtime \
             shut down; request the informer again, start another controller with it, and call start(); if the \
             runtime has shut down, do so on a new factory"
        };
        assert_eq!(reports.take(), [line]);
    }
}

#[test]
fn dropped_source_loop_is_reported_as_a_dead_driver() {
    let reports = Reports::default();
    let factory = reports.factory();
    let (primary, _feeder) = fed(&factory, widgets());
    let mut controller = ManualController::new(&factory, &primary, &read(&factory, maps()));
    drop(controller.loops.pop());
    assert!(controller.stops());
    let lines = reports.take();
    assert_eq!(lines.len(), 1);
    let beginning =
        "controller of widgets.example.com stopped: the driver of its source configmaps panicked or its async runtime";
    assert!(lines[0].starts_with(beginning), "{lines:?}");
}

#[test]
fn stopping_the_controller_or_its_factory_reports_no_lost_source() {
    for with_factory in [true, false] {
        let reports = Reports::default();
        let factory = reports.factory();
        let primary = read(&factory, widgets());
        let other = read(&factory, maps());
        let mut controller = ManualController::new(&factory, &primary, &other);
        controller.waits_until();
        if with_factory {
            // The sources end before the adapter polls its controllers.
            factory.request_stop();
        } else {
            controller.core.stop();
        }
        controller.deliver();
        assert!(controller.loops.is_empty(), "the sources have ended");
        advance(HOUR);
        assert!(controller.stops());
        assert!(reports.take().is_empty());
    }
}

#[test]
fn controller_is_not_idle_until_it_has_started_and_finished_its_work() {
    let reports = Reports::default();
    let factory = reports.factory();
    let (primary, feeder) = fed(&factory, widgets());
    let (other, other_feeder) = fed(&factory, maps());
    let mut controller = ManualController::new(&factory, &primary, &other);
    assert!(!controller.core.is_idle(), "nothing is known");
    controller.waits_until();
    feeder.list([widget()], Version::new("1")).unwrap();
    controller.deliver();
    controller.waits_until();
    assert!(!controller.core.is_idle(), "a source is missing");
    other_feeder.list([], Version::new("1")).unwrap();
    assert!(!controller.core.is_idle(), "its initial state is not delivered");
    controller.deliver();
    assert!(!controller.core.is_idle(), "no worker has seen that it may begin");
    let Work::Run(run) = controller.core.next() else { panic!("there is a widget") };
    assert!(!controller.core.is_idle(), "it runs");
    controller.core.finished(run, Verdict::Done);
    assert!(controller.core.is_idle());
    assert_eq!(controller.core.counts().done, 1);
}

#[test]
fn controller_without_work_is_idle_once_started() {
    let reports = Reports::default();
    let factory = reports.factory();
    let (primary, feeder) = fed(&factory, widgets());
    let (other, other_feeder) = fed(&factory, maps());
    let mut controller = ManualController::new(&factory, &primary, &other);
    feeder.list([], Version::new("1")).unwrap();
    other_feeder.list([], Version::new("1")).unwrap();
    controller.deliver();
    assert!(!controller.core.is_idle());
    assert_eq!(controller.waits_until(), None);
    assert!(controller.core.is_idle());
}

#[test]
fn controller_stopped_before_it_started_is_idle() {
    let reports = Reports::default();
    let factory = reports.factory();
    let (primary, feeder) = fed(&factory, widgets());
    let mut controller = ManualController::new(&factory, &primary, &read(&factory, maps()));
    feeder.list([widget()], Version::new("1")).unwrap();
    controller.deliver();
    assert!(!controller.core.is_idle());
    controller.core.stop();
    assert!(controller.core.is_idle(), "queued keys will not run");
}

impl ManualController {
    /// Completes the next reconcile, and returns the name in its key.
    fn reconcile_next(&self) -> Option<String> {
        let Work::Run(run) = self.core.next() else { return None };
        Some(self.core.finished(run, Verdict::Done).key.name().to_string())
    }
}

fn versioned(template: &DynamicObject, name: usize, version: usize) -> Obj<DynamicObject> {
    let key = Key::new("web", &name.to_string());
    let uid = informer_core::Uid::new("u");
    Obj::new(key, uid, Version::new(&version.to_string()), template.clone())
}

#[test]
fn live_edit_is_reconciled_ahead_of_an_initial_backlog() {
    let factory = Reports::default().factory();
    let template = widget();
    let (primary, feeder) = fed(&factory, widgets());
    let (core, loops) = ControllerBuilder::new(primary).build(&factory);
    let mut controller = ManualController { core, loops };
    feeder.list((0..50_000).map(|name| versioned(&template, name, 1)), Version::new("1")).unwrap();
    feeder.apply(Change::Applied(versioned(&template, 40_000, 2))).unwrap();
    controller.deliver();
    assert_eq!(controller.reconcile_next().unwrap(), "40000");
    assert_eq!(std::iter::from_fn(|| controller.reconcile_next()).count(), 49_999);
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(12))]

    /// Each state of a child maps to a key of its own, and bursts exceed the size at which ordinary handlers coalesce.
    #[test]
    fn sources_match_an_uncoalesced_model(
        bursts in prop::collection::vec(prop::collection::vec((0..20usize, any::<bool>()), 0..4_000), 1..3),
    ) {
        let factory = Reports::default().factory();
        let template = widget();
        let (primary, parents) = fed(&factory, widgets());
        let (children, feeder) = fed(&factory, maps());
        let number = |object: &Obj<DynamicObject>| object.version().as_str().parse::<usize>().unwrap();
        let passes = |old: Option<usize>, new: usize| (old.unwrap_or(0) + new).is_multiple_of(3);
        let predicate = move |event: &Notification<_>| passes(event.old().map(number), number(event.object()));
        let mapper = mapped(|child: &Obj<DynamicObject>| [Key::new("web", child.version().as_str())]);
        let (core, loops) = ControllerBuilder::new(primary).watches_when(&children, predicate, mapper).build(&factory);
        let mut controller = ManualController { core, loops };
        parents.list([], Version::new("1")).unwrap();
        feeder.list([], Version::new("1")).unwrap();
        let mut model = BTreeMap::new();
        let mut versions = 2..;
        for burst in bursts {
            let mut expected = BTreeSet::new();
            for ((name, delete), new) in burst.into_iter().zip(&mut versions) {
                let child = versioned(&template, name, new);
                let delete = delete && model.contains_key(&name);
                let old = if delete { model.remove(&name) } else { model.insert(name, new) };
                feeder.apply(if delete { Change::Deleted(child) } else { Change::Applied(child) }).unwrap();
                if passes(old, new) {
                    expected.extend(old.into_iter().chain([new]).map(|version| version.to_string()));
                }
            }
            controller.deliver();
            let mut reconciled: Vec<_> = std::iter::from_fn(|| controller.reconcile_next()).collect();
            reconciled.sort();
            prop_assert_eq!(reconciled, Vec::from_iter(expected));
        }
    }
}
