//! Index definitions and their errors.

use super::value::{IndexValues, ValueText, ValueType, Values};
use crate::object::{Key, Meta, Obj, Object};
use alloc::format;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::{fmt, hint};

/// The name of the namespace index, as in client-go.
pub const NAMESPACE: &str = "namespace";

/// The prefix of a label index's name. The label's key follows it.
pub const LABEL_PREFIX: &str = "label:";

type Compute<T> = dyn Fn(&Obj<T>) -> Values + Send + Sync;

/// How an index computes the values of an object.
enum Function<T> {
    /// No function is needed, because the store reads the namespace from the key.
    Nothing,
    /// Borrows a label's value from the object. `any` only touches the labels, to prefetch them.
    Label {
        read: for<'a> fn(&'a T, &str) -> Option<&'a str>,
        any: fn(&T) -> bool,
    },
    Made(Arc<Compute<T>>),
}

impl<T> Clone for Function<T> {
    fn clone(&self) -> Self {
        match self {
            Function::Nothing => Function::Nothing,
            Function::Label { read, any } => Function::Label { read: *read, any: *any },
            Function::Made(function) => Function::Made(function.clone()),
        }
    }
}

/// An object's values in one index. A label's value is borrowed from the object.
pub(crate) enum ValuesRef<'a> {
    One(Option<&'a str>),
    Made(Values),
}

/// Where the values of an index come from. Listers use the two kinds whose meaning they know.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum IndexedBy {
    /// A user-defined function.
    Function,
    /// The namespace in the key. It needs no function and does not change while the object exists.
    Namespace,
    /// The label of this name.
    Label(Arc<str>),
}

/// A named index function.
#[doc(alias = "IndexFunc")]
pub struct IndexDef<T> {
    name: Arc<str>,
    source: IndexedBy,
    value_type: ValueType,
    function: Function<T>,
}

impl<T> Clone for IndexDef<T> {
    fn clone(&self) -> Self {
        IndexDef {
            name: self.name.clone(),
            source: self.source.clone(),
            value_type: self.value_type,
            function: self.function.clone(),
        }
    }
}

impl<T> IndexDef<T> {
    /// An index called `name` over what `function` returns.
    ///
    /// The function cannot fail and must depend only on the object. It runs once per version, when that version is
    /// decoded.
    pub fn new<V: IndexValues>(name: &str, function: impl Fn(&Obj<T>) -> V + Send + Sync + 'static) -> Self {
        IndexDef {
            name: name.into(),
            source: IndexedBy::Function,
            value_type: ValueType::of::<V::Value>(),
            function: Function::Made(Arc::new(move |object| function(object).into_values())),
        }
    }

    /// The index of namespaces, called [`NAMESPACE`]; a cluster-scoped object has the value `""`. Listers of one
    /// namespace use it.
    #[doc(alias = "MetaNamespaceIndexFunc")]
    pub fn namespace() -> Self {
        IndexDef {
            name: NAMESPACE.into(),
            source: IndexedBy::Namespace,
            value_type: ValueType::of::<String>(),
            function: Function::Nothing,
        }
    }

    /// The name.
    pub fn name(&self) -> &str {
        &self.name
    }

    pub(crate) fn shared_name(&self) -> Arc<str> {
        self.name.clone()
    }

    pub(crate) fn source(&self) -> &IndexedBy {
        &self.source
    }

    pub(crate) fn is_by_namespace(&self) -> bool {
        self.source == IndexedBy::Namespace
    }

    pub(crate) fn value_type(&self) -> ValueType {
        self.value_type
    }

    /// Computes the object's values. Empty for the namespace index, which reads the key.
    pub(crate) fn values(&self, object: &Obj<T>) -> Values {
        match self.borrow_values(object) {
            ValuesRef::One(value) => value.into_iter().map(ValueText::from).collect(),
            ValuesRef::Made(values) => values,
        }
    }

