//! A multi-namespace informer. The size is the number of namespaces, each of which has one object.

use super::*;

pub(super) const CASES: &[Case] = &[
    Case { name: "namespaces/sync", unit: "namespace", size: 100, run: first_sync },
    Case { name: "namespaces/catch-up", unit: "namespace", size: 100, run: catch_up },
    Case { name: "namespaces/watch", unit: "event", size: 100, run: watch },
];

fn put_in_each(server: &mut Server, namespaces: usize, round: usize) {
    server.put("Widget", namespaces, &widget("ns-#", "w", round));
}

fn unstarted(size: usize) -> (Server, Factory, Informer<DynamicObject>) {
    let mut server = Server::start();
    put_in_each(&mut server, size, 0);
    let factory = Factory::new(connect(&server));
    let (widgets, _) = factory.multi_namespace(widget_spec(), (0..size).map(|number| format!("ns-{number}"))).unwrap();
    (server, factory, widgets)
}

fn first_sync(size: usize) -> Cost {
    let (_server, factory, widgets) = unstarted(size);
    let cost = time(size, || sync(&factory));
    assert_eq!(widgets.lister().len(), size);
    stop(&factory);
    cost
}

fn catch_up(size: usize) -> Cost {
    let (mut server, factory, widgets) = unstarted(size);
    sync(&factory);
    server.put("Widget", 1, &widget("ns-0", "new", 0));
    let cost = time(size, || block_on(factory.catch_up(TIMEOUT)).unwrap());
    assert_eq!(widgets.lister().len(), size + 1);
    stop(&factory);
    cost
}

fn watch(size: usize) -> Cost {
    let (mut server, factory, widgets) = unstarted(size);
    sync(&factory);
    let updates = count_updates(&widgets);
    let cost = time(size, || {
        put_in_each(&mut server, size, 1);
        updates.wait_for(size);
    });
    stop(&factory);
    cost
}
