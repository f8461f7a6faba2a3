//! `ours-crowd default|pages`: gives a Service a Secret, and prints its peak RSS in MiB. For `checks/peers/run crowd`.

use informer_controller_sides::{Result, connect};
use informer_peers::meter::peak_mib_of;
use informer_tokio::FactoryOptions;
use informer_tokio::caching::{InformerDefaults, ListStrategy};
use informer_tokio::prelude::*;
use serde::{Deserialize, Serialize};
use serde_json::json;
use std::process;

#[derive(Deserialize, Serialize)]
struct Service {
    metadata: Metadata,
}

#[derive(Deserialize)]
struct Secret {
    metadata: Metadata,
}

impl_object!(Service, Resource::namespaced("", "v1", "services", "Service"));
impl_object!(Secret, Resource::namespaced("", "v1", "secrets", "Secret"));

#[tokio::main]
async fn main() -> Result {
    let strategy = match std::env::args().nth(1).as_deref() {
        Some("default") => ListStrategy::Auto,
        Some("pages") => ListStrategy::Paged,
        _ => return Err("usage: ours-crowd default|pages".into()),
    };
    let factory = move || FactoryOptions::default().with_defaults(InformerDefaults::new().strategy(strategy));
    let operator = Operator::new(&name(), "1")
        .options(move |options| options.factory(factory()).sync_timeout(Duration::from_secs(600)))
        .controller(|services| services.manages_kind::<Secret>().reconcile(reconcile));
    operator.manager(connect()?)?.run().await?;
    Err("the operator has stopped before its first reconcile".into())
}

async fn reconcile(service: Obj<Service>, cx: Context<Service>) -> std::result::Result<End, ReconcileError> {
    match cx.apply_child(&service, json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": name()}})).await {
        Ok(_) => println!("{}", json!(peak_mib_of(process::id()))),
        Err(error) => {
            eprintln!("{error}");
            process::exit(1);
        }
    }
    process::exit(0)
}

/// Each process has its own Lease and child.
fn name() -> String {
    format!("crowd-{}", process::id())
}
