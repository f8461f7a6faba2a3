use super::*;
use crate::Config;
use crate::client::api::ApiRequest;
use informer_core::{Key, Resource};
use proptest::collection::vec;
use proptest::prelude::*;
use serde_json::json;

const MAPS: Resource = Resource::namespaced("", "v1", "configmaps", "ConfigMap");

fn outgoing(call: &ApiRequest) -> Outgoing {
    Outgoing::call(&Config::from_url("http://a:8001").unwrap(), call, false).unwrap()
}

/// Returns an exchange whose request has been sent.
fn in_flight() -> Exchange {
    let mut exchange = Exchange::new();
    send_get(&mut exchange);
    exchange
}

fn send_get(exchange: &mut Exchange) {
    exchange.begin(&outgoing(&ApiRequest::get(&MAPS, &Key::new("ns", "m")).unwrap())).unwrap();
    exchange.sent(exchange.unsent().len());
}

/// What the exchange has returned of a response.
#[derive(Debug, Default, PartialEq, Eq)]
struct Parsed {
    status: Option<u16>,
    body: Vec<u8>,
    done: bool,
}

/// Feeds `bytes` to the exchange in reads that cycle through `sizes`, followed by EOF if `ends`.
fn play(exchange: &mut Exchange, mut bytes: &[u8], sizes: &[usize], ends: bool) -> Result<Parsed, (Parsed, Fault)> {
    let mut parsed = Parsed::default();
    let mut sizes = sizes.iter().copied().cycle();
    let mut is_over = false;
    loop {
        let step = match parsed.status {
            None => exchange.head().map(|head| match head {
                Some(head) => {
                    parsed.status = Some(head.status);
                    false
                }
                None => true,
            }),
            Some(_) => exchange.part().map(|part| match part {
                Part::Bytes(bytes) => {
                    assert!(!bytes.is_empty() && bytes.len() <= BUFFER);
                    parsed.body.extend(bytes);
                    false
                }
                Part::Wait => true,
                Part::Done => {
                    parsed.done = true;
                    false
                }
            }),
        };
        match step {
            Err(fault) => return Err((parsed, fault)),
            Ok(_) if parsed.done || is_over => return Ok(parsed),
            Ok(false) => {}
            Ok(true) => {
                let room = exchange.space();
                let read = room.len().min(bytes.len()).min(sizes.next().unwrap_or(usize::MAX));
                room[..read].copy_from_slice(&bytes[..read]);
                bytes = &bytes[read..];
                if read > 0 {
                    exchange.filled(read);
                } else if ends {
                    exchange.filled(0);
                } else {
                    is_over = true;
                }
            }
        }
    }
}

fn parse(response: &[u8]) -> (Parsed, Exchange) {
    let mut exchange = in_flight();
    let parsed = play(&mut exchange, response, &[usize::MAX], false);
    (parsed.unwrap_or_else(|(_, fault)| panic!("{fault}")), exchange)
}

/// Returns the error for an invalid response that is followed by EOF.
fn parse_error(response: impl AsRef<[u8]>) -> String {
    let mut exchange = in_flight();
    let (_, first) = play(&mut exchange, response.as_ref(), &[usize::MAX], true).unwrap_err();
    let again = match &exchange.stage {
        Http1Stage::AwaitingHead(_) => exchange.head().unwrap_err(),
        Http1Stage::Idle | Http1Stage::Body { .. } | Http1Stage::Finished => exchange.part().unwrap_err(),
    };
    assert_eq!(first.text, again.text, "errors are sticky");
    assert!(!exchange.is_idle());
    first.text
}

#[derive(Clone, Debug)]
struct Response {
    bytes: Vec<u8>,
    body: Vec<u8>,
    /// The body ends when the connection closes.
    until_close: bool,
    keep_alive: bool,
}

