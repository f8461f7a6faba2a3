//! Generates list and watch response bodies, plain or with gzip.

use crate::Sample;
use informer_core::__private::wire::Crc32;
use informer_core::Object;
use miniz_oxide::deflate::compress_to_vec;

/// The version of every list and initial-events-end bookmark. It is newer than any listed object's.
const LIST_VERSION: u64 = 9_000_000;

/// A sample version that is newer than every list. Watch events need it: an older version makes the informer relist.
pub const AFTER_LIST: u64 = 8_000_001;

/// Returns a complete list body with the objects `numbers`, where object `n` has `version(n)`. As in a real list, the
/// items omit their kind.
///
/// # Panics
///
/// If an object cannot be written as JSON.
pub fn list_body<T: Sample>(numbers: impl IntoIterator<Item = u64>, version: impl Fn(u64) -> u64) -> Vec<u8> {
    let resource = T::resource();
    let kind = &resource.kind;
    let api = resource.api_version();
    let mut body = format!(
        r#"{{"kind":"{kind}List","apiVersion":"{api}","metadata":{{"resourceVersion":"{LIST_VERSION}"}},"items":["#
    )
    .into_bytes();
    for (at, n) in numbers.into_iter().enumerate() {
        if at > 0 {
            body.push(b',');
        }
        body.extend_from_slice(T::json(n, version(n)).as_bytes());
    }
    body.extend_from_slice(b"]}\n");
    body
}

/// Returns one watch frame of type `event` (`ADDED`, `MODIFIED` or `DELETED`) for each of `numbers`. As on a real
/// server, each object has its `kind` and `apiVersion`.
///
/// # Panics
///
/// If an object cannot be written as JSON.
pub fn frames<T: Sample>(event: &str, numbers: impl IntoIterator<Item = u64>, version: impl Fn(u64) -> u64) -> Vec<u8> {
    let resource = T::resource();
    let kind = &resource.kind;
    let api = resource.api_version();
    let mut body = Vec::new();
    for n in numbers {
        let object = T::json(n, version(n));
        let rest = &object[1..];
        body.extend_from_slice(
            format!(r#"{{"type":"{event}","object":{{"kind":"{kind}","apiVersion":"{api}",{rest}}}"#).as_bytes(),
        );
        body.push(b'\n');
    }
    body
}

/// The bookmark that ends the initial events of a streaming list.
pub fn end_of_initial_events<T: Object>() -> Vec<u8> {
    let resource = T::resource();
    let kind = &resource.kind;
    let api = resource.api_version();
    let metadata =
        format!(r#"{{"resourceVersion":"{LIST_VERSION}","annotations":{{"k8s.io/initial-events-end":"true"}}}}"#);
    let object = format!(r#"{{"kind":"{kind}","apiVersion":"{api}","metadata":{metadata}}}"#);
    format!("{{\"type\":\"BOOKMARK\",\"object\":{object}}}\n").into_bytes()
}

/// Compresses `plain` as one gzip member at level 4, which gives about the same result as the API server's level 4.
pub fn gzip(plain: &[u8]) -> Vec<u8> {
    let mut body = vec![0x1f, 0x8b, 8, 0, 0, 0, 0, 0, 0, 255];
    body.extend_from_slice(&compress_to_vec(plain, 4));
    body.extend_from_slice(&Crc32::of(plain).to_le_bytes());
    body.extend_from_slice(&(plain.len() as u32).to_le_bytes());
    body
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Pod, Widget};
    use informer_core::wire::{Body, FrameDecoder, ItemKind, Limits, ListDecoder, Progress, RawBatch};

    #[test]
    fn list_body_decodes() {
        let mut batch = RawBatch::new();
        let mut list = ListDecoder::new(Limits::default());
        list.feed(&list_body::<Pod>(3..6, |n| n), &mut batch).unwrap();
        assert_eq!(list.finish().unwrap().version.as_str(), "9000000");
        let versions: Vec<_> = batch.iter().map(|item| (item.kind, item.version)).collect();
        let listed = |version| (ItemKind::Listed, version);
        assert_eq!(versions, [listed("1000003"), listed("1000004"), listed("1000005")]);
    }

    #[test]
    fn frames_decode_as_events() {
        let mut batch = RawBatch::new();
        let mut reader = FrameDecoder::new(Limits::default());
        let progress = reader.feed(&frames::<Widget>("MODIFIED", 1..3, |_| 5), &mut batch).unwrap();
        assert_eq!((progress, batch.len()), (Progress::All, 2));
        let item = batch.get(1);
        assert_eq!((item.kind, item.object_kind, item.name), (ItemKind::Modified, "Widget", "widget-000002"));
        let progress = reader.feed(&end_of_initial_events::<Widget>(), &mut batch).unwrap();
        assert!(matches!(progress, Progress::Control { .. }), "{progress:?}");
    }

    #[test]
    fn gzip_round_trips() {
        let plain = list_body::<Widget>(0..50, |_| 1);
        let compressed = gzip(&plain);
        assert!(compressed.len() < plain.len() / 2);
        let mut body = Body::new(Some("gzip")).unwrap();
        let mut read = Vec::new();
        body.feed(&compressed, &mut |piece| {
            read.extend_from_slice(piece);
            Ok(())
        })
        .unwrap();
        body.finish().unwrap();
        assert_eq!(read, plain);
    }
}
