//! The standard `process_*` metrics, from `/proc`.

use procfs::process::{LimitValue, Process};
use std::sync::OnceLock;

/// Appends the series that `body` lacks. They are not in the registry, because the user's may already have a process
/// collector, and a series must not appear twice. A value that cannot be read is left out.
pub(super) fn append(body: &mut String) {
    let Ok(process) = Process::myself() else { return };
    let mut add = |name: &str, kind: &str, help: &str, value: f64| {
        if !body.contains(&format!("# TYPE {name} ")) {
            *body += &format!("# HELP {name} {help}\n# TYPE {name} {kind}\n{name} {value}\n");
        }
    };
    if let Ok(stat) = process.stat() {
        let seconds = |ticks: u64| ticks as f64 / procfs::ticks_per_second() as f64;
        add("process_cpu_seconds_total", "counter", "User and system CPU time.", seconds(stat.utime + stat.stime));
        add("process_resident_memory_bytes", "gauge", "Resident memory.", (stat.rss * procfs::page_size()) as f64);
        add("process_virtual_memory_bytes", "gauge", "Virtual memory.", stat.vsize as f64);
        if let Some(boot) = boot_time() {
            let start = boot as f64 + seconds(stat.starttime);
            add("process_start_time_seconds", "gauge", "Start time since the Unix epoch.", start);
        }
    }
    if let Ok(count) = process.fd_count() {
        add("process_open_fds", "gauge", "Open file descriptors.", count as f64);
    }
    if let Ok(LimitValue::Value(limit)) = process.limits().map(|limits| limits.max_open_files.soft_limit) {
        add("process_max_fds", "gauge", "Limit of open file descriptors.", limit as f64);
    }
}

/// In seconds since the Unix epoch. It is read once, because it moves when the wall clock steps, which would look like a
/// restart. procfs keeps it only for each thread.
fn boot_time() -> Option<u64> {
    static FIRST: OnceLock<u64> = OnceLock::new();
    if FIRST.get().is_none() {
        _ = FIRST.set(procfs::boot_time_secs().ok()?);
    }
    FIRST.get().copied()
}
