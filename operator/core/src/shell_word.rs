//! [`ShellWord`]: quotes the values in the commands that messages suggest.

use alloc::string::ToString;
use core::fmt;

/// Displays a value as one argument of a suggested command, quoted if a POSIX shell needs that.
pub(crate) struct ShellWord<T>(pub T);

impl<T: fmt::Display> fmt::Display for ShellWord<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let word = self.0.to_string();
        let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"+,-./:=@_".contains(&byte);
        // zsh expands a leading `=`.
        if !word.is_empty() && !word.starts_with('=') && word.bytes().all(is_plain) {
            return f.write_str(&word);
        }
        write!(f, "'{}'", word.replace('\'', r"'\''"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shell_word_is_quoted_only_where_needed() {
        let words = ["a=b:1.2+c", "2(pg17)", "it's $x", "=a", ""].map(|word| ShellWord(word).to_string());
        assert_eq!(words, ["a=b:1.2+c", "'2(pg17)'", r"'it'\''s $x'", "'=a'", "''"]);
    }
}
