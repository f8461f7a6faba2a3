//! Protobuf lists, watches and objects. An informer caches the same objects however a body is split, an object's name
//! agrees with its key, and decoding directly equals decoding through JSON.
//!
//! The first byte chooses the chunks. The rest is tried as a list, as a streaming list and as one Pod.

use crate::bytes::{Bytes, cut};
use informer_core::decode::{Codec, NoGuard};
use informer_core::informer::{Informer, InformerConfig, Input, Output};
use informer_core::object::{MetadataOnly, Schema};
use informer_core::reflector::{End, ListStrategy};
use informer_core::store::Store;
use informer_core::time::Time;
use informer_core::wire::{Head, RequestId};
use informer_core::{DynamicObject, Metadata, Object, Resource};
use std::collections::BTreeMap;

const PODS: Resource = Resource::namespaced("", "v1", "pods", "Pod");

type Pod = MetadataOnly<DynamicObject>;

/// Checks one fuzz input.
///
/// # Panics
///
/// If a check fails.
pub fn run(data: &[u8]) {
    let mut data = Bytes::new(data);
    let seed = data.byte();
    let body = data.rest();
    for strategy in [ListStrategy::Paged, ListStrategy::Streaming] {
        assert_eq!(cached(strategy, &[body]), cached(strategy, &cut(body, seed)));
    }
    let schema = Schema::find("v1", "Pod").expect("the feature protobuf is on");
    let through_json = schema.to_json(body).and_then(|json| Pod::decode(json.as_bytes(), &PODS));
    if let (Some(direct), Ok(through_json)) = (schema.deserialize::<Pod>(body), through_json) {
        assert_eq!(direct.metadata, through_json.metadata);
    }
}

/// Runs an informer on one response in these chunks, and returns the metadata of the objects that it caches.
fn cached(strategy: ListStrategy, chunks: &[&[u8]]) -> BTreeMap<String, Metadata> {
    let codec = Codec::<Pod>::new(PODS).without_managed_fields();
    let mut config = InformerConfig::new(PODS);
    (config.accept, config.reflector.strategy) = (codec.accept(), strategy);
    let mut informer = Informer::new(config, 7);
    let mut store = Store::new(7);
    let id = RequestId(1);
    let head = Head { content_type: Some("application/vnd.kubernetes.protobuf".into()), ..Head::new(200) };
    let body = chunks.iter().map(|bytes| Input::Body { id, bytes });
    for input in [Input::Start, Input::Head { id, head: &head }]
        .into_iter()
        .chain(body)
        .chain([Input::End { id, end: &End::Closed }])
    {
        informer.handle(Time::ZERO, input);
        loop {
            let result = match informer.poll_output() {
                Output::Decode(mut job) => {
                    job.probe(&store);
                    Input::Decoded(job.decode(&codec, &store.indexers(), &NoGuard))
                }
                Output::Commit(commit) => Input::Committed(store.commit(commit).into_receipt()),
                Output::Wait(_) => break,
                _ => continue,
            };
            informer.handle(Time::ZERO, result);
        }
    }
    let snapshot = store.snapshot();
    assert!(snapshot.iter().all(|pod| pod.key().name() == pod.metadata.name && pod.metadata.managed_fields.is_none()));
    snapshot.iter().map(|pod| (pod.key().to_string(), pod.metadata.clone())).collect()
}
