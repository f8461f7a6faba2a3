//! The exec credential plugin protocol, `client.authentication.k8s.io/v1` and `v1beta1`.

use super::process::{self, Captured, Exit, Terminal};
use super::{Secret, credential_error};
use crate::base::error::ConfigError;
use crate::base::sync::Mutex;
use informer_core::__private::parse::parse_timestamp;
use informer_core::time::Time;
use serde::Deserialize;
use serde_json::{Value, json};
use std::io::{self, IsTerminal, Write};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::time::Duration;

const TIMEOUT: Duration = Duration::from_secs(60);

/// At a terminal or after a prompt, a person may have to log in first.
const LOGIN_TIMEOUT: Duration = Duration::from_secs(300);

/// How many characters from the end of stderr an error shows.
const MAX_SHOWN: usize = 2000;

/// An exec plugin. Not `Debug`, because arguments and variables may be secrets.
pub(crate) struct Exec {
    pub(crate) api_version: String,
    pub(crate) command: PathBuf,
    pub(crate) args: Vec<String>,
    pub(crate) env: Vec<(String, String)>,
    pub(crate) install_hint: Option<String>,
    pub(crate) interactive: InteractiveMode,
    /// `spec.cluster`, if the kubeconfig sets `provideClusterInfo`.
    pub(crate) cluster: Option<Value>,
    /// The output of the run in progress.
    pub(crate) captured: Mutex<std::sync::Weak<Captured>>,
}

/// Whether the plugin gets our standard input.
#[derive(Clone, Copy)]
pub(crate) enum InteractiveMode {
    Never,
    IfAvailable,
    Always,
}

/// The validated credential that a plugin has printed.
pub(crate) struct Output {
    pub(crate) token: Option<Secret>,
    /// Certificate chain and key, as PEM.
    pub(crate) certificate: Option<(String, Secret)>,
    pub(crate) expires: Option<Time>,
}

/// The JSON that a plugin prints.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct ExecCredential {
    api_version: Option<String>,
    kind: Option<String>,
    status: Option<Status>,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Status {
    token: Option<Secret>,
    client_certificate_data: Option<String>,
    client_key_data: Option<Secret>,
    expiration_timestamp: Option<String>,
}

impl Exec {
    /// Runs the plugin once, and kills it on timeout or when `cancelled`.
    pub(crate) fn run(
        &self,
        timeout: Option<Duration>,
        terminal: Terminal,
        cancelled: impl Fn() -> bool,
    ) -> Result<Output, ConfigError> {
        let interactive = match (terminal, self.interactive) {
            (Terminal::Shared, mode) => mode.resolve(io::stdin().is_terminal())?,
            (Terminal::Withheld, InteractiveMode::Never | InteractiveMode::IfAvailable) => false,
            (Terminal::Withheld, InteractiveMode::Always) => {
                return Err(credential_error("has interactiveMode Always, but this program gives plugins no terminal"));
            }
        };
        let mut info =
            json!({"apiVersion": self.api_version, "kind": "ExecCredential", "spec": {"interactive": interactive}});
        if let Some(cluster) = &self.cluster {
            info["spec"]["cluster"] = cluster.clone();
        }
        let spawn = |program: &Path| {
            let mut command = Command::new(program);
            #[cfg(windows)]
            if terminal == Terminal::Withheld {
                const CREATE_NO_WINDOW: u32 = 0x0800_0000;
                std::os::windows::process::CommandExt::creation_flags(&mut command, CREATE_NO_WINDOW);
            }
            command
                .args(&self.args)
                .envs(self.env.iter().cloned())
                .env("KUBERNETES_EXEC_INFO", info.to_string())
                .stdin(if interactive { Stdio::inherit() } else { Stdio::null() })
                .stdout(Stdio::piped())
                .stderr(Stdio::piped())
                .spawn()
        };
        let child =
            if self.is_missing_from_own_path() { Err(io::ErrorKind::NotFound.into()) } else { spawn(&self.command) };
        #[cfg(windows)]
        let child = child.or_else(|error| spawn(&self.find_with_pathext().ok_or(error)?));
        let child = child.map_err(|error| self.not_started(&error))?;

        let captured = Arc::<Captured>::default();
        *self.captured.lock() = Arc::downgrade(&captured);
        // Prompts and device codes go to stderr, even from a plugin that reads no input.
        let secrets: Vec<_> = self.secret_settings().map(String::from).collect();
        // A Windows console stops at the first byte that is not UTF-8, and a plugin there may use the local code page.
        let needs_utf8 = cfg!(windows) && io::stderr().is_terminal();
        let echo = move |chunk: &[u8]| {
            if terminal == Terminal::Withheld {
                return;
            }
            let text = String::from_utf8_lossy(chunk);
            let masked = mask(&text, secrets.iter().map(String::as_str));
            // A chunk can end inside a character, which only the original bytes preserve.
            _ = io::stderr().write_all(if masked == text && !needs_utf8 { chunk } else { masked.as_bytes() });
        };
        let at_terminal = interactive || (terminal == Terminal::Shared && io::stderr().is_terminal());
        let attended = || at_terminal || !captured.stderr.lock().is_empty();
        let timeout = || timeout.unwrap_or(if attended() { LOGIN_TIMEOUT } else { TIMEOUT });
        let output = match process::wait(child, &captured, terminal, echo, timeout, cancelled) {
            Ok(Exit::Status(status)) if !status.success() => Err(format!("failed ({status})")),
            Ok(Exit::Status(_) | Exit::Reaped) => self.read(&captured.stdout.lock()),
            Err(error) => Err(error.to_string()),
        };
        output.map_err(|why| credential_error(why + &self.stderr_note()))
    }

