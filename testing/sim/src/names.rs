//! Validates names, label keys and label values. The messages match apimachinery's, because clients may depend on them.
//!
//! Each check returns all the problems, in the real server's order. An empty result means that the input is valid.

use informer_core::selector::is_subdomain;

const INVALID_SUBDOMAIN: &str = "a lowercase RFC 1123 subdomain must consist of lower case alphanumeric characters, '-' or \
                            '.', and must start and end with an alphanumeric character (e.g. 'example.com', regex used \
                            for validation is '[a-z0-9]([-a-z0-9]*[a-z0-9])?(\\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*')";
const INVALID_LABEL: &str = "a lowercase RFC 1123 label must consist of lower case alphanumeric characters or '-', and must \
                        start and end with an alphanumeric character (e.g. 'my-name',  or '123-abc', regex used for \
                        validation is '[a-z0-9]([-a-z0-9]*[a-z0-9])?')";

const INVALID_IDENTIFIER: &str = "a DNS-1035 label must consist of lower case alphanumeric characters or '-', start with an \
                             alphabetic character, and end with an alphanumeric character (e.g. 'my-name',  or \
                             'abc-123', regex used for validation is '[a-z]([-a-z0-9]*[a-z0-9])?')";

/// The examples and regular expressions at the end of the messages for an invalid key or value.
const NAME_EXAMPLES: &str = "(e.g. 'MyName',  or 'my.name',  or '123-abc', regex used for validation is \
                        '([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9]')";
const VALUE_EXAMPLES: &str = "(e.g. 'MyValue',  or 'my_value',  or '12345', regex used for validation is \
                         '(([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9])?')";

/// Maximum length of a DNS subdomain.
const SUBDOMAIN_MAX: usize = 253;
/// Maximum length of a DNS label, of the name part of a key, and of a label value.
const LABEL_MAX: usize = 63;

/// The rule for the object names of a resource.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum NameRule {
    /// A DNS subdomain, as for most resources.
    Subdomain,
    /// A single DNS label, as for namespaces, Services and StatefulSets.
    Label,
    /// Any valid path segment, as for roles and role bindings.
    PathSegment,
}

impl NameRule {
    /// Returns the problems with a name.
    pub(crate) fn problems(self, name: &str) -> Vec<String> {
        let longer_than = |max: usize| {
            let long = (name.len() > max).then(|| format!("must be no more than {max} characters"));
            long.into_iter().collect::<Vec<_>>()
        };
        match self {
            NameRule::Subdomain => {
                let mut problems = longer_than(SUBDOMAIN_MAX);
                problems.extend((!has_subdomain_syntax(name)).then(|| INVALID_SUBDOMAIN.to_owned()));
                problems
            }
            NameRule::Label => {
                let mut problems = longer_than(LABEL_MAX);
                if !has_subdomain_syntax(name) {
                    problems.push(INVALID_LABEL.to_owned());
                } else if name.contains('.') {
                    problems.push("must not contain dots".to_owned());
                }
                problems
            }
            NameRule::PathSegment if matches!(name, "." | "..") => vec![format!("may not be '{name}'")],
            NameRule::PathSegment => {
                ['/', '%'].into_iter().filter(|&c| name.contains(c)).map(|c| format!("may not contain '{c}'")).collect()
            }
        }
    }

    /// Returns the problems with a `generateName` prefix. It may end with a hyphen, because a suffix follows.
    pub(crate) fn prefix_problems(self, prefix: &str) -> Vec<String> {
        match prefix.strip_suffix('-') {
            // Like the real server, replace the last two characters with one valid character.
            Some(rest) if self != NameRule::PathSegment && rest.ends_with(|c: char| c.is_ascii()) => {
                self.problems(&format!("{}a", &rest[..rest.len() - 1]))
            }
            Some(_) | None => self.problems(prefix),
        }
    }
}

/// Returns true for dot-separated labels of lower-case letters, digits and inner hyphens. Ignores length limits.
fn has_subdomain_syntax(text: &str) -> bool {
    let plain = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit();
    text.split('.').all(|label| {
        let bytes = label.as_bytes();
        bytes.first().is_some_and(|&byte| plain(byte))
            && bytes.last().is_some_and(|&byte| plain(byte))
            && bytes.iter().all(|&byte| plain(byte) || byte == b'-')
    })
}

/// Returns true if `text` starts and ends with a letter or digit, and has only those, `-`, `_` and `.` in between.
/// Ignores length limits.
fn has_name_syntax(text: &str) -> bool {
    let end = |byte: Option<&u8>| byte.is_some_and(u8::is_ascii_alphanumeric);
    let bytes = text.as_bytes();
    end(bytes.first())
        && end(bytes.last())
        && bytes.iter().all(|byte| byte.is_ascii_alphanumeric() || b"-_.".contains(byte))
}

/// Returns the problems with a DNS-1035 label, which must start with a letter. A custom resource's plural, version and
/// lower-cased kind must be such labels.
pub(crate) fn identifier_problems(text: &str) -> Vec<String> {
    let mut problems = Vec::new();
    if text.len() > LABEL_MAX {
        problems.push(format!("must be no more than {LABEL_MAX} characters"));
    }
    if !has_subdomain_syntax(text) || text.contains('.') || !text.starts_with(|c: char| c.is_ascii_lowercase()) {
        problems.push(INVALID_IDENTIFIER.to_owned());
    }
    problems
}

