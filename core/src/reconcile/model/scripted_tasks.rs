//! Scripted histories in which a reconciler leaves a task behind.

use super::app::HOME;
use super::script::{Call, apply, scripted};
use super::server::{Id, Kind};
use super::world::World;
use crate::operator::children::Child;

#[test]
fn child_of_an_unawaited_task_is_not_pruned() {
    let child = Id::new(Kind::ConfigMap, HOME, "late");
    let mut world = World::new(0, scripted());
    world.play([apply(&child)]);
    world.play([Call::Late(Child::new(child.header()))]);
    assert!(world.exists(&child) && !world.is_ready(0));

    world.play([apply(&child)]);
    assert!(world.exists(&child) && world.is_ready(0));
}
