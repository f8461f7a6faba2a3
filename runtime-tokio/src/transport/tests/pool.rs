//! The idle pool, on a paused clock.

use crate::time::EXECUTOR;
use informer_runtime::adapters::executor::Pool;
use informer_runtime::client::transport::idle_pool::IDLE_FOR;
use std::sync::Arc;
use std::time::Duration;
use tokio::runtime::Handle;
use tokio::time::sleep;

/// The strong count shows whether the pool has dropped it.
type Connection = Arc<()>;

fn is_open(connection: &Connection) -> bool {
    Arc::strong_count(connection) > 1
}

fn tasks() -> usize {
    Handle::current().metrics().num_alive_tasks()
}

const MOMENT: Duration = Duration::from_millis(2);

#[tokio::test(start_paused = true)]
async fn idle_connection_is_closed_by_a_timer() {
    let pool = Pool::new(EXECUTOR);
    let [first, second] = [Connection::default(), Connection::default()];
    pool.keep(first.clone());
    sleep(IDLE_FOR / 2).await;
    pool.keep(second.clone());
    assert_eq!(tasks(), 1, "one timer for all");
    sleep(IDLE_FOR / 2 - MOMENT).await;
    assert!(is_open(&first));
    sleep(2 * MOMENT).await;
    assert!(!is_open(&first) && is_open(&second));
    sleep(IDLE_FOR / 2).await;
    assert!(!is_open(&second));
    assert_eq!(tasks(), 0, "nothing is left to close");

    pool.keep(first.clone());
    sleep(IDLE_FOR + MOMENT).await;
    assert!(!is_open(&first), "the next one has a timer again");
}

#[tokio::test(start_paused = true)]
async fn reuse_resets_the_idle_timeout() {
    let pool = Pool::new(EXECUTOR);
    let connection = Connection::default();
    pool.keep(connection.clone());
    sleep(IDLE_FOR / 2).await;
    pool.keep(pool.take().expect("it has not expired"));
    sleep(IDLE_FOR - MOMENT).await;
    assert!(is_open(&connection));
    sleep(2 * MOMENT).await;
    assert!(!is_open(&connection));
}

#[tokio::test(start_paused = true)]
async fn cleared_or_dropped_pool_leaves_no_task() {
    let pool = Pool::new(EXECUTOR);
    for clears in [true, false] {
        let connection = Connection::default();
        pool.keep(connection.clone());
        assert_eq!(tasks(), 1);
        if clears {
            pool.clear();
            tokio::task::yield_now().await;
            assert!(!is_open(&connection) && tasks() == 0);
        }
    }
    drop(pool);
    tokio::task::yield_now().await;
    assert_eq!(tasks(), 0);
}

#[test]
fn timer_is_respawned_after_its_runtime_is_dropped() {
    let pool = Pool::new(EXECUTOR);
    let runtime = || tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build().unwrap();
    runtime().block_on(async { pool.keep(Connection::default()) });
    let connection = Connection::default();
    runtime().block_on(async {
        pool.keep(connection.clone());
        sleep(IDLE_FOR + MOMENT).await;
    });
    assert!(!is_open(&connection));
}
