//! Replaces vectored writes, which raise SIGPIPE, with plain ones.
//!
//! On a closed connection, std's `write` returns an error, but its `write_vectored` also raises SIGPIPE. That kills a
//! program which has restored the signal's default action. rustls always uses vectored writes.

use std::borrow::Cow;
use std::io::IoSlice;

/// Joins the slices of a vectored write, so that several TLS records still take one system call.
///
/// rustls buffers at most 64 KiB, which bounds the copy.
pub fn join_slices<'a>(slices: &'a [IoSlice<'_>]) -> Cow<'a, [u8]> {
    if let [only] = slices {
        return Cow::Borrowed(only);
    }
    let mut joined = Vec::with_capacity(slices.iter().map(|slice| slice.len()).sum());
    for slice in slices {
        joined.extend_from_slice(slice);
    }
    Cow::Owned(joined)
}
