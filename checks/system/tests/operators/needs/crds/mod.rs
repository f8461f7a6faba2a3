//! The printed CRDs and their policies, judged by a real API server. `INFORMER_SEEDS` multiplies the generated cases.

mod policy;
mod released_policy;
mod versions;

use super::*;
use informer_core::rng::Rng;

const APPLY: &str = "apply --server-side -f -";

fn seeds(default: u64) -> std::ops::Range<u64> {
    0..default * std::env::var("INFORMER_SEEDS").map_or(1, |factor| factor.parse().unwrap())
}

fn pick<T: Clone>(rng: &mut Rng, choices: &[T]) -> T {
    choices[rng.below(choices.len() as u64) as usize].clone()
}

/// The CRD, its policy and the policy's binding, as a release of `site-operator` prints them.
fn protected(version: &str, crd: Value) -> Vec<Value> {
    parse(&protected_text(version, crd))
}

fn protected_text(version: &str, crd: Value) -> String {
    let options = ManifestOptions { omits_aggregated_roles: true, ..in_namespace("default") };
    let printed = manifests(&Operator::new("site-operator", version).crd(crd), &options);
    printed.split("---\n").skip(1).take(3).flat_map(|document| ["---\n", document]).collect()
}

/// Waits until the server denies a request, since it loads a policy a moment late.
#[track_caller]
fn await_denial(cluster: &Cluster, command: &str, input: &str) {
    eventually(&format!("a denial of {command}"), || match run_kubectl(cluster, command, input) {
        Err(error) if error.contains("denied request") => Ok(()),
        other => Err(format!("{other:?}")),
    });
}