    /// True if the plugin's `env` sets a PATH that lacks its command. std would then wait for a child that has failed to
    /// start, and that wait panics if the program ignores SIGCHLD.
    fn is_missing_from_own_path(&self) -> bool {
        let Some((_, path)) = self.env.iter().rfind(|(name, _)| name == "PATH") else { return false };
        let lacks_command = |folder: PathBuf| matches!(folder.join(&self.command).try_exists(), Ok(false));
        cfg!(unix) && std::env::split_paths(path).all(lacks_command)
    }

    /// Finds a plugin such as `gcloud.cmd`. kubectl tries each extension in `PATHEXT`, but `Command` only `.exe`.
    #[cfg(windows)]
    fn find_with_pathext(&self) -> Option<PathBuf> {
        let own_path = self.env.iter().rfind(|(name, _)| name.eq_ignore_ascii_case("PATH"));
        let path = own_path.map(|(_, value)| value.into()).or_else(|| std::env::var_os("PATH"));
        let mut found = which::which_in_global(&self.command, path).into_iter().flatten();
        // A relative folder in PATH would run a script from the current directory, which kubectl refuses too.
        found.find(|file| file.is_absolute())
    }

    fn not_started(&self, error: &io::Error) -> ConfigError {
        if error.kind() != io::ErrorKind::NotFound {
            return credential_error(format!("cannot be started: {error}"));
        }
        let hint = self.install_hint.as_deref().unwrap_or("install it, or add its folder to PATH");
        credential_error(format!("was not found; {}", one_line(hint)))
    }

