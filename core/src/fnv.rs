//! The FNV-1a hash, for shards and page tokens.

/// The 64-bit FNV-1a hash of the concatenated `parts`.
///
/// The result must never change. The API server and other releases compute it for shards, and a page token may outlive
/// the process.
pub(crate) fn fnv1a(parts: &[impl AsRef<[u8]>]) -> u64 {
    let bytes = parts.iter().flat_map(AsRef::as_ref);
    bytes.fold(0xcbf2_9ce4_8422_2325, |hash, &byte| (hash ^ u64::from(byte)).wrapping_mul(0x100_0000_01b3))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fnv1a_matches_the_published_values() {
        assert_eq!(fnv1a(&["a"]), 0xaf63_dc4c_8601_ec8c);
        assert_eq!(fnv1a(&["foo", "bar"]), 0x8594_4171_f739_67e8);
    }
}
