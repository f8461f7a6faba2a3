use super::*;
use alloc::format;
use alloc::vec::Vec;
use informer_core::object::Key;
use serde_json::{Value, json};

fn key() -> Key {
    Key::new("shop", "db")
}

fn set(replicas: u32, templates: &[&str]) -> Value {
    let templates = Vec::from_iter(templates.iter().map(|name| json!({"metadata": {"name": name}})));
    json!({"spec": {"replicas": replicas, "volumeClaimTemplates": templates}})
}

fn claims(set: &Value, is_terminating: bool) -> Vec<(ClaimUse, Claim)> {
    let bound = |(index, name)| (name, Claim { volume: format!("pv-{index}"), created: 0, is_terminating });
    SetClaims::of(&key(), set).iter().take(2 * MAX_CLAIMS).enumerate().map(bound).collect()
}

#[test]
fn rescue_keeps_every_volume_of_the_pod_that_it_deletes() {
    let mut set = set(2, &["data", "wal"]);
    set["spec"]["ordinals"]["start"] = 5.into();
    let message = rescue(&claims(&set, true)).unwrap();
    assert!(message.contains("patch pv pv-0 pv-1 -p '{") && message.contains("delete pod db-5 -n shop"), "{message}");
    assert!(message.ends_with("rescue the next one"), "{message}");
    assert_eq!(rescue(&claims(&set, false)), None);
}

#[test]
fn volume_record_has_format_1() {
    let mut record = VolumeRecord::parse("", "uid");
    record.observe(&key(), &set(1, &["data"]), &claims(&set(1, &["data"]), false));
    let message = record.message().unwrap();
    assert_eq!(message, "1 1a40c977 7529136a/8a1ca627=84983a2b");
    assert_eq!(VolumeRecord::parse(&format!("{message} later"), "uid").message(), record.message());
    assert_eq!(VolumeRecord::parse(&message, "restored").message(), None);
    assert_eq!(VolumeRecord::parse(&message.replacen('1', "2", 1), "uid").message(), None);
}

#[test]
fn volume_record_fits_a_condition() {
    let huge = set(u32::MAX, &["data", "wal"]);
    let mut record = VolumeRecord::parse("", "uid");
    record.observe(&key(), &huge, &claims(&huge, false));
    assert_eq!(record.message().unwrap().len(), 13_834);
}

#[test]
fn generated_secret_is_judged_by_its_note_and_not_by_its_restore() {
    let note = Generated { at: 600, parent_created: 300, predecessors: ["old".into()].into() }.text();
    assert_eq!(note, "1 1970-01-01T00:10:00Z 1970-01-01T00:05:00Z old");
    let mut secret =
        json!({"metadata": {"creationTimestamp": "2026-01-01T00:00:00Z", "annotations": {GENERATED: note}}});
    let judge = |secret: &Value, created, is_old_required| {
        NewSecret::judge(secret, &Claim { volume: "pv".into(), created, is_terminating: false }, &[], |_| {
            is_old_required
        })
    };
    assert_eq!(judge(&secret, 601, false), None);
    assert_eq!(judge(&secret, 599, true), None);
    assert_eq!(judge(&secret, 300, true), Some(NewSecret::Added));
    assert_eq!(judge(&secret, 299, true), Some(NewSecret::InheritsClaim));
    assert_eq!(judge(&secret, 599, false), Some(NewSecret::Replaces("old".into())));
    secret["metadata"]["ownerReferences"] = json!([{"controller": true}]);
    assert_eq!(judge(&secret, 299, false), Some(NewSecret::Added));
}

#[test]
fn secret_beside_an_inherited_password_is_only_added() {
    let secret = |name: &str, at, predecessors: &[&str]| {
        let predecessors = predecessors.iter().map(|name| (*name).into()).collect();
        let annotations = json!({GENERATED: Generated { at, parent_created: 300, predecessors }.text()});
        json!({"metadata": {"name": name, "creationTimestamp": "2026-01-01T00:00:00Z", "annotations": annotations}})
    };
    let claim = Claim { volume: "pv".into(), created: 100, is_terminating: false };
    let judge = |predecessors, old| NewSecret::judge(&secret("new", 600, predecessors), &claim, &[old], |_| true);
    assert_eq!(judge(&["old"], secret("old", 99, &[])), Some(NewSecret::Added));
    assert_eq!(judge(&["old"], json!({"metadata": {"name": "old"}})), Some(NewSecret::Added));
    assert_eq!(judge(&["old"], secret("old", 300, &[])), Some(NewSecret::InheritsClaim), "both are new");
    assert_eq!(judge(&["new", "old"], secret("old", 99, &[])), Some(NewSecret::InheritsClaim), "it was renewed");
    assert_eq!(judge(&[], secret("old", 99, &[])), Some(NewSecret::InheritsClaim), "the new parent has missed it");
}

#[test]
fn replaced_password_is_found_among_any_number_of_predecessors() {
    let predecessors = Vec::from_iter((0..40).map(|number| format!("password-{number}")));
    let note = Generated { at: 600, parent_created: 300, predecessors }.text();
    let secret = json!({"metadata": {"creationTimestamp": "2026-01-01T00:00:00Z", "annotations": {GENERATED: note}}});
    let claim = Claim { volume: "pv".into(), created: 599, is_terminating: false };
    let finding = NewSecret::judge(&secret, &claim, &[], |name| name != "password-39");
    assert_eq!(finding, Some(NewSecret::Replaces("password-39".into())));
}
