//! The children of a parent that waits.

use super::*;

#[test]
fn never_wait_child_is_applied_although_the_revision_changes_it() {
    let mut fleet = Fleet::simulated("never-wait", 6);
    fleet.deploy(Release { changes_certificate: true, certificate_never_waits: true, ..Release::of("broken") });
    fleet.reach(STOPPED);
    for serial in ["1", "2"] {
        fleet.set("serial", serial);
        fleet.rest_at(STOPPED);
        for name in fleet.all() {
            assert_eq!(fleet.site.get("configmaps", &format!("{name}-tls"))["data"]["value"], format!("der{serial}"));
        }
    }
    assert_eq!(fleet.ever_had("broken").len(), 2);
}

#[test]
#[ignore = "heavy"]
fn heavy_deleted_service_after_the_stateful_set_is_restored_or_reported() {
    let mut fleet = Fleet::simulated("service", 6);
    fleet.deploy(Release::of("broken"));
    fleet.rest_at(STOPPED);
    let name = fleet.in_state("Waiting True").pop_first().unwrap();
    let before = fleet.site.get("services", &name);
    for _ in 0..2 {
        fleet.delete(Service::resource(), &name);
        until("the Service", || !fleet.site.get("services", &name).is_null());
        fleet.rest_at(STOPPED);
        let after = fleet.site.get("services", &name);
        for member in ["/spec", "/metadata/annotations", "/metadata/ownerReferences"] {
            assert_eq!(after.pointer(member), before.pointer(member));
        }
    }

    // The next process has never seen the Service.
    fleet.stop();
    fleet.delete(Service::resource(), &name);
    fleet.deploy(Release::of("broken"));
    fleet.rest_at(&[("Progressing False", 2), ("Waiting False", 1), ("Waiting True", 3)]);
    fleet.site.await_ready(&name, &format!("False AwaitingRepair: Service/{name} is missing"));
    fleet.deploy(Release::of("v1"));
    fleet.reach(&[("Complete True", 6)]);
    assert!(!fleet.site.get("services", &name).is_null());
    assert_eq!(fleet.ever_had("broken").len(), 2);
}

#[test]
fn deleted_stateful_set_of_a_waiting_parent_is_reported() {
    let mut fleet = Fleet::simulated("deleted-set", 6);
    fleet.deploy(Release::of("broken"));
    fleet.rest_at(STOPPED);
    let name = fleet.in_state("Waiting True").pop_first().unwrap();
    fleet.delete(StatefulSet::resource(), &name);
    fleet.rest_at(&[("Progressing False", 2), ("Waiting False", 1), ("Waiting True", 3)]);
    fleet.site.await_ready(&name, &format!("False AwaitingRepair: StatefulSet/{name} is missing"));
    assert_eq!(fleet.ever_had("broken").len(), 2);
}
