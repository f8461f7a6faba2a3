//! The re-exports that release 916ff16 added to those in `released_d515ad4`. Never edit this list.
#![allow(unused_imports, deprecated)]

use informer_blocking::objects::parse_quantity as _;
use informer_runtime::exports::objects::parse_quantity as _;
use informer_smol::objects::parse_quantity as _;
use informer_tokio::objects::parse_quantity as _;
