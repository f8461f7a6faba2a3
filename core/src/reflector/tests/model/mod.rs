//! Runs real informers against a model of kube-apiserver in virtual time, to check the reflector's rules together.
//!
//! ```text
//! history ──► server ──► informers ──┐
//!                └─────► plain ──────┴──► oracles, apart from their exceptions
//! ```
//!
//! `MODEL_SEEDS=START..END` selects the random histories. A failure prints its troubles and one informer's requests.

mod bounds;
mod cases;
mod exceptions;
mod history;
mod informers;
mod oracles;
mod plain;
mod server;
mod trace;

use core::ops::Range;
use history::History;
use std::collections::BTreeMap;
use std::prelude::rust_2024::*;
use std::println;

fn seeds() -> Range<u64> {
    let Ok(range) = std::env::var("MODEL_SEEDS") else { return bounds::DEFAULT_SEEDS };
    let (start, end) = range.split_once("..").expect("MODEL_SEEDS is START..END");
    start.parse().unwrap()..end.parse().unwrap()
}

#[test]
fn random_histories_do_no_harm() {
    let mut failed = Vec::new();
    let mut excused = BTreeMap::<_, bounds::Excused>::new();
    for seed in seeds() {
        let history = History::random(seed);
        let traces = informers::run(&history);
        for finding in oracles::check(&history, &traces) {
            let Some(exception) = exceptions::find(&history, &finding, &traces[finding.namespace]) else {
                println!("seed {seed}: {finding:?}\n{history}{}", traces[finding.namespace]);
                failed.push(seed);
                break;
            };
            *excused.entry(exception).or_default().entry(seed).or_default() += 1;
        }
    }
    let mut exceeded = Vec::new();
    for (exception, by_seed) in excused {
        println!("{exception:?} in {} histories; findings by seed: {by_seed:?}", by_seed.len());
        exceeded.extend(bounds::exceeded(exception, &by_seed));
    }
    assert_eq!(failed, [0_u64; 0], "these seeds fail");
    assert!(exceeded.is_empty(), "exceptions excuse more than bounds.rs allows:\n{}", exceeded.join("\n"));
}
