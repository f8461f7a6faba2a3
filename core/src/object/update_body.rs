//! [`UpdateBody`]: a value that can replace an object on the server.

use super::{DynamicObject, Obj};
use alloc::collections::BTreeMap;
use alloc::string::String;
use core::any::type_name;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::value::RawValue;
use serde_json::{Map, Value};

/// The body of an update: any type that is both `Serialize` and `Deserialize`, an [`Obj`] of one, or a `RawValue`.
///
/// The client decodes the stored object as this type, to learn which of its fields the type lacks.
#[diagnostic::on_unimplemented(
    message = "`{Self}` cannot be the body of an update, because the client cannot find out which fields it lacks",
    note = "derive both `Serialize` and `Deserialize`, and pass a `&T`, not a `&&T`",
    note = "to replace the whole object with exactly this value, pass `&serde_json::json!(value)`"
)]
pub trait UpdateBody: Serialize {
    /// The type that serializes as this one does.
    #[doc(hidden)]
    type Owned: Serialize + DeserializeOwned;
}

#[diagnostic::do_not_recommend]
impl<B: Serialize + DeserializeOwned> UpdateBody for B {
    type Owned = B;
}

impl<T: Serialize + DeserializeOwned> UpdateBody for Obj<T> {
    type Owned = T;
}

impl UpdateBody for RawValue {
    type Owned = Value;
}

/// Wrappers that serialize as their contents do.
const WRAPPERS: [&str; 6] = ["::Box", "::Arc", "::Rc", "::Compact", "::Foreign", "::ForeignProtobuf"];

/// True if the type of this name is plain JSON, a dynamic object, or a type of any version of `k8s-openapi`.
///
/// Only the name identifies types of other crates. One that is not recognized costs an update one more request.
pub fn is_sent_as_written(name: &str) -> bool {
    let wrapped = name.strip_suffix('>').and_then(|name| name.split_once('<'));
    if let Some((_, inner)) = wrapped.filter(|(outer, _)| WRAPPERS.iter().any(|wrapper| outer.ends_with(wrapper))) {
        return is_sent_as_written(inner);
    }
    let untyped = [
        type_name::<Value>(),
        type_name::<RawValue>(),
        type_name::<Map<String, Value>>(),
        type_name::<BTreeMap<String, Value>>(),
        type_name::<DynamicObject>(),
        "kube_core::dynamic::DynamicObject",
    ];
    name.starts_with("k8s_openapi::") || untyped.contains(&name)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::object::{Foreign, Metadata};
    use alloc::boxed::Box;
    use alloc::sync::Arc;
    use k8s_openapi::api::core::v1::Pod;

    #[test]
    fn only_whole_objects_and_their_wrappers_are_sent_as_written() {
        struct Own<T>(T);
        for name in [type_name::<Pod>(), type_name::<Arc<Foreign<Pod>>>(), type_name::<Box<RawValue>>()] {
            assert!(is_sent_as_written(name), "{name}");
        }
        for name in [type_name::<Own<Pod>>(), type_name::<Own<Value>>(), type_name::<Foreign<Metadata>>()] {
            assert!(!is_sent_as_written(name), "{name}");
        }
    }
}
