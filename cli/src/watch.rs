//! `informer watch`: runs an informer for each resource, and prints their events.

use crate::output::{Details, Form, Output, Sink, Wake};
use crate::resolve::{correct_on_refusal, resolve};
use crate::running::{Running, Runtime, RuntimeName};
use crate::signals;
use crate::target::{self, Target};
use crate::{StartError, exit, pipe, print_message};
use clap::builder::NonEmptyStringValueParser;
use clap::{Args, ValueEnum};
use informer_core::DynamicObject;
use informer_core::reflector::ListStrategy;
use informer_core::selector::{FieldSelector, LabelSelector};
use informer_runtime::Config;
use informer_runtime::client::config::{HttpVersion, Impersonation};
use informer_runtime::informers::cache::lister::Lister;
use informer_runtime::informers::informer::InformerSpec;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::mpsc::{self, Receiver, Sender};
use std::thread;
use std::time::Duration;

/// How long to wait for the informers to stop before exiting anyway.
const STOP_TIMEOUT: Duration = Duration::from_secs(2);

/// How long to wait for the last line to be written. Otherwise a reader that has stopped reading would block the exit.
const LAST_LINE_TIMEOUT: Duration = Duration::from_secs(2);

pub(crate) const EXAMPLES: &str = "Examples:
  informer watch deploy/web -n shop -o changes   # who changes which field
  informer watch deploy,rs,po -l app=web
  informer watch sites.example.com -o json --objects";

#[derive(Args)]
pub(crate) struct Options {
    /// What to watch, as in kubectl: pods, deploy/web, deploy,rs,po, widgets.example.com, widgets.v1.example.com
    resource: String,
    /// Names of objects, or more of the form RESOURCE/NAME
    names: Vec<String>,
    /// Output format
    #[arg(long, short = 'o', value_enum, default_value = "table")]
    output: Form,
    #[command(flatten)]
    details: Details,
    /// URL of the API server, as in http://127.0.0.1:8001 or unix:/run/api.sock
    #[arg(long, conflicts_with = "kubeconfig")]
    server: Option<String>,
    /// Kubeconfig file; defaults to $KUBECONFIG, then ~/.kube/config, then the Pod's service account
    #[arg(long)]
    kubeconfig: Option<PathBuf>,
    /// Context of the kubeconfig
    #[arg(long, conflicts_with = "server")]
    context: Option<String>,
    /// Bearer token
    #[arg(long)]
    token: Option<String>,
    /// User to impersonate, as in system:serviceaccount:shop:operator
    #[arg(long = "as", value_name = "USER", value_parser = NonEmptyStringValueParser::new())]
    as_user: Option<String>,
    /// Group to impersonate; can be repeated
    #[arg(long, value_name = "GROUP", requires = "as_user")]
    as_group: Vec<String>,
    /// UID to impersonate
    #[arg(long, value_name = "UID", requires = "as_user")]
    as_uid: Option<String>,
    /// Do not check the server's certificate
    #[arg(long)]
    insecure: bool,
    /// Namespace to watch; defaults to all namespaces
    #[arg(long, short = 'n')]
    namespace: Option<String>,
    /// Watch all namespaces, even if --namespace is given
    #[arg(long, short = 'A')]
    all_namespaces: bool,
    /// Label selector, as in 'app=web,tier notin (cache)'
    #[arg(long, short = 'l')]
    selector: Option<String>,
    /// Field selector, as in 'spec.nodeName=node-1'
    #[arg(long)]
    field_selector: Option<String>,
    /// Runtime that runs the informer
    #[arg(long, value_enum, default_value = "tokio")]
    runtime: RuntimeName,
    /// HTTP version; 2 requires --runtime tokio
    #[arg(long, value_enum, default_value = "auto")]
    http: Http,
    /// Number of handlers that print each event, named h0, h1, …
    #[arg(long, default_value_t = 1)]
    handlers: usize,
    /// Print every cached object again at this interval, in seconds; 0 disables it
    #[arg(long, default_value_t = 0)]
    resync: u64,
    /// How to read the initial state
    #[arg(long, value_enum, default_value = "auto")]
    list: Strategy,
}

#[derive(Clone, Copy, ValueEnum)]
enum Http {
    /// Negotiated with the server over TLS, otherwise HTTP/1.1.
    Auto,
    /// HTTP/1.1: a connection for each watch.
    #[value(name = "1")]
    One,
    /// HTTP/2, also without TLS.
    #[value(name = "2")]
    Two,
}

#[derive(Clone, Copy, ValueEnum)]
enum Strategy {
    /// A first page, and then the whole list from the server's cache if that is as new.
    Auto,
    /// Only streaming lists.
    Streaming,
    /// Only paged lists.
    Paged,
}

/// The validated namespace and selectors.
struct Selection<'a> {
    namespace: Option<&'a str>,
    labels: Option<LabelSelector>,
    fields: Option<FieldSelector>,
}

