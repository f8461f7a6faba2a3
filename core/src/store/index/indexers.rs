//! The set of index functions that a store uses at one time.

use super::def::{IndexDef, IndexedBy};
use super::value::Values;
use crate::object::Obj;
use alloc::format;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::fmt;
use smallvec::SmallVec;

/// The values of an object in each index whose function computes some.
pub(crate) type AllValues = SmallVec<Values, 2>;

/// The index functions of one informer at one time. Cheap to clone.
pub struct Indexers<T> {
    pub(crate) generation: u64,
    pub(crate) list: Arc<[IndexDef<T>]>,
}

impl<T> Clone for Indexers<T> {
    fn clone(&self) -> Self {
        Indexers { generation: self.generation, list: self.list.clone() }
    }
}

impl<T> Indexers<T> {
    /// Returns the functions, so that the caller can drop them one at a time. They may have captured user values.
    pub fn into_functions(self) -> impl Iterator<Item = IndexDef<T>> {
        let functions = self.list.to_vec();
        drop(self.list); // drops no function, because `functions` holds a clone of each
        functions.into_iter()
    }

    /// Appends the values of each computed index to `values`, which must be empty. If a function panics, `values` holds
    /// the results of the earlier ones.
    pub(crate) fn values(&self, object: &Obj<T>, values: &mut AllValues) {
        for index in self.list.iter() {
            if is_computed(index) {
                values.push(index.values(object));
            }
        }
    }

    /// Passes the values that the index `name` has for `object` to `found`.
    pub(crate) fn visit_values(&self, name: &str, object: &Obj<T>, found: &mut dyn FnMut(&str)) {
        for index in self.list.iter().filter(|index| index.name() == name) {
            if index.is_by_namespace() {
                found(object.key().namespace());
            }
            for value in index.values(object).iter() {
                found(value.as_str());
            }
        }
    }

    /// The quarantine reason for a panic in [`values`](Self::values). The length of `values` identifies the index.
    pub(crate) fn panicked(&self, values: &AllValues, panic: &str) -> String {
        let mut names = Vec::new();
        for index in self.list.iter() {
            if is_computed(index) {
                names.push(index.name());
            }
        }
        let index = names.get(values.len()).copied().unwrap_or_default();
        format!("the function of index {index:?} panicked: {panic}")
    }

    /// Whether any index needs its function called. False if the store reads all values from the key.
    pub(crate) fn run_user_code(&self) -> bool {
        self.list.iter().any(is_computed)
    }
}

/// True if the index needs its function, as all but the namespace index do. An iterator with this filter would compile a
/// dozen functions for each `T`.
fn is_computed<T>(index: &IndexDef<T>) -> bool {
    *index.source() != IndexedBy::Namespace
}

impl<T> fmt::Debug for Indexers<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.list.iter()).finish()
    }
}
