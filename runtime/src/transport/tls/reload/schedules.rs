//! [`TlsSource`]: whoever connects after files were suspected gets what they held then, or later.

use super::{Stamps, TlsSource, client_config, fail};
use crate::config::{Config, ConfigError, HttpVersion};
use crate::schedules::{finds, seldom};
use crate::sync::Arc;
use crate::sync::atomic::{AtomicBool, Ordering};
use rustls::ClientConfig;
use shuttle::thread::{spawn, yield_now};

/// Files whose change does not show from outside.
struct Files {
    old: Result<Arc<ClientConfig>, ()>,
    new: Arc<ClientConfig>,
    are_new: AtomicBool,
}

impl Files {
    fn read(&self) -> Result<Arc<ClientConfig>, ConfigError> {
        let read = if self.are_new.load(Ordering::Acquire) { Ok(Arc::clone(&self.new)) } else { self.old.clone() };
        yield_now(); // others go on while the system answers
        read.map_err(|()| fail("half written"))
    }
}

/// The files are replaced, and the server refuses the old ones, while somebody else connects.
fn a_replacement(old_are_whole: bool, current: fn(&TlsSource, &Files) -> Arc<ClientConfig>) {
    let config = Config::from_url("https://10.0.0.1").unwrap().insecure(true);
    let source = Arc::new(TlsSource::new(&config, HttpVersion::Http1).unwrap().unwrap());
    source.suspect();
    let make = || client_config(&source.settings, HttpVersion::Http1).unwrap();
    let old = if old_are_whole { Ok(make()) } else { Err(()) };
    let files = Arc::new(Files { old, new: make(), are_new: AtomicBool::new(false) });
    let (other, reads) = (Arc::clone(&source), Arc::clone(&files));
    let other = spawn(move || current(&other, &reads));
    yield_now(); // they are replaced at any time
    files.are_new.store(true, Ordering::Release);
    source.suspect();
    assert!(Arc::ptr_eq(&current(&source, &files), &files.new));
    other.join().unwrap();
    assert!(Arc::ptr_eq(&current(&source, &files), &files.new), "the old ones are back");
    let refused = source.failed(&std::io::Error::other("refused"));
    assert_eq!(refused, "refused", "none but the new ones are in use");
}

#[test]
fn files_that_were_read_before_they_were_suspected_do_not_take_the_place_of_new_ones() {
    seldom(|| a_replacement(true, |source, files| source.current_by(Stamps::default(), || files.read())));
}

#[test]
fn files_that_could_not_be_read_before_they_were_replaced_are_no_trouble_any_more() {
    seldom(|| a_replacement(false, |source, files| source.current_by(Stamps::default(), || files.read())));
}

#[test]
fn a_read_that_counts_by_its_end_is_noticed() {
    finds(|| {
        a_replacement(true, |source, files| {
            let known = source.state.lock();
            if known.suspected.is_none() {
                return Arc::clone(&known.config);
            }
            drop(known);
            let config = files.read().unwrap();
            let mut state = source.state.lock();
            state.suspected = None;
            state.config = Arc::clone(&config);
            config
        });
    });
}
