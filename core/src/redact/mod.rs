//! Removes the values of an object from error messages, which end up in logs, Events, conditions and the status page.
//!
//! serde and the API server quote the value that they reject. [`redact`] keeps the field and what was expected.

mod passwords;
mod percent;
pub(crate) mod secrets;
pub(crate) mod sources;

use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::Value;

const REDACTED: &str = "<redacted>";

/// A shorter value is replaced only where it is a whole word, because it also occurs by chance.
const DISTINCT_BYTES: usize = 8;

/// How serde describes a value that it rejects, before the value itself.
const SERDE_TYPES: [&str; 11] = [
    "boolean",
    "integer",
    "floating point",
    "character",
    "string",
    "byte array",
    "null",
    "sequence",
    "map",
    "unit",
    "enum",
];

/// serde's messages that name a field and no value.
const SERDE_FIELD_MESSAGES: [&str; 4] = ["missing field `", "duplicate field `", "unknown field `", "invalid length "];

/// The server's response to a patch that it cannot decode continues with the whole patched object.
const PATCHED_OBJECT: &str = "patch: Invalid value: ";

/// What precedes a value in the messages of the server, of Go's decoders and of the `base64` crate.
const BEFORE_VALUE: [&str; 9] = [
    "Invalid value: ",
    "Unsupported value: ",
    "Duplicate value: ",
    "invalid character ",
    ", got ",
    "cannot unmarshal number ",
    "Invalid symbol ",
    "Invalid last symbol ",
    "Invalid byte ",
];

