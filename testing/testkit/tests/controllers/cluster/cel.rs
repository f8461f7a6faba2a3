//! The simulator and a real server give the same verdicts on CEL rules.

use super::admission::{CRDS, definition, warnings};
use informer_testkit::Cluster;
use serde_json::{Value, json};
use std::path::{Path, PathBuf};

on_both_servers!(rules_give_their_verdicts);

/// Each line has `ok` or the end of the error, and then states of a `Thing` of `cel.yaml`. The verdict is about the last.
const CASES: &str = include_str!("cel.txt");

fn apply(cluster: &Cluster, name: &str, fields: &str) -> Result<(), informer_testkit::Error> {
    cluster.apply(&format!("{{apiVersion: a.io/v1, kind: Thing, metadata: {{name: {name}}}, {fields}}}"))
}

fn rules_give_their_verdicts(cluster: Cluster) {
    let crd = include_str!("cel.yaml");
    cluster.apply(&crd.replace("self < 10", "self < 100")).unwrap();
    apply(&cluster, "legacy", "small: [50]").unwrap();
    cluster.apply(crd).unwrap();
    // A real server takes a moment to use the new schema.
    assert!((0..10_000).any(|number| apply(&cluster, &format!("probe-{number}"), "small: [50]").is_err()));
    apply(&cluster, "legacy", "small: [50], class: a").expect("an unchanged value is not checked again");
    assert!(apply(&cluster, "a.b", "class: a").unwrap_err().to_string().ends_with("wrong name"));

    let mut wrong = Vec::new();
    for (number, line) in CASES.lines().enumerate() {
        let [expected, earlier @ .., last] = &line.split(" | ").collect::<Vec<_>>()[..] else { panic!("{line}") };
        let name = format!("case-{number}");
        for fields in earlier {
            apply(&cluster, &name, fields).expect(line);
        }
        let verdict = apply(&cluster, &name, last).map_or_else(|error| error.to_string(), |()| "ok".into());
        if !verdict.ends_with(expected) {
            wrong.push(format!("{line}\n    {verdict}"));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
fn unsupported_rules_warn_and_reject_nothing() {
    let nested = format!("{}true{}", "(".repeat(2_000), ")".repeat(2_000));
    let deepest = format!("{}1 > 0", "1+".repeat(2_040));
    let unparsed = ["self ==", "self.?a.hasValue()", &nested, &deepest.repeat(2)];
    let failing = ["isURL('a')", "type(1) == int && [1].all(i, v, v > 0)", "self.missing > 1", "Thing{a: 1} == self"];
    let rules: Value = unparsed.iter().chain(&failing).chain([&&*deepest]).map(|rule| json!({"rule": rule})).collect();
    let cluster = Cluster::simulated().unwrap();
    let crd = definition(json!({"spec": {"type": "object", "x-kubernetes-validations": rules}}));
    let thing = json!({"kind": "Thing", "metadata": {"name": "a"}, "spec": {}});
    for (path, object, rules) in [(CRDS, crd, unparsed), ("/apis/a.io/v1/namespaces/default/things", thing, failing)] {
        let warnings = warnings(&cluster, path, &object);
        assert_eq!(warnings.len(), rules.len(), "{warnings:#?}");
        assert!(rules.iter().all(|rule| warnings.concat().contains(&format!("`{rule:.200}`"))), "{warnings:#?}");
    }
}

fn manifests(folder: &Path) -> Vec<PathBuf> {
    let paths = folder.read_dir().unwrap().map(|entry| entry.unwrap().path());
    let files = paths.flat_map(|path| if path.is_dir() { manifests(&path) } else { vec![path] });
    files.filter(|path| path.extension().is_some_and(|it| it == "yaml")).collect()
}

#[test]
#[ignore = "needs the source of Gateway API 1.4 in GATEWAY_API"]
fn gateway_api_examples_get_their_verdicts() {
    let source = PathBuf::from(std::env::var_os("GATEWAY_API").expect("GATEWAY_API is set"));
    for channel in ["standard", "experimental"] {
        let cluster = Cluster::new().unwrap();
        for file in
            manifests(&source.join("config/crd").join(channel)).iter().filter(|it| !it.ends_with("kustomization.yaml"))
        {
            cluster.apply_file(file).unwrap();
        }
        let invalid = manifests(&source.join("hack/invalid-examples").join(channel));
        let valid = manifests(&source.join("examples").join(channel));
        println!("{channel}: {} invalid and {} valid files", invalid.len(), valid.len());
        assert!(!invalid.is_empty() && !valid.is_empty());
        let accepted: Vec<_> = invalid.iter().filter(|file| cluster.apply_file(file).is_ok()).collect();
        let rejected: Vec<_> = valid.iter().filter_map(|file| cluster.apply_file(file).err()).collect();
        assert!(accepted.is_empty() && rejected.is_empty(), "{accepted:#?} {rejected:#?}");
    }
}
