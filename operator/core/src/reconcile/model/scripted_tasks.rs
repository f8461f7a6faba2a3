//! Scripted histories in which a reconciler leaves a task behind.

use super::app::HOME;
use super::script::{Call, apply, scripted};
use super::server::{Id, Kind};
use super::world::World;
use crate::children::Child;
use crate::reconcile::Request;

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

#[test]
fn call_of_a_task_that_ends_while_the_parent_is_confirmed_stops_the_pruning() {
    for has_call in [false, true] {
        let child = Id::new(Kind::ConfigMap, HOME, "late");
        let mut world = World::new(0, scripted());
        world.play([apply(&child)]);
        world.script_next([]);
        world.enqueue(0);
        let is_confirming = |world: &World| {
            let mut runs = world.leader.tasks.iter().map(|task| &task.run);
            runs.any(|run| run.outbox.borrow().iter().any(|it| matches!(it.request, Request::GetParent)))
        };
        while !is_confirming(&world) {
            assert!(world.step());
        }
        if has_call {
            world.leader.tasks[0].run.reconcile.borrow_mut().announce_call();
        }
        while !world.leader.tasks.is_empty() {
            world.step();
        }
        assert_eq!(world.exists(&child), has_call);
    }
}
