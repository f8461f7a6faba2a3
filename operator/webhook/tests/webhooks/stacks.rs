//! Functions have room for deeply nested objects.
#![cfg(target_pointer_width = "64")]

use informer_tokio::prelude::*;
use informer_webhook::{Review, Webhooks};
use serde_json::json;

#[derive(serde::Deserialize)]
struct Tree {
    metadata: Metadata,
}

impl_object!(Tree, Resource::namespaced("example.com", "v1", "trees", "Tree"));

/// Overflows Rust's default stack, which aborts the process.
fn use_large_frame() {
    std::hint::black_box(&mut [0_u8; 4 << 20]);
}

#[test]
fn functions_have_more_than_the_default_stack() {
    let webhooks = Webhooks::new().validate_async(async |_: &Tree, _: &Review<Tree>| {
        use_large_frame();
        // The server calls the functions on these threads.
        tokio::task::spawn_blocking(use_large_frame).await?;
        Ok(())
    });
    let tree = json!({"apiVersion": "example.com/v1", "kind": "Tree", "metadata": {"name": "a"}});
    assert_eq!(webhooks.admit(&tree, None).unwrap().object, tree);
}
