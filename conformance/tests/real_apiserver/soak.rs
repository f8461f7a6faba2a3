//! The soak test: two fleets of the example operator, one with leader election and one with shards, under continuous edits
//! and seeded faults. `conformance/soak` runs it, and conformance/README.md describes it.

#[path = "soak/editor.rs"]
mod editor;
#[path = "soak/etcd.rs"]
mod etcd;
#[path = "soak/fleet.rs"]
mod fleet;
#[path = "soak/history.rs"]
mod history;
#[path = "soak/replica.rs"]
mod replica;
#[path = "soak/usage.rs"]
mod usage;

use crate::harness::{Cluster, cluster};
use editor::Editor;
use etcd::Watch;
use fleet::{Fleet, SLOTS};
use history::History;
use informer_core::rng::Rng;
use std::env;
use std::path::Path;
use std::thread::sleep;
use std::time::{Duration, Instant};

const TICK: Duration = Duration::from_millis(200);
/// Faults run for this long between two checks for convergence.
const ROUND: Duration = Duration::from_secs(60);
const CONVERGENCE_TIMEOUT: Duration = Duration::from_secs(180);

/// A namespace with its replicas.
struct Site {
    namespace: &'static str,
    fleet: Fleet,
    editor: Editor,
    history: History,
}

struct Soak<'a> {
    cluster: &'a Cluster,
    watch: Watch,
    sites: [Site; 2],
    rng: Rng,
    began: Instant,
    server_restarts: usize,
}

#[test]
#[ignore = "run conformance/soak"]
fn soak() {
    if let Ok(identity) = env::var("REPLICA_IDENTITY") {
        return replica::run(&identity);
    }
    let setting = |name: &str| env::var(name).unwrap_or_else(|_| panic!("{name} is not set; run conformance/soak"));
    let duration = Duration::from_secs(60 * setting("SOAK_MINUTES").parse::<u64>().unwrap());
    let cluster = cluster();
    let mut soak = Soak::start(&cluster, setting("SOAK_SEED").parse().unwrap(), setting("SOAK_RELEASED").as_ref());
    soak.upgrade();

    // The shards' replicas survive server restarts and long pauses, and a leader does not. So its usage is measured only
    // in the last third of the run, which has neither.
    let [_, sharded] = &mut soak.sites;
    sharded.fleet.start_measuring();
    while soak.began.elapsed() < duration * 2 / 3 {
        soak.round(true);
    }
    let [elected, _] = &mut soak.sites;
    elected.fleet.start_measuring();
    let until = Instant::now() + duration / 3;
    while Instant::now() < until {
        soak.round(false);
    }
    soak.finish();
}

impl<'a> Soak<'a> {
    fn start(cluster: &'a Cluster, seed: u64, released: &Path) -> Self {
        start_server_with_json_storage(cluster);
        let watch = Watch::start(cluster.etcd());
        let sites = [("soak-election", false), ("soak-shards", true)].map(|(namespace, is_sharded)| Site {
            namespace,
            fleet: Fleet::start(cluster, namespace, is_sharded, released),
            editor: Editor::new(cluster.admin(), namespace, Rng::derive(seed, namespace)),
            history: History::default(),
        });
        println!("seed {seed}; the logs are next to {}", cluster.kubeconfig("admin").display());
        Soak { cluster, watch, sites, rng: Rng::new(seed), began: Instant::now(), server_restarts: 0 }
    }

    /// Replaces the released replicas one by one, while the Apps change.
    fn upgrade(&mut self) {
        self.edit_for(Duration::from_secs(20));
        for site in &self.sites {
            assert!(site.history.has_unmarked_children(), "the released operator did nothing in {}", site.namespace);
        }
        for slot in 0..SLOTS {
            self.sites.iter_mut().for_each(|site| site.fleet.upgrade(slot));
            self.edit_for(Duration::from_secs(12));
        }
        self.converge();
        self.sites.iter_mut().for_each(|site| site.editor.use_new_fields());
    }

    fn round(&mut self, may_restart_server: bool) {
        let until = Instant::now() + ROUND;
        let mut restart_at = may_restart_server.then(|| Instant::now() + self.rng.span(ROUND * 3 / 2));
        while Instant::now() < until {
            if restart_at.take_if(|at| *at <= Instant::now()).is_some() {
                println!("{:>5.0?} restart the API server", self.began.elapsed());
                start_server_with_json_storage(self.cluster);
                self.server_restarts += 1;
            }
            for site in &mut self.sites {
                let fault = site.fleet.inject(&mut self.rng, site.history.leader());
                println!("{:>5.0?} {}: {fault}", self.began.elapsed(), site.namespace);
            }
            let gap = Duration::from_secs(2) + self.rng.span(Duration::from_secs(12));
            self.edit_for(gap);
        }
        self.converge();
    }

    fn edit_for(&mut self, duration: Duration) {
        let until = Instant::now() + duration;
        while Instant::now() < until {
            self.sites.iter_mut().for_each(|site| site.editor.edit(&site.history));
            self.tick();
        }
    }

    fn tick(&mut self) {
        sleep(TICK);
        for change in self.watch.changes() {
            if let Some(site) = self.sites.iter_mut().find(|site| site.namespace == change.namespace) {
                let revision = change.revision;
                if let Err(violation) = site.history.apply(change) {
                    panic!("{}, at revision {revision}: {violation}", site.namespace);
                }
            }
        }
        for site in &mut self.sites {
            site.fleet.supervise();
            site.editor.collect_garbage(&site.history);
        }
    }

    /// Waits without edits or new faults, so that a lost event is not hidden by the next one.
    fn converge(&mut self) {
        let (began, revision) = (Instant::now(), self.watch.latest_revision());
        loop {
            self.tick();
            let state = self.sites.iter().try_for_each(|site| {
                let state = site.fleet.check_calm().and_then(|()| site.history.check_converged());
                state.map_err(|why| format!("{}: {why}", site.namespace))
            });
            match state.and((self.watch.revision >= revision).then_some(()).ok_or("the history is behind".into())) {
                Ok(()) => return println!("{:>5.0?} converged after {:.1?}", self.began.elapsed(), began.elapsed()),
                Err(why) => assert!(began.elapsed() < CONVERGENCE_TIMEOUT, "no convergence: {why}"),
            }
        }
    }

    fn finish(mut self) {
        println!("{} restarts of the API server", self.server_restarts);
        let mut grown = Vec::new();
        for site in &mut self.sites {
            println!("{}: {}; {}", site.namespace, site.history.summary(), site.fleet.summary());
            grown.extend(site.fleet.grown(site.history.leader()));
            site.editor.delete_all(&site.history);
        }
        self.converge();
        assert!(grown.is_empty(), "usage grew: {grown:?}");
        assert!(self.sites.iter().all(|site| !site.history.has_apps()), "some Apps were not deleted");
    }
}

/// The history is read from etcd, where built-in kinds are otherwise protobuf.
fn start_server_with_json_storage(cluster: &Cluster) {
    cluster.kill();
    cluster.start_server_with("--storage-media-type=application/json");
}
