//! [`InformerSpec`]: what an informer reads, and its settings.

use crate::cache::mutation_detector::MutationCheck;
use crate::guard::Quiet;
use informer_core::decode::Codec;
use informer_core::factory::Scope;
use informer_core::fifo::QueueKind;
use informer_core::informer::InformerConfig;
use informer_core::object::DecodeError;
use informer_core::reflector::{ListStrategy, Tuning};
use informer_core::saved::{Saved, SavedError};
use informer_core::selector::{FieldSelector, LabelSelector};
use informer_core::time::Duration;
use informer_core::{Object, Resource};
use std::any::{TypeId, type_name};
use std::fmt;

/// What an informer reads, and how. Two requests for the same type and scope must agree.
pub struct InformerSpec<T> {
    pub(crate) codec: Codec<T>,
    pub(crate) config: InformerConfig,
    pub(crate) resync: Duration,
    /// Which functions change the objects, in order; two closures of one place have one name, so with their types.
    pub(crate) transform: String,
    pub(crate) saved: Option<Saved<T>>,
    /// The form of what is saved, if it has a name of the user's.
    pub(crate) schema: Option<String>,
    pub(crate) mutations: Option<MutationCheck<T>>,
}

impl<T: Object> InformerSpec<T> {
    /// All objects of a type that has a resource of its own.
    #[allow(clippy::new_without_default)] // what it reads depends on the type; nobody wants it by default
    pub fn new() -> Self {
        const { assert!(!T::DYNAMIC, "this type stands for many resources: use InformerSpec::of(resource)") };
        InformerSpec::of(T::resource())
    }

    /// All objects of a resource, for a type that stands for many.
    pub fn of(resource: Resource) -> Self {
        let config = InformerConfig::new(resource.clone());
        let (codec, transform) = (Codec::new(resource), String::new());
        InformerSpec { codec, config, resync: Duration::ZERO, transform, saved: None, schema: None, mutations: None }
    }
}

