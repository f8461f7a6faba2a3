//! [`Obj::of`]: a handle to an object that did not come from an informer, such as the response to a write.

use super::{ContentHash, DynamicObject, Key, Meta, Obj, Object, Uid, Version};
use core::any::Any;

impl<T: Object> Obj<T> {
    /// Creates a handle with the key, uid and version in the value's metadata. `None` if [`Meta::identity`] gives no
    /// name or no version.
    ///
    /// ```
    /// # mod informer_tokio { pub use informer_core::{DynamicObject, Obj, Object, Resource}; }
    /// use informer_tokio::{DynamicObject, Obj, Object, Resource};
    ///
    /// let pods = Resource::namespaced("", "v1", "pods", "Pod");
    /// let json = br#"{"metadata": {"namespace": "web", "name": "a", "uid": "u", "resourceVersion": "7"}}"#;
    /// let pod = Obj::of(DynamicObject::decode(json, &pods).unwrap()).unwrap();
    /// assert_eq!(format!("{pod:?}"), "web/a@7");
    ///
    /// let new = br#"{"metadata": {"namespace": "web", "name": "b"}}"#;
    /// assert!(Obj::of(DynamicObject::decode(new, &pods).unwrap()).is_none(), "it was never stored");
    /// ```
    pub fn of(value: T) -> Option<Self> {
        let identity = value.metadata().identity()?;
        if identity.name.is_empty() || identity.resource_version.is_empty() {
            return None;
        }
        let key = Key::new(identity.namespace, identity.name);
        let uid = Uid::new(identity.uid);
        let version = Version::new(identity.resource_version);
        // A `DynamicObject` still has its JSON, so a list after a preload can recognise it.
        let dynamic = (&value as &dyn Any).downcast_ref::<DynamicObject>();
        let hash = dynamic.and_then(|object| ContentHash::of_json(object.json(), object.api_version()));
        Some(Obj::made(0, "", key.as_str(), uid.borrowed(), version.as_str(), hash, value))
    }
}
