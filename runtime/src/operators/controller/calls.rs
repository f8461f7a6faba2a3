//! The calls of a reconciler about its children and status. They are thin generic shells around [`crate::operators::reconcile`].
//!
//! A call that sends requests opens a [`Session`] for the parent, and returns a future that drives one procedure of the
//! core. The `report` calls send nothing: they edit the run's [`StatusReport`], which the library writes at the end.

use super::context::Context;
use super::scope::ReconcileScope;
use crate::base::error::Error;
use crate::base::observe::ChildChange;
use crate::base::sync::Arc;
use crate::client::api::RequestScope;
use crate::operators::reconcile::session::Session;
use crate::operators::reconcile::{AppliedChild, Pending, SendRequest};
use informer_core::__private::decode::{Misfits, decode_parent, decode_status_fields};
use informer_core::__private::number::parse_value;
use informer_core::object::{Condition, Meta};
use informer_core::{Key, Obj, Object, Resource};
use informer_operator::__private::readiness::READINESS_FIELDS;
use informer_operator::__private::reconcile::{Cached, MayRollOut, Prune, WriteReport};
use informer_operator::__private::status::StatusReport;
use informer_operator::{Child, Readiness};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

const NO_CONTROLLER: &str = "the context has no controller; use informer-testkit";

/// Implements `ContextExt::apply_child`. Nothing can be pruned until it succeeds, or finds its kind not installed.
pub fn apply_child<T: Object>(
    cx: &Context<T>,
    parent: &Obj<T>,
    child: Child,
    client: Arc<dyn SendRequest>,
) -> Pending<'static, AppliedChild> {
    cx.block_pruning();
    let is_alive = |latest: Obj<T>| latest.uid() == parent.uid() && !latest.metadata().is_terminating();
    let session = session_even_if_ended(cx, parent, client);
    let is_parent_alive = cx.get(&parent.key()).is_some_and(is_alive);
    start_apply(session, child, is_parent_alive)
}

/// Implements `ContextExt::may_roll_out`. Nothing can be pruned until it succeeds.
pub fn may_roll_out<T: Object + Serialize>(
    cx: &Context<T>,
    parent: &Obj<T>,
    client: Arc<dyn SendRequest>,
) -> Pending<'static, bool> {
    cx.block_pruning();
    start_may_roll_out(session(cx, parent, client))
}

/// Implements `ContextExt::delete_children`.
pub fn delete_children<T: Object>(
    cx: &Context<T>,
    parent: &Obj<T>,
    client: Arc<dyn SendRequest>,
) -> Pending<'static, ()> {
    start_deleting(session(cx, parent, client))
}

/// Implements `ContextExt::save_status`.
pub fn save_status<T: Object + Serialize>(
    cx: &Context<T>,
    parent: &Obj<T>,
    client: Arc<dyn SendRequest>,
) -> Pending<'static, bool> {
    let is_newer = |cached: &Obj<T>| cached.uid() == parent.uid() && parent.version().is_before(&cached.version());
    let latest = Box::new(cx.get(&parent.key()).filter(is_newer).unwrap_or_else(|| parent.clone()));
    start_saving(session(cx, parent, client), latest)
}

/// Fails if `parent` is not the reconciled object, or the reconcile has ended.
fn session<T: Object>(cx: &Context<T>, parent: &Obj<T>, client: Arc<dyn SendRequest>) -> Result<Session, Error> {
    session_even_if_ended(cx, parent, client)?.in_time()
}

fn session_even_if_ended<T: Object>(
    cx: &Context<T>,
    parent: &Obj<T>,
    client: Arc<dyn SendRequest>,
) -> Result<Session, Error> {
    match cx.scope() {
        Some(scope) if parent.key() == scope.run.key.borrowed() => {
            Session::new(scope.state(), &scope.run, parent, client)
        }
        Some(_) => Err(Session::refused(&parent.key(), "it is not the object that is being reconciled")),
        None => Err(Session::refused(&parent.key(), NO_CONTROLLER)),
    }
}

// A future is compiled in the crate that boxes it. These functions are not generic, so that this is not the user's crate.

