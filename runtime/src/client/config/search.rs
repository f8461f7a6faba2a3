//! Finds the default configuration: `KUBECONFIG`, `~/.kube/config`, or the Pod's service account.

use super::{Config, ConfigError, ConfigErrorKind, in_cluster, kubeconfig};
use std::ffi::OsString;
use std::path::{Path, PathBuf};

/// The environment variables and paths that determine the default configuration. Tests supply their own.
pub(super) struct Environment {
    pub(super) kubeconfig: Option<OsString>,
    pub(super) home: Option<PathBuf>,
    pub(super) service_host: Option<String>,
    pub(super) service_port: Option<String>,
    /// Where the kubelet mounts the service account.
    pub(super) service_account: PathBuf,
}

impl Environment {
    pub(super) fn of_this_process() -> Self {
        let non_empty = |name| std::env::var_os(name).filter(|value| !value.is_empty());
        Environment {
            kubeconfig: non_empty("KUBECONFIG"),
            home: non_empty("HOME").or_else(|| non_empty("USERPROFILE")).map(PathBuf::from),
            service_host: non_empty("KUBERNETES_SERVICE_HOST").and_then(|host| host.into_string().ok()),
            service_port: non_empty("KUBERNETES_SERVICE_PORT").and_then(|port| port.into_string().ok()),
            service_account: in_cluster::SERVICE_ACCOUNT.into(),
        }
    }

    fn is_pod(&self) -> bool {
        self.service_host.is_some() && self.service_port.is_some()
    }
}

/// Loads the files of `$KUBECONFIG`, or else `~/.kube/config`. If they are missing or blank, a Pod uses its service
/// account.
pub(super) fn load(env: &Environment, context: Option<&str>) -> Result<Config, ConfigError> {
    let candidates: Vec<PathBuf> = match &env.kubeconfig {
        Some(list) => std::env::split_paths(list).filter(|path| !path.as_os_str().is_empty()).collect(),
        None => env.home.iter().map(|home| home.join(".kube").join("config")).collect(),
    };
    // Skip only missing files. An unreadable file is an error.
    let exists = |path: &&Path| !matches!(path.try_exists(), Ok(false));
    let files: Vec<&Path> = candidates.iter().map(PathBuf::as_path).filter(exists).collect();
    let merged = kubeconfig::Merged::read(files.iter().copied())?;
    if !merged.is_blank() {
        return merged.config(context);
    }
    if env.is_pod() && context.is_none() {
        return in_cluster::config(env);
    }
    if !files.is_empty() {
        return merged.config(context);
    }
    let names = candidates.iter().map(|path| path.display().to_string()).collect::<Vec<_>>().join(", ");
    let places = match (&env.kubeconfig, candidates.as_slice()) {
        (Some(_), _) => format!("no file of KUBECONFIG exists ({names})"),
        (None, []) => "KUBECONFIG and HOME are not set".to_owned(),
        (None, _) => format!("KUBECONFIG is not set, there is no {names}"),
    };
    if let Some(context) = context {
        return Err(ConfigError::new(
            ConfigErrorKind::NotFound,
            format!("context {context:?} needs a kubeconfig: {places}"),
        ));
    }
    let message = format!(
        "no cluster is configured: {places}, and this is not a Pod (KUBERNETES_SERVICE_HOST is not set); \
         set KUBECONFIG to a kubeconfig, or give the address of a server"
    );
    Err(ConfigError::new(ConfigErrorKind::NotFound, message))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::client::config::scratch::Scratch;

    fn empty_environment() -> Environment {
        Environment {
            kubeconfig: None,
            home: None,
            service_host: None,
            service_port: None,
            service_account: "/nonexistent".into(),
        }
    }

    fn kubeconfig(name: &str) -> String {
        format!(
            "current-context: {name}\n\
             contexts: [{{name: {name}, context: {{cluster: {name}}}}}]\n\
             clusters: [{{name: {name}, cluster: {{server: 'http://{name}:8080'}}}}]\n"
        )
    }

    #[test]
    fn search_order_is_kubeconfig_variable_then_home_then_pod() {
        let dir = Scratch::new();
        dir.write(".kube/config", kubeconfig("home"));
        dir.write("sa/ca.crt", "pem");
        let listed = dir.write("listed", kubeconfig("listed"));
        let missing = dir.path().join("missing");
        let mut env = Environment {
            kubeconfig: Some(std::env::join_paths([&missing, &listed]).unwrap()),
            home: Some(dir.path().into()),
            service_host: Some("10.0.0.1".into()),
            service_port: Some("443".into()),
            service_account: dir.path().join("sa"),
        };
        assert_eq!(load(&env, None).unwrap().server.host(), "listed");
        env.kubeconfig = None;
        assert_eq!(load(&env, None).unwrap().server.host(), "home");
        env.home = Some(missing.clone());
        assert_eq!(load(&env, None).unwrap().server.host(), "10.0.0.1");
        env.kubeconfig = Some(missing.into());
        assert_eq!(load(&env, None).unwrap().server.host(), "10.0.0.1");
    }

    #[test]
    fn a_blank_kubeconfig_does_not_hide_the_pod() {
        let dir = Scratch::new();
        dir.write(".kube/config", "apiVersion: v1\nkind: Config\nclusters: []\ncurrent-context: ''\n");
        dir.write("sa/ca.crt", "pem");
        let mut env = Environment { home: Some(dir.path().into()), ..empty_environment() };
        assert!(load(&env, None).unwrap_err().to_string().contains("has no current-context"));
        env.service_host = Some("10.0.0.1".into());
        env.service_port = Some("443".into());
        env.service_account = dir.path().join("sa");
        assert_eq!(load(&env, None).unwrap().server.host(), "10.0.0.1");
    }

    #[test]
    fn missing_configuration_error_lists_the_searched_places() {
        let error = load(&empty_environment(), None).unwrap_err();
        assert_eq!(error.kind(), ConfigErrorKind::NotFound);
        assert_eq!(
            error.to_string(),
            "no cluster is configured: KUBECONFIG and HOME are not set, and this is not a Pod (KUBERNETES_SERVICE_HOST is \
             not set); set KUBECONFIG to a kubeconfig, or give the address of a server"
        );
        let error = load(&Environment { home: Some("/nonexistent".into()), ..empty_environment() }, None)
            .unwrap_err()
            .to_string();
        let file = ["/nonexistent", ".kube", "config"].join(std::path::MAIN_SEPARATOR_STR);
        assert!(error.contains(&format!("KUBECONFIG is not set, there is no {file}, and")), "{error}");
        let error = load(&Environment { kubeconfig: Some("/no/a".into()), ..empty_environment() }, None)
            .unwrap_err()
            .to_string();
        assert!(error.contains("no file of KUBECONFIG exists (/no/a)"), "{error}");
    }

    #[test]
    fn named_context_is_found_in_the_default_files_and_never_falls_back_to_the_pod() {
        let dir = Scratch::new();
        dir.write("ca.crt", "pem");
        let files = std::env::join_paths(["a", "b"].map(|name| dir.write(name, kubeconfig(name))));
        let mut env = Environment { kubeconfig: files.ok(), service_account: dir.path().into(), ..empty_environment() };
        env.service_host = Some("10.0.0.1".into());
        env.service_port = Some("443".into());
        assert_eq!(load(&env, Some("b")).unwrap().server.host(), "b");
        env.kubeconfig = None;
        assert_eq!(load(&env, Some("b")).unwrap_err().kind(), ConfigErrorKind::NotFound);
    }
}
