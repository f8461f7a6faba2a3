//! Keeps a record outside the cluster for each Service with the annotation `example.com/hostname`. A folder of files stands in
//! for a DNS provider. See `docs/other-objects.md`.

use informer_tokio::prelude::*;
use k8s_openapi::api::core::v1::Service;
use std::path::PathBuf;
use std::sync::Arc;
use std::{fs, io};
use tokio::task::spawn_blocking;

const ANNOTATION: &str = "example.com/hostname";

/// Registers the hostnames of Services.
#[derive(clap::Args)]
pub(crate) struct Flags {
    /// The folder of the records, which all replicas share
    #[arg(long)]
    pub(crate) records: PathBuf,
    /// Remove every record and finalizer
    #[arg(long)]
    pub(crate) uninstall: bool,
}

#[tokio::main]
async fn main() -> std::process::ExitCode {
    Operator::main_with(operator).await
}

pub(crate) fn operator(Flags { records, uninstall }: Flags) -> Operator {
    let provider = Arc::new(Provider { records });
    Operator::new("registrar", env!("CARGO_PKG_VERSION")).controller(move |services: Controller<Service>| {
        let for_reconcile = Arc::clone(&provider);
        let for_cleanup = Arc::clone(&provider);
        services
            .only(move |service| !uninstall && service.metadata().annotation(ANNOTATION).is_some())
            .supports_plan()
            .reconcile(move |service, cx| register(service, cx, Arc::clone(&for_reconcile)))
            .finalizer("example.com/registrar", move |service, _| unregister(service, Arc::clone(&for_cleanup)))
            .without_status()
    })
}

async fn register(service: Obj<Service>, cx: Context<Service>, provider: Arc<Provider>) -> Result<End, ReconcileError> {
    let hostname = service.metadata().annotation(ANNOTATION).unwrap_or_default().to_owned();
    if !cx.is_plan() {
        spawn_blocking(move || provider.put(&record_id(&service), &hostname)).await??;
    }
    // No event shows a change outside the cluster.
    Ok(End::complete().requeue_after(Duration::from_secs(600)))
}

async fn unregister(service: Obj<Service>, provider: Arc<Provider>) -> Result<End, ReconcileError> {
    spawn_blocking(move || provider.delete_if_present(&record_id(&service))).await??;
    Ok(End::complete())
}

/// It must not depend on the annotation, which a Service that has opted out no longer has.
fn record_id(service: &Obj<Service>) -> String {
    format!("{}.{}", service.key().name(), service.key().namespace())
}

struct Provider {
    records: PathBuf,
}

impl Provider {
    fn put(&self, id: &str, hostname: &str) -> io::Result<()> {
        fs::write(self.records.join(id), hostname)
    }

    fn delete_if_present(&self, id: &str) -> io::Result<()> {
        match fs::remove_file(self.records.join(id)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            result => result,
        }
    }
}
