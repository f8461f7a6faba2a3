//! `read_own_writes` for the writes of a `kube::Client`, while the watch of ConfigMaps is held.

use crate::support::{Simulator, map};
use informer_kube::KubeControllerExt;
use informer_sim::Fault;
use informer_tokio::{Controller, Factory, Key, Object, RunningController};
use k8s_openapi::api::core::v1::{ConfigMap, Secret};
use kube::Api;
use kube::api::{DeleteParams, ListParams, Patch, PatchParams, PostParams};
use kube::runtime::controller::Action;
use serde_json::json;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use test_support::asynchronous::eventually;

/// So long that only the write's event can release the key.
const HOUR: Duration = Duration::from_secs(3_600);

#[derive(Clone, Copy, Debug)]
enum Write {
    Create,
    Patch,
    Delete,
    DeleteCollection,
    DryRun,
    Rejected,
}

impl Write {
    async fn send(self, maps: &Api<ConfigMap>) -> kube::Result<()> {
        let (post, patch) = (PostParams::default(), Patch::Merge(json!({"data": {"changed": "yes"}})));
        let mut generated = ConfigMap::default();
        generated.metadata.generate_name = Some("new-".into());
        match self {
            Write::Create => maps.create(&post, &generated).await.map(drop),
            Write::Patch => maps.patch("old", &PatchParams::default(), &patch).await.map(drop),
            Write::Delete => maps.delete("old", &DeleteParams::default()).await.map(drop),
            Write::DeleteCollection => {
                maps.delete_collection(&DeleteParams::default(), &ListParams::default()).await.map(drop)
            }
            Write::DryRun => maps.create(&PostParams { dry_run: true, ..post }, &generated).await.map(drop),
            Write::Rejected => maps.create(&post, &map("old")).await.map(drop),
        }
    }
}

/// A controller whose first reconcile writes and requeues at once.
struct Trial {
    running: RunningController,
    /// For each reconcile, the number of cached ConfigMaps and of those with data.
    seen: Arc<Mutex<Vec<(usize, usize)>>>,
    _factory: Factory,
}

impl Trial {
    async fn start(server: &Simulator, target: &Simulator, write: Write, timeout: Option<Duration>) -> Self {
        server.client().api::<Secret>().create("default", &json!({"metadata": {"name": "a"}})).await.unwrap();
        server.client().api::<ConfigMap>().create("default", &map("old")).await.unwrap();
        let factory = Factory::new(server.client());
        let (secrets, cache) = (factory.informer::<Secret>(), factory.informer::<ConfigMap>().lister());
        factory.start();
        factory.synced(HOUR).await.unwrap();
        server.with(|server| server.hold_watches(&ConfigMap::resource())).unwrap();

        let mut controller = Controller::new(secrets).workers(1);
        if let Some(timeout) = timeout {
            controller = controller.read_own_writes(timeout);
        }
        let seen = Arc::new(Mutex::new(Vec::new()));
        let log = Arc::clone(&seen);
        let reconcile = move |_, maps: Arc<Api<ConfigMap>>| {
            let mut log = log.lock().unwrap();
            log.push((cache.len(), cache.list().iter().filter(|map| map.data.is_some()).count()));
            let is_first = log.len() == 1;
            async move {
                if !is_first {
                    return Ok(Action::await_change());
                }
                write.send(&maps).await.map(|()| Action::requeue(Duration::ZERO))
            }
        };
        let maps = Arc::new(target.maps(factory.client()));
        let running = controller.start_kube(reconcile, |_, _, _| Action::requeue(Duration::ZERO), maps);
        Trial { running, seen, _factory: factory }
    }

    /// True if a key that is enqueued later overtakes the requeued one.
    async fn is_held(&self) -> bool {
        eventually("the write", || self.running.counts().requeued > 0).await;
        self.running.enqueue(Key::new("default", "absent"));
        eventually("the next key", || self.running.counts().done > 0).await;
        self.seen.lock().unwrap().len() == 1
    }

    async fn second_reconcile(&self) -> (usize, usize) {
        eventually("the second reconcile", || self.seen.lock().unwrap().len() > 1).await;
        self.seen.lock().unwrap()[1]
    }
}

#[tokio::test]
async fn key_is_held_until_the_event_of_its_write() {
    for (write, expected) in [(Write::Create, (2, 0)), (Write::Patch, (1, 1)), (Write::Delete, (0, 0))] {
        let server = Simulator::start();
        let trial = Trial::start(&server, &server, write, Some(HOUR)).await;
        assert!(trial.is_held().await, "{write:?}");
        server.with(|server| server.release_watches());
        assert_eq!(trial.second_reconcile().await, expected, "{write:?}");
    }
}

#[tokio::test]
async fn collection_delete_makes_the_cache_catch_up() {
    let server = Simulator::start();
    let trial = Trial::start(&server, &server, Write::DeleteCollection, Some(HOUR)).await;
    assert_eq!(trial.second_reconcile().await, (0, 0));
}

#[tokio::test]
async fn lost_response_is_awaited_by_default() {
    let server = Simulator::start();
    server.with(|server| server.inject(Fault::lose_response().method("PATCH")));
    let trial = Trial::start(&server, &server, Write::Patch, None).await;
    assert_eq!((trial.second_reconcile().await, trial.running.counts().failures), ((1, 1), 1));
}

#[tokio::test]
async fn zero_timeout_turns_it_off() {
    let server = Simulator::start();
    let trial = Trial::start(&server, &server, Write::Create, Some(Duration::ZERO)).await;
    assert!(!trial.is_held().await);
    assert_eq!(trial.second_reconcile().await, (1, 0));
}

#[tokio::test]
async fn write_that_cannot_change_the_cache_holds_nothing() {
    for write in [Write::DryRun, Write::Rejected] {
        let server = Simulator::start();
        assert_eq!(
            Trial::start(&server, &server, write, Some(HOUR)).await.second_reconcile().await,
            (1, 0),
            "{write:?}"
        );
    }
    let (server, other) = (Simulator::start(), Simulator::start());
    assert_eq!(Trial::start(&server, &other, Write::Create, Some(HOUR)).await.second_reconcile().await, (1, 0));
    assert_eq!(other.with(|other| other.count(&ConfigMap::resource())), 1);
}
