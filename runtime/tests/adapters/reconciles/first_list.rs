//! A first list that makes progress does not make a manager fail, and one that keeps starting over does.

use super::super::adapter::ManagerError;
use super::super::mock_server::{MockServer, Request};
use super::super::support::{LONG, tuning};
use super::*;
use informer_core::rng::Rng;
use std::sync::atomic::AtomicU64;

const SYNC_TIMEOUT: Duration = Duration::from_secs(5);
const PAGE_TIME: Duration = Duration::from_millis(100);

/// One pass takes longer than the timeout.
const PAGES: u64 = 60;

/// Serves a slow list. `fails_at` has the page at which an attempt fails, given the number of failures so far.
fn slow_server(fails_at: impl Fn(u64) -> Option<u64> + Send + Sync + 'static) -> MockServer {
    let failures = AtomicU64::new(0);
    MockServer::start(true, move |request: &Request| {
        let target = request.head.split(' ').nth(1).unwrap();
        if target.contains("watch=") {
            std::thread::sleep(LONG);
            return (500, json!({}));
        }
        if target.contains("resourceVersion=0") {
            return (504, json!({}));
        }
        std::thread::sleep(PAGE_TIME);
        let page = target.split_once("continue=").map_or(0, |(_, token)| token.parse().unwrap());
        if fails_at(failures.load(SeqCst)) == Some(page) {
            failures.fetch_add(1, SeqCst);
            return (500, json!({}));
        }
        let next = if page + 1 < PAGES { (page + 1).to_string() } else { String::new() };
        let item =
            json!({"metadata": {"namespace": "ns", "name": format!("n{page}"), "uid": "u", "resourceVersion": "1"}});
        (200, json!({"metadata": {"resourceVersion": "1", "continue": next}, "items": [item]}))
    })
}

/// Runs a manager until its informer has synced. Returns how many objects that has.
fn start(server: &MockServer) -> Result<usize, ManagerError> {
    let mut result = None;
    on_runtime(|| {
        let config = Config::from_url(&server.url).unwrap().with_ca(&*server.ca);
        let options = ManagerOptions::new().handle_signals(false).sync_timeout(SYNC_TIMEOUT);
        let manager = Manager::new(Client::connect(config).unwrap(), options).unwrap();
        let maps = manager.factory().informer_with(InformerSpec::<ConfigMap>::new().tuning(tuning()));
        let handle = manager.handle();
        let run = background!(wait!(manager.run()));
        while !maps.has_synced() && !run.is_finished() {
            std::thread::sleep(PAGE_TIME);
        }
        handle.stop();
        result = Some(run.join().unwrap().map(|_| maps.lister().len()));
    });
    result.unwrap()
}

#[test]
fn sync_timeout_counts_only_the_time_without_progress() {
    std::thread::scope(|scope| {
        for seed in test_support::seeds(4) {
            let mut rng = Rng::new(seed);
            let failures = Vec::from_iter((0..seed % 3).map(|_| 2 + rng.below(25)));
            scope.spawn(move || {
                let server = slow_server(move |count| failures.get(count as usize).copied());
                assert_eq!(start(&server).unwrap(), PAGES as usize, "seed {seed}");
            });
        }
        let error = start(&slow_server(|_| Some(14))).unwrap_err();
        assert!(matches!(error, ManagerError::NotSynced(_)), "{error}");
    });
}
