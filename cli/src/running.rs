//! Runs informers on the runtime that the command line names.

use crate::output::Output;
use crate::{StartError, print_message};
use clap::ValueEnum;
use informer_core::DynamicObject;
use informer_core::listener::Notification;
use informer_runtime::Config;
use informer_runtime::informers::cache::lister::Lister;
use informer_runtime::informers::factory::FactoryOptions;
use informer_runtime::informers::handler::{HandlerOptions, Registration};
use informer_runtime::informers::informer::InformerSpec;
use std::sync::Arc;
use std::time::Duration;

#[derive(Clone, Copy, ValueEnum)]
pub(crate) enum RuntimeName {
    /// Tasks; HTTP/1.1 and HTTP/2.
    Tokio,
    /// Tasks on smol; HTTP/1.1.
    Smol,
    /// Threads, no async code; HTTP/1.1.
    Blocking,
}

/// A runtime, and the client that its informers share.
pub(crate) enum Runtime {
    Tokio(tokio::runtime::Runtime, informer_tokio::Client),
    Smol(informer_smol::Client),
    Blocking(informer_blocking::Client),
}

impl Runtime {
    pub(crate) fn new(name: RuntimeName, config: Config) -> Result<Self, StartError> {
        Ok(match name {
            RuntimeName::Tokio => {
                let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build()?;
                let guard = runtime.enter();
                let client = informer_tokio::Client::connect(config)?;
                drop(guard);
                Runtime::Tokio(runtime, client)
            }
            RuntimeName::Smol => Runtime::Smol(informer_smol::Client::connect(config)?),
            RuntimeName::Blocking => Runtime::Blocking(informer_blocking::Client::connect(config)?),
        })
    }

    /// Creates an informer in a factory of its own, so that `output` observes only its requests and failures.
    pub(crate) fn informer(
        &self,
        spec: InformerSpec<DynamicObject>,
        output: Arc<Output>,
    ) -> Result<Running, StartError> {
        let options = FactoryOptions::observed(Arc::new(move |observed| output.observed(observed)));
        Ok(match self {
            Runtime::Tokio(runtime, client) => {
                let _guard = runtime.enter();
                let factory = informer_tokio::Factory::with_options(client.clone(), options);
                let informer = factory.try_informer(spec)?;
                Running::Tokio(runtime.handle().clone(), factory, informer)
            }
            Runtime::Smol(client) => {
                let factory = informer_smol::Factory::with_options(client.clone(), options);
                let informer = factory.try_informer(spec)?;
                Running::Smol(factory, informer)
            }
            Runtime::Blocking(client) => {
                let factory = informer_blocking::Factory::with_options(client.clone(), options);
                let informer = factory.try_informer(spec)?;
                Running::Blocking(factory, informer)
            }
        })
    }

    /// Ends the runtime without waiting for a handler that is blocked on standard output.
    pub(crate) fn shut_down(self) {
        if let Runtime::Tokio(runtime, _) = self {
            runtime.shutdown_timeout(Duration::ZERO);
        }
    }
}

/// An informer on any of the runtimes.
pub(crate) enum Running {
    Tokio(tokio::runtime::Handle, informer_tokio::Factory, informer_tokio::Informer<DynamicObject>),
    Smol(informer_smol::Factory, informer_smol::Informer<DynamicObject>),
    Blocking(informer_blocking::Factory, informer_blocking::Informer<DynamicObject>),
}

impl Running {
    pub(crate) fn handle(&self, name: &str, output: Arc<Output>) -> Registration {
        let mut options = HandlerOptions::named(name);
        let who = name.to_string();
        let on_synced = Arc::clone(&output);
        let named = who.clone();
        let lister = self.lister();
        options.on_synced = Some(Arc::new(move || on_synced.synced(&named, &lister)));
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

    pub(crate) fn lister(&self) -> Lister<DynamicObject> {
        match self {
            Running::Tokio(_, _, informer) => informer.lister(),
            Running::Smol(_, informer) => informer.lister(),
            Running::Blocking(_, informer) => informer.lister(),
        }
    }

    pub(crate) fn has_synced(&self) -> bool {
        match self {
            Running::Tokio(_, _, informer) => informer.has_synced(),
            Running::Smol(_, informer) => informer.has_synced(),
            Running::Blocking(_, informer) => informer.has_synced(),
        }
    }

    pub(crate) fn start(&self) {
        match self {
            Running::Tokio(runtime, factory, _) => {
                let _guard = runtime.enter();
                factory.start();
            }
            Running::Smol(factory, _) => factory.start(),
            Running::Blocking(factory, _) => factory.start(),
        }
    }

    pub(crate) fn stop(&self, timeout: Duration) {
        let stopped = match self {
            Running::Tokio(runtime, factory, _) => runtime.block_on(factory.stop(timeout)),
            Running::Smol(factory, _) => smol::block_on(factory.stop(timeout)),
            Running::Blocking(factory, _) => factory.stop(timeout),
        };
        if let Err(error) = stopped {
            print_message(format_args!("informer: {error}"));
        }
    }
}
