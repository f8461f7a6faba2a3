//! `informer watch`: runs one informer and prints its events.

use crate::output::{Details, Form, Output, Wake};
use crate::resolve::resolve;
use crate::{StartError, exit, pipe, print_message};
use clap::{Args, ValueEnum};
use informer_core::listener::Notification;
use informer_core::reflector::ListStrategy;
use informer_core::selector::{FieldSelector, LabelSelector};
use informer_core::{DynamicObject, Resource};
use informer_runtime::Config;
use informer_runtime::cache::lister::Lister;
use informer_runtime::config::HttpVersion;
use informer_runtime::factory::FactoryOptions;
use informer_runtime::handler::{HandlerOptions, Registration};
use informer_runtime::informer::InformerSpec;
use signal_hook::consts::{SIGINT, SIGTERM, SIGUSR1};
use signal_hook::iterator::Signals;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::mpsc::{self, Sender};
use std::thread;
use std::time::Duration;

/// How long to wait for the informer to stop before exiting anyway.
const STOP_TIMEOUT: Duration = Duration::from_secs(2);

/// How long to wait for the last line to be written. Otherwise a reader that has stopped reading would block the exit.
const LAST_LINE_TIMEOUT: Duration = Duration::from_secs(2);

#[derive(Args)]
pub(crate) struct Options {
    /// Resource to watch, named as in kubectl: pods, deploy, ConfigMap, widgets.example.com, widgets.v1.example.com
    resource: String,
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
    /// Output format
    #[arg(long, short = 'o', value_enum, default_value = "table")]
    output: Form,
    #[command(flatten)]
    details: Details,
    /// Print every cached object again at this interval, in seconds; 0 disables it
    #[arg(long, default_value_t = 0)]
    resync: u64,
    /// How to read the initial state
    #[arg(long, value_enum, default_value = "auto")]
    list: Strategy,
}

