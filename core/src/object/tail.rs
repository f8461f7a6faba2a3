//! The identity of an [`Obj`](super::Obj), stored after the value in the same allocation.
//!
//! ```text
//! short   maker │ length of the key (2) │ key │ uid (16) │ version │ content hash (8)
//! long    maker │ 0xffff                │ three lengths (4 each) │ key │ uid │ attachment │ version │ content hash (8)
//! ```
//!
//! The key comes first, so that a lookup usually reads one cache line.
//!
//! The short form covers what API servers send: a canonical UUID, and a key of two names of at most 253 bytes. The long
//! form is for any other uid, a key of 65,535 bytes or more, or an attachment. Nothing is truncated; a length that does not
//! fit causes a panic. The version needs no length, because it is whatever remains before the hash.

use super::content_hash::ContentHash;
use super::identity::{KeyRef, UidRef, VersionRef};
use smallvec::SmallVec;

/// The key length that marks the long form.
const LONG: u16 = u16::MAX;

const HASH_BYTES: usize = size_of::<u64>();

/// Why slicing cannot fail.
const WELL_FORMED: &str = "the bytes were written by `write`";

/// A tail before it is copied into its allocation. Almost every tail fits inline.
pub(super) type Buffer = SmallVec<u8, 256>;

/// Encodes a tail.
///
/// # Panics
///
/// If the key, the attachment, or a uid that is not a UUID, is 4 GiB or longer.
pub(super) fn write(
    maker: u8,
    namespace: &str,
    name: &str,
    uid: UidRef<'_>,
    version: &str,
    hash: Option<ContentHash>,
    attachment: &[u8],
) -> Buffer {
    let mut tail = Buffer::new();
    let slash = usize::from(!namespace.is_empty());
    let key = namespace.len() + slash + name.len();
    let short = u16::try_from(key).ok().filter(|length| *length != LONG);
    let push_key = |tail: &mut Buffer| {
        for part in [namespace.as_bytes(), &b"/"[..slash], name.as_bytes()] {
            tail.extend_from_slice_copy(part);
        }
    };
    tail.push(maker);
    match (short, uid.as_uuid()) {
        (Some(length), Some(uuid)) if attachment.is_empty() => {
            tail.reserve_exact(2 + uuid.len() + key + version.len() + HASH_BYTES);
            tail.extend_from_slice_copy(&length.to_le_bytes());
            push_key(&mut tail);
            tail.extend_from_slice_copy(&uuid);
        }
        (_, _) => {
            let mut printed = SmallVec::<u8, 36>::new();
            uid.print(|part| printed.extend_from_slice_copy(part.as_bytes()));
            let lengths = [key, printed.len(), attachment.len()]
                .map(|length| u32::try_from(length).expect("a key or uid must be shorter than 4 GiB").to_le_bytes());
            tail.reserve_exact(2 + 12 + printed.len() + key + attachment.len() + version.len() + HASH_BYTES);
            tail.extend_from_slice_copy(&LONG.to_le_bytes());
            tail.extend_from_slice_copy(lengths.as_flattened());
            push_key(&mut tail);
            tail.extend_from_slice_copy(&printed);
            tail.extend_from_slice_copy(attachment);
        }
    }
    tail.extend_from_slice_copy(version.as_bytes());
    tail.extend_from_slice_copy(&hash.map_or(0, ContentHash::to_bits).to_le_bytes());
    tail
}

pub(super) fn content_hash(tail: &[u8]) -> Option<ContentHash> {
    ContentHash::from_bits(u64::from_le_bytes(*tail.last_chunk().expect(WELL_FORMED)))
}

/// A parsed tail. The fields are bytes, so that comparing and hashing them needs no UTF-8 validation.
#[derive(Clone, Copy)]
pub(super) struct Tail<'a> {
    uid: Uid<'a>,
    pub(super) key: &'a [u8],
    pub(super) version: &'a [u8],
    pub(super) attachment: &'a [u8],
}

