//! Incremental gzip decompression.
//!
//! A server that compresses a watch writes one gzip member per flush. The decoder therefore emits each byte as soon as
//! its input arrives, and accepts concatenated members. It verifies checksums and sizes, so that a damaged list does
//! not reach the cache.
//!
//! ```
//! use informer_core::__private::wire::Gunzip;
//!
//! let body = [31, 139, 8, 0, 0, 0, 0, 0, 2, 255, 203, 72, 205, 201, 201, 7, 0, 134, 166, 16, 54, 5, 0, 0, 0];
//! let mut gunzip = Gunzip::new();
//! let mut input = &body[..];
//! let mut text = Vec::new();
//! while let Some(piece) = gunzip.pull(&mut input).unwrap() {
//!     text.extend_from_slice(piece);
//! }
//! assert_eq!(text, b"hello");
//! assert!(gunzip.is_complete());
//! ```

use alloc::boxed::Box;
use alloc::vec;
use core::fmt;
use zlib_rs::{Inflate, InflateFlush, Status};

/// The size of the largest output chunk.
const MAX_CHUNK: usize = 64 << 10;

/// In zlib's notation, a gzip header (16) and the largest window (15).
const GZIP_WINDOW_BITS: u8 = 16 + 15;

/// The first byte of every member.
const MAGIC: u8 = 0x1f;

/// Why gzip could not be read.
#[derive(Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum GzipError {
    /// The body does not start with the gzip magic number.
    NotGzip,
    /// A method of compression other than deflate, or flags that no standard defines.
    Unsupported,
    /// The checksum of the header is wrong.
    HeaderChecksum,
    /// The deflate stream is invalid.
    Deflate,
    /// The checksum of the content is wrong.
    Checksum,
    /// The length of the content is wrong.
    Length,
    /// A member is followed by bytes that are not another member.
    TrailingGarbage,
}

impl fmt::Display for GzipError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            GzipError::NotGzip => "it does not begin with the bytes 1f 8b",
            GzipError::Unsupported => {
                "its header has a compression method or flag that gzip (RFC 1952) does not define"
            }
            GzipError::HeaderChecksum => "the checksum of the header is wrong",
            GzipError::Deflate => "the compressed data are invalid",
            GzipError::Checksum => "the checksum of the content is wrong",
            GzipError::Length => "the length of the content does not match the trailer",
            GzipError::TrailingGarbage => "bytes that are not gzip follow its end",
        })
    }
}

crate::debug_is_display!(GzipError);

impl core::error::Error for GzipError {}

/// Decompresses a body of one or more gzip members.
pub struct Gunzip {
    /// The decoder of the unfinished member. Each member needs a new one, because `Inflate::reset` turns gzip off.
    member: Option<Box<Inflate>>,
    is_first: bool,
    failure: Option<GzipError>,
    /// Allocated with the first data. When many informers start, most have only their response headers for a while, and
    /// a small list then frees its buffers before the next one needs them.
    output: Box<[u8]>,
}

impl Gunzip {
    /// Creates a decoder for one body. It allocates 64 KiB when the data begin, and about 50 KB more within a member.
    pub fn new() -> Self {
        Gunzip { member: None, is_first: true, failure: None, output: Box::default() }
    }

    /// Consumes bytes from the front of `input` and returns the next chunk of content, of 1 byte to 64 KiB. Returns
    /// `None` when `input` is empty and all of its content has been returned.
    ///
    /// # Errors
    ///
    /// If the input is damaged. Earlier output must not be trusted, and the decoder stays failed.
    pub fn pull(&mut self, input: &mut &[u8]) -> Result<Option<&[u8]>, GzipError> {
        if let Some(error) = self.failure {
            return Err(error);
        }
        let written = self.fill_output(input).inspect_err(|&error| self.failure = Some(error))?;
        Ok((written > 0).then(|| &self.output[..written]))
    }

