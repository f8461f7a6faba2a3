//! Writes a [`Plan`] as text and as JSON.

use super::{Action, Entry, ObjectName, Plan};
use crate::escape::Escaped;
use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use core::fmt;
use serde_json::{Value, json};

/// The version of the JSON format. Raise it when a member is removed or changes its meaning.
const JSON_VERSION: u32 = 1;

/// How many fields of one object the text lists. The JSON has all of them.
const MAX_FIELDS: usize = 8;

impl Plan {
    /// The plan as one line of JSON. The manual's page "Plans" describes its members.
    ///
    /// Its member `version` is 1. Later releases may add members without changing that.
    pub fn to_json(&self) -> String {
        let mut summary = json!({"parents": self.parents, "restart": self.restarts().len()});
        for action in Action::ALL {
            summary[action.as_str()] = self.count(action).into();
        }
        let entries: Vec<_> = self.entries.iter().map(|(parent, entry)| entry_json(parent.as_ref(), entry)).collect();
        let plan =
            json!({"version": JSON_VERSION, "complete": self.is_complete(), "summary": summary, "entries": entries});
        // JSON allows some of the characters that a terminal interprets.
        let mut text = String::new();
        for character in plan.to_string().chars() {
            if Escaped::applies_to(character) {
                text += &format!("\\u{:04x}", u32::from(character));
            } else {
                text.push(character);
            }
        }
        text
    }

    fn count(&self, action: Action) -> usize {
        self.changes().filter(|(_, change)| change.action == action).count()
    }

    fn write_summary(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let title = if self.is_complete() { "Plan" } else { "INCOMPLETE plan" };
        write!(f, "{title} for {} {}: ", self.parents, if self.parents == 1 { "parent" } else { "parents" })?;
        if !self.has_changes() {
            return f.write_str(if self.is_complete() { "no changes." } else { "no changes found." });
        }
        let counts = Action::ALL.into_iter().map(|action| (self.count(action), action.as_str()));
        let counts = counts.filter(|(count, _)| *count > 0).map(|(count, action)| format!("{count} to {action}"));
        f.write_str(&Vec::from_iter(counts).join(", "))?;
        match self.restarts().len() {
            0 if self.is_complete() => f.write_str("; no workload restarts."),
            0 => f.write_str("; no restarts found."),
            1 => f.write_str("; 1 workload restarts."),
            count => write!(f, "; {count} workloads restart."),
        }
    }
}

impl fmt::Display for Plan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (parent, entry) in &self.entries {
            write_entry(f, parent.as_ref(), entry)?;
        }
        self.write_summary(f)
    }
}

impl fmt::Debug for Plan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// Writes the text report of one parent, or of the operator itself if `parent` is `None`.
fn write_entry(f: &mut fmt::Formatter<'_>, parent: Option<&ObjectName>, entry: &Entry) -> fmt::Result {
    match parent {
        Some(parent) if entry.is_paused => writeln!(f, "{parent} (paused: it may change when it is resumed)")?,
        Some(parent) if entry.is_held => writeln!(f, "{parent} (held: its rollout waits until it is released)")?,
        Some(parent) => writeln!(f, "{parent}")?,
        None => writeln!(f, "Operator")?,
    }
    for (object, change) in &entry.changes {
        write!(f, "  {} {}", change.action.as_str(), short_name(object, parent))?;
        if let Some(restart) = change.restart {
            write!(f, " ({})", restart.describe())?;
        }
        write_fields(f, &change.fields)?;
    }
    for (object, fields) in &entry.statuses {
        f.write_str("  status")?;
        if Some(object) != parent {
            write!(f, " of {}", short_name(object, parent))?;
        }
        let fields = fields.iter().map(|field| field.strip_prefix("status.").unwrap_or(field).into());
        write_fields(f, &fields.collect())?;
    }
    for reason in &entry.incomplete {
        writeln!(f, "  incomplete: {}", Escaped(reason))?;
    }
    Ok(())
}

/// Leaves out the namespace if it is the parent's.
fn short_name(object: &ObjectName, parent: Option<&ObjectName>) -> String {
    if parent.is_some_and(|parent| parent.key.namespace() == object.key.namespace()) {
        format!("{} {}", Escaped(&object.kind), Escaped(object.key.name()))
    } else {
        object.to_string()
    }
}

/// Writes up to [`MAX_FIELDS`] field paths and the number of further ones, and ends the line.
fn write_fields(f: &mut fmt::Formatter<'_>, fields: &BTreeSet<String>) -> fmt::Result {
    for (index, field) in fields.iter().take(MAX_FIELDS).enumerate() {
        write!(f, "{} {}", if index == 0 { ':' } else { ',' }, Escaped(field))?;
    }
    if fields.len() > MAX_FIELDS {
        write!(f, " and {} more", fields.len() - MAX_FIELDS)?;
    }
    writeln!(f)
}

fn entry_json(parent: Option<&ObjectName>, entry: &Entry) -> Value {
    let changes = entry.changes.iter().map(|(object, change)| {
        json!({
            "object": name_json(object),
            "action": change.action.as_str(),
            "fields": change.fields,
            "restart": change.restart.map(|restart| restart.as_str()),
        })
    });
    let statuses = entry.statuses.iter().map(|(object, fields)| json!({"object": name_json(object), "fields": fields}));
    json!({
        "parent": parent.map(name_json),
        "held": entry.is_held,
        "paused": entry.is_paused,
        "changes": Value::from_iter(changes),
        "statuses": Value::from_iter(statuses),
        "incomplete": entry.incomplete,
    })
}

fn name_json(object: &ObjectName) -> Value {
    json!({"group": object.group, "kind": object.kind, "namespace": object.key.namespace(), "name": object.key.name()})
}
