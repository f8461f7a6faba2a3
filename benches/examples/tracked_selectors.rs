//! Measures how long it takes to find the dependants of an event when each key has read its own label selector.
//!
//! ```sh
//! cargo run --profile bench -p informer-benches --example tracked_selectors
//! ```

use informer_core::{Key, LossyObjectMeta};
use informer_operator::__private::controller::{Dependencies, Query};
use std::error::Error;
use std::time::Instant;

const KEYS: [usize; 4] = [100, 1_000, 10_000, 100_000];
const EVENTS: usize = 1_000;
const ROUNDS: usize = 7;

/// A selector, and the labels of an object that it matches. `#` stands for the number of a key.
const CASES: [(&str, &str); 4] = [
    ("app=a#", r#"{"app": "a#", "tier": "web"}"#),
    ("app in (a#,b#)", r#"{"app": "a#", "tier": "web"}"#),
    ("own-#=yes", r#"{"own-#": "yes", "tier": "web"}"#),
    ("own-#", r#"{"own-#": "yes", "tier": "web"}"#),
];

/// Returns the median of the nanoseconds per event.
fn measure(selector: &str, labels: &str, keys: usize) -> Result<f64, Box<dyn Error>> {
    let mut dependencies = Dependencies::new(1);
    for number in 0..keys {
        let name = number.to_string();
        let query = Query::Selector("ns".into(), selector.replace('#', &name).parse()?);
        dependencies.register(&Key::new("ns", &name), query);
    }
    let mut objects = Vec::new();
    for event in 0..EVENTS {
        let labels = serde_json::from_str(&labels.replace('#', &(event * keys / EVENTS).to_string()))?;
        objects.push(LossyObjectMeta { labels, ..Default::default() });
    }

    let key = Key::new("ns", "object");
    let mut times = Vec::new();
    for _ in 0..ROUNDS {
        let mut affected = Vec::with_capacity(EVENTS);
        let start = Instant::now();
        for object in &objects {
            // An update has an old and a new state.
            dependencies.affected(key.borrowed(), [object, object].into_iter(), |_, _| {}, &mut affected);
        }
        times.push(start.elapsed().as_nanos() as f64 / EVENTS as f64);
        assert_eq!(affected.len(), EVENTS);
    }
    times.sort_by(f64::total_cmp);
    Ok(times[ROUNDS / 2])
}

fn main() -> Result<(), Box<dyn Error>> {
    println!("ns per event, medians of {ROUNDS} rounds");
    println!("{:<16}{}", "keys", KEYS.map(|keys| format!("{keys:>10}")).concat());
    for (selector, labels) in CASES {
        print!("{selector:<16}");
        for keys in KEYS {
            print!("{:>10.0}", measure(selector, labels, keys)?);
        }
        println!();
    }
    Ok(())
}
