//! The soak test: two fleets of the example operator, one with leader election and one with shards, under continuous edits
//! and seeded faults. `checks/system/soak` runs it, and checks/README.md describes it.

pub(crate) mod editor;
pub(crate) mod etcd;
mod fleet;
pub(crate) mod history;
pub(crate) mod replica;
mod usage;

use crate::harness::Cluster;
use editor::Editor;
use etcd::{JSON_STORAGE, Watch};
use fleet::{Fleet, SLOTS};
use history::{History, Kind};
use informer_core::rng::Rng;
use std::collections::BTreeMap;
use std::env;
use std::fmt::Display;
use std::thread::sleep;
use std::time::{Duration, Instant};

const TICK: Duration = Duration::from_millis(200);
/// Each edit also costs the controller manager a ReplicaSet and some Pods.
const TICKS_PER_EDIT: u64 = 2;
const HAND_EDIT_PERIOD: Duration = Duration::from_secs(10);
/// Faults run for this long between two checks for convergence, not counting an outage.
const ROUND: Duration = Duration::from_secs(60);
const CONVERGENCE_TIMEOUT: Duration = Duration::from_secs(180);
/// Longer than the Lease duration and two retry periods, so a Lease that is going to move has moved by then.
const SETTLING_TIME: Duration = Duration::from_secs(20);
/// Between two checks, a replica may send one list for each informer and fault, and this many more for each informer: a cache
/// that has to catch up repeatedly lists three times in a row.
const EXTRA_LISTS: usize = 3;

/// A namespace with its replicas.
struct Site {
    namespace: &'static str,
    fleet: Fleet,
    editor: Editor,
    history: History,
}

#[derive(Clone, Copy, Debug)]
enum ServerFault {
    /// SIGKILL, and a start at once.
    Restart,
    /// SIGSTOP for longer than the Lease.
    Pause,
    /// SIGKILL or SIGTERM, and no server for longer than the Lease.
    Down,
}

struct Soak<'a> {
    cluster: &'a Cluster,
    watch: Watch,
    sites: [Site; 2],
    rng: Rng,
    began: Instant,
    /// `None` while released replicas run, which do not repair all hand edits.
    next_hand_edit: Option<Instant>,
    /// The faults that each fleet has had since its lists were last checked, including those of the server.
    faults: usize,
    /// The figures of the summary.
    counts: BTreeMap<String, u64>,
    /// They fail the test at its end, so that one run shows all of them.
    failures: Vec<String>,
}

#[test]
#[ignore = "run checks/system/soak"]
fn soak() {
    if let Ok(identity) = env::var("REPLICA_IDENTITY") {
        return replica::run(&identity);
    }
    let duration = Duration::from_secs(60 * setting("SOAK_MINUTES").parse::<u64>().unwrap());
    let cluster = Cluster::start("soak", &[JSON_STORAGE]);
    let mut soak = Soak::start(&cluster, setting("SOAK_SEED").parse().unwrap());
    soak.upgrade();

    // A standby uses less than a leader, and outages and long pauses can change the leader. So the usage of that fleet is
    // measured only in the last third of the run, which has neither.
    let [_, sharded] = &mut soak.sites;
    sharded.fleet.start_measuring();
    let amid_faults = [ServerFault::Pause, ServerFault::Down, ServerFault::Restart].into_iter().cycle();
    let alone = [ServerFault::Down, ServerFault::Pause].into_iter().cycle();
    for (amid_faults, alone) in amid_faults.zip(alone) {
        soak.round(Some(amid_faults));
        soak.outage_alone(alone);
        if soak.began.elapsed() >= duration * 2 / 3 {
            break;
        }
    }
    let [elected, _] = &mut soak.sites;
    elected.fleet.start_measuring();
    let until = Instant::now() + duration / 3;
    while Instant::now() < until {
        soak.round(None);
    }
    soak.finish();
}

fn setting(name: &str) -> String {
    env::var(name).unwrap_or_else(|_| panic!("{name} is not set; run checks/system/soak"))
}

impl<'a> Soak<'a> {
    fn start(cluster: &'a Cluster, seed: u64) -> Self {
        let watch = Watch::start(cluster.etcd());
        let sites = [("soak-election", false), ("soak-shards", true)].map(|(namespace, is_sharded)| Site {
            namespace,
            fleet: Fleet::start(cluster, namespace, is_sharded, setting("SOAK_RELEASED").as_ref()),
            editor: Editor::new(cluster, cluster.etcd(), namespace, Rng::derive(seed, namespace)),
            history: History::default(),
        });
        cluster.start_controllers(&setting("SOAK_CONTROLLER_MANAGER"));
        println!("seed {seed}; the logs are next to {}", cluster.kubeconfig("admin").display());
        Soak {
            cluster,
            watch,
            sites,
            rng: Rng::new(seed),
            began: Instant::now(),
            next_hand_edit: None,
            faults: 0,
            counts: BTreeMap::new(),
            failures: Vec::new(),
        }
    }

