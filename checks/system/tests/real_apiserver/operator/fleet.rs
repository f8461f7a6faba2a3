//! [`Fleet`]: restarts candidates as a kubelet would, and compares their logs with the Lease's history.

use super::replica::Program;
use crate::harness::Cluster;
use informer_blocking::{Client, Key};
use k8s_openapi::api::coordination::v1::Lease;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::thread::{sleep, spawn};
use std::time::{Duration, Instant};
use test_support::Process;

/// Enough for thousands of Apps in a debug build on a busy machine.
const TIMEOUT: Duration = Duration::from_secs(600);
const POLL: Duration = Duration::from_millis(100);

pub(super) struct Fleet {
    kubeconfig: PathBuf,
    /// Each program with its latest process, as an index into `processes`.
    slots: Vec<(Program, Option<usize>)>,
    processes: Vec<Process>,
    /// The process that is not restarted for now.
    held_back: Option<usize>,
    /// The Lease's holders by `acquireTime`, in Unix microseconds. All processes share this machine's clock.
    terms: Arc<Mutex<BTreeMap<i64, String>>>,
}

fn times(process: &Process, state: &str) -> Vec<i64> {
    process.log().lines().filter_map(|line| line.strip_prefix(state)?.split_whitespace().next()?.parse().ok()).collect()
}

impl Fleet {
    pub(super) fn new(
        cluster: &Cluster,
        namespace: &str,
        kubeconfig: &Path,
        programs: impl IntoIterator<Item = Program>,
    ) -> Self {
        let terms = Arc::new(Mutex::new(BTreeMap::new()));
        let client = Client::connect(cluster.config("admin")).unwrap();
        let key = Key::new(namespace, "app-operator");
        let history = Arc::downgrade(&terms);
        spawn(move || {
            while let Some(terms) = history.upgrade() {
                if let Ok(Lease { spec: Some(spec), .. }) = client.api().get(&key) {
                    let since = spec.acquire_time.unwrap().0.as_microsecond();
                    terms.lock().unwrap().insert(since, spec.holder_identity.unwrap());
                }
                sleep(POLL);
            }
        });
        let slots = programs.into_iter().map(|program| (program, None)).collect();
        Fleet { kubeconfig: kubeconfig.into(), slots, processes: Vec::new(), held_back: None, terms }
    }

    /// Keeps the processes running until `look` succeeds.
    #[track_caller]
    pub(super) fn wait<T>(&mut self, mut look: impl FnMut(&mut Self) -> Result<T, String>) -> T {
        let start = Instant::now();
        loop {
            self.restart_exited();
            match look(self) {
                Ok(found) => return found,
                Err(why) => assert!(start.elapsed() < TIMEOUT, "{why}; the logs are next to {:?}", self.kubeconfig),
            }
            sleep(POLL);
        }
    }

    fn restart_exited(&mut self) {
        for (program, latest) in &mut self.slots {
            if latest.is_none_or(|at| self.held_back != Some(at) && self.processes[at].has_exited()) {
                assert!(
                    self.processes.len() < 50,
                    "the replicas keep exiting: {}",
                    self.processes[latest.unwrap()].log()
                );
                let identity = format!("{}-{}", program.name(), self.processes.len());
                let log = self.kubeconfig.with_extension(format!("{identity}.log"));
                let command = program.command(&identity, &self.kubeconfig);
                *latest = Some(self.processes.len());
                self.processes.push(Process::spawn(identity, command, log));
            }
        }
    }

    pub(super) fn running(&self, slot: usize) -> usize {
        self.slots[slot].1.unwrap()
    }

    pub(super) fn has_logged(&self, process: usize, text: &str) -> Result<(), String> {
        let process = &self.processes[process];
        process
            .log()
            .contains(text)
            .then_some(())
            .ok_or_else(|| format!("{} has not logged {text:?}", process.identity))
    }

    /// Waits until a live process holds the Lease and works.
    pub(super) fn leader(&mut self) -> usize {
        self.wait(|fleet| {
            let holder = fleet.terms.lock().unwrap().values().last().cloned().unwrap_or_default();
            let leader = fleet.processes.iter_mut().position(|one| one.identity == holder && !one.has_exited());
            leader.filter(|leader| fleet.has_logged(*leader, "leading ").is_ok()).ok_or("no leader".into())
        })
    }

    pub(super) fn wait_for_standbys(&mut self, leader: usize) {
        self.wait(|fleet| {
            let mut standbys = fleet.slots.iter().filter_map(|slot| slot.1).filter(|process| *process != leader);
            standbys.try_for_each(|standby| fleet.has_logged(standby, "held by"))
        });
    }

    /// Sends a signal, waits for the process to exit, and returns its log.
    pub(super) fn end(&mut self, process: usize, signal: &str) -> String {
        self.processes[process].signal(signal);
        self.wait(|fleet| fleet.processes[process].has_exited().then_some(()).ok_or(format!("no exit after {signal}")));
        self.processes[process].log()
    }

    /// Ends the leader, and restarts it only after another process has taken over. Returns that process.
    pub(super) fn replace_after_takeover(&mut self, old: usize, signal: &str) -> usize {
        self.held_back = Some(old);
        self.end(old, signal);
        let new = self.leader();
        self.held_back = None;
        let from = &self.processes[old];
        let to = &self.processes[new];
        let gap = (times(to, "leading")[0] - times(from, "leading").last().unwrap()) / 1_000;
        println!("SIG{signal}: {} took over from {} after {gap} ms", to.identity, from.identity);
        new
    }

    /// Stops the leader with SIGTERM, and returns the next one.
    pub(super) fn hand_over(&mut self) -> usize {
        let old = self.leader();
        self.wait_for_standbys(old);
        let new = self.replace_after_takeover(old, "TERM");
        self.has_logged(old, "it was released").and(self.has_logged(old, "stopped by a signal")).unwrap();
        new
    }

    pub(super) fn pause_past_its_lease(&mut self, leader: usize) {
        self.processes[leader].signal("STOP");
        self.wait(|fleet| (fleet.leader() != leader).then_some(()).ok_or("no replica took over".into()));
        let log = self.end(leader, "CONT");
        assert!(log.contains("lost the Lease"), "{}: {log}", self.processes[leader].child.wait().unwrap());
    }

    /// Checks that every process worked only while the Lease named it.
    pub(super) fn check_terms(self) {
        let terms = self.terms.lock().unwrap().clone();
        let mut checked = 0;
        for process in &self.processes {
            for time in times(process, "leading") {
                let holder = terms.range(..=time).next_back().map(|(_, holder)| holder);
                assert_eq!(holder, Some(&process.identity), "at {time}, with the terms {terms:?}");
                checked += 1;
            }
            // The one reconcile that was running when the term ended.
            assert!(times(process, "cancelled").len() <= 1, "{} reconciled without the Lease", process.identity);
        }
        let leaders: Vec<_> = terms.values().filter(|holder| !holder.is_empty()).collect();
        println!("{checked} heartbeats were all within the terms of {leaders:?}");
        assert!(leaders.len() >= 5 && checked >= leaders.len());
    }
}
