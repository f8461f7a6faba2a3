//! Filling a cache, and saving it. The size is the number of objects.

use super::adapter::caching::ListStrategy;
use super::*;
use informer_core::listener::Cause;

pub(super) const CASES: &[Case] = &[
    Case { name: "informer/first-sync", unit: "object", size: 1_000, run: |size| first_sync(size, widget_spec()) },
    Case { name: "informer/first-sync-paged", unit: "object", size: 1_000, run: first_sync_paged },
    Case { name: "informer/first-sync-compact", unit: "object", size: 1_000, run: first_sync_compact },
    Case { name: "informer/watch", unit: "event", size: 1_000, run: watch },
    Case { name: "informer/relist", unit: "object", size: 1_000, run: relist },
    Case { name: "informer/resync", unit: "object", size: 1_000, run: resync },
    Case { name: "informer/save", unit: "object", size: 1_000, run: save },
    Case { name: "informer/start-from-saved", unit: "object", size: 1_000, run: start_from_saved },
];

fn first_sync(size: usize, spec: InformerSpec<DynamicObject>) -> Cost {
    let server = server_with_widgets(size);
    let factory = Factory::new(connect(&server));
    let widgets = factory.informer_with(spec);
    let cost = time(size, || sync(&factory));
    assert_eq!(widgets.lister().len(), size);
    stop(&factory);
    cost
}

fn first_sync_paged(size: usize) -> Cost {
    first_sync(size, widget_spec().strategy(ListStrategy::Paged))
}

/// Each object has an owner of its own, and so its own group for compression.
fn first_sync_compact(size: usize) -> Cost {
    let mut server = Server::start();
    let mut template = widget_template(0);
    template["metadata"]["ownerReferences"] = json!([{"apiVersion": "v1", "kind": "Node", "name": "n", "uid": "#"}]);
    server.put("Widget", size, &template);
    let factory = Factory::new(connect(&server));
    let widgets = factory.informer_with(InformerSpec::<Compact<DynamicObject>>::of(WIDGETS));
    let by_name = widgets.index("name", |widget| widget.unpack().metadata().name.clone());
    let cost = time(size, || sync(&factory));
    assert_eq!(by_name.values().len(), size);
    stop(&factory);
    cost
}

fn synced(server: &Server, spec: InformerSpec<DynamicObject>) -> (Factory, Informer<DynamicObject>) {
    let factory = Factory::new(connect(server));
    let widgets = factory.informer_with(spec);
    sync(&factory);
    (factory, widgets)
}

fn watch(size: usize) -> Cost {
    let mut server = server_with_widgets(size);
    let (factory, widgets) = synced(&server, widget_spec());
    let updates = count_updates(&widgets);
    let cost = time(size, || {
        server.put("Widget", size, &widget_template(1));
        updates.wait_for(size);
    });
    stop(&factory);
    cost
}

fn relist(size: usize) -> Cost {
    let mut server = server_with_widgets(size);
    let (factory, widgets) = synced(&server, widget_spec());
    let found = Counter::default();
    let counter = found.clone();
    let registration = widgets.handle(move |event| {
        if event.key().name() == "new" && event.cause() == Cause::Relist {
            counter.add();
        }
    });
    until(|| registration.has_synced());
    let cost = time(size, || {
        server.put_and_restart(&widget("ns", "new", 0));
        found.wait_for(1);
    });
    stop(&factory);
    cost
}

fn resync(size: usize) -> Cost {
    let server = server_with_widgets(size);
    let (factory, widgets) = synced(&server, widget_spec().resync(Duration::from_secs(1)));
    let updates = count_updates(&widgets);
    let cost = time(size, || updates.wait_for(size));
    stop(&factory);
    cost
}

fn saving_spec() -> InformerSpec<DynamicObject> {
    widget_spec().schema("widgets")
}

fn saved_lines(widgets: &Informer<DynamicObject>) -> Vec<String> {
    let saved = block_on(widgets.drain_and_save(TIMEOUT)).unwrap();
    saved.lines(|widget| Ok(widget.json().into())).map(Result::unwrap).collect()
}

fn save(size: usize) -> Cost {
    let server = server_with_widgets(size);
    let (factory, widgets) = synced(&server, saving_spec());
    let cost = time(size, || assert!(saved_lines(&widgets).len() >= size));
    stop(&factory);
    cost
}

/// Every object has changed since the state was saved, so a handler receives an update for each.
fn start_from_saved(size: usize) -> Cost {
    let mut server = server_with_widgets(size);
    let (first_run, widgets) = synced(&server, saving_spec());
    let lines = saved_lines(&widgets);
    stop(&first_run);
    server.put("Widget", size, &widget_template(1));

    let factory = Factory::new(connect(&server));
    let events = Counter::default();
    let counter = events.clone();
    let cost = time(size, || {
        let decode = |json: &str| DynamicObject::decode(json.as_bytes(), &WIDGETS);
        let saved = saving_spec().read_saved(lines.iter().map(String::as_str), decode).unwrap();
        factory.informer_with(saving_spec().preloaded(saved)).handle(move |_| counter.add());
        factory.start();
        events.wait_for(2 * size);
    });
    stop(&factory);
    cost
}