fn responses() -> impl Strategy<Value = Response> {
    let chunks = vec((vec(any::<u8>(), 1..200), "(;[a-z]{1,30}(=\"[a-z ]{0,30}\")?)?", any::<bool>()), 0..8);
    let trailers = vec("[a-z-]{1,10}: [ -~]{0,40}", 0..3);
    (0..3u8, 0..3usize, chunks, trailers, any::<bool>(), any::<bool>(), any::<bool>()).prop_map(
        |(kind, interim, chunks, trailers, is_http10, has_connection_header, has_length)| {
            let body: Vec<u8> = chunks.iter().flat_map(|(bytes, ..)| bytes.clone()).collect();
            let mut bytes = b"HTTP/1.1 103 Early Hints\r\nlink: a\r\n\r\n".repeat(interim);
            let is_http10 = is_http10 && kind != 0;
            let connection = match (is_http10, has_connection_header) {
                (true, true) => "connection: upgrade, Keep-Alive\r\n",
                (false, true) => "Connection: x,close\r\n",
                (_, false) => "",
            };
            bytes.extend(format!("HTTP/1.{} 200 OK\r\n{connection}", u8::from(!is_http10)).bytes());
            match kind {
                0 => {
                    let length = if has_length { "content-length: 0\r\n" } else { "" };
                    bytes.extend(format!("transfer-encoding: Chunked\r\n{length}\r\n").bytes());
                    for (content, extension, upper) in &chunks {
                        let size =
                            if *upper { format!("{:04X}", content.len()) } else { format!("{:x}", content.len()) };
                        bytes.extend(format!("{size}{extension}\r\n").bytes());
                        bytes.extend(content);
                        bytes.extend(b"\r\n");
                    }
                    bytes.extend(b"0\r\n");
                    trailers.iter().for_each(|trailer| bytes.extend(format!("{trailer}\r\n").bytes()));
                    bytes.extend(b"\r\n");
                }
                1 => bytes.extend(format!("content-length: {0}\r\nContent-Length: {0}\r\n\r\n", body.len()).bytes()),
                _ => bytes.extend(b"\r\n"),
            }
            if kind != 0 {
                bytes.extend(&body);
            }
            let until_close = kind == 2;
            let framed_twice = kind == 0 && has_length;
            Response {
                bytes,
                body,
                until_close,
                keep_alive: !until_close && !framed_twice && is_http10 == has_connection_header,
            }
        },
    )
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 512, ..ProptestConfig::default() })]

    #[test]
    fn response_parses_the_same_for_any_read_sizes(response in responses(), sizes in vec(1..400usize, 1..20)) {
        let mut exchange = in_flight();
        let parsed = play(&mut exchange, &response.bytes, &sizes, response.until_close).map_err(|(_, fault)| fault.text);
        prop_assert_eq!(parsed, Ok(Parsed { status: Some(200), body: response.body, done: true }));
        prop_assert_eq!(exchange.is_idle(), response.keep_alive);
        if response.keep_alive {
            send_get(&mut exchange);
            let second = play(&mut exchange, b"HTTP/1.1 204 None\r\n\r\n", &sizes, false).map_err(|(_, fault)| fault.text);
            prop_assert_eq!(second, Ok(Parsed { status: Some(204), body: Vec::new(), done: true }));
        }
    }

    #[test]
    fn truncated_response_is_never_complete(
        response in responses().prop_filter("it has an end", |response| !response.until_close),
        sizes in vec(1..400usize, 1..20),
        at in any::<prop::sample::Index>(),
    ) {
        let cut = at.index(response.bytes.len());
        let mut exchange = in_flight();
        let (parsed, fault) = play(&mut exchange, &response.bytes[..cut], &sizes, true).unwrap_err();
        prop_assert!(response.body.starts_with(&parsed.body));
        prop_assert!(fault.text.contains("closed"), "{}", fault.text);
        prop_assert!(!exchange.is_idle());
    }

    #[test]
    fn arbitrary_bytes_cause_no_panic_or_hang(bytes in vec(any::<u8>(), 0..300), valid in responses(), at in any::<prop::sample::Index>()) {
        let mut damaged = valid.bytes.clone();
        let place = at.index(damaged.len());
        damaged.splice(place..(place + bytes.len() / 8).min(damaged.len()), bytes.iter().copied());
        for bytes in [&bytes, &damaged] {
            // Any result is acceptable.
            let _ = play(&mut in_flight(), bytes, &[7], true);
        }
    }
}

