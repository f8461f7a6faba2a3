//! Reads Prometheus' text format.

/// The value of the first series in `page` that starts with `prefix`.
pub fn sample(page: &str, prefix: &str) -> Option<f64> {
    let line = page.lines().find(|line| line.starts_with(prefix))?;
    line.rsplit(' ').next()?.parse().ok()
}
