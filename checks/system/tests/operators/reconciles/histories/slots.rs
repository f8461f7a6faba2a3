//! Which parents get a slot, and how many slots there are.

use super::*;

#[test]
#[ignore = "heavy"]
fn heavy_scaling_a_broken_parent_to_zero_keeps_its_slot() {
    let mut fleet = Fleet::simulated("zero", 6);
    fleet.deploy(Release::of("broken"));
    fleet.rest_at(STOPPED);
    let broken = fleet.ever_had("broken");
    for name in &broken {
        fleet.site.edit(name, json!({"replicas": 0}));
    }
    fleet.rest_at(&[("Progressing False", 2), ("Waiting True", 4)]);
    fleet.deploy(Release::of("broken"));
    fleet.rest_at(&[("Progressing False", 2), ("Waiting True", 4)]);
    assert_eq!(fleet.ever_had("broken"), broken);
    fleet.deploy(Release::of("v1"));
    fleet.reach(&[("Complete True", 6)]);
}

/// As it would a Deployment, which needs no `may_prune`.
#[test]
fn release_that_prunes_the_last_workload_stops() {
    let mut fleet = Fleet::simulated("pruned", 6);
    fleet.deploy(Release { forgets_stateful_set: true, prunes_stateful_sets: true, ..Release::of("v2") });
    fleet.rest_at(&[("Progressing False", 2), ("Waiting True", 4)]);
    fleet.deploy(Release::of("v1"));
    fleet.rest_at(&[("Complete True", 6)]);
    assert_eq!(fleet.deleted_sets().len(), 2);
}

#[test]
#[ignore = "heavy"]
fn heavy_deleting_a_broken_parent_frees_its_slot_but_adds_none() {
    let mut fleet = Fleet::simulated("deleted", 22);
    fleet.deploy(Release::of("broken").with_default_slots());
    fleet.rest_at(&[("Progressing False", 1), ("Waiting True", 21)]);
    fleet.delete(Db::resource(), fleet.ever_had("broken").first().unwrap());
    fleet.rest_at(&[("Progressing False", 1), ("Waiting True", 20)]);
    assert_eq!(fleet.ever_had("broken").len(), 2);
}

#[test]
fn canary_goes_first_and_the_others_wait_until_it_is_ready() {
    let mut fleet = Fleet::simulated("canary", 6);
    fleet.mark("db4", "labels", "canary");
    fleet.set_pods(&fleet.all(), "v2", PodState::Pending);
    fleet.deploy(Release::of("v2"));
    for _ in 0..2 {
        fleet.rest_at(&[("Progressing False", 1), ("Waiting True", 5)]);
        assert_eq!(fleet.ever_had("v2"), names(["db4"]));
        fleet.deploy(Release::of("v2"));
    }
    fleet.set_pods(&names(["db4"]), "v2", PodState::Ready);
    fleet.rest_at(&[("Complete True", 1), ("Progressing False", 2), ("Waiting True", 3)]);
}

#[test]
fn edited_parents_go_first_and_one_that_was_broken_does_not_wait() {
    let mut fleet = Fleet::simulated("edited", 6);
    fleet.set_pods(&names(["db3"]), "v1", PodState::Failing);
    fleet.reach(&[("Complete False", 1), ("Complete True", 5)]);
    fleet.stop();
    for name in ["db4", "db5"] {
        fleet.site.edit(name, json!({"config": "edited"}));
    }
    fleet.deploy(Release::of("broken"));
    fleet.rest_at(&[("Progressing False", 2), ("Waiting False", 1), ("Waiting True", 3)]);
    assert_eq!(fleet.ever_had("broken"), names(["db4", "db5"]));
    fleet.site.edit("db3", json!({"config": "edited"}));
    // The edited holders are in doubt, so one of these would get the spare slot.
    for name in ["db0", "db1", "db2"] {
        fleet.mark(name, "annotations", "hold");
    }
    fleet.deploy(Release::of("broken").with(|rollout| rollout.repair_timeout(Duration::from_secs(1))));
    fleet.rest_at(&[("Progressing False", 2), ("Repairing False", 1), ("Held True", 3)]);
    assert_eq!(fleet.ever_had("broken"), names(["db3", "db4", "db5"]));
}

#[test]
#[ignore = "heavy"]
fn heavy_default_slots_widen_with_each_success_and_narrow_at_a_failure() {
    let mut fleet = Fleet::simulated("widening", 30);
    fleet.set_pods(&fleet.all(), "v2", PodState::Pending);
    fleet.deploy(Release::of("v2").with_default_slots());
    fleet.rest_at(&[("Progressing False", 1), ("Waiting True", 29)]);
    let finish = |fleet: &Fleet| fleet.set_pods(&fleet.in_state("Progressing False"), "v2", PodState::Ready);
    // Three is a tenth of the parents.
    for (complete, slots) in [(1, 2), (3, 3), (6, 3)] {
        finish(&fleet);
        fleet.rest_at(&[
            ("Complete True", complete),
            ("Progressing False", slots),
            ("Waiting True", 30 - complete - slots),
        ]);
        assert_eq!(fleet.ever_had("v2").len(), complete + slots);
    }

    let starting = fleet.in_state("Progressing False");
    let crashed = fleet.in_state("Complete True").pop_first().unwrap();
    fleet.set_pods(&names([&crashed]), "v2", PodState::Failing);
    fleet.reach(&[("Complete True", 5), ("Progressing False", 4), ("Waiting True", 21)]);
    fleet.set_pods(&starting, "v2", PodState::Ready);
    fleet.rest_at(&[("Complete True", 8), ("Progressing False", 1), ("Waiting True", 21)]);
    assert_eq!(fleet.ever_had("v2").len(), 9);
}

#[test]
fn each_shard_has_its_own_slots() {
    let mut fleet = Fleet::simulated("shards", 12);
    fleet.deploy(Release { shards: Some(2), ..Release::of("broken").with_default_slots() });
    fleet.rest_at(&[("Progressing False", 2), ("Waiting True", 10)]);
    fleet.deploy(Release { shards: Some(2), ..Release::of("v2").with_default_slots() });
    fleet.reach(&[("Complete True", 12)]);
    assert_eq!(fleet.ever_had("broken").len(), 2);
}
