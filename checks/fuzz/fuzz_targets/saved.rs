//! See `informer_fuzz::saved`.
#![cfg_attr(fuzzing, no_main)]

#[cfg(fuzzing)]
libfuzzer_sys::fuzz_target!(|data: &[u8]| informer_fuzz::saved::run(data));

#[cfg(not(fuzzing))]
fn main() {
    informer_fuzz::replay_arguments("saved");
}
