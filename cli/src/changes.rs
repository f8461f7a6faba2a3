//! `-o changes`: the view for people, with the time, the changed fields and their writers.
//!
//! The output fits 80 columns, and obeys `NO_COLOR`. It shows at most 100 fields of an update, 100 lines of a field,
//! and 400 characters of a value.

mod compare;
mod entries;
mod field_set;
mod page;
#[cfg(test)]
mod tests;
mod text;
mod writers;

use crate::diff::{HIDDEN, LAST_APPLIED, SECRET_VALUES, content};
use crate::target::Target;
use anstyle::{AnsiColor, Style};
use compare::{Change, Edit, compare};
use entries::Entries;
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
    /// An object can enter or leave the selection, which the server reports as an add or a delete.
    pub(crate) has_selector: bool,
    pub(crate) shows_secrets: bool,
    pub(crate) hides_status: bool,
    pub(crate) has_colour: bool,
}

impl View<'_> {
    /// The lines for an event. `None` for an object of the first list, which has not changed, and for an update whose
    /// changes are all in the hidden status.
    pub(crate) fn event(&self, notification: &Notification<DynamicObject>) -> Option<String> {
        // A resource without versions is polled, so every change comes from a list.
        let has_version = !notification.object().version().is_empty();
        let (verb, object) = match notification {
            Notification::Added { initial: true, .. } => return None,
            Notification::Added { object, .. } if self.has_selector => ("added, or entered the selection", object),
            Notification::Added { object, .. } => ("added", object),
            Notification::Updated { new, .. } if notification.cause() == Cause::Resync => ("resynced", new),
            Notification::Updated { old, new, .. } if has_version && old.version() == new.version() => return None,
            Notification::Updated { new, .. } => ("updated", new),
            Notification::Deleted { object, .. } if self.has_selector => ("deleted, or left the selection", object),
            Notification::Deleted { object, .. } => ("deleted", object),
            _ => return None,
        };
        let after = content(object)?;
        let kind = after["kind"].as_str().unwrap_or(&self.target.resource.plural);
        let mut title = vec![now(), Span::new(BOLD, format_args!("{kind} {}", object.key())), Span::new(PLAIN, verb)];
        if let Notification::Added { .. } = notification {
            title.extend(self.creators(&after));
        }
        if has_version && notification.cause() == Cause::Relist {
            title.push(Span::new(DIM, "(while disconnected)"));
        }
        let mut page = Page::new(self.has_colour);
        page.line(0, &title);
        if let Notification::Updated { old, .. } = notification {
            let before = content(old)?;
            let changes = self.shown_changes(&before, &after)?;
            self.fields(&mut page, &changes, &before, &after);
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

    /// The managers of an added object. If it has only entered the selection, none of them need have caused that.
    fn creators(&self, object: &Value) -> Option<Span> {
        let managers = Ownership::of(object).managers();
        if self.has_selector && !managers.is_empty() {
            return Some(Span::new(DIM, format_args!("(owner: {})", managers.join(", "))));
        }
        by(&managers)
    }

    /// The changes to print. `None` if there are some, and all are in the hidden status.
    fn shown_changes<'a>(&self, before: &'a Value, after: &'a Value) -> Option<Vec<Change<'a>>> {
        let mut changes = compare(before, after);
        if self.hides_status && !changes.is_empty() {
            changes.retain(|change| !change.path.starts_with(&["status"]));
            if changes.is_empty() {
                return None;
            }
        }
        // The annotation repeats the other changes.
        if changes.len() > 1 {
            changes.retain(|change| !is_last_applied(change));
        }
        Some(changes)
    }

    fn fields(&self, page: &mut Page, changes: &[Change<'_>], before: &Value, after: &Value) {
        if changes.is_empty() {
            page.line(2, &[Span::new(DIM, "no value changed")]);
        }
        let previous = Ownership::of(before);
        let current = Ownership::of(after);
        let entries = Entries::compare(before, after);
        for change in changes.iter().take(MAX_LINES) {
            self.field(page, change, attribution(&current.owners(change, &previous), &entries));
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
        let is_sensitive =
            self.target.is_secret() && SECRET_VALUES.iter().any(|fields| change.path.starts_with(fields));
        is_last_applied(change) || (is_sensitive && !self.shows_secrets)
    }
}

fn is_last_applied(change: &Change<'_>) -> bool {
    change.path.starts_with(&["metadata", "annotations", LAST_APPLIED])
}

fn now() -> Span {
    Span::new(DIM, chrono::Local::now().format("%H:%M:%S"))
}

/// Names the writer of a field that has these owners. If no owner can be the writer, it states what is known.
fn attribution(owners: &[&str], entries: &Entries<'_>) -> Span {
    let writers = Vec::from_iter(owners.iter().copied().filter(|owner| entries.may_have_written(owner)));
    if let Some(writers) = by(&writers) {
        return writers;
    }
    let owner = if owners.is_empty() { "no owner".to_owned() } else { format!("owner: {}", owners.join(", ")) };
    if !entries.changed.is_empty() {
        Span::new(WRITER, format_args!("({owner}; entry changed: {})", entries.changed.join(", ")))
    } else if owners.is_empty() {
        Span::new(DIM, "(no owner)")
    } else {
        Span::new(DIM, format_args!("({owner}; writer unknown)"))
    }
}

fn by(writers: &[&str]) -> Option<Span> {
    (!writers.is_empty()).then(|| Span::new(WRITER, format_args!("by {}", writers.join(" or "))))
}
