//! The commands and flags of an operator's `main`.

use super::flag_names::FlagNames;
use super::logging;
use super::manifests::ManifestOptions;
use super::own_flags::{OwnFlags, is_global};
use clap::builder::FalseyValueParser;
use clap::parser::ValueSource;
use clap::{Arg, ArgAction, ArgMatches, Command, value_parser};
use std::ffi::OsString;
use std::io::Write;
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
    pub(super) allows_other_installations: bool,
    pub(super) logs_json: bool,
    /// The user to impersonate.
    pub(super) user: Option<String>,
    pub(super) flags: OwnFlags,
    pub(super) names: FlagNames,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Action {
    Run,
    Plan { as_json: bool },
    Check,
    PrintManifests,
    PrintDefinitions,
    PrintVersion,
    ServeWebhooks,
}

/// Where probes and metrics are served.
#[derive(Clone, Copy)]
pub(super) enum Listen {
    Default,
    Off,
    At(SocketAddr),
}

/// Adds the library's commands and flags to `own`, which has those of the user.
pub(super) fn command(own: &Command) -> Command {
    let named = |id, variable| library_flag(own, id, variable);
    let option = |id, value: &'static str| named(id, None).value_name(value);
    let flag = |id| named(id, None).action(ArgAction::SetTrue);
    let user = option("operator-as", "USER")
        .help("Use the permissions of this user, such as system:serviceaccount:NAMESPACE:NAME");
    let check = Command::new("check")
        .about("Check the permissions and CRDs. Exits 0 if they suffice, 2 if not, 3 if the check is incomplete")
        .arg(user.clone());
    let additions = [
        "operator-image",
        "operator-prometheus",
        "operator-prometheus-label",
        "operator-network-policy",
        "operator-flow-schema",
    ];
    let rules = flag("operator-rules").conflicts_with_all(additions);
    let alerts = flag("operator-alerts").conflicts_with_all(additions).conflicts_with("operator-rules");
    let label =
        option("operator-prometheus-label", "KEY=VALUE").action(ArgAction::Append).requires("operator-prometheus");
    let policy = option("operator-network-policy", "NAMESPACE");
    let edit_role = flag("operator-edit-role").conflicts_with("operator-no-aggregated-roles");
    let manifests = Command::new("manifests")
        .about("Print the CRDs with their policies, the ServiceAccount and its roles, and with an image the Deployment")
        .arg(option("operator-namespace", "NAME").help("The namespace that the operator runs in"))
        .arg(option("operator-image", "IMAGE").help("Add a Deployment of this image"))
        .arg(flag("operator-no-crds").help("Leave out the CRDs, to roll back or uninstall"))
        .arg(flag("operator-no-run-as-user").help("Leave the user id to the platform, as OpenShift requires"))
        .arg(
            flag("operator-no-aggregated-roles").help("Do not let every namespace's viewers read the custom resources"),
        )
        .arg(edit_role.help("Let every namespace's editors change the custom resources, and so use the operator"))
        .arg(flag("operator-prometheus").help("Add a PodMonitor and a PrometheusRule with the alerts"))
        .arg(label.help("Give both a label by which your Prometheus selects them. Can be repeated"))
        .arg(policy.help("Add a NetworkPolicy that lets only Pods of this namespace reach the metrics"))
        .arg(flag("operator-flow-schema").help("Add a FlowSchema that gives the requests for Leases priority"))
        .arg(alerts.help("Print only the alerts, as a rule file for Prometheus"))
        .arg(rules.help("Print only the operator's roles, for a chart of your own"));
    let plan = Command::new("plan")
        .long_flag(if own.get_arguments().any(|arg| has_name(arg, "plan")) { "operator-plan" } else { "plan" })
        .about("Print what `run` would change. Exits 0 without changes, 2 with changes, 3 if the plan is incomplete")
        .arg(flag("operator-json").help("Print the plan as JSON"))
        .arg(user);
    let settings = [
        option("operator-kubeconfig", "FILE")
            .value_parser(value_parser!(PathBuf))
            .help("Use this file instead of $KUBECONFIG, ~/.kube/config or the Pod's service account"),
        option("operator-context", "NAME").help("The kubeconfig context"),
        named("operator-watch-namespace", Some("WATCH_NAMESPACE"))
            .value_name("NAMES")
            .action(ArgAction::Append)
            .help("Work only in these namespaces, separated by commas. Empty means all"),
        named("operator-listen", Some("LISTEN"))
            .value_name("ADDRESS")
            .help("Serve /healthz, /readyz and /metrics here, or `off` [default: [::]:8080 in a Pod, otherwise off]"),
        named("operator-status-page", Some("STATUS_PAGE"))
            .action(ArgAction::SetTrue)
            .value_parser(FalseyValueParser::new())
            .help("Also serve /status, which shows names and errors to anyone who can reach the address"),
        named("operator-allow-other-installations", Some("ALLOW_OTHER_INSTALLATIONS"))
            .action(ArgAction::SetTrue)
            .value_parser(FalseyValueParser::new())
            .help("Outside a Pod, run although this operator holds its Lease in another namespace"),
        named("operator-log-format", Some("LOG_FORMAT"))
            .value_name("FORMAT")
            .help("The format of the log on standard error: text, the default, or json. $RUST_LOG sets its levels"),
    ];
    let letter = own.get_arguments().all(|arg| arg.get_short() != Some('V')).then_some('V');
    own.clone()
        .mut_args(|arg| arg.clone().global(is_global(&arg)))
        .subcommand(Command::new("run").about("Run the operator until SIGTERM. This is the default"))
        .subcommands([plan, check, manifests])
        .subcommand(Command::new("crds").about("Print the CustomResourceDefinitions"))
        .args(settings.map(|arg| arg.global(true)))
        // Before the command, as in `--json --plan`.
        .arg(flag("operator-json").hide(true))
        .arg(flag("operator-version").short(letter).help("Print the version"))
}

