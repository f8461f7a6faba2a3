//! [`Recorder`]: writes down all that the operator does in a history, so that two versions of the library can be
//! compared.
//!
//! | Variable | Effect |
//! |---|---|
//! | `MODEL_RECORD=FOLDER` | Each test writes `FOLDER/TEST.digests`, with a line for each of its histories. |
//! | `MODEL_TEXT=1` | It also writes the text of each history, to `FOLDER/TEST/SEED.txt`. |
//!
//! A line of the text has the virtual time, the parent, and an entry of the [`transcript`](super::transcript). Lines
//! that begin with `#` are the world's log, and are not in the digest.
//!
//! A digest covers every request with its body, and every notice, error, verdict, watch and timer, each with its
//! virtual time. The model takes the runtime's place and has no plans, so a recording shows neither.
//!
//! Give `MODEL_RECORD` an absolute path. `MODEL_SEEDS=START..END` chooses the seeds of the random tests. A recording
//! has `0..1000` by default, which takes about ten minutes of CPU. If seed 17 differs, record it on both commits with
//! `MODEL_TEXT=1 MODEL_SEEDS=17..18`, and read the first difference. One added request changes all that follows.
//!
//! Beyond the seeds that CI runs, about one history in 250 fails an oracle. The command then fails too, but the
//! recording is complete: that history's line ends with `FAILED`, and compares like any other.

use alloc::collections::BTreeMap;
use core::cell::RefCell;
use informer_core::time::Time;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::prelude::rust_2024::*;
use std::{env, format, fs, thread};
use xxhash_rust::xxh64::Xxh64;

std::thread_local! {
    /// How many histories of each seed the test on this thread has begun.
    static HISTORIES: RefCell<BTreeMap<u64, usize>> = RefCell::default();
}

/// It does nothing unless a recording was asked for.
pub(super) struct Recorder(Option<RefCell<Recording>>);

struct Recording {
    /// The folder and the name of the test.
    test: PathBuf,
    /// The seed, and a number if the test uses that seed again.
    history: String,
    digest: Xxh64,
    lines: usize,
    text: Option<String>,
}

pub(super) fn is_recording() -> bool {
    env::var_os("MODEL_RECORD").is_some()
}

impl Recorder {
    pub(super) fn from_env(seed: u64) -> Self {
        Recorder(env::var_os("MODEL_RECORD").map(|folder| RefCell::new(Recording::new(Path::new(&folder), seed))))
    }

    pub(super) fn is_on(&self) -> bool {
        self.0.is_some()
    }

    pub(super) fn record(&self, now: Time, parent: &str, entry: impl FnOnce() -> String) {
        let Some(recording) = &self.0 else { return };
        let time = now.since(Time::ZERO);
        let line = format!("{}.{:09} {parent} {}\n", time.as_secs(), time.subsec_nanos(), entry());
        let mut recording = recording.borrow_mut();
        recording.digest.update(line.as_bytes());
        recording.lines += 1;
        if let Some(text) = &mut recording.text {
            text.push_str(&line);
        }
    }

    /// Adds a line to the text, and not to the digest.
    pub(super) fn comment(&self, comment: &str) {
        let Some(recording) = &self.0 else { return };
        if let Some(text) = &mut recording.borrow_mut().text {
            text.extend(["# ", comment, "\n"]);
        }
    }

    /// Writes the files. Call it when the history has ended, or has failed.
    pub(super) fn finish(&self) {
        let Some(recording) = &self.0 else { return };
        let Recording { test, history, digest, lines, text } = &*recording.borrow();
        let outcome = if thread::panicking() { " FAILED" } else { "" };
        let mut file = fs::OpenOptions::new().append(true).open(digests_of(test)).unwrap();
        file.write_all(format!("{history} {:016x} {lines}{outcome}\n", digest.digest()).as_bytes()).unwrap();
        if let Some(text) = text {
            fs::create_dir_all(test).unwrap();
            fs::write(test.join(format!("{history}.txt")), text).unwrap();
        }
    }
}

impl Recording {
    /// The first history of a test replaces the digests of an earlier run.
    fn new(folder: &Path, seed: u64) -> Self {
        let thread = thread::current();
        let (_, name) = thread.name().and_then(|name| name.split_once("model::")).expect("a test names its thread");
        let test = folder.join(name.replace("::", "-"));
        if HISTORIES.with_borrow(BTreeMap::is_empty) {
            fs::create_dir_all(folder).expect("MODEL_RECORD names a folder");
            fs::write(digests_of(&test), "").unwrap();
        }

        let number = HISTORIES.with_borrow_mut(|counts| *counts.entry(seed).and_modify(|it| *it += 1).or_insert(1));
        let history = if number == 1 { seed.to_string() } else { format!("{seed}-{number}") };
        Recording {
            test,
            history,
            digest: Xxh64::new(0),
            lines: 0,
            text: env::var_os("MODEL_TEXT").map(|_| String::new()),
        }
    }
}

fn digests_of(test: &Path) -> PathBuf {
    test.with_extension("digests")
}
