//! The idle pool, on a paused clock.

use crate::time::EXECUTOR;
use informer_runtime::executor::Pool;
use informer_runtime::transport::idle_pool::IDLE_FOR;
use std::sync::Arc;
use std::time::Duration;
use tokio::runtime::Handle;
use tokio::time::sleep;

/// Its clones tell whether it is closed.
type Connection = Arc<()>;

fn is_open(connection: &Connection) -> bool {
    Arc::strong_count(connection) > 1
}

fn tasks() -> usize {
    Handle::current().metrics().num_alive_tasks()
}

const MOMENT: Duration = Duration::from_millis(2);

#[tokio::test(start_paused = true)]
async fn an_idle_connection_is_closed_when_its_time_is_over_though_nobody_asks() {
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
async fn one_that_is_used_again_is_as_young_as_its_last_use() {
    let pool = Pool::new(EXECUTOR);
    let connection = Connection::default();
    pool.keep(connection.clone());
    sleep(IDLE_FOR / 2).await;
    pool.keep(pool.take().expect("it is young"));
    sleep(IDLE_FOR - MOMENT).await;
    assert!(is_open(&connection));
    sleep(2 * MOMENT).await;
    assert!(!is_open(&connection));
}

#[tokio::test(start_paused = true)]
async fn a_pool_that_is_cleared_or_dropped_leaves_no_task() {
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
fn a_timer_that_went_with_its_runtime_is_made_anew() {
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
