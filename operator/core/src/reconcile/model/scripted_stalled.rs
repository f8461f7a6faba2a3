//! Scripted histories in which the reconciler gives up.

use super::incidents::Incident;
use super::reconciler::Mishap;
use super::script::scripted;
use super::world::{World, ready};
use crate::view::condition;
use serde_json::{Value, json};

impl World {
    /// Runs the parent with this mishap, and returns its condition `Stalled`.
    fn stalled_after(&mut self, mishap: Option<Mishap>) -> &Value {
        self.tenants[0].mishaps = mishap.map(|mishap| (mishap, u32::MAX));
        self.run_again();
        condition(self.parent(0), "Stalled").0
    }
}

#[test]
fn stalled_lasts_until_a_reconcile_ends_in_another_way() {
    for next in [None, Some(Mishap::Fails), Some(Mishap::Panics), Some(Mishap::Waits), Some(Mishap::Pauses)] {
        let mut world = World::new(0, scripted());
        let stalled = world.stalled_after(Some(Mishap::GivesUp)).clone();
        assert_eq!([&stalled["status"], &stalled["reason"]], ["True", "GaveUp"]);
        assert_eq!(stalled["message"], ready(world.parent(0))["message"]);

        world.writes = 0;
        world.happen(Incident::Failover, 0);
        assert_eq!(*world.stalled_after(Some(Mishap::GivesUp)), stalled);
        assert_eq!(world.writes, 0);
        assert!(world.stalled_after(next).is_null(), "{next:?}");
    }
}

#[test]
fn stalled_of_another_writer_stays() {
    let mut world = World::new(0, scripted());
    let theirs = json!({"type": "Stalled", "status": "True", "reason": "NoQuota"});
    world.tamper(&world.setup.app(0).parent(), json!({"status": {"conditions": [theirs]}}));
    assert_eq!(*world.stalled_after(None), theirs);
    assert!(world.is_ready(0));
}
