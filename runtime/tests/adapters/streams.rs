//! Event streams, filters and acknowledged item streams. On the blocking adapter, streams are iterators.

use super::adapter::handlers::{Delivery, HandlerOptions, ItemOptions};
use super::adapter::queues::Limiter;
use super::*;
use std::collections::BTreeMap;

fn even(map: &Obj<ConfigMap>) -> bool {
    map.text().bytes().last().is_some_and(|byte| byte % 2 == 0)
}

#[test]
fn event_stream_marks_the_end_of_the_initial_list_and_ends_on_stop() {
    on_single_thread(|| {
        let served = serve();
        put(&served, "web/a", "1");
        let factory = factory(&served);
        let maps = factory.informer::<ConfigMap>();
        let mut events = maps.events().with_synced();
        factory.start();
        assert!(
            matches!(block_on(next_of(&mut events)), Some(Delivery::Notification(event)) if line(&event) == "*web/a=1")
        );
        assert!(matches!(block_on(next_of(&mut events)), Some(Delivery::Synced)));
        put(&served, "web/a", "2");
        assert!(matches!(block_on(events.next()), Some(Delivery::Notification(event)) if line(&event) == "web/a=1>2"));
        let waiter = background!(wait!(next_of(&mut events)));
        block_on(factory.stop(STOP)).unwrap();
        assert!(waiter.join().unwrap().is_none(), "the stop ends a pending wait");
    });
}

#[test]
fn filter_turns_updates_into_adds_and_deletes_for_handlers_and_streams() {
    on_runtime(|| {
        let served = serve();
        put(&served, "web/a", "1");
        put(&served, "web/b", "2");
        let factory = factory(&served);
        let maps = factory.informer::<ConfigMap>();
        let log = Log::default();
        let write = log.clone();
        let handler = maps.handle_filtered(HandlerOptions::default(), even, move |event| write.add(line(event)));
        let task_log = Log::default();
        let write = task_log.clone();
        let task = handle_async!(maps, filter: even, move |event| {
                let write = write.clone();
                #[allow(clippy::needless_borrow)] // An async handler owns its event.
        let line = line(&event);
                reconcile!({
                wait!(yield_now());
                write.add(line);
                })
                });
        let mut events = maps.events_filtered(HandlerOptions::default(), even);
        factory.start();
        assert!(handler_syncs(&handler) && handler_syncs(&task));
        put(&served, "web/a", "4");
        put(&served, "web/a", "6");
        put(&served, "web/a", "7");
        delete(&served, "web/a");
        delete(&served, "web/b");
        let want = ["*web/b=2", "+web/a=4", "web/a=4>6", "-web/a=6", "-web/b=2"];
        assert_eq!(log.wait_for(5), want);
        assert_eq!(task_log.wait_for(5), want);
        for want in want {
            let event = block_on(events.next()).unwrap();
            assert_eq!(line(&event), want);
            if want.starts_with('-') {
                assert_eq!(event.old().map(|old| old.text()), Some(event.object().text()));
            }
        }
        block_on(factory.stop(STOP)).unwrap();
    });
}

#[test]
fn item_consumers_share_the_stream_and_converge_on_the_cache() {
    on_runtime(|| {
        let served = serve();
        for n in 0..20 {
            put(&served, &format!("web/m{n}"), "0");
        }
        let factory = factory(&served);
        let maps = factory.informer::<ConfigMap>();
        let options = ItemOptions::named("copy").limiter(Limiter::exponential(Duration::from_millis(1), LONG));
        let items = maps.items(options);
        let registration = items.source().registration().clone();
        let copies: Arc<Mutex<BTreeMap<String, String>>> = Arc::default();
        let consumers: Vec<_> = (0..3)
            .map(|_| {
                let mut items = items.clone();
                let copies = Arc::clone(&copies);
                background!({
                    #[allow(clippy::while_let_on_iterator)] // on the async runtimes it is a stream
                    while let Some(item) = wait!(items.next()) {
                        if item.attempt() == 1 {
                            item.retry("the first attempt always fails");
                            continue;
                        }
                        match item.object() {
                            Some(map) => {
                                _ = copies.lock().unwrap().insert(item.key().to_string(), map.text().to_string())
                            }
                            None => _ = copies.lock().unwrap().remove(item.key().as_str()),
                        }
                        item.done();
                    }
                })
            })
            .collect();
        factory.start();
        assert!(handler_syncs(&registration));
        for n in 0..10 {
            put(&served, &format!("web/m{n}"), "1");
            delete(&served, &format!("web/m{}", n + 10));
        }
        let want: BTreeMap<_, _> = (0..10).map(|n| (format!("web/m{n}"), "1".to_string())).collect();
        eventually("the copies match the server", || *copies.lock().unwrap() == want);
        eventually("nothing is pending", || items.source().waiting() == 0);
        let counts = items.source().counts();
        assert_eq!((counts.reconciles, counts.unanswered), (counts.done + counts.failures, 0));
        assert!(counts.failures >= 20, "{counts:?}");
        block_on(factory.stop(STOP)).unwrap();
        for consumer in consumers {
            consumer.join().unwrap();
        }
    });
}

#[test]
fn filtered_item_stream_reports_an_object_that_stops_matching_as_deleted() {
    on_single_thread(|| {
        let served = serve();
        put(&served, "web/a", "1");
        put(&served, "web/b", "2");
        let factory = factory(&served);
        let maps = factory.informer::<ConfigMap>();
        let mut items = maps.items_filtered(ItemOptions::default(), even);
        let mut next_item = || {
            let item = block_on(items.next()).unwrap();
            let text = |map: Option<&Obj<ConfigMap>>| map.map_or("-".to_string(), |map| map.text().to_string());
            let line = format!("{} {}>{}", item.key(), text(item.last()), text(item.object()));
            item.done();
            line
        };
        factory.start();
        assert_eq!(next_item(), "web/b ->2");
        put(&served, "web/a", "4");
        assert_eq!(next_item(), "web/a ->4");
        put(&served, "web/a", "5");
        assert_eq!(next_item(), "web/a 4>-");
        delete(&served, "web/a");
        delete(&served, "web/b");
        assert_eq!(next_item(), "web/b 2>-");
        block_on(factory.stop(STOP)).unwrap();
        assert!(block_on(items.next()).is_none());
    });
}

#[test]
fn dropped_item_is_redelivered_to_a_waiting_consumer() {
    on_single_thread(|| {
        let served = serve();
        put(&served, "web/a", "1");
        let factory = factory(&served);
        let maps = factory.informer::<ConfigMap>();
        let mut items = maps.items(ItemOptions::default());
        let mut other = items.clone();
        factory.start();
        let item = block_on(items.next()).unwrap();
        assert_eq!(items.source().waiting(), 1);
        // No change follows, so only the retry of the dropped item can wake this consumer.
        let waiter = background!({
            let item = wait!(other.next()).unwrap();
            assert_eq!(item.attempt(), 2);
            let description = format!("{item:?}");
            item.done();
            description
        });
        drop(item);
        assert_eq!(waiter.join().unwrap(), format!("web/a@{}, attempt 2", maps.lister().list()[0].version()));
        assert_eq!(items.source().counts().unanswered, 1);
        let registration = items.source().registration().clone();
        assert!(registration.has_synced());
        drop(items);
        eventually("dropping the last consumer removes the handler", || registration.is_finished());
        block_on(factory.stop(STOP)).unwrap();
        assert_eq!(task_count(&factory), 0);
    });
}
