//! Kubernetes quantities, such as `500m` or `2Gi`.
//!
//! A [`Quantity`] parses, adds, subtracts, compares and prints as apimachinery's does.

use alloc::format;
use alloc::string::{String, ToString};
use core::cmp::Ordering;
use core::fmt;
use core::hash::{Hash, Hasher};
use core::iter::Sum;
use core::ops::{Add, AddAssign, Mul, Sub, SubAssign};
use core::str::FromStr;
use serde::de::{self, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::Value;

/// The suffixes for the powers of 1000, from -3.
const DECIMAL_SUFFIXES: [&str; 10] = ["n", "u", "m", "", "k", "M", "G", "T", "P", "E"];

/// The suffixes for the powers of 1024, from 0.
const BINARY_SUFFIXES: [&str; 7] = ["", "Ki", "Mi", "Gi", "Ti", "Pi", "Ei"];

/// The server keeps nine decimal places.
const NANO: i32 = -9;
const NANOS_PER_UNIT: i128 = 1_000_000_000;
const MAX_NANOS: i128 = i64::MAX as i128 * NANOS_PER_UNIT;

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
/// Fractions are approximate, which suits metrics. To add or compare quantities, use [`Quantity`].
///
/// ```
/// # mod informer_tokio { pub use informer_core::wire as objects; }
/// use informer_tokio::objects::parse_quantity;
///
/// assert_eq!(parse_quantity("250m"), Some(0.25));
/// assert_eq!(parse_quantity("1.5Ki"), Some(1536.0));
/// assert_eq!(parse_quantity("1GB"), None);
/// ```
#[doc(alias = "AsApproximateFloat64")]
pub fn parse_quantity(text: &str) -> Option<f64> {
    approximate(text).filter(|value| value.is_finite())
}

/// The value, which may be infinite.
fn approximate(text: &str) -> Option<f64> {
    let (number, suffix) = split(text)?;
    let number: f64 = number.parse().ok()?;
    Some(match suffix {
        Suffix::Decimal(power @ 0..) => number * 10_u64.pow(power.unsigned_abs()) as f64,
        Suffix::Decimal(power) => number / 10_u64.pow(power.unsigned_abs()) as f64,
        Suffix::Exponent(_) => text.parse().ok()?,
        Suffix::Binary(power) => number * 1024_u64.pow(power) as f64,
    })
}

/// The approximate value, or `None` if `value` is not a valid quantity.
pub fn quantity(value: &Value) -> Option<f64> {
    value.as_str().map_or_else(|| value.as_f64(), parse_quantity)
}

/// An exact Kubernetes quantity, such as `100m` or `2Gi`, for adding and comparing requests and limits.
///
/// It parses, compares and prints as the server does, with nine decimal places. A sum has the notation of its first term
/// that is not zero. It decodes from a string or a number, so use it for such a field of a custom resource or a projection.
///
/// ```
/// # mod informer_tokio { pub use informer_core::wire as objects; }
/// use informer_tokio::objects::Quantity;
///
/// let request: Quantity = "100m".parse()?;
/// assert_eq!(request * 3, "0.3".parse()?);
/// assert_eq!(("1Gi".parse::<Quantity>()? - "512Mi".parse()?).to_string(), "512Mi");
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
///
/// Parsing caps the magnitude at 2⁶³ − 1, the documented range of quantities, so that a larger one still decodes and sums of
/// such values stay exact. Arithmetic saturates at about 10²⁹. A smaller value with more than 38 digits does not parse.
#[derive(Clone, Copy, Default)]
#[doc(alias = "resource.Quantity")]
pub struct Quantity {
    nanos: i128,
    notation: Notation,
}

/// How a quantity is printed.
#[derive(Clone, Copy, Default, PartialEq)]
enum Notation {
    /// As in `1500m`.
    #[default]
    Decimal,
    /// As in `15e3`.
    Exponent,
    /// As in `2Gi`.
    Binary,
}

/// The error for a string that is not a [`Quantity`].
#[derive(Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct QuantityError;

impl Quantity {
    /// The value in its base unit, such as cores or bytes. A fraction is rounded away from zero.
    #[doc(alias = "Value")]
    pub fn units(self) -> i128 {
        self.rounded_up(0).nanos / NANOS_PER_UNIT
    }

    /// The value in thousandths of its base unit. A fraction is rounded away from zero.
    #[doc(alias = "MilliValue")]
    pub fn millis(self) -> i128 {
        self.rounded_up(3).nanos / (NANOS_PER_UNIT / 1000)
    }

    fn rounded_up(self, decimals: u32) -> Self {
        let step = 10_u128.pow(NANO.unsigned_abs() - decimals);
        let magnitude = i128::try_from(self.nanos.unsigned_abs().next_multiple_of(step)).unwrap_or(i128::MAX);
        Quantity { nanos: magnitude * self.nanos.signum(), ..self }
    }

    /// The result of adding or subtracting `other`.
    fn combined(self, other: Self, nanos: i128) -> Self {
        Quantity { nanos, notation: if self.nanos == 0 { other.notation } else { self.notation } }
    }

    fn parse(text: &str) -> Option<Self> {
        let (number, suffix) = split(text)?;
        let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
        if !fraction.bytes().all(|byte| byte.is_ascii_digit()) {
            return None;
        }
        let digits: i128 = format!("{whole}{fraction}").parse().ok()?;
        let (magnitude, power, notation) = match suffix {
            Suffix::Decimal(power) => (digits.unsigned_abs(), power, Notation::Decimal),
            Suffix::Exponent(power) => (digits.unsigned_abs(), power, Notation::Exponent),
            Suffix::Binary(power) => (digits.unsigned_abs().checked_mul(1024_u128.pow(power))?, 0, Notation::Binary),
        };

        let shift = power.checked_sub(NANO + i32::try_from(fraction.len()).ok()?)?;
        let factor = 10_u128.saturating_pow(shift.unsigned_abs());
        let magnitude = if shift < 0 { magnitude.div_ceil(factor) } else { magnitude.checked_mul(factor)? };
        let mut magnitude = i128::try_from(magnitude).ok()?;
        let mut notation = notation;
        if notation == Notation::Binary {
            // The server caps binary quantities, and does not write a fraction of one as binary.
            magnitude = magnitude.min(MAX_NANOS);
            if (1..NANOS_PER_UNIT).contains(&magnitude) {
                notation = Notation::Decimal;
            }
        }
        Some(Quantity { nanos: magnitude * digits.signum(), notation })
    }
}

impl FromStr for Quantity {
    type Err = QuantityError;

    fn from_str(text: &str) -> Result<Self, QuantityError> {
        if let Some(Quantity { nanos, notation }) = Quantity::parse(text) {
            return Ok(Quantity { nanos: nanos.clamp(-MAX_NANOS, MAX_NANOS), notation });
        }
        // It may be too large for exact arithmetic.
        let value = approximate(text).filter(|value| value.abs() >= i64::MAX as f64).ok_or(QuantityError)?;
        Ok(Quantity::from(if value < 0.0 { -i64::MAX } else { i64::MAX }))
    }
}

impl From<i64> for Quantity {
    fn from(units: i64) -> Self {
        Quantity { nanos: i128::from(units) * NANOS_PER_UNIT, notation: Notation::Decimal }
    }
}

impl fmt::Display for Quantity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let sign = if self.nanos < 0 { "-" } else { "" };
        let nanos = self.nanos.unsigned_abs();
        let unit = NANOS_PER_UNIT.unsigned_abs();
        if nanos == 0 {
            return f.pad("0");
        }
        if self.notation == Notation::Binary && nanos.is_multiple_of(unit) && nanos >= 1024 * unit {
            let (number, power) = divide_out(nanos / unit, 1024, BINARY_SUFFIXES.len() - 1);
            return f.pad(&format!("{sign}{number}{}", BINARY_SUFFIXES[power]));
        }
        if self.notation == Notation::Exponent {
            let (number, power) = divide_out(nanos, 1000, usize::MAX);
            let exponent = NANO + 3 * power as i32;
            if exponent != 0 {
                return f.pad(&format!("{sign}{number}e{exponent}"));
            }
        }
        let (number, power) = divide_out(nanos, 1000, DECIMAL_SUFFIXES.len() - 1);
        f.pad(&format!("{sign}{number}{}", DECIMAL_SUFFIXES[power]))
    }
}