impl Selection<'_> {
    /// True if an object can enter or leave the selection. Its name and namespace cannot change.
    fn has_selector(&self) -> bool {
        let mut fields = self.fields.iter().flat_map(FieldSelector::requirements);
        self.labels.as_ref().is_some_and(|labels| !labels.is_everything())
            || fields.any(|requirement| !matches!(requirement.field(), "metadata.name" | "metadata.namespace"))
    }
}

impl Options {
    fn config(&self) -> Result<Config, StartError> {
        let mut config = match (&self.server, &self.kubeconfig) {
            (Some(url), _) => Config::from_url(url)?,
            (None, Some(path)) => Config::from_kubeconfig(path, self.context.as_deref())?,
            (None, None) => self.context.as_deref().map_or_else(Config::load_default, Config::load_context)?,
        };
        config = config.with_http_version(match self.http {
            Http::Auto => HttpVersion::Auto,
            Http::One => HttpVersion::Http1,
            Http::Two => HttpVersion::Http2,
        });
        if let Some(token) = &self.token {
            config = config.with_token(token.clone());
        }
        if let Some(user) = &self.as_user {
            let mut impersonation = Impersonation::new(user);
            impersonation.groups.clone_from(&self.as_group);
            impersonation.uid.clone_from(&self.as_uid);
            config = config.with_impersonation(impersonation);
        }
        // Report an invalid token or a missing token file before any request.
        config.authorization(false)?;
        Ok(if self.insecure { config.insecure(true) } else { config })
    }

    fn selection(&self) -> Result<Selection<'_>, StartError> {
        let namespace = self.namespace.as_deref().filter(|namespace| !namespace.is_empty() && !self.all_namespaces);
        if let Some(invalid) = namespace.filter(|namespace| !is_namespace(namespace)) {
            return Err(format!("invalid namespace {invalid:?}: use only lower-case letters, digits and '-'").into());
        }
        let labels = self.selector.as_deref().map(str::parse).transpose()?;
        let fields = self.field_selector.as_deref().map(str::parse).transpose()?;
        Ok(Selection { namespace, labels, fields })
    }

    fn spec(&self, target: &Target, selection: &Selection<'_>) -> Result<InformerSpec<DynamicObject>, StartError> {
        let mut spec = InformerSpec::of(target.resource.clone());
        spec = spec.resync(Duration::from_secs(self.resync)).strategy(match self.list {
            Strategy::Auto => ListStrategy::Auto,
            Strategy::Streaming => ListStrategy::Streaming,
            Strategy::Paged => ListStrategy::Paged,
        });
        if let Some(namespace) = selection.namespace.filter(|_| target.resource.namespaced) {
            spec = spec.namespace(namespace);
        }
        if let Some(name) = &target.name {
            spec = spec.fields(&FieldSelector::eq("metadata.name", name)?);
        }
        if let Some(labels) = &selection.labels {
            spec = spec.labels(labels);
        }
        if let Some(fields) = &selection.fields {
            spec = spec.fields(fields);
        }
        Ok(spec)
    }
}

fn is_namespace(name: &str) -> bool {
    name.bytes().all(|byte| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'-')
}

/// What the watches of one command share.
struct Shared<'a> {
    options: &'a Options,
    selection: Selection<'a>,
    config: Config,
    runtime: Runtime,
    sink: Arc<Sink>,
}

/// One informer and its output.
struct Watch {
    running: Running,
    output: Arc<Output>,
}

impl Shared<'_> {
    /// Sets up the watch at `index`, without starting it.
    fn watch(&self, index: usize, target: Target) -> Result<Watch, StartError> {
        let spec = self.options.spec(&target, &self.selection)?;
        let may_narrow = target.resource.namespaced && self.selection.namespace.is_none();
        let has_context = self.options.server.is_none() && is_namespace(&self.config.namespace);
        let suggested_namespace = (may_narrow && has_context).then(|| self.config.namespace.clone());
        let is_assumed = target.resource.kind.is_empty();
        let has_namespace = self.selection.namespace.is_some();
        let refusals = is_assumed
            .then(|| {
                correct_on_refusal(target.resource.clone(), has_namespace, index, &self.config, self.sink.wake.clone())
            })
            .transpose()?;
        let output = Arc::new(Output {
            sink: Arc::clone(&self.sink),
            target,
            has_selector: self.selection.has_selector(),
            suggested_namespace,
            refusals,
            has_failed: false.into(),
        });
        let running = self.runtime.informer(spec, Arc::clone(&output))?;
        for number in 0..self.options.handlers {
            running.handle(&format!("h{number}"), Arc::clone(&output));
        }
        Ok(Watch { running, output })
    }
}