#[test]
fn request_is_encoded_as_http1() {
    let mut exchange = Exchange::new();
    let call = ApiRequest::merge_patch(&MAPS, &Key::new("ns", "m"), &json!({"a": 1})).unwrap();
    exchange.begin(&outgoing(&call)).unwrap();
    let version = env!("CARGO_PKG_VERSION");
    let text = format!(
        "PATCH /api/v1/namespaces/ns/configmaps/m HTTP/1.1\r\nhost: a:8001\r\nuser-agent: informer/{version}\r\n\
         accept: application/json\r\naccept-encoding: identity\r\ncontent-type: application/merge-patch+json\r\n\
         content-length: 7\r\n\r\n{{\"a\":1}}"
    );
    assert_eq!(String::from_utf8_lossy(exchange.unsent()), text);
    assert!(exchange.unanswered(false).unread);
    exchange.sent(10);
    assert!(!exchange.unanswered(false).unread && exchange.unsent() == &text.as_bytes()[10..]);
    exchange.sent(text.len() - 10);
    assert!(exchange.unsent().is_empty() && !exchange.is_idle());
}

#[test]
fn oversized_request_head_is_not_sent() {
    let config = Config::from_url("http://a").unwrap().with_token("t".repeat(REQUEST_HEAD));
    let call = ApiRequest::get(&MAPS, &Key::new("ns", "m")).unwrap();
    let mut exchange = Exchange::new();
    let fault = exchange.begin(&Outgoing::call(&config, &call, false).unwrap()).unwrap_err();
    assert!(
        fault.text.starts_with("GET /api/v1/namespaces/ns/configmaps/m cannot be sent: its head has 65"),
        "{fault}"
    );
    assert!(exchange.unsent().is_empty() && exchange.is_idle());
}

#[test]
fn bodyless_responses_are_complete_after_the_head() {
    for (head, keep_alive) in [
        ("204 No Content", true),
        ("204 No Content\r\ncontent-length: 0", true),
        ("304 Not Modified", true),
        ("200 OK\r\ncontent-length: 0", true),
        // If the server did send a body, it would be read as the next response.
        ("204 No Content\r\ncontent-length: 5", false),
        ("304 Not Modified\r\ntransfer-encoding: chunked", false),
    ] {
        let (parsed, exchange) = parse(format!("HTTP/1.1 {head}\r\n\r\n").as_bytes());
        assert!(parsed.done && parsed.body.is_empty(), "{head}");
        assert_eq!(exchange.is_idle(), keep_alive, "{head}");
    }
    let mut exchange = Exchange::new();
    let mut head = outgoing(&ApiRequest::get(&MAPS, &Key::new("ns", "m")).unwrap());
    *head.head.method_mut() = Method::HEAD;
    exchange.begin(&head).unwrap();
    exchange.sent(exchange.unsent().len());
    let parsed = play(&mut exchange, b"HTTP/1.1 200 OK\r\ncontent-length: 5\r\n\r\n", &[9], false).unwrap();
    assert!(parsed.done && exchange.is_idle());
}

#[test]
fn interim_responses_are_skipped_and_101_prevents_reuse() {
    let (parsed, exchange) = parse(
        b"HTTP/1.1 100 Continue\r\ndate: now\r\n\r\nHTTP/1.1 102 Processing\r\n\r\nHTTP/1.1 404 No\r\ncontent-length: 1\r\n\r\nx",
    );
    assert_eq!(parsed, Parsed { status: Some(404), body: b"x".to_vec(), done: true });
    assert!(exchange.is_idle());
    let (parsed, exchange) = parse(b"HTTP/1.1 101 Switching Protocols\r\nupgrade: h2c\r\n\r\n");
    assert!(parsed.done && parsed.status == Some(101) && !exchange.is_idle());
}

#[test]
fn unsolicited_bytes_or_eof_prevent_reuse() {
    let (parsed, exchange) = parse(b"HTTP/1.1 200 OK\r\ncontent-length: 1\r\n\r\nxHTTP/1.1 408 Late\r\n\r\n");
    assert!(parsed.done && parsed.body == b"x" && !exchange.is_idle());
    for read in [0, 1] {
        let mut exchange = Exchange::new();
        exchange.space()[0] = b'H';
        exchange.filled(read);
        assert!(!exchange.is_idle(), "after {read} bytes");
    }
}

