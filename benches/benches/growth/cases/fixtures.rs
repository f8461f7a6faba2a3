//! Widgets, in a server or in a manually populated informer. They are small, so that the library's own cost shows.

use super::adapter::objects::Version;
use super::adapter::sources::{Change, FedSpec, Feeder};
use super::*;

/// A Widget for a server. `round` tells one version of it from the next.
pub(super) fn widget(namespace: &str, name: &str, round: usize) -> Value {
    let metadata = json!({"namespace": namespace, "name": name});
    json!({"apiVersion": "example.com/v1", "kind": "Widget", "metadata": metadata, "spec": {"round": round}})
}

pub(super) fn widget_template(round: usize) -> Value {
    widget("ns", "w-#", round)
}

pub(super) fn server_with_widgets(count: usize) -> Server {
    let mut server = Server::start();
    server.put("Widget", count, &widget_template(0));
    server
}

pub(super) fn widget_spec() -> InformerSpec<DynamicObject> {
    InformerSpec::of(WIDGETS)
}

pub(super) fn connect(server: &Server) -> Client {
    Client::connect(Config::from_url(&server.url).unwrap()).unwrap()
}

pub(super) fn sync(factory: &Factory) {
    factory.start();
    block_on(factory.synced(TIMEOUT)).unwrap();
}

/// Waits for the factory's threads or tasks, which would otherwise add to the next case.
pub(super) fn stop(factory: &Factory) {
    block_on(factory.stop(TIMEOUT)).unwrap();
}

/// Adds a handler that counts the updates.
pub(super) fn count_updates(widgets: &Informer<DynamicObject>) -> Counter {
    let updates = Counter::default();
    let counter = updates.clone();
    let registration = widgets.handle(move |event| {
        if matches!(event, Notification::Updated { .. }) {
            counter.add();
        }
    });
    until(|| registration.has_synced());
    updates
}

/// The number of [`Fed`] Widgets that share a namespace, and a value of the label `group`.
pub(super) const GROUP: usize = 10;

/// A synced informer without a server.
pub(super) struct Fed {
    pub(super) factory: Factory,
    pub(super) widgets: Informer<DynamicObject>,
    feeder: Feeder<DynamicObject>,
    size: usize,
}

impl Fed {
    pub(super) fn new(size: usize) -> Self {
        let factory = Factory::offline();
        let (widgets, feeder) = factory.fed(FedSpec::of(WIDGETS)).unwrap();
        factory.start();
        feeder.list((0..size).map(|number| fed_widget(number, 1, 1)), Version::new("1")).unwrap();
        Fed { factory, widgets, feeder, size }
    }

    pub(super) fn key(number: usize) -> Key {
        Key::new(&format!("ns-{}", number / GROUP), &format!("w-{number}"))
    }

    /// Makes `count` changes, to each Widget in turn. They move it to a `group` of its own.
    pub(super) fn changes(&self, count: usize) -> Vec<Obj<DynamicObject>> {
        (0..count).map(|change| fed_widget(change % self.size, change + 2, GROUP)).collect()
    }

    pub(super) fn apply(&self, changes: Vec<Obj<DynamicObject>>) {
        for widget in changes {
            self.feeder.apply(Change::Applied(widget)).unwrap();
        }
    }
}

impl Drop for Fed {
    fn drop(&mut self) {
        stop(&self.factory);
    }
}

fn fed_widget(number: usize, version: usize, spread: usize) -> Obj<DynamicObject> {
    let key = Fed::key(number);
    let group = number * spread / GROUP;
    let json = format!(
        r#"{{"metadata": {{"namespace": "{}", "name": "{}", "uid": "{number}", "resourceVersion": "{version}",
            "labels": {{"group": "{group}"}}}}}}"#,
        key.namespace(),
        key.name()
    );
    Obj::of(DynamicObject::decode(json.as_bytes(), &WIDGETS).unwrap()).unwrap()
}

/// The label `group` of a [`Fed`] Widget.
pub(super) fn group_of(widget: &Obj<DynamicObject>) -> usize {
    widget.metadata().label("group").unwrap().parse().unwrap()
}