/// Returns the problems with a label key, annotation key or finalizer: `[prefix/]name`.
pub(crate) fn key_problems(key: &str) -> Vec<String> {
    let mut problems = Vec::new();
    let (prefix, name) = match key.split_once('/') {
        Some((_, name)) if name.contains('/') => {
            return vec![format!(
                "a valid label key must consist of alphanumeric characters, '-', '_' or '.', and must start and end with \
                 an alphanumeric character {NAME_EXAMPLES} with an optional DNS subdomain prefix and '/' (e.g. \
                 'example.com/MyName')"
            )];
        }
        Some((prefix, name)) => (Some(prefix), name),
        None => (None, key),
    };
    match prefix {
        Some("") => problems.push("prefix part must be non-empty".to_owned()),
        Some(prefix) if !is_subdomain(prefix) => {
            if prefix.len() > SUBDOMAIN_MAX {
                problems.push(format!("prefix part must be no more than {SUBDOMAIN_MAX} bytes"));
            }
            if !has_subdomain_syntax(prefix) {
                problems.push(format!("prefix part {INVALID_SUBDOMAIN}"));
            }
        }
        Some(_) | None => {}
    }
    if name.is_empty() {
        problems.push("name part must be non-empty".to_owned());
    } else if name.len() > LABEL_MAX {
        problems.push(format!("name part must be no more than {LABEL_MAX} bytes"));
    }
    if !has_name_syntax(name) {
        problems.push(format!(
            "name part must consist of alphanumeric characters, '-', '_' or '.', and must start and end with an \
             alphanumeric character {NAME_EXAMPLES}"
        ));
    }
    problems
}

/// Returns the problems with a label value.
pub(crate) fn value_problems(value: &str) -> Vec<String> {
    let mut problems = Vec::new();
    if value.len() > LABEL_MAX {
        problems.push(format!("must be no more than {LABEL_MAX} bytes"));
    }
    if !(value.is_empty() || has_name_syntax(value)) {
        problems.push(format!(
            "a valid label must be an empty string or consist of alphanumeric characters, '-', '_' or '.', and must start \
             and end with an alphanumeric character {VALUE_EXAMPLES}"
        ));
    }
    problems
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn names_have_the_rule_of_their_resource() {
        use NameRule::{Label, PathSegment, Subdomain};
        let short = "p".repeat(63);
        let long = "p".repeat(254);
        for (rule, name, problems) in [
            (Subdomain, "a.b-c.9", 0),
            (Subdomain, "A", 1),
            (Subdomain, &*long, 1),
            (Label, &*short, 0),
            (Label, "a.b", 1),
            (Label, "a_b", 1),
            (Label, &*long, 1),
            (PathSegment, "system:Node_1", 0),
            (PathSegment, "a/b%", 2),
            (PathSegment, "..", 1),
        ] {
            assert_eq!(rule.problems(name).len(), problems, "{rule:?} {name}");
        }
        assert_eq!(Label.problems("a.b"), ["must not contain dots"]);
        assert_eq!(Subdomain.problems(&long), ["must be no more than 253 characters"]);
    }

    #[test]
    fn an_identifier_begins_with_a_letter_and_has_no_dot() {
        for (text, problems) in
            [("v1", 0), ("a-b", 0), ("1a", 1), ("a.b", 1), ("a-", 1), ("", 1), ("a\"", 1), ("V1", 1)]
        {
            assert_eq!(identifier_problems(text).len(), problems, "{text}");
        }
        assert_eq!(identifier_problems(&"é".repeat(32)).len(), 2);
    }

    #[test]
    fn a_prefix_may_end_with_a_hyphen() {
        for (prefix, fits) in
            [("a-", true), ("a", true), ("Bad-", false), ("-", false), ("a--", true), ("a.-", true), ("É-", false)]
        {
            assert_eq!(NameRule::Subdomain.prefix_problems(prefix).is_empty(), fits, "{prefix}");
        }
    }

    #[test]
    fn every_problem_with_a_key_is_reported() {
        assert_eq!(key_problems("app.kubernetes.io/name"), [""; 0]);
        assert_eq!(key_problems("").len(), 2);
        assert_eq!(key_problems(&format!("{}_/a b", "P".repeat(254))).len(), 3);
        assert_eq!(key_problems(&"n".repeat(64)), ["name part must be no more than 63 bytes"]);
        assert_eq!(value_problems(&format!("{}-", "v".repeat(63))).len(), 2);
        assert_eq!(value_problems(""), [""; 0]);
    }

    proptest! {
        /// The core validates keys and values in selectors, and this module those in objects. The two must agree.
        #[test]
        fn valid_labels_are_valid_in_selectors(
            key in "[a-zA-Z0-9./_-]{0,70}", value in "[a-z0-9A-Z._-]{0,66}",
        ) {
            use informer_core::selector::LabelSelector;
            if key_problems(&key).is_empty() {
                prop_assert!(key.parse::<LabelSelector>().is_ok(), "{key}");
            }
            if !value.is_empty() && value_problems(&value).is_empty() {
                prop_assert!(format!("a={value}").parse::<LabelSelector>().is_ok(), "{value}");
            }
            prop_assert_eq!(is_subdomain(&key), has_subdomain_syntax(&key) && key.len() <= SUBDOMAIN_MAX);
        }
    }
}