/// Like [`command`], for an operator with webhooks.
pub(super) fn command_with_webhooks(own: &Command) -> Command {
    let option = |id, value: &'static str| library_flag(own, id, None).value_name(value);
    let namespace = option("operator-namespace", "NAME").help("The namespace that the conversion webhook runs in");
    let ca = option("operator-webhook-ca", "FILE")
        .value_parser(value_parser!(PathBuf))
        .help("Trust these CA certificates for the webhooks, instead of using cert-manager");
    let folder = option("operator-cert-dir", "FOLDER")
        .value_parser(value_parser!(PathBuf))
        .help("The folder of tls.crt and tls.key [default: /etc/webhook-tls]");
    let budget = library_flag(own, "operator-webhook-pdb", None)
        .action(ArgAction::SetTrue)
        .help("Add a PodDisruptionBudget for the webhook server. It blocks the drain of a cluster's only node");
    command(own)
        .mut_subcommand("manifests", |manifests| manifests.args([ca.clone(), budget]))
        .mut_subcommand("crds", |crds| crds.args([namespace, ca]))
        .subcommand(
            Command::new("webhooks").about("Serve the webhooks until SIGTERM, on --listen or :9443").arg(folder),
        )
}

/// A flag keeps the prefix of its id only if the user has one of its name. It then leaves the variable to that too.
fn library_flag(own: &Command, id: &'static str, variable: Option<&'static str>) -> Arg {
    let name = id.trim_start_matches("operator-");
    let is_taken = FlagNames::of(own).is_taken(name);
    if is_taken { Arg::new(id).long(id) } else { Arg::new(id).long(name).env(variable) }
}

