//! Writes a [`Plan`] as text.

use super::group::Group;
use super::values::Transition;
use super::{Action, Change, ObjectName, Plan};
use crate::needs::abridged;
use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use core::fmt;
use informer_core::Escaped;

/// How many fields of one object the text lists. The JSON has all of them.
const MAX_FIELDS: usize = 8;

/// How many parents of one group the text names. The JSON has an entry for each.
const MAX_PARENTS: usize = 3;

impl Plan {
    fn write_summary(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let title = if self.is_complete() { "Plan" } else { "INCOMPLETE plan" };
        write!(f, "{title} for {} {}: ", self.parents, if self.parents == 1 { "parent" } else { "parents" })?;
        if !self.has_changes() {
            return f.write_str(if self.is_complete() { "no changes." } else { "no changes found." });
        }
        let counts = Action::ALL.into_iter().map(|action| (self.count(action), action.as_str()));
        let counts = counts.filter(|(count, _)| *count > 0).map(|(count, action)| format!("{count} to {action}"));
        f.write_str(&Vec::from_iter(counts).join(", "))?;
        let workloads = |count, verb| match count {
            0 => None,
            1 => Some(format!("1 workload {verb}s")),
            count => Some(format!("{count} workloads {verb}")),
        };
        match (workloads(self.count_restarted(), "restart"), workloads(self.count_stopped(), "stop")) {
            (None, None) if self.is_complete() => f.write_str("; no workload restarts."),
            (None, None) => f.write_str("; no restarts found."),
            (Some(only), None) | (None, Some(only)) => write!(f, "; {only}."),
            (Some(restarted), Some(stopped)) => write!(f, "; {restarted}, {stopped}."),
        }
    }
}

impl fmt::Display for Plan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for group in self.groups() {
            write_heading(f, &group)?;
            write_entry(f, &group)?;
        }
        self.write_summary(f)
    }
}

informer_core::debug_is_display!(Plan);

/// Writes the line that names up to [`MAX_PARENTS`] parents and the number of further ones.
fn write_heading(f: &mut fmt::Formatter<'_>, group: &Group<'_>) -> fmt::Result {
    let Some((first, others)) = group.parents.split_first() else { return writeln!(f, "Operator") };
    let mut names = Vec::from([first.to_string()]);
    names.extend(others.iter().map(|parent| Escaped(&parent.key).to_string()));
    f.write_str(&abridged(&names, MAX_PARENTS))?;
    let entry = &group.pattern.entry;
    let note = match others {
        [] if entry.is_paused => " (paused: it may change when it is resumed)",
        [] if entry.is_held => " (held: its rollout waits until it is released)",
        [] if entry.is_cleanup_deferred => " (not selected: its outside resources stay until it is deleted)",
        _ if entry.is_cleanup_deferred => " (not selected: their outside resources stay until they are deleted)",
        _ if entry.is_paused => " (paused: they may change when they are resumed)",
        _ if entry.is_held => " (held: their rollouts wait until they are released)",
        _ => "",
    };
    writeln!(f, "{note}")
}

/// Writes the lines under a heading.
fn write_entry(f: &mut fmt::Formatter<'_>, group: &Group<'_>) -> fmt::Result {
    let parent = group.pattern.parent.as_ref();
    let entry = &group.pattern.entry;
    for (object, change) in &entry.changes {
        write_change(f, &short_name(object, parent), change)?;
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

fn write_change(f: &mut fmt::Formatter<'_>, object: &str, change: &Change) -> fmt::Result {
    write!(f, "  {} {object}", change.action.as_str())?;
    if change.stops_pods {
        f.write_str(" (stops Pods)")?;
    } else if let Some(restart) = change.restart {
        write!(f, " ({})", restart.describe())?;
    }
    write_fields(f, &change.fields)?;
    for (container, image) in &change.values.images {
        writeln!(f, "    image of {}: {}", Escaped(container), Escaped(image))?;
    }
    if let Some(replicas) = &change.values.replicas {
        writeln!(f, "    replicas: {replicas}")?;
    }
    for warning in &change.warnings {
        writeln!(f, "    warning: {}", Escaped(warning))?;
    }
    Ok(())
}

impl<T: fmt::Display> fmt::Display for Transition<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [old, new] = [&self.old, &self.new].map(|value| value.as_ref().map_or("(none)".into(), T::to_string));
        write!(f, "{old} -> {new}")
    }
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
    let names = Vec::from_iter(fields.iter().map(|field| Escaped(field).to_string()));
    if names.is_empty() { writeln!(f) } else { writeln!(f, ": {}", abridged(&names, MAX_FIELDS)) }
}