fn start_apply(session: Result<Session, Error>, child: Child, is_parent_alive: bool) -> Pending<'static, AppliedChild> {
    // A call after the end of the reconcile fails in the procedure, and not here: the parent may have been reported as
    // complete without this child, so the procedure also runs it again.
    Box::pin(async move { session?.apply(child, is_parent_alive).await })
}

fn start_may_roll_out(session: Result<Session, Error>) -> Pending<'static, bool> {
    Box::pin(async move { session?.drive(MayRollOut::start).await })
}

fn start_deleting(session: Result<Session, Error>) -> Pending<'static, ()> {
    Box::pin(async move { session?.drive(Prune::all_children).await })
}

fn start_saving(session: Result<Session, Error>, cached: Box<dyn Cached>) -> Pending<'static, bool> {
    Box::pin(async move { session?.drive(|machine| WriteReport::at_once(machine, &*cached)).await })
}

/// Calls `access` with the run's report, under the run's lock.
///
/// The run records an error of `access`, which then fails the reconcile even if the reconciler ignores it. So the
/// callers do their slow work before the lock, but apply `?` to its result only inside `access`.
fn with_report<R>(
    scope: Option<&ReconcileScope>,
    access: impl FnOnce(&mut StatusReport) -> Result<R, String>,
) -> Result<R, Error> {
    let scope = scope.ok_or_else(|| Error::Context(format!("cannot report a status: {NO_CONTROLLER}")))?;
    let state = scope.state();
    Ok(scope.run.machine.lock().report(state.as_deref().map(|state| state as _), access)?)
}

/// The status fields that an edit starts from, and the defaults of the user's type.
struct FieldsToEdit {
    current: Value,
    defaults: Value,
}

fn fields_to_edit(
    scope: Option<&ReconcileScope>,
    parent: &dyn Cached,
    defaults: &dyn erased_serde::Serialize,
) -> Result<FieldsToEdit, Error> {
    let parent = parent.masked(READINESS_FIELDS)?;
    let defaults_or_error = serde_json::to_value(defaults);
    with_report(scope, |report| {
        let defaults = defaults_or_error.map_err(|error| error.to_string())?;
        Ok(FieldsToEdit { current: report.fields(&parent["status"], defaults.clone()), defaults })
    })
}

/// Adds the difference between the fields `before` and `after` an edit to the report, without the values of Secrets.
fn report_edit(
    scope: Option<&ReconcileScope>,
    before: serde_json::Result<Vec<u8>>,
    after: &dyn erased_serde::Serialize,
) -> Result<(), Error> {
    // Through text, which keeps the digits of an `f32`.
    let parse_after = || serde_json::to_vec(after).and_then(parse_value);
    let both_or_error = before.and_then(parse_value).and_then(|before| Ok((before, parse_after()?)));
    with_report(scope, |report| {
        let (before, mut after) = both_or_error.map_err(|error| error.to_string())?;
        if let Some(scope) = scope {
            scope.run.traffic.lock().secrets.redact_edit(&before, &mut after);
        }
        report.edit(&before, &after)
    })
}

/// Decodes a parent, and encodes it again.
type RoundTrip = fn(&[u8]) -> Result<Value, String>;

fn round_trip<T: Object + Serialize>(json: &[u8]) -> Result<Value, String> {
    let parent: T = decode_parent(json, &T::resource(), Misfits::Ignore).map_err(|error| error.to_string())?;
    serde_json::to_value(&parent as &dyn erased_serde::Serialize).map_err(|error| error.to_string())
}

/// Fails if the parent's type drops a reported field. Later reconciles could not read that field back, so each would
/// repeat what it records.
fn check_readable(scope: Option<&ReconcileScope>, parent: &dyn Cached, round_trip: RoundTrip) -> Result<(), Error> {
    let reported = with_report(scope, |report| Ok(report.has_unsaved_fields().then(|| report.clone())))?;
    let Some(reported) = reported else { return Ok(()) };
    let mut parent = parent.to_json()?;
    reported.restore_unsaved(&mut parent["status"]);
    // A type of the user's may require fields that are reported later.
    let Ok(decoded) = round_trip(parent.to_string().as_bytes()) else { return Ok(()) };
    let Some(name) = reported.unreadable_field(&decoded["status"]) else { return Ok(()) };
    with_report(scope, |_| Err(format!("the parent's type has no field status.{name}")))
}

