//! Tests of the test kit that run controllers.

mod cluster;
mod explorer;
mod types;
