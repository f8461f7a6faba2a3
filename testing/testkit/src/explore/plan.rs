//! [`Plan`]: the one fault of a run, with its id and description.

use std::fmt;
use std::ops::RangeInclusive;

/// The first part of each fault's id.
pub(super) const KINDS: [&str; 12] = [
    "rejected",
    "failed-read",
    "conflict",
    "lost-response",
    "crash",
    "crash-before",
    "long-crash",
    "lag",
    "stale",
    "failover",
    "missed",
    "down",
];

/// The first part of the id of each check that needs no fault. The second is the step.
pub(super) const CHECKS: [&str; 5] = ["restart", "repeat", "history", "warning", "status-loop"];

/// A fault during the steps `first..=last`. Step 0 is the start of the controller.
#[derive(Clone, Debug)]
pub(super) struct Plan {
    pub(super) first: usize,
    pub(super) last: usize,
    pub(super) fault: Kind,
}

/// Writes and changes count from 1.
#[derive(Clone, Debug)]
pub(super) enum Kind {
    Clean,
    /// Not a fault: the controller restarts when it is idle after the step, and the run ends.
    Restart {
        times: usize,
    },
    /// If the step has fewer reads, the controller restarts after it, and its reads count too.
    FailedRead {
        read: u64,
    },
    /// Only writes with a version precondition count.
    Conflict {
        write: u64,
    },
    /// A crash during the first step, after which the controller is down during the second.
    LongCrash {
        write: u64,
    },
    Rejected {
        write: u64,
    },
    LostResponse {
        write: u64,
    },
    Crash {
        write: u64,
    },
    /// The write is never applied, so only effects outside the cluster distinguish this from a crash after the previous one.
    CrashBefore {
        write: u64,
    },
    Lag {
        resource: String,
    },
    /// A restart after the step, with a cache that lacks the resource's last `behind` changes.
    Stale {
        resource: String,
        behind: usize,
    },
    /// The same for a standby, which takes over after the step.
    Failover {
        resource: String,
        behind: usize,
    },
    Missed,
    Down,
}

impl Plan {
    pub(super) const CLEAN: Plan = Plan::at(0, Kind::Clean);

    pub(super) const fn at(step: usize, fault: Kind) -> Plan {
        Plan { first: step, last: step, fault }
    }

    pub(super) fn steps(&self) -> RangeInclusive<usize> {
        self.first..=self.last
    }

    /// True if the controller may never see the inputs between two steps.
    pub(super) fn hides_a_step(&self) -> bool {
        self.first < self.last
    }

    /// True if the controller may see other combinations of inputs than without the fault.
    pub(super) fn changes_view(&self) -> bool {
        matches!(
            self.fault,
            Kind::LongCrash { .. }
                | Kind::Lag { .. }
                | Kind::Stale { .. }
                | Kind::Failover { .. }
                | Kind::Missed
                | Kind::Down
        )
    }

    /// This plan, and the simpler ones that it combines.
    pub(super) fn with_parts(&self) -> Vec<Plan> {
        let Kind::LongCrash { write } = self.fault else { return vec![self.clone()] };
        vec![self.clone(), Plan::at(self.first, Kind::Crash { write }), Plan { fault: Kind::Down, ..self.clone() }]
    }

    pub(super) fn parse(id: &str) -> Option<Plan> {
        let parts: Vec<&str> = id.split('/').collect();
        let [name, step, ref rest @ ..] = *parts else { return (id == "clean").then_some(Plan::CLEAN) };
        let step: usize = step.parse().ok()?;
        let count = |text: &str| text.parse::<usize>().ok().filter(|&count| count > 0);
        let fault = match (name, rest) {
            (check, []) if CHECKS.contains(&check) => Kind::Clean,
            ("failed-read", [read]) => Kind::FailedRead { read: count(read)? as u64 },
            ("conflict", [write]) => Kind::Conflict { write: count(write)? as u64 },
            ("long-crash", [write]) => {
                let fault = Kind::LongCrash { write: count(write)? as u64 };
                return Some(Plan { first: step, last: step.checked_add(1)?, fault });
            }
            ("rejected", [write]) => Kind::Rejected { write: count(write)? as u64 },
            ("lost-response", [write]) => Kind::LostResponse { write: count(write)? as u64 },
            ("crash", [write]) => Kind::Crash { write: count(write)? as u64 },
            ("crash-before", [write]) => Kind::CrashBefore { write: count(write)? as u64 },
            ("lag", &[resource]) => Kind::Lag { resource: resource.into() },
            ("stale", &[resource, behind]) => Kind::Stale { resource: resource.into(), behind: count(behind)? },
            ("failover", &[resource, behind]) => Kind::Failover { resource: resource.into(), behind: count(behind)? },
            ("missed" | "down", [last]) => {
                let fault = if name == "down" { Kind::Down } else { Kind::Missed };
                return Some(Plan { first: step, last: count(last).filter(|&last| last >= step)?, fault });
            }
            _ => return None,
        };
        Some(Plan::at(step, fault))
    }

