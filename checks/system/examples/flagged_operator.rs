//! An operator with flags of its own, which the tests run as a process and in a Pod.
//!
//! With `SHOW_FLAGS` set, it prints its flags and exits. With `COLLIDING` set, it has flags with the library's names.
//! With `WATCHING` set, it has an informer and a task. With `SHARDED` set, it has shards in place of an election.

use informer_blocking::prelude::*;
use k8s_openapi::api::core::v1::ConfigMap;
use std::fmt::Debug;
use std::process::ExitCode;

#[derive(clap::Args, Debug)]
struct Flags {
    #[arg(long, env = "TOKEN", hide_env_values = true)]
    token: String,
    #[arg(long, env = "REGION")]
    region: Option<String>,
    #[arg(long, hide = true)]
    pin: Option<String>,
    #[command(flatten)]
    backup: Option<Backup>,
}

#[derive(clap::Args, Debug)]
struct Backup {
    #[arg(long, required = false)]
    bucket: String,
    #[arg(long, default_value_t = 7)]
    days: u8,
}

#[derive(clap::Args, Debug)]
struct Colliding {
    #[arg(long, required = true, num_args = 1..)]
    zones: Vec<String>,
    #[arg(long, env = "LISTEN")]
    listen: Option<String>,
    #[arg(long)]
    image: Option<String>,
    #[arg(long, short = 'V')]
    version: Option<String>,
    #[arg(long)]
    plan: Option<String>,
    #[arg(long)]
    namespace: Option<String>,
}

fn operator<F: Debug>(flags: F) -> Operator {
    if std::env::var_os("SHOW_FLAGS").is_some() {
        println!("{flags:?}");
        std::process::exit(0);
    }
    let mut operator = Operator::new("flagged", "1").own_namespace();
    if std::env::var_os("WATCHING").is_some() {
        operator = operator.setup(|manager| {
            manager.informer::<ConfigMap>();
            manager.add_task("greeter", RunWhen::BeforeSync, |cx| {
                tracing::info!("hello");
                cx.stopped();
                Ok(())
            });
            Ok(())
        });
    }
    if std::env::var_os("SHARDED").is_some() {
        let declare = |maps: Controller<ConfigMap>| maps.reconcile(|_, _| Ok(End::complete())).without_status();
        operator =
            operator.without_leader_election().sharded(Sharding::new("flagged-shards", 2), InformerSpec::new, declare);
    }
    operator.config(|config| match std::env::var("LEASE_NAMESPACE") {
        Ok(namespace) => config.with_namespace(&namespace),
        Err(_) => config,
    })
}

fn main() -> ExitCode {
    match std::env::var_os("COLLIDING") {
        Some(_) => Operator::main_with(operator::<Colliding>),
        None => Operator::main_with(operator::<Flags>),
    }
}
