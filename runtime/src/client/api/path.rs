//! Builds request paths and queries, and rejects names that would address something else.

use informer_core::Resource;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};

/// Everything except the unreserved characters of RFC 3986 and the colon, which role names contain.
const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~').remove(b':');

/// The path of a collection in `namespace`, or across the cluster if that is empty.
pub(super) fn collection(resource: &Resource, namespace: &str) -> String {
    let namespace = utf8_percent_encode(namespace, ESCAPED).to_string();
    resource.path(Some(&*namespace).filter(|namespace| !namespace.is_empty()))
}

pub(super) fn push_segment(target: &mut String, segment: &str) {
    target.push('/');
    target.extend(utf8_percent_encode(segment, ESCAPED));
}

pub(super) fn push_query(target: &mut String, name: &str, value: &str) {
    target.push(if target.contains('?') { '&' } else { '?' });
    target.extend([name, "="]);
    target.extend(utf8_percent_encode(value, ESCAPED));
}

/// Applies the server's rule for path segments. An empty name, for example, would address the whole collection.
pub(super) fn check_segment(what: &str, segment: &str) -> Result<(), String> {
    if matches!(segment, "" | "." | "..") || segment.contains(['/', '%']) {
        return Err(format!("{segment:?} is not a valid {what}"));
    }
    Ok(())
}

/// Checks the namespace against the resource's scope. The 404 for a wrong path could be mistaken for a deleted object.
pub(super) fn check_namespace(resource: &Resource, namespace: &str) -> Result<(), String> {
    match (resource.namespaced, namespace.is_empty()) {
        (true, false) => check_segment("namespace", namespace),
        (false, true) => Ok(()),
        (true, true) => {
            let assumed = if resource.kind.is_empty() {
                "; if they are cluster-scoped, set `namespaced` of the Resource to false"
            } else {
                ""
            };
            Err(format!("{resource} are namespaced: give a namespace{assumed}"))
        }
        (false, false) => Err(format!("{resource} are cluster-scoped: leave out the namespace, here {namespace:?}")),
    }
}
