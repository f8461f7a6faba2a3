//! [`Invocation`]: one call of an operator's `main`, from its command line to its exit code.

use super::command_line::{Action, CommandLine, Listen, command, command_with_webhooks};
use super::manifests::{DEFAULT_PORT, ManifestOptions, SECRET_SUFFIX};
use super::own_flags::without_hidden_value;
use super::webhooks::{ServeOptions, server_name};
use super::{Program, Watched, logging};
use crate::client::config::{Config, Impersonation};
use crate::operators::manager::ManagerOptions;
use crate::operators::manager::task::BoxError;
use clap::error::{ContextKind, ErrorKind};
use clap::{ArgMatches, Args, Command, FromArgMatches};
use informer_operator::CheckReport;
use informer_operator::Plan;
use std::io::Write;
use std::net::{Ipv6Addr, SocketAddr};
use std::process::ExitCode;
use std::sync::Arc;
use tracing::Level;

/// A parsed command line.
pub struct Invocation {
    line: CommandLine,
    /// The mistake that the command line has unless the operator has webhooks.
    without_webhooks: Option<clap::Error>,
}

/// What `main` has left to do.
pub enum Step {
    /// Run a manager with a client of this configuration.
    Run(Config),
    /// Make a plan, and pass it to [`Invocation::print_plan`].
    Plan(Config),
    /// Check the needs, and pass the report to [`Invocation::print_check`].
    Check(Config),
    /// Pass the manifests to [`Invocation::print`].
    Manifests(ManifestOptions),
    /// Pass the CRDs to [`Invocation::print`].
    Definitions(ManifestOptions),
    /// Nothing.
    Done,
}

impl Invocation {
    /// Parses the arguments of this process. After `--help` or a mistake, prints it and returns the exit code.
    ///
    /// `program` is `None` if the operator is built from the flags. The help then lists nothing about webhooks.
    ///
    /// # Errors
    ///
    /// The code with which to exit.
    pub fn parse<F: Args>(program: Option<&Program>) -> Result<(Self, F), ExitCode> {
        let own = F::augment_args(Command::new("operator"));
        let parse =
            |command: Command| command.try_get_matches().map_err(|error| without_hidden_value(error, own.clone()));
        let has_webhooks = program.is_some_and(|program| program.webhooks.is_some());
        let may_have_webhooks = program.is_none() && own.find_subcommand("webhooks").is_none();
        let (matches, without_webhooks) =
            match parse(if has_webhooks { command_with_webhooks(&own) } else { command(&own) }) {
                Ok(matches) => (matches, None),
                Err(error) => match may_have_webhooks.then(|| parse(command_with_webhooks(&own))) {
                    Some(Ok(matches)) => (matches, Some(error)),
                    Some(Err(later)) if is_another_mistake(&error, &later) => return Err(exit_code(later)),
                    Some(Err(_)) | None => return Err(exit_code(error)),
                },
            };
        let invalid = |why| exit_code(clap::Error::raw(ErrorKind::InvalidValue, format!("{why}\n")));
        let line = CommandLine::of(matches, own).map_err(invalid)?;
        let flags = F::from_arg_matches(&line.flags.grouped()).map_err(exit_code)?;
        Ok((Invocation { line, without_webhooks }, flags))
    }

