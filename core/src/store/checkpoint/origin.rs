//! Identifies the collection and the type that a saved state belongs to.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use serde::{Deserialize, Serialize};

/// What the informer that saved a state was watching. The field names are part of the stored format.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Origin {
    /// Empty for the core group.
    pub(crate) group: String,
    pub(crate) version: String,
    pub(crate) resource: String,
    /// Sorted; empty for all namespaces.
    pub(crate) namespaces: Vec<String>,
    /// Empty for no selector.
    pub(crate) label_selector: String,
    /// Empty for no selector.
    pub(crate) field_selector: String,
}

impl Origin {
    /// Describes the collection, as in `pods in namespace "web"`. It is saved as the `of` field of the file header. Files
    /// that have no `origin` field are matched by this string, so its format must not change.
    pub(super) fn label(&self) -> String {
        let mut label = self.resource.clone();
        if !self.group.is_empty() {
            label += &format!(".{}", self.group);
        }
        match self.namespaces.as_slice() {
            [] => {}
            [one] => label += &format!(" in namespace {one:?}"),
            several => label += &format!(" in namespaces {:?}", several.join(",")),
        }
        for (name, selector) in [("labels", &self.label_selector), ("fields", &self.field_selector)] {
            if !selector.is_empty() {
                label += &format!(" with {name} {selector:?}");
            }
        }
        label
    }

    /// The label for an error message, plus the API version if it differs from `other`'s.
    pub(super) fn describe_against(&self, other: &Origin) -> String {
        if self.version == other.version {
            self.label()
        } else {
            format!("{} (API version {})", self.label(), self.version)
        }
    }
}

/// True if two Rust type names differ at most in their module paths, as `a::List<b::Pod>` and `List<c::Pod>` do.
pub(super) fn same_type_name(a: &str, b: &str) -> bool {
    fn without_paths(name: &str) -> impl Iterator<Item = &str> {
        let paths = name.split_inclusive(|c: char| "<>()[],;& ".contains(c));
        // Earlier releases saved `LossyObjectMeta` as `ObjectMeta`, so remove `Lossy` before comparing.
        let paths = paths.map(|path| path.strip_prefix("informer_core::object::meta::Lossy").unwrap_or(path));
        paths.filter_map(|path| path.rsplit("::").next())
    }
    without_paths(a).eq(without_paths(b))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn metadata_type_matches_the_name_that_earlier_releases_saved() {
        let current = core::any::type_name::<Option<crate::LossyObjectMeta>>();
        assert!(same_type_name("core::option::Option<informer_core::object::meta::ObjectMeta>", current));
    }

    #[test]
    fn type_names_are_compared_without_module_paths() {
        assert!(same_type_name("a::List<(b::Pod, u8)>", "List<(main::{{closure}}::Pod, u8)>"));
        assert!(!same_type_name("a::List<b::Pod>", "a::Set<b::Pod>"));
        assert!(!same_type_name("a::List<b::Pod>", "a::List<b::Node>"));
    }
}
