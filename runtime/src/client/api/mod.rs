//! The API client without its transport: what is sent, when it is retried, and how a response is decoded.
//!
//! Each verb builds an [`Operation`], which an adapter's `Client::execute` sends.

pub mod adapter;
pub(crate) mod altered_caches;
pub(crate) mod body;
mod call;
mod condition;
mod delete_options;
mod deletion;
mod discovery;
pub(crate) mod event;
mod event_limit;
mod event_queue;
pub(crate) mod execution;
pub(crate) mod finalizer;
mod list;
mod metadata_only;
mod operation;
mod options;
mod outgoing;
pub(crate) mod pager;
mod path;
pub(crate) mod plan_hook;
pub(crate) mod projection;
mod refused;
pub(crate) mod report;
pub(crate) mod request;
mod response;
mod scale;
pub(crate) mod scope;
pub(crate) mod settings;
pub(crate) mod tracked_write;
mod update;
mod verbs;

pub use crate::base::error::{ApiError, StatusCause};
pub use call::{Call, MAX_ANSWER};
pub use condition::set_condition;
pub use delete_options::{DeleteOptions, Preconditions, PropagationPolicy};
pub use deletion::Deletion;
pub use discovery::{ApiResource, Discovery, DiscoveryFailure, ResolveError};
#[cfg(feature = "operator")]
pub(crate) use event::micro_time;
pub use list::{ListOptions, ObjectList};
pub use operation::Operation;
pub use options::{FieldValidation, PatchType};
pub use report::{RequestHook, RequestReport, Written};
pub use request::ApiRequest;
pub use scale::Scale;
pub(crate) use scope::current as current_scope;
pub use scope::{RequestScope, with_scope};
pub use settings::DEFAULT_TIMEOUT;
#[cfg(feature = "operator")]
pub(crate) use tracked_write::{Binding, WriteCallback, WriteOutcome, WriteTarget};

#[cfg(test)]
mod tests;
