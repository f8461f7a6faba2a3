//! Error type and serde helpers shared by this crate's file formats.
//!
//! Every JSON reader calls [`parse`], so that an error names the path of the offending field (`server[2].reply.boddy:
//! unknown field ...`).

use serde::de::{DeserializeOwned, Deserializer, Error as _};
use serde::{Deserialize, Serialize};
use std::error::Error;
use std::fmt;
use std::io;
use std::path::{Path, PathBuf};

/// An invalid or unreadable scenario, outcome or rules file: the file, the location in it, and the problem.
///
/// ```
/// use informer_conformance::scenario::Scenario;
///
/// let error = Scenario::from_str(r#"{"name": "a", "sead": 1}"#).unwrap_err();
/// assert_eq!(error.place(), "sead");
/// assert!(error.to_string().contains("unknown field `sead`"));
/// ```
pub struct FormError {
    file: Option<PathBuf>,
    place: String,
    problem: String,
}

impl FormError {
    /// Creates an error for a check that runs outside deserialization.
    pub(crate) fn at(place: impl Into<String>, problem: impl Into<String>) -> Self {
        FormError { file: None, place: place.into(), problem: problem.into() }
    }

    fn unreadable(file: &Path, source: &io::Error) -> Self {
        FormError { file: Some(file.to_owned()), place: String::new(), problem: format!("cannot be read: {source}") }
    }

    /// Attaches the file's path to the error.
    pub(crate) fn in_file(mut self, file: &Path) -> Self {
        self.file = Some(file.to_owned());
        self
    }

    /// Returns the path of the offending field (`server[2].reply.boddy`), or an empty string if the error concerns the
    /// whole file.
    pub fn place(&self) -> &str {
        &self.place
    }
}

impl fmt::Display for FormError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(file) = &self.file {
            write!(f, "{}: ", file.display())?;
        }
        if !self.place.is_empty() {
            write!(f, "{}: ", self.place)?;
        }
        f.write_str(&self.problem)
    }
}

informer_core::debug_is_display!(FormError);

impl Error for FormError {}

/// Reads `file` to a string.
pub(crate) fn read(file: &Path) -> Result<String, FormError> {
    std::fs::read_to_string(file).map_err(|error| FormError::unreadable(file, &error))
}

/// Parses one JSON document and rejects trailing content.
pub(crate) fn parse<T: DeserializeOwned>(text: &str) -> Result<T, FormError> {
    let mut json = serde_json::Deserializer::from_str(text);
    let value = serde_path_to_error::deserialize(&mut json).map_err(|error| {
        let place = error.path().to_string();
        json_error(if place == "." { String::new() } else { place }, error.into_inner())
    })?;
    json.end().map_err(|error| json_error(String::new(), error))?;
    Ok(value)
}

fn json_error(place: String, error: serde_json::Error) -> FormError {
    FormError { file: None, place, problem: error.to_string() }
}

/// Deserializes an optional field that must not be `null` if it is present.
pub(crate) fn present<'de, D, T>(de: D) -> Result<Option<T>, D::Error>
where
    D: Deserializer<'de>,
    T: Deserialize<'de>,
{
    T::deserialize(de).map(Some)
}

/// Deserializes an integer of at least 1.
pub(crate) fn positive<'de, D: Deserializer<'de>>(de: D) -> Result<u64, D::Error> {
    match u64::deserialize(de)? {
        0 => Err(D::Error::custom("must be an integer >= 1, is 0")),
        n => Ok(n),
    }
}

/// Like [`positive`], for a field that may be left out.
pub(crate) fn positive_present<'de, D: Deserializer<'de>>(de: D) -> Result<Option<u64>, D::Error> {
    positive(de).map(Some)
}

/// An inclusive range, in the unit of the field that holds it.
///
/// A file gives it as `[min, max]`. Most fields also accept a single number.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Bounds {
    /// The smallest allowed value.
    pub min: u64,
    /// The largest allowed value.
    pub max: u64,
}

impl Bounds {
    /// Returns true if `value` is in the range.
    pub fn allow(&self, value: u64) -> bool {
        (self.min..=self.max).contains(&value)
    }

    /// Returns the range with `grace` added to its upper bound.
    #[must_use]
    pub fn widened(self, grace: u64) -> Self {
        Bounds { min: self.min, max: self.max.saturating_add(grace) }
    }
}

impl fmt::Display for Bounds {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.min == self.max { write!(f, "{}", self.min) } else { write!(f, "[{}, {}]", self.min, self.max) }
    }
}

impl Serialize for Bounds {
    fn serialize<S: serde::Serializer>(&self, ser: S) -> Result<S::Ok, S::Error> {
        if self.min == self.max { ser.serialize_u64(self.min) } else { [self.min, self.max].serialize(ser) }
    }
}

impl<'de> Deserialize<'de> for Bounds {
    fn deserialize<D: Deserializer<'de>>(de: D) -> Result<Self, D::Error> {
        struct Visitor;
        impl<'de> serde::de::Visitor<'de> for Visitor {
            type Value = Bounds;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("n or [min, max] with min <= max")
            }

            fn visit_u64<E: serde::de::Error>(self, n: u64) -> Result<Bounds, E> {
                Ok(Bounds { min: n, max: n })
            }

            fn visit_seq<A: serde::de::SeqAccess<'de>>(self, mut seq: A) -> Result<Bounds, A::Error> {
                let wrong_length = |have| A::Error::invalid_length(have, &"[min, max]");
                let min = seq.next_element()?.ok_or_else(|| wrong_length(0))?;
                let max = seq.next_element()?.ok_or_else(|| wrong_length(1))?;
                if seq.next_element::<u64>()?.is_some() {
                    return Err(wrong_length(3));
                }
                if min > max {
                    return Err(A::Error::custom(format!("must be [min, max], is [{min}, {max}]")));
                }
                Ok(Bounds { min, max })
            }
        }
        de.deserialize_any(Visitor)
    }
}

/// Accepts only `[min, max]`. A gap is never exact outside virtual time, so a single number would be a mistake.
pub(crate) fn pair<'de, D: Deserializer<'de>>(de: D) -> Result<Option<Bounds>, D::Error> {
    let [min, max] = <[u64; 2]>::deserialize(de)?;
    if min > max {
        return Err(D::Error::custom(format!("must be [min, max], is [{min}, {max}]")));
    }
    Ok(Some(Bounds { min, max }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bounds_parse_from_a_number_or_a_pair() {
        assert_eq!(parse::<Bounds>("3").unwrap(), Bounds { min: 3, max: 3 });
        assert_eq!(parse::<Bounds>("[3, 4]").unwrap(), Bounds { min: 3, max: 4 });
        for bad in ["[4, 3]", "[1]", "[1, 2, 3]", "-1", "\"3\"", "null", "1.5"] {
            assert!(parse::<Bounds>(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn grace_moves_only_the_upper_end() {
        assert_eq!(Bounds { min: 3, max: 4 }.widened(250), Bounds { min: 3, max: 254 });
    }

    #[test]
    fn trailing_content_is_rejected() {
        assert!(parse::<Bounds>("3 4").unwrap_err().to_string().contains("trailing"));
    }

    #[test]
    fn missing_file_error_names_path_and_cause() {
        let error = read(Path::new("no/such/scenario.json")).unwrap_err();
        assert!(error.to_string().starts_with("no/such/scenario.json: cannot be read"), "{error}");
        assert!(error.source().is_none() && error.to_string().contains("os error"), "{error}");
    }
}
