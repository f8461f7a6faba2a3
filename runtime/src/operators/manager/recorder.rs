//! [`Recorder`]: the metrics that are updated as things happen. The others are read at each scrape.

use crate::base::observe::{ElectionEvent, Observed};
use crate::base::sync::Arc;
use crate::client::api::RequestHook;
use crate::informers::factory::FactoryOptions;
use crate::informers::workqueue::stats::BUCKETS;
use informer_operator::leader::End;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::histogram::Histogram;
use std::borrow::Cow;

/// The histograms and counters of a manager.
pub(super) struct Recorder {
    pub(super) request_duration: Family<[(&'static str, &'static str); 1], Histogram>,
    pub(super) requests: Family<[(&'static str, Cow<'static, str>); 2], Counter>,
    pub(super) child_changes: Family<[(&'static str, String); 3], Counter>,
    pub(super) lost_leases: Family<[(&'static str, String); 1], Counter>,
}

impl Default for Recorder {
    fn default() -> Self {
        let histogram = || Histogram::new(BUCKETS);
        Recorder {
            request_duration: Family::new_with_constructor(histogram),
            requests: Family::default(),
            child_changes: Family::default(),
            lost_leases: Family::default(),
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

    /// Records a factory's changes of children, its lost Leases and its responses. Its observer is still called.
    pub(super) fn instrument(self: &Arc<Self>, mut options: FactoryOptions) -> FactoryOptions {
        let recorder = Arc::clone(self);
        let observer = options.observer.take();
        options.observer = Some(Arc::new(move |observed| {
            if let Observed::ChildChanged { controller, change, .. } = observed {
                let labels = [
                    ("controller", controller.to_string()),
                    ("kind", change.kind.clone()),
                    ("action", change.action.to_string()),
                ];
                recorder.child_changes.get_or_create(&labels).inc();
            }
            if let Observed::Election { lease, event } = observed {
                // The first event creates the series at 0, or Prometheus would see no increase at the first loss.
                let is_lost = matches!(event, ElectionEvent::StoppedLeading(End::Expired | End::Displaced));
                recorder.lost_leases.get_or_create(&[("name", lease.name().into())]).inc_by(is_lost.into());
            }
            if let Some(observer) = &observer {
                observer(observed);
            }
        }));
        let recorder = Arc::clone(self);
        options.on_response = Some(Arc::new(move |code| recorder.count_request("GET", Some(code))));
        options
    }

    fn count_request(&self, method: &'static str, code: Option<u16>) {
        let code = code.map_or("<error>".into(), |code| code.to_string().into());
        self.requests.get_or_create(&[("code", code), ("method", method.into())]).inc();
    }
}
