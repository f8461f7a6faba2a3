//! The lists of Events of many workloads whose Pods stay in `ContainerCreating`.

use super::*;
use crate::view::metadata;

#[derive(Default)]
struct Parent {
    inquiry: Inquiry,
    /// The seconds of its requests.
    pod_lists: Vec<u64>,
    event_lists: Vec<u64>,
    explained_at: Option<u64>,
}

#[derive(Default)]
struct Fleet {
    parents: Vec<Parent>,
    timers: BTreeSet<(Time, usize)>,
    limits: RefCell<Limits>,
    /// The control, in which no list of Events is skipped.
    is_unlimited: bool,
    /// The second from which the Pods have an Event.
    first_event: u64,
}

impl Fleet {
    fn add(&mut self, second: u64, count: usize) {
        for _ in 0..count {
            self.timers.insert((Time::from_millis(second * 1000), self.parents.len()));
            self.parents.push(Parent::default());
        }
    }

    fn run_until(&mut self, end: u64) {
        let set = set();
        let pods = [pod(&json!({}), &waiting("ContainerCreating", ""))];
        while self.timers.first().is_some_and(|(due, _)| *due < Time::from_millis(end * 1000)) {
            let (now, index) = self.timers.pop_first().unwrap();
            let second = now.since(Time::ZERO).as_secs();
            let pace = (now, &self.limits);
            let parent = &mut self.parents[index];
            parent.inquiry.unready(now, metadata(&set));
            let delay = parent.inquiry.delay(now, &pace);
            self.timers.insert((now + delay.unwrap_or_default(), index));
            if delay.is_some() {
                continue;
            }

            if parent.inquiry.events_of().is_some() {
                parent.event_lists.push(second);
                let event = (second >= self.first_event).then(|| event(second, "FailedMount", "no such Secret"));
                list(&mut parent.inquiry, now, &set, event.as_slice());
            } else {
                parent.pod_lists.push(second);
                list(&mut parent.inquiry, now, &set, &pods);
            }
            if !self.is_unlimited {
                parent.inquiry.limit_events(now, &pace);
            }

            if parent.inquiry.message.ends_with("no such Secret") {
                parent.explained_at.get_or_insert(second);
            } else {
                assert_eq!(parent.explained_at, None, "a known cause is lost");
            }
        }
    }

    fn longest_time_without_pod_list(&self) -> u64 {
        let pairs = self.parents.iter().flat_map(|parent| parent.pod_lists.windows(2));
        pairs.map(|pair| pair[1] - pair[0]).max().unwrap()
    }
}

/// Returns a fleet and its control.
fn compare(parents: usize, seconds: u64) -> [Fleet; 2] {
    [false, true].map(|is_unlimited| {
        let mut fleet = Fleet { is_unlimited, ..Fleet::default() };
        fleet.add(0, parents);
        fleet.run_until(seconds);
        fleet
    })
}

#[test]
fn event_lists_of_a_few_workloads_do_not_wait() {
    for first_event in [0, 40, 120] {
        let [fleet, control] = [false, true].map(|is_unlimited| {
            let mut fleet = Fleet { is_unlimited, first_event, ..Fleet::default() };
            fleet.add(0, 5);
            fleet.run_until(1800);
            fleet
        });
        for (parent, control) in fleet.parents.iter().zip(&control.parents) {
            assert!(parent.explained_at.is_some());
            assert_eq!(parent.event_lists, control.event_lists, "{first_event}");
        }
    }
}

#[test]
fn event_lists_of_many_workloads_take_turns_and_do_not_delay_pod_lists() {
    let [fleet, control] = compare(200, 2100);
    for end in (60..=2100).step_by(60) {
        let lists = fleet.parents.iter().flat_map(|parent| &parent.event_lists).filter(|second| **second < end);
        assert!(lists.count() as u64 <= 20 + end / 10, "until {end}");
    }
    assert!(fleet.parents.iter().all(|parent| parent.explained_at.is_some() && parent.event_lists.len() <= 2));
    assert!(fleet.longest_time_without_pod_list() <= control.longest_time_without_pod_list());
}

#[test]
fn event_lists_do_not_wait_for_recovered_workloads() {
    let [mut fleet, _] = compare(200, 300);
    fleet.timers.clear();
    for parent in &mut fleet.parents {
        parent.inquiry.ready();
    }
    fleet.add(330, 1);
    fleet.run_until(400);
    assert_eq!(fleet.parents[200].explained_at, Some(340));
}

#[test]
fn event_lists_go_on_when_the_waiting_parents_are_paused() {
    let [mut fleet, _] = compare(200, 300);
    fleet.timers.clear();
    fleet.add(300, 1);
    fleet.run_until(800);
    assert!(fleet.parents[200].explained_at.is_some());
}
