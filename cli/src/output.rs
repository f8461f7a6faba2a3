//! Prints events to standard output, as changes, as a table or in the JSON format of scenarios. A closed pipe ends
//! the program cleanly.

use crate::changes::View;
use crate::diff::{content, diff};
use crate::target::Target;
use crate::terminal::{is_merged_with_stdout, print_message, show_progress};
use clap::{Args, ValueEnum};
use informer_core::informer::Notice;
use informer_core::listener::{Cause, Notification};
use informer_core::reflector::{Failure, Phase};
use informer_core::wire::{Request, Verb};
use informer_core::{DynamicObject, Escaped, Obj, Resource};
use informer_runtime::base::observe::Observed;
use informer_runtime::informers::cache::lister::Lister;
use serde_json::{Map, Value, json};
use std::fmt::Display;
use std::io::{self, BufWriter, Stdout, Write};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{Sender, SyncSender};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Instant;

/// The output format.
#[derive(Clone, Copy, PartialEq, Eq, Debug, ValueEnum)]
pub(crate) enum Form {
    /// For people: when each field changed, and who wrote it.
    Changes,
    /// Aligned columns.
    Table,
    /// One JSON object per line.
    Json,
}

/// What is printed in addition to each event's key and version.
#[derive(Args, Clone, Copy)]
pub(crate) struct Details {
    /// Print the whole object with each event, including the data of Secrets
    #[arg(long)]
    objects: bool,
    /// Print the fields that each update changed, with their old and new values
    #[arg(long)]
    diff: bool,
    /// With -o changes or --diff, print the values of Secrets, in base64
    #[arg(long)]
    show_secrets: bool,
    /// With -o changes, leave out the fields of the status, and updates that change nothing else
    #[arg(long)]
    hide_status: bool,
}

impl Details {
    /// Rejects the flags that `form` would ignore.
    pub(crate) fn check(self, form: Form) -> Result<(), &'static str> {
        match form {
            Form::Changes if self.objects => Err("-o changes prints no whole objects: omit --objects, or use -o json"),
            Form::Table | Form::Json if self.show_secrets && !self.diff => {
                Err("--show-secrets needs -o changes or --diff")
            }
            Form::Table | Form::Json if self.hide_status => Err("--hide-status needs -o changes"),
            Form::Changes | Form::Table | Form::Json => Ok(()),
        }
    }
}

/// Why the main thread wakes.
pub(crate) enum Wake {
    /// Discovery has finished.
    Resolved(Result<Resource, String>),
    /// The watch at `index` was started with a name that stands for this resource.
    Corrected { index: usize, resource: Resource },
    /// Print the store.
    Store,
    /// Stop.
    Stop,
    /// Stop: standard output cannot be written.
    Failed(io::Error),
}

/// Standard output and its format, which all watches share, from any thread.
pub(crate) struct Sink {
    form: Form,
    details: Details,
    has_several_targets: bool,
    has_colour: bool,
    started: Instant,
    out: Mutex<BufWriter<Stdout>>,
    pub(crate) wake: Sender<Wake>,
}

impl Sink {
    pub(crate) fn new(form: Form, details: Details, targets: &[Target], wake: Sender<Wake>) -> Self {
        Sink {
            form,
            details,
            has_several_targets: targets.len() > 1,
            has_colour: anstream::AutoStream::choice(&io::stdout()) != anstream::ColorChoice::Never,
            started: Instant::now(),
            out: Mutex::new(BufWriter::new(io::stdout())),
            wake,
        }
    }

    pub(crate) fn header(&self) {
        if self.form == Form::Table {
            self.line(&format!("{:>9}  {:<4} {:<8} {:<48} {:>12}  CAUSE", "MS", "WHO", "WHAT", "OBJECT", "VERSION"));
        }
    }

    fn at_ms(&self) -> u64 {
        u64::try_from(self.started.elapsed().as_millis()).unwrap_or(u64::MAX)
    }

    /// Prints a line. If the reader has closed the pipe, it requests a clean stop.
    fn line(&self, line: &str) {
        let mut out = self.out.lock().unwrap_or_else(PoisonError::into_inner);
        show_progress("");
        if let Err(error) = writeln!(out, "{line}").and_then(|()| out.flush()) {
            let gone = error.kind() == io::ErrorKind::BrokenPipe;
            // The send fails only if the main thread is already stopping.
            let _ = self.wake.send(if gone { Wake::Stop } else { Wake::Failed(error) });
        }
    }
}

