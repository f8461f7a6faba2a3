//! [`FieldSelector`]: requirements on the values of fields, all of which must hold.

use super::error::{Expected, SelectorError, SelectorProblem};
use alloc::boxed::Box;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use core::fmt;
use core::str::FromStr;

const SELECTOR: &str = "field selector";

/// Requirements on the values of fields, all of which must hold: `field=value`, `field==value`, `field!=value`.
///
/// The grammar is that of apimachinery's `fields.ParseSelector`. In a value, comma, equals sign and backslash must be
/// escaped as `\,`, `\=` and `\\`. Empty parts between commas are ignored.
///
/// The server decides which fields are selectable: always `metadata.name` and `metadata.namespace`, and others by kind,
/// such as a pod's `spec.nodeName`. To test an object locally, give [`matches`](Self::matches) a function that reads
/// its fields.
///
/// Requirements are sorted and deduplicated, and `==` becomes `=`, so selectors that differ only in these ways are
/// equal. Every selector round-trips through `to_string` and `parse`.
///
/// ```
/// # mod informer_tokio { pub use informer_core::selector::FieldSelector; }
/// use informer_tokio::FieldSelector;
///
/// let selector: FieldSelector = r"spec.nodeName=n1,status.phase!=a\,b".parse()?;
/// let field = |name: &str| match name {
///     "spec.nodeName" => Some("n1"),
///     "status.phase" => Some("Running"),
///     _ => None,
/// };
/// assert!(selector.matches(field));
/// assert_eq!(selector.value_of("spec.nodeName"), Some("n1"));
/// # Ok::<(), informer_core::selector::SelectorError>(())
/// ```
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct FieldSelector {
    /// Sorted, without duplicates; empty means everything.
    requirements: Vec<FieldRequirement>,
}

/// One requirement on one field.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct FieldRequirement {
    field: Box<str>,
    value: Box<str>,
    equal: bool,
}

impl FieldSelector {
    /// Matches every object. Its string form is empty.
    pub const fn everything() -> Self {
        FieldSelector { requirements: Vec::new() }
    }

    /// Requires the field to equal `value`. Any value is allowed, and is escaped as needed.
    ///
    /// # Errors
    ///
    /// If `field` is empty or holds a space, a control character or one of `=!,\`.
    pub fn eq(field: &str, value: &str) -> Result<Self, SelectorError> {
        Self::one(field, value, true)
    }

    /// Requires the field to differ from `value`.
    ///
    /// # Errors
    ///
    /// As [`eq`](Self::eq).
    pub fn ne(field: &str, value: &str) -> Result<Self, SelectorError> {
        Self::one(field, value, false)
    }

    fn one(field: &str, value: &str, equal: bool) -> Result<Self, SelectorError> {
        Term { text: field, from: 0, end: field.len() }.check_field(field.len())?;
        Ok(FieldSelector {
            requirements: alloc::vec![FieldRequirement { field: field.into(), value: value.into(), equal }],
        })
    }

    /// Combines two selectors. An object must match both.
    #[must_use]
    pub fn and(mut self, other: Self) -> Self {
        self.requirements.extend(other.requirements);
        self.requirements.sort();
        self.requirements.dedup();
        self
    }

    /// True if the fields match. `field` returns the value for a path; `None` counts as an empty value, as on the
    /// server.
    ///
    /// A server rejects a field that it does not support. To do the same, check [`requirements`](Self::requirements)
    /// first.
    pub fn matches<'a>(&self, field: impl Fn(&str) -> Option<&'a str>) -> bool {
        self.requirements.iter().all(|one| (field(&one.field).unwrap_or("") == &*one.value) == one.equal)
    }

    /// True for the selector that has no requirement.
    pub fn is_everything(&self) -> bool {
        self.requirements.is_empty()
    }

    /// The requirements in the order of their fields.
    pub fn requirements(&self) -> impl Iterator<Item = &FieldRequirement> {
        self.requirements.iter()
    }

    /// The one value that `field` must have, if the selector names one: `metadata.name=x` is a watch of one object.
    pub fn value_of(&self, field: &str) -> Option<&str> {
        self.requirements.iter().find(|one| one.equal && *one.field == *field).map(|one| &*one.value)
    }

    /// The value of the parameter `fieldSelector` of a request, not yet percent-encoded; empty for everything.
    pub fn to_query(&self) -> String {
        self.to_string()
    }
}

