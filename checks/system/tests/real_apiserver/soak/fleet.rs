//! [`Fleet`]: runs the replicas of one namespace as a kubelet would, and injects faults.

use super::history::History;
use super::replica::LIST;
use super::usage::Usage;
use crate::harness::Cluster;
use informer_core::rng::Rng;
use serde_json::json;
use std::collections::BTreeMap;
use std::os::unix::process::ExitStatusExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};
use test_support::LateWatches;
use test_support::Process;

/// The first replica connects directly, with HTTP/2 and the Role's permissions. The others use a proxy.
pub(super) const SLOTS: usize = 3;

const SHARDS: usize = 6;

/// The informers that all controllers of a replica share: Deployments, Services, Secrets and ConfigMaps.
const SHARED_INFORMERS: usize = 4;

pub(super) struct Fleet {
    namespace: String,
    is_sharded: bool,
    kubeconfig: PathBuf,
    proxies: [Option<LateWatches>; SLOTS],
    replicas: Vec<Member>,
    plan: Vec<(Instant, usize, Action)>,
    started: usize,
    is_measuring: bool,
    /// Usage is not sampled meanwhile, because a replica without connections uses less.
    pub(super) is_in_outage: bool,
    /// How often each fault was injected, and how often replicas exited for each reason.
    counts: BTreeMap<&'static str, usize>,
    /// The lists of each current replica since the last call of `take_lists`.
    lists: BTreeMap<String, usize>,
}

struct Member {
    process: Process,
    was_told_to_exit: bool,
    /// The lists in its log that were already counted or skipped.
    lists_read: usize,
    /// Set if it has run since the measurement started.
    usage: Option<Usage>,
}

impl Member {
    fn new_lists(&mut self) -> usize {
        let all = self.process.log().lines().filter(|line| line.starts_with(LIST)).count();
        all - std::mem::replace(&mut self.lists_read, all)
    }
}

