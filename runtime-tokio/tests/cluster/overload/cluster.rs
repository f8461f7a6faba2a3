//! A cluster in virtual time: a real controller whose writes pass a webhook that gets slower the more it is sent.

use informer_runtime::__private::ExternalRequest;
use informer_tokio::__private::external_client;
use informer_tokio::RunningController;
use informer_tokio::monitoring::Observed;
use informer_tokio::objects::Version;
use informer_tokio::prelude::*;
use informer_tokio::sources::{Change, FedSpec, Feeder};
use informer_tokio::triggers::mapped;
use serde_json::json;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};
use tokio::time::{Instant, sleep, sleep_until, timeout};

pub(super) const PARENTS: usize = 300;

/// The URL of an offline factory. Nothing is sent to it.
pub(super) const OWN_SERVER: &str = "http://offline.invalid";

/// The API server's default.
const WEBHOOK_TIMEOUT: Duration = Duration::from_secs(10);

/// The webhook admits five requests a second, in order, and finishes those that have timed out too.
const SERVICE_TIME: Duration = Duration::from_millis(200);

pub(super) struct Cluster {
    factory: Factory,
    parents: Kind,
    secrets: Kind,
    deployments: Kind,
    state: Mutex<State>,
    pub(super) timeouts_observed: Arc<Mutex<usize>>,
}

#[derive(Default)]
pub(super) struct State {
    /// When the webhook has finished the requests that it has.
    free_at: Option<Instant>,
    /// The webhook never responds about the parents below this number.
    pub(super) hung_below: usize,
    /// Added to [`SERVICE_TIME`].
    pub(super) extra_service_time: Duration,
    secret: u64,
    /// The version of the Secret that each parent's Deployment has.
    written: BTreeMap<usize, u64>,
    /// The parent of each reconcile.
    pub(super) starts: Vec<usize>,
    in_flight: usize,
    pub(super) most_in_flight: usize,
    pub(super) bystander_refusals: usize,
}

struct Kind {
    informer: Informer<DynamicObject>,
    feeder: Feeder<DynamicObject>,
}

impl Kind {
    fn new(factory: &Factory, resource: Resource, count: usize) -> Self {
        let (informer, feeder) = factory.fed(FedSpec::of(resource)).unwrap();
        let kind = Kind { informer, feeder };
        kind.feeder.list((0..count).map(|number| kind.object(number, 1)), Version::new("1")).unwrap();
        kind
    }

    fn object(&self, number: usize, version: u64) -> Obj<DynamicObject> {
        let owner = json!({
            "apiVersion": "example.com/v1", "kind": "App", "name": key(number).name(), "uid": "u", "controller": true,
        });
        let metadata = json!({
            "namespace": "web", "name": key(number).name(), "uid": "u",
            "resourceVersion": version.to_string(), "generation": version, "ownerReferences": [owner],
        });
        let json = json!({"metadata": metadata}).to_string();
        Obj::of(DynamicObject::decode(json.as_bytes(), self.informer.resource()).unwrap()).unwrap()
    }

    fn change(&self, number: usize) {
        self.feeder.apply(Change::Applied(self.object(number, 2))).unwrap();
    }
}

fn key(number: usize) -> Key {
    Key::new("web", &format!("{number:03}"))
}

impl Cluster {
    pub(super) fn new() -> Arc<Self> {
        let timeouts_observed = Arc::new(Mutex::new(0));
        let count = Arc::clone(&timeouts_observed);
        let factory = Factory::offline_with(FactoryOptions::observed(Arc::new(move |event| {
            if matches!(event, Observed::OwnWritesTimedOut { .. }) {
                *count.lock().unwrap() += 1;
            }
        })));
        Arc::new(Cluster {
            parents: Kind::new(&factory, Resource::namespaced("example.com", "v1", "apps", "App"), PARENTS),
            secrets: Kind::new(&factory, Resource::namespaced("", "v1", "secrets", "Secret"), 0),
            deployments: Kind::new(&factory, Resource::namespaced("apps", "v1", "deployments", "Deployment"), 0),
            factory,
            state: Mutex::default(),
            timeouts_observed,
        })
    }

