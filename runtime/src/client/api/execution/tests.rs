use super::*;
use crate::client::api::settings::RateLimit;
use informer_core::wire::Verb;
use std::sync::atomic::{AtomicU32, Ordering};

/// Runs a call in virtual time against responses of `(code, Retry-After)`, of which the last one repeats. Returns the
/// second at which each request was sent, and the result.
fn run(settings: &ClientSettings, verb: Verb, responses: &[(u16, &str)]) -> (Vec<u64>, Result<Vec<u8>, Error>) {
    let start = Instant::now();
    let mut now = start;
    let mut sent = Vec::new();
    let mut execution = Execution::new(Operation::raw(verb, "/x").unwrap(), settings, now);
    let mut drive = || {
        loop {
            match execution.step(now)? {
                Step::Sleep(delay) => now += delay,
                Step::Send(attempt) => {
                    let response = attempt.gate.pass().map(|()| {
                        let (code, retry_after) = responses[sent.len().min(responses.len() - 1)];
                        sent.push((now - start).as_secs());
                        Response::new(Head { retry_after: Some(retry_after.into()), ..Head::new(code) })
                    });
                    if let Some(body) = execution.finish(response, now)? {
                        return Ok(body);
                    }
                }
            }
        }
    };
    let result = drive();
    (sent, result)
}

#[test]
fn retry_after_delays_the_next_attempt() {
    let responses = [(429, "8"), (401, ""), (503, "2"), (429, "0"), (200, "")];
    let (sent, result) = run(&ClientSettings::default(), Verb::Patch, &responses);
    assert_eq!((sent, result.is_ok()), (vec![0, 8, 8, 10, 10], true));
}

#[test]
fn retry_after_is_bounded_by_count_and_timeout_and_exposed_on_the_error() {
    for (code, header, requests) in
        [(429, "1", 11), (429, "30", 3), (429, "3600", 1), (429, "", 1), (500, "soon", 1), (409, "1", 1), (401, "", 2)]
    {
        let (sent, result) = run(&ClientSettings::default(), Verb::Create, &[(code, header)]);
        let error = result.unwrap_err();
        assert_eq!((sent.len(), error.retry_after()), (requests, header.parse().ok().map(Duration::from_secs)));
        assert_eq!((error.is_not_sent(), error.is_outcome_unknown()), (false, code == 500), "{error}");
    }
}

#[test]
fn rate_limit_covers_retries_and_fails_without_sending_at_the_timeout() {
    let rate_limit = Some(Arc::new(RateLimit::new(0.05, 2)));
    let (sent, result) = run(&ClientSettings { rate_limit, ..Default::default() }, Verb::Get, &[(429, "0")]);
    assert_eq!(sent, [0, 0, 20, 40, 60]);
    assert!(result.unwrap_err().is_not_sent());
}

#[test]
fn write_fence_stops_writes_and_their_retries_but_not_reads() {
    let open_for = |checks: u32| {
        let count = AtomicU32::new(0);
        let mut settings = ClientSettings::default();
        settings.fences.push(Arc::new(move || count.fetch_add(1, Ordering::Relaxed) < checks));
        settings.fences.push(Arc::new(|| true));
        settings
    };
    // Each attempt is checked before and after it gets a connection.
    for (checks, requests) in [(0, 0), (1, 0), (2, 1), (3, 1)] {
        let (sent, result) = run(&open_for(checks), Verb::Delete, &[(429, "1")]);
        assert_eq!((sent.len(), result.unwrap_err().is_not_sent()), (requests, true));
    }
    assert!(run(&open_for(0), Verb::List, &[(200, "")]).1.is_ok());
    assert!(run(&open_for(2), Verb::Create, &[(504, "1")]).1.unwrap_err().is_outcome_unknown());
}

