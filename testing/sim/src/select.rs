//! Adapts the core's selectors to the server: checks a resource's selectable fields, and translates parse errors.
//!
//! `informer_core::selector` does the parsing and matching. Its errors are converted here to apimachinery's messages,
//! because clients may depend on those. They differ from the real server's in two ways: of several invalid values in a
//! requirement, or several invalid fields, only the first is named; and a value in a set is always called `values[0]`.

use crate::names::{key_problems, value_problems};
use crate::shape::Shape;
use informer_core::selector::{
    Expected, FieldSelector, LabelError, LabelPart, LabelSelector, SelectorError, SelectorProblem,
};

/// Parses `labelSelector`.
pub(crate) fn labels(text: &str) -> Result<LabelSelector, String> {
    text.parse().map_err(|error| label_selector_message(&error))
}

/// A request's field selector, before its fields are checked against the resource.
#[derive(Clone, Debug)]
pub(crate) enum Fields {
    Parsed(FieldSelector),
    /// The selector has a malformed field name. The core rejects that while parsing, but the real server reports it
    /// later, like any other unknown field.
    MalformedField(String),
}

impl Default for Fields {
    fn default() -> Self {
        Fields::Parsed(FieldSelector::everything())
    }
}

impl Fields {
    /// Parses `fieldSelector`.
    pub(crate) fn parse(text: &str) -> Result<Self, String> {
        let error = match text.parse() {
            Ok(selector) => return Ok(Fields::Parsed(selector)),
            Err(error) => error,
        };
        malformed_field(&error).map(Fields::MalformedField)
    }

    /// Returns the selector, or an error if it names a field that is not selectable in `shape`.
    pub(crate) fn of(&self, shape: &Shape) -> Result<FieldSelector, String> {
        let unknown = match self {
            Fields::MalformedField(field) => field,
            Fields::Parsed(selector) => {
                match selector.requirements().map(|one| one.field()).find(|field| !shape.has_field(field)) {
                    None => return Ok(selector.clone()),
                    Some(field) => field,
                }
            }
        };
        Err(if shape.custom || !shape.fields.is_empty() {
            format!("field label not supported: {unknown}")
        } else {
            format!("{unknown:?} is not a known field selector: only \"metadata.name\", \"metadata.namespace\"")
        })
    }
}

/// Words a selector error as the real server does.
fn label_selector_message(error: &SelectorError) -> String {
    let (found, expected) = match error.problem() {
        SelectorProblem::Unexpected { found, expected } => (found, *expected),
        SelectorProblem::Label(invalid) => {
            return format!("unable to parse requirement: {}", label_part_message(error.requirement(), invalid));
        }
        _ => return error.to_string(),
    };
    // The real server's message depends on whether a comma precedes the error.
    let is_first = !error.text()[..error.position()].trim_end().ends_with(',');
    let expected = match expected {
        Expected::Requirement if is_first => {
            return format!("found '{found}', expected: !, identifier, or 'end of string'");
        }
        Expected::Requirement => return format!("found '{found}', expected: identifier after ','"),
        Expected::EndOfRequirement => return format!("found '{found}', expected: ',' or 'end of string'"),
        Expected::Number if matches!(&**found, "" | ",") => {
            return format!("unable to parse requirement: {}", number_message(""));
        }
        Expected::Key | Expected::Value | Expected::Number => ", expected: identifier",
        Expected::Operator => ", expected: in, notin, =, ==, !=, gt, lt",
        Expected::Set => " expected: '('",
        Expected::ValueOfSet if is_first => ", expected: ',', ')' or identifier",
        Expected::ValueOfSet => ", expected: ',', or identifier",
        Expected::EndOfValue => ", expected: ',' or ')'",
        // These occur only in field selectors.
        Expected::Field | Expected::FieldOperator | Expected::Escape | Expected::EscapedEquals | _ => {
            return error.to_string();
        }
    };
    format!("unable to parse requirement: found '{found}'{expected}")
}

fn label_part_message(requirement: &str, invalid: &LabelError) -> String {
    let text = invalid.text();
    match invalid.part() {
        LabelPart::Key => format!("<nil>: Invalid value: {text:?}: {}", key_problems(text).join("; ")),
        // A negative number parses as an integer, but is not a valid label value.
        LabelPart::Number if text.parse::<i64>().is_err() => number_message(text),
        LabelPart::Number | LabelPart::Value | LabelPart::Set | _ => {
            let key = requirement.split(|c: char| c.is_ascii_whitespace() || "=!<>".contains(c)).next().unwrap_or("");
            let why = value_problems(text).join("; ");
            format!("values[0][{key}]: Invalid value: {text:?}: {why}")
        }
    }
}

fn number_message(text: &str) -> String {
    format!("values[0]: Invalid value: {text:?}: for 'Gt', 'Lt' operators, the value must be an integer")
}

