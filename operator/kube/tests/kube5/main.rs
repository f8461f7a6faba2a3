//! `start_kube` and the layer with kube 5, on the simulator. The example operator has the tests on a real server.

mod adapt;
mod controller;
mod differential;
mod fence;
mod own_writes;
mod plan;
mod support;
mod types;
