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

/// Returns the `choices` that the comma-separated `names` select, in the order of `choices`. `noun` is for the error.
pub(crate) fn select<T: Copy>(noun: &str, names: &str, choices: &[(&str, T)]) -> Result<Vec<T>, String> {
    if let Some(name) = names.split(',').find(|name| choices.iter().all(|choice| choice.0 != *name)) {
        return Err(format!("unknown {noun} {name:?}"));
    }
    Ok(choices.iter().filter(|choice| names.split(',').any(|name| name == choice.0)).map(|choice| choice.1).collect())
}