/// Returns the malformed field name if that caused `error`, and otherwise the real server's message as `Err`.
fn malformed_field(error: &SelectorError) -> Result<String, String> {
    const INVALID: &str = "invalid field selector";
    let text = error.text();
    let term = error.requirement();
    let SelectorProblem::Unexpected { found, expected } = error.problem() else { return Err(error.to_string()) };
    if *expected == Expected::Escape {
        return Err(format!("{INVALID}: invalid escape sequence: {found}"));
    }
    if *expected == Expected::EscapedEquals {
        return Err(format!("{INVALID}: unescaped character in value: {}", u32::from('=')));
    }
    match term.find('=') {
        Some(at) => Ok(term[..at].strip_suffix('!').unwrap_or(&term[..at]).to_owned()),
        None => Err(format!("invalid selector: '{text}'; can't understand '{term}'")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use informer_core::object::Resource;

    /// The messages are those of kube-apiserver 1.36.
    #[test]
    fn label_selector_errors_match_the_real_server() {
        const NAME: &str = "name part must consist of alphanumeric characters, '-', '_' or '.', and must start and end \
                            with an alphanumeric character (e.g. 'MyName',  or 'my.name',  or '123-abc', regex used for \
                            validation is '([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9]')";
        const PREFIX: &str = "prefix part a lowercase RFC 1123 subdomain must consist of lower case alphanumeric \
                              characters, '-' or '.', and must start and end with an alphanumeric character (e.g. \
                              'example.com', regex used for validation is \
                              '[a-z0-9]([-a-z0-9]*[a-z0-9])?(\\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*')";
        const VALUE: &str = "a valid label must be an empty string or consist of alphanumeric characters, '-', '_' or \
                             '.', and must start and end with an alphanumeric character (e.g. 'MyValue',  or \
                             'my_value',  or '12345', regex used for validation is \
                             '(([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9])?')";
        let long = "n".repeat(64);
        for (text, message) in [
            ("=b", "found '=', expected: !, identifier, or 'end of string'".to_owned()),
            ("a,", "found '', expected: identifier after ','".into()),
            ("a=b=c", "found '=', expected: ',' or 'end of string'".into()),
            ("!a=b", "found '=', expected: ',' or 'end of string'".into()),
        ] {
            assert_eq!(labels(text).unwrap_err(), message, "{text}");
        }
        for (text, message) in [
            ("a===b", "found '=', expected: identifier".to_owned()),
            ("a>=1", "found '=', expected: identifier".into()),
            ("!", "found '', expected: identifier".into()),
            ("a b", "found 'b', expected: in, notin, =, ==, !=, gt, lt".into()),
            ("a!b", "found '!', expected: in, notin, =, ==, !=, gt, lt".into()),
            ("a in b", "found 'b' expected: '('".into()),
            ("a in (", "found '', expected: ',', ')' or identifier".into()),
            ("a in (b,", "found '', expected: ',', or identifier".into()),
            ("a in (-b", "found '', expected: ',' or ')'".into()),
            ("a>x", "values[0]: Invalid value: \"x\": for 'Gt', 'Lt' operators, the value must be an integer".into()),
            ("a>,b", "values[0]: Invalid value: \"\": for 'Gt', 'Lt' operators, the value must be an integer".into()),
            ("b,a>-1", format!("values[0][a]: Invalid value: \"-1\": {VALUE}")),
            ("a notin (b,-b)", format!("values[0][a]: Invalid value: \"-b\": {VALUE}")),
            (&format!("a={long}"), format!("values[0][a]: Invalid value: \"{long}\": must be no more than 63 bytes")),
            ("-a", format!("<nil>: Invalid value: \"-a\": {NAME}")),
            (&long, format!("<nil>: Invalid value: \"{long}\": name part must be no more than 63 bytes")),
            (
                "/",
                format!(
                    "<nil>: Invalid value: \"/\": prefix part must be non-empty; name part must be non-empty; {NAME}"
                ),
            ),
            ("A_/x", format!("<nil>: Invalid value: \"A_/x\": {PREFIX}")),
        ] {
            assert_eq!(labels(text).unwrap_err(), format!("unable to parse requirement: {message}"), "{text}");
        }
        assert!(labels("a/b/c").unwrap_err().contains("a valid label key must consist of"));
    }

    #[test]
    fn field_selector_errors_match_the_real_server() {
        for (text, message) in [
            ("foo", "invalid selector: 'foo'; can't understand 'foo'"),
            ("b=c,!a", "invalid selector: 'b=c,!a'; can't understand '!a'"),
            ("a=b=c", "invalid field selector: unescaped character in value: 61"),
            (r"a=\x", r"invalid field selector: invalid escape sequence: \x"),
            (r"a=\", r"invalid field selector: invalid escape sequence: \"),
        ] {
            assert_eq!(Fields::parse(text).unwrap_err(), message);
        }
    }

    #[test]
    fn unknown_selector_fields_are_rejected() {
        let pods = Shape::new(&Resource::namespaced("", "v1", "pods", "Pod"), false);
        let configmaps = Shape::new(&Resource::namespaced("", "v1", "configmaps", "ConfigMap"), false);
        let of = |text: &str, shape| Fields::parse(text).unwrap().of(shape).map(|selector| selector.to_string());
        assert_eq!(of(",spec.nodeName==n,metadata.name!=b", &pods).unwrap(), "metadata.name!=b,spec.nodeName=n");
        assert_eq!(of("metadata.namespace=a", &configmaps).unwrap(), "metadata.namespace=a");
        // The real server parses the last three as field names, which no resource has.
        for (text, field) in [("spec.foo=x", "spec.foo"), ("=x", ""), ("a!b!=c", "a!b"), (r"a\,b=c", r"a\,b")] {
            assert_eq!(of(text, &pods).unwrap_err(), format!("field label not supported: {field}"));
        }
        assert_eq!(
            of("metadata.name =x", &configmaps).unwrap_err(),
            r#""metadata.name " is not a known field selector: only "metadata.name", "metadata.namespace""#
        );
    }
}
