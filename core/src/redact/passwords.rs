//! Finds the passwords in URLs and in settings.

use super::{percent, without_hidden};
use alloc::string::String;
use alloc::vec::Vec;
use core::ops::Range;

/// The parameters of a URL that hold a password.
const PARAMETERS: [&str; 2] = ["password=", "pwd="];

/// A setting holds a credential if its name contains one of these. Other settings, such as a host, explain an error.
const NAMES: [&str; 8] = ["pass", "pwd", "secret", "token", "key", "auth", "sig", "credential"];

/// Replaces the password of each URL: `postgres://app:hunter2@db` becomes `postgres://app:<redacted>@db`.
pub(super) fn without_url_passwords(text: &str) -> String {
    let mut is_hidden = alloc::vec![false; text.len()];
    for password in in_urls(text) {
        is_hidden[password].fill(true);
    }
    without_hidden(text, &is_hidden)
}

/// The credentials within the value of a Secret, also percent-decoded. A driver quotes them without the rest.
pub(super) fn within(value: &str) -> Vec<String> {
    let mut found = Vec::from_iter(in_urls(value).into_iter().map(|password| &value[password]));
    for line in value.lines() {
        // Go's MySQL driver takes `app:hunter2@tcp(db)/shop`.
        if !line.contains("://") {
            found.extend(after_user(line).map(|password| &line[password]));
        }
        // The format is unknown, so each separator is tried.
        for separator in [' ', ';', '&', ','] {
            found.extend(in_settings(line, separator));
        }
    }
    found.sort_unstable();
    found.dedup();
    let decoded = found.iter().flat_map(|password| percent::decodings(password)).map(|decoded| decoded.text);
    decoded.chain(found.iter().map(|password| String::from(*password))).collect()
}

fn in_urls(text: &str) -> Vec<Range<usize>> {
    let mut passwords = Vec::new();
    let mut start = 0;
    for (index, part) in text.split("://").enumerate() {
        if index > 0 {
            let url = part.split(|it: char| it.is_whitespace() || it == '"').next().unwrap_or_default();
            let in_url = after_user(url).into_iter().chain(in_parameters(url));
            passwords.extend(in_url.map(|password| start + password.start..start + password.end));
        }
        start += part.len() + "://".len();
    }
    passwords
}

/// The password in `user:password@host`. It ends at the last `@`, because a URL that a driver rejects often has a
/// password whose `@` or `/` is not encoded.
fn after_user(url: &str) -> Option<Range<usize>> {
    let (user, rest) = url.split_once(':')?;
    let end = rest.rfind('@')?;
    let first_segment = rest.split(['/', '?', '#']).next()?;
    let is_port = !first_segment.is_empty() && first_segment.bytes().all(|it| it.is_ascii_digit());
    let is_host = is_port || user.contains(['/', '?', '#', '[']);
    let start = user.len() + 1;
    (!is_host).then_some(start..start + end)
}

/// The passwords in `host/path?password=hunter2&user=app`.
fn in_parameters(url: &str) -> Vec<Range<usize>> {
    let mut passwords = Vec::new();
    let mut start = url.find(['?', ';']).map_or(url.len(), |at| at + 1);
    for parameter in url[start..].split(['&', ';']) {
        let is_named = |name: &&str| parameter.get(..name.len()).is_some_and(|it| it.eq_ignore_ascii_case(name));
        if let Some(name) = PARAMETERS.into_iter().find(is_named) {
            passwords.push(start + name.len()..start + parameter.len());
        }
        start += parameter.len() + 1;
    }
    passwords
}

/// The credentials in a line such as `host=db password='a b'`, `Pwd=a;Server=db` or `{"token": "a"}`.
fn in_settings(line: &str, separator: char) -> Vec<&str> {
    let mut values = Vec::new();
    let mut rest = line;
    while let Some((before, after)) = rest.split_once(['=', ':']) {
        rest = after.trim_start();
        if !ends_with_credential_name(before) {
            continue;
        }
        let (value, later) = match rest.chars().next() {
            Some(quote @ ('"' | '\'')) => rest[1..].split_once(quote).unwrap_or((&rest[1..], "")),
            Some(_) | None => rest.split_once(separator).unwrap_or((rest, "")),
        };
        values.push(value);
        rest = later;
    }
    values
}

fn ends_with_credential_name(text: &str) -> bool {
    let name =
        text.trim_end_matches([' ', '"', '\'']).rsplit([' ', ';', '&', ',', '?', '/']).next().unwrap_or_default();
    let name = name.to_ascii_lowercase();
    NAMES.iter().any(|part| name.contains(part))
}