/// Fails if the parent's type is a projection that drops a part of the status. A report writes defaults for the fields
/// that it does not see, and replaces whole lists, so it would erase that part.
///
/// The test adds a field that no type names to the status. A type that keeps it through a round trip keeps all.
fn check_whole_status(parent: &dyn Cached, round_trip: RoundTrip) -> Result<(), Error> {
    const UNNAMED: &str = "informer:unnamed";
    let mut parent = parent.to_json()?;
    if parent["status"].is_null() || parent["status"].is_object() {
        parent["status"][UNNAMED] = true.into();
    }
    if round_trip(parent.to_string().as_bytes()).is_ok_and(|decoded| decoded["status"][UNNAMED] == true) {
        return Ok(());
    }
    Err(Error::Context(
        "cannot report a status: the parent is a projection, so that could erase the fields that it lacks; give it the \
         field `status: Option<ParentStatus<F>>`, or use merge_patch_status"
            .into(),
    ))
}

impl<T> Context<T> {
    /// Leaves a child as it is for this reconcile: pruning does not delete it, and reads it unless it is cached.
    ///
    /// Use it when one child cannot be computed, for example because its input is missing, and the others should go ahead.
    ///
    /// # Errors
    ///
    /// If `resource` was not declared as a kind of children, the key has no namespace although the resource does,
    /// or the reconcile's pruning has begun.
    pub fn skip_child(&self, resource: &Resource, child: &Key) -> Result<(), Error> {
        let refused = || Error::Context(format!("cannot skip {resource} {child}: {NO_CONTROLLER}"));
        let scope = self.scope().ok_or_else(refused)?;
        let state = scope.state();
        Ok(scope.run.machine.lock().skip_child(state.as_deref().map(|state| state as _), resource, child)?)
    }

    /// The children that this reconcile has deleted, recreated, adopted or repaired so far, also in calls that then failed.
    ///
    /// Each is also logged at `info` and counted in the metrics. Use them to record Events.
    pub fn child_changes(&self) -> Vec<ChildChange> {
        self.scope.as_ref().map(|scope| scope.run.changes.lock().clone()).unwrap_or_default()
    }

    /// Counts a call that has to succeed before anything is pruned, even if its future is dropped.
    fn block_pruning(&self) {
        if let Some(scope) = &self.scope {
            scope.run.machine.lock().announce_call();
        }
    }

    fn redacted(&self, mut condition: Condition) -> Condition {
        if let Some(scope) = &self.scope {
            scope.redact(&mut condition.message);
        }
        condition
    }

    fn scope(&self) -> Option<&ReconcileScope> {
        self.scope.as_deref()
    }
}

