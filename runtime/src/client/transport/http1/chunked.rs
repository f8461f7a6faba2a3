//! [`Chunked`]: an incremental decoder for chunked transfer encoding.
//!
//! ```text
//!          ┌──────────────────────────────────────────────────────────┐
//!          ▼                                                          │
//!  Size ► Digits ─(; or space)► Extension ─┐                          │
//!            └────────── CR ───────────────┴► SizeEnd ─► Data ► DataCr ► DataLf
//!                                                 │ of size 0
//!                                                 ▼
//!                                     ┌────► Trailer ─ CR ─► LastLf ► Done
//!                                     └─ TrailerEnd ◄ TrailerLine
//! ```
//!
//! The decoder buffers nothing, so the caller can discard consumed bytes. Lines must end with CRLF.

/// The limit for skipped data: a chunk's size line with its extensions, or all trailers together.
const MAX_LINE: usize = 16 * 1024;

/// The decoder's position in a body.
#[derive(Debug, Default)]
pub(super) struct Chunked {
    state: State,
    /// The bytes that remain in the current chunk.
    left: u64,
    /// The length so far of the current line, or of the trailers.
    line: usize,
}

/// The part of the chunked encoding that the next byte belongs to.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum State {
    #[default]
    Size,
    Digits,
    Extension,
    SizeEnd,
    Data,
    DataCr,
    DataLf,
    Trailer,
    TrailerLine,
    TrailerEnd,
    LastLf,
    Done,
}

impl Chunked {
    pub(super) fn is_done(&self) -> bool {
        self.state == State::Done
    }

    /// Decodes `bytes` and appends the content to `out`. Returns the number of bytes consumed, and the error if there
    /// is one. Bytes after the end of the body are not consumed.
    pub(super) fn take(&mut self, bytes: &[u8], out: &mut Vec<u8>) -> (usize, Option<&'static str>) {
        let mut used = 0;
        while used < bytes.len() && self.state != State::Done {
            if self.state == State::Data {
                let rest = &bytes[used..];
                let taken = usize::try_from(self.left).map_or(rest.len(), |left| left.min(rest.len()));
                out.extend_from_slice(&rest[..taken]);
                self.left -= taken as u64;
                used += taken;
                if self.left == 0 {
                    self.state = State::DataCr;
                }
                continue;
            }
            match self.step(bytes[used]) {
                Ok(state) => self.state = state,
                Err(why) => return (used, Some(why)),
            }
            used += 1;
        }
        (used, None)
    }

    /// Returns the state after one framing byte.
    fn step(&mut self, byte: u8) -> Result<State, &'static str> {
        if self.line == MAX_LINE {
            return Err("a chunk size line or the trailer section is too long");
        }
        self.line += 1;
        Ok(match (self.state, byte) {
            (State::Size | State::Digits, b'0'..=b'9' | b'a'..=b'f' | b'A'..=b'F') => {
                let digit = char::from(byte).to_digit(16).map_or(0, u64::from);
                let larger = self.left.checked_mul(16).ok_or("a chunk is too large")?;
                self.left = larger + digit; // the last four bits are free
                State::Digits
            }
            (State::Size, _) => return Err("a chunk begins without its size"),
            (State::Digits | State::Extension, b'\r') => State::SizeEnd,
            (State::Digits, b';' | b' ' | b'\t') => State::Extension,
            (State::Digits, _) => return Err("the size of a chunk is not a number"),
            (State::Extension, b'\n') => return Err("a chunk size line ends without CR"),
            (State::Extension, _) => State::Extension,
            (State::SizeEnd, b'\n') => {
                self.line = 0;
                if self.left == 0 { State::Trailer } else { State::Data }
            }
            (State::SizeEnd, _) => return Err("a chunk size line has a CR inside"),
            (State::DataCr, b'\r') => State::DataLf,
            (State::DataLf, b'\n') => {
                self.line = 0;
                State::Size
            }
            (State::DataCr | State::DataLf, _) => return Err("a chunk is longer than its size"),
            (State::Trailer | State::TrailerLine, b'\r') => {
                if self.state == State::Trailer {
                    State::LastLf
                } else {
                    State::TrailerEnd
                }
            }
            (State::Trailer | State::TrailerLine, b'\n') => return Err("a trailer ends without CR"),
            (State::Trailer | State::TrailerLine, _) => State::TrailerLine,
            (State::TrailerEnd, b'\n') => State::Trailer,
            (State::LastLf, b'\n') => State::Done,
            (State::TrailerEnd | State::LastLf, _) => return Err("a trailer has a CR inside"),
            (State::Data | State::Done, _) => {
                unreachable!("take() handles chunk data and stops at the end of the body")
            }
        })
    }
}
