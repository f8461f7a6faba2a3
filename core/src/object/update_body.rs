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
/// The client decodes the stored object as this type, to learn what the program has changed.
#[diagnostic::on_unimplemented(
    message = "`{Self}` cannot be the body of an update, because the client cannot find out which fields it lacks",
    note = "derive both `Serialize` and `Deserialize`, and pass a `&T`, not a `&&T`",
    note = "to replace the whole object with exactly this value, pass `&serde_json::json!(value)`"
)]
pub trait UpdateBody: Serialize {
    /// The type that serializes as this one does.
    #[doc(hidden)]
    type Owned: Serialize + DeserializeOwned + 'static;
}

#[diagnostic::do_not_recommend]
impl<B: Serialize + DeserializeOwned + 'static> UpdateBody for B {
    type Owned = B;
}

impl<T: Serialize + DeserializeOwned + 'static> UpdateBody for Obj<T> {
    type Owned = T;
}

impl UpdateBody for RawValue {
    type Owned = Value;
}

/// Wrappers that serialize as their contents do.
const WRAPPERS: [&str; 6] = ["::Box", "::Arc", "::Rc", "::Compact", "::Foreign", "::ForeignProtobuf"];

/// How much of an object the type of a body can hold.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BodyKind {
    /// Plain JSON, which is sent as written.
    Json,
    /// A dynamic object, which holds everything that the server has sent.
    Dynamic,
    /// A type of any version of `k8s-openapi`. It lacks only the fields of a newer server.
    OpenApi,
    /// Any other type.
    Own,
}

impl BodyKind {
    /// The kind of the type with this name. Only the name identifies the types of other crates.
    pub fn of_type(name: &str) -> Self {
        let wrapped = name.strip_suffix('>').and_then(|name| name.split_once('<'));
        if let Some((_, inner)) = wrapped.filter(|(outer, _)| WRAPPERS.iter().any(|wrapper| outer.ends_with(wrapper))) {
            return BodyKind::of_type(inner);
        }
        let plain = [
            type_name::<Value>(),
            type_name::<RawValue>(),
            type_name::<Map<String, Value>>(),
            type_name::<BTreeMap<String, Value>>(),
        ];
        if plain.contains(&name) {
            BodyKind::Json
        } else if [type_name::<DynamicObject>(), "kube_core::dynamic::DynamicObject"].contains(&name) {
            BodyKind::Dynamic
        } else if name.starts_with("k8s_openapi::") {
            BodyKind::OpenApi
        } else {
            BodyKind::Own
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::object::{Foreign, Metadata};
    use alloc::boxed::Box;
    use alloc::sync::Arc;
    use k8s_openapi::api::core::v1::Pod;

    #[test]
    fn wrapper_has_the_kind_of_its_contents_unless_it_is_the_programs_own() {
        struct Own<T>(T);
        for (name, kind) in [
            (type_name::<Pod>(), BodyKind::OpenApi),
            (type_name::<Arc<Foreign<Pod>>>(), BodyKind::OpenApi),
            (type_name::<Box<RawValue>>(), BodyKind::Json),
            (type_name::<Box<DynamicObject>>(), BodyKind::Dynamic),
            (type_name::<Own<Pod>>(), BodyKind::Own),
            (type_name::<Own<Value>>(), BodyKind::Own),
            (type_name::<Foreign<Metadata>>(), BodyKind::Own),
        ] {
            assert_eq!(BodyKind::of_type(name), kind, "{name}");
        }
    }
}
