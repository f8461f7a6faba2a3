//! [`History`]: the values that each field has had during a run, summarized for each step as an [`Outcome`].

use super::difference::FieldRef;
use super::inputs::Inputs;
use super::restart::Repetition;
use crate::cluster::parse;
use crate::panics::Panic;
use crate::state::{self, Fields, Names, State};
use informer_core::{Key, Resource};
use informer_runtime::__private::{FailingKey, Reconciled};
use informer_sim::__private::{Author, ClientWarning, Write};
use informer_sim::{Server, StoredObject};
use std::collections::{BTreeMap, BTreeSet};

/// What some steps led to.
#[derive(Default)]
pub(super) struct Outcome {
    pub(super) state: State,
    /// The fields of each existing object that was written during the run and has an id of its own.
    pub(super) fields: BTreeMap<FieldRef, Field>,
    /// Creates, by id.
    pub(super) created: BTreeMap<String, usize>,
    /// Deletes of objects that existed when the controller was last idle, by id.
    pub(super) deleted: BTreeMap<String, usize>,
    /// The fields that the controller set to a value that they had before.
    pub(super) reverted: BTreeSet<FieldRef>,
    pub(super) rollbacks: Vec<Rollback>,
    /// The objects that the steps wrote.
    pub(super) written_by_test: BTreeSet<String>,
    /// The objects that the controller wrote, if it had also created them.
    pub(super) written_children: BTreeSet<String>,
    /// The objects that the controller has created in the whole run so far.
    pub(super) children: BTreeSet<String>,
    /// The controller's requests that changed something.
    pub(super) writes: u64,
    /// Those with a version precondition.
    pub(super) conditional_writes: u64,
    /// The controller's reads from the server, without further repetitions.
    pub(super) reads: usize,
    /// The objects that it did not find there, in the last step in which it read anything.
    pub(super) missing_on_server: BTreeSet<String>,
    /// The last reconcile of each key.
    pub(super) reconciles: Vec<Reconciled>,
    pub(super) warnings: Vec<ClientWarning>,
    /// In a run that checks a restart.
    pub(super) repetitions: Vec<Repetition>,
    /// In a run without faults: what the test has written so far, and the writes of the step as a finding shows them.
    pub(super) inputs: Inputs,
    pub(super) lines: Vec<String>,
    /// The number of changes of each watched resource.
    pub(super) changes: BTreeMap<String, usize>,
    pub(super) failing: Vec<FailingKey>,
    /// The parents whose status keeps running their reconciler, which the library slows down.
    pub(super) throttled: Vec<String>,
    /// Those of the whole run so far.
    pub(super) panics: Vec<Panic>,
    /// The objects whose deletion the test or the garbage collector began, as `resource key`.
    pub(super) deleted_by_others: BTreeSet<String>,
}

impl Outcome {
    pub(super) fn overwrites(&self, field_ref: &FieldRef) -> bool {
        self.fields.get(field_ref).is_some_and(|field| field.overwritten)
    }
}

pub(super) struct Field {
    /// As JSON; `None` if it was removed.
    pub(super) value: Option<String>,
    /// The value without times and without the uids and generated names of objects.
    pub(super) masked: Option<String>,
    /// Who changed it last; `None` if it comes from a manifest.
    pub(super) author: Option<Author>,
    /// It had a value before the steps.
    pub(super) existed: bool,
    /// The controller replaced that value, or else the first one that it got during the steps.
    pub(super) overwritten: bool,
}

/// The controller replaced a value of its own with an earlier one, and that was not the last change.
pub(super) struct Rollback {
    pub(super) field_ref: FieldRef,
    pub(super) from: Option<String>,
    pub(super) to: Option<String>,
    /// The field last had the earlier value when the steps began, or later.
    pub(super) is_recent: bool,
}

/// The objects that were written, by uid.
#[derive(Default)]
pub(super) struct History(BTreeMap<String, Object>);

struct Object {
    resource: Resource,
    key: Key,
    generate_name: Option<String>,
    /// Positions in the journal.
    created: Option<(usize, Author)>,
    terminating: Option<(usize, Author)>,
    deleted: Option<usize>,
    written: Vec<(usize, Author)>,
    fields: BTreeMap<String, Vec<Change>>,
}

struct Change {
    value: Option<String>,
    /// The position and author of the write; `None` for the value before the field's first write.
    write: Option<(usize, Author)>,
}

impl History {
    pub(super) fn add(&mut self, at: usize, write: &Write) {
        let Some(stored) = write.old.as_ref().or(write.new.as_ref()) else { return };
        let object = self.0.entry(stored.uid().into()).or_insert_with(|| Object::new(at, write, stored));
        object.written.push((at, write.author));
        let fields = write.new.as_ref().map(|new| state::fields(&parse(new)));
        if fields.as_ref().is_none_or(|fields| fields.contains_key("metadata.deletionTimestamp")) {
            object.terminating.get_or_insert((at, write.author));
        }
        match fields {
            Some(fields) => object.update(fields, (at, write.author), write.old.is_none()),
            None => object.deleted = Some(at),
        }
    }

