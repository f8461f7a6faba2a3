//! Backpressure on a task that populates an informer manually.

use crate::shared::fed::{light, lights};
use crate::support::LONG;
use informer_tokio::Factory;
use informer_tokio::handlers::{HandlerOptions, Overflow};
use informer_tokio::objects::Version;
use informer_tokio::sources::{Change, Refusal};
use tokio::sync::mpsc::{UnboundedReceiver, unbounded_channel};

async fn next(events: &mut UnboundedReceiver<String>) -> String {
    tokio::time::timeout(LONG, events.recv()).await.expect("no timeout").expect("a notification")
}

#[tokio::test]
async fn feeder_waits_for_room_in_a_slow_handlers_buffer() {
    let factory = Factory::offline();
    let (informer, feeder) = factory.fed(lights()).unwrap();
    let options = HandlerOptions::named("slow").with_overflow(Overflow::Pause { limit: 10 });
    let (sender, mut events) = unbounded_channel();
    informer.handle_async_with(options, move |notification| {
        let sent = sender.send(notification.to_string());
        async move {
            tokio::task::yield_now().await;
            sent.unwrap();
        }
    });
    factory.start();
    feeder.list([], Version::new("0")).unwrap();
    let mut waits = 0;
    let mut left: Vec<_> = (1..=1_000).map(|version| Change::Applied(light("a", version))).collect();
    while let Err(refused) = feeder.apply_all(left) {
        assert_eq!(refused.why, Refusal::Full { handler: "slow".into() });
        left = refused.fed;
        feeder.room().await;
        waits += 1;
    }
    assert!(waits > 0, "the handler's buffer fills at least once");
    for version in 1..=1_000 {
        let wanted = if version == 1 {
            "added hall/a@1".into()
        } else {
            format!("updated hall/a@{version} (was {})", version - 1)
        };
        assert_eq!(next(&mut events).await, wanted);
    }
    factory.stop(LONG).await.unwrap();
}
