//! Compares `Readiness::of` with a collection of objects and verdicts that is kept outside the project.
//!
//! `INFORMER_READINESS_FIXTURES` names its folder. `CLASS.jsonl` has one `{"id", "object"}` on each line. `expected.tsv` has a
//! header, and then the id, class, kind, another tool's verdict, and `ready`, `not-ready` or `either`.
//! `INFORMER_READINESS_DISPUTED` lists the ids whose expected verdict is wrong, separated by spaces.

extern crate std;

use super::*;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use std::path::Path;
use std::{env, fs, println};

/// Each verdict of these classes must be reached. Those of `other` are only counted.
const REQUIRED: [&str; 2] = ["built-in", "common"];

#[test]
#[ignore = "needs INFORMER_READINESS_FIXTURES"]
fn fixtures_get_their_expected_verdicts() {
    let Some(folder) = env::var_os("INFORMER_READINESS_FIXTURES") else {
        return println!("skipped: INFORMER_READINESS_FIXTURES is not set");
    };
    let read = |name: &str| fs::read_to_string(Path::new(&folder).join(name)).unwrap();
    let disputed = env::var("INFORMER_READINESS_DISPUTED").unwrap_or_default();
    let table = read("expected.tsv");
    let rows = table.lines().skip(1).map(|line| line.split('\t').collect::<Vec<_>>());
    let verdicts: BTreeMap<_, _> = rows.map(|row| (row[0], row[4])).collect();

    let mut wrong = Vec::new();
    for class in REQUIRED.into_iter().chain(["other"]) {
        let mut counts = BTreeMap::new();
        for line in read(&format!("{class}.jsonl")).lines() {
            let fixture: Value = serde_json::from_str(line).unwrap();
            let id = text(&fixture["id"]);
            let readiness = Readiness::of(&fixture["object"]);
            let actual = if readiness.is_ready() { "ready" } else { "not-ready" };
            *counts.entry((verdicts[id], actual)).or_insert(0) += 1;
            if ![actual, "either"].contains(&verdicts[id]) {
                println!("{class}: {id} is {actual} ({})", readiness.reason());
                if REQUIRED.contains(&class) && !disputed.split(' ').any(|disputed| disputed == id) {
                    wrong.push(id.to_string());
                }
            }
        }
        println!("total of {class}, by expected and actual verdict: {counts:?}");
    }
    assert_eq!(wrong, [""; 0]);
}
