//! Samples of `k8s-openapi`'s [`Pod`]: a Deployment's Pod of about 6.9 KB of JSON, including `managedFields`.
//!
//! The JSON comes from a template, because the API server writes the fields in another order than the type does.

use crate::{Pod, Sample, uid};
use std::sync::LazyLock;

/// One line of JSON, with placeholders such as `<uid>`.
static TEMPLATE: LazyLock<String> = LazyLock::new(|| include_str!("pod.template").lines().map(str::trim).collect());

impl Sample for Pod {
    fn sample(n: u64, version: u64) -> Self {
        serde_json::from_str(&Self::json(n, version)).expect("the template is a Pod")
    }

    fn json(n: u64, version: u64) -> String {
        let mut json = String::new();
        let mut rest = TEMPLATE.as_str();
        while let Some((before, placeholder)) = rest.split_once('<') {
            let (name, after) = placeholder.split_once('>').expect("each placeholder is closed");
            json.push_str(before);
            json.push_str(&placeholder_value(name, n, version));
            rest = after;
        }
        json + rest
    }
}

/// The Pods belong to 100 apps, in 50 namespaces, on 200 nodes.
fn placeholder_value(name: &str, n: u64, version: u64) -> String {
    let app = n % 100;
    let node = n % 200;
    match name {
        "number" => format!("{n:05}"),
        "uid" => uid(n),
        "version" => (1_000_000 + version).to_string(),
        "restarts" => version.to_string(),
        "app" => app.to_string(),
        "hash" => format!("{:010x}", 0x5_b8f0_c2d1 + app),
        "owner" => uid(app),
        "team" => format!("{:02}", n % 50),
        "tier" => if n.is_multiple_of(4) { "front" } else { "back" }.into(),
        "node" => format!("{node:03}"),
        "host-ip" => format!("10.1.{node}.4"),
        "pod-ip" => format!("10.{}.{}.{}", 2 + n / 60_000, n / 250 % 240, n % 250),
        "digest" => format!("{:064x}", u128::from(n) << 64 | 0xa5a5),
        _ => panic!("pod.template has the unknown placeholder <{name}>"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pod_has_the_size_of_a_real_one() {
        let total: usize = (0..100).map(|n| Pod::json(n * 97, 1).len()).sum();
        assert!((6_800..7_000).contains(&(total / 100)), "{} bytes on average", total / 100);
    }

    #[test]
    fn sample_has_the_values_of_its_number_and_version() {
        let pod = Pod::sample(42, 3);
        assert_eq!(pod.metadata.name.unwrap(), "app-42-05b8f0c2fb-00042");
        assert_eq!(pod.metadata.resource_version.unwrap(), "1000003");
        assert_eq!(pod.spec.unwrap().node_name.unwrap(), "node-042.eu-west-1.compute.internal");
        assert_eq!(pod.status.unwrap().container_statuses.unwrap()[0].restart_count, 3);
    }
}