impl FieldRequirement {
    /// The path of the field, as in `metadata.name`.
    pub fn field(&self) -> &str {
        &self.field
    }

    /// The value that it must have, or must not have; not escaped.
    pub fn value(&self) -> &str {
        &self.value
    }

    /// True for `=`, false for `!=`.
    pub fn is_equality(&self) -> bool {
        self.equal
    }
}

impl fmt::Display for FieldRequirement {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{}", self.field, if self.equal { "=" } else { "!=" })?;
        for part in self.value.split_inclusive([',', '=', '\\']) {
            let plain = part.trim_end_matches([',', '=', '\\']);
            f.write_str(plain)?;
            if let special @ 1.. = part.len() - plain.len() {
                debug_assert_eq!(special, 1, "split_inclusive ends a part at its first special character");
                write!(f, "\\{}", &part[plain.len()..])?;
            }
        }
        Ok(())
    }
}

impl fmt::Display for FieldSelector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (at, requirement) in self.requirements.iter().enumerate() {
            let comma = if at == 0 { "" } else { "," };
            write!(f, "{comma}{requirement}")?;
        }
        Ok(())
    }
}

/// One requirement of `text`, from byte `from` to byte `end`.
#[derive(Clone, Copy)]
struct Term<'a> {
    text: &'a str,
    from: usize,
    end: usize,
}

impl Term<'_> {
    fn unexpected(self, at: usize, found: &str, expected: Expected) -> SelectorError {
        let problem = SelectorProblem::Unexpected { found: found.into(), expected };
        SelectorError::new(SELECTOR, self.text, self.from..self.end, at, problem)
    }

    /// Checks the field's path, which is the first `len` bytes. The server compares it byte for byte, so a stray space
    /// would name another field.
    fn check_field(self, len: usize) -> Result<(), SelectorError> {
        let odd = |c: char| c.is_whitespace() || c.is_control() || matches!(c, '=' | '!' | ',' | '\\');
        let rest = &self.text[self.from..];
        let at = self.from;
        match rest[..len].char_indices().find(|(_, c)| odd(*c)) {
            Some((offset, c)) => {
                Err(self.unexpected(at + offset, &rest[offset..offset + c.len_utf8()], Expected::Field))
            }
            None if len == 0 => {
                let found = &rest[..rest.chars().next().map_or(0, char::len_utf8)];
                Err(self.unexpected(at, found, Expected::Field))
            }
            None => Ok(()),
        }
    }
}

impl FromStr for FieldSelector {
    type Err = SelectorError;

    fn from_str(text: &str) -> Result<Self, SelectorError> {
        let mut selector = FieldSelector::everything();
        let mut at = 0;
        while at < text.len() {
            let end = at + term_len(&text[at..]);
            if end > at {
                selector.requirements.push(requirement(Term { text, from: at, end })?);
            }
            at = end + 1;
        }
        Ok(selector.and(FieldSelector::everything()))
    }
}

/// The length of the first term of `text`, up to an unescaped comma.
fn term_len(text: &str) -> usize {
    let mut escaped = false;
    for (at, byte) in text.bytes().enumerate() {
        match byte {
            b',' if !escaped => return at,
            b'\\' => escaped = !escaped,
            _ => escaped = false,
        }
    }
    text.len()
}

