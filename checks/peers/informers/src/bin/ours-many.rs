//! Our side of `checks/peers/run many`. Usage: `ours-many threads|tokio`.

use informer_blocking::{Config, InformerSpec, Notification};
use informer_peers::many::{Informers, count_update, serve};
use k8s_openapi::api::core::v1::ConfigMap;
use std::time::Duration;
use tokio::runtime::Runtime;

const TIMEOUT: Duration = Duration::from_secs(300);

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let config = Config::from_kubeconfig(informer_peers::forms::kubeconfig().ok_or("no cluster")?, None)?;
    match std::env::args().nth(1).as_deref() {
        Some("threads") => {
            serve(OnThreads(informer_blocking::Factory::new(informer_blocking::Client::connect(config)?)))
        }
        Some("tokio") => {
            let runtime = Runtime::new()?;
            let _context = runtime.enter();
            let factory = informer_tokio::Factory::new(informer_tokio::Client::connect(config)?);
            serve(OnTokio { factory, runtime: &runtime })
        }
        _ => Err("usage: ours-many threads|tokio".into()),
    }
}

fn handle(event: &Notification<ConfigMap>) {
    if event.old().is_some() {
        count_update();
    }
}

struct OnThreads(informer_blocking::Factory);

impl Informers for OnThreads {
    type Running = informer_blocking::Informer<ConfigMap>;

    fn start(&self, namespace: &str) -> Self::Running {
        let informer = self.0.informer_with(InformerSpec::new().namespace(namespace));
        informer.handle(handle);
        self.0.start();
        informer
    }

    fn synced(&self, informer: &Self::Running) -> usize {
        informer.synced(TIMEOUT).expect("a sync");
        informer.lister().len()
    }

    fn stop(&self, informer: Self::Running) {
        informer.stop(TIMEOUT).expect("a stop");
    }
}

struct OnTokio<'a> {
    factory: informer_tokio::Factory,
    runtime: &'a Runtime,
}

impl Informers for OnTokio<'_> {
    type Running = informer_tokio::Informer<ConfigMap>;

    fn start(&self, namespace: &str) -> Self::Running {
        let informer = self.factory.informer_with(InformerSpec::new().namespace(namespace));
        informer.handle_async(|event| async move { handle(&event) });
        self.factory.start();
        informer
    }

    fn synced(&self, informer: &Self::Running) -> usize {
        self.runtime.block_on(informer.synced(TIMEOUT)).expect("a sync");
        informer.lister().len()
    }

    fn stop(&self, informer: Self::Running) {
        self.runtime.block_on(informer.stop(TIMEOUT)).expect("a stop");
    }
}
