//! [`FormerParent`]: the parent that a kept child was applied for. Another parent gets the child only once that one is gone.
//!
//! Such a child may have no owner reference, and its marker has only a uid. So a second annotation says where to find the
//! parent. It is a stored format.
//!
//! A child with `.outlive_parent()` gets the annotation `informer-child-parent` whenever it is written. It has the
//! format, and the parent's uid, API version, kind, plural and key. It is ignored unless the uid is that in
//! `informer-child`. A namespaced parent is looked up in the child's namespace.
//!
//! ```text
//! 1 0b5e2f0c-6d1a-4c57-9a0e-3f8f6f1d2c44 example.com/v1 Database databases shop/orders
//! ```

use super::marker::{ANNOTATION, Marker, PARENT_ANNOTATION};
use super::parent::Parent;
use crate::view::metadata;
use alloc::format;
use alloc::string::String;
use informer_core::object::{Key, Meta, Resource};
use serde_json::Value;

/// Where the server has a parent, if it still exists.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FormerParent {
    /// The parent's resource.
    pub resource: Resource,
    /// A namespaced parent is in its child's namespace, even if the child is a copy from another one.
    pub key: Key,
}

impl FormerParent {
    /// The annotation for the children of `parent`, which is an object of `resource`.
    pub(super) fn record(parent: &Parent, resource: &Resource) -> String {
        let owner = &parent.reference;
        format!("1 {} {} {} {} {}", owner.uid, owner.api_version, owner.kind, resource.plural, parent.key)
    }

    /// Reads the annotation of `child`. `None` unless it describes the parent with this `uid`.
    pub(super) fn of(child: &Value, uid: &str) -> Option<Self> {
        let record = metadata(child).annotation(PARENT_ANNOTATION)?;
        let mut parts = described(record, uid)?.splitn(4, ' ');
        let api_version = parts.next()?;
        let kind = parts.next()?;
        let plural = parts.next()?;
        let key: Key = parts.next()?.parse().ok()?;
        let (group, version) = api_version.split_once('/').unwrap_or(("", api_version));
        if ![group, version, plural].into_iter().all(is_path_segment) {
            return None;
        }
        let is_namespaced = !key.namespace().is_empty();
        let namespace = if is_namespaced { metadata(child).namespace()? } else { "" };
        let resource = Resource::dynamic(group, version, plural, kind, is_namespaced);
        Some(FormerParent { resource, key: Key::new(namespace, key.name()) })
    }
}

/// The uid of the parent of a kept child that does not say where to find that parent.
pub fn unlocated_parent(child: &impl Meta) -> Option<&str> {
    let uid = Marker::parse(child.annotation(ANNOTATION)?).filter(|marker| marker.keep)?.parent_uid;
    child.annotation(PARENT_ANNOTATION).and_then(|record| described(record, uid)).is_none().then_some(uid)
}

/// The name of the parent of `child`, whether or not it has an owner reference.
pub(crate) fn parent_name(child: &Value) -> Option<&str> {
    match metadata(child).controller() {
        Some(owner) => owner.name(),
        None => metadata(child).annotation(PARENT_ANNOTATION)?.rsplit([' ', '/']).next(),
    }
}

/// The name of the parent with this `uid`, if `child` has it in its annotation.
pub(super) fn recorded_name<'a>(child: &'a impl Meta, uid: &str) -> Option<&'a str> {
    described(child.annotation(PARENT_ANNOTATION)?, uid)?.rsplit([' ', '/']).next()
}

/// What follows the uid. A release that does not write the annotation leaves it outdated when it adopts the child.
fn described<'a>(record: &'a str, uid: &str) -> Option<&'a str> {
    record.strip_prefix("1 ")?.strip_prefix(uid)?.strip_prefix(' ')
}

/// Any client that can edit the child can write the annotation, which becomes part of a URL.
fn is_path_segment(text: &str) -> bool {
    !text.starts_with('.')
        && text.chars().all(|character| character.is_ascii_alphanumeric() || ".-".contains(character))
}