    /// True if the body may end here: before the first member or after a complete one.
    pub fn is_complete(&self) -> bool {
        self.member.is_none() && self.failure.is_none()
    }

    /// Consumes input until there is output, and returns its length. Zero means that more input is needed.
    fn fill_output(&mut self, input: &mut &[u8]) -> Result<usize, GzipError> {
        loop {
            let wrong_magic = if self.is_first { GzipError::NotGzip } else { GzipError::TrailingGarbage };
            let member = match (&mut self.member, input.first()) {
                (Some(member), _) => member,
                (None, None) => return Ok(0),
                (none, Some(&MAGIC)) => none.insert(Box::new(Inflate::new(true, GZIP_WINDOW_BITS))),
                // zlib waits for two bytes, so it would report one stray byte as a truncated member.
                (None, Some(_)) => return Err(wrong_magic),
            };
            if self.output.is_empty() {
                self.output = vec![0; MAX_CHUNK].into_boxed_slice();
            }

            let read_before = member.total_in();
            let written_before = member.total_out();
            let status = member.decompress(input, &mut self.output, InflateFlush::NoFlush);
            let status = status.map_err(|_| damage(member, wrong_magic))?;
            *input = &input[(member.total_in() - read_before) as usize..];
            let written = (member.total_out() - written_before) as usize;

            if status != Status::StreamEnd {
                return Ok(written);
            }
            self.member = None;
            self.is_first = false;
            if written > 0 {
                return Ok(written);
            }
        }
    }
}

/// Names the damage for the error's message. zlib has one code for all damage, and tells the kinds apart only in text.
fn damage(member: &Inflate, wrong_magic: GzipError) -> GzipError {
    match member.error_message() {
        Some("incorrect header check") => wrong_magic,
        Some("unknown compression method" | "unknown header flags set") => GzipError::Unsupported,
        Some("header crc mismatch") => GzipError::HeaderChecksum,
        Some("incorrect data check") => GzipError::Checksum,
        Some("incorrect length check") => GzipError::Length,
        _ => GzipError::Deflate,
    }
}

impl Default for Gunzip {
    fn default() -> Self {
        Self::new()
    }
}

impl fmt::Debug for Gunzip {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Gunzip")
            .field("is_complete", &self.is_complete())
            .field("failure", &self.failure)
            .finish_non_exhaustive()
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use crate::wire::crc32::Crc32;
    use alloc::vec::Vec;
    use miniz_oxide::deflate::core::{CompressorOxide, create_comp_flags_from_zip_params};
    use miniz_oxide::deflate::stream::deflate;
    use miniz_oxide::{DataFormat, MZFlush};
    use proptest::prelude::*;

    // The flags of a header.
    const HEADER_SUM: u8 = 1 << 1;
    const EXTRA: u8 = 1 << 2;
    const NAME: u8 = 1 << 3;
    const COMMENT: u8 = 1 << 4;

    /// Builds a member with the header parts that `flags` announce. Also returns where each flushed piece ends.
    pub(crate) fn member(flags: u8, pieces: &[&[u8]]) -> (Vec<u8>, Vec<usize>) {
        let mut gzip = vec![0x1f, 0x8b, 8, flags, 1, 2, 3, 4, 0, 255];
        if flags & EXTRA != 0 {
            gzip.extend([0, 1]); // 256 bytes
            gzip.extend([7; 256]);
        }
        if flags & NAME != 0 {
            gzip.extend(b"name\0");
        }
        if flags & COMMENT != 0 {
            gzip.extend(b"\0");
        }
        if flags & HEADER_SUM != 0 {
            gzip.extend((Crc32::of(&gzip) as u16).to_le_bytes());
        }
        let format = DataFormat::Raw.to_window_bits();
        let mut compressor = CompressorOxide::new(create_comp_flags_from_zip_params(6, format, 0));
        let mut ends = Vec::new();
        for (index, piece) in pieces.iter().enumerate() {
            let flush = if index + 1 == pieces.len() { MZFlush::Finish } else { MZFlush::Sync };
            let mut room = vec![0; 1000 + 2 * piece.len()];
            let result = deflate(&mut compressor, piece, &mut room, flush);
            assert_eq!(result.bytes_consumed, piece.len());
            gzip.extend(&room[..result.bytes_written]);
            ends.push(gzip.len());
        }
        let content = pieces.concat();
        gzip.extend(Crc32::of(&content).to_le_bytes());
        gzip.extend((content.len() as u32).to_le_bytes());
        (gzip, ends)
    }