crate::debug_is_display!(Quantity);

impl PartialEq for Quantity {
    fn eq(&self, other: &Self) -> bool {
        self.nanos == other.nanos
    }
}

impl Eq for Quantity {}

impl PartialOrd for Quantity {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for Quantity {
    fn cmp(&self, other: &Self) -> Ordering {
        self.nanos.cmp(&other.nanos)
    }
}

impl Hash for Quantity {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.nanos.hash(state);
    }
}

impl Add for Quantity {
    type Output = Self;

    fn add(self, other: Self) -> Self {
        self.combined(other, self.nanos.saturating_add(other.nanos))
    }
}

impl Sub for Quantity {
    type Output = Self;

    fn sub(self, other: Self) -> Self {
        self.combined(other, self.nanos.saturating_sub(other.nanos))
    }
}

impl Mul<i64> for Quantity {
    type Output = Self;

    fn mul(self, factor: i64) -> Self {
        Quantity { nanos: self.nanos.saturating_mul(factor.into()), ..self }
    }
}

impl AddAssign for Quantity {
    fn add_assign(&mut self, other: Self) {
        *self = *self + other;
    }
}

impl SubAssign for Quantity {
    fn sub_assign(&mut self, other: Self) {
        *self = *self - other;
    }
}

impl Sum for Quantity {
    fn sum<I: Iterator<Item = Self>>(terms: I) -> Self {
        terms.fold(Quantity::default(), Add::add)
    }
}

