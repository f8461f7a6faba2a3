//! [`Recorder`]: the metrics that are updated as things happen. The others are read at each scrape.

use crate::api::RequestHook;
use crate::controller::ControllerCore;
use crate::factory::FactoryOptions;
use crate::observe::Observed;
use crate::sync::{Arc, Mutex};
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::histogram::Histogram;
use std::borrow::Cow;
use std::collections::BTreeMap;

/// In seconds. The powers of ten are also boundaries of client-go's work queue histograms.
const BUCKETS: [f64; 18] =
    [0.0001, 0.001, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0, 30.0, 60.0, 100.0, 300.0, 1_000.0];

type Histograms<Value, const LABELS: usize> = Family<[(&'static str, Value); LABELS], Histogram>;

/// The histograms and counters of a manager.
pub(super) struct Recorder {
    pub(super) reconcile_time: Histograms<Arc<str>, 1>,
    pub(super) queue_duration: Histograms<Arc<str>, 2>,
    pub(super) work_duration: Histograms<Arc<str>, 2>,
    pub(super) request_duration: Histograms<&'static str, 1>,
    pub(super) requests: Family<[(&'static str, Cow<'static, str>); 2], Counter>,
    pub(super) child_changes: Family<[(&'static str, String); 3], Counter>,
    /// The series of each controller in the first three families.
    controllers: Mutex<BTreeMap<Arc<str>, [Histogram; 3]>>,
}

impl Default for Recorder {
    fn default() -> Self {
        let histogram = || Histogram::new(BUCKETS);
        Recorder {
            reconcile_time: Family::new_with_constructor(histogram),
            queue_duration: Family::new_with_constructor(histogram),
            work_duration: Family::new_with_constructor(histogram),
            request_duration: Family::new_with_constructor(histogram),
            requests: Family::default(),
            child_changes: Family::default(),
            controllers: Mutex::default(),
        }
    }
}

impl Recorder {
    pub(super) fn request_hook(self: &Arc<Self>) -> RequestHook {
        let recorder = Arc::clone(self);
        Arc::new(move |report| {
            recorder.count_request(report.method, report.code);
            recorder.request_duration.get_or_create(&[("verb", report.method)]).observe(report.duration.as_secs_f64());
        })
    }

    /// Records a factory's reconciles and responses. Its observer is still called.
    pub(super) fn instrument(self: &Arc<Self>, mut options: FactoryOptions) -> FactoryOptions {
        let recorder = Arc::clone(self);
        let observer = options.observer.take();
        options.observer = Some(Arc::new(move |observed| {
            if let Observed::Reconcile(finished) = observed {
                let [reconcile, queue, work] = recorder.histograms(&finished.controller);
                reconcile.observe(finished.duration.as_secs_f64());
                queue.observe(finished.queued_for.as_secs_f64());
                work.observe(finished.duration.as_secs_f64());
            }
            if let Observed::ChildChanged { controller, change, .. } = observed {
                let labels = [
                    ("controller", controller.to_string()),
                    ("kind", change.kind.clone()),
                    ("action", change.action.to_string()),
                ];
                recorder.child_changes.get_or_create(&labels).inc();
            }
            if let Some(observer) = &observer {
                observer(observed);
            }
        }));
        let recorder = Arc::clone(self);
        options.on_response = Some(Arc::new(move |code| recorder.count_request("GET", Some(code))));
        options
    }

    /// Returns a controller's reconcile, queue and work histograms, and creates them if necessary.
    pub(super) fn histograms(&self, controller: &Arc<str>) -> [Histogram; 3] {
        let create = || {
            let queue = queue_labels(controller);
            [
                self.reconcile_time.get_or_create_owned(&[queue[0].clone()]),
                self.queue_duration.get_or_create_owned(&queue),
                self.work_duration.get_or_create_owned(&queue),
            ]
        };
        self.controllers.lock().entry(Arc::clone(controller)).or_insert_with(create).clone()
    }

    /// Removes the histograms of all other controllers, such as those of shards that have moved away.
    pub(super) fn retain(&self, running: &[Arc<ControllerCore>]) {
        self.controllers.lock().retain(|name, _| {
            let stays = running.iter().any(|controller| controller.name() == &**name);
            if !stays {
                let queue = queue_labels(name);
                self.reconcile_time.remove(&[queue[0].clone()]);
                self.queue_duration.remove(&queue);
                self.work_duration.remove(&queue);
            }
            stays
        });
    }

    fn count_request(&self, method: &'static str, code: Option<u16>) {
        let code = code.map_or("<error>".into(), |code| code.to_string().into());
        self.requests.get_or_create(&[("code", code), ("method", method.into())]).inc();
    }
}

fn queue_labels(controller: &Arc<str>) -> [(&'static str, Arc<str>); 2] {
    ["controller", "name"].map(|name| (name, Arc::clone(controller)))
}
