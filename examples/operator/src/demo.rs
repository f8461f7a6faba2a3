//! The demo around the operator: two replicas, of which the leader is stopped midway, and then new releases.

use super::cluster::{Cluster, Result, wait_until};
use super::tasks::Release;
use super::{threads, upgrades};
use clap::Parser;
use informer_blocking::monitoring::{Observed, Verdict};
use informer_blocking::{Client, Manager, Plan, StopReason};
use informer_blocking::{Config, FactoryOptions, LeaderElection, ManagerError, ManagerHandle, ManagerOptions};
use informer_sim::Server;
use informer_sim::serve::Served;
use std::ffi::OsString;
use std::net::Ipv4Addr;
use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::Instant;

/// The demo changes and deletes Apps while they are reconciled, so a few retries are normal, and are not printed.
const QUIET_ATTEMPTS: u32 = 3;

/// A running replica, and the thread that returns the result of its manager.
pub type Replica = (ManagerHandle, JoinHandle<Result<StopReason, ManagerError>>);

/// Changes the options of a replica's manager.
pub type Options = Box<dyn Fn(ManagerOptions) -> ManagerOptions + Send + Sync>;

/// The operator on one runtime. It works in the namespace of the configuration.
pub struct Program {
    /// Its own `main`.
    pub main: fn() -> ExitCode,
    /// Starts a replica.
    pub start: fn(&Config, Options, Release) -> Result<Replica>,
    /// Makes a plan.
    pub plan: fn(&Config, Options, Release) -> Result<Plan>,
}

/// The operator of [`threads`].
pub const ON_THREADS: Program = Program {
    main: threads::main,
    start: |config, options, release| {
        let manager = manager_on_threads(config, options, release)?;
        Ok((manager.handle(), std::thread::spawn(move || manager.run())))
    },
    plan: |config, options, release| Ok(manager_on_threads(config, options, release)?.plan()?),
};

fn manager_on_threads(config: &Config, options: Options, release: Release) -> Result<Manager> {
    Ok(threads::operator(release).options(options).manager(Client::connect(config.clone())?)?)
}

/// Takes an operator through a failover and several upgrades, and checks the result.
#[derive(Parser)]
#[command(
    after_help = "With --replica, --plan or a command, it is the operator itself. `--replica --help` lists its flags."
)]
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
    /// Also deploy a release whose Pods crash after they were ready. Correcting it takes a minute
    #[arg(long)]
    late_crash: bool,
}

/// Runs the demo, or the operator's own `main` if the command line is meant for that.
pub fn main(program: Program) -> ExitCode {
    let arguments: Vec<_> = std::env::args_os().collect();
    let is_command = arguments.get(1).is_some_and(|first| !first.as_encoded_bytes().starts_with(b"-"));
    if is_command || arguments.iter().any(|argument| argument == "--replica" || argument == "--plan") {
        return (program.main)();
    }
    main_with(arguments, program)
}

/// Runs the demo with this command line, which starts with the program's name.
pub fn main_with(command_line: impl IntoIterator<Item = OsString>, program: Program) -> ExitCode {
    let result = match Arguments::try_parse_from(command_line) {
        Ok(arguments) => run(&arguments, &program).map(|()| ExitCode::SUCCESS),
        // clap's own exit code for a usage error is that of a plan with changes.
        Err(error) if error.use_stderr() => error.print().map(|()| ExitCode::FAILURE).map_err(Into::into),
        Err(help) => help.exit(),
    };
    result.inspect_err(|error| eprintln!("error: {error}")).unwrap_or(ExitCode::FAILURE)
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
    let demo = Demo { program, config, is_simulated: simulator.is_some(), has_late_crash: arguments.late_crash };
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
    pub(super) has_late_crash: bool,
}

impl Demo<'_> {
    pub(super) fn start(&self, name: &'static str, sidecar: Option<&str>) -> Result<Replica> {
        (self.program.start)(&self.config, options(name), Release::new(sidecar.map(String::from)))
    }

    pub(super) fn plan(&self, sidecar: Option<&str>) -> Result<Plan> {
        (self.program.plan)(&self.config, options("plan"), Release::new(sidecar.map(String::from)))
    }
}

fn options(name: &'static str) -> Options {
    let log = FactoryOptions::observed(Arc::new(move |observed| {
        if is_worth_printing(observed) {
            println!("  {name}: {observed}");
        }
    }));
    let election = LeaderElection::new("app-operator").identity(name);
    Box::new(move |options| options.leader_election(election.clone()).factory(log.clone()).handle_signals(false))
}

fn is_worth_printing(observed: &Observed<'_>) -> bool {
    if let Observed::Reconcile(finished) = observed
        && matches!(finished.verdict, Verdict::Retry(_))
    {
        return finished.attempt > QUIET_ATTEMPTS;
    }
    observed.is_failure() || matches!(observed, Observed::Election { .. })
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
