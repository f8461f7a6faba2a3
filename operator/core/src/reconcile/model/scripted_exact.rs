//! Histories in which a tenant opens a NetworkPolicy. The harm is a true `Ready` beside an open policy.

use super::app::{HOME, Spec, ZONES};
use super::incidents::Incident;
use super::script::{ALWAYS, Call, forbidden, scripted};
use super::server::{Id, Kind};
use super::world::{Setup, World};
use crate::children::Child;
use serde_json::json;

impl World {
    fn open(&mut self, policy: &Id) {
        self.server.patch(policy, Some("tenant"), &json!({"spec": {"egress": [{}]}})).unwrap();
    }

    fn is_open(&self, policy: &Id) -> bool {
        self.server.get(policy)["spec"]["egress"].is_array()
    }
}

#[test]
fn exact_policies_of_a_fleet_are_closed_without_a_slot_and_after_a_failover() {
    let spec = Spec { zones: [true, false, false], ..Spec::default() };
    let mut world = World::new(0, Setup { parents: 3, spec, has_finalizer: true, ..Setup::default() });
    world.happen(Incident::Hold, 0);
    for has_failover in [false, true] {
        let policies = [0, 1, 2].map(|index| world.setup.app(index).policy(ZONES[0]));
        for policy in &policies {
            world.open(policy);
        }
        if has_failover {
            world.happen(Incident::Failover, 0);
        }
        world.run_for(60);
        assert!(policies.iter().all(|policy| !world.is_open(policy)));
        assert!((0..3).all(|index| world.is_ready(index)));
    }
    world.writes = 0;
    world.happen(Incident::Failover, 0);
    world.run_for(600);
    assert_eq!(world.writes, 0);
}

#[test]
fn exact_policy_that_cannot_be_closed_is_not_ready() {
    let id = Id::new(Kind::NetworkPolicy, HOME, "isolation");
    let mut world = World::new(0, scripted());
    world.play([Call::Apply(Child::new(id.with(json!({"spec": {"policyTypes": ["Egress"]}}))))]);
    assert!(world.is_ready(0));

    world.reject("dry run", ALWAYS, forbidden());
    world.open(&id);
    world.run_again();
    world.assert_ready_says("ReconcileFailed", "removes spec.egress");

    world.end_rejections();
    world.run_again();
    assert!(world.is_ready(0) && !world.is_open(&id));
}

#[test]
fn exact_policy_that_is_opened_again_and_again_is_contested() {
    let id = Id::new(Kind::NetworkPolicy, HOME, "isolation");
    let mut world = World::new(0, scripted());
    world.play([Call::Apply(Child::new(id.with(json!({"spec": {"policyTypes": ["Egress"]}}))))]);
    world.writes = 0;
    for _ in 0..120 {
        world.open(&id);
        world.enqueue(0);
        world.run_for(1);
        assert!(!(world.is_open(&id) && world.is_ready(0)));
    }
    assert!(world.writes < 40, "{}", world.writes);
    world.run_for(60);
    assert!(world.is_ready(0) && !world.is_open(&id));
}
