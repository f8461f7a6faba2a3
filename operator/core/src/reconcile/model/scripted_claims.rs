//! Scripted histories of a StatefulSet with more claims than are read one by one.

use super::app::HOME;
use super::script::{Call, scripted};
use super::server::{Id, Kind};
use super::world::World;
use crate::children::Child;
use serde_json::json;
use std::format;

fn set_id() -> Id {
    Id::new(Kind::StatefulSet, HOME, "db")
}

fn apply_set(replicas: i32, image: &str) -> Call {
    Call::Apply(Child::new(set_id().with(json!({"spec": {
        "replicas": replicas,
        "selector": {"matchLabels": {"app": "app0000"}},
        "template": {"spec": {"containers": [{"name": "db", "image": image}]}},
        "volumeClaimTemplates": [{"metadata": {"name": "data"}}],
    }}))))
}

impl World {
    fn store_bound_claim(&mut self, name: &str) -> Id {
        let id = Id::new(Kind::Claim, HOME, name);
        self.server.store(&id, id.with(json!({"spec": {"volumeName": name}, "status": {"phase": "Bound"}})));
        id
    }

    fn delete_claim_in_use(&mut self, name: &str) {
        let id = self.store_bound_claim(name);
        self.tamper(&id, json!({"metadata": {"deletionTimestamp": "2027-01-01T00:00:00Z"}}));
    }

    fn set_has_image(&self, image: &str) -> bool {
        self.server.get(&set_id())["spec"]["template"]["spec"]["containers"][0]["image"] == image
    }
}

#[test]
fn deleted_claim_withholds_an_update_whatever_its_ordinal() {
    for (replicas, deleted, is_withheld) in [
        (520, "data-db-519", true),
        (i32::MAX, "data-db-100000", true),
        // No Pod of this StatefulSet uses these.
        (520, "data-db-520", false),
        (520, "data-db-0519", false),
        (520, "data-db-2-519", false),
        (520, "wal-db-519", false),
    ] {
        let mut world = World::new(0, scripted());
        world.play([apply_set(replicas, "1")]);
        world.delete_claim_in_use(deleted);
        world.play([apply_set(replicas, "2")]);
        assert_eq!(world.set_has_image("1"), is_withheld, "{deleted}");
        if is_withheld {
            world.assert_ready_says("ClaimDeleted", deleted);
        }
    }
}

#[test]
fn deleted_claim_is_reported_without_an_update_whatever_its_ordinal() {
    let mut world = World::new(0, scripted());
    for ordinal in 0..519 {
        world.store_bound_claim(&format!("data-db-{ordinal}"));
    }
    world.play([apply_set(520, "1")]);
    world.delete_claim_in_use("data-db-519");
    world.run_again();
    world.assert_ready_says("ClaimDeleted", "data-db-519");
}
