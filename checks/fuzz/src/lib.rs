//! The fuzz targets: for each parser of untrusted bytes, a function that takes any input and panics if a check fails.
//!
//! Each target compares its result with an oracle, so it finds more than crashes. A fuzzing build turns each into a
//! libFuzzer program, which [`run`](../run) starts. On stable Rust, the tests replay the corpus.
//!
//! | target | input | oracle |
//! |---|---|---|
//! | [`list`] | the body of a LIST | the same bytes in other chunks; serde_json |
//! | [`frames`] | the body of a WATCH | the same bytes in other chunks; serde_json |
//! | [`protobuf`] | a protobuf list, watch or object | the same bytes in other chunks; decoding through JSON |
//! | [`status`] | a Status | serde_json |
//! | [`http1`] | an HTTP/1.1 response | the same bytes in other chunks; a reference parser |
//! | [`gzip`] | gzip | the same bytes in other chunks; miniz_oxide |
//! | [`selectors`] | label and field selectors | what they print, parsed again; a naive evaluator |
//! | [`kubeconfig`] | a kubeconfig | a secret that no error may show |
//! | [`proxy`] | a proxy's handshake | the same bytes in other chunks; a reference parser |
//! | [`saved`] | saved state | serde_json; writing it and reading it again |
//! | [`machine`] | a script of a server, a driver and handlers | the invariants of the informer |

#![forbid(unsafe_code)]

pub mod bytes;
pub mod frames;
pub mod gzip;
pub mod http1;
mod json;
pub mod kubeconfig;
pub mod list;
pub mod machine;
pub mod protobuf;
pub mod proxy;
pub mod saved;
pub mod selectors;
pub mod status;

// `machine` includes the reflector's test harness, which refers to the core's modules through `crate::`.
use informer_core::{decode, informer, listener, object, reflector, store, time, wire};

/// A target. It takes one input, and panics if a check fails.
pub type Run = fn(&[u8]);

/// All targets, with the names of their folders in `corpus/`.
pub const TARGETS: [(&str, Run); 11] = [
    ("frames", frames::run),
    ("gzip", gzip::run),
    ("http1", http1::run),
    ("kubeconfig", kubeconfig::run),
    ("list", list::run),
    ("machine", machine::run),
    ("protobuf", protobuf::run),
    ("proxy", proxy::run),
    ("saved", saved::run),
    ("selectors", selectors::run),
    ("status", status::run),
];

/// Runs a target on the files named on the command line, to reproduce a crash without a fuzzing build.
///
/// # Panics
///
/// If there is no such target, a file cannot be read, or a check fails.
pub fn replay_arguments(target: &str) {
    let (_, run) = TARGETS.iter().find(|(name, _)| *name == target).expect("a target of this name");
    let files: Vec<_> = std::env::args_os().skip(1).collect();
    assert!(!files.is_empty(), "name the files to replay, as in: cargo run --bin {target} -- corpus/{target}/*");
    for file in &files {
        let data = std::fs::read(file).unwrap_or_else(|error| panic!("{}: {error}", file.display()));
        run(&data);
    }
    println!("{target}: {} inputs, nothing wrong", files.len());
}
