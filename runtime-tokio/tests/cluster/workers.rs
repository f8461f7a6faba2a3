//! `WorkQueue::work_async` as a tokio task.

use informer_tokio::queues::WorkQueue;
use informer_tokio::{Error, Resource};
use tokio::sync::mpsc::unbounded_channel;
use tokio::task::yield_now;

/// Its error is not `Send`.
async fn with_boxed_error(key: &str) -> Result<(), Box<dyn std::error::Error>> {
    yield_now().await;
    key.parse::<Resource>()?;
    Ok(())
}

#[tokio::test]
async fn workers_with_common_error_types_can_be_spawned() {
    let queues = [(); 3].map(|()| WorkQueue::new());
    let workers = [
        tokio::spawn(queues[0].work_async(with_boxed_error)),
        tokio::spawn(queues[1].work_async(|_| async { Err(Error::StillRunning(1)) })),
        tokio::spawn(queues[2].work_async(async |key| -> Result<(), String> {
            with_boxed_error(key).await.map_err(|error| error.to_string())?;
            Ok(())
        })),
    ];
    for (queue, worker) in queues.iter().zip(workers) {
        queue.add("");
        while queue.num_requeues(&"") < 2 {
            yield_now().await;
        }
        queue.drain_async().await;
        worker.await.unwrap();
    }
}

#[tokio::test]
async fn key_of_an_aborted_worker_goes_to_another() {
    let queue = WorkQueue::new();
    let (sender, mut started) = unbounded_channel();
    let spawn_worker = || {
        let sender = sender.clone();
        tokio::spawn(queue.work_async(move |key| {
            sender.send(key).unwrap();
            std::future::pending::<Result<(), String>>()
        }))
    };
    let first = spawn_worker();
    queue.add("a");
    assert_eq!(started.recv().await, Some("a"));
    let _second = spawn_worker();
    first.abort();
    assert_eq!(started.recv().await, Some("a"));
    assert_eq!(queue.num_requeues(&"a"), 0);
}
