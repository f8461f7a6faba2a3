use super::*;
use informer_core::time::{Duration, Time};

/// The rival that has taken this member of the spec.
fn rival(member: &str) -> Rival {
    let desired = desired(child(json!({"spec": {member: 1}})));
    let mut live = applied(&desired, json!({}));
    add_entry(&mut live, entry("gitops", "Update", json!({"f:spec": {format!("f:{member}"): {}}})));
    desired.rival(&parent(), &live)
}

#[test]
fn rival_is_named_with_its_field() {
    assert_eq!(rival("a").to_string(), r#"the field manager "gitops" changes spec.a"#);
    let desired = desired(child(json!({"spec": {"a": 1}})));
    let removed = desired.rival(&parent(), &applied(&desired, json!({})));
    assert_eq!(removed.to_string(), "another client changes or removes spec.a");
    assert_eq!(desired.rival(&parent(), &Value::Null).to_string(), "another client deletes it");
}

#[test]
fn repairs_of_one_field_slow_down_to_a_limit_and_never_stop() {
    let mut now = Time::ZERO;
    let mut writes = Rewrites::add(None, now, Some(1), Some(rival("a")));
    let mut delays = Vec::new();
    let mut reports = 0;
    for _ in 0..13 {
        let delay = writes.delay(now, &rival("a")).unwrap_or_default();
        assert_eq!(writes.delay(now, &rival("other")), None);
        now = now + delay;
        assert_eq!(writes.delay(now, &rival("a")), None);
        writes = Rewrites::add(Some(writes), now, Some(1), Some(rival("a")));
        delays.push(delay.as_millis());
        reports += usize::from(writes.is_newly_flagged());
    }
    assert_eq!(delays, [0, 0, 0, 0, 500, 1_000, 2_000, 4_000, 8_000, 16_000, 30_000, 30_000, 30_000]);
    assert_eq!((reports, writes.flagged(now), writes.flagged(now + Duration::from_secs(600))), (1, Some(14), None));
    let after_spec_change = Rewrites::add(Some(writes), now, Some(2), Some(rival("a")));
    assert_eq!((after_spec_change.delay(now, &rival("a")), after_spec_change.flagged(now)), (None, None));
}

#[test]
fn edits_of_different_fields_and_own_changes_are_not_delayed() {
    let rivals = (0..20).map(|number| Some(rival(&format!("field{number}"))));
    let mut writes = None;
    for rival in rivals.chain([None, None]) {
        let added = Rewrites::add(writes, Time::ZERO, None, rival.clone());
        assert_eq!(rival.and_then(|rival| added.delay(Time::ZERO, &rival)), None);
        writes = Some(added);
    }
}
