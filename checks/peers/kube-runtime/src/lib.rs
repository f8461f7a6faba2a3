//! Code shared by the kube-runtime programs.

pub mod cluster;
