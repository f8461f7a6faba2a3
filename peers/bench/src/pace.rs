//! Timing loops: the mean of many calls, and the latencies of reads while a writer runs at a fixed rate.

use crate::latency::Latencies;
use crate::side::Figures;
use std::hint::black_box;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

/// The writer's changes per second.
pub const WRITES: usize = 10_000;

/// How long reads are measured while the writer runs.
pub const BUSY: Duration = Duration::from_secs(2);

/// The writer's sleep between two bursts of changes.
const TICK: Duration = Duration::from_micros(100);

/// The mean time of `calls` calls of `call`, in nanoseconds. Each call gets its index, and its result is not optimised
/// away.
pub fn mean_ns<R>(calls: usize, mut call: impl FnMut(usize) -> R) -> f64 {
    let began = Instant::now();
    (0..calls).for_each(|number| _ = black_box(call(number)));
    began.elapsed().as_nanos() as f64 / calls as f64
}

/// Times calls of `read` for [`BUSY`], while another thread calls `write` for [`WRITES`] changes per second. `read`
/// gets its call's index, and `write` the range of changes to make. Each time includes reading the clock.
///
/// # Panics
///
/// If `read` or `write` panics.
pub fn busy<R>(mut read: impl FnMut(usize) -> R, mut write: impl FnMut(usize, usize) + Send + 'static) -> Figures {
    let stop = Arc::new(AtomicBool::new(false));
    let stopped = Arc::clone(&stop);
    let began = Instant::now();
    let writer = std::thread::spawn(move || {
        let mut written = 0;
        while !stopped.load(Ordering::Relaxed) {
            std::thread::sleep(TICK);
            let due = (began.elapsed().as_secs_f64() * WRITES as f64) as usize;
            if due > written {
                write(written, due);
                written = due;
            }
        }
        written
    });
    let mut latencies = Latencies::new();
    let mut reads = 0;
    while began.elapsed() < BUSY {
        for _ in 0..1_000 {
            let before = Instant::now();
            black_box(read(reads));
            latencies.note(before.elapsed().as_nanos() as u64);
            reads += 1;
        }
    }
    stop.store(true, Ordering::Relaxed);
    let written = writer.join().expect("the writer does not panic");
    let mut figures = Figures::new();
    figures.set("get-busy-half", latencies.quantile(0.5) as f64);
    figures.set("get-busy", latencies.quantile(0.999) as f64);
    figures.set("get-busy-longest", latencies.longest() as f64);
    figures.set("writes", written as f64 / began.elapsed().as_secs_f64());
    figures
}
