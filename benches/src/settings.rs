//! Criterion settings: long enough to compare cases, and short enough to run all groups in minutes.

use criterion::measurement::WallTime;
use criterion::{BenchmarkGroup, Criterion, SamplingMode};
use std::time::Duration;

/// Returns the settings for every group, which command-line options override. Call `final_summary` on the result at the
/// end of `main`.
pub fn criterion() -> Criterion {
    Criterion::default()
        .warm_up_time(Duration::from_millis(300))
        .measurement_time(Duration::from_secs(1))
        .sample_size(20)
        .configure_from_args()
}

/// Configures a group whose iterations take 100 ms or more to use criterion's minimum of ten samples, with flat
/// sampling.
pub fn slow(group: &mut BenchmarkGroup<'_, WallTime>) {
    group.sample_size(10).sampling_mode(SamplingMode::Flat).warm_up_time(Duration::from_millis(1));
}
