//! Following every kind. The size is the number of kinds.

use super::*;

pub(super) const CASES: &[Case] = &[Case { name: "kinds/first-sync", unit: "kind", size: 30, run: first_sync }];

fn first_sync(size: usize) -> Cost {
    let mut server = Server::start();
    server.register_kinds(size);
    let factory = Factory::new(connect(&server));
    let cost = time(size, || {
        let all = factory.follow_kinds(|found| {
            (found.resource.kind == "Thing").then(|| InformerSpec::<DynamicObject>::of(found.resource.clone()))
        });
        factory.start();
        block_on(all.settled(TIMEOUT)).unwrap();
        assert_eq!(all.kinds().iter().filter_map(|followed| all.lister(&followed.kind)).count(), size);
    });
    stop(&factory);
    cost
}
