//! Module paths of earlier releases. Re-exports only.

/// Moved to [`crate::controller::acked`].
pub mod acknowledged {
    pub use crate::controller::acked::{Acknowledged, Given};
}

/// Moved to [`crate::informer::registry`].
pub mod factory {
    pub use crate::informer::registry::{Conflict, Fingerprint, Registry, Scope};
}

/// Moved to [`crate::informer::manual`].
pub mod fed {
    pub use crate::informer::manual::{Change, Fed};
}

/// Moved to [`crate::listener::filter`].
pub mod filter {
    pub use crate::listener::filter::Filter;
}

/// Moved to [`crate::lister::overlay`].
pub mod overlay {
    pub use crate::lister::overlay::{How, MAX_ENTRIES, Overlay, OverlayError, Settled, Standing};
}

/// Moved to [`crate::store::checkpoint`].
pub mod saved {
    pub use crate::store::checkpoint::{Saved, SavedError};
}

/// Moved to [`crate::listener::last_delivered`].
pub mod shown {
    pub use crate::listener::last_delivered::Shown;
}
