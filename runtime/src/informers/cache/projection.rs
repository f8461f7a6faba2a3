//! Warns about the fields of a projection that its built-in kind lacks, or often omits.

use informer_core::__private::projection::{FieldReport, Projection, UnknownField};
use informer_core::informer::registry::Scope;
use informer_core::selector::{FieldSelector, LabelSelector};

/// The similarity, from 0 to 1, from which a known name is suggested.
const MIN_SIMILARITY: f64 = 0.7;

/// Registers the type of a new informer as a projection, and returns a warning if its fields look wrong.
pub(crate) fn check(projection: Option<Projection>, scope: &Scope) -> Option<String> {
    let resource = &scope.resource;
    crate::api::projection::remember(projection);
    let name = projection?.name();
    let FieldReport { unknown, mut omitted, unnamed } = projection?.check_fields(resource);
    omitted.retain(|path| !selectors_require(scope, path));
    if let Some(path) = unnamed {
        crate::observe::tracing::projection_uses_json(name, if path.is_empty() { "the object" } else { &path });
    }
    let mut problems = Vec::new();
    if !unknown.is_empty() {
        problems.push(format!(
            "reads fields that {} is not known to have: {}. Unless the server is newer than this library, they are never \
             set; check the names and #[serde(rename_all = \"camelCase\")], or `rename_all_fields` on an enum. The informer \
             uses JSON, which is slower than protobuf",
            resource.kind,
            Vec::from_iter(unknown.iter().map(describe)).join(", ")
        ));
    }
    if !omitted.is_empty() {
        problems.push(format!(
            "requires fields that the server omits when they are empty, zero or false: {}. Such an object cannot be \
             decoded, so the cache lacks it or keeps an older version; use Option or #[serde(default)]",
            omitted.join(", ")
        ));
    }
    (!problems.is_empty()).then(|| format!("the projection {name} {}", problems.join(". It also ")))
}

/// True if the selectors match only objects that have the field at `path`.
fn selectors_require(scope: &Scope, path: &str) -> bool {
    if path == "metadata.labels" {
        let labels = scope.label_selector.as_ref().and_then(|text| text.parse::<LabelSelector>().ok());
        return labels.is_some_and(|labels| !labels.matches_labels(|_| None));
    }
    let fields: FieldSelector = scope.field_selector.as_ref().and_then(|text| text.parse().ok()).unwrap_or_default();
    // The server compares an omitted field as the zero value of its type.
    let is_zero = |value: &str| matches!(value, "" | "0" | "false");
    fields
        .requirements()
        .any(|required| required.field() == path && required.is_equality() != is_zero(required.value()))
}

pub(super) fn describe(UnknownField { prefix, name, known }: &UnknownField) -> String {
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
