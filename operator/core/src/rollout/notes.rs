//! [`Notes`]: what a rollout remembers about a parent besides its phase. It is a stored format.
//!
//! They are a condition of their own, because earlier releases read the whole message of `RolledOut` as revisions.
//! Its message has the format, the revision, and a word for each fact: `1 v2 failing unready:1700000000 Service/db=*`.
//!
//! A rollback can have left stale notes in place. The notes of `RolledOutNotes` therefore count only while they have
//! the same `reason` and revision as `RolledOut`. A reader ignores the words that it does not know.
//!
//! - The first two: These are the format, `1`, and the revision of the operator that wrote the notes.
//! - `KIND/NAME=HASH`: This child had this content hash when the parent began to wait. These words fill at most 20 KiB,
//!   which is about 500 children. Jobs are left out.
//! - `KIND/NAME=*`: The operator's revision does not change this child, nor a stored one of the same kind and name in
//!   another group.
//! - `blocked:KIND/NAME=HASH`: This was the first child that had to wait. The hash is the one that it would get.
//! - `failing`: The parent's reconciles were failing before it began to wait.
//! - `skipped`: The parent gave up its slot because the reconciler skips one of its children.
//! - `running`: The parent had Pods when it got its slot, or relapsed.
//! - `relapsed`: The parent had completed the revision, and failed afterwards. Its last completed revision is then the
//!   one before.
//!
//! If a parent fails in its slot, the fault may be the revision's or the parent's own. To decide that later, one word
//! records the parent's state before its turn. A parent is *touched* by a change that may break or fix it, such as an
//! edit of its spec or of an input. The rustdoc of `Rollout` has the rules.
//!
//! - `healthy`: It was ready and untouched. A failure is blamed on the revision.
//! - `disrupted`: It was unready for less than the repair timeout. A failure is blamed on a disruption, such as a node
//!   drain.
//! - `broken`: It was unready for the repair timeout. A failure is blamed on the parent.
//! - `back`: It was unready at a revision that is now rolled back. A failure is blamed on that withdrawn revision.
//! - None of these: It was touched, or recently failing. A failure is blamed on nobody yet. After the repair timeout,
//!   it becomes `broken` if the revision is proven.
//!
//! A parent with `back` normally occupies a slot while it recovers. It occupies none if it is `Repairing` with neither
//! `running` nor `untouched`, because the rollback may not cure it: it was unready before the withdrawn revision, or
//! was touched both before and during its rollback.
//!
//! An earlier release can apply an edit and leave the notes unchanged. So `healthy`, `disrupted` and `untouched` count
//! only while both conditions have the same `observedGeneration`.
//!
//! In the remaining words, times are Unix seconds:
//!
//! - `untouched`: The parent was not touched since it got its slot, so its success counts for the revision.
//! - `unsteady`: It had crashed shortly before its turn.
//! - `spare`: It got an extra slot to try the revision, because no failure so far could be blamed.
//! - `sentinel`: Its Pods are checked for restarts before each further parent starts.
//! - `failed`: It has failed, so the default limit is one slot.
//! - `crashed:TIME`: One of its containers last restarted at this time.
//! - `before:REVISION`: It had completed this revision before its last change, or follows others back to it.
//! - `inherited`: The waiting parent has failed in a slot of an earlier revision.
//! - `unfinished`: The waiting parent had not completed the revision that its children are of.
//! - `unready:TIME`: The waiting parent has been unready since this time.
//! - `workloads:COUNT`: The waiting parent has had this many workloads with Pods.
//! - `children:COUNT`: The waiting parent has had this many children, which are not all noted.
//! - `fields:KIND/NAME:COUNT`: The controller has owned this many fields of a child that waits. These words fill at most
//!   10 KiB.

use super::trial::{Blame, Duty, Evidence, History, Pods, Setback, Slot, Trial};
use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::num::NonZeroU64;
use informer_core::object::{Key, Resource};

/// These two keep the message below the 32 KiB that a standard condition may have.
const MAX_CHILD_BYTES: usize = 20 * 1_024;
const MAX_FIELD_BYTES: usize = 10 * 1_024;

