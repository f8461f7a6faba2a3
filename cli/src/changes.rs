//! `-o changes`: the view for people, with the time, the changed fields and their writers.

mod compare;
mod page;
#[cfg(test)]
mod tests;
mod text;
mod writers;

use crate::diff::{HIDDEN, LAST_APPLIED, content};
use crate::target::Target;
use anstyle::{AnsiColor, Style};
use compare::{Change, Edit, compare};
use informer_core::DynamicObject;
use informer_core::listener::{Cause, Notification};
use page::{Page, Span};
use serde_json::Value;
use similar::ChangeTag;
use writers::Ownership;

/// The most fields that are printed for one update, and the most lines for one field.
const MAX_LINES: usize = 100;

const PLAIN: Style = Style::new();
const DIM: Style = Style::new().dimmed();
const BOLD: Style = Style::new().bold();
const OLD: Style = AnsiColor::Red.on_default();
const NEW: Style = AnsiColor::Green.on_default();
const CHANGED: Style = AnsiColor::Yellow.on_default();
const WRITER: Style = AnsiColor::Cyan.on_default().bold();

/// Formats the events of one watch.
pub(crate) struct View<'a> {
    pub(crate) target: &'a Target,
    pub(crate) shows_secrets: bool,
    pub(crate) has_colour: bool,
}

impl View<'_> {
    /// The lines for an event. `None` for an object of the first list, which has not changed.
    pub(crate) fn event(&self, notification: &Notification<DynamicObject>) -> Option<String> {
        let (verb, object) = match notification {
            Notification::Added { initial: true, .. } => return None,
            Notification::Added { object, .. } => ("added", object),
            Notification::Updated { new, .. } if notification.cause() == Cause::Resync => ("resynced", new),
            Notification::Updated { old, new, .. } if old.version() == new.version() => return None,
            Notification::Updated { new, .. } => ("updated", new),
            Notification::Deleted { object, .. } => ("deleted", object),
            _ => return None,
        };
        let after = content(object)?;
        let kind = after["kind"].as_str().unwrap_or(&self.target.resource.plural);
        let mut title = vec![now(), Span::new(BOLD, format_args!("{kind} {}", object.key())), Span::new(PLAIN, verb)];
        if let Notification::Added { .. } = notification {
            title.extend(by(&Ownership::of(&after).managers()));
        }
        if notification.cause() == Cause::Relist {
            title.push(Span::new(DIM, "(while disconnected)"));
        }
        let mut page = Page::new(self.has_colour);
        page.line(0, &title);
        if let Notification::Updated { old, .. } = notification {
            self.fields(&mut page, &content(old)?, &after);
        }
        Some(page.finish())
    }

    /// A line with the number of objects in the cache.
    pub(crate) fn summary(&self, verb: &str, count: usize) -> String {
        let noun = if count == 1 { "object" } else { "objects" };
        self.status(&format!("{verb} {}: {count} {noun}", self.target))
    }

    /// A line about the watch itself.
    pub(crate) fn status(&self, text: &str) -> String {
        let mut page = Page::new(self.has_colour);
        page.line(0, &[now(), Span::new(PLAIN, text)]);
        page.finish()
    }

    fn fields(&self, page: &mut Page, before: &Value, after: &Value) {
        let mut changes = compare(before, after);
        // The annotation repeats the other changes.
        if changes.len() > 1 {
            changes.retain(|change| !is_last_applied(change));
        }
        if changes.is_empty() {
            page.line(2, &[Span::new(DIM, "no value changed")]);
        }
        let previous = Ownership::of(before);
        let current = Ownership::of(after);
        for change in changes.iter().take(MAX_LINES) {
            let writer = by(&current.writers(change, &previous));
            self.field(page, change, writer.unwrap_or_else(|| Span::new(DIM, "(no owner)")));
        }
        if changes.len() > MAX_LINES {
            page.line(2, &[Span::new(DIM, format_args!("and {} more fields", changes.len() - MAX_LINES))]);
        }
    }

    fn field(&self, page: &mut Page, change: &Change<'_>, writer: Span) {
        let (style, sign) = match change.edit {
            Edit::Added(_) => (NEW, '+'),
            Edit::Removed(_) => (OLD, '-'),
            Edit::Replaced { .. } | Edit::Reordered => (CHANGED, '~'),
        };
        let mut spans = vec![Span::new(style, format_args!("{sign} {}:", change.path))];
        let mut lines = Vec::new();
        match change.edit {
            _ if self.hides(change) => spans.push(Span::new(DIM, HIDDEN)),
            Edit::Reordered => spans.push(Span::new(PLAIN, "reordered")),
            Edit::Added(Value::String(new)) if new.contains('\n') => lines = text::changed_lines("", new),
            Edit::Removed(Value::String(old)) if old.contains('\n') => lines = text::changed_lines(old, ""),
            Edit::Added(value) | Edit::Removed(value) => {
                spans.push(Span::new(style, text::shorten(&value.to_string())))
            }
            Edit::Replaced { old: Value::String(old), new: Value::String(new) }
                if old.contains('\n') || new.contains('\n') =>
            {
                lines = text::changed_lines(old, new);
            }
            Edit::Replaced { old, new } => {
                let [old, new] = text::excerpts(&old.to_string(), &new.to_string());
                spans.extend([Span::new(OLD, old), Span::new(PLAIN, "->"), Span::new(NEW, new)]);
            }
        }
        spans.push(writer);
        page.line(2, &spans);
        for text::Line { tag, number, text } in lines.iter().take(MAX_LINES) {
            let style = if *tag == ChangeTag::Delete { OLD } else { NEW };
            page.line(4, &[Span::new(style, format_args!("{tag} {number}: {text}"))]);
        }
        if lines.len() > MAX_LINES {
            page.line(4, &[Span::new(DIM, format_args!("and {} more lines", lines.len() - MAX_LINES))]);
        }
    }

    fn hides(&self, change: &Change<'_>) -> bool {
        // Other tools than kubectl copy a Secret's data into annotations too.
        const SENSITIVE: [&[&str]; 3] = [&["data"], &["stringData"], &["metadata", "annotations"]];
        let is_sensitive = self.target.is_secret() && SENSITIVE.iter().any(|fields| change.path.starts_with(fields));
        is_last_applied(change) || (is_sensitive && !self.shows_secrets)
    }
}

fn is_last_applied(change: &Change<'_>) -> bool {
    change.path.starts_with(&["metadata", "annotations", LAST_APPLIED])
}

fn now() -> Span {
    Span::new(DIM, chrono::Local::now().format("%H:%M:%S"))
}

fn by(writers: &[&str]) -> Option<Span> {
    (!writers.is_empty()).then(|| Span::new(WRITER, format_args!("by {}", writers.join(" or "))))
}
