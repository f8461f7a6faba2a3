//! Warns about the fields of a projection that its built-in kind lacks.

use informer_core::__private::projection::{Projection, UnknownField};
use informer_core::Resource;

/// The similarity, from 0 to 1, from which a known name is suggested.
const MIN_SIMILARITY: f64 = 0.7;

/// Registers the type of a new informer as a projection, and returns a warning if it has unknown fields.
pub(super) fn check(projection: Option<Projection>, resource: &Resource) -> Option<String> {
    crate::api::projection::remember(projection);
    let projection = projection?;
    let fields = Vec::from_iter(projection.unknown_fields(resource).iter().map(describe));
    (!fields.is_empty()).then(|| {
        format!(
            "the projection {} reads fields that {} is not known to have: {}. Unless the server is newer than this \
             library, they are never set; check the names and #[serde(rename_all = \"camelCase\")]. The informer uses \
             JSON, which is slower than protobuf",
            projection.name(),
            resource.kind,
            fields.join(", ")
        )
    })
}

fn describe(UnknownField { prefix, name, known }: &UnknownField) -> String {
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
