//! Compares the recorded outcomes of other implementations with the scenarios' expectations.
//!
//! A peer's folder has one outcome per scenario, under the scenario's file name. For example,
//! `peers/client-go/play` writes `client-go/`. The scenario's time bounds apply to peers too, and a peer that ran in
//! real time gets the same tolerance as our runtimes.
//!
//! ```
//! use informer_conformance::recorded::{Peer, differences};
//! use informer_conformance::scenario::ScenarioFile;
//! use std::path::Path;
//!
//! let here = Path::new(env!("CARGO_MANIFEST_DIR"));
//! let scenario = ScenarioFile::from_file(here.join("scenarios/relist-order.json")).unwrap();
//! assert_eq!(differences(&scenario, Peer::ClientGo, &here.join("client-go")).unwrap(), Some(vec![]));
//! assert_eq!(differences(&scenario, Peer::ClientGo, &here.join("src")).unwrap(), None, "nothing is recorded there");
//! ```

use crate::expect::{ClientGo, REAL_TIME_GRACE_MS, compare};
use crate::form::FormError;
use crate::invariants::invariants;
use crate::outcome::Outcome;
use crate::play::REAL_TIME_LIMIT_MS;
use crate::queue::{QueueOutcome, compare_queue};
use crate::scenario::{Action, Scenario, ScenarioFile};
use std::fmt;
use std::path::Path;

/// Another implementation that played our scenarios.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Peer {
    /// The official Go client.
    ClientGo,
    /// kube-rs' `kube-runtime`. The repository has no player or outcomes for it, but [`differences`] still reads the
    /// outcomes of earlier releases.
    KubeRs,
}

impl Peer {
    /// All peers.
    pub const ALL: [Peer; 2] = [Peer::ClientGo, Peer::KubeRs];

    /// Returns the name of the peer's folder, which is also the `runtime` of its outcomes.
    pub const fn name(self) -> &'static str {
        match self {
            Peer::ClientGo => "client-go",
            Peer::KubeRs => "kube-rs",
        }
    }

    /// Returns the tolerance added to upper time bounds, in ms. client-go runs in virtual time, kube-rs over loopback.
    pub const fn grace_ms(self) -> u64 {
        match self {
            Peer::ClientGo => 0,
            Peer::KubeRs => REAL_TIME_GRACE_MS,
        }
    }

    /// Returns the peer's limit on `timeoutSeconds`, in ms. kube-rs rejects 295 s or more, and defaults to 290 s.
    const fn longest_watch_ms(self) -> Option<u64> {
        match self {
            Peer::ClientGo => None,
            Peer::KubeRs => Some(290_000),
        }
    }

    /// Returns why the peer cannot play `file`, or `None` if it can. client-go can play every file. kube-rs has a
    /// stream in place of handlers, and runs on a real clock.
    pub fn cannot_play(self, file: &ScenarioFile) -> Option<&'static str> {
        match (self, file) {
            (Peer::ClientGo, _) => None,
            (Peer::KubeRs, ScenarioFile::Queue(_)) => Some("it has no work queue of its own"),
            (Peer::KubeRs, ScenarioFile::Informer(scenario)) => unsupported_by_kube_rs(scenario),
        }
    }
}

/// Why kube-runtime cannot play this scenario, if it cannot.
fn unsupported_by_kube_rs(scenario: &Scenario) -> Option<&'static str> {
    for command in &scenario.commands {
        match command.what {
            Action::Stop => {}
            Action::Pause | Action::Resume => return Some("its stream cannot be paused externally"),
            Action::SetToken(_) => return Some("its token is fixed when the client is built"),
        }
    }
    let handlers = &scenario.handlers;
    if handlers.iter().any(|handler| scenario.resync_ms(handler) > 0) {
        Some("it has no resync")
    } else if handlers.iter().any(|handler| handler.add_at_ms > 0 || handler.remove_at_ms.is_some()) {
        Some("it cannot add or remove handlers")
    } else if handlers.len() > 1 && handlers.iter().any(|handler| handler.stall_ms > 0) {
        Some("it has one consumer, so a slow handler would block the others")
    } else if scenario.run_for_ms > REAL_TIME_LIMIT_MS {
        Some("too long in real time")
    } else {
        None
    }
}

