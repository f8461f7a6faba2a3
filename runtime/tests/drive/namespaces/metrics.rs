//! The metrics of a multi-namespace informer.

use super::*;
use informer_runtime::adapters::exports::monitoring::MetricsCollector;
use informer_runtime::adapters::exports::prometheus_client::encoding::text::encode;
use informer_runtime::adapters::exports::prometheus_client::registry::Registry;
use informer_runtime::informers::factory::any_factory::AnyFactory;

/// Stands in for an adapter's factory.
#[derive(Clone)]
struct Factory(Arc<FactoryCore>);

impl AnyFactory for Factory {
    fn connect(_: Config) -> Result<Self, Error> {
        unreachable!("the test plays the server")
    }

    fn start_informers(&self) {}

    fn core(&self) -> &FactoryCore {
        &self.0
    }
}

#[test]
fn relists_metric_ignores_namespaces_that_come_and_go() {
    let factory = Factory(Arc::new(factory()));
    let mut registry = Registry::default();
    MetricsCollector::register(&mut registry).add_factory("main", &factory);
    let relists = || {
        let mut text = String::new();
        encode(&mut text, &registry).unwrap();
        let line = text.lines().find(|line| line.starts_with("informer_relists_total")).unwrap();
        line.rsplit_once(' ').unwrap().1.parse::<u32>().unwrap()
    };

    let mut multi = Multi::synced(factory.core(), &["a", "b", "c"], &["x"]);
    assert_eq!(relists(), 0);

    multi.remove("c");
    multi.namespaces.add("c").unwrap();
    multi.list("c", 6, &[]);
    assert_eq!(relists(), 0);

    multi.fail_watch("a", 410);
    multi.list("a", 9, &["x"]);
    assert_eq!(relists(), 1);
}
