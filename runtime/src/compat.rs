//! The module paths of earlier releases. Only re-exports belong here.

#[doc(hidden)]
pub mod acknowledged {
    pub use crate::events::acked::{Item, ItemOptions, ItemSource, Items, NextItem};
}

#[doc(hidden)]
pub mod addresses {
    pub use crate::transport::connect::{MAX_ADDRESSES, Refusals, shares};
}

#[doc(hidden)]
pub mod aside {
    pub use crate::transport::blocking_call::{Answered, Aside, Turn};
}

#[doc(hidden)]
pub mod catch_up {
    pub use crate::error::{Behind, Wanted, Why};
    pub use crate::informer::wait::CatchUp;
}

#[doc(hidden)]
pub mod driver {
    pub use crate::informer::driver::{Drive, GATHER, IoAction, IoEvent, WALL_CLOCK_EVERY};
}

#[doc(hidden)]
pub mod fault {
    pub use crate::transport::error::Fault;
}

#[doc(hidden)]
pub mod feeder {
    pub use crate::error::Refusal;
    pub use crate::informer::manual::{FedSpec, Feeder, Refused};
}

#[doc(hidden)]
pub mod http1 {
    pub use crate::transport::http1::{BUFFER, Exchange, MAX_HEADERS, Part, REQUEST_HEAD, SMALL_BUFFER};
}

#[doc(hidden)]
pub mod idle {
    pub use crate::transport::idle_pool::{IDLE_FOR, Idle, MAX_IDLE};
}

#[doc(hidden)]
pub mod inbox {
    pub use crate::sync::mailbox::Inbox;
}

#[doc(hidden)]
pub mod launch {
    pub use crate::sync::deferred_spawn::Launch;
}

#[doc(hidden)]
pub mod link {
    pub use crate::transport::flow_control::{Link, MAX_UNTAKEN};
}

#[doc(hidden)]
pub mod lister {
    pub use crate::cache::lister::{Index, Lister};
}

#[doc(hidden)]
pub mod mutation {
    pub use crate::cache::mutation_detector::{DEFAULT_PERIOD, MutationCheck, SLICE};
}

#[doc(hidden)]
pub mod outgoing {
    pub use crate::transport::request::{MAX_SENDS, Outgoing, Unanswered, head};
}

#[doc(hidden)]
pub mod own_writes {
    pub use crate::cache::own_writes::OwnWrites;
}

#[doc(hidden)]
pub mod pages {
    pub use crate::cache::pages::{Page, PageToken, Pages};
}

#[doc(hidden)]
pub mod roster {
    pub use crate::factory::{Lease, Leased};
}

#[doc(hidden)]
pub mod store {
    pub use crate::cache::store::SharedStore;
}

#[doc(hidden)]
pub mod streams {
    pub use crate::transport::stream_limit::{Stream, Streams};
}

#[doc(hidden)]
pub mod tls {
    pub use crate::transport::tls::{TlsFiles, TlsSettings, TlsSource, client_config, explain, server_name};
}
