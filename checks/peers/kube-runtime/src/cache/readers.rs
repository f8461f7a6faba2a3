//! The jobs `relist`, `additions` and `one-key`.

use crate::tiny::{key, object};
use informer_peers::cache::Tiny;
use informer_peers::readers::{self, added, worst_read};
use informer_peers::side::Figures;
use k8s_openapi::api::core::v1::ConfigMap;
use kube::runtime::reflector::store::Writer;
use kube::runtime::reflector::{ObjectRef, Store};
use kube::runtime::watcher::Event;

pub(crate) fn relist(objects: usize) -> Figures {
    beside_a_reader("relist", objects, &list(objects, 2))
}

pub(crate) fn additions(objects: usize) -> Figures {
    beside_a_reader("additions", objects, &Vec::from_iter(added(objects).map(|n| Event::Apply(object(n, n)))))
}

pub(crate) fn one_key(objects: usize) -> Figures {
    let writer = filled(objects);
    let reader = writer.as_reader();
    let key = key(0);
    readers::one_key(|| read(&reader, &key))
}

fn beside_a_reader(row: &str, objects: usize, events: &[Event<ConfigMap>]) -> Figures {
    let mut writer = filled(objects);
    let reader = writer.as_reader();
    let keys = Vec::from_iter(Tiny::scattered(objects).map(key));
    worst_read(row, &keys, |key| read(&reader, key), || apply(&mut writer, events))
}

fn filled(objects: usize) -> Writer<ConfigMap> {
    let mut writer = Writer::default();
    apply(&mut writer, &list(objects, 1));
    writer
}

/// The events with which a `watcher` reports a list.
fn list(objects: usize, version: usize) -> Vec<Event<ConfigMap>> {
    let listed = (0..objects).map(|n| Event::InitApply(object(n, version)));
    [Event::Init].into_iter().chain(listed).chain([Event::InitDone]).collect()
}

fn apply(writer: &mut Writer<ConfigMap>, events: &[Event<ConfigMap>]) {
    for event in events {
        writer.apply_watcher_event(event);
    }
}

/// Reads a field, as any real caller would.
fn read(reader: &Store<ConfigMap>, key: &ObjectRef<ConfigMap>) -> Option<usize> {
    reader.get(key).expect("every key is there").metadata.name.as_ref().map(String::len)
}
