//! [`Group`]: the parents that the text of a plan lists together, because they have the same changes.
//!
//! The names of children, and sometimes of containers and volumes, contain the name of their parent. So each entry is turned into
//! a few patterns, in which more and more occurrences of that name are placeholders, and it joins the pattern that most entries
//! have. Each pattern gives back the exact entry when the names are put in again, so a group hides no difference.

use super::values::{Transition, Values};
use super::{Change, ObjectName, ParentChanges, Plan};
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;
use alloc::vec::Vec;
use core::cmp::Reverse;
use informer_core::object::Key;

const NAME: &str = "<name>";
const NAMESPACE: &str = "<namespace>";

/// One parent, or several with the same changes.
pub(super) struct Group<'a> {
    /// Sorted. Empty for what belongs to no parent.
    pub(super) parents: Vec<&'a ObjectName>,
    pub(super) pattern: Pattern,
}

/// An entry and its parent. Their names are placeholders if several parents share it.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Pattern {
    pub(super) parent: Option<ObjectName>,
    pub(super) entry: ParentChanges,
}

/// What a pattern replaces with placeholders, apart from the parent itself and the namespace that a child shares with it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Reach {
    Nothing,
    /// The parent's name in the names of objects.
    Objects,
    /// The parent's name in all text.
    Text,
    /// The parent's name and namespace in all text.
    TextAndNamespace,
}

impl Plan {
    /// The groups, in the order of their first parents.
    pub(super) fn groups(&self) -> Vec<Group<'_>> {
        let patterns: Vec<_> = self.entries.iter().map(|(parent, entry)| patterns(parent.as_ref(), entry)).collect();
        let mut counts = BTreeMap::<&Pattern, usize>::new();
        for pattern in patterns.iter().flatten() {
            *counts.entry(pattern).or_default() += 1;
        }

        let mut groups = Vec::<Group<'_>>::new();
        let mut positions = BTreeMap::new();
        for ((parent, entry), own) in self.entries.iter().zip(&patterns) {
            // Of equally common patterns, the first has the fewest placeholders.
            if let Some(best) = own.iter().min_by_key(|pattern| Reverse(counts[pattern])) {
                let position = *positions.entry(best).or_insert(groups.len());
                if let Some(group) = groups.get_mut(position) {
                    group.parents.extend(parent);
                    group.pattern.clone_from(best);
                    continue;
                }
            }
            let pattern = Pattern { parent: parent.clone(), entry: entry.clone() };
            groups.push(Group { parents: parent.iter().collect(), pattern });
        }
        groups
    }
}

/// The distinct patterns of an entry.
fn patterns(parent: Option<&ObjectName>, entry: &ParentChanges) -> Vec<Pattern> {
    let Some(parent) = parent else { return Vec::new() };
    let reaches = [Reach::Nothing, Reach::Objects, Reach::Text, Reach::TextAndNamespace];
    let mut patterns = Vec::from_iter(reaches.iter().filter_map(|&reach| Replacer { parent, reach }.pattern(entry)));
    patterns.dedup();
    patterns
}

/// Makes one pattern. Its methods return `None` for text that has a placeholder already, which would be ambiguous.
struct Replacer<'a> {
    parent: &'a ObjectName,
    reach: Reach,
}

impl Replacer<'_> {
    fn pattern(&self, entry: &ParentChanges) -> Option<Pattern> {
        let changes = entry.changes.iter().map(|(object, change)| self.object(object).zip(self.change(change)));
        let statuses = entry.statuses.iter().map(|(object, fields)| self.object(object).zip(self.texts(fields)));
        let entry = ParentChanges {
            changes: changes.collect::<Option<_>>()?,
            statuses: statuses.collect::<Option<_>>()?,
            incomplete: self.texts(&entry.incomplete)?,
            ..*entry
        };
        Some(Pattern { parent: Some(self.object(self.parent)?), entry })
    }

    fn object(&self, object: &ObjectName) -> Option<ObjectName> {
        let namespace = match object.key.namespace() {
            "" => String::new(),
            namespace if namespace == self.parent.key.namespace() => NAMESPACE.into(),
            namespace => self.text(namespace)?,
        };
        let name = if object == self.parent { NAME.into() } else { self.replace(object.key.name(), Reach::Objects)? };
        Some(ObjectName { key: Key::new(&namespace, &name), ..object.clone() })
    }

    fn change(&self, change: &Change) -> Option<Change> {
        let image = |image: &Option<String>| image.as_ref().map_or(Some(None), |image| self.text(image).map(Some));
        let images = change.values.images.iter().map(|(container, Transition { old, new })| {
            Some((self.text(container)?, Transition { old: image(old)?, new: image(new)? }))
        });
        Some(Change {
            fields: self.texts(&change.fields)?,
            values: Values { images: images.collect::<Option<_>>()?, replicas: change.values.replicas.clone() },
            warnings: self.texts(&change.warnings)?,
            ..*change
        })
    }

    fn texts(&self, texts: &BTreeSet<String>) -> Option<BTreeSet<String>> {
        texts.iter().map(|text| self.text(text)).collect()
    }

    fn text(&self, text: &str) -> Option<String> {
        self.replace(text, Reach::Text)
    }

    /// Replaces the parent's names in `text` if the pattern has at least the reach `needed`.
    fn replace(&self, text: &str, needed: Reach) -> Option<String> {
        if text.contains(NAME) || text.contains(NAMESPACE) {
            return None;
        }
        let names = [(self.parent.key.name(), NAME), (self.parent.key.namespace(), NAMESPACE)];
        Some(match self.reach {
            reach if reach < needed => text.into(),
            Reach::TextAndNamespace => replace_words(text, &names),
            Reach::Nothing | Reach::Objects | Reach::Text => replace_words(text, &names[..1]),
        })
    }
}

/// Replaces each word with its placeholder wherever no letter or digit is next to it.
fn replace_words(text: &str, words: &[(&str, &str)]) -> String {
    let mut replaced = String::new();
    let mut rest = text;
    while let Some(character) = rest.chars().next() {
        let is_next = |word: &str| {
            !word.is_empty() && rest.strip_prefix(word).is_some_and(|after| !after.starts_with(char::is_alphanumeric))
        };
        // A namespace can begin with the name, and the reverse.
        match words.iter().filter(|(word, _)| is_next(word)).min_by_key(|(word, _)| Reverse(word.len())) {
            Some((word, placeholder)) if !replaced.ends_with(char::is_alphanumeric) => {
                replaced += placeholder;
                rest = &rest[word.len()..];
            }
            Some(_) | None => {
                replaced.push(character);
                rest = &rest[character.len_utf8()..];
            }
        }
    }
    replaced
}
