//! The re-exports that release 8ed56230 added to those in `released_916ff16`. Never edit this list.
#![allow(unused_imports, deprecated)]

use informer_blocking::caching::{Shard as _, ShardError as _};
use informer_blocking::objects::ForeignProtobuf as _;
use informer_runtime::exports::caching::{Shard as _, ShardError as _};
use informer_runtime::exports::objects::ForeignProtobuf as _;
use informer_smol::caching::{Shard as _, ShardError as _};
use informer_smol::objects::ForeignProtobuf as _;
use informer_tokio::caching::{Shard as _, ShardError as _};
use informer_tokio::objects::ForeignProtobuf as _;
