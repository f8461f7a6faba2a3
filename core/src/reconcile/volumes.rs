//! [`Volumes`]: what the caches show about the data of a parent, and the conditions that report it. It takes no request.

use super::caches::{Cached, ChildRef, ChildState, ClaimCache};
use super::machine::Machine;
use crate::object::{Condition, Key, Resource};
use crate::operator::Readiness;
use crate::operator::children::requires;
use crate::operator::field_mask::FieldMask;
use crate::operator::view::{condition, conditions, metadata};
use crate::operator::volumes::{ACCEPTED, Claim, ClaimUse, GENERATED, Generated, NewSecret, VolumeRecord};
use crate::operator::volumes::{RECORD_FIELDS, SECRET_FIELDS, SET_FIELDS, claims_of, rescue};
use crate::time::Duration;
use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use serde_json::{Value, json};

const SECRETS: Resource = Resource::namespaced("", "v1", "secrets", "Secret");

/// How often a parent with a finding runs. A predicate may hide its acceptance, and the watch of claims may be failing.
pub(super) const RECHECK_INTERVAL: Duration = Duration::from_secs(60);

/// The protected StatefulSets of a parent, whether or not this reconcile has reached them.
pub(super) struct Volumes {
    sets: Vec<Set>,
    /// The cache may still lack claims.
    is_loading: bool,
}

struct Set {
    key: Key,
    object: Value,
    claims: Vec<(ClaimUse, Claim)>,
}

/// What the end of a reconcile says about the data.
#[derive(Default)]
pub(super) struct DataReport {
    /// It replaces `Ready`.
    pub(super) obstacle: Option<Condition>,
    pub(super) conditions: Vec<Condition>,
    /// A true `Ready` gets its reason and message, so that `kubectl get` shows it.
    pub(super) finding: Option<Condition>,
    /// Each one is an Event.
    pub(super) warnings: Vec<Readiness>,
}

impl Volumes {
    /// Reads the caches. The parent runs again when one of its claims changes.
    pub(super) fn of(machine: &Machine<'_>) -> Self {
        let Machine { caches, parent, .. } = *machine;
        let mut ids = BTreeSet::new();
        for (kind, cache) in caches.kinds().filter(|(kind, _)| caches.claims(*kind).is_some()) {
            let owned = cache.children(&parent.reference.uid, &parent.manager).unwrap_or_default();
            ids.extend(owned.into_iter().map(|(key, _)| ChildRef { kind, key }));
            ids.extend(machine.run.children().wanted().filter(|id| id.kind == kind).cloned());
        }
        let mut volumes = Volumes { sets: Vec::new(), is_loading: false };
        for id in ids {
            let Some(cache) = protecting_cache(machine, &id) else { continue };
            let Some(object) = latest(machine, &id, SET_FIELDS) else { continue };
            volumes.is_loading |= cache.is_loading(id.key.namespace());
            let names = claims_of(&id.key, &object).into_iter();
            let claims =
                names.filter_map(|name| cache.get(&parent.key, &name.key).map(|claim| (name, claim))).collect();
            volumes.sets.push(Set { key: id.key, object, claims });
        }
        volumes
    }

    /// The finding about a claim that is being deleted, from a fresh read or else from the cache.
    pub(super) fn deleted_claim(&self, machine: &Machine<'_>) -> Option<Readiness> {
        let message = machine.run.deleted_claim().cloned().or_else(|| rescue(self.claims()))?;
        Some(Readiness::failed("ClaimDeleted", message))
    }

    /// The finding about a password that has replaced another. Unlike the others, it can be the fault of a release.
    pub(super) fn replaced_password(&self, machine: &Machine<'_>) -> Option<Readiness> {
        self.new_secret(machine).filter(|(why, _)| matches!(why, NewSecret::Replaces(_))).map(|(_, finding)| finding)
    }

