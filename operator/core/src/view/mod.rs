//! Typed, borrowed views of the JSON of Kubernetes objects. A misspelt accessor does not compile, whereas a misspelt index
//! reads as null.
//!
//! A view is one reference, and can be made of any value. The type of an accessor says how it reads a member that is absent,
//! null or of another type:
//!
//! | Type | Reads that as |
//! |---|---|
//! | `&str`, `i64`, `bool` | `""`, 0, false |
//! | `Option<_>` | `None`, which differs from an empty string and from 0 |
//! | [`Items`] | No items |
//! | Another view | A view whose members are all absent |

/// Defines a view, and an accessor for each line `name: type = path;`.
macro_rules! view {
    ($(#[$doc:meta])* $view:ident { $($(#[$member_doc:meta])* $name:ident: $type:ty = $($path:literal)/+;)* }) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub(crate) struct $view<'a>(pub(crate) &'a serde_json::Value);

        impl<'a> $crate::view::Read<'a> for $view<'a> {
            fn read(value: &'a serde_json::Value) -> Self {
                $view(value)
            }
        }

        impl<'a> $view<'a> {
            $($(#[$member_doc])* pub(crate) fn $name(self) -> $type {
                $crate::view::Read::read(&self.0$([$path])+)
            })*
        }
    };
}

mod claim;
mod condition;
mod metadata;
mod pod;
#[cfg(test)]
mod tests;
mod workload;

pub(crate) use claim::ClaimView;
pub(crate) use condition::{ConditionView, Conditions, condition, conditions};
pub(crate) use metadata::{FieldsEntry, MetadataView, OwnerView, metadata, type_of};
pub(crate) use pod::{ContainerStatusView, ContainerView, PodView};
pub(crate) use workload::WorkloadView;

use super::json::{items, text};
use core::{iter, slice};
use informer_core::__private::wire::rfc3339_seconds;
use serde_json::Value;

/// The items of a list, each as a view.
pub(crate) type Items<'a, View> = iter::Map<slice::Iter<'a, Value>, fn(&'a Value) -> View>;

/// The type of an accessor.
trait Read<'a> {
    fn read(value: &'a Value) -> Self;
}

macro_rules! read {
    ($($type:ty = $read:expr;)*) => {
        $(impl<'a> Read<'a> for $type {
            fn read(value: &'a Value) -> Self {
                $read(value)
            }
        })*
    };
}

read! {
    &'a Value = core::convert::identity;
    &'a [Value] = items;
    &'a str = text;
    i64 = |value: &Value| value.as_i64().unwrap_or(0);
    bool = |value: &Value| *value == true;
    Option<&'a str> = Value::as_str;
    Option<i64> = Value::as_i64;
    Option<u64> = Value::as_u64;
    Option<bool> = Value::as_bool;
}

impl<'a, View: Read<'a>> Read<'a> for Items<'a, View> {
    fn read(value: &'a Value) -> Self {
        items(value).iter().map(View::read)
    }
}

view! {
    /// A time in the format of RFC 3339.
    Timestamp {}
}

impl<'a> Timestamp<'a> {
    pub(crate) fn text(self) -> Option<&'a str> {
        self.0.as_str()
    }

    /// The Unix time.
    pub(crate) fn seconds(self) -> Option<u64> {
        rfc3339_seconds(self.text()?)
    }

    /// The seconds until the Unix time `now`, or 0 if there is no time.
    pub(crate) fn age(self, now: u64) -> u64 {
        self.seconds().map_or(0, |time| now.saturating_sub(time))
    }
}