    /// Like [`values`](Self::values), but borrows a label's value instead of copying it.
    pub(crate) fn borrow_values<'a>(&self, object: &'a Obj<T>) -> ValuesRef<'a> {
        match (&self.function, &self.source) {
            (Function::Label { read, .. }, IndexedBy::Label(label)) => ValuesRef::One(read(object, label)),
            (Function::Made(function), _) => ValuesRef::Made(function(object)),
            (Function::Nothing | Function::Label { .. }, _) => ValuesRef::One(None),
        }
    }

    /// Prefetches the object's labels into the CPU cache. It does almost nothing else, so the memory reads of a loop
    /// over many objects overlap.
    pub(crate) fn warm(&self, object: &Obj<T>) {
        if let Function::Label { any, .. } = &self.function {
            hint::black_box(any(object));
        }
    }
}

impl<T: Object> IndexDef<T> {
    /// An index named `label:<name>` over one label. Objects without the label have no value. Selectors use it
    /// automatically: existence, equality, `in`, `>` and `<` then take time proportional to the result (or a full scan,
    /// if more than 4,096 distinct numbers match). Negative requirements are checked on each remaining candidate. The
    /// index never changes a result.
    ///
    /// ```
    /// use informer_core::decode::Codec;
    /// use informer_core::lister::Lister;
    /// use informer_core::store::{IndexDef, Store};
    /// use informer_core::{DynamicObject, Key, Obj, Resource, Uid, Version};
    ///
    /// let codec = Codec::<DynamicObject>::new(Resource::namespaced("", "v1", "pods", "Pod"));
    /// let mut store = Store::new(7);
    /// store.add_index(IndexDef::label("app")).unwrap();
    /// let pod = codec.build(br#"{"metadata":{"labels":{"app":"shop"}}}"#).unwrap();
    /// store.upsert(Obj::new(Key::new("web", "a"), Uid::new("u"), Version::new("1"), pod));
    ///
    /// let selector = "app in (shop, blog)".parse().unwrap();
    /// assert_eq!(Lister::new(&store).matching(&selector).count(), 1); // by the index
    /// assert_eq!(store.by_index("label:app", "shop").unwrap().len(), 1);
    /// ```
    pub fn label(label: &str) -> Self {
        IndexDef {
            name: format!("{LABEL_PREFIX}{label}").into(),
            source: IndexedBy::Label(label.into()),
            value_type: ValueType::of::<String>(),
            function: Function::Label {
                read: |object, label| object.metadata().label(label),
                any: |object| object.metadata().labels().next().is_some(),
            },
        }
    }
}

impl<T> fmt::Debug for IndexDef<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "index {:?}", self.name)
    }
}

/// Why an index could not be added or read.
#[derive(Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum IndexError {
    /// An index with this name already exists. It is unchanged.
    Exists(String),
    /// There is no index of this name.
    Unknown {
        /// The requested name.
        index: String,
        /// The names of the indexes that exist.
        existing: Vec<String>,
    },
    /// The values of this index are of another type.
    OtherType {
        /// The name of the index.
        index: String,
        /// The type of its values.
        holds: &'static str,
        /// The requested type.
        asked: &'static str,
    },
    /// The new index's function panicked on a cached object. The index was not added.
    Panicked {
        /// The name of the index.
        index: String,
        /// The object.
        key: Key,
        /// The panic message.
        reason: String,
    },
}

impl fmt::Display for IndexError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            IndexError::Exists(name) => write!(f, "there is an index {name:?} already: pick another name"),
            IndexError::Unknown { index, existing } => {
                write!(f, "there is no index {index:?}: add it to the informer first, or use one of {existing:?}")
            }
            IndexError::OtherType { index, holds, asked } => write!(
                f,
                "index {index:?} holds values of type {holds}, not {asked}: ask for that type, or for String, which reads \
                 every index"
            ),
            IndexError::Panicked { index, key, reason } => {
                write!(f, "the function of index {index:?} panicked on {key}: {reason}; it must handle every object")
            }
        }
    }
}

crate::debug_is_display!(IndexError);

impl core::error::Error for IndexError {}
