//! How many cases the costly random tests run.

/// An eighth of `all`, unless `INFORMER_ALL_CASES` is set, as it is by `.ci/run`.
pub(crate) fn case_count(all: u32) -> u32 {
    if std::env::var_os("INFORMER_ALL_CASES").is_some() { all } else { all.div_ceil(8) }
}
