//! How many cases the costly random tests run. `tests/integration` includes this file too.

use proptest::test_runner::Config;

/// An eighth of `all`, unless `INFORMER_ALL_CASES` is set, as it is by `.ci/run`.
pub(crate) fn case_count(all: u32) -> u32 {
    if std::env::var_os("INFORMER_ALL_CASES").is_some() { all } else { all.div_ceil(8) }
}

/// Makes proptest run [`case_count`] cases.
pub(crate) fn cases(all: u32) -> Config {
    Config::with_cases(case_count(all))
}