/// Formats the events of one watch.
pub(crate) struct Output {
    pub(crate) sink: Arc<Sink>,
    pub(crate) target: Target,
    /// An object can enter or leave the selection.
    pub(crate) has_selector: bool,
    /// The namespace to offer after a 403.
    pub(crate) suggested_namespace: Option<String>,
    /// Takes each 403 and 404 if the resource's name may be their cause.
    pub(crate) refusals: Option<SyncSender<Option<String>>>,
    /// A failure has been printed since the watch was last open.
    pub(crate) has_failed: AtomicBool,
}

impl Output {
    /// Prints one notification that `handler` has received.
    pub(crate) fn event(&self, handler: &str, notification: &Notification<DynamicObject>) {
        if self.sink.form == Form::Changes {
            if let Some(text) = self.view().event(notification) {
                self.sink.line(&text);
            }
            return;
        }
        let (kind, object, initial, known) = match notification {
            Notification::Added { object, initial, .. } => ("add", object, *initial, true),
            Notification::Updated { new, .. } => ("update", new, false, true),
            Notification::Deleted { object, final_state_known, .. } => ("delete", object, false, *final_state_known),
            _ => return,
        };
        let cause = match notification.cause() {
            Cause::List => "list",
            Cause::Relist => "relist",
            Cause::Watch => "watch",
            Cause::Resync => "resync",
            Cause::NamespaceAdded | Cause::NamespaceRemoved | _ => "other",
        };
        let at = self.sink.at_ms();
        let before = notification.old().filter(|_| self.sink.details.diff && kind == "update").and_then(content);
        let after = (self.sink.details.objects || before.is_some()).then(|| content(object)).flatten();
        let mut changes = before.as_ref().zip(after.as_ref()).map(|(before, after)| diff(before, after));
        if self.target.is_secret() {
            for change in changes.iter_mut().flatten() {
                change.hide_secrets(self.sink.details.show_secrets);
            }
        }
        let whole = after.as_ref().filter(|_| self.sink.details.objects);
        if self.sink.form == Form::Table {
            let note = if known { "" } else { " (final state unknown)" };
            let key = match self.sink.has_several_targets {
                true => Escaped(format!("{} {}", self.target.resource, object.key())),
                false => Escaped(object.key().to_string()),
            };
            let version = Escaped(object.version());
            let mut text = format!("{at:>9}  {handler:<4} {kind:<8} {key:<48} {version:>12}  {cause}{note}");
            let mut indent = |line: &dyn Display| text += &format!("\n{:16}{}", "", Escaped(line));
            changes.iter().flatten().for_each(|change| indent(change));
            if let Some(whole) = whole {
                format!("{whole:#}").lines().for_each(|line| indent(&escape_json(line.into())));
            }
            self.sink.line(&text);
            return;
        }
        let old = notification.old().map(|old: &Obj<DynamicObject>| old.version().to_string());
        let mut record = json!({
            "atMs": at, "type": kind, "handler": handler, "key": object.key().as_str(), "uid": object.uid().to_string(),
            "resourceVersion": object.version().as_str(), "oldResourceVersion": old, "initial": initial, "cause": cause,
            "finalStateKnown": known,
        });
        if let Some(changes) = changes {
            record["changes"] = json!(changes);
        }
        if let Some(whole) = whole {
            record["object"] = whole.clone();
        }
        self.json(record);
    }

    pub(crate) fn synced(&self, handler: &str, lister: &Lister<DynamicObject>) {
        let at = self.sink.at_ms();
        match self.sink.form {
            Form::Changes => self.sink.line(&self.view().summary("watching", lister.snapshot().len())),
            Form::Table => self.status_row(&format!("{at:>9}  {handler:<4} synced")),
            Form::Json => self.json(json!({"atMs": at, "type": "synced", "handler": handler})),
        }
        if self.sink.form != Form::Json && self.target.name.is_some() && lister.is_empty() {
            print_message(format_args!("informer: {} does not exist yet; waiting for it", self.target));
        }
    }

    #[allow(clippy::wildcard_enum_match_arm)] // what has no line of its own is not printed
    pub(crate) fn observed(&self, observed: &Observed<'_>) {
        match observed {
            Observed::Request(request) => self.request(request),
            Observed::Notice { notice: Notice::Phase(phase), .. } => self.phase(*phase),
            Observed::Notice { notice: Notice::Failure(failure), .. } => self.failure(failure),
            Observed::Notice { notice: Notice::Progress(progress), .. } => {
                show_progress(&format!("syncing: {progress}"))
            }
            Observed::HandlerOverflowed { .. } => {
                print_message(format_args!(
                    "informer: the output is too far behind; changes are combined until it has caught up"
                ));
            }
            Observed::HandlerPanic { .. } | Observed::Notice { notice: Notice::WatchBuffered, .. } => {
                print_message(format_args!("informer: {observed}"))
            }
            Observed::HandlerDisconnected { handler } => {
                print_message(format_args!("informer: handler {handler} fell behind"));
            }
            Observed::Notice { .. } | Observed::Reconcile(_) | _ => {}
        }
    }

