//! Errors from parsing and building selectors.

use crate::escape::shorten;
use alloc::borrow::Cow;
use alloc::boxed::Box;
use alloc::string::{String, ToString};
use core::error::Error;
use core::fmt;
use core::ops::Range;

/// A string that is not a valid selector.
///
/// `Display` shows the kind of selector, the input, the byte offset, and what was found and expected. The parts are
/// also available separately, for example to reproduce apimachinery's messages:
///
/// ```
/// use informer_core::selector::{Expected, LabelSelector, SelectorProblem};
///
/// let error = "a=1,b in x".parse::<LabelSelector>().unwrap_err();
/// assert_eq!((error.requirement(), error.position()), ("b in x", 9));
/// assert_eq!(error.problem(), &SelectorProblem::Unexpected { found: "x".into(), expected: Expected::Set });
/// ```
#[derive(Clone, PartialEq, Eq)]
pub struct SelectorError {
    kind: &'static str,
    text: String,
    requirement: Range<usize>,
    at: usize,
    problem: SelectorProblem,
}

/// What is wrong at the error's position in a selector.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum SelectorProblem {
    /// An unexpected token.
    Unexpected {
        /// The token; empty at the end of the input.
        found: Box<str>,
        /// What was expected instead.
        expected: Expected,
    },
    /// An invalid label key or value.
    Label(LabelError),
}

/// What the parser expected. `Display` describes it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Expected {
    /// A label requirement, which starts with a key or `!`.
    Requirement,
    /// The key of a label, after `!`.
    Key,
    /// An operator after the key of a label, or the end of its requirement.
    Operator,
    /// The value of a label, or the end of its requirement.
    Value,
    /// The integer after `>` or `<`.
    Number,
    /// The parenthesis that opens a set of values.
    Set,
    /// A value in a set, or its end.
    ValueOfSet,
    /// A comma or closing parenthesis after a value in a set.
    EndOfValue,
    /// A comma or the end, after a label requirement.
    EndOfRequirement,
    /// A field path, followed by an operator.
    Field,
    /// The operator after a field.
    FieldOperator,
    /// A character that can be escaped with a backslash.
    Escape,
    /// A backslash before an equals sign inside a value.
    EscapedEquals,
}

impl SelectorError {
    /// Creates an error. `requirement` is the byte range of the requirement that contains the error at `at`, as far as
    /// it was parsed.
    pub(super) fn new(
        kind: &'static str,
        text: &str,
        requirement: Range<usize>,
        at: usize,
        problem: SelectorProblem,
    ) -> Self {
        SelectorError { kind, text: text.to_string(), requirement, at, problem }
    }

    /// The input string.
    pub fn text(&self) -> &str {
        &self.text
    }

    /// The byte offset of the error in [`text`](Self::text), or its length if the input ended early.
    pub fn position(&self) -> usize {
        self.at
    }

    /// The requirement that contains the error. For a label selector it ends after the invalid token, where parsing
    /// stopped.
    pub fn requirement(&self) -> &str {
        &self.text[self.requirement.clone()]
    }

    /// What is wrong.
    pub fn problem(&self) -> &SelectorProblem {
        &self.problem
    }
}

impl fmt::Display for Expected {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Expected::Requirement => "a key, or \"!\" and a key",
            Expected::Key => "a key",
            Expected::Operator => "one of = == != in notin > <, or \",\" or the end",
            Expected::Value => "a value, \",\" or the end",
            Expected::Number => "an integer",
            Expected::Set => "\"(\"",
            Expected::ValueOfSet => "a value, \",\" or \")\"",
            Expected::EndOfValue => "\",\" or \")\"",
            Expected::EndOfRequirement => "\",\" or the end",
            Expected::Field => "a field such as metadata.name, then =, == or !=",
            Expected::FieldOperator => "=, == or !=",
            Expected::Escape => "one of \\\\ \\, \\=",
            Expected::EscapedEquals => "\\= for an equals sign inside the value",
        })
    }
}

impl fmt::Display for SelectorError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {:?}: ", self.kind, shorten(&self.text))?;
        match &self.problem {
            SelectorProblem::Unexpected { found, expected } if found.is_empty() => {
                write!(f, "ends at byte {}, expected {expected}", self.at)
            }
            SelectorProblem::Unexpected { found, expected } => {
                write!(f, "found {:?} at byte {}, expected {expected}", shorten(found), self.at)
            }
            SelectorProblem::Label(error) => write!(f, "at byte {}: {error}", self.at),
        }
    }
}

crate::debug_is_display!(SelectorError);

/// Has no source, because `Display` includes the [`problem`](SelectorError::problem).
impl Error for SelectorError {}

/// The part of a label requirement that is invalid.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum LabelPart {
    /// The requirement's key.
    Key,
    /// The requirement's value.
    Value,
    /// The number to compare its value with.
    Number,
    /// The set of values to choose from, which is empty.
    Set,
}

impl fmt::Display for LabelPart {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            LabelPart::Key => "label key",
            LabelPart::Value => "label value",
            LabelPart::Number => "number",
            LabelPart::Set => "set of label values",
        })
    }
}

/// An invalid label key, value or comparison operand.
#[derive(Clone, PartialEq, Eq)]
pub struct LabelError {
    pub(super) part: LabelPart,
    pub(super) text: String,
    pub(super) rule: Cow<'static, str>,
}

impl LabelError {
    /// Which part is invalid.
    pub fn part(&self) -> LabelPart {
        self.part
    }

    /// The key or value in question.
    pub fn text(&self) -> &str {
        &self.text
    }
}

impl fmt::Display for LabelError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?} is not a valid {}: {}", shorten(&self.text), self.part, shorten(&self.rule))
    }
}

crate::debug_is_display!(LabelError);

impl Error for LabelError {}

/// [`LabelSelector::nothing`](super::LabelSelector::nothing) cannot be sent: the API has no syntax for it, and an empty
/// selector matches everything. Skip the request, since the list would be empty.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct MatchesNothing;

impl fmt::Display for MatchesNothing {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("this label selector matches nothing and cannot be sent: skip the request, its list would be empty")
    }
}

crate::debug_is_display!(MatchesNothing);

impl Error for MatchesNothing {}
