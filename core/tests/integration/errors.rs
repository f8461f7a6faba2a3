//! Checks that errors print well, both from a `main` that returns one and from a reporter that joins their sources.

use informer_core::__private::wire::GzipError;
use informer_core::Version;
use informer_core::lister::OverlayError;
use informer_core::lister::{PageToken, TokenError};
use informer_core::object::{DecodeError, Key, Resource};
use informer_core::selector::{FieldSelector, LabelSelector, MatchesNothing, SelectorProblem};
use informer_core::store::checkpoint::SavedError;
use informer_core::store::{IndexError, Unreachable};
use informer_core::wire::{Status, WireError};
use std::error::Error;

fn parse_error<T>(text: &str) -> Box<dyn Error>
where
    T: std::str::FromStr,
    T::Err: Error + 'static,
{
    text.parse::<T>().err().expect(text).into()
}

fn all() -> Vec<Box<dyn Error>> {
    let bad_label = "a=-".parse::<LabelSelector>().unwrap_err();
    let SelectorProblem::Label(label) = bad_label.problem().clone() else { panic!("{bad_label}") };
    vec![
        parse_error::<Resource>("podz"),
        parse_error::<Key>("a/b/c"),
        parse_error::<LabelSelector>("a in"),
        parse_error::<FieldSelector>("a"),
        parse_error::<PageToken>("?"),
        bad_label.into(),
        label.into(),
        MatchesNothing.into(),
        TokenError::OtherList.into(),
        DecodeError::new("no spec").into(),
        IndexError::Unknown { index: "i".into(), existing: Vec::new() }.into(),
        SavedError::Line { line: 2, reason: "no key".into() }.into(),
        OverlayError::Full { key: Key::new("web", "a") }.into(),
        Unreachable::SetBack { asked: Version::new("7"), stands_for: Version::new("5") }.into(),
        Status::from_response(404, b"404 page not found").into(),
        WireError::Status(Status::from_response(410, b"")).into(),
        WireError::Gzip(GzipError::NotGzip).into(),
        GzipError::NotGzip.into(),
    ]
}

#[test]
fn debug_of_errors_equals_display() {
    for error in all() {
        assert_eq!(format!("{error:?}"), error.to_string());
    }
}

#[test]
fn errors_do_not_repeat_their_sources() {
    for error in all() {
        let mut printed = error.to_string();
        let mut link = error.source();
        while let Some(source) = link {
            let text = source.to_string();
            assert!(!printed.contains(&text), "{printed:?} has {text:?} already");
            printed += &text;
            link = source.source();
        }
    }
}

#[test]
fn errors_quote_only_the_ends_of_a_huge_input() {
    use informer_core::selector::{FieldSelector, LabelSelector};
    use informer_core::store::checkpoint::Saved;

    let huge = "a/".repeat(500_000);
    let read = |of: &str, line: String| {
        let head = format!(r#"{{"informerState":1,"of":"{of}","schema":"()","resourceVersion":"9","objects":1}}"#);
        Saved::<()>::read("pods", [head.as_str(), line.as_str()], |_| Ok(())).unwrap_err().to_string()
    };
    let list = format!(r#"{{"kind":"{huge}"}}"#);
    let mut decoder = informer_core::wire::ListDecoder::new(Default::default());
    decoder.feed(list.as_bytes(), &mut informer_core::wire::RawBatch::new()).unwrap();
    for (message, cause) in [
        (
            read("pods", format!(r#"{{"key":"{huge}","uid":"u","resourceVersion":"7","object":null}}"#)),
            "not a valid key",
        ),
        (read(&huge, String::new()), "not to pods"),
        (huge.parse::<informer_core::Key>().unwrap_err().to_string(), "not a valid key"),
        (huge.parse::<informer_core::Resource>().unwrap_err().to_string(), "not a known resource"),
        (huge.parse::<LabelSelector>().unwrap_err().to_string(), "not a valid label key"),
        (huge.parse::<FieldSelector>().unwrap_err().to_string(), "expected"),
        (decoder.finish().unwrap_err().to_string(), "not a list"),
    ] {
        assert!(message.len() < 10_000 && message.contains(cause), "{cause}: {} bytes", message.len());
    }
}