impl Serialize for Quantity {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for Quantity {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(StringOrNumber)
    }
}

struct StringOrNumber;

impl<'de> Visitor<'de> for StringOrNumber {
    type Value = Quantity;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a quantity such as 500m, 2Gi or 8")
    }

    fn visit_str<E: de::Error>(self, text: &str) -> Result<Quantity, E> {
        text.parse().map_err(E::custom)
    }

    fn visit_i64<E: de::Error>(self, number: i64) -> Result<Quantity, E> {
        Ok(number.into())
    }

    fn visit_u64<E: de::Error>(self, number: u64) -> Result<Quantity, E> {
        self.visit_str(&number.to_string())
    }

    fn visit_f64<E: de::Error>(self, number: f64) -> Result<Quantity, E> {
        self.visit_str(&number.to_string())
    }

    /// With its feature `arbitrary_precision`, serde_json passes a fraction as a map.
    fn visit_map<A: de::MapAccess<'de>>(self, map: A) -> Result<Quantity, A::Error> {
        let number = serde_json::Number::deserialize(de::value::MapAccessDeserializer::new(map))?;
        self.visit_str(&number.to_string())
    }
}

/// The schema that controller-gen gives a quantity.
#[cfg(feature = "schemars")]
impl schemars::JsonSchema for Quantity {
    fn inline_schema() -> bool {
        true
    }

    fn schema_name() -> alloc::borrow::Cow<'static, str> {
        "Quantity".into()
    }

    fn json_schema(_: &mut schemars::SchemaGenerator) -> schemars::Schema {
        schemars::json_schema!({
            "x-kubernetes-int-or-string": true,
            "pattern": r"^[+-]?([0-9]+\.?[0-9]*|\.[0-9]+)([KMGTPE]i|[numkMGTPE]|[eE][+-]?[0-9]+)?$",
        })
    }
}

impl fmt::Display for QuantityError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("not a quantity such as 500m, 2Gi or 8, or one with too many digits")
    }
}

crate::debug_is_display!(QuantityError);

impl core::error::Error for QuantityError {}

/// The form in which the server stores a quantity, rounded up to at most nine `decimals`. `None` if `text` is not a
/// [`Quantity`].
pub fn canonical_quantity(text: &str, decimals: u32) -> Option<String> {
    let quantity = Quantity::parse(text)?;
    let (number, suffix) = split(text)?;
    let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
    let is_kept = keeps_spelling(whole, fraction, suffix, decimals);
    Some(if is_kept { text.into() } else { quantity.rounded_up(decimals).to_string() })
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
    fn quantity_decodes_from_a_string_or_a_number() {
        let all: [Quantity; 5] = serde_json::from_str(r#"["1.5Gi", 8, 0.1, -2, 1e3]"#).unwrap();
        assert_eq!(serde_json::to_string(&all).unwrap(), r#"["1536Mi","8","100m","-2","1k"]"#);
        for json in [r#""1GB""#, r#"".-5""#, "true", "{}", "null"] {
            assert!(serde_json::from_str::<Quantity>(json).is_err(), "{json}");
        }
    }

    #[test]
    fn arithmetic_saturates() {
        let huge = Quantity::from(i64::MAX);
        assert!((huge * i64::MAX + huge).units() > 0 && (huge * i64::MIN - huge).millis() < 0);
    }

    #[test]
    fn value_beyond_the_range_is_capped_and_leaves_sums_exact() {
        let small: Quantity = "300m".parse().unwrap();
        for text in ["10E", "1e29", "1e30", "1e999", "9Ei", &"9".repeat(60)] {
            let huge: Quantity = text.parse().unwrap();
            assert_eq!(huge, i64::MAX.into(), "{text}");
            assert_eq!(format!("-{text}").parse(), Ok(huge * -1), "{text}");
            assert_eq!(small + huge + huge - huge - huge, small, "{text}");
        }
    }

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
