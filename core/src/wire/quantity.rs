//! Reads Kubernetes quantities, such as `500m` or `2Gi`.

use alloc::format;
use alloc::string::String;
use serde_json::Value;

/// The suffixes for the powers of 1000, from -3.
const DECIMAL_SUFFIXES: [&str; 10] = ["n", "u", "m", "", "k", "M", "G", "T", "P", "E"];

/// The suffixes for the powers of 1024, from 0.
const BINARY_SUFFIXES: [&str; 7] = ["", "Ki", "Mi", "Gi", "Ti", "Pi", "Ei"];

/// The server keeps nine decimal places.
const NANO: i32 = -9;

/// The factor after a number.
#[derive(Clone, Copy)]
enum Suffix {
    /// A power of 10, as in `m`.
    Decimal(i32),
    /// A power of 10, as in `e-3`.
    Exponent(i32),
    /// A power of 1024.
    Binary(u32),
}

/// Parses a Kubernetes quantity into its base unit, such as cores or bytes. Returns `None` if `text` is not a quantity.
///
/// Fractions are approximate, so round them before you add them up.
///
/// ```
/// # mod informer_tokio { pub use informer_core::wire as objects; }
/// use informer_tokio::objects::parse_quantity;
///
/// assert_eq!(parse_quantity("250m"), Some(0.25));
/// assert_eq!(parse_quantity("1.5Ki"), Some(1536.0));
/// assert_eq!(parse_quantity("1GB"), None);
/// ```
#[doc(alias = "Quantity", alias = "AsApproximateFloat64")]
pub fn parse_quantity(text: &str) -> Option<f64> {
    let (number, suffix) = split(text)?;
    let number: f64 = number.parse().ok()?;
    let value = match suffix {
        Suffix::Decimal(power @ 0..) => number * 10_u64.pow(power.unsigned_abs()) as f64,
        Suffix::Decimal(power) => number / 10_u64.pow(power.unsigned_abs()) as f64,
        Suffix::Exponent(_) => text.parse().ok()?,
        Suffix::Binary(power) => number * 1024_u64.pow(power) as f64,
    };
    value.is_finite().then_some(value)
}

/// The approximate value, or `None` if `value` is not a valid quantity.
pub fn quantity(value: &Value) -> Option<f64> {
    value.as_str().map_or_else(|| value.as_f64(), parse_quantity)
}

/// The form in which the server stores a quantity, rounded up to at most nine `decimals`. `None` if `text` is invalid, or
/// has more than 38 digits.
pub fn canonical_quantity(text: &str, decimals: u32) -> Option<String> {
    let (number, suffix) = split(text)?;
    let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
    let digits: i128 = format!("{whole}{fraction}").parse().ok()?;
    let sign = if digits < 0 { "-" } else { "" };
    let (digits, power) = match suffix {
        Suffix::Decimal(power) | Suffix::Exponent(power) => (digits.unsigned_abs(), power),
        Suffix::Binary(power) => (digits.unsigned_abs().checked_mul(1024_u128.pow(power))?, 0),
    };
    let shift = power.checked_sub(NANO + i32::try_from(fraction.len()).ok()?)?;
    let factor = 10_u128.checked_pow(shift.unsigned_abs())?;
    let nanos = if shift < 0 { digits.div_ceil(factor) } else { digits.checked_mul(factor)? };
    let nanos = nanos.checked_next_multiple_of(10_u128.pow(NANO.unsigned_abs() - decimals))?;
    let unit = 10_u128.pow(NANO.unsigned_abs());
    if keeps_spelling(whole, fraction, suffix, decimals) {
        return Some(text.into());
    }
    if nanos == 0 {
        return Some("0".into());
    }
    if matches!(suffix, Suffix::Binary(_)) && nanos % unit == 0 && nanos >= 1024 * unit {
        let (number, power) = divide_out(nanos / unit, 1024, BINARY_SUFFIXES.len() - 1);
        return Some(format!("{sign}{number}{}", BINARY_SUFFIXES[power]));
    }
    let (number, power) = divide_out(nanos, 1000, DECIMAL_SUFFIXES.len() - 1);
    let exponent = NANO + 3 * power as i32;
    Some(if matches!(suffix, Suffix::Exponent(_)) && exponent != 0 {
        format!("{sign}{number}e{exponent}")
    } else {
        format!("{sign}{number}{}", DECIMAL_SUFFIXES[power])
    })
}

/// True if the server's parser takes the quantity for canonical, and no rounding follows. `1.125` and `1E3` pass that test too.
fn keeps_spelling(whole: &str, fraction: &str, suffix: Suffix, decimals: u32) -> bool {
    let whole = whole.trim_start_matches(['+', '-']).trim_start_matches('0');
    let Ok(digits) = format!("{whole}{fraction}").parse::<u64>() else { return false };
    // The limits on the length are those of the parser's 64-bit arithmetic.
    match suffix {
        Suffix::Decimal(power) | Suffix::Exponent(power) => {
            let scale = i64::from(power) - fraction.len() as i64;
            let is_exact = whole.len() + fraction.len() <= 18 && scale >= -i64::from(decimals);
            is_exact && !whole.is_empty() && scale % 3 == 0 && digits % 1000 != 0
        }
        Suffix::Binary(power) => fraction.is_empty() && whole.len() + 3 * power as usize <= 14 && digits % 8 != 0,
    }
}

fn split(text: &str) -> Option<(&str, Suffix)> {
    let (number, suffix) = text.split_at(text.find(|letter: char| letter.is_alphabetic()).unwrap_or(text.len()));
    let suffix = if let Some(power) = DECIMAL_SUFFIXES.iter().position(|known| *known == suffix) {
        Suffix::Decimal(NANO + 3 * power as i32)
    } else if let Some(power) = BINARY_SUFFIXES.iter().position(|known| *known == suffix) {
        Suffix::Binary(power as u32)
    } else {
        Suffix::Exponent(suffix.strip_prefix(['e', 'E'])?.parse().ok()?)
    };
    Some((number, suffix))
}

/// Divides by `base` while that is exact. Returns the quotient, and how often it has divided.
fn divide_out(mut number: u128, base: u128, max_power: usize) -> (u128, usize) {
    let mut power = 0;
    while power < max_power && number.is_multiple_of(base) {
        number /= base;
        power += 1;
    }
    (number, power)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quantity_has_its_value_or_is_rejected() {
        for (text, value) in [("700m", 0.7), ("+.5", 0.5), ("-2k", -2e3), ("1E", 1e18), ("1E3", 1e3), ("12e-1", 1.2)] {
            assert_eq!(parse_quantity(text), Some(value), "{text}");
        }
        for text in ["", "m", "inf", "NaN", "1K", "1 Gi", "1e", "1e3m", "1e999", "1..2", "1é", "1e-2147483648x"] {
            assert_eq!((parse_quantity(text), canonical_quantity(text, 9)), (None, None), "{text}");
        }
    }
}