    /// Errors never quote stdout, which holds the credential.
    fn read(&self, stdout: &[u8]) -> Result<Output, String> {
        let credential = decode(stdout).ok_or("did not print an ExecCredential; other messages must go to stderr")?;
        if credential.kind.is_some_and(|kind| kind != "ExecCredential")
            || credential.api_version.is_some_and(|version| version != self.api_version)
        {
            return Err(format!(
                "did not print an ExecCredential of {}; check apiVersion in the kubeconfig",
                self.api_version
            ));
        }
        let status = credential.status.unwrap_or_default();
        let token = status.token.map(|token| Secret::new(token.expose().trim())).filter(|token| !token.is_empty());
        let chain = status.client_certificate_data.filter(|chain| !chain.is_empty());
        let certificate = match (chain, status.client_key_data.filter(|key| !key.is_empty())) {
            (Some(chain), Some(key)) => Some((chain, key)),
            (None, None) if token.is_some() => None,
            (None, None) => return Err("returned neither a token nor a client certificate".into()),
            _ => return Err("returned only one of clientCertificateData and clientKeyData".into()),
        };
        // Plugins write 9999-12-31 for "never".
        let expires = status.expiration_timestamp.filter(|text| !text.starts_with("9999-"));
        let expires =
            expires.map(|text| parse_timestamp(&text).ok_or("returned an expirationTimestamp that is not RFC 3339"));
        // Go's zero time, in the year 1, means no expiry.
        let expires = expires
            .transpose()?
            .and_then(|(seconds, nanos)| Some(Time::ZERO + Duration::new(seconds.try_into().ok()?, nanos)));
        Ok(Output { token, certificate, expires })
    }

    /// The end of the running plugin's stderr, to append to an error. Secrets that we know of are masked.
    pub(super) fn stderr_note(&self) -> String {
        let Some(captured) = self.captured.lock().upgrade() else { return String::new() };
        let text = String::from_utf8_lossy(&captured.stderr.lock()).into_owned();
        let printed = decode(&captured.stdout.lock()).and_then(|credential| credential.status).unwrap_or_default();
        let printed = printed.token.iter().chain(&printed.client_key_data).flat_map(|secret| secret.expose().lines());
        let text = mask(&text, printed.chain(self.secret_settings()));
        let start = text.char_indices().rev().nth(MAX_SHOWN - 1).map_or(0, |(at, _)| at);
        match one_line(&text[start..]) {
            line if line.is_empty() => line,
            line => format!("; stderr: {line}"),
        }
    }

    /// The values of variables and flags whose names suggest a secret.
    fn secret_settings(&self) -> impl Iterator<Item = &str> {
        let variables = self.env.iter().map(|(name, value)| (name.as_str(), value.as_str()));
        let flags = self.args.iter().enumerate().filter(|(_, arg)| arg.starts_with('-'));
        let flags = flags.filter_map(|(at, arg)| arg.split_once('=').or_else(|| Some((arg, self.args.get(at + 1)?))));
        let is_secret =
            |name: &str| ["secret", "token", "pass", "key"].iter().any(|word| name.to_lowercase().contains(word));
        variables.chain(flags).filter(move |(name, _)| is_secret(name)).map(|(_, value)| value)
    }
}

impl InteractiveMode {
    fn resolve(self, stdin_is_terminal: bool) -> Result<bool, ConfigError> {
        match self {
            InteractiveMode::Never => Ok(false),
            InteractiveMode::Always if !stdin_is_terminal => {
                Err(credential_error("has interactiveMode Always, but standard input is not a terminal"))
            }
            InteractiveMode::IfAvailable | InteractiveMode::Always => Ok(stdin_is_terminal),
        }
    }
}

/// Like kubectl, accepts YAML as well as JSON.
fn decode(stdout: &[u8]) -> Option<ExecCredential> {
    serde_json::from_slice(stdout).ok().or_else(|| serde_saphyr::from_slice(stdout).ok())
}

fn mask<'a>(text: &str, secrets: impl Iterator<Item = &'a str>) -> String {
    // Masking a value such as "1" would only garble the message.
    secrets.filter(|secret| secret.len() >= 6).fold(text.into(), |text, secret| text.replace(secret, "***"))
}

fn one_line(text: &str) -> String {
    text.split_whitespace().collect::<Vec<_>>().join(" ").replace(char::is_control, "\u{fffd}")
}

#[cfg(test)]
mod tests {
    use super::InteractiveMode::*;

    #[test]
    fn interactive_mode_depends_on_the_terminal() {
        let resolve = |terminal| [Never, IfAvailable, Always].map(|mode| mode.resolve(terminal).ok());
        assert_eq!(resolve(true), [Some(false), Some(true), Some(true)]);
        assert_eq!(resolve(false), [Some(false), Some(false), None]);
    }
}
