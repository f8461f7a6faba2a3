//! The job `store`.

use crate::tiny::{key, object};
use informer_peers::cache::{Tiny, mean_ns};
use informer_peers::side::Figures;
use k8s_openapi::api::core::v1::ConfigMap;
use kube::runtime::reflector::{ObjectRef, store};
use kube::runtime::watcher::Event;

/// The number of updates or reads per mean.
const CALLS: usize = 300_000;
/// The number of queries per mean. Each one scans every object.
const SCANS: usize = 50;

/// Measures updates, reads and queries of kube-runtime's store.
pub(crate) fn measure(objects: usize) -> Figures {
    let mut figures = Figures::new();
    let (reader, mut writer) = store::<ConfigMap>();
    for n in 0..objects {
        writer.apply_watcher_event(&Event::Apply(object(n, 1)));
    }
    let changed: Vec<_> = Tiny::scattered(objects).map(|n| Event::Apply(object(n, 2))).collect();
    mean_ns(changed.len(), |turn| writer.apply_watcher_event(&changed[turn]));
    let updates = CALLS.next_multiple_of(changed.len());
    figures.set("update-0", mean_ns(updates, |turn| writer.apply_watcher_event(&changed[turn % changed.len()])));

    let keys: Vec<ObjectRef<ConfigMap>> = Tiny::scattered(objects).map(key).collect();
    let get = |turn: usize| {
        // Read a field, as any real caller would.
        reader.get(&keys[turn % keys.len()]).expect("every key is there").metadata.name.as_ref().map(String::len)
    };
    mean_ns(keys.len(), get);
    figures.set("get", mean_ns(CALLS, get));
    let namespaces = objects / Tiny::IN_NAMESPACE;
    let namespace = |turn: usize| {
        let wanted = Tiny::namespace(turn * Tiny::STRIDE % namespaces * Tiny::IN_NAMESPACE);
        let found = reader.state_filter(|object| object.metadata.namespace.as_deref() == Some(wanted.as_str()));
        assert_eq!(found.len(), Tiny::IN_NAMESPACE);
        found
    };
    figures.set("namespace", mean_ns(SCANS, namespace) / 1e3);
    figures
}
