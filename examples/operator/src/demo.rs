//! The demo around the operator: two replicas, of which the leader is stopped midway, and then new releases.

use super::cluster::{Cluster, Result, wait_until};
use super::tasks::Release;
use super::upgrades;
use clap::Parser;
use informer_blocking::monitoring::Observed;
use informer_blocking::{Client, Plan, StopReason};
use informer_blocking::{Config, FactoryOptions, LeaderElection, ManagerError, ManagerHandle, ManagerOptions};
use informer_sim::Server;
use informer_sim::serve::Served;
use std::ffi::OsString;
use std::io::Write;
use std::net::Ipv4Addr;
use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::Instant;

/// A running replica, and the thread that returns the result of its manager.
pub type Replica = (ManagerHandle, JoinHandle<Result<StopReason, ManagerError>>);

/// The operator on one runtime. It works in the namespace of the configuration.
pub struct Program {
    /// Its own `main`.
    pub main: fn() -> Result<ExitCode>,
    /// Starts a replica.
    pub start: fn(&Config, ManagerOptions, Release) -> Result<Replica>,
    /// Makes a plan.
    pub plan: fn(&Config, ManagerOptions, Release) -> Result<Plan>,
}

/// Takes an operator through a failover and three upgrades, and checks the result.
#[derive(Parser)]
struct Arguments {
    /// Use this cluster instead of the simulator. Creates a CRD and a namespace, and deletes them afterwards
    #[arg(long, value_name = "FILE")]
    kubeconfig: Option<PathBuf>,
    /// The kubeconfig context
    #[arg(long, requires = "kubeconfig")]
    context: Option<String>,
    /// The number of Apps to create. Each requests up to two pause Pods
    #[arg(long, default_value_t = 20, value_parser = clap::value_parser!(u16).range(1..=5_000))]
    apps: u16,
    /// Skip the demo and run one replica until SIGTERM, on the cluster of the Pod or the default kubeconfig
    #[arg(long, conflicts_with_all = ["kubeconfig", "apps"])]
    replica: bool,
    /// Skip the demo and print what a replica would change. Exits 0 without changes, 2 with changes, 3 if the plan is incomplete
    #[arg(long, conflicts_with = "apps")]
    plan: bool,
    /// Print the plan as JSON
    #[arg(long, requires = "plan")]
    json: bool,
}

/// Parses the command line, and runs a replica, a plan or the demo.
pub fn main(program: Program) -> ExitCode {
    main_with(std::env::args_os(), program)
}

/// The same with this command line, which starts with the program's name.
pub fn main_with(command_line: impl IntoIterator<Item = OsString>, program: Program) -> ExitCode {
    let result = match Arguments::try_parse_from(command_line) {
        Ok(arguments) if arguments.plan => print_plan(&arguments, &program),
        Ok(arguments) if arguments.replica => (program.main)(),
        Ok(arguments) => run(&arguments, &program).map(|()| ExitCode::SUCCESS),
        // clap's own exit code for a usage error is that of a plan with changes.
        Err(error) if error.use_stderr() => error.print().map(|()| ExitCode::FAILURE).map_err(Into::into),
        Err(help) => help.exit(),
    };
    result.inspect_err(|error| eprintln!("error: {error}")).unwrap_or(ExitCode::FAILURE)
}

fn print_plan(arguments: &Arguments, program: &Program) -> Result<ExitCode> {
    let config = match &arguments.kubeconfig {
        Some(file) => Config::from_kubeconfig(file, arguments.context.as_deref())?,
        None => Client::connect_default()?.config().clone(),
    };
    let plan = (program.plan)(&config, ManagerOptions::new(), Release::new(std::env::var("SIDECAR_IMAGE").ok()))?;
    writeln!(std::io::stdout(), "{}", if arguments.json { plan.to_json() } else { plan.to_string() })?;
    Ok(plan.exit_code().into())
}

