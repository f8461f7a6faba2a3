//! Parses the server's `Warning` headers, and reports each distinct warning once.

use crate::base::guard;
use informer_core::__private::errors::{MessageOrigin, redact};
use informer_core::Escaped;
use serde_json::Value;
use std::collections::HashSet;
use std::fmt;
use std::hash::BuildHasher;
use std::panic::AssertUnwindSafe;
use std::sync::{Arc, Mutex, PoisonError};

/// The manual names this target, so users' log filters do.
const LOG_TARGET: &str = "informer_runtime::config::warnings";

/// How many distinct warnings are remembered. Beyond that all are forgotten, and can be reported again.
const MAX_REMEMBERED: usize = 4096;

type Handler = Box<dyn Fn(&str) + Send + Sync>;

/// Receives the warnings of one request.
pub(crate) type WarningListener = Arc<AssertUnwindSafe<Handler>>;

/// Where warnings go. Clones share the record of what has been reported.
#[derive(Clone, Default)]
pub(crate) struct Warnings {
    shared: Arc<Shared>,
    /// The contents of the Secret that the request is about. An admission policy may quote them.
    secret: Option<Arc<Value>>,
    /// Set if the request is part of a plan, which shows no values.
    filter: Option<fn(&str) -> String>,
    /// Receives each warning of this request, even one that was reported before.
    listener: Option<WarningListener>,
}

/// The warning handler, and the hashes of the warnings that it has received.
#[derive(Default)]
struct Shared {
    handler: AssertUnwindSafe<Option<Handler>>,
    reported: Mutex<HashSet<u64>>,
}

impl Warnings {
    pub(super) fn with_handler(handler: Handler) -> Self {
        let shared = Shared { handler: AssertUnwindSafe(Some(handler)), reported: Mutex::default() };
        Warnings { shared: Arc::new(shared), ..Warnings::default() }
    }

    /// Removes the values of this Secret from the warnings.
    pub(crate) fn hide(&mut self, secret: Value) {
        self.secret = Some(Arc::new(secret));
    }

    /// Reports only the parts of the warnings that `filter` returns, and passes them to `listener` too.
    pub(crate) fn restrict(&mut self, filter: fn(&str) -> String, listener: Option<WarningListener>) {
        self.filter = Some(filter);
        self.listener = listener;
    }

    /// Reports the new warnings among the headers of a response.
    pub(crate) fn report<'h>(&self, headers: impl IntoIterator<Item = (&'h str, &'h [u8])>) {
        let values = headers.into_iter().filter(|(name, _)| name.eq_ignore_ascii_case("warning"));
        let texts = values.flat_map(|(_, value)| parse(&String::from_utf8_lossy(value)));
        let redacted = texts.map(|text| match (self.filter, &self.secret) {
            (Some(filter), _) => filter(&text),
            (None, Some(secret)) => redact(&text, MessageOrigin::Secret(secret)),
            (None, None) => text,
        });
        for text in redacted {
            if let Some(listener) = &self.listener {
                listener.0(&text);
            }
            if !self.is_new(&text) {
                continue;
            }
            tracing::warn!(target: LOG_TARGET, "API server warning: {text}");
            if let Some(Err(panic)) = self.shared.handler.as_ref().map(|handler| guard::call(|| handler(&text))) {
                tracing::error!(?panic, "the warning handler panicked");
            }
        }
    }

    fn is_new(&self, text: &str) -> bool {
        let mut reported = self.shared.reported.lock().unwrap_or_else(PoisonError::into_inner);
        if reported.len() > MAX_REMEMBERED {
            reported.clear();
        }
        let hash = reported.hasher().hash_one(text);
        reported.insert(hash)
    }
}

impl fmt::Debug for Warnings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Warnings").finish_non_exhaustive()
    }
}

/// The texts in a comma-separated list of `299 agent "text" ["date"]`. Other codes come from HTTP caches.
fn parse(mut header: &str) -> Vec<String> {
    let mut texts = Vec::new();
    while let Some((before, quoted)) = header.split_once('"') {
        let mut text = String::new();
        let mut characters = quoted.chars();
        while let Some(character) = characters.next().filter(|character| *character != '"') {
            let character = if character == '\\' { characters.next().unwrap_or('\\') } else { character };
            if Escaped::applies_to(character) { text.extend(character.escape_default()) } else { text.push(character) }
        }
        if before.trim_start_matches([',', ' ']).starts_with("299 ") && !text.is_empty() {
            texts.push(text);
        }
        header = characters.as_str();
    }
    texts
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn warning_about_a_secret_does_not_quote_its_values() {
        let (sender, received) = std::sync::mpsc::channel();
        let mut warnings = Warnings::with_handler(Box::new(move |text| sender.send(text.to_owned()).unwrap()));
        warnings.hide(serde_json::json!({"data": {"p": "aHVudGVyMg=="}}));
        warnings.report([("Warning", &br#"299 - "weak password aHVudGVyMg==""#[..])]);
        assert_eq!(received.try_recv().unwrap(), "weak password <redacted>");
    }

    #[test]
    fn warnings_are_unquoted_escaped_and_reported_once() {
        let (sender, received) = std::sync::mpsc::channel();
        let warnings = Warnings::with_handler(Box::new(move |text| sender.send(text.to_owned()).unwrap()));
        for value in [
            r#"299 - "unknown field \"a, b\"""#,
            r#"299 proxy "dated" "Sat, 25 Aug 2012 23:34:45 GMT", 110 - "stale", 299 - "last""#,
            "299 - \"\u{9b}2J\"",
            r#"299 - "last""#,
            "299 - no quotes",
        ] {
            warnings.clone().report([("Warning", value.as_bytes()), ("other", br#"299 - "no""#)]);
        }
        assert_eq!(received.try_iter().collect::<Vec<_>>(), ["unknown field \"a, b\"", "dated", "last", "\\u{9b}2J"]);
    }
}
