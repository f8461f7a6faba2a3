//! Parses one kubeconfig file, as leniently as kubectl.
//!
//! The parser's own messages are never shown, because they quote the file and the file holds secrets. An error gives the line,
//! the column and, if the line starts with a known field, its name.

use super::schema::Document;
use crate::base::error::{ConfigError, ConfigErrorKind};
use crate::client::config::file::MAX_KUBECONFIG;
use serde_saphyr::DuplicateKeyPolicy;

/// The most keys and values of a YAML file. An entry takes over four bytes for each, so the file's size is the real limit.
const MAX_NODES: usize = MAX_KUBECONFIG as usize / 4;

/// The keys that an error may name; anything else at the start of a line could be a piece of a secret.
const FIELDS: &[&str] = &[
    "apiVersion",
    "kind",
    "current-context",
    "clusters",
    "users",
    "contexts",
    "name",
    "cluster",
    "user",
    "context",
    "server",
    "certificate-authority",
    "certificate-authority-data",
    "insecure-skip-tls-verify",
    "tls-server-name",
    "proxy-url",
    "client-certificate",
    "client-certificate-data",
    "client-key",
    "client-key-data",
    "token",
    "tokenFile",
    "username",
    "password",
    "exec",
    "auth-provider",
    "as",
    "namespace",
    "preferences",
];

/// Decodes UTF-8, or UTF-16 with a byte order mark, which Windows PowerShell writes.
///
/// UTF-8 keeps its byte order mark, because refreshed OIDC tokens are saved by writing this text back.
pub(super) fn decode(bytes: Vec<u8>) -> Result<String, ConfigError> {
    String::from_utf8(bytes).or_else(|not_utf8| {
        // A byte order mark overrides the encoding.
        let (text, _, is_malformed) = encoding_rs::UTF_8.decode(not_utf8.as_bytes());
        if is_malformed {
            return Err(syntax("is neither UTF-8 nor UTF-16 text; save it as UTF-8".into()));
        }
        Ok(text.into_owned())
    })
}

/// Parses the first document. Of a repeated key, the last value counts.
pub(super) fn parse(text: &str) -> Result<Document, ConfigError> {
    let text = first_document(text.trim_start_matches('\u{feff}'));
    // JSON is not quite YAML: tabs and surrogate escapes differ. `Value` drops repeated keys.
    let document: Document = match serde_json::from_str(text).and_then(serde_json::from_value) {
        Ok(document) if is_json(text) => document,
        _ if text.trim().is_empty() => Document::default(),
        _ => parse_yaml(text)?,
    };
    if !matches!(document.kind.as_deref(), None | Some("" | "Config")) {
        return Err(syntax("field kind: is not Config, so this file is not a kubeconfig".into()));
    }
    Ok(document)
}

fn parse_yaml(text: &str) -> Result<Document, ConfigError> {
    // The parser still limits the depth, and what aliases expand to.
    let budget = serde_saphyr::budget! {
        max_nodes: MAX_NODES,
        max_events: 2 * MAX_NODES,
        max_anchors: MAX_NODES,
        max_aliases: MAX_NODES,
        max_merge_keys: MAX_NODES,
        enforce_alias_anchor_ratio: false,
    };
    let options = serde_saphyr::options! {
        with_snippet: false,
        duplicate_keys: DuplicateKeyPolicy::LastWins,
        budget: budget,
    };
    match serde_saphyr::from_str_with_options::<Option<Document>>(text, options) {
        Ok(document) => Ok(document.unwrap_or_default()),
        Err(error) if error.budget_breach().is_some() => {
            Err(syntax("is nested too deeply or has too many values for a kubeconfig; is it the right file?".into()))
        }
        Err(error) => {
            let place = describe(text, error.location());
            Err(syntax(match likely_mistake(text) {
                Some(mistake) => format!("{place}; {mistake}"),
                None => place,
            }))
        }
    }
}

/// Returns the first YAML document of `text`. In YAML, `---` or `...` at the start of a line always ends a document,
/// even inside a string.
fn first_document(text: &str) -> &str {
    let mut end = 0;
    let mut has_content = false;
    for line in text.split_inclusive('\n') {
        let marker = line.strip_prefix("---").or_else(|| line.strip_prefix("..."));
        let marker = marker.filter(|rest| rest.chars().next().is_none_or(char::is_whitespace));
        if marker.is_some() && has_content {
            break;
        }
        has_content |= marker.unwrap_or(line).trim_start().starts_with(|c| c != '#' && c != '%');
        end += line.len();
    }
    &text[..end]
}

/// Finds a typical accident of copying or editing. Some of these still parse, as keys that nobody reads.
pub(super) fn likely_mistake(text: &str) -> Option<String> {
    let text = first_document(text.trim_start_matches('\u{feff}'));
    let json = is_json(text);
    text.lines().zip(1..).find_map(|(line, number)| {
        let content = line.trim_start_matches([' ', '\t']);
        let outside_strings = || content.split('"').step_by(2);
        let what = if content.starts_with("```") {
            "is a Markdown code fence; remove it"
        } else if json && outside_strings().any(|part| part.contains("//") || part.contains("/*") || part.contains('#'))
        {
            "has a comment, which JSON does not allow; remove it"
        } else if content.is_empty() || content.starts_with('#') {
            return None;
        } else if line.contains('\0') {
            "has a zero byte, as in UTF-16 without a byte order mark; save the file as UTF-8"
        } else if line.contains(['\u{a0}', '\u{202f}']) {
            "has a no-break space; replace it with a normal space"
        } else if !json && line.trim_start_matches([' ', '-']).starts_with('\t') {
            "is indented with a tab, which YAML does not allow; use spaces"
        } else {
            return None;
        };
        Some(format!("line {number} {what}"))
    })
}

fn is_json(text: &str) -> bool {
    ["{", "//", "/*"].iter().any(|start| text.trim_start().starts_with(start))
}

fn syntax(message: String) -> ConfigError {
    ConfigError::new(ConfigErrorKind::Syntax, message)
}

/// Describes the location of a parse error. Quotes nothing from the file except a known field name.
fn describe(text: &str, location: Option<serde_saphyr::Location>) -> String {
    let Some(location) = location.filter(|location| location.line() > 0) else {
        return "is not a valid kubeconfig; check it with `kubectl config view`".to_owned();
    };
    let line = usize::try_from(location.line()).ok().and_then(|line| text.lines().nth(line - 1)).unwrap_or("");
    let key =
        line.trim_start().trim_start_matches("- ").split(':').next().unwrap_or("").trim().trim_matches(['"', '\'']);
    let field = match FIELDS.iter().find(|field| **field == key) {
        Some(field) => format!("field {field} "),
        None => String::new(),
    };
    format!(
        "{field}(line {}, column {}): does not have the form of a kubeconfig; check the indentation and the quotes",
        location.line(),
        location.column()
    )
}
