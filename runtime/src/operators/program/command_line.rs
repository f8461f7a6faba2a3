//! The commands and flags of an operator's `main`.

use super::manifests::ManifestOptions;
use clap::builder::{FalseyValueParser, PossibleValuesParser};
use clap::parser::ValueSource;
use clap::{Arg, ArgAction, ArgMatches, Command, value_parser};
use std::ffi::{OsStr, OsString};
use std::net::SocketAddr;
use std::path::PathBuf;

/// The parsed command line.
pub(super) struct CommandLine {
    pub(super) action: Action,
    pub(super) kubeconfig: Option<PathBuf>,
    pub(super) context: Option<String>,
    /// Replaces the operator's setting. Empty means all namespaces.
    pub(super) namespaces: Option<Vec<String>>,
    pub(super) listen: Listen,
    pub(super) has_status_page: bool,
    pub(super) logs_json: bool,
    /// The user to impersonate.
    pub(super) user: Option<String>,
    /// Without the arguments of the container.
    pub(super) manifests: ManifestOptions,
    /// The command `run`, and the user's own flags as they were given.
    own_arguments: Vec<OsString>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Action {
    Run,
    Plan { as_json: bool },
    Check,
    PrintManifests,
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
    // The user's flags are accepted after a command too. If one has the name of a command's flag, that gives way.
    let of_command = |name: &'static str, alternative: &'static str| {
        let is_taken = own.get_arguments().any(|arg| arg.get_long() == Some(name));
        Arg::new(alternative).long(if is_taken { alternative } else { name })
    };
    let user = of_command("as", "operator-as")
        .value_name("USER")
        .help("Use the permissions of this user, such as system:serviceaccount:NAMESPACE:NAME");
    let check = Command::new("check")
        .about("Check the permissions and CRDs. Exits 0 if they suffice, 2 if not, 3 if the check is incomplete")
        .arg(user.clone());
    let manifests = Command::new("manifests")
        .about("Print the CRDs, the ServiceAccount and its roles, and with an image the Deployment")
        .arg(
            of_command("namespace", "operator-namespace")
                .value_name("NAME")
                .help("The namespace that the operator runs in"),
        )
        .arg(of_command("image", "operator-image").value_name("IMAGE").help("Add a Deployment of this image"))
        .arg(
            of_command("no-crds", "operator-no-crds")
                .action(ArgAction::SetTrue)
                .help("Leave out the CRDs, to roll back or uninstall"),
        )
        .arg(
            of_command("rules", "operator-rules")
                .action(ArgAction::SetTrue)
                .conflicts_with("operator-image")
                .help("Print only the operator's roles, for a chart of your own"),
        );
    let plan = Command::new("plan")
        .long_flag("plan")
        .about("Print what `run` would change. Exits 0 without changes, 2 with changes, 3 if the plan is incomplete")
        .arg(flag("json").help("Print the plan as JSON"))
        .arg(user);
    // A flag is accepted before and after the command, unless it is required.
    own.mut_args(|arg| {
        let is_global = is_global(&arg);
        arg.global(is_global)
    })
    .subcommand(Command::new("run").about("Run the operator until SIGTERM. This is the default"))
    .subcommand(plan)
    .subcommand(check)
    .subcommand(manifests)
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
        option("listen", "ADDRESS")
            .env("LISTEN")
            .value_parser(parse_listen)
            .help("Serve /healthz, /readyz and /metrics here, or `off` [default: [::]:8080 in a Pod, otherwise off]"),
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
    /// `own` has the user's flags.
    pub(super) fn of(matches: &ArgMatches, own: &Command) -> Self {
        let action = match matches.subcommand() {
            _ if matches.get_flag("version") => Action::PrintVersion,
            Some(("plan", plan)) => Action::Plan { as_json: plan.get_flag("json") || matches.get_flag("json") },
            Some(("check", _)) => Action::Check,
            Some(("manifests", _)) => Action::PrintManifests,
            Some(("crds", _)) => Action::PrintDefinitions,
            Some(_) | None => Action::Run,
        };
        let namespaces = matches.get_many::<String>("watch-namespace").map(|lists| {
            let names = lists.flat_map(|list| list.split(',')).map(str::trim);
            names.filter(|name| !name.is_empty()).map(String::from).collect()
        });
        let impersonating = ["check", "plan"].into_iter().find_map(|name| matches.subcommand_matches(name));
        let manifests = matches.subcommand_matches("manifests").map(|flags| ManifestOptions {
            namespace: flags.get_one("operator-namespace").cloned(),
            image: flags.get_one("operator-image").cloned(),
            only_rules: flags.get_flag("operator-rules"),
            omits_definitions: flags.get_flag("operator-no-crds"),
            arguments: Vec::new(),
        });
        let (after, before): (Vec<_>, Vec<_>) = own.get_arguments().partition(|arg| is_global(arg));
        let given = |args: Vec<&Arg>| Vec::from_iter(args.into_iter().flat_map(|arg| as_given(arg, matches)));
        CommandLine {
            user: impersonating.and_then(|flags| flags.get_one("operator-as")).cloned(),
            manifests: manifests.unwrap_or_default(),
            own_arguments: [given(before), vec!["run".into()], given(after)].concat(),
            action,
            kubeconfig: matches.get_one("kubeconfig").cloned(),
            context: matches.get_one("context").cloned(),
            namespaces,
            listen: matches.get_one("listen").copied().unwrap_or(Listen::Default),
            has_status_page: matches.get_flag("status-page"),
            logs_json: matches.get_one::<String>("log-format").is_some_and(|format| format == "json"),
        }
    }

    /// The arguments with which a container runs the operator with these settings.
    pub(super) fn run_arguments(&self) -> Result<Vec<String>, String> {
        let as_text = |argument: &OsString| {
            argument.to_str().map(String::from).ok_or_else(|| format!("the argument {argument:?} is not valid UTF-8"))
        };
        let mut arguments = self.own_arguments.iter().map(as_text).collect::<Result<Vec<_>, _>>()?;
        arguments.extend(self.namespaces.as_ref().map(|names| format!("--watch-namespace={}", names.join(","))));
        arguments.extend(self.has_status_page.then(|| "--status-page".into()));
        arguments.extend(self.logs_json.then(|| "--log-format=json".into()));
        Ok(arguments)
    }
}

fn is_global(arg: &Arg) -> bool {
    !arg.is_required_set() && !arg.is_positional()
}

/// The arguments that repeat a flag of the user's. A value from the environment is left out, because it may be a secret.
fn as_given(arg: &Arg, matches: &ArgMatches) -> Vec<OsString> {
    let id = arg.get_id().as_str();
    if matches.value_source(id) != Some(ValueSource::CommandLine) {
        return Vec::new();
    }
    let long = arg.get_long().map(|name| format!("--{name}"));
    let Some(flag) = long.or_else(|| arg.get_short().map(|letter| format!("-{letter}"))).map(OsString::from) else {
        return matches.get_raw(id).into_iter().flatten().map(OsString::from).collect();
    };
    if !arg.get_action().takes_values() {
        let times = if matches!(arg.get_action(), ArgAction::Count) { matches.get_count(id) } else { 1 };
        return vec![flag; times.into()];
    }
    let mut arguments = Vec::new();
    for occurrence in matches.get_raw_occurrences(id).into_iter().flatten() {
        let values: Vec<&OsStr> = occurrence.collect();
        let delimiter = arg.get_value_delimiter().map(String::from);
        if values.len() == 1 || (values.len() > 1 && delimiter.is_some()) {
            let value = values.join(OsStr::new(&delimiter.unwrap_or_default()));
            arguments.push([&*flag, &*value].join(OsStr::new("=")));
        } else {
            arguments.push(flag.clone());
            arguments.extend(values.into_iter().map(OsString::from));
        }
    }
    arguments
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

    fn parse(arguments: &[&str]) -> CommandLine {
        let own = Command::new("operator")
            .arg(Arg::new("zone").long("zone").required(true))
            .arg(Arg::new("image").long("image"))
            .arg(Arg::new("peers").long("peers").value_delimiter(',').action(ArgAction::Append))
            .arg(Arg::new("verbose").short('v').action(ArgAction::Count))
            .arg(Arg::new("fast").long("fast").action(ArgAction::SetTrue))
            .arg(Arg::new("path").long("path").env("PATH"));
        let arguments = ["operator"].iter().chain(arguments);
        CommandLine::of(&command(own.clone()).try_get_matches_from(arguments).unwrap(), &own)
    }

    #[test]
    fn run_is_the_default_and_the_released_plan_flag_works() {
        let action = |line: &str| parse(&Vec::from_iter(format!("--zone a {line}").split_whitespace())).action;
        assert!(action("") == Action::Run && action("run") == Action::Run);
        assert!(action("plan") == Action::Plan { as_json: false });
        for line in ["plan --json", "--plan --json", "--json --plan"] {
            assert!(action(line) == Action::Plan { as_json: true }, "{line}");
        }
    }

    #[test]
    fn manifests_pass_on_the_flags_that_were_given() {
        let given =
            "--zone a --fast manifests -vv --peers b,c --image db:1 --operator-image op:2 --watch-namespace x,y";
        let line = parse(&given.split(' ').collect::<Vec<_>>());
        assert_eq!(line.manifests.image.as_deref(), Some("op:2"));
        let arguments = line.run_arguments().unwrap();
        assert_eq!(arguments.join(" "), "--zone=a run --image=db:1 --peers=b,c -v -v --fast --watch-namespace=x,y");
        let again = parse(&arguments.iter().map(String::as_str).collect::<Vec<_>>());
        assert!(again.action == Action::Run && again.run_arguments().unwrap() == arguments);
    }
}
