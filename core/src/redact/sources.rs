//! Prints an error with its sources.

use alloc::string::{String, ToString};
use core::error::Error;

/// The most sources included in a message, so that a cyclic source chain cannot cause a hang.
pub(crate) const MAX_SOURCES: usize = 16;

/// The message of an error. For a `serde_json` error, quoted values are removed because they may be a Secret's.
fn describe(error: &(dyn Error + 'static)) -> String {
    match error.downcast_ref::<serde_json::Error>() {
        Some(error) => super::describe_json_error(error),
        None => error.to_string(),
    }
}

/// The message of an error, followed by those of its sources that it does not already contain.
pub fn describe_with_sources(error: &(dyn Error + 'static)) -> String {
    let mut message = describe(error);
    let mut source = error.source();
    for _ in 0..MAX_SOURCES {
        let Some(cause) = source else { break };
        let cause_text = describe(cause);
        if !message.contains(&cause_text) {
            message.push_str(": ");
            message.push_str(&cause_text);
        }
        source = cause.source();
    }
    message
}
