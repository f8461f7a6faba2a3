//! Escapes untrusted text for terminals and log lines.

use alloc::borrow::Cow;
use alloc::format;
use alloc::string::String;
use core::fmt::{self, Write};

/// Displays a value on one line, with control characters written as escape sequences.
///
/// Some kinds allow almost any character in a name, and a server's error message can quote any input. Printed as it is,
/// such text can forge log lines or send commands to a terminal. This library's errors, notifications and observer
/// events are already escaped. The `Display` of a [`Key`](crate::Key), and the fields of objects and errors, are not.
///
/// Backslashes are left alone, so escaping twice changes nothing. The result is for reading, not for parsing.
///
/// ```
/// use informer_core::{Escaped, Key};
///
/// let key = Key::new("web", "a\n\x1b[2J");
/// assert_eq!(Escaped(&key).to_string(), r"web/a\n\u{1b}[2J");
/// ```
#[derive(Clone, Copy, Debug)]
pub struct Escaped<T>(pub T);

impl<T: fmt::Display> fmt::Display for Escaped<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if f.width().is_none() && f.precision().is_none() {
            return write!(Escaper(f), "{}", self.0);
        }
        let mut text = String::new();
        write!(Escaper(&mut text), "{}", self.0)?;
        f.pad(&text)
    }
}

#[doc(hidden)]
impl Escaped<()> {
    /// Escapes everything that `write` writes. For `Display` implementations.
    pub fn write(f: &mut fmt::Formatter<'_>, write: impl Fn(&mut fmt::Formatter<'_>) -> fmt::Result) -> fmt::Result {
        write!(Escaper(f), "{}", FromFn(write))
    }

    /// True for control characters, Unicode line separators, and the overrides that reorder text on screen.
    pub fn applies_to(character: char) -> bool {
        character.is_control() || matches!(character, '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
    }
}

/// The most bytes of one input or message that an error keeps, as for the message of a `Status`.
const MAX_QUOTED_BYTES: usize = 4096;

/// Leaves out the middle of a text that is too long for an error. Its ends name the subject and the cause.
pub fn shorten(text: &str) -> Cow<'_, str> {
    if text.len() <= MAX_QUOTED_BYTES {
        return Cow::Borrowed(text);
    }
    let half = (MAX_QUOTED_BYTES - '…'.len_utf8()) / 2;
    let start = (0..=half).rev().find_map(|end| text.get(..end)).unwrap_or_default();
    let end = (text.len() - half..).find_map(|start| text.get(start..)).unwrap_or_default();
    Cow::Owned(format!("{start}…{end}"))
}

/// Implements `Display` with a closure.
struct FromFn<F>(F);

impl<F: Fn(&mut fmt::Formatter<'_>) -> fmt::Result> fmt::Display for FromFn<F> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0(f)
    }
}

/// A writer that escapes the text that passes through it.
struct Escaper<'a>(&'a mut dyn Write);

impl Write for Escaper<'_> {
    fn write_str(&mut self, text: &str) -> fmt::Result {
        let mut written = 0;
        for (at, found) in text.match_indices(Escaped::applies_to) {
            write!(self.0, "{}{}", &text[written..at], found.escape_default())?;
            written = at + found.len();
        }
        self.0.write_str(&text[written..])
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn escapes_controls_and_keeps_other_text() {
        let text = "ü\r\n\t\0\x7f\u{9b}\u{2028}\u{202e}\"\\ 日本";
        let escaped = r#"ü\r\n\t\u{0}\u{7f}\u{9b}\u{2028}\u{202e}"\ 日本"#;
        assert_eq!(format!("{}", Escaped(text)), escaped);
        assert_eq!(format!("{}", Escaped(Escaped(text))), escaped);
    }

    #[test]
    fn pads_the_escaped_text() {
        assert_eq!(format!("{:>5}", Escaped("a\n")), r"  a\n");
    }

    #[test]
    fn long_text_keeps_its_ends() {
        let text = format!("start{}end", "ü".repeat(10_000));
        let short = shorten(&text);
        assert!(short.len() <= MAX_QUOTED_BYTES && short.starts_with("startü") && short.ends_with("üend"), "{short}");
        assert_eq!(shorten(&short), short);
    }
}
