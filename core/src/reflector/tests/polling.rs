//! Resources that cannot be watched.

use super::harness::{World, list};
use crate::reflector::Phase;

#[test]
fn resource_without_versions_is_polled_and_only_changes_are_notified() {
    let mut world = World::streaming();
    world.add_handler(1, None);
    world.send_response(405, "");
    let both = list("", &[("a", ""), ("b", "")]);
    world.send_response(200, &both);
    assert_eq!(world.delivered(1), ["added ns/a@ by List", "added ns/b@ by List"]);
    let changed = list("", &[("a", "")]).replace(r#""name":"a""#, r#""name":"a","labels":{"x":"y"}"#);
    for (body, notified) in [
        (both, ""),
        (changed.clone(), "deleted ns/b@ (final state unknown) by Relist, updated ns/a@ (was ) by Relist"),
        (changed, ""),
        (list("", &[]), "deleted ns/a@ (final state unknown) by Relist"),
    ] {
        assert_eq!((world.phase(), world.informer.health().degraded_since), (Phase::Polling, None));
        assert!((30..38).contains(&world.wake().as_secs()));
        assert_eq!(world.request(), "/api/v1/pods?limit=500");
        world.send_response(200, &body);
        assert_eq!(world.delivered(1).join(", "), notified);
    }
    assert_eq!(world.reasons(), ["streaming 405 MethodNotAllowed"]);
}

#[test]
fn list_without_a_version_never_replaces_a_versioned_cache() {
    let mut world = World::opening();
    world.send_response(405, "");
    world.back_off(800);
    world.send_response(200, &list("", &[]));
    assert_eq!(world.failure().reason, "Undecodable");
    assert_eq!(world.stored(), ["ns/a@4"]);
}

#[test]
fn item_without_a_version_in_a_versioned_list_is_quarantined() {
    let mut world = World::listing();
    world.send_response(200, &list("5", &[("a", ""), ("b", "4")]));
    assert_eq!(world.stored(), ["ns/b@4"]);
    assert!(world.failure().quarantined);
}

#[test]
fn rejected_watches_lead_to_polling_until_one_is_accepted() {
    let mut world = World::opening();
    for round in 0..6 {
        world.send_response(405, "");
        assert_eq!(world.phase(), if round < 3 { Phase::Backoff } else { Phase::Polling });
        world.wake();
        world.send_response(200, &list("5", &[("a", "4")]));
    }
    world.head(200);
    assert_eq!((world.phase(), world.failures.len()), (Phase::Watching, 3));
}