impl fmt::Display for Peer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.name())
    }
}

impl ScenarioFile {
    /// Returns the file's `expect.clientGo`.
    pub fn client_go(&self) -> Option<&ClientGo> {
        match self {
            ScenarioFile::Informer(scenario) => scenario.expect.client_go.as_ref(),
            ScenarioFile::Queue(scenario) => scenario.expect.client_go.as_ref(),
        }
    }
}

/// Returns the unmet expectations and violated invariants in the outcome of `peer` in `folder`, or `None` if no outcome
/// is recorded there.
///
/// # Errors
/// If the recorded file is unreadable or invalid, or belongs to another runtime.
pub fn differences(scenario: &ScenarioFile, peer: Peer, folder: &Path) -> Result<Option<Vec<String>>, FormError> {
    let file = folder.join(format!("{}.json", scenario.name()));
    if !file.exists() {
        return Ok(None);
    }
    let check_runtime = |runtime: &str| {
        let problem = || format!("is {runtime:?}, but this is the folder of {peer}");
        if runtime == peer.name() { Ok(()) } else { Err(FormError::at("runtime", problem()).in_file(&file)) }
    };
    Ok(Some(match scenario {
        ScenarioFile::Informer(scenario) => {
            let outcome = Outcome::from_file(&file)?;
            check_runtime(&outcome.runtime)?;
            let mut found = compare(scenario, &outcome, peer.grace_ms());
            let mut scenario = scenario.clone();
            let timeout = &mut scenario.informer.min_watch_timeout_ms;
            *timeout = peer.longest_watch_ms().map_or(*timeout, |longest| longest.min(*timeout));
            found.extend(invariants(&outcome, &scenario));
            found
        }
        ScenarioFile::Queue(scenario) => {
            let outcome = QueueOutcome::from_file(&file)?;
            check_runtime(&outcome.runtime)?;
            compare_queue(scenario, &outcome, peer.grace_ms())
        }
    }))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures;

    fn kube_rs(change: &str, run_for_ms: u64) -> Option<&'static str> {
        let text = format!(r#"{change} "runForMs": {run_for_ms}, "server": []"#);
        let file = ScenarioFile::Informer(Box::new(fixtures::scenario(&text).unwrap()));
        assert_eq!(Peer::ClientGo.cannot_play(&file), None, "client-go can play every file");
        Peer::KubeRs.cannot_play(&file)
    }

    #[test]
    fn kube_rs_skips_unsupported_and_long_scenarios() {
        for (change, why) in [
            ("", None),
            (r#""commands": [{"atMs": 5, "do": "stop"}],"#, None),
            (r#""handlers": [{"name": "a", "stallMs": 5}],"#, None),
            (r#""commands": [{"atMs": 5, "do": "pause"}, {"atMs": 6, "do": "resume"}],"#, Some("paused")),
            (r#""commands": [{"atMs": 5, "do": "setToken", "token": "B"}],"#, Some("token")),
            (r#""informer": {"resyncMs": 2000},"#, Some("resync")),
            (r#""handlers": [{"name": "a", "addAtMs": 5}],"#, Some("add or remove")),
            (r#""handlers": [{"name": "a"}, {"name": "b", "stallMs": 5}],"#, Some("one consumer")),
        ] {
            let got = kube_rs(change, REAL_TIME_LIMIT_MS);
            assert!(why.map_or(got.is_none(), |why| got.is_some_and(|got| got.contains(why))), "{change}: {got:?}");
        }
        assert_eq!(kube_rs("", REAL_TIME_LIMIT_MS + 1), Some("too long in real time"));
    }
}
