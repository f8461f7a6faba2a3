//! [`Crc32`]: the checksum of gzip (RFC 1952, 8).
//!
//! ```
//! use informer_core::__private::wire::Crc32;
//!
//! let mut sum = Crc32::new();
//! sum.update(b"12345");
//! sum.update(b"6789");
//! assert_eq!(sum.value(), 0xcbf4_3926);
//! assert_eq!(Crc32::of(b"123456789"), sum.value());
//! ```

/// The CRC-32 of the bytes so far, with the reversed polynomial `0xedb88320`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Crc32(u32);

impl Crc32 {
    /// The checksum of no bytes.
    pub const fn new() -> Self {
        Crc32(0)
    }

    /// The checksum of all of `bytes`, in the form in which a trailer holds it, little-endian.
    pub fn of(bytes: &[u8]) -> u32 {
        let mut sum = Crc32::new();
        sum.update(bytes);
        sum.value()
    }

    /// Adds `bytes` to the checksum.
    pub fn update(&mut self, bytes: &[u8]) {
        self.0 = zlib_rs::crc32::crc32(self.0, bytes);
    }

    /// The checksum of all bytes so far.
    pub const fn value(self) -> u32 {
        self.0
    }
}

impl Default for Crc32 {
    fn default() -> Self {
        Self::new()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::vec::Vec;

    #[test]
    fn checksum_matches_reference_in_any_chunks() {
        assert_eq!(Crc32::of(b"123456789"), 0xcbf4_3926);
        assert_eq!(Crc32::of(b""), 0);
        let bytes: Vec<u8> = (0..=255).cycle().take(1000).collect();
        for cut in 0..20 {
            let mut parts = Crc32::new();
            parts.update(&bytes[..cut]);
            parts.update(&bytes[cut..]);
            assert_eq!(parts.value(), Crc32::of(&bytes));
        }
    }
}
