//! Operators under a real kubelet, with PostgreSQL. `peers/node/test` runs these tests, in parallel on one node.

mod claims;
mod kubelet;
mod namespace;
mod pods;
mod postgres;
mod restarts;
mod rollouts;