const FORMAT: &str = "1";
const FIRST_REFUSED: &str = "blocked:";
const BEFORE: &str = "before:";
const FIELDS: &str = "fields:";
const BLAMES: [(&str, Blame); 4] = [
    ("healthy", Blame::Revision),
    ("disrupted", Blame::Disruption),
    ("broken", Blame::Parent),
    ("back", Blame::WithdrawnRevision),
];

/// Names a child in the notes of a parent with this key. The id lacks the group, so two children can share it.
pub(crate) fn child_id(parent: &Key, resource: &Resource, child: &Key) -> String {
    // A parent may be restored into another namespace.
    format!("{}/{}", resource.kind, if child.namespace() == parent.namespace() { child.name() } else { child.as_str() })
}

/// What is known about a child of a waiting parent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum NotedChild {
    /// It existed with this hash when the parent began to wait.
    Existed(u64),
    /// The running revision has found it up to date, so any later difference has another cause.
    UpToDate,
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
    /// It has gone from a turn to waiting for another revision, so it has not completed the one that its children are of.
    pub(super) has_unfinished_turn: bool,
    /// The Unix time since which a child of the waiting parent is not ready.
    pub(super) unready_since: Option<u64>,
    /// How many workloads of the waiting parent have had Pods.
    pub(super) workloads: Option<u64>,
    /// How many children the waiting parent has had, if `children` lacks some.
    pub(super) child_count: Option<u64>,
    /// The revision that it had completed before its children last changed, or the one to which it waits to go back.
    pub(super) before: Option<String>,
    pub(super) trial: Trial,
    pub(super) first_refused: Option<RefusedWrite>,
    pub(super) children: BTreeMap<String, NotedChild>,
    /// How many fields of each of those children the controller has owned.
    pub(super) fields: BTreeMap<String, u64>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct RefusedWrite {
    pub(super) id: String,
    /// What the reconciler wanted. `None`, which is stored as 0, if that may have included a changed input already.
    pub(super) hash: Option<NonZeroU64>,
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
        notes.trial = parse_trial(has);
        for (prefix, number) in notes.numbers() {
            *number = value(prefix).and_then(|digits| digits.parse().ok());
        }
        notes.before = value(BEFORE).map(String::from);
        if let Some((id, NotedChild::Existed(hash))) = value(FIRST_REFUSED).and_then(parse_child) {
            notes.first_refused = Some(RefusedWrite { id: id.into(), hash: NonZeroU64::new(hash) });
        }
        let counts = words.clone().filter_map(|word| word.strip_prefix(FIELDS)?.rsplit_once(':'));
        notes.fields = counts.filter_map(|(id, count)| Some((id.into(), count.parse().ok()?))).collect();
        notes.children = words.filter_map(parse_child).map(|(id, noted)| (id.into(), noted)).collect();
        notes
    }

    pub(super) fn message(mut self, target: &str) -> Option<String> {
        let mut words = Vec::<String>::new();
        for (name, flag) in self.flags() {
            words.extend(flag.then(|| name.into()));
        }
        words.extend(trial_words(&self.trial).map(String::from));
        for (prefix, number) in self.numbers() {
            words.extend(number.map(|number| format!("{prefix}{number}")));
        }
        words.extend(BLAMES.iter().find(|(_, blame)| *blame == self.trial.blame).map(|(name, _)| (*name).into()));
        words.extend(self.before.map(|revision| format!("{BEFORE}{revision}")));
        if let Some(RefusedWrite { id, hash }) = self.first_refused {
            words.push(format!("{FIRST_REFUSED}{id}={:016x}", hash.map_or(0, NonZeroU64::get)));
        }
        words.extend(self.children.iter().map(|(id, noted)| match noted {
            NotedChild::Existed(hash) => format!("{id}={hash:016x}"),
            NotedChild::UpToDate => format!("{id}=*"),
        }));
        words.extend(self.fields.iter().map(|(id, count)| format!("{FIELDS}{id}:{count}")));
        (!words.is_empty()).then(|| format!("{FORMAT} {target} {}", words.join(" ")))
    }

    /// The stored word of each flag. The references are mutable so that reading and writing share this table.
    fn flags(&mut self) -> [(&'static str, &mut bool); 4] {
        [
            ("failing", &mut self.was_failing),
            ("skipped", &mut self.has_skipped),
            ("inherited", &mut self.failed_in_earlier_slot),
            ("unfinished", &mut self.has_unfinished_turn),
        ]
    }

    fn numbers(&mut self) -> [(&'static str, &mut Option<u64>); 4] {
        let Notes { unready_since, workloads, child_count, trial, .. } = self;
        [
            ("unready:", unready_since),
            ("workloads:", workloads),
            ("children:", child_count),
            ("crashed:", &mut trial.crashed_at),
        ]
    }

    /// True if the parent waits with the children of a revision that has not worked for it.
    pub(super) fn has_unproven_children(&self) -> bool {
        self.has_unfinished_turn || self.failed_in_earlier_slot
    }

    pub(crate) fn has_kind(&self, resource: &Resource) -> bool {
        self.children.keys().any(|id| id.split('/').next() == Some(&*resource.kind))
    }

    /// Notes a child, if there is room for it.
    pub(super) fn add(&mut self, id: &str, noted: NotedChild) {
        let size = |id: &str| id.len() + " =0123456789abcdef".len();
        let has_room = || self.children.keys().map(|id| size(id)).sum::<usize>() + size(id) <= MAX_CHILD_BYTES;
        if can_store(id) && (self.children.contains_key(id) || has_room()) {
            self.children.insert(id.into(), noted);
        }
    }

    /// Replaces the numbers of owned fields with as many of `counts` as there is room for.
    pub(super) fn set_fields(&mut self, counts: BTreeMap<String, u64>) {
        self.fields.clear();
        let mut bytes = 0;
        for (id, count) in counts {
            bytes += format!(" {FIELDS}{id}:{count}").len();
            if bytes > MAX_FIELD_BYTES {
                break;
            }
            self.fields.insert(id, count);
        }
    }
}

/// Reads a trial, without its time of a crash. `has` is true for each word of the notes.
fn parse_trial(has: impl Fn(&str) -> bool) -> Trial {
    Trial {
        blame: BLAMES.iter().find(|(name, _)| has(name)).map_or(Blame::InDoubt, |(_, blame)| *blame),
        pods: Pods::required_if(has("running")),
        evidence: if has("untouched") { Evidence::Success } else { Evidence::Inconclusive },
        history: if has("unsteady") { History::Crashed } else { History::Steady },
        slot: if has("spare") { Slot::Spare } else { Slot::Regular },
        duty: if has("sentinel") { Duty::Sentinel } else { Duty::None },
        setback: match (has("relapsed"), has("failed")) {
            (false, false) => Setback::None,
            (false, true) => Setback::Failed,
            (true, false) => Setback::Relapsed,
            (true, true) => Setback::RelapsedAndFailed,
        },
        crashed_at: None,
    }
}

/// The words that [`parse_trial`] reads, except for that of the blame, which follows the numbers.
fn trial_words(trial: &Trial) -> impl Iterator<Item = &'static str> {
    let words = [
        ("running", trial.pods == Pods::Required),
        ("relapsed", trial.setback.is_relapse()),
        ("untouched", trial.is_success()),
        ("unsteady", trial.history == History::Crashed),
        ("spare", trial.slot == Slot::Spare),
        ("sentinel", trial.duty == Duty::Sentinel),
        ("failed", trial.setback.is_failure()),
    ];
    words.into_iter().filter_map(|(word, applies)| applies.then_some(word))
}

/// Reads `KIND/NAME=HASH` or `KIND/NAME=*`. A word of a later release must not pass for either.
fn parse_child(word: &str) -> Option<(&str, NotedChild)> {
    let (id, value) = word.rsplit_once('=')?;
    let (kind, _) = id.split_once('/')?;
    let noted = match value {
        "*" => NotedChild::UpToDate,
        hash => NotedChild::Existed(u64::from_str_radix(hash, 16).ok()?),
    };
    kind.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-').then_some((id, noted))
}

/// The name of a Role, for example, may have a space.
pub(super) fn can_store(id: &str) -> bool {
    !id.contains(' ')
}
