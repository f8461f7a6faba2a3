//! [`Usage`]: samples of a process's memory, threads and file descriptors.

use std::fs;

/// Each quantity with the growth that is allowed beyond a tenth.
const QUANTITIES: [(&str, u64); 3] = [("KiB of anonymous memory", 2_048), ("threads", 4), ("descriptors", 4)];

#[derive(Default)]
pub(super) struct Usage(Vec<[u64; 3]>);

impl Usage {
    pub(super) fn sample(&mut self, pid: u32) {
        self.0.extend(read(pid));
    }

    /// Compares the medians of the second and the last quarter of the samples, because the first is the warm-up.
    /// Returns them as text, and whether one has grown.
    pub(super) fn trend(&self) -> (String, bool) {
        let quarter = self.0.len() / 4;
        let (mut text, mut has_grown) = (Vec::new(), false);
        for (index, (unit, allowance)) in QUANTITIES.into_iter().enumerate() {
            let [early, late] = [quarter..2 * quarter, 3 * quarter..self.0.len()].map(|range| {
                let mut values: Vec<_> = self.0[range].iter().map(|sample| sample[index]).collect();
                values.sort_unstable();
                values[values.len() / 2]
            });
            text.push(format!("{early} -> {late} {unit}"));
            has_grown |= late > early + early / 10 + allowance;
        }
        (text.join(", "), has_grown)
    }
}

fn read(pid: u32) -> Option<[u64; 3]> {
    let status = fs::read_to_string(format!("/proc/{pid}/status")).ok()?;
    let field =
        |name: &str| status.lines().find_map(|line| line.strip_prefix(name)?.split_whitespace().next()?.parse().ok());
    Some([field("RssAnon:")?, field("Threads:")?, fs::read_dir(format!("/proc/{pid}/fd")).ok()?.count() as u64])
}

#[test]
fn steady_growth_is_reported_and_a_spike_is_not() {
    let has_grown =
        |descriptors: fn(u64) -> u64| Usage((0..100).map(|at| [9_000, 8, descriptors(at)]).collect()).trend().1;
    assert!(has_grown(|at| 10 + at / 5));
    assert!(!has_grown(|at| if at % 10 == 0 { 200 } else { 10 }));
}
