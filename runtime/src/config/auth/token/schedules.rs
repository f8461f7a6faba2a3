//! [`TokenFile`]: a token that the server has refused does not come back.

use super::{ConfigError, Read, Secret, TokenFile};
use crate::config::scratch::Scratch;
use crate::schedules::{finds, seldom};
use crate::sync::Arc;
use shuttle::thread::{spawn, yield_now};
use std::time::Instant;

/// Others go on while the system answers.
fn read(file: &TokenFile) -> Result<Secret, ConfigError> {
    let read = file.read();
    yield_now();
    read
}

/// Somebody asks for the token while another one hears that it was refused, and asks for the one that took its place.
fn a_new_token(current: fn(&TokenFile, force: bool) -> Secret) {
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
fn a_token_that_was_read_before_a_refusal_does_not_take_the_place_of_the_new_one() {
    seldom(|| a_new_token(|file, force| file.current_by(Instant::now(), force, read).unwrap()));
}

#[test]
fn a_read_that_counts_by_its_end_brings_an_old_token_back() {
    finds(|| {
        a_new_token(|file, force| {
            if !force && let Some(last) = &*file.last.lock() {
                return last.token.clone();
            }
            let token = read(file).unwrap();
            *file.last.lock() = Some(Read { token: token.clone(), at: Some(Instant::now()) });
            token
        });
    });
}
