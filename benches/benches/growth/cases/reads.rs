//! Listers, pages, selectors and indexes. The size is the number of objects, unless a case says otherwise.

use super::*;

pub(super) const CASES: &[Case] = &[
    Case { name: "lister/get", unit: "object", size: 2_000, run: get },
    Case { name: "lister/list", unit: "object", size: 2_000, run: list },
    Case { name: "lister/namespace", unit: "object", size: 2_000, run: namespace },
    Case { name: "lister/pages", unit: "object", size: 2_000, run: pages },
    Case { name: "selector/scan", unit: "object", size: 2_000, run: scan },
    Case { name: "selector/values-of-in", unit: "object", size: 1_000, run: values_of_in },
    Case { name: "selector/label-index", unit: "object", size: 2_000, run: label_index },
    Case { name: "index/add", unit: "object", size: 2_000, run: add_index },
    Case { name: "index/get", unit: "object", size: 2_000, run: read_index },
    Case { name: "index/update", unit: "event", size: 2_000, run: update_index },
];

fn get(size: usize) -> Cost {
    let fed = Fed::new(size);
    let lister = fed.widgets.lister();
    let keys = Vec::from_iter((0..size).map(Fed::key));
    time(size, || assert!(keys.iter().all(|key| lister.get(key).is_some())))
}

fn list(size: usize) -> Cost {
    let fed = Fed::new(size);
    time(size, || assert_eq!(fed.widgets.lister().list().iter().count(), size))
}

fn namespace(size: usize) -> Cost {
    let fed = Fed::new(size);
    let lister = fed.widgets.lister();
    time(size, || {
        for group in 0..size / GROUP {
            assert_eq!(lister.namespace(&format!("ns-{group}")).list().len(), GROUP);
        }
    })
}

fn pages(size: usize) -> Cost {
    let fed = Fed::new(size);
    time(size, || assert_eq!(fed.widgets.lister().pages(100).iter().count(), size / 100))
}

fn scan(size: usize) -> Cost {
    let fed = Fed::new(size);
    let selector = "group=1".parse().unwrap();
    time(size, || assert_eq!(fed.widgets.lister().matching(&selector).len(), GROUP))
}

/// The size is the number of values, of which one selects anything.
fn values_of_in(size: usize) -> Cost {
    const OBJECTS: usize = 2_000;
    let fed = Fed::new(OBJECTS);
    let others = String::from_iter((1..size).map(|value| format!("other-{value},")));
    let selector = format!("group in ({others}1)").parse().unwrap();
    time(OBJECTS, || assert_eq!(fed.widgets.lister().matching(&selector).len(), GROUP))
}

fn label_index(size: usize) -> Cost {
    let fed = Fed::new(size);
    fed.widgets.label_index("group");
    let lister = fed.widgets.lister();
    time(size, || {
        for group in 0..size / GROUP {
            assert_eq!(lister.matching(&format!("group={group}").parse().unwrap()).len(), GROUP);
        }
    })
}

fn add_index(size: usize) -> Cost {
    let fed = Fed::new(size);
    time(size, || assert_eq!(fed.widgets.index("group", group_of).count(&1), GROUP))
}

fn read_index(size: usize) -> Cost {
    let fed = Fed::new(size);
    let by_group = fed.widgets.index("group", group_of);
    time(size, || assert_eq!(by_group.values().iter().map(|group| by_group.get(group).len()).sum::<usize>(), size))
}

/// Each object leaves a small bucket of one index, and a bucket with all objects of another.
fn update_index(size: usize) -> Cost {
    let fed = Fed::new(size);
    let by_group = fed.widgets.index("group", group_of);
    let by_age = fed.widgets.index("is_original", |widget| widget.version().as_str() == "1");
    let changes = fed.changes(size);
    let cost = time(size, || fed.apply(changes));
    assert_eq!(by_group.values().len(), size);
    assert_eq!(by_age.count(&false), size);
    cost
}