#[test]
fn ambiguous_response_length_is_rejected() {
    let cases = [
        ("content-length: 1\r\ncontent-length: 2", "two content-lengths"),
        ("content-length: 1, 2", "two content-lengths"),
        ("content-length: +1", "\"+1\" is not a valid content-length"),
        ("content-length: 99999999999999999999", "is not a valid content-length"),
        ("content-length: ", "\"\" is not a valid content-length"),
        ("transfer-encoding: gzip, chunked", "unsupported transfer-encoding (\"gzip\")"),
        ("transfer-encoding: chunked\r\ntransfer-encoding: chunked", "unsupported transfer-encoding"),
    ];
    for (header, why) in cases {
        let text = parse_error(format!("HTTP/1.1 200 OK\r\n{header}\r\n\r\nxx"));
        assert!(text.starts_with("invalid HTTP/1.1 response: ") && text.contains(why), "{header}: {text}");
    }
    assert!(parse_error("HTTP/1.0 200 OK\r\ntransfer-encoding: chunked\r\n\r\n").contains("length ambiguous"));
    assert!(parse_error("HTTP/2 200 OK\r\n\r\n").contains("invalid HTTP/1.1 response"));
    assert!(parse_error(b"\0\0\0\x04\0\0\0\0\0").contains("invalid HTTP/1.1 response"));
}

#[test]
fn invalid_chunk_fails_after_earlier_data_is_returned() {
    let cases = [
        ("x", "begins without its size"),
        (";a\r\n", "begins without its size"),
        ("1x\r\n", "not a number"),
        ("1;a\n", "ends without CR"),
        ("1\rx", "CR inside"),
        ("fffffffffffffffff\r\n", "too large"),
        ("1\r\nabc", "longer than its size"),
        ("0\r\na: b\n", "without CR"),
        ("0\r\n\rx", "CR inside"),
    ];
    for (chunk, why) in cases {
        let response = format!("HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\n2\r\nok\r\n{chunk}");
        let mut exchange = in_flight();
        let (parsed, fault) = play(&mut exchange, response.as_bytes(), &[usize::MAX], false).unwrap_err();
        assert!(parsed.body.starts_with(b"ok") && fault.text.contains(why), "{chunk:?}: {fault}");
        assert!(exchange.part().unwrap_err().text.contains(why), "{chunk:?}: errors are sticky");
    }
    let long = format!("HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\n1;{}", "a".repeat(BUFFER));
    assert!(parse_error(long).contains("too long"));
    let long = format!("HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\n0\r\n{}", "a: b\r\n".repeat(BUFFER));
    assert!(parse_error(long).contains("too long"));
}

#[test]
fn response_head_size_is_limited() {
    let headers = |bytes: usize| format!("HTTP/1.1 204 None\r\na: {}\r\n\r\n", "x".repeat(bytes));
    let most = BUFFER - headers(0).len();
    assert!(parse(headers(most).as_bytes()).0.done);
    let text = parse_error(headers(most + 1));
    assert_eq!(text, format!("the response head has more than {BUFFER} bytes"));
    let many = |count| format!("HTTP/1.1 204 None\r\n{}\r\n", "a: b\r\n".repeat(count));
    assert!(parse(many(2 * MAX_HEADERS).as_bytes()).0.done);
    assert_eq!(parse_error(many(BUFFER / 6)), text);
}

#[test]
fn early_eof_error_says_where_the_response_ended() {
    assert_eq!(parse_error(""), "the server closed the connection without a response");
    assert_eq!(parse_error("HTTP/1.1 2"), "the server closed the connection within the response headers");
    assert_eq!(
        parse_error("HTTP/1.1 200 OK\r\ncontent-length: 2\r\n\r\nx"),
        "the connection was closed inside the body"
    );
    let mut exchange = in_flight();
    exchange.unsendable(Fault::broken("broken pipe"));
    exchange.filled(0);
    assert_eq!(exchange.head().unwrap_err().text, "broken pipe");
}

#[test]
fn read_error_is_sticky() {
    for head in ["", "content-length: 9\r\n", "transfer-encoding: chunked\r\n"] {
        let mut exchange = in_flight();
        let begun = format!("HTTP/1.1 200 OK\r\n{head}\r\n1\r\nx");
        let parsed = play(&mut exchange, begun.as_bytes(), &[usize::MAX], false).unwrap();
        assert!(!parsed.done && !parsed.body.is_empty());
        exchange.unreadable(Fault::broken("reset"));
        for _ in 0..3 {
            assert_eq!(exchange.part().unwrap_err().text, "reset", "{head}");
        }
        assert!(!exchange.is_idle());
    }
    let mut exchange = in_flight();
    exchange.unreadable(Fault::broken("reset"));
    exchange.unsendable(Fault::broken("broken pipe"));
    for _ in 0..3 {
        assert_eq!(exchange.head().unwrap_err().text, "reset");
    }
}