    fn gunzip(chunks: &[&[u8]]) -> Result<(Vec<u8>, bool), GzipError> {
        let mut gunzip = Gunzip::new();
        let mut content = Vec::new();
        for chunk in chunks {
            let mut input = *chunk;
            loop {
                let piece = gunzip.pull(&mut input);
                match piece {
                    Ok(Some(piece)) => content.extend(piece),
                    Ok(None) => break,
                    Err(error) => {
                        assert_eq!(gunzip.pull(&mut input), Err(error), "a failed decoder stays failed");
                        return Err(error);
                    }
                }
            }
            assert!(input.is_empty());
        }
        Ok((content, gunzip.is_complete()))
    }
    #[test]
    fn every_header_parses_in_any_chunks() {
        for flags in (0..32).filter(|flags| flags % 2 == 0) {
            let (gzip, _) = member(flags, &[b"hello, hello, hello"]);
            let expected = Ok((b"hello, hello, hello".to_vec(), true));
            assert_eq!(gunzip(&[&gzip]), expected, "{flags:b}");
            let bytes: Vec<_> = gzip.chunks(1).collect();
            assert_eq!(gunzip(&bytes), expected, "{flags:b}");
        }
    }

    #[test]
    fn an_empty_extra_field_is_read() {
        let mut gzip = member(EXTRA, &[b"x"]).0;
        gzip.splice(10..268, [0, 0]);
        assert_eq!(gunzip(&[&gzip]), Ok((b"x".to_vec(), true)));
    }

    #[test]
    fn flushed_content_is_emitted_with_its_last_input_byte() {
        let pieces: [&[u8]; 4] = [b"{\"type\":\"ADDED\"}", b"", b"{\"type\":\"ADDED\"}{}", b"end"];
        let (gzip, ends) = member(NAME, &pieces);
        let mut decoder = Gunzip::new();
        let mut content = Vec::new();
        let mut from = 0;
        for (index, &end) in ends.iter().enumerate() {
            let mut input = &gzip[from..end];
            while let Some(piece) = decoder.pull(&mut input).unwrap() {
                content.extend_from_slice(piece);
            }
            assert_eq!(content, pieces[..=index].concat());
            from = end;
        }
    }

    #[test]
    fn members_follow_one_another() {
        let mut gzip = Vec::new();
        for text in ["one", "", "three"] {
            gzip.extend(member(if text.is_empty() { HEADER_SUM } else { 0 }, &[text.as_bytes()]).0);
        }
        assert_eq!(gunzip(&[&gzip]), Ok((b"onethree".to_vec(), true)));
        assert_eq!(gunzip(&gzip.chunks(1).collect::<Vec<_>>()), Ok((b"onethree".to_vec(), true)));
        assert_eq!(gunzip(&[]), Ok((Vec::new(), true)));
    }

    #[test]
    fn truncated_body_is_incomplete() {
        let gzip = member(NAME | HEADER_SUM, &[b"hello"]).0;
        for cut in 1..gzip.len() {
            let (_, is_complete) = gunzip(&[&gzip[..cut]]).unwrap();
            assert!(!is_complete, "{cut}");
        }
    }