#[derive(Clone, Copy)]
enum Uid<'a> {
    Uuid(&'a [u8; 16]),
    Text(&'a [u8]),
}

impl<'a> Tail<'a> {
    #[inline]
    pub(super) fn read(tail: &'a [u8]) -> Self {
        let (tail, _) = tail.split_last_chunk::<HASH_BYTES>().expect(WELL_FORMED);
        let (start, rest) = tail.split_first_chunk::<3>().expect(WELL_FORMED);
        let length = u16::from_le_bytes([start[1], start[2]]);
        if length == LONG {
            return Tail::read_long(rest);
        }
        let (key, rest) = rest.split_at(length.into());
        let (uuid, version) = rest.split_first_chunk::<16>().expect(WELL_FORMED);
        Tail { uid: Uid::Uuid(uuid), key, version, attachment: &[] }
    }

    #[cold]
    fn read_long(rest: &'a [u8]) -> Self {
        let (key, rest) = rest.split_first_chunk::<4>().expect(WELL_FORMED);
        let (uid, rest) = rest.split_first_chunk::<4>().expect(WELL_FORMED);
        let (attachment, rest) = rest.split_first_chunk::<4>().expect(WELL_FORMED);
        let (key, rest) = rest.split_at(u32::from_le_bytes(*key) as usize);
        let (uid, rest) = rest.split_at(u32::from_le_bytes(*uid) as usize);
        let (attachment, version) = rest.split_at(u32::from_le_bytes(*attachment) as usize);
        Tail { uid: Uid::Text(uid), key, version, attachment }
    }

    pub(super) fn key(self) -> KeyRef<'a> {
        KeyRef::of(text(self.key))
    }

    pub(super) fn version(self) -> VersionRef<'a> {
        VersionRef::of(text(self.version))
    }

    pub(super) fn uid(self) -> UidRef<'a> {
        match self.uid {
            Uid::Uuid(uuid) => UidRef::of_uuid(*uuid),
            Uid::Text(bytes) => UidRef::of(text(bytes)),
        }
    }
}

fn text(bytes: &[u8]) -> &str {
    core::str::from_utf8(bytes).expect(WELL_FORMED)
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use std::string::{String, ToString};

    const UUID: &str = "0b6c1e4d-9a2f-4c53-8f0e-1d2c3b4a5968";

    fn round_trip(namespace: &str, name: &str, uid: &str, version: &str) -> usize {
        let bytes = write(7, namespace, name, UidRef::of(uid), version, ContentHash::from_bits(9), &[]);
        assert_eq!(content_hash(&bytes), ContentHash::from_bits(9));
        let tail = Tail::read(&bytes);
        assert_eq!(bytes[0], 7);
        assert!(tail.key().is(namespace, name) && tail.key().as_str().len() >= name.len());
        assert_eq!((tail.uid().to_string().as_str(), tail.version().as_str()), (uid, version));
        assert_eq!(tail.uid(), UidRef::of(uid));
        bytes.len() - tail.key.len() - tail.version.len() - HASH_BYTES
    }

    proptest! {
        #[test]
        fn tail_round_trips(
            namespace in "[^/]{0,5}", name in "[^/]{1,5}", version in ".{0,20}",
            uid in prop_oneof![Just(String::from(UUID)), ".{0,40}"],
        ) {
            round_trip(&namespace, &name, &uid, &version);
        }
    }

    #[test]
    fn attachment_leaves_the_identity_as_it_is() {
        let bytes = write(0, "web", "a", UidRef::of(UUID), "12", None, b"more");
        let tail = Tail::read(&bytes);
        assert!(tail.key().is("web", "a") && tail.uid() == UidRef::of(UUID));
        assert_eq!((tail.version().as_str(), tail.attachment), ("12", &b"more"[..]));
    }

    #[test]
    fn short_form_has_19_bytes_of_overhead() {
        let longest = "n".repeat(253);
        for (namespace, name) in [("", "a"), ("web", "a"), (longest.as_str(), longest.as_str())] {
            assert_eq!(round_trip(namespace, name, UUID, "123456"), 19);
        }
    }

    #[test]
    fn a_key_of_any_length_is_kept_whole() {
        for length in [65_532, 65_533, 65_534, 70_000, 20 << 20] {
            let name = "n".repeat(length);
            let overhead = round_trip("w", &name, UUID, "1");
            assert_eq!(overhead, if length + 2 < 65_535 { 19 } else { 3 + 12 + 36 }, "{length}");
            round_trip("w", "n", &name, &name);
        }
    }
}
