//! Parses `--name value` options.

/// Splits `args` into names and values.
pub(crate) fn pairs<'a>(args: &[&'a str]) -> Result<Vec<[&'a str; 2]>, String> {
    match args.as_chunks() {
        (pairs, []) => Ok(pairs.to_vec()),
        (_, [last, ..]) => Err(format!("expected an option and its value, found only {last}")),
    }
}

pub(crate) fn positive(name: &str, value: &str) -> Result<usize, String> {
    value
        .parse()
        .ok()
        .filter(|number| *number > 0)
        .ok_or_else(|| format!("{name} needs a positive number, not {value:?}"))
}