#[derive(Clone, Copy, ValueEnum)]
enum RuntimeName {
    /// Tasks; HTTP/1.1 and HTTP/2.
    Tokio,
    /// Tasks on smol; HTTP/1.1.
    Smol,
    /// Threads, no async code; HTTP/1.1.
    Blocking,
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
    /// A streaming list, or a paged list if the server does not support that.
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
        // Report an invalid token or a missing token file before any request.
        config.authorization(false)?;
        Ok(if self.insecure { config.insecure(true) } else { config })
    }

    fn selection(&self) -> Result<Selection<'_>, StartError> {
        let namespace = self.namespace.as_deref().filter(|namespace| !namespace.is_empty() && !self.all_namespaces);
        let fits = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'-';
        if let Some(invalid) = namespace.filter(|namespace| !namespace.bytes().all(fits)) {
            return Err(format!("invalid namespace {invalid:?}: use only lower-case letters, digits and '-'").into());
        }
        let labels = self.selector.as_deref().map(str::parse).transpose()?;
        let fields = self.field_selector.as_deref().map(str::parse).transpose()?;
        Ok(Selection { namespace, labels, fields })
    }

    fn spec(&self, resource: Resource, selection: &Selection<'_>) -> Result<InformerSpec<DynamicObject>, StartError> {
        let mut spec = InformerSpec::of(resource.clone());
        spec = spec.resync(Duration::from_secs(self.resync)).strategy(match self.list {
            Strategy::Auto => ListStrategy::Auto,
            Strategy::Streaming => ListStrategy::Streaming,
            Strategy::Paged => ListStrategy::Paged,
        });
        if let Some(namespace) = selection.namespace {
            if !resource.namespaced {
                return Err(format!("{resource} are cluster-scoped: omit --namespace").into());
            }
            spec = spec.namespace(namespace);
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

/// A running informer on any of the runtimes.
enum Running {
    Tokio(tokio::runtime::Runtime, informer_tokio::Factory, informer_tokio::Informer<DynamicObject>),
    Smol(informer_smol::Factory, informer_smol::Informer<DynamicObject>),
    Blocking(informer_blocking::Factory, informer_blocking::Informer<DynamicObject>),
}

impl Running {
    fn new(
        options: &Options,
        config: Config,
        spec: InformerSpec<DynamicObject>,
        observed: FactoryOptions,
    ) -> Result<Self, StartError> {
        Ok(match options.runtime {
            RuntimeName::Tokio => {
                let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build()?;
                let guard = runtime.enter();
                let client = informer_tokio::Client::connect(config)?;
                let factory = informer_tokio::Factory::with_options(client, observed);
                let informer = factory.try_informer(spec)?;
                drop(guard);
                Running::Tokio(runtime, factory, informer)
            }
            RuntimeName::Smol => {
                let client = informer_smol::Client::connect(config)?;
                let factory = informer_smol::Factory::with_options(client, observed);
                let informer = factory.try_informer(spec)?;
                Running::Smol(factory, informer)
            }
            RuntimeName::Blocking => {
                let client = informer_blocking::Client::connect(config)?;
                let factory = informer_blocking::Factory::with_options(client, observed);
                let informer = factory.try_informer(spec)?;
                Running::Blocking(factory, informer)
            }
        })
    }

    fn handle(&self, name: &str, output: Arc<Output>) -> Registration {
        let mut options = HandlerOptions::named(name);
        let who = name.to_string();
        let on_synced = Arc::clone(&output);
        let named = who.clone();
        options.on_synced = Some(Arc::new(move || on_synced.synced(&named)));
        let handler = move |notification: &Notification<_>| output.event(&who, notification);
        match self {
            Running::Tokio(runtime, _, informer) => {
                let _guard = runtime.enter();
                informer.handle_with(options, handler)
            }
            Running::Smol(_, informer) => informer.handle_with(options, handler),
            Running::Blocking(_, informer) => informer.handle_with(options, handler),
        }
    }

    fn lister(&self) -> Lister<DynamicObject> {
        match self {
            Running::Tokio(_, _, informer) => informer.lister(),
            Running::Smol(_, informer) => informer.lister(),
            Running::Blocking(_, informer) => informer.lister(),
        }
    }

    fn start(&self) {
        match self {
            Running::Tokio(runtime, factory, _) => {
                let _guard = runtime.enter();
                factory.start();
            }
            Running::Smol(factory, _) => factory.start(),
            Running::Blocking(factory, _) => factory.start(),
        }
    }

    fn stop(self) {
        let stopped = match self {
            Running::Tokio(runtime, factory, _) => {
                let stopped = runtime.block_on(factory.stop(STOP_TIMEOUT));
                runtime.shutdown_timeout(Duration::ZERO);
                stopped
            }
            Running::Smol(factory, _) => smol::block_on(factory.stop(STOP_TIMEOUT)),
            Running::Blocking(factory, _) => factory.stop(STOP_TIMEOUT),
        };
        if let Err(error) = stopped {
            print_message(format_args!("informer: {error}"));
        }
    }
}

/// Watches until a signal arrives or standard output closes, and returns the exit code.
pub(crate) fn run(options: Options) -> Result<u8, StartError> {
    let (wake, woken) = mpsc::channel();
    let mut signals = Signals::new([SIGINT, SIGTERM, SIGUSR1])?;
    let on_signal = wake.clone();
    thread::spawn(move || {
        for signal in &mut signals {
            let _ = on_signal.send(if signal == SIGUSR1 { Wake::Store } else { Wake::Stop });
        }
    });
    let on_gone = wake.clone();
    pipe::when_closed(move || drop(on_gone.send(Wake::Stop)));
    let config = options.config()?;
    let selection = options.selection()?;
    let Some(resource) = resolve(&options.resource, &config, wake.clone(), &woken)? else { return Ok(exit::DONE) };
    let spec = options.spec(resource, &selection)?;
    let output = Arc::new(Output::new(options.output, options.details, wake));
    let observer = Arc::clone(&output);
    let running = Running::new(
        &options,
        config,
        spec,
        FactoryOptions::observed(Arc::new(move |observed| observer.observed(observed))),
    )?;
    output.header();
    for number in 0..options.handlers {
        running.handle(&format!("h{number}"), Arc::clone(&output));
    }
    let lister = running.lister();
    running.start();
    // Print on a separate thread, so that a stalled reader cannot block the stop.
    let (printer, stores) = mpsc::channel::<Sender<()>>();
    thread::spawn(move || {
        for printed in stores {
            output.store(&lister);
            let _ = printed.send(());
        }
    });
    let print = || {
        let (printed, is_printed) = mpsc::channel();
        // The send cannot fail, because the thread runs until this channel closes.
        let _ = printer.send(printed);
        is_printed
    };
    let failed = loop {
        match woken.recv() {
            Ok(Wake::Store) => drop(print()),
            Ok(Wake::Resolved(_)) => {}
            Ok(Wake::Stop) | Err(_) => break None,
            Ok(Wake::Failed(error)) => break Some(error),
        }
    };
    running.stop();
    if let Some(error) = failed {
        print_message(format_args!("informer: standard output: {error}"));
        return Ok(exit::LOST);
    }
    if print().recv_timeout(LAST_LINE_TIMEOUT).is_err() {
        print_message(format_args!(
            "informer: standard output: nobody read it for {LAST_LINE_TIMEOUT:?}; the last lines are lost"
        ));
        return Ok(exit::LOST);
    }
    Ok(exit::DONE)
}