impl CommandLine {
    /// `own` has the user's flags.
    pub(super) fn of(matches: ArgMatches, own: Command) -> Result<Self, String> {
        let action = match matches.subcommand() {
            _ if matches.get_flag("operator-version") => Action::PrintVersion,
            Some(("plan", plan)) => {
                Action::Plan { as_json: plan.get_flag("operator-json") || matches.get_flag("operator-json") }
            }
            Some(("check", _)) => Action::Check,
            Some(("manifests", _)) => Action::PrintManifests,
            Some(("crds", _)) => Action::PrintDefinitions,
            Some(("webhooks", _)) if own.find_subcommand("webhooks").is_none() => Action::ServeWebhooks,
            Some(_) | None => Action::Run,
        };
        let namespaces = matches.get_many::<String>("operator-watch-namespace").map(|lists| {
            let names = lists.flat_map(|list| list.split(',')).map(str::trim);
            names.filter(|name| !name.is_empty()).map(String::from).collect()
        });
        let impersonating = ["check", "plan"].into_iter().find_map(|name| matches.subcommand_matches(name));
        let names = FlagNames::of(&own);
        Ok(CommandLine {
            user: impersonating.and_then(|flags| flags.get_one("operator-as")).cloned(),
            action,
            kubeconfig: matches.get_one("operator-kubeconfig").cloned(),
            context: matches.get_one("operator-context").cloned(),
            namespaces,
            listen: setting(&matches, &names, action, "listen", parse_listen)?,
            has_status_page: matches.get_flag("operator-status-page"),
            allows_other_installations: matches.get_flag("operator-allow-other-installations"),
            logs_json: setting(&matches, &names, action, "log-format", is_json)?,
            flags: OwnFlags { own, matches },
            names,
        })
    }

    /// The flags that `crds` shares with `manifests` in an operator with webhooks.
    pub(super) fn definition_options(&self) -> Result<ManifestOptions, String> {
        let read =
            |file: PathBuf| std::fs::read(&file).map_err(|error| format!("cannot read {}: {error}", file.display()));
        Ok(ManifestOptions {
            namespace: self.of_command("operator-namespace"),
            webhook_ca: self.of_command("operator-webhook-ca").map(read).transpose()?,
            flag_names: self.names.clone(),
            ..ManifestOptions::default()
        })
    }

    /// The value of a flag that the command may not have.
    pub(super) fn of_command<T: Clone + Send + Sync + 'static>(&self, id: &str) -> Option<T> {
        self.flags.matches.subcommand()?.1.try_get_one(id).ok()?.cloned()
    }

    /// The flags of `manifests`, and the settings with which its container runs the operator like this command line.
    pub(super) fn manifest_options(&self) -> Result<ManifestOptions, String> {
        let flags = self.flags.matches.subcommand_matches("manifests").ok_or("the command is not `manifests`")?;
        let options = ManifestOptions {
            image: flags.get_one("operator-image").cloned(),
            only_rules: flags.get_flag("operator-rules"),
            omits_definitions: flags.get_flag("operator-no-crds"),
            omits_user: flags.get_flag("operator-no-run-as-user"),
            omits_aggregated_roles: flags.get_flag("operator-no-aggregated-roles"),
            has_edit_role: flags.get_flag("operator-edit-role"),
            has_webhook_budget: self.of_command("operator-webhook-pdb") == Some(true),
            only_alerts: flags.get_flag("operator-alerts"),
            has_monitors: flags.get_flag("operator-prometheus"),
            monitor_labels: flags.get_many("operator-prometheus-label").into_iter().flatten().cloned().collect(),
            scraper_namespace: flags.get_one("operator-network-policy").cloned(),
            has_flow_schema: flags.get_flag("operator-flow-schema"),
            ..self.definition_options()?
        };
        if options.image.is_none() {
            let own_image = self.flags.given(|arg| has_name(arg, "image") && is_global(arg));
            let mistake = "--image is a flag of this operator; pass the image of its Deployment as --operator-image";
            let takes_no_image = options.only_rules || options.only_alerts;
            return if own_image.is_empty() || takes_no_image { Ok(options) } else { Err(mistake.into()) };
        }
        let (own, variables) = self.flags.for_container(command(&self.flags.own))?;
        let as_text = |it: OsString| it.into_string().map_err(|it| format!("the argument {it:?} is not valid UTF-8"));
        let mut arguments = own.into_iter().map(as_text).collect::<Result<Vec<_>, _>>()?;
        let with_value = |name: &str, value: &str| format!("{}={value}", self.names.spelling(name));
        arguments.extend(self.namespaces.as_ref().map(|names| with_value("watch-namespace", &names.join(","))));
        arguments.extend(self.has_status_page.then(|| self.names.spelling("status-page")));
        arguments.extend(self.logs_json.then(|| with_value("log-format", "json")));
        // The container would not start with an invalid one.
        let log_filter = logging::filter()?.filter(|_| !variables.iter().any(|name| name == "RUST_LOG"));
        Ok(ManifestOptions { arguments, variables, log_filter: log_filter.map(|it| it.to_string()), ..options })
    }
}