    /// Summarizes the writes from position `since` on. The controller was also idle at `restarted`.
    pub(super) fn outcome(&self, server: &Server, since: usize, restarted: usize) -> Outcome {
        let mut names = Names::default();
        for (uid, object) in self.0.iter().filter(|(_, object)| object.deleted.is_some()) {
            names.add_deleted(uid, object.key.name(), object.generate_name.as_deref());
        }
        let (state, names) = state::capture_with(server, names);
        let mut outcome = Outcome { state, ..Outcome::default() };
        for object in self.0.values() {
            let object_id = names.object_id(&object.resource, &object.key);
            object.count_writes(&object_id, since, restarted, &mut outcome);
            let is_alone =
                object.deleted.is_none() && outcome.state.get(&object_id).is_some_and(|group| group.len() == 1);
            for (path, changes) in &object.fields {
                let field_ref = (object_id.clone(), names.mask(path));
                let first_new = changes.partition_point(|change| change.write.is_none_or(|(at, _)| at < since));
                find_reverts(&field_ref, changes, first_new, &mut outcome);
                if is_alone {
                    outcome.fields.insert(field_ref, Field::new(changes, first_new, &names));
                }
            }
        }
        outcome
    }
}

impl Object {
    fn new(at: usize, write: &Write, stored: &StoredObject) -> Self {
        let value = parse(stored);
        let initial = write.old.as_ref().map(|_| state::fields(&value)).unwrap_or_default();
        let change = |(path, value)| (path, vec![Change { value: Some(value), write: None }]);
        Object {
            resource: write.resource.clone(),
            key: stored.key().clone(),
            generate_name: value["metadata"]["generateName"].as_str().map(String::from),
            created: write.old.is_none().then_some((at, write.author)),
            terminating: None,
            deleted: None,
            written: Vec::new(),
            fields: initial.into_iter().map(change).collect(),
        }
    }

    fn update(&mut self, mut fields: Fields, write: (usize, Author), is_create: bool) {
        for (path, changes) in &mut self.fields {
            let value = fields.remove(path);
            if changes.last().is_none_or(|last| last.value != value) {
                changes.push(Change { value, write: Some(write) });
            }
        }
        for (path, value) in fields {
            let absent = (!is_create).then_some(Change { value: None, write: None });
            let first = Change { value: Some(value), write: Some(write) };
            self.fields.insert(path, absent.into_iter().chain([first]).collect());
        }
    }

    fn count_writes(&self, object_id: &str, since: usize, restarted: usize, outcome: &mut Outcome) {
        let created = self.created.map(|(at, _)| at).filter(|&at| at >= since);
        if created.is_some() {
            *outcome.created.entry(object_id.into()).or_default() += 1;
        }
        let is_transient = |deleted: usize| created.is_some_and(|at| (at >= restarted) == (deleted >= restarted));
        if self.deleted.is_some_and(|at| at >= since && !is_transient(at)) {
            *outcome.deleted.entry(object_id.into()).or_default() += 1;
        }
        if self.terminating.is_some_and(|(at, author)| at >= since && author != Author::Client) {
            outcome.deleted_by_others.insert(format!("{} {}", self.resource, self.key));
        }
        let was_written_by = |wanted| self.written.iter().any(|&(at, author)| at >= since && author == wanted);
        if was_written_by(Author::Test) {
            outcome.written_by_test.insert(object_id.into());
        }
        if self.created.is_some_and(|(_, author)| author == Author::Client) {
            outcome.children.insert(object_id.into());
            if was_written_by(Author::Client) {
                outcome.written_children.insert(object_id.into());
            }
        }
    }
}

impl Change {
    fn author(&self) -> Option<Author> {
        self.write.map(|(_, author)| author)
    }
}

impl Field {
    fn new(changes: &[Change], first_new: usize, names: &Names) -> Self {
        let last = changes.last().expect("a field has a first value");
        let first = changes[first_new.saturating_sub(1)..].iter().find_map(|change| change.value.as_ref());
        Field {
            value: last.value.clone(),
            masked: last.value.as_deref().map(|value| names.mask_known(value)),
            author: last.author(),
            existed: changes[..first_new].last().is_some_and(|change| change.value.is_some()),
            overwritten: last.author() == Some(Author::Client) && last.value.is_some() && first != last.value.as_ref(),
        }
    }
}

fn find_reverts(field_ref: &FieldRef, changes: &[Change], first_new: usize, outcome: &mut Outcome) {
    let is_controllers = |change: &Change| change.author() == Some(Author::Client);
    for (at, change) in changes.iter().enumerate().skip(first_new).filter(|(_, change)| is_controllers(change)) {
        let Some(earlier) = changes[..at].iter().rposition(|old| old.value == change.value) else { continue };
        outcome.reverted.insert(field_ref.clone());
        // Repairing someone else's change is not a rollback, and neither is the return from a temporary value.
        if is_controllers(&changes[at - 1]) && changes.last().is_some_and(|last| last.value != change.value) {
            let (from, to) = (changes[at - 1].value.clone(), change.value.clone());
            outcome.rollbacks.push(Rollback {
                field_ref: field_ref.clone(),
                from,
                to,
                is_recent: earlier + 1 >= first_new,
            });
        }
    }
}
