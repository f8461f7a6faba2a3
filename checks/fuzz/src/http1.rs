//! HTTP/1.1 responses. The result does not depend on chunking, a reference parser agrees on whether and where the
//! response ends, and a broken or truncated response never looks complete.
//!
//! The first byte selects the chunking, and the second whether the connection then stays open, closes or breaks. The
//! rest is what the server sends.

use crate::bytes::{Bytes, cut};
use informer_core::{Key, Resource};
use informer_runtime::Config;
use informer_runtime::client::api::ApiRequest;
use informer_runtime::client::transport::error::Fault;
use informer_runtime::client::transport::http1::{BUFFER, Exchange, Part};
use informer_runtime::client::transport::request::Outgoing;

/// What happens to the connection after the last byte.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Then {
    Open,
    Ends,
    Breaks,
}

/// A parsed response.
#[derive(PartialEq, Eq, Debug)]
struct Parsed {
    status: Option<u16>,
    body: Vec<u8>,
    end: End,
}

/// The state of a response after the last byte.
#[derive(PartialEq, Eq, Debug)]
enum End {
    /// The response is complete. True if the connection can be reused.
    Done(bool),
    /// The response is incomplete.
    Waits,
    Fault(String),
}

/// Checks one fuzz input.
///
/// # Panics
///
/// If a check fails.
pub fn run(data: &[u8]) {
    let mut data = Bytes::new(data);
    let seed = data.byte();
    let then = [Then::Open, Then::Ends, Then::Breaks][data.below(3)];
    let bytes = data.rest();
    let parsed = read(&[bytes], then);
    assert_eq!(parsed, read(&cut(bytes, seed), then), "cut by {seed}");
    assert_eq!(parsed, read(&cut(bytes, 0), then), "byte by byte");
    let whole = naive(bytes, then == Then::Ends);
    match (&parsed.end, whole) {
        (End::Done(idle), Some(whole)) => {
            assert_eq!((parsed.status, &parsed.body[..]), (Some(whole.status), &whole.body[..]));
            assert_eq!(*idle, whole.kept && whole.used == bytes.len() && then == Then::Open);
        }
        (End::Done(_), None) => panic!("it is not complete"),
        (End::Waits, whole) => assert!(whole.is_none() && then == Then::Open, "it is complete"),
        (End::Fault(_), _) => {}
    }
}

/// Parses a response with our client, reading it in these pieces.
fn read(pieces: &[&[u8]], then: Then) -> Parsed {
    let config = Config::from_url("http://a").expect("a URL");
    let nodes = Resource::cluster("", "v1", "nodes", "Node");
    let call = ApiRequest::get(&nodes, &Key::new("", "n")).expect("a call");
    let mut exchange = Exchange::new();
    exchange.begin(&Outgoing::call(&config, &call, false).expect("a request")).expect("a short head");
    exchange.sent(exchange.unsent().len());

    let mut pieces = pieces.iter().copied().filter(|piece| !piece.is_empty());
    let mut piece = &[][..];
    let mut is_over = false;
    let mut parsed = Parsed { status: None, body: Vec::new(), end: End::Waits };
    loop {
        let waits = match parsed.status {
            None => exchange.head().map(|head| {
                parsed.status = head.map(|head| head.status);
                parsed.status.is_none()
            }),
            Some(_) => match exchange.part() {
                Ok(Part::Bytes(bytes)) => {
                    assert!(!bytes.is_empty() && bytes.len() <= BUFFER);
                    parsed.body.extend(bytes);
                    Ok(false)
                }
                Ok(Part::Wait) => Ok(true),
                Ok(Part::Done) => {
                    feed(&mut exchange, &mut piece, &mut pieces, then);
                    parsed.end = End::Done(exchange.is_idle());
                    return parsed;
                }
                Err(fault) => Err(fault),
            },
        };
        match waits {
            Ok(false) => {}
            Ok(true) if is_over && then == Then::Open => return parsed,
            Ok(true) => {
                assert!(!is_over, "it waits for more of a connection that is over");
                is_over = !feed(&mut exchange, &mut piece, &mut pieces, then);
            }
            Err(fault) => {
                let again = if parsed.status.is_none() { exchange.head().err() } else { exchange.part().err() };
                assert_eq!(again.map(|again| again.text), Some(fault.text.clone()), "it is met again");
                assert!(!exchange.is_idle());
                parsed.end = End::Fault(fault.text);
                return parsed;
            }
        }
    }
}

