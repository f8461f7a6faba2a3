//! What workers and reconcilers do while a cache cannot know whether an object exists.

use super::adapter::Lookup;
use super::adapter::queues::WorkQueue;
use super::*;
use informer_sim::Fault;

#[test]
fn worker_retries_a_key_of_a_forbidden_namespace_until_access_is_granted() {
    on_runtime(|| {
        let served = serve();
        let factory = factory(&served);
        let (maps, namespaces) = factory.multi_namespace(paged::<ConfigMap>(), ["open"]).unwrap();
        factory.start();
        block_on(factory.synced(LONG)).unwrap();
        eventually("the watch is open", || served.with(|server, _| server.open_calls()) == 1);

        put(&served, "closed/a", "1");
        served.with(|server, _| server.inject(Fault::fail(403).always()));
        namespaces.add("closed").unwrap();
        eventually("it is forbidden", || namespaces.status("closed").unwrap().forbidden);

        let queue = WorkQueue::new();
        let key = Key::new("closed", "a");
        queue.add(key.clone());
        let log = Log::default();
        let results = log.clone();
        let work = move |key: &Key| -> Result<(), Error> {
            match maps.lister().lookup(key) {
                Lookup::Unknown(cause) => return Err(cause.into()),
                Lookup::Present(_) => results.add("present"),
                Lookup::Gone | Lookup::Undecodable(_) => results.add("not present"),
            }
            Ok(())
        };
        let worker = queue.clone();
        let worker = thread::spawn(move || worker.work(work));
        eventually("the key is retried", || queue.num_requeues(&key) > 1);

        served.with(|server, _| server.clear_faults());
        assert_eq!(log.wait_for(1), ["present"]);
        queue.shut_down();
        worker.join().unwrap();
        block_on(factory.stop(LONG)).unwrap();
    });
}

#[test]
fn lookup_is_unknown_after_a_running_informer_was_dropped_unless_it_was_stopped() {
    on_runtime(|| {
        let served = serve();
        for (is_stopped, expected) in [(false, "its RunningInformer was dropped"), (true, "Gone")] {
            let running = adapter::RunningInformer::start(client(&served), paged::<ConfigMap>(), |_| {}).unwrap();
            block_on(running.synced(LONG)).unwrap();
            let lister = running.lister();
            if is_stopped {
                block_on(running.stop(LONG)).unwrap();
            }
            drop(running);
            let missing = format!("{:?}", lister.lookup(&Key::new("web", "a")));
            assert!(missing.contains(expected), "{missing}");
        }
    });
}
