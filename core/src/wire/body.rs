//! Decodes the content encoding of a response body.
//!
//! ```
//! use informer_core::wire::Body;
//!
//! let mut body = Body::new(Some("gzip")).unwrap();
//! let mut text = Vec::new();
//! let gzip = [31, 139, 8, 0, 0, 0, 0, 0, 2, 255, 203, 72, 205, 201, 201, 7, 0, 134, 166, 16, 54, 5, 0, 0, 0];
//! for byte in gzip {
//!     body.feed(&[byte], &mut |piece| Ok(text.extend_from_slice(piece))).unwrap();
//! }
//! body.finish().unwrap();
//! assert_eq!(text, b"hello");
//! assert!(Body::new(Some("br")).unwrap_err().to_string().contains("\"br\""));
//! ```

use super::error::WireError;
use super::excerpt::excerpt;
use super::gzip::Gunzip;
use super::limits::{Limits, Padding};

/// Decodes the content encoding of one response.
#[derive(Debug)]
pub struct Body(Encoding);

#[derive(Debug)]
enum Encoding {
    Identity,
    Gzip(Gunzip, Padding),
}

impl Body {
    /// Creates the decoder for a `content-encoding` header: none, `identity`, `gzip` or `x-gzip`, ignoring case.
    ///
    /// # Errors
    ///
    /// [`WireError::ContentEncoding`] for any other encoding, or for several.
    pub fn new(content_encoding: Option<&str>) -> Result<Body, WireError> {
        let encoding = content_encoding.unwrap_or("").trim();
        let is = |name: &str| encoding.eq_ignore_ascii_case(name);
        if encoding.is_empty() || is("identity") {
            Ok(Body(Encoding::Identity))
        } else if is("gzip") || is("x-gzip") {
            Ok(Body(Encoding::Gzip(Gunzip::new(), Padding::default())))
        } else {
            Err(WireError::ContentEncoding { encoding: excerpt(encoding.as_bytes()) })
        }
    }

    /// Consumes bytes from the front of `input` and returns the next chunk of content, or `None` if it needs more
    /// input. Without an encoding, the chunk is the whole input and nothing is copied. With gzip it is at most 64 KiB,
    /// so that a decompression bomb is processed incrementally.
    ///
    /// # Errors
    ///
    /// [`WireError::Gzip`] if the encoding is damaged.
    pub fn pull<'a, 'input: 'a>(&'a mut self, input: &mut &'input [u8]) -> Result<Option<&'a [u8]>, WireError> {
        match &mut self.0 {
            Encoding::Identity if input.is_empty() => Ok(None),
            Encoding::Identity => Ok(Some(core::mem::take(input))),
            Encoding::Gzip(gunzip, padding) => {
                let length = input.len();
                let content = gunzip.pull(input)?;
                padding.count(length - input.len(), content.is_some(), Limits::default())?;
                Ok(content)
            }
        }
    }

    /// True if `pull` may return more content without any input beyond `input`.
    pub(crate) fn may_have_more(&self, input: &[u8]) -> bool {
        match &self.0 {
            Encoding::Identity => !input.is_empty(),
            Encoding::Gzip(gunzip, _) => !input.is_empty() || !gunzip.is_complete(),
        }
    }

    /// Decodes `bytes` and passes each chunk from [`pull`](Self::pull) to `sink`.
    ///
    /// # Errors
    ///
    /// As `pull`, or the first error of `sink`. The rest of `bytes` is then discarded.
    pub fn feed(
        &mut self,
        bytes: &[u8],
        sink: &mut dyn FnMut(&[u8]) -> Result<(), WireError>,
    ) -> Result<(), WireError> {
        let mut input = bytes;
        while let Some(piece) = self.pull(&mut input)? {
            sink(piece)?;
        }
        Ok(())
    }

    /// Checks that the body may end here.
    ///
    /// # Errors
    ///
    /// [`WireError::Truncated`] if it ended within a gzip member.
    pub fn finish(&self) -> Result<(), WireError> {
        match &self.0 {
            Encoding::Gzip(gunzip, _) if !gunzip.is_complete() => Err(WireError::Truncated),
            Encoding::Gzip(..) | Encoding::Identity => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::gzip::GzipError;
    use alloc::string::ToString;
    use alloc::vec::Vec;

    /// gzip of `hello`.
    const HELLO: [u8; 25] =
        [31, 139, 8, 0, 0, 0, 0, 0, 2, 255, 203, 72, 205, 201, 201, 7, 0, 134, 166, 16, 54, 5, 0, 0, 0];

    fn read(body: &mut Body, bytes: &[u8]) -> Result<Vec<u8>, WireError> {
        let mut content = Vec::new();
        body.feed(bytes, &mut |piece| {
            content.extend_from_slice(piece);
            Ok(())
        })?;
        Ok(content)
    }

    #[test]
    fn identity_encoding_borrows_the_input() {
        for encoding in [None, Some(""), Some("identity"), Some("Identity")] {
            let mut body = Body::new(encoding).unwrap();
            let bytes = b"abc";
            let mut input = &bytes[..];
            let piece = body.pull(&mut input).unwrap().unwrap();
            assert!(core::ptr::eq(piece, bytes), "{encoding:?}");
            assert_eq!(body.pull(&mut input), Ok(None));
            assert_eq!(body.finish(), Ok(()));
        }
    }

    #[test]
    fn gzip_has_two_names() {
        for encoding in ["gzip", "x-gzip", " GZIP "] {
            let mut body = Body::new(Some(encoding)).unwrap();
            assert_eq!(read(&mut body, &HELLO[..20]).unwrap(), b"hello", "{encoding:?}");
            assert_eq!(body.finish(), Err(WireError::Truncated));
            assert_eq!(read(&mut body, &HELLO[20..]).unwrap(), b"");
            assert_eq!(body.finish(), Ok(()));
        }
    }

    #[test]
    fn other_encodings_are_refused_by_name() {
        for encoding in ["br", "zstd", "gzip, gzip", "deflate"] {
            let error = Body::new(Some(encoding)).unwrap_err();
            assert_eq!(error, WireError::ContentEncoding { encoding: encoding.into() });
            assert!(error.to_string().contains(encoding));
        }
    }

    #[test]
    fn gzip_errors_are_reported() {
        let mut body = Body::new(Some("gzip")).unwrap();
        assert_eq!(read(&mut body, b"{}"), Err(WireError::Gzip(GzipError::NotGzip)));
        assert_eq!(body.finish(), Err(WireError::Truncated));
    }

    #[test]
    fn sink_error_stops_reading() {
        let mut body = Body::new(Some("gzip")).unwrap();
        let mut calls = 0;
        let result = body.feed(&[HELLO, HELLO].concat(), &mut |_| {
            calls += 1;
            Err(WireError::Truncated)
        });
        assert_eq!((result, calls), (Err(WireError::Truncated), 1));
    }
}
