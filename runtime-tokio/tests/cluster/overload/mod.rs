//! A `Reconciler` on its defaults does not overload its server or an outside system. These tests run on tokio's paused clock.

mod cluster;

use crate::shared::support::warnings_with;
use cluster::{Cluster, OWN_SERVER, PARENTS};
use informer_tokio::prelude::*;
use std::future::pending;
use std::sync::Arc;

async fn pass(seconds: f64) {
    tokio::time::sleep(Duration::from_secs_f64(seconds)).await;
}

/// The parents of all but the first `count` reconciles. Sorted, because workers that start together have no order.
fn started_after(cluster: &Cluster, count: usize) -> Vec<usize> {
    let mut parents = cluster.state().starts[count..].to_vec();
    parents.sort_unstable();
    parents
}

/// Starts an operator for whose first 100 parents the webhook hangs.
fn with_hung_parents(debounce: Duration) -> Arc<Cluster> {
    let cluster = Cluster::new();
    cluster.state().hung_below = 100;
    cluster.start(cluster.controller().debounce(debounce), Cluster::deploy);
    cluster
}

#[tokio::test(start_paused = true)]
async fn bystander_is_refused_beside_too_many_workers() {
    let cluster = Cluster::new();
    cluster.start(cluster.controller().workers(100), Cluster::deploy);
    cluster.run_beside_bystander(69).await;
    assert_eq!(cluster.state().most_in_flight, 100);
    assert!(cluster.state().bystander_refusals > 15);
    assert!(cluster.current() < 60);
}

#[tokio::test(start_paused = true)]
async fn bystander_is_admitted_at_a_start_and_when_one_secret_changes_all_parents() {
    let cluster = Cluster::new();
    cluster.start(cluster.controller(), Cluster::deploy);
    cluster.run_beside_bystander(69).await;
    assert_eq!(cluster.state().bystander_refusals, 0);
    assert_eq!(cluster.current(), PARENTS);
    assert_eq!(cluster.state().most_in_flight, 12);

    cluster.change_secret();
    cluster.run_beside_bystander(69).await;
    assert_eq!(cluster.state().bystander_refusals, 0);
    assert_eq!(cluster.current(), PARENTS);
    assert_eq!(cluster.state().most_in_flight, 16);
}

#[tokio::test(start_paused = true)]
async fn bystander_is_admitted_after_the_webhook_has_hung_for_a_minute() {
    let cluster = Cluster::new();
    cluster.state().hung_below = usize::MAX;
    cluster.start(cluster.controller(), Cluster::deploy);
    pass(60.0).await;
    cluster.state().hung_below = 0;
    cluster.run_beside_bystander(78).await;
    assert_eq!(cluster.state().bystander_refusals, 0);
    assert_eq!(cluster.current(), PARENTS);
}

#[tokio::test(start_paused = true)]
async fn live_edit_starts_at_once_behind_an_initial_list_and_slow_retries() {
    let cluster = with_hung_parents(Duration::ZERO);
    for parent in (275..PARENTS).rev() {
        pass(13.7).await;
        let before = cluster.runs_of(parent);
        cluster.edit(parent);
        pass(0.01).await;
        assert_eq!(cluster.runs_of(parent), before + 1, "parent {parent}");
    }
    assert_eq!(cluster.current(), 200);
    assert!((0..100).all(|parent| cluster.runs_of(parent) >= 3));
    assert_eq!(cluster.state().most_in_flight, 13);
}

#[tokio::test(start_paused = true)]
async fn live_edits_keep_four_places_if_the_backlog_sends_its_requests_late() {
    let cluster = Cluster::new();
    cluster.state().hung_below = PARENTS;
    cluster.start(cluster.controller(), async |cluster, parent| {
        if parent < 200 {
            pass(1.2).await;
        }
        cluster.deploy(parent).await
    });
    pass(4.0).await;
    let from_backlog = cluster.state().starts.len();
    assert_eq!(from_backlog, 12);
    for parent in 200..PARENTS {
        cluster.edit(parent);
    }
    pass(2.0).await;
    assert_eq!(started_after(&cluster, from_backlog), [200, 201, 202, 203]);
}

