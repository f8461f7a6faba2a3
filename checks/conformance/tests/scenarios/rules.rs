//! `rules.tsv` is complete, the tests and scenarios that it names exist, and those scenarios name their rules.

use informer_conformance::rules::{self, Proof, Rule};
use informer_conformance::scenario::ScenarioFile;
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

/// The families of rules in file order: prefix, first number and last number.
const FAMILIES: [(&str, u32, u32); 6] =
    [("C", 1, 26), ("W", 0, 17), ("LIST-", 1, 8), ("WATCH-", 1, 6), ("DEC-", 1, 5), ("T", 1, 30)];
/// Numbers of the `B` rules (production bug reports) in the first part of the file.
const BUG_REPORTS: [u32; 47] = [
    3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 14, 16, 18, 19, 20, 22, 23, 24, 26, 29, 30, 31, 32, 33, 35, 36, 37, 39, 41, 43,
    50, 53, 54, 55, 57, 58, 59, 60, 61, 62, 63, 64, 65, 67, 68, 69, 73,
];
/// First and last number of the `T` rules (surprises in client-go) about queues, informers, handlers and factories.
const LATER_TRAPS: (u32, u32) = (31, 86);
/// Numbers of the covered `B` rules about caches, indexes, selectors, handlers, factories, queues and controllers.
const LATER_BUG_REPORTS: [u32; 84] = [
    49, 74, 75, 77, 78, 79, 80, 81, 83, 84, 85, 86, 87, 88, 89, 90, 91, 92, 93, 94, 95, 96, 97, 98, 99, 100, 102, 103,
    104, 105, 106, 107, 108, 109, 110, 112, 113, 114, 115, 116, 117, 118, 119, 120, 121, 122, 123, 124, 125, 126, 127,
    128, 129, 130, 131, 132, 133, 134, 135, 136, 137, 138, 139, 140, 142, 143, 144, 145, 147, 148, 149, 150, 151, 152,
    153, 154, 155, 157, 158, 161, 162, 163, 165, 166,
];
/// The number of `KW` rules (bugs in kube-rs's watcher).
const KUBE_RS_WATCHER: u32 = 24;
/// The number of `K` rules (bugs in kube-rs's client).
const KUBE_RS_CLIENT: u32 = 6;

fn crate_dir() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
}

fn all_rules() -> Vec<Rule> {
    rules::from_file(crate_dir().join("rules.tsv")).unwrap_or_else(|error| panic!("{error}"))
}

/// `about` of each scenario, by name.
fn abouts() -> BTreeMap<String, String> {
    let files = fs::read_dir(crate_dir().join("scenarios")).unwrap().map(|entry| entry.unwrap().path());
    let read = |file: PathBuf| {
        let file = ScenarioFile::from_file(&file).unwrap_or_else(|error| panic!("{error}"));
        if let ScenarioFile::Informer(scenario) = file { Some((scenario.name, scenario.about)) } else { None }
    };
    files.filter_map(read).collect()
}

/// Returns the rule codes at the start of an `about`.
fn rule_codes(about: &str) -> BTreeSet<&str> {
    let (ids, _) = about.split_once(':').unwrap_or_default();
    ids.split(", ").collect()
}

#[test]
fn rules_are_complete_and_in_order() {
    let mut want: Vec<_> = FAMILIES
        .iter()
        .flat_map(|(family, first, last)| (*first..=*last).map(move |number| format!("{family}{number}")))
        .collect();
    want.extend(BUG_REPORTS.map(|number| format!("B{number:03}")));
    want.extend((1..=KUBE_RS_WATCHER).map(|number| format!("KW{number}")));
    want.extend((1..=KUBE_RS_CLIENT).map(|number| format!("K{number}")));
    want.extend((LATER_TRAPS.0..=LATER_TRAPS.1).map(|number| format!("T{number}")));
    want.extend(LATER_BUG_REPORTS.map(|number| format!("B{number:03}")));
    let got: Vec<_> = all_rules().into_iter().map(|rule| rule.id).collect();
    assert_eq!(got, want);
}

#[test]
fn every_scenario_of_a_rule_names_it() {
    let abouts = abouts();
    for Rule { id, proofs, .. } in all_rules() {
        for proof in proofs {
            let Proof::Scenario(name) = proof else { continue };
            let about = abouts.get(&name).unwrap_or_else(|| panic!("{id}: there is no scenario {name}"));
            assert!(rule_codes(about).contains(id.as_str()), "{name}: about does not begin with {id}: {about:?}");
        }
    }
}

#[test]
fn every_rule_that_a_scenario_names_lists_it() {
    let rules: BTreeMap<_, _> = all_rules().into_iter().map(|rule| (rule.id, rule.proofs)).collect();
    for (name, about) in abouts() {
        let proof = Proof::Scenario(name.clone());
        for id in rule_codes(&about) {
            let listed = rules.get(id).is_none_or(|proofs| proofs.contains(&proof));
            assert!(listed, "{name} names rule {id}, but rules.tsv does not list it under that rule");
        }
    }
}

/// All Rust source under `path`.
fn source(path: &Path) -> String {
    match fs::read_dir(path) {
        Ok(entries) => entries.map(|entry| source(&entry.unwrap().path())).collect(),
        Err(_) if path.extension().is_some_and(|extension| extension == "rs") => fs::read_to_string(path).unwrap(),
        Err(_) => String::new(),
    }
}

#[test]
fn every_rule_has_a_scenario_or_a_test_that_exists() {
    let mut crates = BTreeMap::new();
    let groups = ["", "operator", "testing", "checks"].map(|group| crate_dir().join("../..").join(group));
    for folder in groups.iter().flat_map(|group| fs::read_dir(group).unwrap()).map(|entry| entry.unwrap().path()) {
        let manifest = fs::read_to_string(folder.join("Cargo.toml")).unwrap_or_default();
        if let Some(name) = manifest.lines().find_map(|line| line.strip_prefix("name = \"")?.strip_suffix('"')) {
            let source = source(&folder.join("src")) + &source(&folder.join("tests"));
            let functions = source.split("fn ").filter_map(|rest| Some(rest.split_once('(')?.0.to_owned()));
            crates.insert(name.replace('-', "_"), functions.collect::<BTreeSet<_>>());
        }
    }
    for Rule { id, proofs, .. } in all_rules() {
        assert!(!proofs.is_empty(), "{id} has no scenario or test");
        for proof in proofs {
            let Proof::Test(path) = proof else { continue };
            let name = path.split("::").next().unwrap();
            let function = path.rsplit("::").next().unwrap();
            assert!(crates.get(name).is_some_and(|known| known.contains(function)), "{id}: there is no test {path}");
        }
    }
}