    /// Replaces the released replicas one by one, while the Apps change.
    fn upgrade(&mut self) {
        self.edit_for(Duration::from_secs(20));
        for site in &self.sites {
            let has_children = site.history.all(Kind::Deployment).next().is_some();
            assert!(has_children, "the released operator did nothing in {}", site.namespace);
        }
        for slot in 0..SLOTS {
            for site in &mut self.sites {
                site.fleet.upgrade(slot);
            }
            self.faults += 1;
            self.edit_for(Duration::from_secs(12));
        }
        self.converge();
        self.check_lists("the upgrade");
        self.next_hand_edit = Some(Instant::now());
    }

    /// Injects faults into both fleets, and one into the server at a random time.
    fn round(&mut self, mut server_fault: Option<ServerFault>) {
        let server_fault_at = self.rng.span(ROUND);
        let mut elapsed = Duration::ZERO;
        while elapsed < ROUND {
            for site in &mut self.sites {
                let fault = site.fleet.inject(&mut self.rng, site.history.leader());
                log(self.began, format!("{}: {fault}", site.namespace));
            }
            self.faults += 1;
            let gap = Duration::from_secs(2) + self.rng.span(Duration::from_secs(12));
            self.edit_for(gap);
            elapsed += gap;
            if let Some(fault) = server_fault.take_if(|_| elapsed >= server_fault_at) {
                self.disturb_server(fault);
            }
        }
        self.converge();
        self.check_lists("rounds of faults");
    }

    /// Reports whether an outage moves a Lease when nothing else goes wrong. That is safe, so it does not fail the test.
    fn outage_alone(&mut self, fault: ServerFault) {
        let before = self.settle();
        self.check_lists("rest");
        self.disturb_server(fault);
        self.edit_for(SETTLING_TIME);
        self.converge();
        *self.counts.entry("outages alone".into()).or_default() += 1;
        for (site, before) in self.sites.iter().zip(before) {
            let moves = site.history.moves() - before;
            log(self.began, format!("{}: the outage alone moved {moves} Leases", site.namespace));
            *self.counts.entry(format!("{}, Leases moved by outages alone", site.namespace)).or_default() += moves;
        }
        self.check_lists("outages alone");
    }

    /// Edits until the Leases have stopped moving after the last faults. Returns each site's number of moves.
    fn settle(&mut self) -> [u64; 2] {
        let began = Instant::now();
        loop {
            let before = self.sites.each_ref().map(|site| site.history.moves());
            let are_held = self.sites.iter().all(|site| site.fleet.holds_all_leases(&site.history));
            self.edit_for(if are_held { SETTLING_TIME } else { TICK });
            if are_held && before == self.sites.each_ref().map(|site| site.history.moves()) {
                return before;
            }
            assert!(began.elapsed() < CONVERGENCE_TIMEOUT, "the Leases do not settle");
        }
    }

    /// Returns when the server is back. The replicas' faults continue meanwhile.
    fn disturb_server(&mut self, fault: ServerFault) {
        let length = match fault {
            ServerFault::Restart => Duration::ZERO,
            ServerFault::Pause | ServerFault::Down => Duration::from_secs(20) + self.rng.span(Duration::from_secs(40)),
        };
        log(self.began, format!("API server: {fault:?}, {length:.1?}"));
        self.faults += 1;
        *self.counts.entry(format!("API server, {fault:?}")).or_default() += 1;
        // Every App is being reconciled when the fault begins.
        for site in &mut self.sites {
            site.editor.change_secret();
        }
        match fault {
            ServerFault::Pause => self.cluster.freeze(),
            ServerFault::Down if self.rng.below(2) == 0 => self.cluster.terminate(),
            ServerFault::Down | ServerFault::Restart => self.cluster.kill(),
        }
        for site in &mut self.sites {
            site.fleet.count_lists();
            site.fleet.is_in_outage = true;
        }
        let until = Instant::now() + length;
        while Instant::now() < until {
            self.tick();
        }
        for site in &mut self.sites {
            site.fleet.is_in_outage = false;
        }
        if matches!(fault, ServerFault::Pause) {
            self.cluster.thaw();
        } else {
            for site in &mut self.sites {
                site.fleet.skip_lists();
            }
            self.cluster.start_server();
        }
        // In a cluster, it exits when it loses its Lease. If it continued, its garbage collector would miss the deletion of
        // an App that is recreated before it lists again, and never delete that App's ConfigMap.
        self.cluster.start_controllers(&setting("SOAK_CONTROLLER_MANAGER"));
    }