#[tokio::test(start_paused = true)]
async fn edit_promotes_a_slow_retry_and_an_event_of_its_child_during_the_run_does_not() {
    for debounce in [Duration::ZERO, Duration::from_secs(1)] {
        let cluster = with_hung_parents(debounce);
        pass(5.0).await;
        cluster.edit(0);
        cluster.change_child(1);
        // The first runs fail after 10 s.
        pass(5.003).await;
        cluster.edit(2);
        pass(2.0).await;
        cluster.edit(3);
        pass(7.0).await;
        assert_eq!([0, 1, 2, 3, 4].map(|parent| cluster.runs_of(parent)), [2, 1, 2, 2, 1], "{debounce:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn changed_input_during_a_slow_failure_stays_a_live_change() {
    let cluster = Cluster::new();
    cluster.state().hung_below = 100;
    let running = cluster.start(cluster.controller(), Cluster::deploy);
    pass(5.0).await;
    running.enqueue(Key::new("web", "000"));
    pass(11.0).await;
    assert_eq!([cluster.runs_of(0), cluster.runs_of(1)], [2, 1]);
}

#[tokio::test(start_paused = true)]
async fn slow_retry_returns_to_the_backlog_after_a_hold_unless_it_was_edited() {
    let cluster = Cluster::new();
    let running = cluster.start(cluster.controller(), async |cluster, parent| {
        if parent < 2 || cluster.runs_of(parent) > 1 {
            let _request = cluster.request(OWN_SERVER);
            pass(10.0).await;
            return Err("timed out".into());
        }
        Ok(End::complete())
    });
    // Two parents are held from the 10th to the 15th second. Meanwhile a backlog takes all of its places.
    pass(11.0).await;
    cluster.edit(0);
    running.enqueue_all();
    pass(3.0).await;
    assert_eq!([cluster.runs_of(0), cluster.runs_of(1)], [1, 1]);
    pass(3.0).await;
    assert_eq!([cluster.runs_of(0), cluster.runs_of(1)], [2, 1]);
}

#[tokio::test(start_paused = true)]
async fn fast_retry_and_timer_after_a_slow_failure_go_ahead_of_the_backlog() {
    let cluster = Cluster::new();
    let running =
        cluster.start(cluster.controller(), async |cluster, parent| match (parent, cluster.runs_of(parent)) {
            (0, 1) => {
                cluster.slow_request(Duration::from_secs(1)).await;
                Err("slow".into())
            }
            (0, 2) => Err(ReconcileError::retry_after("fast", Duration::from_secs(5))),
            (0, _) => Ok(End::complete().requeue_after(Duration::from_secs(60))),
            (_, 1) => Ok(End::complete()),
            (_, _) => {
                let _request = cluster.request(OWN_SERVER);
                pending().await
            }
        });
    pass(2.0).await;
    running.enqueue_all();
    pass(2.0).await;
    let before = cluster.runs_of(0);
    pass(3.0).await;
    assert_eq!(cluster.runs_of(0), before + 1);
    pass(60.0).await;
    assert_eq!(cluster.runs_of(0), before + 2);
}

#[tokio::test(start_paused = true)]
async fn slow_failure_at_an_outside_system_goes_to_the_backlog_and_a_fast_one_does_not() {
    let cluster = Cluster::new();
    cluster.start(cluster.controller(), async |cluster, parent| {
        match (parent, cluster.runs_of(parent)) {
            (0, 1) => pass(0.4).await,
            (1, 1) => pass(0.6).await,
            _ => pending().await,
        }
        Err("once".into())
    });
    pass(4.0).await;
    assert_eq!([cluster.runs_of(0), cluster.runs_of(1)], [2, 1]);
}

#[tokio::test(start_paused = true)]
async fn backlog_keeps_every_eighth_turn_behind_live_changes() {
    let cluster = Cluster::new();
    cluster.start(cluster.controller(), Cluster::deploy);
    pass(1.0).await;
    for parent in 100..PARENTS {
        cluster.edit(parent);
    }
    cluster.state().starts.clear();
    pass(30.0).await;
    let from_backlog = cluster.state().starts[..128].iter().filter(|parent| **parent < 100).count();
    assert_eq!(from_backlog, 16);
}

#[tokio::test(start_paused = true)]
async fn outside_system_that_hangs_gets_12_calls_from_the_backlog_and_16_in_all() {
    let cluster = Cluster::new();
    cluster.start(cluster.controller(), async |_, _| pending().await);
    pass(100.0).await;
    assert_eq!(cluster.state().starts.len(), 12);
    for parent in 200..PARENTS {
        cluster.edit(parent);
    }
    pass(100.0).await;
    assert_eq!(started_after(&cluster, 12), [200, 201, 202, 203]);
}

#[tokio::test(start_paused = true)]
async fn retries_after_a_timeout_leave_room_for_an_edit() {
    let cluster = Cluster::new();
    let controller = cluster.controller().reconcile_deadline(Duration::from_millis(400));
    cluster.start(controller, async |_, parent| if parent < 100 { pending().await } else { Ok(End::complete()) });
    pass(10.1).await;
    assert!(cluster.runs_of(99) >= 2);
    cluster.edit(200);
    pass(0.001).await;
    assert_eq!(cluster.runs_of(200), 2);
}

#[tokio::test(start_paused = true)]
async fn held_keys_are_counted_in_the_log_and_all_are_observed() {
    let warnings = || warnings_with("controller of held: ");
    assert!(warnings().is_empty());
    let cluster = Cluster::new();
    cluster.start(cluster.controller().named("held"), async |cluster, parent| {
        if parent < 100 && cluster.runs_of(parent) <= 8 {
            drop(cluster.request(OWN_SERVER));
            return Err("504".into());
        }
        Ok(End::complete())
    });
    pass(200.0).await;
    assert_eq!(*cluster.timeouts_observed.lock().unwrap(), 800);

    let warnings = warnings();
    assert_eq!(warnings.len(), 5, "{warnings:#?}");
    let count = |line: &String| line.split_once("held: ")?.1.split_once(" more waits")?.0.parse::<usize>().ok();
    assert_eq!(warnings[3..].iter().filter_map(count).sum::<usize>(), 797);
}

#[tokio::test(start_paused = true)]
async fn bystander_is_admitted_beside_reconciles_that_write_after_an_outside_call() {
    let cluster = Cluster::new();
    cluster.state().extra_service_time = Duration::from_millis(200);
    cluster.start(cluster.controller(), async |cluster, parent| {
        pass(2.0).await;
        cluster.deploy(parent).await
    });
    cluster.run_beside_bystander(120).await;
    assert_eq!(cluster.state().bystander_refusals, 0);
    assert!(cluster.current() > 200);
}
