//! kube-runtime with its defaults, watching typed Pods on the real API server over TLS. See `informer_peers::forms`.

use futures_util::{StreamExt, pin_mut};
use informer_peers::forms::{count_update, serve};
use informer_peers::meter::Meter;
use informer_peers::side::{Outcome, Task, Work};
use k8s_openapi::api::core::v1::Pod;
use kube::Api;
use kube::runtime::watcher::{Config, Event};
use kube::runtime::{reflector, watcher};
use std::sync::mpsc;

fn main() {
    let task = Task::from_args();
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build().expect("a runtime");
    let meter = Meter::start();
    let (reader, writer) = reflector::store::<Pod>();
    let (report_sync, synced) = mpsc::channel();
    runtime.spawn(async move {
        let pods: Api<Pod> = Api::all(peer_kube_runtime::cluster::connect().await);
        let stream = reflector(writer, watcher(pods, Config::default()));
        pin_mut!(stream);
        while !matches!(stream.next().await.expect("an endless stream").expect("no failure"), Event::InitDone) {}
        report_sync.send(()).expect("the main thread waits");
        while let Some(event) = stream.next().await {
            if let Err(error) = &event {
                eprintln!("kube-runtime: {error}");
            }
            if matches!(event, Ok(Event::Apply(_))) {
                count_update();
            }
        }
    });
    synced.recv().expect("a complete list");
    let mut outcome = Outcome { sync: Some(Work::of(&meter, task.objects)), ..Outcome::default() };
    assert_eq!(reader.len(), task.objects, "all objects are in the store");
    outcome.settle();
    serve(&outcome)
}
