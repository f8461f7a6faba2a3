//! Refuses a projection whose fields cannot work with its built-in kind, and warns about other unknown fields.

use crate::base::error::Error;
use informer_core::__private::projection::{FieldReport, Projection, UnknownField};
use informer_core::Resource;

/// The similarity, from 0 to 1, from which a known name is suggested.
const MIN_SIMILARITY: f64 = 0.7;

/// Registers the type of an informer as a projection, and returns a warning if it reads unknown fields.
///
/// It refuses only a type that `reads_server_fields`, because a JSON transform or a feeder can provide any field.
pub(crate) fn check(
    projection: Option<Projection>,
    resource: &Resource,
    reads_server_fields: bool,
) -> Result<Option<String>, Error> {
    crate::client::api::projection::remember(projection);
    let Some(projection) = projection else { return Ok(None) };
    let name = projection.name();
    let FieldReport { unknown, unset, unnamed } = projection.check_fields(resource);

    let problems = Vec::from_iter([misspellings(&unknown), unset_fields(&unset)].into_iter().flatten());
    if reads_server_fields && !problems.is_empty() {
        let problems = problems.join(". Also, ");
        return Err(Error::InvalidSpec(format!("the projection {name} does not fit {}: {problems}", resource.kind)));
    }

    if let Some(path) = unnamed {
        crate::base::observe::tracing::projection_uses_json(name, if path.is_empty() { "the object" } else { &path });
    }
    Ok((!unknown.is_empty()).then(|| {
        format!(
            "the projection {name} reads fields that {} is not known to have: {}. Unless the server is newer than this \
             library, they are never set. The informer uses JSON, which is slower than protobuf",
            resource.kind,
            Vec::from_iter(unknown.iter().map(describe)).join(", ")
        )
    }))
}

/// Names the fields that differ from known ones only in case and underscores, and the fix.
pub(super) fn misspellings(unknown: &[UnknownField]) -> Option<String> {
    let fields = Vec::from_iter(unknown.iter().filter_map(|UnknownField { prefix, name, right_spelling, .. }| {
        right_spelling.map(|right| format!("{prefix}{name} as {right}"))
    }));
    (!fields.is_empty()).then(|| {
        format!(
            "the server writes {}; add #[serde(rename_all = \"camelCase\")], `rename_all_fields` on an enum, or \
             #[serde(rename = \"…\")] on the field",
            fields.join(", ")
        )
    })
}

/// Names the required fields that are often unset, and the fix.
pub(super) fn unset_fields(paths: &[String]) -> Option<String> {
    (!paths.is_empty()).then(|| format!("{} can be unset; use Option or #[serde(default)]", paths.join(", ")))
}

pub(super) fn describe(UnknownField { prefix, name, known, .. }: &UnknownField) -> String {
    match likely_name(name, known) {
        Some(likely) => format!("{prefix}{name} (did you mean {likely}?)"),
        None => format!("{prefix}{name}"),
    }
}

fn likely_name<'a>(name: &str, known: &[&'a str]) -> Option<&'a str> {
    let letters = name.replace('_', "").to_lowercase();
    let scores =
        known.iter().map(|known| (strsim::normalized_damerau_levenshtein(&letters, &known.to_lowercase()), *known));
    let (similarity, closest) = scores.max_by(|(a, _), (b, _)| a.total_cmp(b))?;
    (similarity >= MIN_SIMILARITY).then_some(closest)
}
