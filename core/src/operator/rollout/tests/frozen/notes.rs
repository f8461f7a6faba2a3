//! [`Notes`]: what a rollout remembers about a parent besides its phase. It is a stored format; see `INTERNALS.md`.
//!
//! They are a condition of their own, because earlier releases read the whole message of `RolledOut` as revisions.
//! Its message has the format, the revision, and a word for each fact: `1 v2 failing unready:1700000000 Service/db=*`.

use crate::object::{Key, Resource};
use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

/// Keeps the message far below the 32 KiB that a standard condition may have.
const MAX_CHILDREN: usize = 64;

/// The hash of a blocked child whose inputs had changed already, so that the revision's own part is not known.
pub(super) const UNKNOWN_HASH: u64 = 0;

const FORMAT: &str = "1";
const BLOCKED_CHILD: &str = "blocked:";
const BEFORE: &str = "before:";
const FIELDS: &str = "fields:";
const BLAMES: [(&str, Blame); 4] = [
    ("healthy", Blame::Revision),
    ("disrupted", Blame::Disruption),
    ("broken", Blame::Earlier),
    ("back", Blame::Withdrawn),
];

/// Names a child in the notes of a parent with this key. The id lacks the group, so two children can share it.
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
    /// It had a slot for an earlier revision, and has not recovered.
    pub(super) failed_in_earlier_slot: bool,
    /// The Unix time since which a child of the waiting parent is not ready.
    pub(super) unready_since: Option<u64>,
    /// How many workloads of the waiting parent have had Pods.
    pub(super) workloads: Option<u64>,
    /// The revision that it had completed before its children last changed.
    pub(super) before: Option<String>,
    pub(super) trial: Trial,
    /// The first child that had to wait, with the hash that the reconciler wanted for it, or [`UNKNOWN_HASH`].
    pub(super) blocked: Option<(String, u64)>,
    pub(super) children: BTreeMap<String, Noted>,
    /// How many fields of each of those children the controller has owned.
    pub(super) fields: BTreeMap<String, u64>,
}

/// A parent's attempt at a revision, and what it says about that revision. Older notes have only two of these facts.
/// For example, a healthy parent starts with `Blame::Revision` and `counts_as_success`, and an edit clears both.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Trial {
    pub(super) blame: Blame,
    /// Its success counts, because it was not [touched](Self::touch) since its admission.
    pub(super) counts_as_success: bool,
    /// It had Pods when it was admitted.
    pub(super) was_running: bool,
    /// It had crashed shortly before its admission.
    pub(super) had_crashed: bool,
    /// It has got the one slot beyond the limit.
    pub(super) is_spare: bool,
    /// Its Pods are checked for restarts before further parents are admitted.
    pub(super) is_sentinel: bool,
    /// It had completed the revision, and then failed.
    pub(super) has_relapsed: bool,
    /// It has failed, and is not merely starting, so the default limit is one slot.
    pub(super) has_failed: bool,
    /// The Unix time of the last restart that was seen after its relapse.
    pub(super) crashed_at: Option<u64>,
}

/// The cause to assume if a parent is not ready after its admission.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Blame {
    /// It was healthy and untouched.
    Revision,
    /// It had been unready for less than the repair timeout, as in a node drain.
    Disruption,
    /// It is *in doubt*: it was touched, or was failing.
    #[default]
    Unknown,
    /// It had been unready for the repair timeout, or it was in doubt and the revision is proven.
    Earlier,
    /// It goes back from a revision at which it was not ready. It needs no free slot, but may occupy one for a while.
    Withdrawn,
}

impl Trial {
    /// Something other than the revision, such as an edit or a pause, may break or fix the parent.
    pub(super) fn touch(&mut self) {
        self.counts_as_success = false;
        self.doubt();
    }