impl<T: Object> Context<T> {
    /// Changes fields of the parent's status. The library writes them when the reconcile ends, however it ends.
    ///
    /// `edit` receives the stored fields, with defaults for those that are missing. Only what it changes is
    /// written, so a field stays until it is set to `None`. To write at once, call `ContextExt::save_status` afterwards.
    ///
    /// ```
    /// # use informer_runtime::adapters::exports as informer_tokio;
    /// use informer_tokio::{Condition, Context, Error, Obj, Object};
    ///
    /// #[derive(Default, serde::Deserialize, serde::Serialize)]
    /// struct Fields {
    ///     endpoint: Option<String>,
    /// }
    ///
    /// /// The parent's type has the field `status: Option<ParentStatus<Fields>>`.
    /// fn report<Database: Object + serde::Serialize>(db: &Obj<Database>, cx: &Context<Database>) -> Result<(), Error> {
    ///     let endpoint = format!("{}.{}.svc", db.key().name(), db.key().namespace());
    ///     cx.report(db, |status: &mut Fields| status.endpoint = Some(endpoint))?;
    ///     cx.report_condition(Condition::new("Encrypted", true, "CertificateFound", ""))
    /// }
    /// ```
    ///
    /// # Requests
    ///
    /// An unchanged status is not written. A change costs a merge patch with a version precondition, as the field
    /// manager `NAME-status`, and conflicts are retried. A read comes first, unless the reconcile has just written the
    /// parent, or the watch has delivered the last status write and the cached type keeps its whole status and
    /// `managedFields`.
    ///
    /// # Two writers of one field
    ///
    /// Two controllers that state one field, list or condition type differently overwrite each other. After five
    /// repairs in a row, each logs `keeps rewriting its status` with the other's field manager and the field, and waits
    /// before the next: 0.5 s, doubling up to 30 s. A write with any new value is never delayed. To give each
    /// controller its own entry, use a map or separate condition types.
    ///
    /// # A new API version of the parent
    ///
    /// Each entry of `managedFields` names an API version. Once a CRD drops a version that an entry names, every
    /// server-side apply of that object fails with 500, including those of your users. So when the controller uses
    /// another version than its entries `NAME` and `NAME-status` do, it moves them to its version, even if the status is
    /// unchanged. Other managers' entries move with them if the CRD has dropped their version.
    ///
    /// - That costs each parent a read and a patch, once, and a dry run for each other version that entries name.
    /// - It needs `patch` on the parent. Without that, the reconcile goes on, and the controller logs one warning.
    /// - If the cached type drops `managedFields`, the entries move with the next change of the status.
    ///
    /// # Errors
    ///
    /// If `F` is not a struct, a stored value does not fit it, the parent's type lacks a reported field, or the
    /// controller was not started with `Controller::reconcile`. Also if the parent is a projection whose status is not a
    /// `ParentStatus`.
    pub fn report<F>(&self, parent: &Obj<T>, edit: impl FnOnce(&mut F)) -> Result<(), Error>
    where
        T: Serialize,
        F: Default + DeserializeOwned + Serialize,
    {
        if const { T::PROJECTION.is_some() } {
            check_whole_status(parent, round_trip::<T>)?;
        }

        // Decode the fields as they are stored, with the earlier edits of this report.
        let FieldsToEdit { current, defaults } = fields_to_edit(self.scope(), parent, &F::default())?;
        let mut fields: F = with_report(self.scope(), |_| {
            decode_status_fields(&current, &defaults, Misfits::Reject).map_err(|error| error.to_string())
        })?;

        // Report only what `edit` changes.
        let before = serde_json::to_vec(&fields as &dyn erased_serde::Serialize);
        edit(&mut fields);
        report_edit(self.scope(), before, &fields)?;
        if T::DYNAMIC { Ok(()) } else { check_readable(self.scope(), parent, round_trip::<T>) }
    }

    /// Sets a condition of the parent, or removes an [absent](Condition::absent) one. The library writes it when the reconcile
    /// ends, however it ends. A reported `Ready` counts only if it is not true.
    ///
    /// Conditions of other types stay as they are, and `lastTransitionTime` changes only with the condition's status.
    ///
    /// See the example on [`report`](Self::report).
    ///
    /// # Errors
    ///
    /// If the controller was not started with `Controller::reconcile`.
    #[doc(alias = "SetStatusCondition")]
    pub fn report_condition(&self, condition: Condition) -> Result<(), Error> {
        with_report(self.scope(), |report| {
            report.add_condition(self.redacted(condition));
            Ok(())
        })
    }

    /// Combines the readiness of the children that this reconcile has applied or skipped so far. The message names the first one
    /// that has failed, or else the first one in progress.
    ///
    /// While the parent waits for a rollout, its other children count too, as they are in the cache. A reconcile that has
    /// applied no child is in progress.
    ///
    /// # Errors
    ///
    /// If a child's informer caches only metadata and its kind has a status, or the controller was not started with
    /// `Controller::reconcile`.
    pub fn readiness(&self) -> Result<Readiness, Error> {
        let refused =
            || Error::Context("cannot tell what is ready: the context has no controller with children".into());
        let scope = self.scope().ok_or_else(refused)?;
        let state = scope.state().filter(|state| state.rules.has_reconciler).ok_or_else(refused)?;
        let uid = self.get(&scope.run.key).map(|parent| parent.uid().to_string()).unwrap_or_default();
        Ok(scope.run.machine.lock().readiness(&*state, &scope.run.key, &uid, state.manager())?)
    }
}
