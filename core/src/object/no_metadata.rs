//! [`NoMetadata`]: makes it a compile error to read the metadata of a projection that has none.

use super::{Identity, Meta, Object, OwnerRef};
use core::iter::Empty;
use core::marker::PhantomData;

/// The metadata of the projection `T`, which keeps none. Empty metadata would make a selector match nothing, and hide a deletion.
pub struct NoMetadata<T>(pub PhantomData<fn() -> T>);

impl<T: Object> NoMetadata<T> {
    fn reject<R>() -> R {
        // The condition depends on `T`, so that it is evaluated only in a program that reads the metadata.
        const {
            assert!(
                T::PROJECTION.is_none(),
                "this use of a projection reads its metadata: remove `without metadata`, and add the field \
                 `metadata: LossyObjectMeta`"
            );
        }
        unreachable!("only projections have this type of metadata")
    }
}

impl<T: Object> Meta for NoMetadata<T> {
    fn generation(&self) -> Option<i64> {
        Self::reject()
    }

    fn is_terminating(&self) -> bool {
        Self::reject()
    }

    fn shows_termination(&self) -> bool {
        false
    }

    fn label(&self, _: &str) -> Option<&str> {
        Self::reject()
    }

    fn labels(&self) -> impl Iterator<Item = (&str, &str)> {
        Self::reject::<Empty<_>>()
    }

    fn annotation(&self, _: &str) -> Option<&str> {
        Self::reject()
    }

    fn annotations(&self) -> impl Iterator<Item = (&str, &str)> {
        Self::reject::<Empty<_>>()
    }

    fn finalizers(&self) -> impl Iterator<Item = &str> {
        Self::reject::<Empty<_>>()
    }

    fn owners(&self) -> impl Iterator<Item = OwnerRef<'_>> {
        Self::reject::<Empty<_>>()
    }

    fn identity(&self) -> Option<Identity<'_>> {
        Self::reject()
    }
}
