//! Derives from a request the permissions that RBAC requires for it.

use crate::client::api::RequestReport;
use crate::client::api::tracked_write::TargetPath;
use informer_operator::__private::needs::{Access, Permission};
use percent_encoding::percent_decode_str;

impl RequestReport {
    /// The permissions that RBAC requires for the request. A path outside the resources, such as `/version`, has none.
    pub(crate) fn permissions(&self) -> Vec<Permission> {
        let Some(path) = TargetPath::parse(&self.target) else { return Vec::new() };
        let is_watch = || self.target.split(['?', '&']).any(|pair| matches!(pair, "watch=true" | "watch=1"));
        let verbs: &[&str] = match (self.method, path.name) {
            ("POST", _) => &["create"],
            // An update that has created the object, as it may with a Lease.
            ("PUT", _) if self.code == Some(201) => &["update", "create"],
            ("PUT", _) => &["update"],
            // An apply that has created the object.
            ("PATCH", _) if self.code == Some(201) => &["patch", "create"],
            ("PATCH", _) => &["patch"],
            ("DELETE", "") => &["deletecollection"],
            ("DELETE", _) => &["delete"],
            (_, "") if is_watch() => &["watch"],
            (_, "") => &["list"],
            (_, _) => &["get"],
        };
        let resource = match path.subresource {
            "" => path.plural.into(),
            subresource => format!("{}/{subresource}", path.plural),
        };
        let name = percent_decode_str(path.name).decode_utf8_lossy();
        let permission = |verb: &&str| Permission {
            namespace: path.namespace.into(),
            access: Access {
                group: path.group.into(),
                resource: resource.clone(),
                name: name.to_string(),
                verb: verb.to_string(),
            },
        };
        verbs.iter().map(permission).collect()
    }
}