#[derive(Clone, Copy)]
enum Action {
    Exit(&'static str),
    Signal(&'static str),
    HoldWatches,
    ReleaseWatches,
}

impl Fleet {
    /// Starts replicas of the released program. Any that exits is replaced with the current one.
    pub(super) fn start(cluster: &Cluster, namespace: &str, is_sharded: bool, released: &Path) -> Self {
        let (_, kubeconfig) = crate::operator::install(cluster, namespace);
        grant_tokens_and_shards(cluster, namespace);
        let mut fleet = Fleet {
            namespace: namespace.into(),
            is_sharded,
            kubeconfig,
            proxies: std::array::from_fn(|slot| {
                (slot > 0).then(|| LateWatches::to(cluster.config("admin"), namespace))
            }),
            replicas: Vec::new(),
            plan: Vec::new(),
            started: 0,
            is_measuring: false,
            is_in_outage: false,
            counts: BTreeMap::new(),
            lists: BTreeMap::new(),
        };
        fleet.replicas = (0..SLOTS).map(|slot| fleet.spawn(slot, "released", Command::new(released))).collect();
        fleet
    }

    fn spawn(&mut self, slot: usize, program: &str, mut command: Command) -> Member {
        self.started += 1;
        let identity = format!("{program}-{}", self.started);
        command.env("REPLICA_IDENTITY", &identity).env("REPLICA_KUBECONFIG", &self.kubeconfig);
        command.envs(self.is_sharded.then_some(("REPLICA_SHARDS", SHARDS.to_string())));
        command.envs(self.proxies[slot].as_ref().map(|proxy| ("REPLICA_SERVER", proxy.config.server.to_string())));
        let log = self.kubeconfig.with_extension(format!("{identity}.log"));
        Member { process: Process::spawn(identity, command, log), was_told_to_exit: false, lists_read: 0, usage: None }
    }

    pub(super) fn upgrade(&mut self, slot: usize) {
        self.plan.push((Instant::now(), slot, Action::Exit("TERM")));
    }

    /// From now on, faults leave the leader running, or the first two replicas of a sharded fleet.
    pub(super) fn start_measuring(&mut self) {
        self.is_measuring = true;
        self.replicas.iter_mut().for_each(|replica| replica.usage = Some(Usage::default()));
    }

    /// Plans a random fault, and returns its description.
    pub(super) fn inject(&mut self, rng: &mut Rng, leader: Option<&str>) -> String {
        let leader = self.replicas.iter().position(|replica| Some(&*replica.process.identity) == leader);
        let any = rng.below(SLOTS as u64) as usize;
        let prefers_leader = rng.below(2) == 0;
        let kind = rng.below(5);
        let mut length = Duration::from_secs(1) + rng.span(Duration::from_secs(24));
        let target = leader.filter(|_| prefers_leader).unwrap_or(any);
        let victim = match (self.is_measuring, self.is_sharded) {
            (false, _) => target,
            (true, true) => SLOTS - 1,
            (true, false) => (0..SLOTS).rfind(|slot| Some(*slot) != leader).unwrap(),
        };
        let late = |slot, length| [(Duration::ZERO, slot, Action::HoldWatches), (length, slot, Action::ReleaseWatches)];
        let (name, slot, steps) = match kind {
            0 => ("kill", victim, vec![(Duration::ZERO, victim, Action::Exit("KILL"))]),
            1 => ("terminate", victim, vec![(Duration::ZERO, victim, Action::Exit("TERM"))]),
            2 => {
                if self.is_measuring && !self.is_sharded {
                    length /= 10;
                }
                let stop = (Duration::ZERO, target, Action::Signal("STOP"));
                ("pause", target, vec![stop, (length, target, Action::Signal("CONT"))])
            }
            3 => ("late watches", target.max(1), late(target.max(1), length).into()),
            _ => {
                let successors = (0..SLOTS).filter(|slot| *slot != victim).flat_map(|slot| late(slot, length));
                let handover = (length / 3, victim, Action::Exit("TERM"));
                ("handover to late watches", victim, successors.chain([handover]).collect())
            }
        };
        self.plan.extend(steps.into_iter().map(|(delay, slot, action)| (Instant::now() + delay, slot, action)));
        *self.counts.entry(name).or_default() += 1;
        format!("{name}, {}, {length:.1?}", self.replicas[slot].process.identity)
    }

    /// Runs the actions that are due, and restarts replicas. Returns the panics, and the exits that the test did not request.
    pub(super) fn supervise(&mut self) -> Vec<String> {
        let mut failures = Vec::new();
        let now = Instant::now();
        let due: Vec<_>;
        (due, self.plan) = self.plan.iter().partition(|(at, ..)| *at <= now);
        for (_, slot, action) in due {
            let replica = &mut self.replicas[slot];
            let proxy = &self.proxies[slot];
            match action {
                // A second SIGTERM would abort the shutdown.
                Action::Exit("TERM") if replica.was_told_to_exit => {}
                Action::Exit(signal) => {
                    replica.was_told_to_exit = true;
                    replica.process.signal(signal);
                }
                Action::Signal(signal) => replica.process.signal(signal),
                Action::HoldWatches => proxy.iter().for_each(LateWatches::hold),
                Action::ReleaseWatches => proxy.iter().for_each(LateWatches::release),
            }
        }
        for slot in 0..SLOTS {
            let Member { process, was_told_to_exit, usage, .. } = &mut self.replicas[slot];
            let Some(status) = process.child.try_wait().unwrap() else {
                if let Some(usage) = usage.as_mut().filter(|_| !self.is_in_outage) {
                    usage.sample(process.child.id());
                }
                continue;
            };
            let log = process.log();
            let last_line = log.lines().last().unwrap_or_default();
            let is_released = process.identity.starts_with("released");
            let reason = if log.contains("panicked") {
                None
            } else if *was_told_to_exit && (status.success() || matches!(status.signal(), Some(9 | 15))) {
                Some("exit on request")
            } else if is_released && !self.is_sharded && last_line.contains("lost the Lease") {
                Some("exit of the release after losing the Lease")
            } else {
                None
            };
            match reason {
                Some(reason) => *self.counts.entry(reason).or_default() += 1,
                None => failures.push(format!("{} ended with {status}: {last_line}", process.identity)),
            }
            self.count_lists();
            let mut command = Command::new(std::env::current_exe().unwrap());
            command.args(["--exact", "soak::soak", "--ignored", "--nocapture", "--quiet"]);
            let program = ["tokio", "threads"][if slot < 2 { slot } else { self.started % 2 }];
            self.replicas[slot] = self.spawn(slot, program, command);
        }
        failures
    }

    pub(super) fn count_lists(&mut self) {
        for replica in &mut self.replicas {
            *self.lists.entry(replica.process.identity.clone()).or_default() += replica.new_lists();
        }
    }

    /// Ignores the lists since the last count, because the server was down and refused their connections.
    pub(super) fn skip_lists(&mut self) {
        for replica in &mut self.replicas {
            replica.new_lists();
        }
    }

    /// Returns the lists of each replica since the last call.
    pub(super) fn take_lists(&mut self) -> BTreeMap<String, usize> {
        self.count_lists();
        std::mem::take(&mut self.lists)
    }

    /// The most informers that one replica can have.
    pub(super) fn informers(&self) -> usize {
        SHARED_INFORMERS + if self.is_sharded { SHARDS } else { 1 }
    }

    /// True if every Lease was last held by a replica that still runs.
    pub(super) fn holds_all_leases(&self, history: &History) -> bool {
        history.holders().all(|holder| self.replicas.iter().any(|replica| replica.process.identity == holder))
    }

    /// Returns an error while a fault lasts.
    pub(super) fn check_calm(&self) -> Result<(), String> {
        match self.replicas.iter().find(|replica| replica.was_told_to_exit) {
            Some(replica) => Err(format!("{} has not exited", replica.process.identity)),
            None => self.plan.is_empty().then_some(()).ok_or("a fault is in progress".into()),
        }
    }

    /// Prints the usage of the replicas that ran through the whole measurement, and returns those whose usage grew.
    pub(super) fn grown(&self, leader: Option<&str>) -> Vec<String> {
        let mut grown = Vec::new();
        for (slot, Member { process, usage, .. }) in self.replicas.iter().enumerate() {
            assert!(!process.log().contains("panicked"), "{} of {} panicked", process.identity, self.namespace);
            let is_needed = if self.is_sharded { slot < 2 } else { Some(&*process.identity) == leader };
            let Some(usage) = usage else {
                assert!(!is_needed, "{} of {} started during the measurement", process.identity, self.namespace);
                continue;
            };
            let (trend, has_grown) = usage.trend();
            println!("  {}{}: {trend}", process.identity, if is_needed { "" } else { " (standby)" });
            grown.extend(has_grown.then(|| format!("{} of {}", process.identity, self.namespace)));
        }
        grown
    }

    pub(super) fn summary(&self) -> String {
        format!("{:?}", self.counts)
    }
}

fn grant_tokens_and_shards(cluster: &Cluster, namespace: &str) {
    let rules = json!([
        {"apiGroups": [""], "resources": ["configmaps"], "verbs": ["list", "watch", "create"]},
        {"apiGroups": ["coordination.k8s.io"], "resources": ["leases"], "verbs": ["get", "list", "update", "delete"]},
    ]);
    let binding = json!({
        "metadata": {"name": "soak"},
        "roleRef": {"kind": "Role", "name": "soak"},
        "subjects": [{"kind": "ServiceAccount", "name": "app-operator"}],
    });
    let path = format!("/apis/rbac.authorization.k8s.io/v1/namespaces/{namespace}");
    cluster.admin().must(
        "POST",
        &format!("{path}/roles"),
        &json!({"metadata": {"name": "soak"}, "rules": rules}).to_string(),
    );
    cluster.admin().must("POST", &format!("{path}/rolebindings"), &binding.to_string());
}
