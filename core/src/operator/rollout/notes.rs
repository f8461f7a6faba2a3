//! [`Notes`]: what a rollout remembers about a parent besides its phase. It is a stored format; see `docs/stored-formats.md`.
//!
//! They are a condition of their own, because release 0.1.2 reads the whole message of `RolledOut` as revisions.

use crate::object::{Key, Resource};
use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

/// Keeps the message far below the 32 KiB that a standard condition may have.
const MAX_CHILDREN: usize = 64;

const FORMAT: &str = "1";
const BLOCKED: &str = "blocked:";

/// Names a child in the notes of a parent with this key.
pub(crate) fn child_id(parent: &Key, resource: &Resource, child: &Key) -> String {
    // A parent may be restored into another namespace.
    format!("{}/{}", resource.kind, if parent.namespace().is_empty() { child.as_str() } else { child.name() })
}

/// What is known about a child of a waiting parent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Noted {
    /// It existed with this hash when the parent began to wait.
    Stored(u64),
    /// The running revision has found it up to date, so any later difference has another cause.
    Unchanged,
}

/// The facts about a parent that its children no longer show.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Notes {
    /// Its reconciles failed before it began to wait.
    pub(super) was_failing: bool,
    /// It has had a slot, and gave that up because the reconciler skips a child.
    pub(super) has_skipped: bool,
    /// It had Pods when it was admitted.
    pub(super) was_running: bool,
    /// It had completed the revision, and then failed.
    pub(super) has_relapsed: bool,
    /// The first child that had to wait, with the hash that the reconciler wanted for it.
    pub(super) blocked: Option<(String, u64)>,
    pub(super) children: BTreeMap<String, Noted>,
}

impl Notes {
    /// Reads the notes that were written for the revision `target`. Those of another one, or of an unknown format, are empty.
    pub(super) fn parse(message: &str, target: &str) -> Self {
        let mut words = message.split(' ');
        let mut notes = Notes::default();
        if words.next() != Some(FORMAT) || words.next() != Some(target) {
            return notes;
        }
        for word in words {
            match word {
                "failing" => notes.was_failing = true,
                "skipped" => notes.has_skipped = true,
                "running" => notes.was_running = true,
                "relapsed" => notes.has_relapsed = true,
                _ => {
                    if let Some((id, Noted::Stored(hash))) = word.strip_prefix(BLOCKED).and_then(parse_child) {
                        notes.blocked = Some((id.into(), hash));
                    } else if let Some((id, noted)) = parse_child(word) {
                        notes.add(id, noted);
                    }
                }
            }
        }
        notes
    }

    /// `None` if there is nothing to store.
    pub(super) fn message(&self, target: &str) -> Option<String> {
        let flags = [
            ("failing", self.was_failing),
            ("skipped", self.has_skipped),
            ("running", self.was_running),
            ("relapsed", self.has_relapsed),
        ];
        let mut words: Vec<String> =
            flags.iter().filter(|(_, is_set)| *is_set).map(|(name, _)| (*name).into()).collect();
        words.extend(self.blocked.iter().map(|(id, hash)| format!("{BLOCKED}{id}={hash:016x}")));
        words.extend(self.children.iter().map(|(id, noted)| match noted {
            Noted::Stored(hash) => format!("{id}={hash:016x}"),
            Noted::Unchanged => format!("{id}=*"),
        }));
        (!words.is_empty()).then(|| format!("{FORMAT} {target} {}", words.join(" ")))
    }

    /// True if a child of this kind is noted.
    pub fn has_kind(&self, resource: &Resource) -> bool {
        self.children.keys().any(|id| id.split('/').next() == Some(&*resource.kind))
    }

    /// Adds a child, or replaces what is noted about it.
    pub(super) fn add(&mut self, id: &str, noted: Noted) {
        if can_store(id) && (self.children.len() < MAX_CHILDREN || self.children.contains_key(id)) {
            self.children.insert(id.into(), noted);
        }
    }
}

/// Reads `KIND/NAME=HASH` or `KIND/NAME=*`. A word of a later release must not pass for either.
fn parse_child(word: &str) -> Option<(&str, Noted)> {
    let (id, value) = word.rsplit_once('=')?;
    let (kind, _) = id.split_once('/')?;
    let noted = if value == "*" { Noted::Unchanged } else { Noted::Stored(u64::from_str_radix(value, 16).ok()?) };
    kind.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-').then_some((id, noted))
}

/// The name of a Role, for example, may have a space.
pub(super) fn can_store(id: &str) -> bool {
    !id.contains(' ')
}