    pub(super) fn describe<'a>(&self, name: impl Fn(usize) -> &'a str) -> String {
        let steps = self.steps().map(|step| format!("{:?}", name(step))).collect::<Vec<_>>().join(" and ");
        match &self.fault {
            Kind::Clean | Kind::Restart { .. } => "no fault".into(),
            Kind::FailedRead { read } => {
                format!("read {read} during {steps}, or after a restart then, fails with status 500")
            }
            Kind::Conflict { write } => {
                format!("another client changes the object just before conditional write {write} during {steps}")
            }
            Kind::LongCrash { write } => format!(
                "the controller crashes after write {write} during {:?}, and is down during {:?}",
                name(self.first),
                name(self.last)
            ),
            Kind::Rejected { write } => format!("write {write} during {steps} is rejected with status 500"),
            Kind::LostResponse { write } => format!("the response to write {write} during {steps} is lost"),
            Kind::Crash { write } => format!("the controller crashes after write {write} during {steps}"),
            Kind::CrashBefore { write } => format!("the controller crashes just before write {write} during {steps}"),
            Kind::Lag { resource } => format!("the cache of {resource} lags during {steps}"),
            Kind::Stale { resource, behind } => {
                format!("the controller restarts after {steps} with its cache of {resource} {behind} change(s) behind")
            }
            Kind::Failover { resource, behind } => {
                format!("a standby takes over after {steps} with its cache of {resource} {behind} change(s) behind")
            }
            Kind::Missed => format!("the watches miss {steps}, and get only the result"),
            Kind::Down => format!("the controller is down during {steps}"),
        }
    }

    /// What is usually wrong with a controller that this fault leads astray.
    pub(super) fn likely_cause(&self) -> String {
        match &self.fault {
            Kind::Clean | Kind::Restart { .. } => "the controller breaks a rule without any fault".into(),
            Kind::Rejected { .. } => "the error of a write is dropped, or its retry skips or repeats work".into(),
            Kind::FailedRead { .. } => "a failed read is taken for a missing object, or its error is dropped".into(),
            Kind::Conflict { .. } => "a write that gets 409 Conflict is not retried, or its retry repeats work".into(),
            Kind::LostResponse { .. } | Kind::Crash { .. } | Kind::CrashBefore { .. } | Kind::LongCrash { .. } => {
                "a reconcile that is interrupted after a write does not resume correctly: the next one \
                 skips or repeats work, or has lost what was in memory"
                    .into()
            }
            Kind::Lag { resource } | Kind::Stale { resource, .. } | Kind::Failover { resource, .. } => {
                format!("the controller trusts its cache of {resource}, which can be out of date")
            }
            Kind::Missed | Kind::Down => {
                "the controller depends on seeing each change, but may see only the latest state".into()
            }
        }
    }
}

impl fmt::Display for Plan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Plan { first, last, fault } = self;
        match fault {
            Kind::Clean => f.write_str("clean"),
            Kind::Restart { .. } => write!(f, "restart/{first}"),
            Kind::FailedRead { read } => write!(f, "failed-read/{first}/{read}"),
            Kind::Conflict { write } => write!(f, "conflict/{first}/{write}"),
            Kind::LongCrash { write } => write!(f, "long-crash/{first}/{write}"),
            Kind::Rejected { write } => write!(f, "rejected/{first}/{write}"),
            Kind::LostResponse { write } => write!(f, "lost-response/{first}/{write}"),
            Kind::Crash { write } => write!(f, "crash/{first}/{write}"),
            Kind::CrashBefore { write } => write!(f, "crash-before/{first}/{write}"),
            Kind::Lag { resource } => write!(f, "lag/{first}/{resource}"),
            Kind::Stale { resource, behind } => write!(f, "stale/{first}/{resource}/{behind}"),
            Kind::Failover { resource, behind } => write!(f, "failover/{first}/{resource}/{behind}"),
            Kind::Missed => write!(f, "missed/{first}/{last}"),
            Kind::Down => write!(f, "down/{first}/{last}"),
        }
    }
}
