//! Small scenarios and changes for this crate's unit tests.

use crate::FormError;
use crate::outcome::{Cause, Change};
use crate::scenario::Scenario;

/// Parses a Pod scenario with these additional JSON members, such as `"runForMs": 1000, "server": []`.
pub(crate) fn scenario(members: &str) -> Result<Scenario, FormError> {
    Scenario::from_str(&format!(
        r#"{{"name": "n", "seed": 1, {members},
            "resource": {{"group": "", "version": "v1", "resource": "pods", "kind": "Pod", "namespaced": true}}}}"#
    ))
}

/// A scenario that runs for one second. `server` is the JSON of its script.
pub(crate) fn scenario_with_server(server: &str) -> Scenario {
    scenario(&format!(r#""runForMs": 1000, "server": {server}"#)).unwrap()
}

/// A change to an object with uid `u`. It comes from the initial list if `old` is `None`, and otherwise from a watch.
pub(crate) fn change(key: &str, version: &str, old: Option<&str>) -> Change {
    Change {
        key: key.into(),
        uid: "u".into(),
        resource_version: version.into(),
        old_resource_version: old.map(Into::into),
        initial: old.is_none(),
        cause: if old.is_none() { Cause::List } else { Cause::Watch },
        final_state_known: true,
    }
}

/// Converts query or header pairs to owned strings.
pub(crate) fn pairs(all: &[(&str, &str)]) -> Vec<(String, String)> {
    all.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
}