fn run(arguments: &Arguments, program: &Program) -> Result<()> {
    let (mut config, simulator) = match &arguments.kubeconfig {
        Some(file) => (Config::from_kubeconfig(file, arguments.context.as_deref())?, None),
        None => {
            let mut server = Server::new(informer_sim::Config::default());
            server.register_common();
            let served = Served::start(server, (Ipv4Addr::LOCALHOST, 0).into())?;
            (Config::from_url(&served.url())?, Some(served))
        }
    };
    config.namespace = format!("app-operator-demo-{}", std::process::id());
    let kind = if simulator.is_some() { "the simulator" } else { "the cluster" };
    println!("using namespace {} on {kind} at {}", config.namespace, config.server);

    let mut cluster = Cluster::connect(config.clone())?;
    let demo = Demo { program, config, is_simulated: simulator.is_some() };
    let result = cluster.install().and_then(|()| scenario(&mut cluster, arguments.apps.into(), &demo));
    result.and(cluster.uninstall())?;
    println!("ok: every check passed");
    Ok(())
}

/// Starts the releases of the operator.
pub(super) struct Demo<'a> {
    program: &'a Program,
    config: Config,
    pub(super) is_simulated: bool,
}

impl Demo<'_> {
    pub(super) fn start(&self, name: &'static str, sidecar: Option<&str>) -> Result<Replica> {
        (self.program.start)(&self.config, options(name), Release::new(sidecar.map(String::from)))
    }

    pub(super) fn plan(&self, sidecar: Option<&str>) -> Result<Plan> {
        (self.program.plan)(&self.config, options("plan"), Release::new(sidecar.map(String::from)))
    }
}

fn options(name: &'static str) -> ManagerOptions {
    let log = FactoryOptions::observed(Arc::new(move |observed| {
        if observed.is_failure() || matches!(observed, Observed::Election { .. }) {
            println!("  {name}: {observed}");
        }
    }));
    let election = LeaderElection::new("app-operator").identity(name);
    ManagerOptions::new().leader_election(election).standby_on_lease_loss().factory(log).handle_signals(false)
}

fn scenario(cluster: &mut Cluster, apps: usize, demo: &Demo<'_>) -> Result<()> {
    let leads = |replica: &Replica| wait_until(|| replica.0.is_leader().then_some(()).ok_or("no leader".into()));
    let first = demo.start("replica-1", None)?;
    leads(&first)?;
    let second = demo.start("replica-2", None)?;
    wait_until(|| second.0.leader().ok_or("the standby has not read the Lease".into()))?;

    (0..apps).try_for_each(|app| cluster.set_app(app, 1))?;
    wait_until(|| cluster.check())?;
    println!("created {apps} Apps: each reports that its Secret is missing");

    cluster.set_secret("first")?;
    wait_until(|| cluster.check())?;
    wait_until(|| cluster.check_events())?;
    println!("created the Secret: each App has its Deployment, Service, condition, finalizer and events");

    println!("changing the Secret, and stopping the leader while it works");
    cluster.set_secret("second")?;
    let stopped = Instant::now();
    first.0.stop();
    leads(&second)?;
    println!("the standby took over after {} ms", stopped.elapsed().as_millis());
    stop(first)?;

    (0..apps).try_for_each(|app| match app % 4 {
        0 => cluster.set_app(app, 2),
        1 => cluster.delete_app(app),
        2 => cluster.damage_children(app),
        _ => Ok(()),
    })?;
    wait_until(|| cluster.check())?;
    println!("scaled and deleted some Apps, and damaged the children of others: all are correct again");
    println!("the scaled Apps dropped their args, env and Service: those are gone");

    let last = upgrades::run(cluster, demo, second)?;

    (0..apps).try_for_each(|app| cluster.delete_app(app))?;
    wait_until(|| cluster.check())?;
    println!("deleted all Apps: the finalizer removed their children");
    stop(last)
}

pub(super) fn stop((handle, thread): Replica) -> Result<()> {
    handle.stop();
    thread.join().map_err(|_| "the replica panicked")??;
    Ok(())
}
