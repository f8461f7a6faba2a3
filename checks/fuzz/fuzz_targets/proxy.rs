//! See `informer_fuzz::proxy`.
#![cfg_attr(fuzzing, no_main)]

#[cfg(fuzzing)]
libfuzzer_sys::fuzz_target!(|data: &[u8]| informer_fuzz::proxy::run(data));

#[cfg(not(fuzzing))]
fn main() {
    informer_fuzz::replay_arguments("proxy");
}
