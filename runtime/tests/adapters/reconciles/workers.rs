//! Workers start on demand.

use super::*;
use std::sync::{Mutex, mpsc};

/// Hangs the reconciles of `hung` keys, and returns the controller once as many run as it allows. Dropping the senders of a
/// thread lets it return.
fn hang(cluster: &Cluster, workers: usize, hung: usize) -> (RunningController, Vec<mpsc::Sender<()>>) {
    let (senders, receivers): (Vec<_>, Vec<_>) = (0..hung).map(|_| mpsc::channel::<()>()).unzip();
    let receivers = Mutex::new(receivers);
    let running = cluster.sites().workers(workers).start(move |key, _| {
        let released = key.name().starts_with("hung").then(|| receivers.lock().unwrap().pop().unwrap());
        reconcile!({
            if let Some(released) = released {
                wait!(super::super::ignore_stop(released));
            }
            Ok(if key.name() == "timer" { Outcome::requeue_after(Duration::from_millis(5)) } else { Outcome::done() })
        })
    });
    cluster.factory.start();
    for number in 0..hung {
        running.enqueue(Key::new("ns", &format!("hung-{number}")));
    }
    until(|| running.counts().reconciles == hung.min(workers) as u64);
    (running, senders)
}

#[test]
fn workers_without_a_limit_run_other_keys_and_timers_beside_hung_reconciles() {
    with_cluster(|cluster| {
        let (running, _senders) = hang(&cluster, usize::MAX, 50);
        running.enqueue(Key::new("ns", "timer"));
        until(|| running.counts().requeued >= 3);
        running.abort();
    });
}

#[test]
fn workers_do_not_exceed_their_limit() {
    with_cluster(|cluster| {
        let (running, _senders) = hang(&cluster, 7, 20);
        std::thread::sleep(Duration::from_millis(100));
        assert_eq!(running.counts().reconciles, 7);
        running.abort();
    });
}

#[test]
fn workers_end_when_they_are_idle() {
    with_cluster(|cluster| {
        let is_released = Arc::new(AtomicBool::new(false));
        let release = Arc::clone(&is_released);
        let running = cluster.sites().workers(1_000).start(move |key, cx| {
            let is_released = Arc::clone(&is_released);
            reconcile!({
                while !is_released.load(SeqCst) {
                    _ = wait!(cx.client().api::<Widget>().get(&key));
                }
                Ok(Outcome::done())
            })
        });
        let at_rest = format!("{running:?}");
        let workers = |debug: &str| debug.split(',').next().unwrap().to_string();
        assert!(workers(&at_rest).contains("5 t"), "four workers and the watchdog: {at_rest}");
        cluster.factory.start();
        for number in 0..12 {
            running.enqueue(Key::new("ns", &number.to_string()));
        }
        until(|| running.counts().reconciles == 12);
        release.store(true, SeqCst);
        until(|| running.is_idle() && workers(&format!("{running:?}")) == workers(&at_rest));
    });
}

#[test]
fn zero_workers_are_reported() {
    with_cluster(|cluster| {
        cluster.site("a", "10.0.0.1");
        let (_, seen) = cluster.start(cluster.sites().workers(0));
        assert_eq!((seen.len(), cluster.reported("workers(0) runs one reconcile at a time")), (1, 1));
    });
}
