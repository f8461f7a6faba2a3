//! Scripted histories in which a parent with a generated password leaves `Controller::only`, and returns.

use super::app::HOME;
use super::incidents::Incident::{Failover, Restore, ToggleMembership};
use super::script::{Call, scripted};
use super::server::{Id, Kind};
use super::world::{Setup, World};
use crate::children::Child;
use std::prelude::rust_2024::*;

fn password() -> Id {
    Id::new(Kind::Secret, HOME, "password")
}

fn with_password(setup: Setup, options: fn(Child) -> Child) -> World {
    let mut world = World::new(0, setup);
    world.play([Call::Apply(options(Child::new(password().header()).create_only()))]);
    assert!(world.exists(&password()));
    world
}

impl World {
    /// Lets the parent leave or return, under a new leader.
    fn toggle_membership(&mut self) {
        self.happen(ToggleMembership, 0);
        self.happen(Failover, 0);
        self.run_for(30);
    }
}

#[test]
fn teardown_does_not_forget_a_lost_password() {
    for has_finalizer in [false, true] {
        let mut world = with_password(Setup { has_finalizer, ..scripted() }, Child::outlive_parent);
        world.server.delete(&password());
        world.happen(Restore { has_status: false, has_workload: true }, 0);
        world.toggle_membership();
        world.toggle_membership();
        assert!(!world.exists(&password()));
        world.assert_ready_says("ReconcileFailed", "=renew");
    }
}

#[test]
fn password_that_outlasts_the_teardown_is_used_again() {
    let mut world = with_password(scripted(), Child::outlive_parent);
    let before = world.server.get(&password()).clone();
    world.toggle_membership();
    assert_eq!(world.requests_in(3600), 0);
    world.toggle_membership();
    assert!(world.is_ready(0) && *world.server.get(&password()) == before);
}

#[test]
fn password_that_the_teardown_has_deleted_is_generated_again() {
    for has_finalizer in [false, true] {
        let mut world = with_password(Setup { has_finalizer, may_prune_secrets: true, ..scripted() }, |child| child);
        world.toggle_membership();
        assert!(!world.exists(&password()));
        world.toggle_membership();
        assert!(world.is_ready(0) && world.exists(&password()));
    }
}
