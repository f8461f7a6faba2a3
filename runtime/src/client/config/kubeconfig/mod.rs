//! Merges kubeconfig files and selects a context.

#[cfg(all(test, unix))]
mod exec_tests;
#[cfg(all(test, windows))]
mod exec_windows_tests;
pub(crate) mod lock;
#[cfg(test)]
mod memory_tests;
pub(crate) mod oidc_tokens;
mod parse;
mod resolve;
mod schema;
#[cfg(test)]
mod tests;
mod trust;

pub(crate) use trust::Trust;

use super::{Config, file};
use crate::base::error::{ConfigError, ConfigErrorKind};
use schema::{Cluster, Context, User, given};
use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::fmt::Write as _;
use std::path::{Path, PathBuf};

/// How many names an error lists at most.
const MAX_LISTED: usize = 10;

/// What errors call a kubeconfig that is not in a file.
const STRING: &str = "kubeconfig string";

/// Several kubeconfig files merged. As in kubectl, the first file that defines an entry supplies all of it.
pub(crate) struct Merged {
    /// A kubeconfig string has one empty path here.
    files: Vec<PathBuf>,
    trust: Trust,
    /// A likely editing mistake in a file that parsed. It may explain a missing field.
    mistake: Option<String>,
    current: Option<String>,
    clusters: Table<Cluster>,
    users: Table<User>,
    contexts: Table<Context>,
}

/// Entries by name, each with the index in `files` of the file that defined it.
type Table<T> = BTreeMap<String, (usize, T)>;

