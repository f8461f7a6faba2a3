//! The set of index functions that a store uses at one time.

use super::def::{IndexDef, Source};
use super::value::Values;
use crate::object::Obj;
use alloc::format;
use alloc::string::String;
use alloc::sync::Arc;
use core::fmt;
use smallvec::SmallVec;

/// The values of an object in each index whose function computes some.
pub(crate) type AllValues = SmallVec<[Values; 2]>;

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
    /// Each function, for who drops them one by one: what they have captured is the user's.
    pub fn into_functions(self) -> impl Iterator<Item = IndexDef<T>> {
        let functions = self.list.to_vec();
        drop(self.list); // all in one, but never the last of any
        functions.into_iter()
    }

    /// Those whose functions compute values: the others the store reads from the key.
    fn computed(&self) -> impl Iterator<Item = &IndexDef<T>> {
        self.list.iter().filter(|index| *index.source() != Source::Namespace)
    }

    /// Computes into `values`, which is empty, what the store cannot read from the key. If a function panics, those of the
    /// indexes before it are there.
    pub(crate) fn values(&self, object: &Obj<T>, values: &mut AllValues) {
        for index in self.computed() {
            values.push(index.values(object));
        }
    }

    /// Why the object is put aside whose [`values`](Self::values) ended there with a panic.
    pub(crate) fn panicked(&self, values: &AllValues, panic: &str) -> String {
        let index = self.computed().nth(values.len()).map(IndexDef::name).unwrap_or_default();
        format!("the function of index {index:?} panicked: {panic}")
    }

    /// False if the store reads all values from the key.
    pub(crate) fn run_user_code(&self) -> bool {
        self.computed().next().is_some()
    }
}

impl<T> fmt::Debug for Indexers<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.list.iter()).finish()
    }
}
