//! kube-runtime's side of `checks/peers/run many`: a task with a `watcher` and a `reflector` for each namespace.

use futures_util::StreamExt;
use informer_peers::many::{Informers, count_update, serve};
use k8s_openapi::api::core::v1::ConfigMap;
use kube::runtime::reflector::Store;
use kube::runtime::watcher::{Config, Event};
use kube::runtime::{WatchStreamExt, reflector, watcher};
use kube::{Api, Client};
use tokio::runtime::Runtime;
use tokio::task::JoinHandle;

fn main() {
    let runtime = Runtime::new().expect("a runtime");
    serve(Watchers { client: runtime.block_on(peer_kube_runtime::cluster::connect()), runtime })
}

struct Watchers {
    client: Client,
    runtime: Runtime,
}

struct Running {
    store: Store<ConfigMap>,
    task: JoinHandle<()>,
}

impl Informers for Watchers {
    type Running = Running;

    fn start(&self, namespace: &str) -> Running {
        let (store, writer) = reflector::store();
        let events = watcher(Api::namespaced(self.client.clone(), namespace), Config::default()).default_backoff();
        let task = self.runtime.spawn(reflector(writer, events).for_each(|event| async move {
            if matches!(event, Ok(Event::Apply(_))) {
                count_update();
            }
        }));
        Running { store, task }
    }

    fn synced(&self, running: &Running) -> usize {
        self.runtime.block_on(running.store.wait_until_ready()).expect("a sync");
        running.store.len()
    }

    fn stop(&self, running: Running) {
        running.task.abort();
        assert!(self.runtime.block_on(running.task).is_err_and(|error| error.is_cancelled()));
    }
}
