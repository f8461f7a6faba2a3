//! [`OwnFlags`]: repeats the flags that the operator's author has added, for the container of the Deployment.

use clap::error::{ContextKind, ContextValue, ErrorKind};
use clap::parser::ValueSource;
use clap::{Arg, ArgAction, ArgMatches, Command};
use std::ffi::{OsStr, OsString};

/// The user's flags, with their values.
pub(super) struct OwnFlags {
    pub(super) own: Command,
    pub(super) matches: ArgMatches,
}

impl OwnFlags {
    /// The flags as if they had preceded the command. After it, clap forgets their groups, so a flattened `Option` is `None`.
    pub(super) fn grouped(&self) -> ArgMatches {
        self.parse_again(self.own.clone(), self.given(|_| true)).unwrap_or_else(|| self.matches.clone())
    }

    /// The arguments of the container, and the variables for the values that may be secrets. `program` parses them.
    pub(super) fn for_container(&self, program: Command) -> Result<(Vec<OsString>, Vec<String>), String> {
        // clap checks a required group only with the flags before the command.
        let before = self.given(|arg| !is_global(arg));
        let error = self.own.clone().no_binary_name(true).try_get_matches_from(before).err();
        let all_precede = error.is_some_and(|error| error.kind() == ErrorKind::MissingRequiredArgument);
        let follows = |arg: &Arg| is_global(arg) && !all_precede;
        let with_command = |is_shown: &dyn Fn(&Arg) -> bool| {
            let before = self.given(|arg| is_shown(arg) && !follows(arg));
            [before, vec!["run".into()], self.given(|arg| is_shown(arg) && follows(arg))].concat()
        };
        if self.parse_again(program, with_command(&|_| true)).is_none() {
            return Err(
                "the container would read other values from its arguments; give each list a value_delimiter".into()
            );
        }
        let mut variables = Vec::new();
        for arg in self.own.get_arguments().filter(|arg| self.is_withheld(arg)) {
            let no_variable =
                || format!("the value of {} is hidden, so it is not printed; give it an `env`", arg.get_id());
            variables.push(arg.get_env().ok_or_else(no_variable)?.to_string_lossy().into());
        }
        Ok((with_command(&|arg| !self.is_withheld(arg)), variables))
    }

    pub(super) fn given(&self, is_wanted: impl Fn(&Arg) -> bool) -> Vec<OsString> {
        self.own.get_arguments().filter(|arg| is_wanted(arg)).flat_map(|arg| as_given(arg, &self.matches)).collect()
    }

    fn is_withheld(&self, arg: &Arg) -> bool {
        let source = self.matches.value_source(arg.get_id().as_str());
        source == Some(ValueSource::EnvVariable) || (is_hidden(arg) && source == Some(ValueSource::CommandLine))
    }

    /// `None` unless `arguments` give each flag the values that it has.
    fn parse_again(&self, command: Command, arguments: Vec<OsString>) -> Option<ArgMatches> {
        let again = command.no_binary_name(true).try_get_matches_from(arguments).ok()?;
        let is_same = |id: &str| again.get_raw(id).map(Vec::from_iter) == self.matches.get_raw(id).map(Vec::from_iter);
        self.own.get_arguments().all(|arg| is_same(arg.get_id().as_str())).then_some(again)
    }
}

/// Takes the value of a hidden flag out of a parse error, which reaches the Pod's log and its termination message.
pub(super) fn without_hidden_value(mut error: clap::Error, mut own: Command) -> clap::Error {
    own.build();
    let invalid = error.get(ContextKind::InvalidArg).map(ContextValue::to_string);
    if own.get_arguments().any(|arg| is_hidden(arg) && Some(arg.to_string()) == invalid) {
        error.insert(ContextKind::InvalidValue, ContextValue::String("<redacted>".into()));
    }
    error
}

fn is_hidden(arg: &Arg) -> bool {
    (arg.is_hide_set() || arg.is_hide_env_values_set()) && arg.get_action().takes_values()
}

/// A flag is accepted before and after the command, unless it is required.
pub(super) fn is_global(arg: &Arg) -> bool {
    !arg.is_required_set() && !arg.is_positional()
}

/// The arguments that repeat a flag if it was on the command line.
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
