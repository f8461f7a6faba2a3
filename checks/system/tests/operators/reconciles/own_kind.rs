//! Controllers that have their own kind as a further source.

use super::*;
use std::sync::atomic::{AtomicU32, Ordering::SeqCst};

const HOUR: Duration = Duration::from_secs(3_600);

/// Its last argument is the number of the run.
type Reconcile = fn(&Obj<Db>, &Context<Db>, u32) -> Result<End, ReconcileError>;

fn input_of(db: &Obj<Db>) -> Key {
    Key::new(db.key().namespace(), db.spec["input"].as_str().unwrap())
}

/// How a controller learns of the changes of all parents.
#[derive(Clone, Copy, Debug)]
enum Source {
    Reads,
    Watches,
}

/// Runs a reconciler that depends on the parent named in `spec.input`, and returns the number of its runs. Only
/// `source` delivers a change of a status.
fn run(site: &Site, source: Source, reconcile: Reconcile) -> (RunningOperator<Factory>, Arc<AtomicU32>) {
    let runs = Arc::new(AtomicU32::new(0));
    let counter = Arc::clone(&runs);
    let running = site.run(&site.operator().controller(move |dbs: Controller<Db>| {
        let all = dbs.related(InformerSpec::<Db>::new());
        let lister = all.lister();
        let dbs = match source {
            Source::Reads => dbs.reads(&all),
            Source::Watches => dbs.watches_fn(&all, |db| [input_of(db)]),
        };
        let counter = Arc::clone(&counter);
        dbs.when(informer_tokio::triggers::generation_changed()).reconcile(move |db, cx| {
            if matches!(source, Source::Reads) {
                cx.read(&lister, &input_of(&db)).unwrap();
            }
            std::future::ready(reconcile(&db, &cx, counter.fetch_add(1, SeqCst)))
        })
    }));
    (running, runs)
}

fn fail_with_request_id(_: &Obj<Db>, _: &Context<Db>, run: u32) -> Result<End, ReconcileError> {
    Err(ReconcileError::retry_after(format!("request {run} has failed"), HOUR))
}

fn report_time(_: &Obj<Db>, _: &Context<Db>, run: u32) -> Result<End, ReconcileError> {
    Ok(End::waiting("Polling", format!("not there at {}", 120_000 + run)))
}

/// Waits for a warning, which has to come within `max_runs`.
#[track_caller]
fn await_warning(words: &[&str], runs: &AtomicU32, max_runs: u32) {
    until("the warning", || {
        let is_in_time = runs.load(SeqCst) <= max_runs;
        let has_warned = !log::lines_with(words).is_empty();
        assert!(has_warned || is_in_time, "no warning after {max_runs} runs");
        has_warned
    });
}

#[test]
fn failed_parent_is_run_by_changes_of_others_but_not_by_its_own_status() {
    for source in [Source::Reads, Source::Watches] {
        let site = Site::simulated();
        let (_running, runs) = run(&site, source, fail_with_request_id);
        let assert_rests_after = |expected: u32| {
            until("the run", || runs.load(SeqCst) >= expected);
            std::thread::sleep(Duration::from_millis(300));
            assert_eq!(runs.load(SeqCst), expected, "{source:?}");
        };
        site.create("db", json!({"input": "db"}));
        site.await_ready("db", "False ReconcileFailed");
        // The source may deliver the creation after the first run has started.
        std::thread::sleep(Duration::from_millis(300));
        let first_runs = runs.load(SeqCst);
        assert!(first_runs <= 2, "{source:?}: {first_runs} runs");

        site.cluster.patch("dbs", &site.key("db"), &json!({"metadata": {"labels": {"edited": "yes"}}})).unwrap();
        assert_rests_after(first_runs + 1);
    }
}

#[test]
fn status_with_the_current_time_is_delayed_and_reported() {
    log::capture_warnings();
    for (source, name) in [(Source::Reads, "reads-itself"), (Source::Watches, "watches-itself")] {
        let site = Site::simulated();
        let (_running, runs) = run(&site, source, report_time);
        site.create(name, json!({"input": name}));
        await_warning(&[name, "the condition Ready", "those runs are delayed"], &runs, 60);
    }
}

#[test]
fn own_status_advances_the_phases_of_a_parent() {
    for source in [Source::Reads, Source::Watches] {
        let site = Site::simulated();
        let _running = run(&site, source, |db, cx, _| {
            cx.report(db, |status: &mut Fields| status.members = (status.members + 1).min(30))?;
            Ok(End::complete())
        });
        site.create("db", json!({"input": "db"}));
        until("the last phase", || site.get("dbs", "db")["status"]["members"] == 30);
    }
}

#[test]
fn parents_that_keep_running_each_other_are_reported() {
    log::capture_warnings();
    for (reconcile, name) in [(fail_with_request_id as fn(&_, &_, _) -> _, "failing-pair"), (report_time, "timed-pair")]
    {
        let site = Site::simulated();
        let (_running, runs) = run(&site, Source::Reads, reconcile);
        let other = format!("other-{name}");
        site.create(name, json!({"input": other}));
        site.create(&other, json!({"input": name}));
        await_warning(&[name, "the condition Ready", "run each other"], &runs, 600);
    }
}

#[test]
fn parents_that_only_follow_the_edits_of_each_other_are_not_reported() {
    log::capture_warnings();
    let site = Site::simulated();
    let _running = site.run(&site.operator().controller(|dbs: Controller<Db>| {
        let all = dbs.related(InformerSpec::<Db>::new());
        let lister = all.lister();
        let is_edit = |event: &Notification<Db>| event.old().is_none_or(|old| old.spec != event.object().spec);
        let dbs = dbs
            .when(informer_tokio::triggers::generation_changed())
            .watches_when_fn(&all, is_edit, |db| [input_of(db)]);
        dbs.reconcile(move |db, cx| {
            let size = |db: &Obj<Db>| db.spec["size"].as_u64().unwrap() as u32;
            let sum = size(&db) + lister.get(&input_of(&db)).map_or(0, |other| size(&other));
            async move {
                cx.report(&db, |status: &mut Fields| status.members = sum)?;
                Ok(End::complete())
            }
        })
    }));
    let names = ["calm-pair", "other-calm-pair"];
    site.create(names[0], json!({"input": names[1], "size": 0}));
    site.create(names[1], json!({"input": names[0], "size": 0}));

    // A loop is reported after about 100 rounds of two updates.
    for size in 1..=230 {
        site.edit(names[size % 2], json!({"size": size}));
        until("both sums", || names.iter().all(|name| site.get("dbs", name)["status"]["members"] == 2 * size - 1));
    }
    assert_eq!(log::lines_with(&["calm-pair", "run each other"]), [""; 0]);
}
