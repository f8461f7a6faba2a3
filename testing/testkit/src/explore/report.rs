//! [`Report`]: the result of an exploration.

use informer_core::Escaped;
use std::fmt;

/// One likely bug, with the first run that showed it.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Finding {
    /// Identifies the fault or check for [`Explorer::replay`](crate::Explorer::replay), as in `crash/2/1` or `history/2`.
    pub id: String,
    /// What is probably wrong with the controller.
    pub cause: String,
    /// The fault in words.
    pub fault: String,
    /// The first object that differs or fails, as in `configmaps default/web`, or else `invariant "NAME"`.
    pub object: String,
    /// What is wrong with it. The values in a Secret are left out.
    pub difference: String,
    /// The writes since the step of the fault began, as in `controller: update secrets default/db: data.password`.
    /// Steps and restarts appear in parentheses. Of more than 40 lines, the first and last 20 are kept.
    pub writes: Vec<String>,
    /// The ids of the other runs that went wrong on the same object, or for the same cause.
    pub also: Vec<String>,
}

impl Finding {
    pub(super) fn new(id: String, fault: String, cause: String, object: String, difference: String) -> Self {
        Finding { id, cause, fault, object, difference, writes: Vec::new(), also: Vec::new() }
    }

    fn has_same_cause(&self, other: &Finding) -> bool {
        // Each warning and each invariant needs its own fix.
        let is_invariant = |it: &Finding| it.object.starts_with("invariant ");
        match (self.warning(), other.warning()) {
            (None, None) if is_invariant(self) || is_invariant(other) => self.object == other.object,
            (None, None) => self.object == other.object || self.cause == other.cause,
            (ours, theirs) => ours == theirs,
        }
    }

    fn warning(&self) -> Option<&str> {
        Some(self.difference.split_once("the server warns: ")?.1)
    }
}

/// The result of an exploration.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
#[must_use = "check the findings"]
pub struct Report {
    /// One for each likely cause.
    pub findings: Vec<Finding>,
    /// How many runs with a fault were compared.
    pub runs: usize,
    /// The ids of faults that could not happen, or whose run could not be compared: the write did not occur, a step needs
    /// the controller to have acted, or a step's own writes had another result.
    pub inapplicable: Vec<String>,
    /// What could hide a bug: each field that was not compared by its value, and each tolerated failure, rollback and
    /// dependence on history.
    pub masked: Vec<String>,
}

impl Report {
    pub(super) fn add(&mut self, finding: Finding) {
        let related = self.findings.iter_mut().filter(|known| known.has_same_cause(&finding));
        match related.min_by_key(|known| known.cause != finding.cause) {
            Some(known) if known.id == finding.id || known.also.contains(&finding.id) => {}
            Some(known) => known.also.push(finding.id),
            None => self.findings.push(finding),
        }
    }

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
        write!(f, "[{}] {}", self.id, Escaped(&self.cause))?;
        write!(f, "\n    {}: {}\n    run: {}", Escaped(&self.object), Escaped(&self.difference), self.fault)?;
        self.writes.iter().try_for_each(|write| write!(f, "\n        {}", Escaped(write)))?;
        if !self.also.is_empty() {
            write!(f, "\n    also in {}", self.also.join(", "))?;
        }
        Ok(())
    }
}
