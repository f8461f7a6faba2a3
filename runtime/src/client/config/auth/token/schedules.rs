//! Shuttle tests of [`TokenFile`]: a token that the server has rejected does not come back.
//!
//! Each `detects_*` test plants a bug, and asserts that shuttle finds it as a failed assertion or a deadlock.

use super::{CachedToken, ConfigError, Secret, TokenFile};
use crate::base::sync::Arc;
use crate::client::config::scratch::Scratch;
use crate::schedules::{assert_finds_bug, check_small_sample};
use shuttle::thread::{spawn, yield_now};
use std::time::Instant;

/// Reads the file and yields, so that other threads run during the read.
fn read(file: &TokenFile) -> Result<Secret, ConfigError> {
    let read = file.read();
    yield_now();
    read
}

/// One thread requests the token while another forces a reload after a rejection.
fn race_rotation(current: fn(&TokenFile, force: bool) -> Secret) {
    let dir = Arc::new(Scratch::new());
    let file = TokenFile::new(dir.write("token", "old"));
    let other = file.clone();
    let other = spawn(move || current(&other, false));
    yield_now();
    dir.write("token", "new");
    assert_eq!(current(&file, true).expose(), "new");
    other.join().unwrap();
    assert_eq!(current(&file, false).expose(), "new", "it would be refused for a minute");
}

#[test]
fn read_started_before_a_rejection_does_not_overwrite_the_new_token() {
    check_small_sample(|| race_rotation(|file, force| file.current_by(Instant::now(), force, read).unwrap()));
}

#[test]
fn detects_reads_ordered_by_their_end() {
    assert_finds_bug(|| {
        race_rotation(|file, force| {
            if !force && let Some(last) = &*file.last.lock() {
                return last.token.clone();
            }
            let token = read(file).unwrap();
            *file.last.lock() = Some(CachedToken { token: token.clone(), at: Some(Instant::now()) });
            token
        });
    });
}
