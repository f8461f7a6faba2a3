//! Updates with a type that lacks a field of each item of a list. The size is the number of items.

use super::*;
use serde::{Deserialize, Serialize};

pub(super) const CASES: &[Case] = &[
    Case { name: "update/edit-one-item", unit: "item", size: 40, run: |size| update(size, |items| items[0].port = 0) },
    Case { name: "update/edit-each-item", unit: "item", size: 40, run: |size| update(size, raise_ports) },
    Case { name: "update/reverse-items", unit: "item", size: 40, run: |size| update(size, <[Item]>::reverse) },
];

#[derive(Deserialize, Serialize)]
struct Widget {
    metadata: Metadata,
    spec: Spec,
}
impl_object!(Widget, WIDGETS);

#[derive(Deserialize, Serialize)]
struct Spec {
    items: Vec<Item>,
}

#[derive(Deserialize, Serialize, Clone, PartialEq, Debug)]
struct Item {
    name: String,
    port: usize,
}

fn raise_ports(items: &mut [Item]) {
    for item in items {
        item.port += 10_000;
    }
}

fn update(size: usize, edit: fn(&mut [Item])) -> Cost {
    let mut server = Server::start();
    let item = |number: usize| json!({"name": format!("item-{number}"), "port": number + 1, "unknown": number});
    let mut stored = widget("ns", "w", 0);
    stored["spec"]["items"] = (0..size).map(item).collect();
    server.put("Widget", 1, &stored);

    let api = connect(&server).api::<Widget>();
    let key = Key::new("ns", "w");
    let mut widget = block_on(api.get(&key)).unwrap();
    edit(&mut widget.spec.items);
    let cost = time(size, || assert_eq!(block_on(api.update(&key, &widget)).unwrap().spec.items, widget.spec.items));
    assert_eq!(server.count("Widget", &format!(r#""unknown":{}"#, size - 1)), 1);
    cost
}