    fn edit_for(&mut self, duration: Duration) {
        let until = Instant::now() + duration;
        while Instant::now() < until {
            for site in &mut self.sites {
                if self.rng.below(TICKS_PER_EDIT) == 0 {
                    site.editor.edit(&mut site.history);
                }
            }
            if self.next_hand_edit.is_some_and(|at| at <= Instant::now()) {
                for site in &mut self.sites {
                    if let Some(command) = site.editor.edit_by_hand(&mut site.history) {
                        log(self.began, format!("{}: kubectl {command}", site.namespace));
                    }
                }
                self.next_hand_edit = Some(Instant::now() + HAND_EDIT_PERIOD);
            }
            self.tick();
        }
    }

    fn tick(&mut self) {
        sleep(TICK);
        let mut failures = Vec::new();
        for change in self.watch.changes() {
            if let Some(site) = self.sites.iter_mut().find(|site| site.namespace == change.namespace) {
                let revision = change.revision;
                if let Err(violation) = site.history.apply(change) {
                    failures.push(format!("{}, at revision {revision}: {violation}", site.namespace));
                }
            }
        }
        for site in &mut self.sites {
            failures.extend(site.fleet.supervise().iter().map(|exit| format!("{}: {exit}", site.namespace)));
        }
        self.fail(failures);
    }

    fn fail(&mut self, failures: Vec<String>) {
        for failure in failures {
            log(self.began, format!("FAILURE in {failure}"));
            self.failures.push(failure);
        }
    }

    /// Waits without edits or new faults, so that a lost event is not hidden by the next one.
    fn converge(&mut self) {
        let began = Instant::now();
        let revision = self.watch.latest_revision();
        loop {
            self.tick();
            let state = self.sites.iter().try_for_each(|site| {
                let state = site.fleet.check_calm().and_then(|()| site.history.check_converged());
                state.and_then(|()| site.history.check_collected()).map_err(|why| format!("{}: {why}", site.namespace))
            });
            match state.and((self.watch.revision >= revision).then_some(()).ok_or("the history is behind".into())) {
                Ok(()) => return log(self.began, format!("converged after {:.1?}", began.elapsed())),
                Err(why) => assert!(began.elapsed() < CONVERGENCE_TIMEOUT, "no convergence: {why}"),
            }
        }
    }

    /// Checks each replica's lists since the last call against the faults since then.
    fn check_lists(&mut self, period: &str) {
        let faults = std::mem::take(&mut self.faults);
        let mut failures = Vec::new();
        for site in &mut self.sites {
            let namespace = site.namespace;
            let limit = (faults + EXTRA_LISTS) * site.fleet.informers();
            let lists = site.fleet.take_lists();
            log(self.began, format!("{namespace}: {faults} faults, at most {limit} lists each: {lists:?}"));
            for (identity, lists) in lists {
                let most = self.counts.entry(format!("{namespace}, {period}, most lists of a replica per fault"));
                let most = most.or_default();
                *most = (*most).max(lists.div_ceil(faults.max(1)) as u64);
                *self.counts.entry(format!("{namespace}, {period}, lists")).or_default() += lists as u64;
                if lists > limit {
                    failures.push(format!("{namespace}: {identity} sent {lists} lists, and the limit is {limit}"));
                }
            }
        }
        self.fail(failures);
    }

    fn finish(mut self) {
        for (name, count) in &self.counts {
            println!("{name}: {count}");
        }
        let mut grown = Vec::new();
        for site in &mut self.sites {
            let hand_edits = site.editor.hand_edits;
            println!(
                "{}: {}; {hand_edits} hand edits; {}",
                site.namespace,
                site.history.summary(),
                site.fleet.summary()
            );
            grown.extend(site.fleet.grown(site.history.leader()));
        }
        // A delete fails if the operator has changed the App since the history saw it.
        let began = Instant::now();
        while self.sites.iter().any(|site| site.history.has_apps()) {
            assert!(began.elapsed() < CONVERGENCE_TIMEOUT, "some Apps were not deleted");
            for site in &self.sites {
                site.editor.delete_all(&site.history);
            }
            self.converge();
        }
        assert!(self.failures.is_empty(), "{}", self.failures.join("\n"));
        assert!(grown.is_empty(), "usage grew: {grown:?}");
    }
}

fn log(began: Instant, line: impl Display) {
    println!("{:>5.0?} {line}", began.elapsed());
}