    pub(super) fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap()
    }

    pub(super) fn controller(&self) -> Controller<DynamicObject> {
        Controller::new(self.parents.informer.clone())
            .field_manager("test")
            .watches(&self.secrets.informer, mapped(|_: &Obj<DynamicObject>| (0..PARENTS).map(key)))
            .owns(&self.deployments.informer)
    }

    /// Starts `controller` with a reconciler that receives the number of its parent.
    pub(super) fn start<F: Future<Output = Result<End, ReconcileError>> + Send + 'static>(
        self: &Arc<Self>,
        controller: Controller<DynamicObject>,
        reconcile: impl Fn(Arc<Cluster>, usize) -> F + Send + Sync + 'static,
    ) -> RunningController {
        let cluster = Arc::clone(self);
        let reconciler = controller.reconcile(move |parent, _| {
            let number = parent.key().name().parse().unwrap();
            cluster.state().starts.push(number);
            reconcile(Arc::clone(&cluster), number)
        });
        let running = reconciler.without_status().start();
        self.factory.start();
        running
    }

    /// Begins a write of the current reconcile. Its outcome is unknown if it is dropped.
    pub(super) fn request(&self, server: &str) -> ExternalRequest {
        let request = http::Request::patch("/apis/apps/v1/namespaces/web/deployments/a").body(()).unwrap();
        let client = Arc::new(external_client(self.factory.client(), server));
        let request = client.prepare(&request.into_parts().0).unwrap().start();
        request.proceed().unwrap();
        request
    }

    /// Sends a write that succeeds after `delay`.
    pub(super) async fn slow_request(&self, delay: Duration) {
        let request = self.request(OWN_SERVER);
        sleep(delay).await;
        request.finish(Some(&http::Response::new(()).into_parts().0), b"{}");
    }

    /// A reconciler that writes its parent's Deployment.
    pub(super) async fn deploy(self: Arc<Self>, parent: usize) -> Result<End, ReconcileError> {
        let request = self.request(OWN_SERVER);
        let secret = self.state().secret;
        self.state().in_flight += 1;
        let is_admitted = self.admit(parent).await;

        let mut state = self.state();
        state.most_in_flight = state.most_in_flight.max(state.in_flight);
        state.in_flight -= 1;
        if !is_admitted {
            return Err("the webhook has timed out".into());
        }
        request.finish(Some(&http::Response::new(()).into_parts().0), b"{}");
        state.written.insert(parent, secret);
        Ok(End::complete())
    }

    async fn admit(&self, parent: usize) -> bool {
        if parent < self.state().hung_below {
            sleep(WEBHOOK_TIMEOUT).await;
            return false;
        }
        let service_time = SERVICE_TIME + self.state().extra_service_time;
        let done_at = self.state().free_at.unwrap_or_else(Instant::now).max(Instant::now()) + service_time;
        self.state().free_at = Some(done_at);
        timeout(WEBHOOK_TIMEOUT, sleep_until(done_at)).await.is_ok()
    }

    /// Lets time pass, while another client creates a Deployment every 3 s.
    pub(super) async fn run_beside_bystander(self: &Arc<Self>, seconds: u64) {
        for _ in 0..seconds / 3 {
            let cluster = Arc::clone(self);
            tokio::spawn(async move {
                if !cluster.admit(PARENTS).await {
                    cluster.state().bystander_refusals += 1;
                }
            });
            sleep(Duration::from_secs(3)).await;
        }
    }

    pub(super) fn change_secret(&self) {
        self.state().secret += 1;
        self.secrets.change(0);
    }

    pub(super) fn change_child(&self, parent: usize) {
        self.deployments.change(parent);
    }

    pub(super) fn edit(&self, parent: usize) {
        self.parents.change(parent);
    }

    /// How many parents have a Deployment with the current Secret.
    pub(super) fn current(&self) -> usize {
        let state = self.state();
        state.written.values().filter(|secret| **secret == state.secret).count()
    }

    pub(super) fn runs_of(&self, parent: usize) -> usize {
        self.state().starts.iter().filter(|started| **started == parent).count()
    }
}