    /// A failure no longer counts against the revision, or as a disruption.
    pub(super) fn doubt(&mut self) {
        if matches!(self.blame, Blame::Revision | Blame::Disruption) {
            self.blame = Blame::Unknown;
        }
    }
}

impl From<Trial> for Notes {
    fn from(trial: Trial) -> Self {
        Notes { trial, ..Notes::default() }
    }
}

impl Notes {
    /// Reads the notes for the revision `target`. Those of another one, or of an unknown format, are empty.
    pub(super) fn parse(message: &str, target: &str) -> Self {
        let mut words = message.split(' ');
        let mut notes = Notes::default();
        if words.next() != Some(FORMAT) || words.next() != Some(target) {
            return notes;
        }
        let has = |name: &str| words.clone().any(|word| word == name);
        let value = |prefix: &str| words.clone().find_map(|word| word.strip_prefix(prefix));
        for (name, flag) in notes.flags() {
            *flag = has(name);
        }
        for (prefix, number) in notes.numbers() {
            *number = value(prefix).and_then(|digits| digits.parse().ok());
        }
        notes.trial.blame = BLAMES.iter().find(|(name, _)| has(name)).map_or(Blame::Unknown, |(_, blame)| *blame);
        notes.before = value(BEFORE).map(String::from);
        if let Some((id, Noted::Stored(hash))) = value(BLOCKED_CHILD).and_then(parse_child) {
            notes.blocked = Some((id.into(), hash));
        }
        let counts = words.clone().filter_map(|word| word.strip_prefix(FIELDS)?.rsplit_once(':'));
        notes.fields = counts.filter_map(|(id, count)| Some((id.into(), count.parse().ok()?))).collect();
        for (id, noted) in words.filter_map(parse_child) {
            notes.add(id, noted);
        }
        notes
    }

    /// `None` if there is nothing to store.
    pub(super) fn message(mut self, target: &str) -> Option<String> {
        let mut words = Vec::<String>::new();
        words.extend(self.flags().into_iter().filter_map(|(name, flag)| flag.then(|| name.into())));
        words
            .extend(self.numbers().into_iter().filter_map(|(prefix, number)| number.map(|it| format!("{prefix}{it}"))));
        words.extend(BLAMES.iter().filter(|(_, blame)| *blame == self.trial.blame).map(|(name, _)| (*name).into()));
        words.extend(self.before.iter().map(|revision| format!("{BEFORE}{revision}")));
        words.extend(self.blocked.iter().map(|(id, hash)| format!("{BLOCKED_CHILD}{id}={hash:016x}")));
        words.extend(self.children.iter().map(|(id, noted)| match noted {
            Noted::Stored(hash) => format!("{id}={hash:016x}"),
            Noted::Unchanged => format!("{id}=*"),
        }));
        words.extend(self.fields.iter().map(|(id, count)| format!("{FIELDS}{id}:{count}")));
        (!words.is_empty()).then(|| format!("{FORMAT} {target} {}", words.join(" ")))
    }

    /// The stored word of each flag. The references are mutable so that reading and writing share this table.
    fn flags(&mut self) -> [(&'static str, &mut bool); 10] {
        [
            ("failing", &mut self.was_failing),
            ("skipped", &mut self.has_skipped),
            ("inherited", &mut self.failed_in_earlier_slot),
            ("running", &mut self.trial.was_running),
            ("relapsed", &mut self.trial.has_relapsed),
            ("untouched", &mut self.trial.counts_as_success),
            ("unsteady", &mut self.trial.had_crashed),
            ("spare", &mut self.trial.is_spare),
            ("sentinel", &mut self.trial.is_sentinel),
            ("failed", &mut self.trial.has_failed),
        ]
    }

    fn numbers(&mut self) -> [(&'static str, &mut Option<u64>); 3] {
        let Notes { unready_since, workloads, trial, .. } = self;
        [("unready:", unready_since), ("workloads:", workloads), ("crashed:", &mut trial.crashed_at)]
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
