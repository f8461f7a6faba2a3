//! Parses what to watch, in the forms of `kubectl get`: `deploy,rs`, `deploy web api` and `deploy/web svc/web`.

use informer_core::Resource;
use std::fmt;

/// The most watches of one command. Over HTTP/1.1, each needs a connection.
const MAX_TARGETS: usize = 32;

/// What one informer watches.
#[derive(Clone, PartialEq)]
pub(crate) struct Target {
    pub(crate) resource: Resource,
    /// Only the objects of this name.
    pub(crate) name: Option<String>,
}

impl Target {
    pub(crate) fn is_secret(&self) -> bool {
        self.resource.group.is_empty() && self.resource.plural == "secrets"
    }
}

impl fmt::Display for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.name {
            Some(name) => write!(f, "{}/{name}", self.resource),
            None => write!(f, "{}", self.resource),
        }
    }
}

/// A [`Target`] as the command line spells it.
pub(crate) struct Unresolved<'a> {
    pub(crate) resource: &'a str,
    pub(crate) name: Option<&'a str>,
}

/// Parses the positional arguments.
pub(crate) fn parse<'a>(first: &'a str, rest: &'a [String]) -> Result<Vec<Unresolved<'a>>, String> {
    let rest = rest.iter().map(String::as_str);
    let mut targets = Vec::new();
    if first.contains('/') {
        for word in std::iter::once(first).chain(rest) {
            let Some((resource, name)) = word.split_once('/') else {
                return Err(format!("{word:?} follows {first:?}, so it must have the form RESOURCE/NAME too"));
            };
            targets.push(Unresolved { resource, name: Some(name) });
        }
    } else {
        for resource in first.split(',') {
            if rest.len() == 0 {
                targets.push(Unresolved { resource, name: None });
            }
            targets.extend(rest.clone().map(|name| Unresolved { resource, name: Some(name) }));
        }
    }
    if targets.len() > MAX_TARGETS {
        return Err(format!("that needs {} watches, and the limit is {MAX_TARGETS}; use --selector", targets.len()));
    }
    targets.iter().try_for_each(check)?;
    Ok(targets)
}

fn check(&Unresolved { resource, name }: &Unresolved<'_>) -> Result<(), String> {
    const FORMS: &str = "write it as in `pods`, `deploy,rs` or `deploy/web svc/web`";
    if resource.is_empty() || !resource.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-._".contains(&byte)) {
        return Err(format!("invalid resource name {resource:?}: {FORMS}"));
    }
    match name {
        Some(name) if name.is_empty() || name.contains(['/', '%', ',']) => {
            Err(format!("invalid object name {name:?}: {FORMS}"))
        }
        Some(_) | None => Ok(()),
    }
}
