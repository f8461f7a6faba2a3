//! Shuttle tests of [`TlsSource`]: a connection that starts after `suspect` gets file contents that are no older than
//! that call.
//!
//! Each `detects_*` test plants a bug, and asserts that shuttle finds it as a failed assertion or a deadlock.

use super::{Stamps, TlsSource, client_config, fail};
use crate::base::sync::Arc;
use crate::base::sync::atomic::{AtomicBool, Ordering};
use crate::client::config::{Config, ConfigError, HttpVersion};
use crate::schedules::{assert_finds_bug, check_small_sample};
use rustls::ClientConfig;
use shuttle::thread::{spawn, yield_now};

/// Files whose change is not visible in their metadata.
struct Files {
    old: Result<Arc<ClientConfig>, ()>,
    new: Arc<ClientConfig>,
    are_new: AtomicBool,
}

impl Files {
    fn read(&self) -> Result<Arc<ClientConfig>, ConfigError> {
        let read = if self.are_new.load(Ordering::Acquire) { Ok(Arc::clone(&self.new)) } else { self.old.clone() };
        yield_now(); // other threads run during the read
        read.map_err(|()| fail("half written"))
    }
}

/// The files are replaced and the server rejects the old ones, while another thread connects.
fn replace_files(old_are_valid: bool, current: fn(&TlsSource, &Files) -> Arc<ClientConfig>) {
    let config = Config::from_url("https://10.0.0.1").unwrap().insecure(true);
    let source = Arc::new(TlsSource::new(&config, HttpVersion::Http1).unwrap().unwrap());
    source.suspect();
    let make = || client_config(&source.settings, HttpVersion::Http1).unwrap();
    let old = if old_are_valid { Ok(make()) } else { Err(()) };
    let files = Arc::new(Files { old, new: make(), are_new: AtomicBool::new(false) });
    let other = Arc::clone(&source);
    let reads = Arc::clone(&files);
    let other = spawn(move || current(&other, &reads));
    yield_now(); // they are replaced at any time
    files.are_new.store(true, Ordering::Release);
    source.suspect();
    assert!(Arc::ptr_eq(&current(&source, &files), &files.new));
    other.join().unwrap();
    assert!(Arc::ptr_eq(&current(&source, &files), &files.new), "the old files were restored");
    let refused = source.failed(&std::io::Error::other("refused"));
    assert_eq!(refused, "refused", "no reload error remains");
}

#[test]
fn read_started_before_suspect_does_not_overwrite_newer_files() {
    check_small_sample(|| replace_files(true, |source, files| source.current_by(Stamps::default(), || files.read())));
}

#[test]
fn read_error_from_before_a_replacement_is_discarded() {
    check_small_sample(|| replace_files(false, |source, files| source.current_by(Stamps::default(), || files.read())));
}

#[test]
fn detects_reads_ordered_by_their_end() {
    assert_finds_bug(|| {
        replace_files(true, |source, files| {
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
