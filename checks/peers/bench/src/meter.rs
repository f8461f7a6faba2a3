//! Measures wall time, CPU time and resident memory on Linux.

use rustix::time::{ClockId, clock_gettime};
use serde::{Deserialize, Serialize};
use std::time::{Duration, Instant};

/// A stopwatch for wall time and CPU time.
///
/// ```
/// let meter = informer_peers::meter::Meter::start();
/// let work: u64 = (0..1_000_000).map(std::hint::black_box).sum();
/// assert!(work > 0 && meter.cpu() > std::time::Duration::ZERO && meter.wall() > std::time::Duration::ZERO);
/// ```
#[derive(Clone, Copy, Debug)]
pub struct Meter {
    began: Instant,
    cpu: Duration,
}

impl Meter {
    /// Starts now.
    pub fn start() -> Self {
        // First, because reading it takes longer with each thread.
        let cpu = cpu();
        Meter { began: Instant::now(), cpu }
    }

    /// The wall time since the start.
    pub fn wall(&self) -> Duration {
        self.began.elapsed()
    }

    /// The user and system time of all threads since the start. It is more precise than `getrusage`.
    pub fn cpu(&self) -> Duration {
        cpu().saturating_sub(self.cpu)
    }
}

fn cpu() -> Duration {
    let time = clock_gettime(ClockId::ProcessCPUTime);
    let secs = u64::try_from(time.tv_sec);
    let nanos = u32::try_from(time.tv_nsec);
    Duration::new(secs.expect("time since the start of the process"), nanos.expect("less than a second"))
}

/// The user and system time of another process so far, or `None` if it does not exist.
pub fn cpu_seconds_of(pid: u32) -> Option<f64> {
    const TICKS_PER_SECOND: f64 = 100.0;
    let stat = std::fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
    let user_and_system = stat.rsplit_once(')')?.1.split_whitespace().skip(11).take(2);
    user_and_system.map(|ticks| Some(ticks.parse::<f64>().ok()? / TICKS_PER_SECOND)).sum()
}

/// The minor page faults of another process so far, or `None` if it does not exist.
pub(crate) fn page_faults_of(pid: u32) -> Option<f64> {
    let stat = std::fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
    stat.rsplit_once(')')?.1.split_whitespace().nth(7)?.parse().ok()
}

/// The peak RSS of another process in MiB, or `None` if it has exited.
pub fn peak_mib_of(pid: u32) -> Option<f64> {
    Memory::of(pid).map(|memory| memory.peak_mib)
}

/// Resident memory of a process.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Memory {
    /// The peak RSS, in MiB.
    pub peak_mib: f64,
    /// The current RSS, in MiB.
    pub settled_mib: f64,
}

impl Memory {
    /// Reads the current and the peak RSS.
    ///
    /// # Panics
    ///
    /// If there is no `/proc/self/status`, which only Linux has.
    pub fn now() -> Self {
        Memory::of(std::process::id()).expect("measurements need Linux")
    }

    /// The RSS of any process, or `None` if it has exited.
    pub(crate) fn of(pid: u32) -> Option<Self> {
        let status = std::fs::read_to_string(format!("/proc/{pid}/status")).ok().filter(|it| it.contains("VmHWM:"))?;
        Some(Memory { peak_mib: field(&status, "VmHWM:"), settled_mib: field(&status, "VmRSS:") })
    }
}

/// The available memory of this machine, in bytes.
///
/// # Panics
///
/// If there is no `/proc/meminfo`, which only Linux has.
pub fn available() -> usize {
    let status = std::fs::read_to_string("/proc/meminfo").expect("measurements need Linux");
    (field(&status, "MemAvailable:") * 1024.0 * 1024.0) as usize
}

/// Reads a field of `/proc/self/status` or `/proc/meminfo`, and converts it from KiB to MiB.
fn field(status: &str, name: &str) -> f64 {
    let line = status.lines().find_map(|line| line.strip_prefix(name)).expect("Linux always tells");
    let kib: f64 = line.trim().trim_end_matches(" kB").parse().expect("a number of kB");
    kib / 1024.0
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::{Mutex, MutexGuard, PoisonError};

    /// Serializes the tests that allocate a lot, because RSS is measured for the whole process.
    fn alone() -> MutexGuard<'static, ()> {
        static ONE: Mutex<()> = Mutex::new(());
        ONE.lock().unwrap_or_else(PoisonError::into_inner)
    }

    #[test]
    fn memory_that_was_touched_and_given_back_stays_in_the_peak() {
        let _alone = alone();
        let before = Memory::now();
        let held = vec![1_u8; 64 << 20];
        let during = Memory::now();
        // The allocator decides whether it stays resident.
        drop(std::hint::black_box(held));
        let after = Memory::now();
        assert!(during.settled_mib - before.settled_mib > 60.0, "{before:?} {during:?}");
        assert!(after.peak_mib - before.settled_mib > 60.0, "{before:?} {after:?}");
    }

    #[test]
    fn the_machine_has_more_than_this_process() {
        assert!(available() as f64 > Memory::now().settled_mib * 1024.0 * 1024.0);
    }

    #[test]
    fn a_field_of_the_status_is_read_in_mib() {
        assert_eq!(field("VmPeak:\t  9 kB\nVmHWM:\t    2048 kB\n", "VmHWM:"), 2.0);
    }
}