    /// True if only the server can show which volumes the parent has had, because its type has no conditions.
    pub(super) fn needs_stored_record(machine: &Machine<'_>, cached: &dyn Cached) -> bool {
        let has_record = watches_claims(machine) && machine.rules.writes_ready();
        has_record && with_conditions(machine, cached).is_none() && Volumes::of(machine).claims().next().is_some()
    }

    /// Decides what to write and to record. A deleted claim hides the reconciler's own failure, and a new password does not.
    pub(super) fn report(machine: &mut Machine<'_>, cached: &dyn Cached, has_failed: bool) -> DataReport {
        if !watches_claims(machine) || machine.lifecycle().is_leaving() {
            return DataReport::default();
        }
        let volumes = Volumes::of(machine);
        let parent = with_conditions(machine, cached);
        // The claims may have arrived too late for a read of the record. Their events run the parent again.
        let is_record_known = parent.is_some();
        let parent = parent.unwrap_or_default();
        let ready_type = machine.rules.ready_type();
        let report_type = machine.rules.data_intact_type();
        let record_type = format!("{report_type}Notes");

        let mut record = volumes.record(machine, condition(&parent, &record_type).message());
        let replaced = record.compare(volumes.claims(), metadata(&parent).annotation(ACCEPTED).unwrap_or_default());
        let replaced = replaced.map(|it| Readiness::failed("VolumeReplaced", it.describe(&machine.kubectl_name())));
        let deleted = volumes.deleted_claim(machine);
        let secret = volumes.new_secret(machine);
        let password = secret.as_ref().filter(|(why, _)| *why != NewSecret::Added && !has_failed);
        let mut obstacle = deleted.clone().or(password.map(|(_, finding)| finding.clone())).map(Condition::from);
        let mut warnings = Vec::from_iter(replaced.into_iter().chain(secret.map(|(_, finding)| finding)));
        let mut finding = warnings.first().cloned().map(Condition::from);
        warnings.extend(deleted);

        // A restart must not withdraw an alarm.
        if volumes.is_loading {
            let is_about_data = |ready: &Condition| matches!(&*ready.reason, "ClaimDeleted" | "NewPassword");
            obstacle = obstacle.or_else(|| stored_condition(&parent, ready_type).filter(is_about_data));
            finding = finding.or_else(|| stored_condition(&parent, &report_type));
        }
        if obstacle.is_some() || finding.is_some() {
            machine.run_after(RECHECK_INTERVAL);
        }
        let record = record.message().map(|message| Condition::new(&record_type, true, "Recorded", message));
        let conditions =
            [(report_type, finding.clone()), (record_type, record)].into_iter().filter_map(|(type_, wanted)| {
                match wanted {
                    Some(wanted) => Some(Condition { type_, ..wanted }),
                    None => condition(&parent, &type_).exists().then(|| Condition::absent(&type_)),
                }
            });
        DataReport { obstacle, conditions: conditions.filter(|_| is_record_known).collect(), finding, warnings }
    }

    /// The `stored` record, with the claims that have come and gone.
    fn record(&self, machine: &Machine<'_>, stored: &str) -> VolumeRecord {
        let mut record = VolumeRecord::parse(stored, &machine.parent.reference.uid);
        for set in &self.sets {
            record.observe(&set.key, &set.object, &set.claims);
        }
        // Otherwise a StatefulSet that is missing may be about to be created again.
        if machine.run.has_pruned() {
            let skipped = machine.run.children().skipped().iter().map(|id| &id.key);
            record.retain(self.sets.iter().map(|set| &set.key).chain(skipped));
        }
        record
    }

    /// The most serious finding about a generated Secret.
    fn new_secret(&self, machine: &Machine<'_>) -> Option<(NewSecret, Readiness)> {
        let mut findings = Vec::new();
        for set in &self.sets {
            let Some((oldest, claim)) = set.claims.iter().min_by_key(|(_, claim)| claim.created) else { continue };
            let secrets = set.generated_secrets(machine);
            for secret in &secrets {
                if let Some(why) = NewSecret::judge(secret, claim, &secrets, |name| self.requires(name)) {
                    let finding = why.describe(&set.key, metadata(secret).name(), &oldest.key);
                    findings.push((why, finding));
                }
            }
        }
        findings.into_iter().min_by(|(one, _), (other, _)| one.cmp(other))
    }

