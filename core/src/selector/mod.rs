//! Label and field selectors.
//!
//! A selector means the same in a request as in memory. The parser accepts what the API server accepts, and a printed
//! selector parses to the same value. Invalid input is an error, never a selector that matches everything.
//!
//! ```
//! use informer_core::selector::LabelSelector;
//! use informer_core::LossyObjectMeta;
//!
//! let selector: LabelSelector = "app=web, tier notin (cache), !legacy".parse()?;
//! assert_eq!(selector.to_string(), "app=web,!legacy,tier notin (cache)");
//!
//! let labelled = |pairs: &[(&str, &str)]| LossyObjectMeta {
//!     labels: pairs.iter().map(|(name, value)| (name.to_string(), value.to_string())).collect(),
//!     ..LossyObjectMeta::default()
//! };
//! assert!(selector.matches(&labelled(&[("app", "web")]))); // an absent `tier` is not `cache`
//! assert!(!selector.matches(&labelled(&[("app", "web"), ("legacy", "")]))); // an empty value is a value
//!
//! let error = "app=web,tier=a=b".parse::<LabelSelector>().unwrap_err();
//! assert_eq!(
//!     error.to_string(),
//!     r#"label selector "app=web,tier=a=b": found "=" at byte 14, expected "," or the end"#
//! );
//! # Ok::<(), informer_core::selector::SelectorError>(())
//! ```
//!
//! When an object stops matching an informer's selector, the server reports it as deleted although it still exists. The
//! notification carries the object as the server sent it with that event.

mod error;
mod field;
mod label;
mod lexer;
mod shard;
#[cfg(feature = "k8s-openapi")]
mod structured;
mod syntax;

pub use error::{Expected, LabelError, LabelPart, MatchesNothing, SelectorError, SelectorProblem};
pub use field::{FieldRequirement, FieldSelector};
pub use label::{LabelSelector, LabelTest, Requirement};
pub use shard::{Shard, ShardBy, ShardError};
pub use syntax::is_subdomain;
