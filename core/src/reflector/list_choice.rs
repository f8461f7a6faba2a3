//! [`ListChoice`]: how `ListStrategy::Auto` lists, given the server's version.
//!
//! | Server | List | Reason |
//! |---|---|---|
//! | 1.33 or later | one response | The server reads its watch cache, encodes item by item, and compresses. |
//! | earlier | pages | The server would hold the whole encoded response in memory. |
//! | any, for Events | pages | They have no watch cache, so the server would read all of them from etcd at once. |
//! | unknown | a streaming list | It is safe on any server that accepts it. |
//!
//! A streaming list is not compressed, and takes one round trip for each HTTP/2 window. Pages take one each. They do
//! not grow to save round trips, because before 1.34 every page after the first is read from etcd: with 30 clients,
//! pages of 16 MiB took five times the server memory of those with 500 Pods.

use crate::object::Resource;
use alloc::string::String;
use serde::Deserialize;

/// The first minor version of Kubernetes that encodes a list item by item.
const FIRST_MINOR_FOR_WHOLE_LISTS: u32 = 33;

/// The list that `ListStrategy::Auto` tries first.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum ListChoice {
    /// A list without a limit.
    Whole,
    Pages,
    /// A streaming list, which has fallbacks of its own.
    Stream,
}

impl ListChoice {
    /// Chooses the list of `resource` from the response to `/version`. Returns `None` if that names no version.
    pub(super) fn for_server(response: &[u8], resource: &Resource) -> Option<ListChoice> {
        let minor = serde_json::from_slice::<ServerVersion>(response).ok()?.minor()?;
        let is_whole = minor >= FIRST_MINOR_FOR_WHOLE_LISTS && !is_events(resource);
        Some(if is_whole { ListChoice::Whole } else { ListChoice::Pages })
    }
}

fn is_events(resource: &Resource) -> bool {
    resource.plural == "events" && matches!(&*resource.group, "" | "events.k8s.io")
}

/// The response to `/version`.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct ServerVersion {
    major: String,
    minor: String,
    /// A server that emulates an earlier version has that version's features.
    emulation_minor: Option<String>,
}

impl ServerVersion {
    /// The minor version of Kubernetes 1 whose features the server has.
    fn minor(&self) -> Option<u32> {
        let emulated = self.emulation_minor.as_ref().filter(|minor| !minor.is_empty());
        // Vendors add a suffix, as in `33+`.
        let digits: String = emulated.unwrap_or(&self.minor).chars().take_while(char::is_ascii_digit).collect();
        digits.parse().ok().filter(|_| self.major == "1")
    }
}
