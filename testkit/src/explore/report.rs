//! [`Report`]: the result of an exploration.

use informer_core::Escaped;
use std::fmt;

/// A run that went wrong.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Finding {
    /// Identifies the fault for [`Explorer::replay`](crate::Explorer::replay), as in `crash/2/1`.
    pub id: String,
    /// The fault in words.
    pub fault: String,
    /// The first object that differs or fails, as in `configmaps default/web`, or else `invariant "NAME"`.
    pub object: String,
    /// What is wrong with it. The values in a Secret are left out.
    pub difference: String,
    /// The writes since the step of the fault began, as in `controller: update secrets default/db: data.password`.
    /// Steps and restarts appear in parentheses. Of more than 40 lines, the first and last 20 are kept.
    pub writes: Vec<String>,
}

/// The result of an exploration.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
#[must_use = "check the findings"]
pub struct Report {
    /// For each run, the first violation of an invariant and the first other difference.
    pub findings: Vec<Finding>,
    /// How many runs with a fault were compared.
    pub runs: usize,
    /// The ids of faults that could not happen, or whose run could not be compared: the write did not occur, a step needs
    /// the controller to have acted, or a step's own writes had another result.
    pub inapplicable: Vec<String>,
    /// What could hide a bug: each field that was not compared by its value, and each tolerated failure and rollback.
    pub masked: Vec<String>,
}

impl Report {
    /// Panics with all findings, if there are any.
    #[track_caller]
    pub fn assert_clean(&self) {
        assert!(self.findings.is_empty(), "{self}");
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "findings: {}, runs with a fault: {}", self.findings.len(), self.runs)?;
        self.findings.iter().try_for_each(|finding| write!(f, "\n{finding}"))?;
        if !self.inapplicable.is_empty() {
            write!(f, "\ninapplicable: {}", self.inapplicable.join(", "))?;
        }
        self.masked.iter().try_for_each(|masked| write!(f, "\nmasked: {}", Escaped(masked)))
    }
}

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "[{}] {}\n    {}: {}", self.id, self.fault, Escaped(&self.object), Escaped(&self.difference))?;
        self.writes.iter().try_for_each(|write| write!(f, "\n        {}", Escaped(write)))
    }
}
