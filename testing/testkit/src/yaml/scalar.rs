//! The types of YAML scalars in kubectl: YAML 1.1, with `0o` numbers, and with times and base 60 left as strings.

use base64::prelude::{BASE64_STANDARD, Engine};
use serde_json::Value;
use serde_saphyr::granit_parser::{ScalarStyle, Tag};

pub(super) const STANDARD_TAGS: &str = "tag:yaml.org,2002:";
pub(super) const INVALID_KEY: &str = "a key must be a string, a number or a boolean";

pub(super) enum Scalar {
    Null,
    Bool(bool),
    Integer(i64),
    Float(f64),
    String(String),
}

pub(super) fn read(text: &str, style: ScalarStyle, tag: Option<&Tag>) -> Result<Scalar, &'static str> {
    let Some(tag) = tag else {
        return Ok(if matches!(style, ScalarStyle::Plain { .. }) { plain(text) } else { Scalar::String(text.into()) });
    };
    match (tag.suffix_in_namespace(STANDARD_TAGS).as_deref(), plain(text)) {
        (Some("null"), scalar @ Scalar::Null)
        | (Some("bool"), scalar @ Scalar::Bool(_))
        | (Some("int" | "float"), scalar @ Scalar::Integer(_))
        | (Some("float"), scalar @ Scalar::Float(_)) => Ok(scalar),
        (Some("null" | "bool" | "int" | "float"), _) => Err("a value does not have the type of its tag"),
        (Some("binary"), _) => match BASE64_STANDARD.decode(text.replace(['\r', '\n'], "")) {
            Ok(bytes) => Ok(Scalar::String(String::from_utf8_lossy(&bytes).into())),
            Err(_) => Err("a !!binary value is not valid base64"),
        },
        _ => Ok(Scalar::String(text.into())),
    }
}

fn plain(text: &str) -> Scalar {
    match text {
        "" | "~" | "null" | "Null" | "NULL" => Scalar::Null,
        "y" | "Y" | "yes" | "Yes" | "YES" | "on" | "On" | "ON" | "true" | "True" | "TRUE" => Scalar::Bool(true),
        "n" | "N" | "no" | "No" | "NO" | "off" | "Off" | "OFF" | "false" | "False" | "FALSE" => Scalar::Bool(false),
        ".nan" | ".NaN" | ".NAN" => Scalar::Float(f64::NAN),
        ".inf" | ".Inf" | ".INF" | "+.inf" | "+.Inf" | "+.INF" => Scalar::Float(f64::INFINITY),
        "-.inf" | "-.Inf" | "-.INF" => Scalar::Float(f64::NEG_INFINITY),
        _ => numeric(text).unwrap_or_else(|| Scalar::String(text.into())),
    }
}

fn numeric(text: &str) -> Option<Scalar> {
    let is_digit = |c: char| c.is_ascii_digit();
    // After a leading point, an underscore has to be between digits.
    let is_separator = |(at, _)| text[..at].ends_with(is_digit) && text[at + 1..].starts_with(is_digit);
    let is_fraction = text.starts_with('.') && text.match_indices('_').all(is_separator);
    if !is_fraction && !text.starts_with(|c| is_digit(c) || c == '+' || c == '-') {
        return None;
    }
    let text = text.replace('_', "");
    integer(&text).or_else(|| text.parse().ok().filter(|float: &f64| float.is_finite()).map(Scalar::Float))
}

fn integer(text: &str) -> Option<Scalar> {
    if let Some(binary) = text.strip_prefix("0b").and_then(|digits| i64::from_str_radix(digits, 2).ok()) {
        return Some(Scalar::Integer(binary));
    }
    let unsigned = text.strip_prefix(['+', '-']).unwrap_or(text);
    let (radix, digits) = match unsigned.as_bytes() {
        [b'0', b'x' | b'X', ..] => (16, &unsigned[2..]),
        [b'0', b'o' | b'O', ..] => (8, &unsigned[2..]),
        [b'0', b'b' | b'B', ..] => (2, &unsigned[2..]),
        [b'0', ..] => (8, unsigned),
        _ => (10, unsigned),
    };
    let size = u64::from_str_radix(digits, radix).ok().filter(|_| !digits.starts_with('+'))?;
    match i64::try_from(if text.starts_with('-') { -i128::from(size) } else { size.into() }) {
        Ok(integer) => Some(Scalar::Integer(integer)),
        Err(_) => (unsigned == text).then_some(Scalar::Float(size as f64)),
    }
}

/// Go writes a whole float without a fraction, so `replicas: 1.0` reaches the server as an integer.
pub(super) fn number(float: f64) -> Value {
    float.to_string().parse::<i64>().map_or_else(|_| float.into(), Value::from)
}

impl Scalar {
    pub(super) fn into_value(self) -> Result<Value, &'static str> {
        Ok(match self {
            Scalar::Null => Value::Null,
            Scalar::Bool(value) => value.into(),
            Scalar::Integer(value) => value.into(),
            Scalar::Float(value) if value.is_finite() => number(value),
            Scalar::Float(_) => return Err("JSON has no infinity or NaN"),
            Scalar::String(value) => value.into(),
        })
    }

    pub(super) fn into_key(self) -> Result<String, &'static str> {
        Ok(match self {
            Scalar::Null => return Err(INVALID_KEY),
            Scalar::Bool(value) => value.to_string(),
            Scalar::Integer(value) => value.to_string(),
            Scalar::Float(value) => float_key(value as f32),
            Scalar::String(value) => value,
        })
    }
}

/// Go's `%g`.
fn float_key(float: f32) -> String {
    let scientific = format!("{float:e}");
    match scientific.split_once('e').and_then(|(digits, power)| Some((digits, power.parse::<i32>().ok()?))) {
        Some((_, -4..6)) => float.to_string(),
        Some((digits, power)) => format!("{digits}e{power:+03}"),
        None => scientific.replace("inf", ".inf").replace("NaN", ".nan"),
    }
}