#[test]
fn request_scope_fences_and_observes_only_the_calls_inside_it() {
    use crate::client::api::{RequestScope, with_scope};

    struct OneWrite(AtomicU32);

    impl RequestScope for OneWrite {
        fn may_write(&self) -> bool {
            self.0.load(Ordering::Relaxed) == 0
        }

        fn report(&self, report: &RequestReport) {
            assert_eq!(
                (report.method, report.code, report.retry_after),
                ("PUT", Some(429), Some(Duration::from_secs(1)))
            );
            self.0.fetch_add(1, Ordering::Relaxed);
        }
    }

    let scope: Arc<dyn RequestScope> = Arc::new(OneWrite(AtomicU32::new(0)));
    let requests = || run(&ClientSettings::default(), Verb::Update, &[(429, "1"), (200, "")]).0.len();
    assert_eq!((with_scope(&scope, requests), requests()), (1, 2));
}

/// Runs an operation in virtual time. Returns the number of requests and the result.
fn run_with<R>(operation: Operation<R>, respond: impl Fn(u32) -> Result<Response, Fault>) -> (u32, Result<R, Error>) {
    let mut now = Instant::now();
    let mut sent = 0;
    let mut execution = Execution::new(operation, &ClientSettings::default(), now);
    loop {
        match execution.step(now).unwrap() {
            Step::Sleep(delay) => now += delay,
            Step::Send(attempt) => {
                attempt.gate.pass().unwrap();
                sent += 1;
                if let Some(result) = execution.finish(respond(sent), now).transpose() {
                    return (sent, result);
                }
            }
        }
    }
}

#[test]
fn only_interrupted_reads_are_retried_and_at_most_ten_times() {
    use std::io::ErrorKind::{ConnectionRefused, ConnectionReset, InvalidData, TimedOut, UnexpectedEof};
    for (kind, reads) in
        [(ConnectionReset, 11), (UnexpectedEof, 11), (ConnectionRefused, 1), (TimedOut, 1), (InvalidData, 1)]
    {
        let sent = |verb| run_with(Operation::raw(verb, "/x").unwrap(), |_| Err(std::io::Error::from(kind).into())).0;
        assert_eq!([Verb::Get, Verb::Create, Verb::Delete].map(sent), [reads, 1, 1], "{kind}");
    }
}

#[test]
fn gzip_is_checked_for_truncation_and_capped_after_decompression() {
    /// 1,000 times `a`.
    const GZIP: &[u8] =
        &[31, 139, 8, 0, 0, 0, 0, 0, 2, 3, 75, 76, 28, 5, 163, 96, 20, 12, 119, 0, 0, 3, 218, 56, 154, 232, 3, 0, 0];
    let response = || Response::new(Head { content_encoding: Some("gzip".into()), ..Head::new(200) });
    let (sent, body) = run_with(Operation::raw(Verb::Get, "/x").unwrap(), |attempt| {
        let mut response = response();
        GZIP[..GZIP.len() - usize::from(attempt == 1)].chunks(3).try_for_each(|chunk| response.push(chunk))?;
        Ok(response)
    });
    assert_eq!((sent, body.unwrap()), (2, vec![b'a'; 1000]));
    let mut nearly_full = Response { body: vec![0; crate::client::api::MAX_ANSWER - 999], ..response() };
    assert!(TooLarge::of(&nearly_full.push(GZIP).unwrap_err()).is_some());
}

#[test]
fn collection_delete_succeeds_whatever_the_size_of_its_list() {
    let verbs = crate::client::api::verbs::Verbs::new("secrets".parse().unwrap(), "");
    for (code, start, succeeds) in [(200, b"{", true), (200, b"<", false), (500, b"{", false)] {
        let operation = verbs.delete_collection("web", &Default::default(), &Default::default()).unwrap();
        let (sent, result) = run_with(operation, |_| {
            let mut response = Response::new(Head::new(code));
            response.push(start)?;
            response.push(&vec![0; crate::client::api::MAX_ANSWER]).map(|()| response)
        });
        assert_eq!((sent, result.is_ok()), (1, succeeds));
    }
}