#[test]
fn response_buffered_before_a_read_error_is_returned() {
    let mut exchange = in_flight();
    let response = b"HTTP/1.1 200 OK\r\ncontent-length: 2\r\n\r\n{}";
    exchange.space()[..response.len()].copy_from_slice(response);
    exchange.filled(response.len());
    exchange.unreadable(Fault::broken("reset"));
    assert_eq!(exchange.head().unwrap().map(|head| head.status), Some(200));
    assert_eq!((exchange.part().unwrap(), exchange.part().unwrap()), (Part::Bytes(b"{}".to_vec()), Part::Done));
    assert!(!exchange.is_idle());
}

#[test]
fn debug_output_omits_the_token() {
    let config = Config::from_url("http://a").unwrap().with_token("MARKED");
    let call = ApiRequest::get(&MAPS, &Key::new("ns", "m")).unwrap();
    let mut exchange = Exchange::new();
    exchange.begin(&Outgoing::call(&config, &call, false).unwrap()).unwrap();
    let unsent = exchange.unsent().to_vec();
    assert!(String::from_utf8_lossy(&unsent).contains("MARKED"));
    let shown = format!("{exchange:?}");
    assert_eq!(shown, format!("exchange (AwaitingHead(GET), {} bytes to send, 0 read ahead)", unsent.len()));
}

#[test]
fn response_may_arrive_before_the_request_is_fully_written() {
    let response = b"HTTP/1.1 413 Too Large\r\ncontent-length: 2\r\n\r\nno";
    let call = ApiRequest::create(&MAPS, "ns", &json!({"data": "x".repeat(1000)})).unwrap();
    let begun = || {
        let mut exchange = Exchange::new();
        exchange.begin(&outgoing(&call)).unwrap();
        exchange.sent(100);
        exchange
    };
    let mut early = begun();
    let head = play(&mut early, &response[..response.len() - 2], &[usize::MAX], false).unwrap();
    assert_eq!(head.status, Some(413));
    early.sent(early.unsent().len());
    early.space()[..2].copy_from_slice(b"no");
    early.filled(2);
    assert_eq!((early.part().unwrap(), early.part().unwrap()), (Part::Bytes(b"no".to_vec()), Part::Done));
    assert!(early.is_idle(), "the request was completed meanwhile");

    let mut unsent = begun();
    assert!(play(&mut unsent, response, &[usize::MAX], false).unwrap().done);
    assert!(!unsent.is_idle(), "the server waits for the rest of a request");

    let mut broken = begun();
    broken.unsendable(Fault::broken("broken pipe"));
    assert!(broken.unsent().is_empty());
    assert!(play(&mut broken, response, &[usize::MAX], false).unwrap().done);
    assert!(!broken.is_idle());
}

#[test]
fn buffer_grows_while_reads_fill_it_and_shrinks_when_quiet() {
    let mut exchange = in_flight();
    let head = b"HTTP/1.1 200 OK\r\n\r\n";
    exchange.space()[..head.len()].copy_from_slice(head);
    exchange.filled(head.len());
    assert!(exchange.head().unwrap().is_some() && exchange.part().unwrap() == Part::Wait);
    let mut rooms = Vec::new();
    for _ in 0..5 {
        let room = exchange.space().len();
        rooms.push(room);
        exchange.filled(room);
        assert!(matches!(exchange.part().unwrap(), Part::Bytes(bytes) if bytes.len() == room));
    }
    assert_eq!(rooms, [SMALL_BUFFER, 4 * SMALL_BUFFER, 16 * SMALL_BUFFER, BUFFER, BUFFER]);
    exchange.space();
    exchange.filled(1);
    exchange.rest();
    assert_eq!(exchange.buffer.len(), BUFFER, "a buffer with data does not shrink");
    assert!(matches!(exchange.part().unwrap(), Part::Bytes(bytes) if bytes.len() == 1));
    assert_eq!(exchange.space().len(), BUFFER);
    exchange.rest();
    assert_eq!(exchange.space().len(), SMALL_BUFFER);
    exchange.filled(SMALL_BUFFER);
    assert!(exchange.part().is_ok() && exchange.space().len() == BUFFER, "the last burst was large");
    exchange.filled(10);
    assert!(exchange.part().is_ok());
    exchange.rest();
    exchange.space();
    exchange.filled(SMALL_BUFFER);
    assert!(exchange.part().is_ok() && exchange.space().len() == 4 * SMALL_BUFFER, "the last burst was small");
}
