//! Compiles the `pattern` of a schema, which has Go's syntax.

use regex_lite::Regex;

/// `None` for syntax that `regex_lite` lacks, such as `\p{L}`.
pub(crate) fn compile(pattern: &str) -> Option<Regex> {
    Regex::new(pattern).or_else(|_| Regex::new(&escape_hyphens(pattern))).ok()
}

/// In Go, the hyphen of `[\w-.]` stands for itself, because a class cannot start a range.
fn escape_hyphens(pattern: &str) -> String {
    let mut escaped = String::new();
    let mut characters = pattern.chars().peekable();
    while let Some(character) = characters.next() {
        escaped.push(character);
        if let Some(next) = characters.next_if(|_| character == '\\') {
            escaped.push(next);
            if "dswDSW".contains(next) && characters.peek() == Some(&'-') {
                escaped.push('\\');
            }
        }
    }
    escaped
}
