//! The commands and flags of an operator's `main`.

use clap::builder::{FalseyValueParser, PossibleValuesParser};
use clap::{Arg, ArgAction, ArgMatches, Command, value_parser};
use std::net::SocketAddr;
use std::path::PathBuf;

/// The parsed command line, without the user's own flags.
pub(super) struct CommandLine {
    pub(super) action: Action,
    pub(super) kubeconfig: Option<PathBuf>,
    pub(super) context: Option<String>,
    /// Replaces the operator's setting. Empty means all namespaces.
    pub(super) namespaces: Option<Vec<String>>,
    pub(super) listen: Listen,
    pub(super) has_status_page: bool,
    pub(super) logs_json: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Action {
    Run,
    Plan { as_json: bool },
    PrintDefinitions,
    PrintVersion,
}

/// Where probes and metrics are served.
#[derive(Clone, Copy)]
pub(super) enum Listen {
    Default,
    Off,
    At(SocketAddr),
}

/// Adds the library's commands and flags to `own`, which has those of the user.
pub(super) fn command(own: Command) -> Command {
    let option = |name: &'static str, value: &'static str| Arg::new(name).long(name).value_name(value).global(true);
    let flag = |name: &'static str| Arg::new(name).long(name).action(ArgAction::SetTrue);
    let plan = Command::new("plan")
        .long_flag("plan")
        .about("Print what `run` would change. Exits 0 without changes, 2 with changes, 3 if the plan is incomplete")
        .arg(flag("json").help("Print the plan as JSON"));
    // A flag is accepted before and after the command. Such a flag cannot be required, but its absence fails later.
    own.mut_args(|arg| if arg.is_positional() { arg } else { arg.required(false).global(true) })
        .subcommand(Command::new("run").about("Run the operator until SIGTERM. This is the default"))
        .subcommand(plan)
        .subcommand(Command::new("crds").about("Print the CustomResourceDefinitions"))
        .arg(
            option("kubeconfig", "FILE")
                .value_parser(value_parser!(PathBuf))
                .help("Use this file instead of $KUBECONFIG, ~/.kube/config or the Pod's service account"),
        )
        .arg(option("context", "NAME").help("The kubeconfig context"))
        .arg(
            option("watch-namespace", "NAMES")
                .env("WATCH_NAMESPACE")
                .action(ArgAction::Append)
                .help("Work only in these namespaces, separated by commas. Empty means all"),
        )
        .arg(
            option("listen", "ADDRESS").env("LISTEN").value_parser(parse_listen).help(
                "Serve /healthz, /readyz and /metrics here, or `off` [default: [::]:8080 in a Pod, otherwise off]",
            ),
        )
        .arg(
            flag("status-page")
                .env("STATUS_PAGE")
                .value_parser(FalseyValueParser::new())
                .global(true)
                .help("Also serve /status, which shows names and errors to anyone who can reach the address"),
        )
        .arg(
            option("log-format", "FORMAT")
                .env("LOG_FORMAT")
                .value_parser(PossibleValuesParser::new(["text", "json"]))
                .default_value("text")
                .help("The format of the log on standard error. $RUST_LOG sets its levels"),
        )
        // Before the command, as in `--json --plan`.
        .arg(flag("json").hide(true))
        .arg(flag("version").short('V').help("Print the version"))
}

impl CommandLine {
    pub(super) fn of(matches: &ArgMatches) -> Self {
        let action = match matches.subcommand() {
            _ if matches.get_flag("version") => Action::PrintVersion,
            Some(("plan", plan)) => Action::Plan { as_json: plan.get_flag("json") || matches.get_flag("json") },
            Some(("crds", _)) => Action::PrintDefinitions,
            Some(_) | None => Action::Run,
        };
        let namespaces = matches.get_many::<String>("watch-namespace").map(|lists| {
            let names = lists.flat_map(|list| list.split(',')).map(str::trim);
            names.filter(|name| !name.is_empty()).map(String::from).collect()
        });
        CommandLine {
            action,
            kubeconfig: matches.get_one("kubeconfig").cloned(),
            context: matches.get_one("context").cloned(),
            namespaces,
            listen: matches.get_one("listen").copied().unwrap_or(Listen::Default),
            has_status_page: matches.get_flag("status-page"),
            logs_json: matches.get_one::<String>("log-format").is_some_and(|format| format == "json"),
        }
    }
}

fn parse_listen(text: &str) -> Result<Listen, String> {
    // Go programs write the address of all interfaces as `:8080`.
    let address = if text.starts_with(':') { format!("[::]{text}") } else { text.into() };
    match text {
        "" => Ok(Listen::Default),
        "off" => Ok(Listen::Off),
        _ => {
            address.parse().map(Listen::At).map_err(|_| "use an address such as 127.0.0.1:8080 or :8080, or off".into())
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(line: &str) -> Result<ArgMatches, clap::Error> {
        let own = Command::new("operator").arg(Arg::new("region").long("region").required(true));
        command(own).try_get_matches_from(["operator"].into_iter().chain(line.split_whitespace()))
    }

    #[test]
    fn run_is_the_default_and_the_released_plan_flag_works() {
        let action = |line| CommandLine::of(&parse(line).unwrap()).action;
        assert!(action("") == Action::Run && action("run") == Action::Run);
        assert!(action("plan") == Action::Plan { as_json: false });
        for line in ["plan --json", "--plan --json", "--json --plan"] {
            assert!(action(line) == Action::Plan { as_json: true }, "{line}");
        }
    }

    #[test]
    fn flags_may_precede_or_follow_the_command() {
        for line in
            ["--region eu --watch-namespace a,b plan", "plan --region eu --watch-namespace a --watch-namespace b"]
        {
            let matches = parse(line).unwrap();
            assert_eq!(matches.get_one::<String>("region").unwrap(), "eu");
            assert_eq!(CommandLine::of(&matches).namespaces.unwrap(), ["a", "b"]);
        }
    }

    #[test]
    fn wrong_address_is_explained() {
        let error = parse("--listen 8080").unwrap_err().to_string();
        assert!(error.contains("use an address such as"), "{error}");
    }
}
