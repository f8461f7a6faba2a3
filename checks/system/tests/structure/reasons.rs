//! `docs/reasons.md` has exactly the reasons of the conditions and Events that the libraries write.

use crate::source::{first_column, libraries};
use std::collections::BTreeSet;

/// The code that takes a reason, and the position of that argument.
const CALLS: [(&str, usize); 10] = [
    ("Readiness::in_progress(", 0),
    ("Readiness::failed(", 0),
    ("Readiness::stage(", 0),
    ("Readiness::new(", 1),
    ("Readiness { reason: ", 0),
    ("Condition::new(", 2),
    ("\"reason\": ", 0),
    (".warn(", 0),
    ("Request::Warn { reason: ", 0),
    ("Event::warning(", 2),
];

/// Where the reasons come from if an argument is not a literal or a constant.
fn computed(source: &str, argument: &str) -> Vec<String> {
    let names_in = |start: &str, end: &str| {
        let (_, rest) = source.split_once(start).unwrap_or_else(|| panic!("the source has no {start}"));
        names(source, rest.split(end).next().unwrap())
    };
    match argument {
        "self.phase.name()" => names_in("str {\n        match self {\n            RolloutPhase::Complete => ", "}"),
        "failure.type_()" => names_in("const FAILURES: ", "];\n"),
        "obstacle.type_()" => names_in("const OBSTACLES: ", "];\n"),
        r#"&format!("Not{name}")"# => {
            let mut types = [names_in("const SUMMARIES: ", "];\n"), names_in("const PREREQUISITES: ", "];\n")].concat();
            let (_, required) = source.split_once("fn required_conditions(").unwrap();
            for list in required.split("\n}").next().unwrap().split("=> ").skip(1) {
                types.extend(names(source, list.lines().next().unwrap()));
            }
            types.iter().map(|name| format!("Not{name}")).collect()
        }
        "obstacle_reason" => names_in("let (obstacle_reason, ", "let command"),
        // These pass on a reason that was given elsewhere.
        "reason" | "&reason" | "reason.into()" | "warning.reason()" | "why.reason()" | "&self.reason"
        | "&readiness.reason" => Vec::new(),
        _ if argument.starts_with(r#"{"type": "string""#) => Vec::new(), // the schema of a condition
        _ => panic!("this test does not know which reasons `{argument}` can be"),
    }
}

/// The string literals in CamelCase in `code`, and the values of its constants.
fn names(source: &str, code: &str) -> Vec<String> {
    let is_camel_case =
        |text: &&str| text.starts_with(char::is_uppercase) && text.chars().all(|c| c.is_ascii_alphanumeric());
    let literals = code.split('"').skip(1).step_by(2).filter(is_camel_case);
    let words = code.split(|c: char| !c.is_alphanumeric() && c != '_');
    let constants = words.filter(|word| word.starts_with(char::is_uppercase)).filter_map(|word| {
        let (_, rest) = source.split_once(&format!("const {word}: &str = \""))?;
        rest.split('"').next()
    });
    literals.chain(constants).map(String::from).collect()
}

/// The argument at `position` of the list with which `code` starts.
fn argument(code: &str, position: usize) -> &str {
    let mut depth = 0;
    let mut arguments = code.split(|c| {
        depth += i32::from("([{".contains(c)) - i32::from(")]}".contains(c));
        depth < 0 || (depth == 0 && c == ',')
    });
    arguments.nth(position).unwrap().trim()
}

#[test]
fn reasons_page_lists_exactly_the_written_reasons() {
    let source: String = libraries().split_inclusive('\n').filter(|line| !line.trim().starts_with("//")).collect();
    let mut written = BTreeSet::new();
    for (call, position) in CALLS {
        for code in source.split(call).skip(1) {
            let argument = argument(code, position);
            let is_fixed = argument.starts_with(|c: char| c == '"' || c.is_uppercase());
            let reasons = if is_fixed { names(&source, argument) } else { computed(&source, argument) };
            assert!(!is_fixed || reasons.len() == 1, "cannot read the reason in {call}{argument}");
            written.extend(reasons);
        }
    }
    let listed = BTreeSet::from_iter(first_column("docs/reasons.md", "Reason"));
    assert_eq!(Vec::from_iter(written.difference(&listed)), [""; 0], "the page lacks these");
    assert_eq!(Vec::from_iter(listed.difference(&written)), [""; 0], "the libraries no longer write these");
}
