//! The seeds of a test that generates its inputs.

use std::ops::Range;

/// Returns the range in `MODEL_SEEDS=START..END`, or else the first `default` seeds.
pub fn seeds(default: u64) -> Range<u64> {
    let Ok(range) = std::env::var("MODEL_SEEDS") else { return 0..default };
    let (start, end) = range.split_once("..").expect("MODEL_SEEDS is START..END");
    start.parse().unwrap()..end.parse().unwrap()
}