/// Where a message comes from. A value is the input that it is about, or null if that is not known.
#[derive(Clone, Copy)]
pub enum MessageOrigin<'a> {
    /// A `Deserialize` or `Serialize` implementation.
    Serde(&'a Value),
    /// The API server, about a Secret.
    Secret(&'a Value),
    /// The API server, about another kind. The values of single fields stay.
    Server,
}

/// Returns `message` without the values that it quotes.
pub fn redact(message: &str, origin: MessageOrigin<'_>) -> String {
    match origin {
        MessageOrigin::Serde(input) => redact_serde(message, input),
        MessageOrigin::Secret(input) => without_values(&without_announced(message, &BEFORE_VALUE), input),
        MessageOrigin::Server => without_announced(message, &[PATCHED_OBJECT]),
    }
}

/// The message and position of a `serde_json` error whose input is not available.
pub fn describe_json_error(error: &serde_json::Error) -> String {
    let message = redact_json_error(error, &Value::Null);
    match error.line() {
        0 => message,
        line => format!("{message} at line {line} column {}", error.column()),
    }
}

/// The message of a `serde_json` error, without values and without its position.
pub(crate) fn redact_json_error(error: &serde_json::Error, input: &Value) -> String {
    let message = error.to_string();
    let position = format!(" at line {} column {}", error.line(), error.column());
    let message = message.strip_suffix(&position).unwrap_or(&message);
    // Syntax errors quote only the expected token.
    if error.is_data() { redact(message, MessageOrigin::Serde(input)) } else { message.into() }
}

/// Removes the values of `input` from a serde error message.
fn redact_serde(message: &str, input: &Value) -> String {
    if SERDE_FIELD_MESSAGES.iter().any(|start| message.starts_with(start)) {
        return message.into();
    }
    let free_text = |text: &str| without_announced(&without_quotes(&without_values(text, input)), &BEFORE_VALUE);
    let starts = ["invalid type", "invalid value", "unknown variant"];
    let first = starts.into_iter().filter_map(|start| Some((message.find(start)?, start))).min();
    // The value can contain these words too, so the last occurrence counts.
    match first.zip(message.rfind(", expected ")) {
        Some(((at, start), expected)) if at + start.len() <= expected && !message[..at].contains(['"', '`']) => {
            let found = message[at + start.len()..expected].strip_prefix(": ").unwrap_or_default();
            let kind = SERDE_TYPES.into_iter().find(|kind| found.starts_with(kind));
            let kind = kind.map(|kind| format!(": {kind}")).unwrap_or_default();
            format!(
                "{}{start}{kind}{}",
                free_text(&message[..at]),
                without_announced(&message[expected..], &BEFORE_VALUE)
            )
        }
        Some(_) | None => free_text(message),
    }
}

/// Replaces everything from the first quotation mark to the last, because the text between them need not be escaped.
fn without_quotes(text: &str) -> String {
    // An apostrophe within a word is not one.
    let mut marks = text.match_indices(['"', '`', '\'']).filter(|(at, mark)| *mark != "'" || !is_in_word(text, *at));
    let Some((start, _)) = marks.next() else { return text.into() };
    let end = marks.next_back().map_or(text.len(), |(end, _)| end + 1);
    [&text[..start], REDACTED, &text[end..]].concat()
}

fn is_in_word(text: &str, at: usize) -> bool {
    text[..at].ends_with(char::is_alphanumeric) && text[at + 1..].starts_with(char::is_alphanumeric)
}

/// Replaces the value after each of `markers`.
fn without_announced(mut text: &str, markers: &[&str]) -> String {
    let mut result = String::new();
    while let Some(start) = markers.iter().filter_map(|marker| Some(text.find(marker)? + marker.len())).min() {
        result.push_str(&text[..start]);
        text = &text[start..];
        // Go names the type and no value in "cannot unmarshal number into".
        if !text.starts_with("into ") {
            result.push_str(REDACTED);
            text = &text[value_length(text)..];
        }
    }
    result + text
}

/// The length of the Go or JSON value at the start of `text`. The whole text if the value was cut off.
fn value_length(text: &str) -> usize {
    let mut depth = 0_usize;
    let mut quote = None;
    let mut is_escaped = false;
    for (at, character) in text.char_indices() {
        match (quote, character) {
            (Some(_), _) if is_escaped => is_escaped = false,
            (Some(_), '\\') => is_escaped = true,
            (Some(mark), _) if mark == character => quote = None,
            (Some(_), _) => {}
            (None, '"' | '\'') => quote = Some(character),
            (None, '{' | '[' | '(') => depth += 1,
            (None, '}' | ']' | ')') => depth = depth.saturating_sub(1),
            (None, ':' | ',' | ' ') if depth == 0 => return at,
            (None, _) => {}
        }
    }
    text.len()
}

/// Replaces the strings and numbers of `input`, also where they are escaped, percent-encoded, or encoded or decoded as
/// base64.
fn without_values(text: &str, input: &Value) -> String {
    let mut spellings = Vec::new();
    collect_spellings(input, &mut spellings);
    let mut is_hidden = find_spellings(text, &spellings);
    for decoded in percent::decodings(text) {
        for (source, is_found) in decoded.sources.into_iter().zip(find_spellings(&decoded.text, &spellings)) {
            if is_found {
                is_hidden[source].fill(true);
            }
        }
    }
    without_hidden(text, &is_hidden)
}

/// For each byte of `text`, whether it is part of one of `spellings`.
fn find_spellings(text: &str, spellings: &[String]) -> Vec<bool> {
    let mut is_hidden = alloc::vec![false; text.len()];
    for spelling in spellings.iter().map(|spelling| spelling.trim()).filter(|spelling| !spelling.is_empty()) {
        for (start, _) in text.match_indices(spelling) {
            let end = start + spelling.len();
            let is_partial =
                text[..start].ends_with(char::is_alphanumeric) || text[end..].starts_with(char::is_alphanumeric);
            if spelling.len() >= DISTINCT_BYTES || !is_partial {
                is_hidden[start..end].fill(true);
            }
        }
        // A long message is truncated, perhaps within a value.
        if let Some(kept) = text
            .strip_suffix('…')
            .and_then(|kept| Some(kept.find(spelling.get(..DISTINCT_BYTES)?)?..kept.len()))
            .filter(|rest| spelling.starts_with(&text[rest.clone()]))
        {
            is_hidden[kept].fill(true);
        }
    }
    is_hidden
}

/// Replaces each run of hidden bytes.
fn without_hidden(text: &str, is_hidden: &[bool]) -> String {
    let mut result = String::new();
    for (at, character) in text.char_indices() {
        if !is_hidden[at] {
            result.push(character);
        } else if !result.ends_with(REDACTED) {
            result.push_str(REDACTED);
        }
    }
    result
}

/// Collects the forms in which a message may quote the values in `value`: plain, escaped, and to or from base64.
fn collect_spellings(value: &Value, spellings: &mut Vec<String>) {
    match value {
        Value::Null | Value::Bool(_) => {}
        Value::Number(number) => spellings.push(number.to_string()),
        Value::String(text) => {
            let decoded = STANDARD.decode(text).ok().and_then(|bytes| String::from_utf8(bytes).ok());
            for plain in decoded.iter().chain([text]) {
                let quoted = format!("{plain:?}");
                spellings.push(quoted[1..quoted.len() - 1].into());
                spellings.push(plain.clone());
            }
            spellings.push(STANDARD.encode(text));
        }
        Value::Array(items) => {
            for item in items {
                collect_spellings(item, spellings);
            }
        }
        Value::Object(members) => {
            for member in members.values() {
                collect_spellings(member, spellings);
            }
        }
    }
}

#[cfg(test)]
mod tests;