/// Passes one read to the parser. Returns false if nothing is left.
fn feed<'a>(
    exchange: &mut Exchange,
    piece: &mut &'a [u8],
    pieces: &mut impl Iterator<Item = &'a [u8]>,
    then: Then,
) -> bool {
    if piece.is_empty() {
        *piece = pieces.next().unwrap_or_default();
    }
    if piece.is_empty() {
        match then {
            Then::Open => {}
            Then::Ends => exchange.filled(0),
            Then::Breaks => exchange.unreadable(Fault::broken("reset")),
        }
        return false;
    }
    let room = exchange.space();
    let read = room.len().min(piece.len());
    room[..read].copy_from_slice(&piece[..read]);
    exchange.filled(read);
    *piece = &piece[read..];
    true
}

/// The result of the reference parser, which sees all bytes at once.
struct Whole {
    status: u16,
    body: Vec<u8>,
    used: usize,
    kept: bool,
}

/// The reference parser. `ends` is true if the connection closes after `bytes`.
fn naive(bytes: &[u8], ends: bool) -> Option<Whole> {
    let mut rest = bytes;
    let (minor, status, headers) = loop {
        let head = naive_head(&mut rest)?;
        if head.1 == 101 || !(100..200).contains(&head.1) {
            break head;
        }
    };
    let has = |name: &str| headers.iter().any(|(known, _)| known == name);
    let members = |name: &str| -> Vec<String> {
        let values = headers.iter().filter(|(known, _)| known == name);
        values.flat_map(|(_, value)| value.split(',')).map(|member| member.trim().to_ascii_lowercase()).collect()
    };
    let length: Option<usize> = members("content-length").first().and_then(|length| length.parse().ok());
    let chunked = members("transfer-encoding").iter().any(|coding| coding == "chunked");
    let bodyless = matches!(status, 101 | 204 | 304);
    let body = match () {
        () if bodyless => Vec::new(),
        () if chunked => naive_chunks(&mut rest)?,
        () if has("content-length") => take(&mut rest, length?)?.to_vec(),
        () if ends => std::mem::take(&mut rest).to_vec(),
        () => return None,
    };
    let connection = members("connection");
    let has_token = |word: &str| connection.iter().any(|option| option == word);
    let by_version = !has_token("close") && (minor == 1 || has_token("keep-alive"));
    let one_end = match bodyless {
        true => !has("transfer-encoding") && members("content-length").iter().all(|length| length == "0"),
        false => has("transfer-encoding") != has("content-length"),
    };
    Some(Whole {
        status,
        body,
        used: bytes.len() - rest.len(),
        kept: by_version && one_end && status != 101 && (bodyless || chunked || has("content-length")),
    })
}

/// Lower-case header names and their values.
type Headers = Vec<(String, String)>;

/// Removes a head from the front of `rest`, and returns its minor version, status and headers.
fn naive_head(rest: &mut &[u8]) -> Option<(u8, u16, Headers)> {
    let mut first = line(rest)?;
    while first.is_empty() {
        first = line(rest)?;
    }
    let text = String::from_utf8_lossy(first);
    let mut words = text.split(' ');
    let minor = words.next()?.strip_prefix("HTTP/1.")?.parse().ok()?;
    let status = words.next()?.parse().ok()?;
    let mut headers = Vec::new();
    loop {
        let header = line(rest)?;
        if header.is_empty() {
            return Some((minor, status, headers));
        }
        let header = String::from_utf8_lossy(header).into_owned();
        let (name, value) = header.split_once(':')?;
        headers.push((name.to_ascii_lowercase(), value.trim().to_string()));
    }
}

fn naive_chunks(rest: &mut &[u8]) -> Option<Vec<u8>> {
    let mut body = Vec::new();
    loop {
        let text = String::from_utf8_lossy(line(rest)?);
        let digits = text.split([';', ' ', '\t']).next()?;
        let size = usize::from_str_radix(digits, 16).ok()?;
        if size == 0 {
            while !line(rest)?.is_empty() {}
            return Some(body);
        }
        body.extend_from_slice(take(rest, size)?);
        take(rest, 2)?;
    }
}

/// Removes a line from the front of `rest`, and returns it without its line ending.
fn line<'a>(rest: &mut &'a [u8]) -> Option<&'a [u8]> {
    let end = rest.iter().position(|byte| *byte == b'\n')?;
    let line = &rest[..end];
    *rest = &rest[end + 1..];
    Some(line.strip_suffix(b"\r").unwrap_or(line))
}

fn take<'a>(rest: &mut &'a [u8], bytes: usize) -> Option<&'a [u8]> {
    let (taken, after) = rest.split_at_checked(bytes)?;
    *rest = after;
    Some(taken)
}