    fn requires(&self, secret: &str) -> bool {
        self.sets.iter().any(|set| set.requires(secret))
    }

    fn claims(&self) -> impl Iterator<Item = &(ClaimUse, Claim)> {
        self.sets.iter().flat_map(|set| &set.claims)
    }
}

impl Set {
    /// The create-only Secrets that it requires.
    fn generated_secrets(&self, machine: &Machine<'_>) -> Vec<Value> {
        let read = |name: &str| {
            let key = Key::new(self.key.namespace(), name);
            let mut kinds = machine.caches.kinds().filter(|(_, cache)| *cache.resource() == SECRETS);
            kinds.find_map(|(kind, _)| latest(machine, &ChildRef { kind, key: key.clone() }, SECRET_FIELDS))
        };
        machine.memory.created().secrets().filter(|name| self.requires(name)).filter_map(read).collect()
    }

    fn requires(&self, secret: &str) -> bool {
        requires(&self.object, &SECRETS, secret)
    }
}

/// Adds the annotation [`GENERATED`] to the body that creates a create-only Secret.
pub(super) fn note_generation(machine: &Machine<'_>, parent_created: u64, is_renewal: bool, secret: &mut Value) {
    if watches_claims(machine) {
        let predecessors = machine.memory.created().secrets().filter(|name| !metadata(secret).has_name(name));
        let volumes = Volumes::of(machine);
        // A StatefulSet that was applied first no longer shows what it required.
        let is_changed_set = |child: &ChildState| child.was_changed && protecting_cache(machine, &child.id).is_some();
        let has_changed_set = machine.run.children().applied().iter().any(|child| is_changed_set(child));
        let is_unwanted = |name: &str| machine.run.children().wanted().all(|id| id.key.name() != name);
        let predecessors = predecessors.filter(|name| volumes.requires(name) || (has_changed_set && is_unwanted(name)));
        let lost = is_renewal.then(|| metadata(secret).name());
        let predecessors = lost.into_iter().chain(predecessors).map(String::from).collect();
        let generated = Generated { at: machine.clocks.unix.as_secs(), parent_created, predecessors };
        secret["metadata"]["annotations"][GENERATED] = generated.text().into();
    }
}

/// The cache of the claims of a child, if that is a StatefulSet whose data is protected.
pub(super) fn protecting_cache<'a>(machine: &Machine<'a>, id: &ChildRef) -> Option<&'a dyn ClaimCache> {
    let is_disposable = || machine.memory.children().iter().any(|child| child.is_disposable && child.id == *id);
    machine.caches.claims(id.kind).filter(|_| !machine.parent.is_terminating && !is_disposable())
}

/// What the rules read of the parent, or `None` if its conditions are not known.
fn with_conditions(machine: &Machine<'_>, cached: &dyn Cached) -> Option<Value> {
    let mut parent = cached.masked(RECORD_FIELDS).ok()?;
    if conditions(&parent).iter().next().is_none() {
        parent["status"] = json!({"conditions": machine.memory.status().hidden_conditions()?});
    }
    Some(parent)
}

fn watches_claims(machine: &Machine<'_>) -> bool {
    machine.caches.kinds().any(|(kind, _)| machine.caches.claims(kind).is_some())
}

/// A child as this reconcile has applied it, or else as it is cached.
fn latest(machine: &Machine<'_>, id: &ChildRef, mask: FieldMask) -> Option<Value> {
    let applied = machine.run.children().applied().iter().rfind(|child| child.id == *id);
    match applied.and_then(|child| child.masked(mask).ok()?) {
        Some(object) => Some(object.into_owned()),
        None => machine.caches.kind(id.kind).get(&id.key)?.masked(mask).ok(),
    }
}

fn stored_condition(parent: &Value, type_: &str) -> Option<Condition> {
    serde_json::from_value(condition(parent, type_).0.clone()).ok()
}
