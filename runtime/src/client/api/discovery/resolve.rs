//! Resolves the resource names that kubectl accepts, and suggests corrections.

use super::{ApiResource, Discovery, DiscoveryFailure};
use crate::base::error::Error;
use informer_core::Resource;
use std::fmt;

/// How many suggestions, and how many failed API versions, an error message lists.
const SHOWN: usize = 3;

impl Discovery {
    /// Finds the resource for a plural, singular, kind or short name, optionally followed by `.group` or
    /// `.version.group`. Case is ignored, and a group may be shortened at a dot, as in `ingresses.networking`.
    ///
    /// Without a version, the result has the preferred one. A full name wins over another resource's short name. If
    /// several groups match, the first in the server's order wins, as in kubectl.
    ///
    /// # Errors
    ///
    /// If no resource has that name. The error suggests similar names.
    #[doc(alias = "RESTMapping", alias = "ResourceFor")]
    pub fn resolve(&self, name: &str) -> Result<&ApiResource, ResolveError> {
        let lower = name.to_ascii_lowercase();
        let (word, qualifier) = lower.split_once('.').unwrap_or((&lower, ""));
        let matches = self.resources.iter().filter_map(|found| {
            let is_word = |name: &str| name.eq_ignore_ascii_case(word);
            let is_abbreviation = !found.full_names().any(is_word);
            let rank = (qualifier_rank(&found.resource, qualifier)?, is_abbreviation);
            found.names().any(is_word).then_some((rank, found))
        });
        matches.min_by_key(|(rank, _)| *rank).map(|(_, found)| found).ok_or_else(|| ResolveError {
            name: name.into(),
            suggestions: self.suggest(word, qualifier),
            failures: self.failures.iter().filter(|failure| may_hide(failure, qualifier)).cloned().collect(),
        })
    }

    /// The resources that are the fewest typing mistakes away.
    fn suggest(&self, word: &str, qualifier: &str) -> Vec<String> {
        let after_version = qualifier.split_once('.').map_or("", |(_, group)| group);
        let distance = |found: &ApiResource| {
            let in_word = found.names().filter_map(|name| typos(word, name)).min()?;
            let group = &found.resource.group;
            let in_group = match qualifier_rank(&found.resource, qualifier) {
                Some(_) => 0,
                None => typos(qualifier, group).or_else(|| typos(after_version, group))?,
            };
            Some(in_word + in_group)
        };
        let close: Vec<_> = self.preferred().filter_map(|found| Some((distance(found)?, &found.resource))).collect();
        let least = close.iter().map(|(distance, _)| *distance).min();
        let closest = close.iter().filter(|(distance, _)| Some(*distance) == least);
        closest.take(SHOWN).map(|(_, resource)| resource.to_string()).collect()
    }
}

impl ApiResource {
    fn full_names(&self) -> impl Iterator<Item = &str> {
        [&*self.resource.plural, &self.singular, &self.resource.kind].into_iter().filter(|name| !name.is_empty())
    }

    fn names(&self) -> impl Iterator<Item = &str> {
        self.full_names().chain(self.short_names.iter().map(String::as_str))
    }
}

/// How well the text after a name's first dot fits `resource`: lower is better, and `None` is not at all.
fn qualifier_rank(resource: &Resource, qualifier: &str) -> Option<usize> {
    let (version, group) = qualifier.split_once('.').unwrap_or((qualifier, ""));
    let readings = [
        qualifier.is_empty(),
        version == resource.version && group == resource.group,
        qualifier == resource.group,
        resource.group.strip_prefix(qualifier).is_some_and(|rest| rest.starts_with('.')),
    ];
    readings.iter().position(|fits| *fits)
}

/// Whether a name with this qualifier could belong to the API version that failed.
fn may_hide(failure: &DiscoveryFailure, qualifier: &str) -> bool {
    qualifier_rank(&Resource::dynamic(&failure.group, &failure.version, "", "", true), qualifier).is_some()
}

/// The edit distance, if it is small enough for a typing mistake.
fn typos(typed: &str, name: &str) -> Option<usize> {
    let allowed = (typed.len() / 3).min(2);
    if typed.len().abs_diff(name.len()) > allowed {
        return None;
    }
    Some(strsim::osa_distance(typed, &name.to_ascii_lowercase())).filter(|distance| *distance <= allowed)
}

/// No discovered resource has the requested name.
#[derive(Clone, PartialEq, Eq)]
#[doc(alias = "NoResourceMatchError", alias = "NoKindMatchError")]
pub struct ResolveError {
    name: String,
    suggestions: Vec<String>,
    failures: Vec<DiscoveryFailure>,
}

impl ResolveError {
    /// Up to three resources with a similar name.
    pub fn suggestions(&self) -> &[String] {
        &self.suggestions
    }

    /// The API versions that could not be discovered and might have the resource. If there are none, it is not installed.
    pub fn failures(&self) -> &[DiscoveryFailure] {
        &self.failures
    }
}

impl fmt::Display for ResolveError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the server lists no resource {:?}", self.name)?;
        for failure in self.failures.iter().take(SHOWN) {
            write!(f, "; {failure}")?;
        }
        if !self.suggestions.is_empty() {
            write!(f, "; did you mean {}?", self.suggestions.join(" or "))?;
        } else if self.failures.is_empty() {
            f.write_str(": the name is wrong, or its CustomResourceDefinition is not installed")?;
        }
        Ok(())
    }
}

informer_core::debug_is_display!(ResolveError);

impl std::error::Error for ResolveError {}

impl From<ResolveError> for Error {
    fn from(error: ResolveError) -> Self {
        Error::Unreadable(Box::new(error))
    }
}