    /// Applies the settings to `program`, and does everything that needs no cluster.
    ///
    /// # Errors
    ///
    /// If a setting or the kubeconfig is invalid.
    pub fn prepare(&self, program: &mut Program) -> Result<Step, BoxError> {
        if let Some(mistake) = self.without_webhooks.as_ref().filter(|_| program.webhooks.is_none()) {
            return Err(mistake.to_string().trim_start_matches("error: ").trim_end().into());
        }
        match self.line.action {
            Action::ServeWebhooks => self.serve_webhooks(program)?,
            Action::PrintVersion => writeln!(std::io::stdout(), "{} {}", program.name, program.version)?,
            Action::PrintDefinitions => return Ok(Step::Definitions(self.line.definition_options()?)),
            Action::PrintManifests => return self.prepare_manifests(program).map(Step::Manifests),
            Action::Check => return self.prepare_check(program).map(Step::Check),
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
        let text = if self.line.action == (Action::Plan { as_json: true }) { plan.to_json() } else { plan.to_string() };
        writeln!(std::io::stdout(), "{text}")?;
        Ok(plan.exit_code().into())
    }

    /// Prints the result of a check, and returns its exit code.
    ///
    /// # Errors
    ///
    /// If standard output is closed.
    pub fn print_check(&self, report: &CheckReport) -> Result<ExitCode, BoxError> {
        self.print(&format!("{report}\n"))?;
        Ok(report.exit_code().into())
    }

    /// Writes to standard output.
    ///
    /// # Errors
    ///
    /// If that is closed.
    pub fn print(&self, text: &str) -> Result<(), BoxError> {
        Ok(std::io::stdout().write_all(text.as_bytes())?)
    }

    /// Prints the error of a command that has failed, and returns the exit code.
    pub fn finish(&self, result: Result<ExitCode, BoxError>) -> ExitCode {
        result.unwrap_or_else(|error| {
            if self.line.logs_json && tracing::enabled!(Level::ERROR) {
                tracing::error!(%error, "the operator has failed");
            } else {
                _ = writeln!(std::io::stderr(), "error: {error}");
            }
            ExitCode::FAILURE
        })
    }

    fn configure(&self, program: &mut Program, level: Level) -> Result<Config, BoxError> {
        logging::install(level, self.line.logs_json)?;
        self.configure_namespaces(program);
        self.configure_listener(program)?;
        self.refuse_other_installations(program);
        tracing::info!("starting {} {}", program.name, program.version);
        self.config(program)
    }

    fn prepare_check(&self, program: &mut Program) -> Result<Config, BoxError> {
        let config = self.configure(program, Level::WARN)?;
        if let Some(webhooks) = &program.webhooks {
            // The operator's account, which `--as` names, may not read the server's endpoints.
            let warnings = webhooks.check(self.own_config(program)?, &server_name(program), &program.definitions()?)?;
            program.adjustments.push(Arc::new(move |mut options| {
                options.needs.check_warnings.clone_from(&warnings);
                options
            }));
        }
        Ok(config)
    }

    fn serve_webhooks(&self, program: &Program) -> Result<(), BoxError> {
        logging::install(Level::INFO, self.line.logs_json)?;
        tracing::info!("starting the webhooks of {} {}", program.name, program.version);
        let address = match self.line.listen {
            Listen::Default => None,
            Listen::At(address) => Some(address),
            Listen::Off => return Err(self.needs_port("the webhooks")),
        };
        program.webhooks.as_ref().ok_or("this operator has no webhooks")?.serve(ServeOptions {
            name: server_name(program),
            address,
            certificate_folder: self.line.of_command("operator-cert-dir"),
            config: self.config(program),
            definitions: program.definitions()?,
        })
    }

    fn config(&self, program: &Program) -> Result<Config, BoxError> {
        let config = self.own_config(program)?;
        Ok(match &self.line.user {
            Some(user) => impersonate(config, user),
            None => config,
        })
    }

    /// The configuration without `--as`.
    fn own_config(&self, program: &Program) -> Result<Config, BoxError> {
        let mut config = match (&self.line.kubeconfig, &self.line.context) {
            (Some(file), context) => Config::from_kubeconfig(file, context.as_deref())?,
            (None, Some(context)) => Config::load_context(context)?,
            (None, None) => Config::load_default()?,
        };
        for adjust in &program.config_adjustments {
            config = adjust(config);
        }
        Ok(config)
    }

    fn prepare_manifests(&self, program: &mut Program) -> Result<ManifestOptions, BoxError> {
        let options = self.line.manifest_options()?;
        self.configure_namespaces(program);
        match self.line.listen {
            Listen::Off => {
                if let Some(clients) = options.port_clients() {
                    return Err(self.needs_port(clients));
                }
            }
            Listen::At(address) => program.adjustments.push(Arc::new(move |options| options.listen(address))),
            Listen::Default => {}
        }
        for variable in &options.variables {
            let source = format!("the key {variable} of the Secret {}{SECRET_SUFFIX}", program.name);
            writeln!(std::io::stderr(), "warning: ${variable} is not printed; the Pods wait for {source}")?;
        }
        Ok(options)
    }

    /// The error for `--listen off`.
    fn needs_port(&self, clients: &str) -> BoxError {
        format!("{clients} need a port; do not set {} to off", self.line.names.spelling("listen")).into()
    }

    fn configure_namespaces(&self, program: &mut Program) {
        match &self.line.namespaces {
            Some(names) if names.is_empty() => program.namespaces = Watched::All,
            Some(names) => program.namespaces = Watched::Named(names.clone()),
            None => {}
        }
    }

    /// Keeps `run` on a developer's machine from leading beside the installed operator.
    fn refuse_other_installations(&self, program: &mut Program) {
        if self.line.action != Action::Run || self.line.allows_other_installations || is_in_pod() {
            return;
        }
        let flag = self.line.names.spelling("allow-other-installations");
        program.adjustments.push(Arc::new(move |mut options| {
            options.other_installations_flag = Some(flag.clone());
            options
        }));
    }

    /// The program's own options replace the default address, and the command line replaces those.
    fn configure_listener(&self, program: &mut Program) -> Result<(), BoxError> {
        match self.line.listen {
            _ if self.line.action != Action::Run => {
                program.adjustments.push(Arc::new(ManagerOptions::without_listener))
            }
            Listen::Off => program.adjustments.push(Arc::new(ManagerOptions::without_listener)),
            Listen::At(address) => program.adjustments.push(Arc::new(move |options| options.listen(address))),
            Listen::Default if is_in_pod() => {
                let address = SocketAddr::from((Ipv6Addr::UNSPECIFIED, DEFAULT_PORT));
                program.adjustments.insert(0, Arc::new(move |options| options.listen(address)));
            }
            Listen::Default => {}
        }
        if self.line.has_status_page && self.line.action == Action::Run {
            if program.options().address().is_none() {
                let [page, listen] = ["status-page", "listen"].map(|name| self.line.names.spelling(name));
                return Err(format!("{page} needs an address; set {listen}").into());
            }
            program.adjustments.push(Arc::new(|options| options.status_page(true)));
        }
        Ok(())
    }
}

fn is_in_pod() -> bool {
    std::env::var_os("KUBERNETES_SERVICE_HOST").is_some()
}

/// A ServiceAccount also brings its namespace, in which its Pod would keep its Lease.
fn impersonate(config: Config, user: &str) -> Config {
    let config = config.with_impersonation(Impersonation::new(user));
    match user.strip_prefix("system:serviceaccount:").and_then(|account| account.split_once(':')) {
        Some((namespace, _)) => config.with_namespace(namespace),
        None => config,
    }
}

/// True if the parser with the webhooks' arguments has got past the mistake of the one without, and has found another.
fn is_another_mistake(without: &clap::Error, with: &clap::Error) -> bool {
    let subjects = [ContextKind::InvalidArg, ContextKind::InvalidSubcommand];
    with.use_stderr() && subjects.into_iter().any(|subject| without.get(subject) != with.get(subject))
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
