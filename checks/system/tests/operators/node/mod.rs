//! Operators under a real kubelet, with PostgreSQL. `checks/peers/node/test` runs these tests, in parallel on one node.

mod claims;
mod deployment;
mod exporter;
mod kubelet;
mod namespace;
mod pods;
mod postgres;
mod restarts;
mod retention;
mod rollouts;
