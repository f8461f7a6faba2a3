//! [`Metrics`]: the content of the server's `/metrics`. Those of requests have controller-runtime's names and labels.

use crate::expiry::Validity;
use hyper::StatusCode;
use prometheus_client::encoding::prometheus_text;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::ConstGauge;
use prometheus_client::metrics::histogram::Histogram;
use prometheus_client::registry::Registry;
use std::fmt;
use std::time::Duration;

pub(crate) const CONTENT_TYPE: &str = "text/plain; version=0.0.4; charset=utf-8";

/// Prometheus' default buckets, one for fast functions, and one for the API server's timeout of a conversion.
const BUCKETS: [f64; 13] = [0.001, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0, 30.0];

type Label = (&'static str, String);

/// Counts the requests of each route. Other paths are not counted, so a caller cannot add series.
pub(crate) struct Metrics {
    requests: Family<[Label; 2], Counter>,
    latency: Family<[Label; 1], Histogram>,
}

impl Metrics {
    pub(crate) fn new(routes: impl Iterator<Item = &'static str>) -> Self {
        let histogram = || Histogram::new(BUCKETS);
        let metrics = Metrics { requests: Family::default(), latency: Family::new_with_constructor(histogram) };
        // `rate` sees the first request only if its series has started at 0.
        for route in routes {
            for status in [StatusCode::OK, StatusCode::INTERNAL_SERVER_ERROR, StatusCode::SERVICE_UNAVAILABLE] {
                metrics.counter(route, status);
            }
        }
        metrics
    }

    pub(crate) fn record(&self, route: &'static str, status: StatusCode, latency: Duration) {
        self.counter(route, status).inc();
        self.latency.get_or_create(&[webhook_label(route)]).observe(latency.as_secs_f64());
    }

    /// The text of one scrape. `validity` is that of the certificate in use.
    pub(crate) fn encode(&self, validity: Option<Validity>) -> Result<String, fmt::Error> {
        let mut registry = Registry::default();
        registry.register("controller_runtime_webhook_requests", "Requests by HTTP status", self.requests.clone());
        registry.register("controller_runtime_webhook_latency_seconds", "Latency of requests", self.latency.clone());
        if let Some(validity) = validity {
            registry.register(
                "informer_webhook_certificate_expiration_timestamp_seconds",
                "When the certificate expires, since the Unix epoch",
                ConstGauge::new(validity.expiry),
            );
            registry.register(
                "informer_webhook_certificate_lifetime_seconds",
                "The whole period for which the certificate is valid",
                ConstGauge::new(validity.lifetime),
            );
        }
        let mut text = String::new();
        prometheus_text::encode(&mut text, &registry)?;
        Ok(text)
    }

    fn counter(&self, route: &str, status: StatusCode) -> Counter {
        self.requests.get_or_create_owned(&[webhook_label(route), ("code", status.as_str().into())])
    }
}

fn webhook_label(route: &str) -> Label {
    ("webhook", format!("/{route}"))
}