impl Merged {
    /// Reads and merges the files; all of them must exist.
    pub(crate) fn read<'a>(paths: impl IntoIterator<Item = &'a Path>) -> Result<Self, ConfigError> {
        let mut merged = Merged::empty(Trust::File);
        for path in paths {
            let bytes = file::read(path, file::MAX_KUBECONFIG).map_err(|error| error.at("kubeconfig"))?;
            merged.add(path, bytes)?;
        }
        Ok(merged)
    }

    /// Parses a kubeconfig that is not in a file.
    pub(crate) fn parse(text: &str, trust: Trust) -> Result<Self, ConfigError> {
        if text.len() as u64 > file::MAX_KUBECONFIG {
            let message = format!("is larger than {} bytes", file::MAX_KUBECONFIG);
            return Err(ConfigError::new(ConfigErrorKind::Syntax, message).at(STRING));
        }
        let mut merged = Merged::empty(trust);
        merged.add(Path::new(""), text.into())?;
        Ok(merged)
    }

    fn empty(trust: Trust) -> Self {
        Merged {
            files: Vec::new(),
            trust,
            mistake: None,
            current: None,
            clusters: Table::new(),
            users: Table::new(),
            contexts: Table::new(),
        }
    }

    fn add(&mut self, path: &Path, bytes: Vec<u8>) -> Result<(), ConfigError> {
        let number = self.files.len();
        self.files.push(path.to_owned());
        let location = self.location(number);
        let add = |error: ConfigError| error.at(&location);
        let text = parse::decode(bytes).map_err(add)?;
        let document = parse::parse(&text).map_err(add)?;
        let within = if self.trust == Trust::File { format!("in {path:?}, ") } else { String::new() };
        self.mistake = self.mistake.take().or_else(|| Some(within + &parse::likely_mistake(&text)?));
        self.current = self.current.take().or(given(document.current_context));
        let clusters = document.clusters.into_iter().flatten().flatten().map(|entry| (entry.name, entry.cluster));
        add_all(&mut self.clusters, number, "cluster", clusters).map_err(add)?;
        let users = document.users.into_iter().flatten().flatten().map(|entry| (entry.name, entry.user));
        add_all(&mut self.users, number, "user", users).map_err(add)?;
        let contexts = document.contexts.into_iter().flatten().flatten().map(|entry| (entry.name, entry.context));
        add_all(&mut self.contexts, number, "context", contexts).map_err(add)
    }

    /// True if the files define nothing.
    pub(crate) fn is_blank(&self) -> bool {
        self.mistake.is_none()
            && self.current.is_none()
            && self.clusters.is_empty()
            && self.users.is_empty()
            && self.contexts.is_empty()
    }

    /// The configuration of the context called `wanted`, or of the current one.
    pub(crate) fn config(mut self, wanted: Option<&str>) -> Result<Config, ConfigError> {
        self.resolve(wanted).map_err(|error| match &self.mistake {
            Some(mistake) => ConfigError::new(error.kind(), format!("{error} ({mistake})")),
            None => error,
        })
    }

    /// Builds the configuration of the context `wanted`, or else of the current context.
    fn resolve(&mut self, wanted: Option<&str>) -> Result<Config, ConfigError> {
        let fail = |message: String| ConfigError::new(ConfigErrorKind::Field, message);
        let everywhere = match self.files.as_slice() {
            [_] => self.location(0),
            files => format!("kubeconfigs {files:?}"),
        };
        let Some(name) = wanted.map(str::to_owned).or_else(|| self.current.clone()) else {
            let message = format!(
                "has no current-context; choose one with `kubectl config use-context` or by name, there {}",
                listed(&self.contexts)
            );
            return Err(fail(message).at(everywhere));
        };
        let Some((number, context)) = self.contexts.remove(&name) else {
            let (field, hint) = match wanted {
                Some(_) => ("", "name another one"),
                None => ("current-context: ", "choose one with `kubectl config use-context`"),
            };
            let message = format!("{field}there is no context {name:?}; {hint}, there {}", listed(&self.contexts));
            return Err(fail(message).at(everywhere));
        };
        let location = format!("{}: context {name:?}", self.location(number));
        let Some(cluster_name) = given(context.cluster) else {
            return Err(fail("field cluster: is not set; name one of the clusters".to_owned()).at(location));
        };
        let Some((cluster_file, cluster)) = self.clusters.remove(&cluster_name) else {
            let message =
                format!("field cluster: there is no cluster {cluster_name:?}; there {}", listed(&self.clusters));
            return Err(fail(message).at(location));
        };
        let user = match given(context.user) {
            None => None,
            Some(user) => match self.users.remove(&user) {
                Some((file, entry)) => Some((user, file, entry)),
                None => {
                    let message = format!("field user: there is no user {user:?}; there {}", listed(&self.users));
                    return Err(fail(message).at(location));
                }
            },
        };
        let origin = match &user {
            Some((user, ..)) => format!("{location} (cluster {cluster_name:?}, user {user:?})"),
            None => format!("{location} (cluster {cluster_name:?}, no user)"),
        };
        let mut config = self
            .trust
            .check_cluster(&cluster)
            .and_then(|()| cluster.resolve(&self.files[cluster_file], origin))
            .map_err(|error| error.at(format!("{}: cluster {cluster_name:?}", self.location(cluster_file))))?;
        config.namespace = given(context.namespace).unwrap_or(config.namespace);
        if let Some((user, number, entry)) = user {
            // The mistake may have detached the user's fields. Do not continue anonymously.
            if self.mistake.is_some() && entry == User::default() {
                return Err(fail(format!("user {user:?} is empty")).at(self.location(number)));
            }
            self.trust
                .check_user(&entry)
                .and_then(|()| entry.resolve(&user, &self.files[number], &cluster, &mut config))
                .map_err(|error| error.at(format!("{}: user {user:?}", self.location(number))))?;
        }
        config.make_paths_absolute();
        let uses_own_proxy = cluster.proxy_url.is_some_and(|url| !url.is_empty());
        Ok(if self.trust == Trust::File || uses_own_proxy { config } else { config.without_proxy() })
    }

    fn location(&self, number: usize) -> String {
        if self.trust == Trust::File { format!("kubeconfig {:?}", self.files[number]) } else { STRING.into() }
    }
}

/// Adds the named entries of one file to a table, unless an earlier file defined them.
fn add_all<T: Default>(
    table: &mut Table<T>,
    file: usize,
    what: &str,
    entries: impl Iterator<Item = (Option<String>, Option<T>)>,
) -> Result<(), ConfigError> {
    let fail = |message: String| Err(ConfigError::new(ConfigErrorKind::Field, message));
    for (name, entry) in entries {
        // No context can refer to an entry without a name.
        let Some(name) = given(name) else { continue };
        match table.entry(name) {
            Entry::Vacant(slot) => {
                slot.insert((file, entry.unwrap_or_default()));
            }
            Entry::Occupied(slot) if slot.get().0 == file => {
                return fail(format!("{what} {:?} is defined twice; remove one", slot.key()));
            }
            Entry::Occupied(_) => {}
        }
    }
    Ok(())
}

/// Lists a table's names for an error message, such as `are "a", "b" and 3 more`.
fn listed<T>(table: &Table<T>) -> String {
    if table.is_empty() {
        return "are none".to_owned();
    }
    let shown: Vec<String> = table.keys().take(MAX_LISTED).map(|name| format!("{name:?}")).collect();
    let mut text = format!("{} {}", if table.len() == 1 { "is" } else { "are" }, shown.join(", "));
    if table.len() > MAX_LISTED {
        let _ = write!(text, " and {} more", table.len() - MAX_LISTED);
    }
    text
}