/// Parses one term of the form `field=value`, `field==value` or `field!=value`, and unescapes its value.
fn requirement(term: Term<'_>) -> Result<FieldRequirement, SelectorError> {
    let Term { text, from, end } = term;
    let part = &text[from..end];
    let Some(equals) = part.find('=') else {
        term.check_field(part.len())?;
        return Err(term.unexpected(end, text[end..].get(..1).unwrap_or(""), Expected::FieldOperator));
    };
    let equal = !part[..equals].ends_with('!');
    let length = if equal { equals } else { equals - 1 };
    let field = &part[..length];
    let start = from + equals + if equal && part[equals + 1..].starts_with('=') { 2 } else { 1 };

    let mut value = String::new();
    let mut characters = text[start..end].char_indices();
    while let Some((offset, c)) = characters.next() {
        match c {
            '\\' => match characters.next() {
                Some((_, escaped @ ('\\' | ',' | '='))) => value.push(escaped),
                other => {
                    let found = &text[start + offset..other.map_or(end, |(next, c)| start + next + c.len_utf8())];
                    return Err(term.unexpected(start + offset, found, Expected::Escape));
                }
            },
            '=' => return Err(term.unexpected(start + offset, "=", Expected::EscapedEquals)),
            plain => value.push(plain),
        }
    }
    // Like the server, check the field last.
    term.check_field(length)?;
    Ok(FieldRequirement { field: field.into(), value: value.into_boxed_str(), equal })
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn selector(text: &str) -> FieldSelector {
        text.parse().unwrap_or_else(|error| panic!("{error}"))
    }

    #[test]
    fn the_three_operators_and_the_three_escapes_are_read() {
        for (text, canonical) in [
            ("", ""),
            (",,", ""),
            ("metadata.name=a", "metadata.name=a"),
            ("metadata.name==a", "metadata.name=a"),
            ("a!=b,metadata.name=", "a!=b,metadata.name="),
            ("z=1,,a=2,z=1,", "a=2,z=1"),
            (r"a=x\,y\=z\\,b=1", r"a=x\,y\=z\\,b=1"),
            ("a= b ", "a= b "),
            ("a=!b", "a=!b"),
        ] {
            assert_eq!(selector(text).to_string(), canonical, "{text:?}");
        }
        assert_eq!(selector(r"a=x\,y\=z\\,b=1").value_of("a"), Some(r"x,y=z\"));
    }

    #[test]
    fn invalid_selector_is_rejected_with_its_position() {
        for (text, at) in [
            ("metadata.name", 13),
            ("a=1,metadata.name,b=2", 17),
            ("a=b=c", 3),
            ("a===b", 3),
            (r"a=\n", 2),
            (r"a=x\", 3),
            ("=a", 0),
            ("!=a", 0),
            ("a=1, b=2", 4),
            ("a =1", 1),
            ("!a", 0),
            ("a!b=c", 1),
            (r"a\,b=c", 1),
            (r"a b=\n", 4),
        ] {
            let error = text.parse::<FieldSelector>().unwrap_err();
            assert_eq!(error.position(), at, "{error}");
            assert_eq!(error.text(), text);
        }
        assert_eq!(
            r"a=\n".parse::<FieldSelector>().unwrap_err().to_string(),
            r#"field selector "a=\\n": found "\\n" at byte 2, expected one of \\ \, \="#
        );
        assert!(FieldSelector::eq("a,b", "x").is_err());
    }

    #[test]
    fn a_missing_field_counts_as_empty() {
        let none = |_: &str| None;
        assert!(selector("a=").matches(none));
        assert!(!selector("a!=").matches(none));
        assert!(selector("a!=x").matches(none));
        assert!(!selector("a!=x,b=1").matches(none));
        assert!(FieldSelector::everything().matches(none));
    }

    proptest! {
        #[test]
        fn printed_selector_round_trips(
            terms in prop::collection::vec(("[a-z.]{1,4}", r"[a-c,=\\! é]{0,6}", any::<bool>()), 0..4)
        ) {
            let built = terms.iter().fold(FieldSelector::everything(), |all, (field, value, equal)| {
                all.and(FieldSelector::one(field, value, *equal).unwrap())
            });
            prop_assert_eq!(selector(&built.to_query()), built);
        }

        #[test]
        fn parsing_never_panics(text in r"[a-c,=\\! é]{0,12}") {
            match text.parse::<FieldSelector>() {
                Ok(selector) => prop_assert_eq!(selector.to_string().parse::<FieldSelector>().unwrap(), selector),
                Err(error) => prop_assert!(text.is_char_boundary(error.position())),
            }
        }
    }
}
