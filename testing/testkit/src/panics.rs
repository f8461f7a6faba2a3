//! [`Panic`]: a panic of a reconciler, predicate, mapper or handler, which the library has caught.

use informer_runtime::__private::{PanicSite, take_panics};
use informer_runtime::informers::factory::FactoryCore;
use informer_runtime::operators::testing;
use std::any::Any;
use std::fmt;

#[derive(Clone, Debug)]
pub(crate) struct Panic {
    pub(crate) site: PanicSite,
    text: String,
}

/// The panics in a factory and its shards since the last call.
pub(crate) fn take(factory: &FactoryCore) -> Vec<Panic> {
    testing::with_shards(factory, take_panics).into_iter().map(|(site, text)| Panic { site, text }).collect()
}

/// The message in the payload of a panic.
pub(crate) fn message(payload: &(dyn Any + Send)) -> &str {
    let message = payload.downcast_ref::<String>().map(String::as_str).or(payload.downcast_ref::<&str>().copied());
    message.unwrap_or("no message")
}

impl fmt::Display for Panic {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Panic { site, text } = self;
        let Some(handler) = &site.handler else { return write!(f, "a reconcile panicked: {text}") };
        match handler.strip_prefix("controller source ") {
            Some(resource) => write!(f, "a predicate or mapper of {resource} panicked: {text}"),
            None => write!(f, "the handler {handler} panicked: {text}"),
        }
    }
}