impl<T: 'static> InformerSpec<T> {
    /// Everything that the machine can be told, in place of what was set before; the resource stays.
    pub fn configured(mut self, config: InformerConfig) -> Self {
        let resource = self.config.reflector.resource;
        self.config = config;
        self.config.reflector.resource = resource;
        self
    }

    /// Only the objects of one namespace.
    pub fn namespace(mut self, namespace: &str) -> Self {
        self.config.reflector.namespace = Some(namespace.to_string());
        self
    }

    /// Only the objects that `selector` selects. An object that leaves the selection is reported as deleted (C9).
    ///
    /// # Panics
    ///
    /// If the selector selects nothing: an informer over nothing is a mistake, and the server has no word for it.
    pub fn labels(mut self, selector: &LabelSelector) -> Self {
        let query = selector.to_query().expect("a selector that selects something");
        self.config.reflector.label_selector = Some(query).filter(|query| !query.is_empty());
        self
    }

    /// Only the objects that `selector` selects by their fields.
    pub fn fields(mut self, selector: &FieldSelector) -> Self {
        self.config.reflector.field_selector = Some(selector.to_query()).filter(|query| !query.is_empty());
        self
    }

    /// Repeats every object to the handlers in this period; at least a second. Never by default.
    pub fn resync(mut self, period: Duration) -> Self {
        self.resync = period;
        self
    }

    /// How the first state is read.
    pub fn strategy(mut self, strategy: ListStrategy) -> Self {
        self.config.reflector.strategy = strategy;
        self
    }

    /// Objects per page of a list; 0 asks for all at once. 500 by default.
    pub fn page_size(mut self, objects: u32) -> Self {
        self.config.reflector.page_size = objects;
        self
    }

    /// Watches ask for a time in [this, twice this]. 5 minutes by default.
    pub fn min_watch_timeout(mut self, timeout: Duration) -> Self {
        self.config.reflector.min_watch_timeout = timeout;
        self
    }

    /// Waits and bounds of the reflector.
    pub fn tuning(mut self, tuning: Tuning) -> Self {
        self.config.reflector.tuning = tuning;
        self
    }

    /// In which order the changes of a watch are applied. That of the wire by default.
    pub fn queue(mut self, queue: QueueKind) -> Self {
        self.config.queue = queue;
        self
    }

    /// A list with an object that does not decode fails as a whole, as in client-go.
    pub fn strict(mut self) -> Self {
        self.config.strict_decode = true;
        self
    }

    /// Changes each object before it is stored, also its type: once per object that the server sends. Keys, uids and
    /// versions stand beside the value, out of reach.
    ///
    /// ```
    /// use informer_core::{DynamicObject, Resource};
    /// use informer_runtime::informer::InformerSpec;
    ///
    /// let pods = InformerSpec::<DynamicObject>::of("pods".parse::<Resource>()?);
    /// let lean = pods.transform(|pod: DynamicObject| Ok(pod.without(&["metadata", "managedFields"])));
    /// # drop(lean);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Panics
    ///
    /// If a saved state or a check for mutations was given before: both are of the changed objects, so
    /// [`preloaded`](Self::preloaded) and [`check_mutations`](Self::check_mutations) come after.
    pub fn transform<U: 'static, F>(self, transform: F) -> InformerSpec<U>
    where
        F: Fn(T) -> Result<U, DecodeError> + Send + Sync + 'static,
    {
        assert!(self.saved.is_none(), "a saved state is of transformed objects: call preloaded() after transform()");
        assert!(
            self.mutations.is_none(),
            "a check is of transformed objects: call check_mutations() after transform()"
        );
        let transform = Quiet::new(transform);
        let transforms = format!("{} {} {:?};", self.transform, type_name::<F>(), TypeId::of::<F>());
        InformerSpec {
            codec: self.codec.map(move |object| {
                let transform = &*transform;
                transform(object)
            }),
            config: self.config,
            resync: self.resync,
            transform: transforms,
            saved: None,
            schema: self.schema,
            mutations: None,
        }
    }

    /// Looks for changes of cached objects, which a type with interior mutability allows; see [`crate::cache::mutation_detector`].
    pub fn check_mutations(mut self, check: MutationCheck<T>) -> Self {
        self.mutations = Some(check);
        self
    }

    /// Begins with the state of an earlier run, as [`InformerHandle::saved`] gave it: readers have it at once, and when the
    /// first list is complete, handlers are told of it as their initial state, then of what changed since, deletions
    /// included; then they are synced ([`informer_core::saved`] says more). Nothing is synced before that.
    ///
    /// The objects are as the transform left them: it is not run on them. An informer that is there already goes on with
    /// what it has. A state of another collection or form is an error where the informer is asked for:
    /// [`read_saved`](Self::read_saved) finds it before.
    pub fn preloaded(mut self, saved: Saved<T>) -> Self {
        self.saved = Some(saved);
        self
    }

    /// A name of one's own for the form in which objects are saved, in place of the name of their type. To be changed with
    /// the fields of the type, or with what the transform leaves of an object: what was saved before is then refused.
    pub fn schema(mut self, schema: &str) -> Self {
        self.schema = Some(schema.to_string());
        self
    }

    /// Reads the lines that [`Saved::lines`] of an earlier run of this informer gave, for [`preloaded`](Self::preloaded).
    /// `build` makes a value of its JSON. To be called when scope, transform and schema are set.
    ///
    /// ```
    /// use informer_core::{DynamicObject, Object, Resource};
    /// use informer_runtime::informer::InformerSpec;
    ///
    /// let pods = Resource::namespaced("", "v1", "pods", "Pod");
    /// let spec = InformerSpec::<DynamicObject>::of(pods.clone()).namespace("web");
    /// let text = r#"{"informerState":1,"of":"pods in namespace \"web\"","resourceVersion":"9","objects":0}"#;
    /// let spec = match spec.read_saved(text.lines(), |json| DynamicObject::decode(json.as_bytes(), &pods)) {
    ///     Ok(saved) => spec.preloaded(saved),
    ///     Err(error) => {
    ///         eprintln!("beginning without it: {error}");
    ///         spec
    ///     }
    /// };
    /// # drop(spec);
    /// ```
    ///
    /// # Errors
    ///
    /// [`SavedError`] says which line is of no use, or that it is the state of another collection or form, and of which.
    pub fn read_saved<'a>(
        &self,
        lines: impl IntoIterator<Item = &'a str>,
        build: impl FnMut(&str) -> Result<T, DecodeError>,
    ) -> Result<Saved<T>, SavedError> {
        let of = Scope::of(&self.config.reflector).to_string();
        Saved::read_as(&of, self.saved_as(), lines, build)
    }

    /// The name of the form in which objects are saved.
    pub(crate) fn saved_as(&self) -> &str {
        self.schema.as_deref().unwrap_or_else(|| type_name::<T>())
    }
}

impl<T> fmt::Debug for InformerSpec<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "informer of {}", self.config.reflector.resource)
    }
}
