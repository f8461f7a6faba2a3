//! Parses `rules.tsv`, which maps each rule of the contract to the scenarios and tests that cover it.
//!
//! A line is `RULE<TAB>description<TAB>scenario names or Rust test paths, space separated`, and `#` begins a comment
//! line. A name without `::` is a scenario file, and `informer_core::wire::tests::name` is a test of that crate. A lone
//! `-` means that nothing covers the rule yet.
//!
//! ```
//! use informer_conformance::rules::{Proof, parse};
//!
//! let rules = parse("# a comment\nC7\tpages make one list\tpages-make-one-list informer_core::x::tests::y\n").unwrap();
//! assert_eq!((rules[0].id.as_str(), rules[0].says.as_str()), ("C7", "pages make one list"));
//! assert_eq!(rules[0].proofs[0], Proof::Scenario("pages-make-one-list".into()));
//! assert!(parse("C7\tpages make one list\t").unwrap_err().to_string().contains("line 1"), "the third column is empty");
//! ```

use crate::form::{self, FormError};
use std::collections::BTreeSet;
use std::path::Path;

/// One rule, and the scenarios and tests that cover it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rule {
    /// The rule's code, unique in the file.
    pub id: String,
    /// The rule's description.
    pub says: String,
    /// The scenarios and tests that cover it. Empty if the file has `-`.
    pub proofs: Vec<Proof>,
}

/// A scenario or test that covers a rule.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Proof {
    /// A scenario, by its name.
    Scenario(String),
    /// A Rust test, by its path including the crate name.
    Test(String),
}

/// Reads the rules of a file.
///
/// # Errors
/// If the file is unreadable or invalid. The error names the line.
pub fn from_file(file: impl AsRef<Path>) -> Result<Vec<Rule>, FormError> {
    let file = file.as_ref();
    parse(&form::read(file)?).map_err(|error| error.in_file(file))
}

/// Parses rules.
///
/// # Errors
/// If a line does not have three non-empty columns, a rule appears twice, or there are no rules.
pub fn parse(text: &str) -> Result<Vec<Rule>, FormError> {
    let mut rules = Vec::new();
    let mut seen = BTreeSet::new();
    for (n, line) in text.lines().enumerate() {
        if line.trim().is_empty() || line.starts_with('#') {
            continue;
        }
        let invalid = |problem: String| Err(FormError::at(format!("line {}", n + 1), problem));
        let columns: Vec<_> = line.split('\t').map(str::trim).collect();
        let [id, says, proofs] = columns[..] else {
            return invalid(format!("has {} columns; expected three, separated by tabs", columns.len()));
        };
        if id.is_empty() || says.is_empty() {
            return invalid("a rule needs a name and a description".into());
        }
        if !seen.insert(id) {
            return invalid(format!("rule {id} appears twice; list its scenarios and tests on one line"));
        }
        if proofs.is_empty() {
            return invalid(format!("nothing covers rule {id}; name a scenario or a test, or write \"-\""));
        }
        let names = proofs.split_whitespace().filter(|_| proofs != "-");
        let proofs =
            names.map(|name| if name.contains("::") { Proof::Test(name.into()) } else { Proof::Scenario(name.into()) });
        rules.push(Rule { id: id.into(), says: says.into(), proofs: proofs.collect() });
    }
    if rules.is_empty() { Err(FormError::at("", "contains no rules")) } else { Ok(rules) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_with_a_path_are_tests_and_others_are_scenarios() {
        let rules = parse("I1\tone\ta b::c\n\n# no rule\nI2\ttwo\t-\n").unwrap();
        assert_eq!(rules.iter().map(|rule| rule.id.as_str()).collect::<Vec<_>>(), ["I1", "I2"]);
        assert_eq!(rules[0].proofs, [Proof::Scenario("a".into()), Proof::Test("b::c".into())]);
        assert_eq!(rules[1].proofs, []);
    }

    #[test]
    fn errors_name_the_line_and_the_problem() {
        for (text, place, problem) in [
            ("I1\tone", "line 1", "has 2 columns"),
            ("#\nI1\tone\ta\tb", "line 2", "has 4 columns"),
            ("I1\tone\t ", "line 1", "nothing covers rule I1"),
            ("I1\t\ta", "line 1", "needs a name"),
            ("I1\tone\ta\nI1\ttwo\tb", "line 2", "appears twice"),
            ("# only\n", "", "contains no rules"),
        ] {
            let error = parse(text).unwrap_err();
            assert_eq!(error.place(), place, "{error}");
            assert!(error.to_string().contains(problem), "{error}");
        }
    }
}
