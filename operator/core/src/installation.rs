//! [`Installation`]: the annotation that says which installation of an operator a parent belongs to. It is a stored format.
//!
//! Two installations of one program have the same field manager and finalizer. So without this record, each would take the
//! other's parents for former members of its own, and tear them down.
//!
//! ```text
//! informer-note-installation-f31a3300e614b159: 1 ops/site-operator
//! ```
//!
//! The name ends in the hash in `INTERNALS.md` of the field manager. The value has the format, and the key of the Lease for
//! which the installation's replicas compete, or of their group of shards. Without either, it has their namespace. All
//! replicas, shards and releases of an installation agree on that. A value of an unknown format is another installation's.
//!
//! Only a controller with children has that annotation. One with a finalizer writes the same value to
//! `informer-note-finalizer-HASH`, with the hash of the finalizer, because installations can share either name without the
//! other. Either annotation can name another installation.
//!
//! The record is written before the finalizer and the first child. It stays on a former member.

use super::children::NOTE_PREFIX;
use super::json::hash;
use alloc::format;
use alloc::string::String;
use informer_core::time::{Duration, Time};
use serde_json::json;

/// Two installations that both select a parent take it from each other, and each write runs the other again.
const MAX_WRITES: u8 = 4;
const WRITE_PERIOD: Duration = Duration::from_secs(60);

/// The installation that a controller is part of.
pub struct Installation {
    /// The name of the annotation for the children.
    children: Option<String>,
    /// The name of the annotation for the finalizer.
    finalizer: Option<String>,
    /// Their value on the parents of this installation.
    pub(crate) record: String,
    /// The client acts as the installation's account, and so has its namespace even in a plan on another machine.
    pub(crate) is_impersonated: bool,
}

impl Installation {
    /// `name` is the key of its Lease or of its group of shards, or else its namespace. `manager` is the field manager of
    /// the children, if the controller has any.
    pub fn new(name: &str, manager: Option<&str>, finalizer: Option<&str>, is_impersonated: bool) -> Self {
        Installation {
            children: manager.map(|name| format!("{NOTE_PREFIX}installation-{:016x}", hash(&json!(name)))),
            finalizer: finalizer.map(|name| format!("{NOTE_PREFIX}finalizer-{:016x}", hash(&json!(name)))),
            record: format!("1 {name}"),
            is_impersonated,
        }
    }

    /// The names of the annotations. They start like the notes about children, so they are no input of the reconciler.
    pub(crate) fn annotations(&self) -> impl Iterator<Item = &str> {
        self.children.iter().chain(&self.finalizer).map(String::as_str)
    }

    /// The name of another installation that a parent records. `annotation` reads one of that parent's.
    pub(crate) fn other<'a>(&self, annotation: impl Fn(&str) -> Option<&'a str>) -> Option<&'a str> {
        let record = self.annotations().filter_map(annotation).find(|it| *it != self.record)?;
        Some(record.strip_prefix("1 ").unwrap_or(record))
    }

    /// True if a parent records that this finalizer is this installation's.
    pub(crate) fn owns_finalizer<'a>(&self, annotation: impl Fn(&str) -> Option<&'a str>) -> bool {
        self.finalizer.as_deref().and_then(annotation) == Some(&self.record)
    }

    /// True if a parent records that the children with this field manager are this installation's.
    pub(crate) fn owns_children<'a>(&self, annotation: impl Fn(&str) -> Option<&'a str>) -> bool {
        self.children.as_deref().and_then(annotation) == Some(&self.record)
    }
}

/// Limits how often the record of one parent is written.
#[derive(Default)]
pub(crate) struct RecordWrites {
    count: u8,
    period_end: Time,
}

impl RecordWrites {
    /// Counts a write, or returns the delay until the next one is allowed.
    pub(crate) fn admit(&mut self, now: Time) -> Result<(), Duration> {
        if now >= self.period_end {
            *self = RecordWrites { count: 0, period_end: now + WRITE_PERIOD };
        }
        if self.count == MAX_WRITES {
            return Err(self.period_end.since(now));
        }
        self.count += 1;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::children::Parent;
    use alloc::string::ToString;
    use informer_core::object::{DynamicObject, Object, Resource};

    #[test]
    fn record_keeps_its_format_and_is_no_note_about_a_child() {
        let installation = Installation::new("ops/site-operator", Some("site-operator"), Some("site-operator"), false);
        let names = ["informer-note-installation-f31a3300e614b159", "informer-note-finalizer-f31a3300e614b159"];
        assert!(installation.annotations().eq(names));
        assert_eq!(installation.record, "1 ops/site-operator");
        let others =
            [None, Some("1 ops/site-operator"), Some("1 dev/a"), Some("2 x")].map(|it| installation.other(|_| it));
        assert_eq!(others, [None, None, Some("dev/a"), Some("2 x")]);

        let annotations = json!({names[0]: installation.record, names[1]: installation.record});
        let stored = json!({
            "apiVersion": "example.com/v1", "kind": "Site",
            "metadata": {"name": "a", "uid": "u", "resourceVersion": "1", "annotations": annotations},
        });
        let sites = Resource::namespaced("example.com", "v1", "sites", "Site");
        let object =
            informer_core::object::Obj::of(DynamicObject::decode(stored.to_string().as_bytes(), &sites).unwrap())
                .unwrap();
        assert!(Parent::new(&object, "site-operator".into()).unwrap().notes.is_empty());
    }
}
