//! Consistency of the scenario files: they parse, their scripts fit their expectations, and their `clientGo` fields
//! agree with client-go's recorded outcomes.

use informer_conformance::expect::{ClientGo, RequestMatcher};
use informer_conformance::queue::compare_queue;
use informer_conformance::queue_runner::play;
use informer_conformance::recorded::{CLIENT_GO, differences};
use informer_conformance::scenario::{Scenario, ScenarioFile, Verb, When};
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

fn files(folder: &str) -> Vec<PathBuf> {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join(folder);
    let entries = std::fs::read_dir(&folder).unwrap_or_else(|error| panic!("{}: {error}", folder.display()));
    let mut files: Vec<_> = entries.map(|entry| entry.unwrap().path()).collect();
    files.retain(|file| file.extension().is_some_and(|extension| extension == "json"));
    files.sort();
    assert!(!files.is_empty(), "{} contains no JSON files", folder.display());
    files
}

fn every_scenario() -> Vec<ScenarioFile> {
    let read = |file: &PathBuf| ScenarioFile::from_file(file).unwrap_or_else(|error| panic!("{error}"));
    files("scenarios").iter().map(read).collect()
}

fn scenarios() -> Vec<Scenario> {
    let informer = |file| if let ScenarioFile::Informer(scenario) = file { Some(*scenario) } else { None };
    every_scenario().into_iter().filter_map(informer).collect()
}

#[test]
fn every_scenario_parses_and_has_description_and_expectations() {
    for file in files("scenarios") {
        let file = ScenarioFile::from_file(&file).unwrap_or_else(|error| panic!("{error}"));
        assert!(!file.name().is_empty());
        if let ScenarioFile::Informer(scenario) = file {
            let expect = &scenario.expect;
            assert!(!scenario.about.is_empty(), "{}: about is empty", scenario.name);
            assert!(
                !expect.handlers.is_empty() || expect.store.objects.is_some() || !expect.requests.is_empty(),
                "{}: has no expectations for requests, handlers or stored objects",
                scenario.name
            );
        }
    }
}

/// Returns true if some request could match both `when` and `want`.
fn compatible(when: &When, want: &RequestMatcher) -> bool {
    let agree = |one: &BTreeMap<String, Option<String>>, other: &BTreeMap<String, Option<String>>| {
        one.iter().all(|(name, value)| other.get(name).is_none_or(|other| other == value))
    };
    want.verb.is_none_or(|verb| verb == when.verb)
        && agree(&when.query, &want.query)
        && agree(&when.headers, &want.headers)
}

#[test]
fn every_expected_request_has_a_scripted_response() {
    for scenario in scenarios() {
        for (n, want) in scenario.expect.requests.iter().enumerate() {
            assert!(
                scenario.server.iter().any(|entry| compatible(&entry.when, want)),
                "{}: nothing in `server` matches expect.requests[{n}]",
                scenario.name
            );
        }
    }
}

#[test]
fn limited_responses_do_not_exceed_expected_request_count() {
    for scenario in scenarios() {
        let expect = &scenario.expect;
        for verb in [Verb::List, Verb::Watch] {
            let bounds = match verb {
                Verb::List => expect.request_count.list,
                Verb::Watch => expect.request_count.watch,
            };
            let limited: u64 =
                scenario.server.iter().filter(|entry| entry.when.verb == verb).filter_map(|entry| entry.times).sum();
            if let Some(bounds) = bounds {
                assert!(
                    limited <= bounds.max,
                    "{}: {limited} scripted responses to {verb}, but {bounds} requests",
                    scenario.name
                );
            }
        }
    }
}

/// Returns the folder of client-go's outcomes: the recorded ones, unless CI supplies fresh ones.
fn client_go_outcomes() -> PathBuf {
    match std::env::var_os("INFORMER_CLIENT_GO_OUTCOMES") {
        Some(folder) => folder.into(),
        None => Path::new(env!("CARGO_MANIFEST_DIR")).join(CLIENT_GO),
    }
}

/// The first column of the tables of differences in checks/conformance/differences.md.
fn named_deviations() -> Vec<String> {
    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("differences.md");
    let text = std::fs::read_to_string(&file).unwrap_or_else(|error| panic!("{}: {error}", file.display()));
    let rows = text.lines().filter_map(|line| line.strip_prefix("| "));
    let names = rows.filter_map(|row| row.split_once(" |")).filter(|(name, _)| *name != "Situation");
    let names: Vec<_> = names.map(|(name, _)| name.to_owned()).collect();
    assert!(names.len() > 10, "the table is missing: {names:?}");
    names
}

#[test]
fn client_go_fields_agree_with_recorded_outcomes() {
    let folder = client_go_outcomes();
    let hint = "play it with checks/peers/client-go/play, and set expect.clientGo";
    let mut failures = Vec::new();
    for file in every_scenario() {
        let name = file.name();
        let recorded = differences(&file, &folder).unwrap_or_else(|error| panic!("{error}"));
        match (file.client_go(), recorded) {
            (_, None) => failures.push(format!("{name}: no outcome in {}; {hint}", folder.display())),
            (None, Some(found)) => failures.push(format!("{name}: no clientGo field; {hint}; it differs in {found:?}")),
            (Some(ClientGo::Same), Some(found)) if !found.is_empty() => {
                failures.push(format!("{name}: marked as the same, but: {found:?}"));
            }
            (Some(ClientGo::Differs(why)), Some(found)) if found.is_empty() => {
                failures.push(format!("{name}: nothing differs any more, but it is marked: {why}"));
            }
            (Some(_), Some(_)) => {}
        }
    }
    assert!(failures.is_empty(), "{} failures:\n{}", failures.len(), failures.join("\n"));
}

#[test]
fn every_difference_to_client_go_is_documented() {
    let named = named_deviations();
    let mut used = BTreeSet::new();
    for file in every_scenario() {
        let Some(ClientGo::Differs(why)) = file.client_go() else { continue };
        for deviation in why.split("; ") {
            assert!(
                named.iter().any(|name| name == deviation),
                "{}: {deviation:?} is not a row in checks/conformance/differences.md",
                file.name()
            );
            used.insert(deviation.to_owned());
        }
    }
    let unused: Vec<_> = named.iter().filter(|name| !used.contains(*name)).collect();
    assert!(unused.is_empty(), "no scenario shows these rows of checks/conformance/differences.md: {unused:?}");
}

#[test]
fn every_recorded_outcome_belongs_to_a_scenario() {
    let names: Vec<_> = every_scenario().iter().map(|file| format!("{}.json", file.name())).collect();
    for file in files(CLIENT_GO) {
        let last = file.file_name().unwrap().to_str().unwrap();
        assert!(names.iter().any(|name| name == last), "{}: no scenario of that name", file.display());
    }
}

#[test]
fn the_cores_queue_meets_every_queue_scenario() {
    let mut played = 0;
    for file in files("scenarios") {
        let ScenarioFile::Queue(scenario) = ScenarioFile::from_file(&file).unwrap_or_else(|error| panic!("{error}"))
        else {
            continue;
        };
        let outcome = play(&scenario).unwrap_or_else(|error| panic!("{}: {error}", file.display()));
        assert_eq!(compare_queue(&scenario, &outcome, 0), [""; 0], "{}", scenario.name);
        played += 1;
    }
    assert!(played > 0, "no queue scenario was played");
}
