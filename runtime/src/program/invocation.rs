//! [`Invocation`]: one call of an operator's `main`, from its command line to its exit code.

use super::command_line::{Action, CommandLine, Listen, command};
use super::{Program, Watched, logging};
use crate::config::Config;
use crate::manager::ManagerOptions;
use clap::{ArgMatches, Args, Command, FromArgMatches};
use informer_core::controller::Plan;
use std::io::Write;
use std::net::{Ipv6Addr, SocketAddr};
use std::process::ExitCode;
use std::sync::Arc;
use tracing::Level;

type BoxError = Box<dyn std::error::Error + Send + Sync>;

/// The port of probes and metrics in a Pod.
const DEFAULT_PORT: u16 = 8080;

/// A parsed command line.
pub struct Invocation(CommandLine);

/// What `main` has left to do.
pub enum Step {
    /// Run a manager with a client of this configuration.
    Run(Config),
    /// Make a plan, and pass it to [`Invocation::print_plan`].
    Plan(Config),
    /// Nothing.
    Done,
}

impl Invocation {
    /// Parses the arguments of this process. After `--help` or a mistake, prints it and returns the exit code.
    ///
    /// # Errors
    ///
    /// The code with which to exit.
    pub fn parse<F: Args>() -> Result<(Self, F), ExitCode> {
        let matches = command(F::augment_args(Command::new("operator"))).try_get_matches().map_err(exit_code)?;
        let flags = F::from_arg_matches(&matches).map_err(exit_code)?;
        Ok((Invocation(CommandLine::of(&matches)), flags))
    }

    /// Applies the settings to `program`, and does everything that needs no cluster.
    ///
    /// # Errors
    ///
    /// If a setting, a CRD or the kubeconfig is invalid.
    pub fn prepare(&self, program: &mut Program) -> Result<Step, BoxError> {
        match self.0.action {
            Action::PrintVersion => writeln!(std::io::stdout(), "{} {}", program.name, program.version)?,
            Action::PrintDefinitions => print_definitions(program)?,
            Action::Run => return self.configure(program, Level::INFO).map(Step::Run),
            Action::Plan { .. } => return self.configure(program, Level::WARN).map(Step::Plan),
        }
        Ok(Step::Done)
    }

    /// Prints a plan, and returns its exit code.
    ///
    /// # Errors
    ///
    /// If standard output is closed.
    pub fn print_plan(&self, plan: &Plan) -> Result<ExitCode, BoxError> {
        let text = if self.0.action == (Action::Plan { as_json: true }) { plan.to_json() } else { plan.to_string() };
        writeln!(std::io::stdout(), "{text}")?;
        Ok(plan.exit_code().into())
    }

    /// Prints the error of a command that has failed, and returns the exit code.
    pub fn finish(&self, result: Result<ExitCode, BoxError>) -> ExitCode {
        result.unwrap_or_else(|error| {
            if self.0.logs_json && tracing::enabled!(Level::ERROR) {
                tracing::error!(%error, "the operator has failed");
            } else {
                _ = writeln!(std::io::stderr(), "error: {error}");
            }
            ExitCode::FAILURE
        })
    }

    fn configure(&self, program: &mut Program, level: Level) -> Result<Config, BoxError> {
        let CommandLine { kubeconfig, context, namespaces, logs_json, .. } = &self.0;
        logging::install(level, *logs_json)?;
        match namespaces {
            Some(names) if names.is_empty() => program.namespaces = Watched::All,
            Some(names) => program.namespaces = Watched::Named(names.clone()),
            None => {}
        }
        self.configure_listener(program)?;
        tracing::info!("starting {} {}", program.name, program.version);
        Ok(match (kubeconfig, context) {
            (Some(file), context) => Config::from_kubeconfig(file, context.as_deref())?,
            (None, Some(context)) => Config::load_context(context)?,
            (None, None) => Config::load_default()?,
        })
    }

    /// The program's own options replace the default address, and the command line replaces those.
    fn configure_listener(&self, program: &mut Program) -> Result<(), BoxError> {
        let is_in_pod = std::env::var_os("KUBERNETES_SERVICE_HOST").is_some();
        match self.0.listen {
            _ if self.0.action != Action::Run => program.adjustments.push(Arc::new(ManagerOptions::without_listener)),
            Listen::Off => program.adjustments.push(Arc::new(ManagerOptions::without_listener)),
            Listen::At(address) => program.adjustments.push(Arc::new(move |options| options.listen(address))),
            Listen::Default if is_in_pod => {
                let address = SocketAddr::from((Ipv6Addr::UNSPECIFIED, DEFAULT_PORT));
                program.adjustments.insert(0, Arc::new(move |options| options.listen(address)));
            }
            Listen::Default => {}
        }
        if self.0.has_status_page && self.0.action == Action::Run {
            if !program.options().is_listening() {
                return Err("--status-page needs an address; set --listen".into());
            }
            program.adjustments.push(Arc::new(|options| options.status_page(true)));
        }
        Ok(())
    }
}

fn print_definitions(program: &Program) -> Result<(), BoxError> {
    let definitions = program.definitions()?;
    if definitions.is_empty() {
        return Err("this operator has no CRD; pass it to Operator::crd".into());
    }
    for definition in definitions {
        write!(std::io::stdout(), "---\n{}", serde_saphyr::to_string(&definition)?)?;
    }
    Ok(())
}

/// clap's own code for a mistake is 2, which means a plan with changes.
fn exit_code(error: clap::Error) -> ExitCode {
    _ = error.print();
    if error.use_stderr() { ExitCode::FAILURE } else { ExitCode::SUCCESS }
}

/// The flags of an operator that has none of its own.
pub struct NoFlags;

impl Args for NoFlags {
    fn augment_args(command: Command) -> Command {
        command
    }

    fn augment_args_for_update(command: Command) -> Command {
        command
    }
}

impl FromArgMatches for NoFlags {
    fn from_arg_matches(_: &ArgMatches) -> Result<Self, clap::Error> {
        Ok(NoFlags)
    }

    fn update_from_arg_matches(&mut self, _: &ArgMatches) -> Result<(), clap::Error> {
        Ok(())
    }
}