    #[test]
    fn each_corruption_has_a_specific_error() {
        let (gzip, ends) = member(HEADER_SUM, &[b"hello, hello"]);
        let damaged = |at: usize| {
            let mut gzip = gzip.clone();
            gzip[at] ^= 0x40;
            gunzip(&[&gzip])
        };
        for at in [0, 1] {
            assert_eq!(damaged(at), Err(GzipError::NotGzip));
        }
        for at in [2, 3] {
            assert_eq!(damaged(at), Err(GzipError::Unsupported));
        }
        for at in [4, 9, 10, 11] {
            assert_eq!(damaged(at), Err(GzipError::HeaderChecksum));
        }
        assert_eq!(damaged(ends[0]), Err(GzipError::Checksum));
        assert_eq!(damaged(ends[0] + 4), Err(GzipError::Length));
        for at in 12..ends[0] {
            // A padding bit can change without changing the content, and a changed length can leave the body incomplete.
            let is_accepted = damaged(at).is_ok_and(|(_, is_complete)| is_complete);
            assert!(!is_accepted || damaged(at) == gunzip(&[&gzip]), "{at}");
        }
        let mut reserved_block = gzip[..12].to_vec();
        reserved_block.push(0b111);
        assert_eq!(gunzip(&[&reserved_block]), Err(GzipError::Deflate));
        for garbage in [&b"x"[..], b"\0", b"\x1f\x8c"] {
            assert_eq!(gunzip(&[&gzip, garbage]), Err(GzipError::TrailingGarbage));
        }
        assert_eq!(gunzip(&[b"{}"]), Err(GzipError::NotGzip));
    }

    #[test]
    fn decompression_bomb_yields_small_chunks() {
        let zeros = vec![0; 8 << 20];
        let gzip = member(0, &[&zeros]).0;
        assert!(gzip.len() < 20_000);
        let mut decoder = Gunzip::new();
        let mut input = &gzip[..];
        let mut total = 0;
        while let Some(piece) = decoder.pull(&mut input).unwrap() {
            assert!(!piece.is_empty() && piece.len() <= MAX_CHUNK);
            total += piece.len();
        }
        assert_eq!((total, decoder.is_complete()), (zeros.len(), true));
    }

    proptest! {
        #![proptest_config(crate::tests::cases(256))]

        #[test]
        fn compression_round_trips_in_any_chunks(
            pieces in prop::collection::vec(prop_oneof![
                prop::collection::vec(any::<u8>(), 0..300),
                "(a|bc|\"name\":){0,300}".prop_map(|text| text.into_bytes()),
            ], 1..6),
            flags in (0..16u8).prop_map(|flags| flags * 2),
            size in 1..600usize,
        ) {
            let pieces: Vec<_> = pieces.iter().map(Vec::as_slice).collect();
            let gzip = member(flags, &pieces).0.repeat(2);
            let chunks: Vec<_> = gzip.chunks(size).collect();
            prop_assert_eq!(gunzip(&chunks), Ok((pieces.concat().repeat(2), true)));
        }

        #[test]
        fn arbitrary_bytes_parse_the_same_in_any_chunks(
            bytes in prop::collection::vec(any::<u8>(), 0..300),
            flags in any::<u8>(),
            size in 1..50usize,
        ) {
            let header = [0x1f, 0x8b, 8, flags, 0, 0, 0, 0, 0, 0];
            let body = [&header[..], &bytes].concat();
            let chunks: Vec<_> = body.chunks(size).collect();
            prop_assert_eq!(gunzip(&chunks), gunzip(&[&body]));
            let _ = gunzip(&[&bytes]);
        }

        #[test]
        fn flipped_bit_never_yields_other_content(
            text in "[a-z]{1,200}",
            at in any::<prop::sample::Index>(),
            bit in 0..8u8,
        ) {
            let mut gzip = member(HEADER_SUM, &[text.as_bytes()]).0;
            let at = at.index(gzip.len());
            gzip[at] ^= 1 << bit;
            if let Ok((content, true)) = gunzip(&[&gzip]) {
                prop_assert_eq!(content, text.into_bytes());
            }
        }
    }
}