fn has_name(arg: &Arg, name: &str) -> bool {
    arg.get_long() == Some(name) || arg.get_all_aliases().is_some_and(|aliases| aliases.contains(&name))
}

/// Parses a flag or its variable. The variable may be meant for another program, so an invalid one stops only `run`.
fn setting<T>(
    matches: &ArgMatches,
    names: &FlagNames,
    action: Action,
    name: &str,
    parse: fn(&str) -> Result<T, String>,
) -> Result<T, String> {
    let id = format!("operator-{name}");
    let text = matches.get_one::<String>(&id).map_or("", String::as_str);
    parse(text).or_else(|why| {
        if matches.value_source(&id) != Some(ValueSource::EnvVariable) {
            return Err(format!("invalid value {text:?} for {}: {why}", names.spelling(name)));
        }
        let problem = format!("invalid environment variable {}: {why}", name.to_uppercase().replace('-', "_"));
        if action == Action::Run {
            return Err(problem);
        }
        _ = writeln!(std::io::stderr(), "warning: ignoring the {problem}");
        parse("")
    })
}

fn is_json(format: &str) -> Result<bool, String> {
    if matches!(format, "" | "text" | "json") { Ok(format == "json") } else { Err("use text or json".into()) }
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
        CommandLine::of(command(&own).try_get_matches_from(arguments).unwrap(), own).unwrap()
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
    fn invalid_value_is_shown_unless_its_flag_is_hidden() {
        for is_hidden in [true, false] {
            let pin = Arg::new("pin").long("pin").value_parser(value_parser!(u32)).hide_env_values(is_hidden);
            let own = Command::new("operator").arg(pin);
            let error = command(&own).try_get_matches_from(["operator", "run", "--pin=12x4"]).unwrap_err();
            let message = super::super::own_flags::without_hidden_value(error, own).to_string();
            assert!(message.contains("--pin") && message.contains("12x4") != is_hidden, "{message}");
        }
    }

    #[test]
    fn manifests_pass_on_a_flag_of_a_required_group() {
        let flags = ["bucket", "folder"];
        let base = Command::new("operator").args(flags.map(|name| Arg::new(name).long(name)));
        let own = base.group(clap::ArgGroup::new("target").args(flags).required(true));
        for flag in ["--bucket=b", "--folder=f"] {
            let matches = command(&own).try_get_matches_from(["operator", flag, "manifests", "--image=op:1"]);
            let options = CommandLine::of(matches.unwrap(), own.clone()).unwrap().manifest_options().unwrap();
            assert_eq!(options.arguments, [flag, "run"]);
        }
    }

    #[test]
    fn own_flag_keeps_a_name_that_manifests_has_too() {
        let own = Command::new("operator").arg(Arg::new("prometheus").long("prometheus"));
        for (flag, has_monitors) in [("--prometheus=url", false), ("--operator-prometheus", true)] {
            let matches = command(&own).try_get_matches_from(["operator", "manifests", flag]).unwrap();
            let options = CommandLine::of(matches, own.clone()).unwrap().manifest_options().unwrap();
            assert_eq!(options.has_monitors, has_monitors);
        }
    }

    #[test]
    fn manifests_pass_on_the_flags_that_were_given() {
        let given =
            "--zone a --fast manifests -vv --peers b,c --image db:1 --operator-image op:2 --watch-namespace x,y";
        let line = parse(&given.split(' ').collect::<Vec<_>>());
        let ManifestOptions { image, arguments, variables, .. } = line.manifest_options().unwrap();
        assert_eq!((image.as_deref(), variables), (Some("op:2"), vec!["PATH".into()]));
        assert_eq!(arguments.join(" "), "--zone=a run --image=db:1 --peers=b,c -v -v --fast --watch-namespace=x,y");
        let again = parse(&arguments.iter().map(String::as_str).collect::<Vec<_>>());
        assert!(again.action == Action::Run && again.flags.given(|_| true) == line.flags.given(|_| true));
    }
}
