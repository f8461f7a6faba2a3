use super::assign::assign;
use super::*;
use crate::leader::{Input, Output, Request, Response};
use informer_core::object::Version;
use informer_core::time::Duration;

fn at(seconds: u64) -> Time {
    Time::from_millis(seconds * 1_000)
}

fn lease(name: &str, holder: &str, version: u64) -> (String, Record) {
    let version = Version::new(&format!("{version}"));
    (format!("op-key-{name}"), Record { version, holder: holder.into(), duration: Duration::from_secs(15) })
}

fn load(view: &Assignment) -> usize {
    Shard::all(ShardBy::Key, view.shards).filter(|shard| view.is_assigned(*shard)).count()
}

#[test]
fn every_shard_is_assigned_and_loads_differ_by_at_most_one() {
    let names = ["a", "b", "c", "d", "e", "f", "g"];
    for (shards, replicas) in (1..40).flat_map(|shards| (1..=7).map(move |replicas| (shards, replicas))) {
        let owners = assign(shards, &names[..replicas].iter().copied().collect());
        let loads = || names[..replicas].iter().map(|name| owners.values().filter(|owner| *owner == name).count());
        assert_eq!(owners.len(), usize::from(shards));
        assert!(loads().max().unwrap() - loads().min().unwrap() <= 1, "{owners:?}");
    }
}

#[test]
fn most_shards_stay_when_a_replica_joins() {
    let before = assign(60, &["a", "b", "c", "d"].into());
    let after = assign(60, &["a", "b", "c", "d", "e"].into());
    assert!((0..60).filter(|shard| before[shard] != after[shard]).count() <= 24, "12 have to move");
}

#[test]
fn shards_of_a_dead_member_are_claimed_after_one_lease_duration() {
    let mut view = Assignment::new("op", ShardBy::Key, 4, "a");
    let shard = lease("4-shard-0", "b", 1);
    for (sent, received, expected) in [(0, 1, 2), (15, 16, 2), (16, 16, 4)] {
        view.listed(
            at(sent),
            at(received),
            [lease("4-member-a", "a", sent), lease("4-member-b", "b", 1), shard.clone()],
        );
        assert_eq!(load(&view), expected, "at {sent}");
    }
    assert!(view.departed().eq(["op-key-4-member-b"]));

    for (version, claims) in [(1, true), (2, false)] {
        let mut election = view.election(&shard.0, Timing::default(), 0);
        assert!(matches!(election.poll_output(), Output::Send { request: Request::Get, .. }));
        election.handle(at(16), Input::Response(Response::Lease(lease("4-shard-0", "b", version).1)));
        assert_eq!(matches!(election.poll_output(), Output::Send { request: Request::Update(_), .. }), claims);
    }
}

#[test]
fn only_one_layout_is_assigned_shards() {
    let members = [lease("6-member-a", "a", 1), lease("4-member-b", "b", 1), lease("4-member-c", "c", 1)];
    for (live, expected) in [(0, [0, 0, 0]), (1, [6, 0, 0]), (2, [6, 0, 0]), (3, [0, 2, 2])] {
        let loads = [(6, "a"), (4, "b"), (4, "c")].map(|(shards, identity)| {
            let mut view = Assignment::new("op", ShardBy::Key, shards, identity);
            view.listed(at(0), at(0), members[..live].to_vec());
            load(&view)
        });
        assert_eq!(loads, expected);
    }
}

#[test]
fn shard_starts_after_a_later_list_shows_no_holder_of_another_layout() {
    let mut view = Assignment::new("op", ShardBy::Key, 4, "a");
    view.listed(at(1), at(3), [lease("4-shard-1", "b", 1), lease("6-shard-5", "", 1)]);
    assert_eq!(view.listed_at(), at(1));
    assert_eq!([0, 1, 2].map(|acquired| view.may_start(at(acquired))), [true, false, false]);
    for (sent, received, may_start) in [(4, 5, false), (19, 21, false), (21, 21, true)] {
        view.listed(at(sent), at(received), [lease("6-shard-5", "c", 2)]);
        assert_eq!(view.may_start(at(2)), may_start, "at {sent}");
    }
}

#[test]
fn only_a_listed_lease_without_a_holder_is_released() {
    let mut view = Assignment::new("op", ShardBy::Key, 4, "a");
    for now in [0, 60] {
        view.listed(at(now), at(now), [lease("4-shard-0", "", 1), lease("4-shard-1", "b", 1)]);
        let released = Shard::all(ShardBy::Key, 3).map(|shard| view.is_released(&view.shard_lease(shard)));
        assert!(released.eq([true, false, false]), "at {now}");
    }
}

#[test]
fn lease_names_are_those_of_the_released_format() {
    let view = Assignment::new("op", ShardBy::Uid, 12, "a");
    let shard = Shard::all(ShardBy::Uid, 12).last().unwrap();
    assert_eq!([view.shard_lease(shard), format!("{shard}")], ["op-uid-12-shard-11", "shard-11"]);
    assert_eq!(view.member_lease(0xab), "op-uid-12-member-00000000000000ab");
}

#[test]
fn outage_does_not_count_against_members() {
    let mut view = Assignment::new("op", ShardBy::Key, 4, "a");
    let leases = |version| [lease("4-member-a", "a", version), lease("4-member-b", "b", 1), lease("4-shard-0", "b", 1)];
    view.listed(at(0), at(0), leases(1));
    for sent in [2, 30] {
        outage::list_failed(&mut view, at(sent));
    }
    view.listed(at(60), at(60), leases(1));
    assert_eq!((load(&view), view.departed().count()), (2, 0));
    assert_eq!(view.holder("op-key-4-shard-0"), None, "a shard's Lease expires as usual");
    view.listed(at(73), at(73), leases(2));
    assert_eq!(load(&view), 4);
}

#[test]
fn replica_is_alone_once_a_list_shows_no_other_live_member_of_any_layout() {
    let mut view = Assignment::new("op", ShardBy::Key, 4, "a");
    assert!(!members::is_alone(&view));
    for (time, expected) in [(1, false), (15, false), (16, true)] {
        let leases = [lease("4-member-a", "a", time), lease("8-member-b", "b", 1), lease("4-member-c", "", 1)];
        view.listed(at(time), at(time), leases);
        assert_eq!(members::is_alone(&view), expected, "at {time}");
    }
}
