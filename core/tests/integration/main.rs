//! Tests of the core through its public API. Allocations are counted per thread, so they can share a process.

mod decoding_memory;
mod delivery_memory;
mod errors;
mod fed;
mod growth;
mod indexes;
mod memory;
mod overlay;
mod recreated;
mod steady_state;
mod store;
#[path = "../../src/tests.rs"]
mod tests;
mod types;
