//! What `informer serve` starts with.

use super::{Running, finished};
use informer_core::__private::wire::rfc3339_seconds;
use std::time::SystemTime;

#[test]
fn serve_starts_with_a_default_namespace_created_now() {
    let now = || SystemTime::UNIX_EPOCH.elapsed().unwrap().as_secs();
    let before = now();
    let mut served = Running::start(&["serve", "--custom", "resourceclaims.v1.resource.k8s.io=ResourceClaim"]);
    let url = served.line().replace("listening on ", "");
    let mut watch = Running::start(&["watch", "namespaces", "--server", &url, "--output", "json", "--objects"]);
    let add = std::iter::repeat_with(|| watch.json()).find(|line| line["type"] == "add" || line["type"] == "synced");
    let metadata = &add.unwrap()["object"]["metadata"];
    assert_eq!(metadata["name"], "default");
    let created = rfc3339_seconds(metadata["creationTimestamp"].as_str().unwrap()).unwrap();
    assert!((before..=now()).contains(&created), "{metadata}");
}

#[test]
fn serve_refuses_the_same_custom_resource_twice() {
    let (code, _, error) = finished(&["serve", "--custom", "things.v1.a.b=Thing", "--custom", "things.v1.a.b=Other"]);
    assert_eq!(code, Some(2));
    assert!(error.contains("--custom things.a.b is already served"), "{error}");
}
