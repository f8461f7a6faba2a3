//! [`GuessedValues`]: the index values of an object that does not decode.
//!
//! No index has such an object, so a read of an index would report it as absent. The parts of the object that fit its type
//! usually include the indexed field, and show which reads have to fail. Any other read stays possible.

use super::index::Indexers;
use crate::object::Obj;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;

/// The values in each index that existed when the object was received.
#[derive(Default)]
pub(crate) struct GuessedValues(Vec<(Arc<str>, Vec<String>)>);

impl GuessedValues {
    /// Runs the index functions on the approximation of an object. Without one, it has no values.
    pub(crate) fn of<T>(indexers: &Indexers<T>, approximation: Option<&Obj<T>>) -> Self {
        let mut indexes = Vec::new();
        for index in indexers.list.iter() {
            let mut values = Vec::new();
            if let Some(object) = approximation {
                indexers.visit_values(index.name(), object, &mut |value| values.push(value.into()));
            }
            indexes.push((index.shared_name(), values));
        }
        GuessedValues(indexes)
    }

    /// `None` if no guess was made for this index.
    pub(super) fn get(&self, index: &str) -> Option<&[String]> {
        self.0.iter().find(|(name, _)| **name == *index).map(|(_, values)| values.as_slice())
    }
}