    fn request(&self, request: &Request) {
        if self.sink.form != Form::Json {
            return;
        }
        let verb = if request.verb == Verb::List { "list" } else { "watch" };
        let query: Map<String, Value> =
            request.query.iter().map(|(name, value)| ((*name).to_string(), value.clone().into())).collect();
        self.json(json!({
            "type": "request", "atMs": self.sink.at_ms(), "verb": verb, "path": request.path, "query": query,
        }));
    }

    fn phase(&self, phase: Phase) {
        show_progress("");
        if self.sink.form == Form::Json {
            self.json(json!({"type": "phase", "atMs": self.sink.at_ms(), "phase": phase.to_string()}));
        }
        if self.sink.form == Form::Changes && phase == Phase::Watching && self.has_failed.swap(false, Ordering::Relaxed)
        {
            self.sink.line(&self.view().status(&format!("reconnected to {}", self.target)));
        }
    }

    fn failure(&self, failure: &Failure) {
        if self.sink.form == Form::Json {
            self.json(json!({
                "type": "error", "atMs": self.sink.at_ms(), "phase": failure.phase_name(), "code": failure.code,
                "reason": failure.reason, "message": failure.to_string(), "repeats": failure.repeats,
                "retryInMs": failure.retry_in.map(|wait| wait.as_millis()),
            }));
        }
        let message = self.message_for(failure);
        self.has_failed.fetch_or(message.is_some(), Ordering::Relaxed);
        if let (Some(refusals), 403 | 404) = (&self.refusals, failure.code) {
            // The send fails if the name has been corrected, or if earlier refusals still wait to be printed.
            let _ = refusals.try_send(message);
        } else if let Some(message) = message {
            print_message(format_args!("informer: {message}"));
        }
    }

    /// What standard error says about a failure.
    fn message_for(&self, failure: &Failure) -> Option<String> {
        let is_shown = match self.sink.form {
            Form::Table => true,
            Form::Changes => !failure.is_routine(),
            // A script may parse both streams as JSON, or never read standard error, which repeats would fill.
            Form::Json => !failure.is_routine() && failure.repeats == 0 && !is_merged_with_stdout(),
        };
        is_shown.then(|| match (&self.suggested_namespace, failure.code) {
            (Some(namespace), 403) => format!("{failure}: for the context's namespace, pass -n {namespace}"),
            _ => failure.to_string(),
        })
    }

    pub(crate) fn store(&self, lister: &Lister<DynamicObject>, has_synced: bool) {
        let version = lister.version();
        let snapshot = lister.snapshot();
        if self.sink.form == Form::Changes {
            self.sink.line(&match has_synced {
                true => self.view().summary("cached", snapshot.len()),
                false => self.view().status(&format!("no list of {} was complete", self.target)),
            });
            return;
        }
        if self.sink.form == Form::Table {
            let at = self.sink.at_ms();
            let count = snapshot.len();
            let text = match has_synced {
                true if version.is_empty() => format!("{at:>9}  store    {count} objects"),
                true => format!("{at:>9}  store    {count} objects at version {}", Escaped(&version)),
                false => format!("{at:>9}  store    empty: no list was complete"),
            };
            self.status_row(&text);
            return;
        }
        let mut objects: Vec<_> = snapshot.iter().collect();
        objects.sort_unstable_by(|a, b| a.key().cmp(&b.key()));
        let objects: Map<String, Value> =
            objects.iter().map(|object| (object.key().to_string(), object.version().as_str().into())).collect();
        self.json(json!({"type": "store", "resourceVersion": version, "objects": objects}));
    }

    fn view(&self) -> View<'_> {
        View {
            target: &self.target,
            has_selector: self.has_selector,
            shows_secrets: self.sink.details.show_secrets,
            hides_status: self.sink.details.hide_status,
            has_colour: self.sink.has_colour,
        }
    }

    /// Prints a row of the table that is about the whole watch.
    fn status_row(&self, row: &str) {
        match self.sink.has_several_targets {
            true => self.sink.line(&format!("{row}   {}", Escaped(&self.target))),
            false => self.sink.line(row),
        }
    }

    fn json(&self, mut value: Value) {
        if self.sink.has_several_targets {
            value["resource"] = self.target.to_string().into();
        }
        self.sink.line(&escape_json(value.to_string()));
    }
}

/// Escapes the control characters that JSON allows in strings. The line still decodes to the same value.
fn escape_json(line: String) -> String {
    if !line.contains(Escaped::applies_to) {
        return line;
    }
    let escape = |c: char| if Escaped::applies_to(c) { format!("\\u{:04x}", u32::from(c)) } else { c.into() };
    line.chars().map(escape).collect()
}
