//! Whole operators: their reconciles, rollouts, permissions and CRDs.
//!
//! `cargo test` runs the tests on the simulator. The others are ignored: `.ci/run 'real kube|live cluster'` runs those that
//! need a real server, and `checks/peers/node/test` those in `node`.

mod blocked_runtime;
mod decode_threads;
mod every_replica;
mod hub;
mod hung_calls;
mod needs;
mod node;
mod numbers;
mod reconciles;
mod stacks;
mod stale_tasks;
mod stored;
