//! The log of an operator's `main`.

use std::io::stderr;
use tracing::Level;
use tracing_subscriber::filter::Targets;
use tracing_subscriber::layer::SubscriberExt;
use tracing_subscriber::util::SubscriberInitExt;
use tracing_subscriber::{Layer, fmt};

/// Logs to standard error, unless the program has installed a subscriber of its own. `RUST_LOG` replaces `level`.
pub(super) fn install(level: Level, as_json: bool) -> Result<(), String> {
    let filter = filter()?.unwrap_or_default();
    // A filter that names only some targets, or a misspelt level, must not hide every failure.
    let filter = if filter.default_level().is_some() { filter } else { filter.with_default(level) };
    let format = fmt::layer().with_ansi(false).with_writer(stderr);
    // The JSON formatter adds the keys `timestamp`, `level`, `target` and `span` to an event, and `name` to a span. Our
    // fields must have other names, or a line has a duplicate key.
    let format = if as_json { format.json().flatten_event(true).with_span_list(false).boxed() } else { format.boxed() };
    _ = tracing_subscriber::registry().with(format).with(filter).try_init();
    Ok(())
}

/// The filter in `RUST_LOG`, if that is set.
pub(super) fn filter() -> Result<Option<Targets>, String> {
    let text = std::env::var("RUST_LOG").unwrap_or_default();
    // `Targets` reads an empty directive as the level `error`, and a space as part of a target's name.
    let directives: Vec<_> = text.split(',').map(str::trim).filter(|directive| !directive.is_empty()).collect();
    if directives.is_empty() {
        return Ok(None);
    }
    directives.join(",").parse().map(Some).map_err(|error| format!("invalid RUST_LOG {text:?}: {error}"))
}
