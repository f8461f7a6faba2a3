//! The async manager. The logic that it shares with the blocking one has more tests in `informer-blocking`.

use crate::support::*;
use informer_sim::Served;
use informer_tokio::monitoring::ElectionEnd;
use informer_tokio::prelude::*;
use informer_tokio::{ManagerError, StopReason};

/// Nothing expires and nobody polls during a test, so a handover can only come from the watch.
const SLOW: [u64; 3] = [3_600, 3_000, 1_000];

fn manager(served: &Served, identity: &str, seconds: [u64; 3]) -> Manager {
    let [lease, renew, retry] = seconds.map(Duration::from_secs);
    let election = LeaderElection::new("lock").identity(identity).timing(lease, renew, retry);
    Manager::new(client(served), ManagerOptions::new().leader_election(election).handle_signals(false)).unwrap()
}

/// Adds a reconciler that never returns, and logs its start and its cancellation.
fn reconcile_forever(manager: &Manager) -> Log {
    struct Running(Log);
    impl Drop for Running {
        fn drop(&mut self) {
            self.0.add("cancelled");
        }
    }
    let log = Log::default();
    let lines = log.clone();
    Controller::new(manager.factory().informer::<ConfigMap>()).start(move |_, _| {
        lines.add("started");
        let running = Running(lines.clone());
        async move {
            let _running = running;
            std::future::pending().await
        }
    });
    log
}

#[tokio::test]
async fn standby_reconciles_after_a_handover_and_dropping_run_cancels_it() {
    let served = serve();
    put(&served, "ns/a", "1");
    let (first, second) = (manager(&served, "first", SLOW), manager(&served, "second", SLOW));
    let leader = first.handle();
    let standby = second.handle();
    let log = reconcile_forever(&second);
    let first = tokio::spawn(first.run());
    eventually("the first leads", || leader.is_leader()).await;
    let second = tokio::spawn(second.run());
    eventually("the standby reads the Lease", || standby.leader().is_some()).await;
    assert_eq!(log.len(), 0);

    leader.stop();
    assert_eq!(first.await.unwrap().unwrap(), StopReason::Requested);
    assert_eq!(log.until(1).await, ["started"]);
    second.abort();
    assert_eq!(log.until(2).await, ["started", "cancelled"]);
    assert!(!standby.is_leader());
}

/// Blocking the only thread has the effect of SIGSTOP: no timer fires before the checks.
#[tokio::test]
async fn paused_leader_sends_no_write_before_it_notices_the_loss() {
    let mut served = serve();
    let manager = manager(&served, "first", [4, 3, 1]);
    let handle = manager.handle();
    let fenced = manager.factory().client().clone();
    let run = tokio::spawn(manager.run());
    eventually("it acquires the Lease", || handle.is_leader() || run.is_finished()).await;
    // The Lease's thread would keep renewing.
    served.down();
    std::thread::sleep(Duration::from_secs(3));
    served.up().unwrap();

    assert!(!handle.is_leader());
    fenced.api::<ConfigMap>().create("ns", &ConfigMap::new("late", "1")).await.unwrap_err();
    assert!(fenced.api::<ConfigMap>().get(&Key::new("ns", "late")).await.unwrap_err().is_not_found());
    assert!(matches!(run.await.unwrap(), Err(ManagerError::LeaseLost { cause: ElectionEnd::Expired, .. })));
}

/// The host's `select!` drops `run` as soon as the signal has arrived, which races with our thread that delivers it.
#[test]
#[cfg(target_os = "linux")]
fn signal_belongs_to_a_manager_that_is_dropped_right_after_it() {
    let host = async || {
        let served = serve();
        let manager = Manager::new(client(&served), ManagerOptions::new()).unwrap();
        let handle = manager.handle();
        tokio::select! {
            _ = manager.run() => unreachable!("nothing has stopped it"),
            () = async {
                eventually("the manager runs", || handle.is_ready()).await;
                signal_hook::low_level::raise(signal_hook::consts::SIGTERM).unwrap();
            } => {}
        }
        tokio::time::sleep(std::time::Duration::from_millis(100)).await;
    };
    for _ in 0..20 {
        crate::shared::host::in_own_process(&[], || tokio::runtime::Runtime::new().unwrap().block_on(host()));
    }
}