/// Watches until a signal arrives or standard output closes, and returns the exit code.
pub(crate) fn run(options: &Options) -> Result<u8, StartError> {
    let (wake, woken) = mpsc::channel();
    let received = signals::receive(&[signals::STOP, signals::SUMMARY].concat())?;
    let on_signal = wake.clone();
    thread::spawn(move || {
        for signal in received {
            let _ = on_signal.send(if signals::SUMMARY.contains(&signal) { Wake::Store } else { Wake::Stop });
        }
    });
    let on_gone = wake.clone();
    pipe::when_closed(move || drop(on_gone.send(Wake::Stop)));
    options.details.check(options.output)?;
    let config = options.config()?;
    let selection = options.selection()?;
    let mut targets = Vec::new();
    for wanted in target::parse(&options.resource, &options.names)? {
        let Some(resource) = resolve(wanted.resource, &config, wake.clone(), &woken)? else { return Ok(exit::DONE) };
        let target = Target { resource, name: wanted.name.map(str::to_owned) };
        if !targets.contains(&target) {
            targets.push(target);
        }
    }
    if selection.namespace.is_some() && targets.iter().all(|target| !target.resource.namespaced) {
        return Err(format!("{} are cluster-scoped: omit --namespace", targets[0].resource).into());
    }
    let sink = Arc::new(Sink::new(options.output, options.details, &targets, wake));
    let runtime = Runtime::new(options.runtime, config.clone())?;
    follow(Shared { options, selection, config, runtime, sink }, targets, &woken)
}

/// Runs the watches until the command is stopped, and returns the exit code.
fn follow(shared: Shared<'_>, targets: Vec<Target>, woken: &Receiver<Wake>) -> Result<u8, StartError> {
    let watches = targets.into_iter().enumerate().map(|(index, target)| shared.watch(index, target));
    let mut watches = watches.collect::<Result<Vec<_>, _>>()?;
    shared.sink.header();
    for watch in &watches {
        watch.running.start();
    }
    let print_stores = store_printer();
    let failed = loop {
        match woken.recv() {
            Ok(Wake::Store) => drop(print_stores(&watches)),
            Ok(Wake::Resolved(_)) => {}
            Ok(Wake::Corrected { index, resource }) => {
                let watch = &mut watches[index];
                watch.running.stop(STOP_TIMEOUT);
                *watch = shared.watch(index, Target { resource, name: watch.output.target.name.clone() })?;
                watch.running.start();
            }
            Ok(Wake::Stop) | Err(_) => break None,
            Ok(Wake::Failed(error)) => break Some(error),
        }
    };
    thread::scope(|scope| {
        for watch in &watches {
            scope.spawn(|| watch.running.stop(STOP_TIMEOUT));
        }
    });
    shared.runtime.shut_down();
    if failed.is_none() && print_stores(&watches).recv_timeout(LAST_LINE_TIMEOUT).is_err() {
        print_message(format_args!(
            "informer: standard output: nobody read it for {LAST_LINE_TIMEOUT:?}; the last lines are lost"
        ));
        return Ok(exit::LOST);
    }
    // A write can also fail during the stop, or in the summary.
    let failed_later =
        || woken.try_iter().find_map(|wake| if let Wake::Failed(error) = wake { Some(error) } else { None });
    if let Some(error) = failed.or_else(failed_later) {
        print_message(format_args!("informer: standard output: {error}"));
        return Ok(exit::LOST);
    }
    Ok(exit::DONE)
}

/// Returns a function that prints the caches on a separate thread, so that a stalled reader cannot block the stop. The
/// function's result receives a message when they are printed.
fn store_printer() -> impl Fn(&[Watch]) -> Receiver<()> {
    struct Store {
        output: Arc<Output>,
        lister: Lister<DynamicObject>,
        has_synced: bool,
    }
    struct Job {
        stores: Vec<Store>,
        printed: Sender<()>,
    }
    let (printer, jobs) = mpsc::channel();
    thread::spawn(move || {
        for Job { stores, printed } in jobs {
            for Store { output, lister, has_synced } in stores {
                output.store(&lister, has_synced);
            }
            let _ = printed.send(());
        }
    });
    move |watches| {
        let (printed, is_printed) = mpsc::channel();
        let store = |Watch { running, output }: &Watch| Store {
            output: Arc::clone(output),
            lister: running.lister(),
            has_synced: running.has_synced(),
        };
        let stores = watches.iter().map(store).collect();
        // The send cannot fail, because the thread runs until this channel closes.
        let _ = printer.send(Job { stores, printed });
        is_printed
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn object_cannot_leave_a_selection_by_name_or_namespace() {
        for (fields, can_leave) in [
            ("metadata.name=d", false),
            ("metadata.name=d,metadata.namespace!=p", false),
            ("metadata.name=d,status.phase=Running", true),
        ] {
            let selection = Selection { namespace: None, labels: None, fields: Some(fields.parse().unwrap()) };
            assert_eq!(selection.has_selector(), can_leave, "{fields}");
        }
    }
}
