//! The jobs `relist`, `additions` and `one-key`.

use crate::tiny::{TinyObject, key, object};
use informer_peers::cache::Tiny;
use informer_peers::readers::{self, added, worst_read};
use informer_peers::side::Figures;
use informer_tokio::objects::Version;
use informer_tokio::sources::{Change, FedSpec, Feeder};
use informer_tokio::{Factory, Key, Lister, Object};

pub(crate) fn relist(objects: usize) -> Figures {
    let factory = Factory::offline();
    let (lister, feeder) = filled(&factory, objects);
    let keys = Vec::from_iter(Tiny::scattered(objects).map(key));
    let list = Vec::from_iter((0..objects).map(|n| object(n, 2)));
    let write = || feeder.list(list, Version::new("2")).expect("no handler is full");
    worst_read("relist", &keys, |key| read(&lister, key), write)
}

pub(crate) fn additions(objects: usize) -> Figures {
    let factory = Factory::offline();
    let (lister, feeder) = filled(&factory, objects);
    let keys = Vec::from_iter(Tiny::scattered(objects).map(key));
    let changes = Vec::from_iter(added(objects).map(|n| Change::Applied(object(n, n as u64))));
    let write = || {
        for change in changes {
            feeder.apply(change).expect("no handler is full");
        }
    };
    let figures = worst_read("additions", &keys, |key| read(&lister, key), write);
    assert_eq!(lister.len(), added(objects).end);
    figures
}

pub(crate) fn one_key(objects: usize) -> Figures {
    let factory = Factory::offline();
    let (lister, _feeder) = filled(&factory, objects);
    let key = key(0);
    readers::one_key(|| read(&lister, &key))
}

fn filled(factory: &Factory, objects: usize) -> (Lister<TinyObject>, Feeder<TinyObject>) {
    let (informer, feeder) = factory.fed(FedSpec::<TinyObject>::new()).expect("a new factory");
    feeder.list((0..objects).map(|n| object(n, 1)), Version::new("1")).expect("no handler is full");
    (informer.lister(), feeder)
}

/// Reads a field, as any real caller would.
fn read(lister: &Lister<TinyObject>, key: &Key) -> usize {
    lister.get(key).expect("every key is there").metadata().name.len()
}
