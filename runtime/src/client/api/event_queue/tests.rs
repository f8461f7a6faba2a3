use super::*;
use serde_json::{Value, json};

fn event(name: &str) -> Event {
    event_with(name, "Normal", "")
}

fn event_with(name: &str, type_: &'static str, note: &str) -> Event {
    let pod = json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"namespace": "web", "name": name, "uid": "u"}});
    Event::new(&serde_json::from_value::<DynamicObject>(pod).unwrap(), type_, "Synced", "Sync", note)
}

/// Runs a job in virtual time. The first requests fail with `codes`. Returns "second method series.count" for each request.
fn drain(queue: &Arc<EventQueue>, now: &mut Instant, codes: &[u16]) -> Vec<String> {
    let start = *now;
    let mut job = queue.job().unwrap();
    let mut requests = Vec::new();
    assert!(queue.job().is_none(), "one job at a time");
    while let Some(step) = job.step(*now) {
        match step {
            EventStep::Sleep(delay) => *now += delay,
            EventStep::Write(operation) => {
                let request = operation.request();
                let code = codes.get(requests.len()).copied().unwrap_or(200);
                let reason = if code == 409 { "AlreadyExists" } else { "" };
                let status = json!({"kind": "Status", "reason": reason, "details": {"name": request.name}});
                let body: Value = serde_json::from_slice(&request.body).unwrap();
                let second = (*now - start).as_secs();
                requests.push(format!("{second} {} {}", request.verb.method(), body["series"]["count"]));
                job.finish(request.read(code, status.to_string().as_bytes()).err(), *now);
            }
        }
    }
    requests
}

#[test]
fn repeated_events_form_a_series_with_few_writes() {
    let queue = EventQueue::new("test", "");
    let mut now = Instant::now();
    for (repeats, expected) in [(1, "0 POST null"), (1, "0 PATCH 2"), (98, "10 PATCH 100")] {
        (0..repeats).for_each(|_| queue.record(event(""), now));
        assert_eq!(drain(&queue, &mut now, &[]), [expected]);
    }
    queue.record(event(""), now);
    assert!(!queue.flush());
    assert_eq!(drain(&queue, &mut now, &[404]), ["0 PATCH 101", "0 POST 101"]);
    assert!(queue.flush());
    now += 2 * SERIES_TIMEOUT;
    queue.record(event(""), now);
    assert_eq!(drain(&queue, &mut now, &[]), ["0 POST null"]);
}

#[test]
fn event_writes_are_retried_a_bounded_number_of_times_unless_rejected() {
    for (codes, requests, dropped) in [(&[503, 409][..], 3, 0), (&[403], 1, 1), (&[503; 20], 12, 1)] {
        let queue = EventQueue::new("test", "");
        let mut now = Instant::now();
        queue.record(event(""), now);
        assert_eq!((drain(&queue, &mut now, codes).len(), queue.dropped()), (requests, dropped));
    }
}

#[test]
fn event_queue_is_bounded_and_survives_a_cancelled_job() {
    let queue = EventQueue::new("test", "");
    let mut now = Instant::now();
    for round in 1..=3 {
        (0..=MAX_PENDING).for_each(|index| queue.record(event(&format!("{round} {index}")), now));
        assert!(matches!(queue.job().unwrap().step(now), Some(EventStep::Write(_))));
        assert_eq!((drain(&queue, &mut now, &[]).len(), queue.dropped()), (MAX_PENDING, round));
        assert!(queue.state.lock().series.len() <= MAX_SERIES);
    }
}

#[test]
fn distinct_events_are_limited_per_object_and_type() {
    let queue = EventQueue::new("test", "");
    let mut now = Instant::now();
    let flood = |ids: std::ops::Range<u32>, now| {
        ids.for_each(|id| queue.record(event_with("a", "Warning", &format!("request id {id}")), now));
    };
    flood(0..5000, now);
    assert_eq!((drain(&queue, &mut now, &[]).len(), queue.dropped()), (25, 4975));
    flood(0..1, now);
    queue.record(event_with("a", "Normal", ""), now);
    queue.record(event_with("b", "Warning", ""), now);
    assert_eq!(drain(&queue, &mut now, &[]), ["0 PATCH 2", "0 POST null", "0 POST null"]);
    now += Duration::from_secs(10 * 60);
    flood(100..200, now);
    assert_eq!(drain(&queue, &mut now, &[]).len(), 2);
}

#[test]
fn abandoned_events_are_counted_and_the_queue_stays_usable() {
    let queues = EventQueues::default();
    let queue = EventQueue::new("test", "");
    let mut now = Instant::now();
    queues.register(&queue);
    ["a", "b"].into_iter().for_each(|name| queue.record(event(name), now));
    let mut job = queue.job().unwrap();
    assert!(matches!(job.step(now), Some(EventStep::Write(_))));
    queues.abandon();
    job.finish(None, now);
    assert_eq!((queue.dropped(), job.step(now).is_none()), (2, true));
    queue.record(event("a"), now);
    assert_eq!(drain(&queue, &mut now, &[]), ["0 POST null"]);
}

#[test]
fn ended_series_are_freed_and_unwritten_ones_are_kept() {
    let queue = EventQueue::new("test", "");
    let mut now = Instant::now();
    queue.record(event("written"), now);
    drain(&queue, &mut now, &[]);
    queue.record(event("unwritten"), now);
    now += 2 * SERIES_TIMEOUT;
    queue.record(event("new"), now);
    assert_eq!(queue.state.lock().series.len(), 2);
    assert_eq!(drain(&queue, &mut now, &[]), ["0 POST null"; 2]);
}
