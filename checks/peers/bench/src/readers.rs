//! What the Rust sides share in the jobs `relist`, `additions` and `one-key` of [`cache`](crate::cache).
//! `cmd/cache/readers.go` has the same jobs for client-go.

use crate::cache::mean_ns;
use crate::side::Figures;
use std::hint::black_box;
use std::ops::Range;
use std::sync::Barrier;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

/// The threads of the job `one-key`, and the reads of each.
const READERS: usize = 2;
const READS: usize = 3_000_000;

/// The numbers of the objects that the job `additions` adds to a cache of this size.
pub fn added(objects: usize) -> Range<usize> {
    objects..objects + objects / 5
}

/// Calls `write`, while a second thread reads `keys` in turn. Records the slowest read as `row`, in milliseconds.
///
/// # Panics
///
/// If `read` or `write` panics.
pub fn worst_read<K: Sync, R>(row: &str, keys: &[K], read: impl Fn(&K) -> R + Sync, write: impl FnOnce()) -> Figures {
    let start = Barrier::new(2);
    let is_written = AtomicBool::new(false);
    let worst = thread::scope(|scope| {
        let reader = scope.spawn(|| {
            let mut worst = Duration::ZERO;
            start.wait();
            for key in keys.iter().cycle() {
                let began = Instant::now();
                black_box(read(key));
                worst = worst.max(began.elapsed());
                if is_written.load(Ordering::Relaxed) {
                    break;
                }
            }
            worst
        });
        let stop = SetOnDrop(&is_written);
        start.wait();
        write();
        drop(stop);
        reader.join().expect("every key is there")
    });
    let mut figures = Figures::new();
    figures.set(row, worst.as_secs_f64() * 1e3);
    figures
}

/// Stops the reader even if the writer panics. The scope would otherwise wait for it for ever.
struct SetOnDrop<'a>(&'a AtomicBool);

impl Drop for SetOnDrop<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}

/// The job `one-key`: the reads of all threads together, in millions per second.
pub fn one_key<R>(read: impl Fn() -> R + Sync) -> Figures {
    let began = Instant::now();
    thread::scope(|scope| {
        for _ in 0..READERS {
            scope.spawn(|| mean_ns(READS, |_| read()));
        }
    });
    let mut figures = Figures::new();
    figures.set("one-key", (READERS * READS) as f64 / began.elapsed().as_secs_f64() / 1e6);
    figures
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::mpsc::sync_channel;

    #[test]
    fn worst_read_reads_the_keys_in_turn_during_the_write() {
        let (send, reads) = sync_channel(0);
        let write = move || assert_eq!(Vec::from_iter(reads.iter().take(3)), [1, 2, 1]);
        let figures = worst_read("row", &[1, 2], |key| send.send(*key), write);
        assert!(figures.get("row").is_some());
    }

    #[test]
    #[should_panic(expected = "the writer fails")]
    fn worst_read_ends_if_the_writer_panics() {
        worst_read("row", &[1], |_| (), || panic!("the writer fails"));
    }
}
