//! What an operator adds to the core's controller: which keys may run, how many at once, and how a reconcile ends.

pub(crate) mod admission;
pub(crate) mod backoff;
pub(crate) mod concurrency;
pub(crate) mod dependencies;
pub(crate) mod echoes;
pub(crate) mod ending;
