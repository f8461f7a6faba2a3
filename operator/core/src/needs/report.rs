//! [`CheckReport`]: what a cluster lacks for an operator, in words.

use super::roles::PolicyRule;
use super::{Access, Differences, ExpectedVersion, Permission, Reason, Severity, abridged};
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::fmt;
use informer_core::Escaped;

/// How many namespaces, and how many differences of a CRD, a message names.
const NAMED_NAMESPACES: usize = 10;
const NAMED_DIFFERENCES: usize = 50;

/// The permissions and CRDs that a cluster lacks for an operator. `Manager::check` returns it.
///
/// `Display` prints one line for each problem, with the declaration that has the need and the rule to add, and then a summary.
/// `Debug` prints the same text.
///
/// ```
/// # mod informer_tokio { pub use informer_operator::CheckReport; }
/// use informer_tokio::CheckReport;
/// use std::process::ExitCode;
///
/// fn finish(report: &CheckReport) -> ExitCode {
///     println!("{report}");
///     ExitCode::from(report.exit_code())
/// }
/// ```
#[derive(Clone, PartialEq, Eq)]
pub struct CheckReport(Findings);

impl CheckReport {
    /// The exit status for a command: 0 if at most warnings were found, 2 if a replica would not become ready, and otherwise 3 if
    /// a part of the check could not be made. That leaves 1 to errors.
    pub fn exit_code(&self) -> u8 {
        match (self.0.first_error().is_some(), self.0.unchecked.is_empty()) {
            (true, _) => 2,
            (false, false) => 3,
            (false, true) => 0,
        }
    }
}

impl From<Findings> for CheckReport {
    fn from(findings: Findings) -> Self {
        CheckReport(findings)
    }
}

impl fmt::Display for CheckReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Findings { user, problems, unchecked, .. } = &self.0;
        for (severity, message) in problems {
            let label = if *severity == Severity::Warning { "warning" } else { "error" };
            writeln!(f, "{label}: {}", Escaped(message))?;
        }
        for message in unchecked {
            writeln!(f, "warning: {}", Escaped(message))?;
        }
        let warnings = self.0.count_warnings() + unchecked.len();
        let errors = problems.len() - self.0.count_warnings();
        let counted = |count: usize, noun: &str| format!("{count} {noun}{}", if count == 1 { "" } else { "s" });
        let user = Escaped(user.as_deref().unwrap_or("the current user"));
        write!(f, "Checked as {user}: {}, {}.", counted(errors, "error"), counted(warnings, "warning"))
    }
}

informer_core::debug_is_display!(CheckReport);

/// The contents of a [`CheckReport`]. The messages are not escaped.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Findings {
    /// Whose permissions were checked, if the server has said that.
    pub user: Option<String>,
    /// What is lacking.
    pub problems: Vec<(Severity, String)>,
    /// The parts of the check that could not be made, each with the cause.
    pub unchecked: Vec<String>,
    /// The permissions that the problems name.
    pub denied: BTreeSet<Permission>,
}

impl Findings {
    /// The highest severity of a problem.
    pub fn worst(&self) -> Option<Severity> {
        self.problems.iter().map(|(severity, _)| *severity).max()
    }

    /// The first problem that is more than a warning.
    pub fn first_error(&self) -> Option<&str> {
        self.problems.iter().find(|(severity, _)| *severity > Severity::Warning).map(|(_, message)| &**message)
    }

    /// How many of the problems are only warnings.
    pub fn count_warnings(&self) -> usize {
        self.problems.iter().filter(|(severity, _)| *severity == Severity::Warning).count()
    }

    /// Adds one problem for the verbs of a resource that one declaration lacks in the same namespaces.
    pub fn add_denials(&mut self, denied: &[(&Permission, Reason)]) {
        let mut places = BTreeMap::<(&Reason, &Access), Vec<&str>>::new();
        for (permission, reason) in denied {
            self.denied.insert((*permission).clone());
            places.entry((reason, &permission.access)).or_default().push(&permission.namespace);
        }
        let mut groups = BTreeMap::<(&Reason, Vec<&str>), Vec<&Access>>::new();
        for ((reason, access), namespaces) in places {
            // A rule for the whole cluster cures the namespaces too.
            let namespaces = if namespaces.contains(&"") { Vec::new() } else { namespaces };
            groups.entry((reason, namespaces)).or_default().push(access);
        }
        for ((reason, namespaces), accesses) in groups {
            let (place, role) = match namespaces[..] {
                [] => ("the whole cluster".into(), "a ClusterRole"),
                [namespace] => {
                    (format!("the namespace {namespace}"), "a Role there, or stop watching it if it was deleted")
                }
                _ => (format!("the namespaces {}", abridged(&namespaces, NAMED_NAMESPACES)), "a Role in each"),
            };
            for rule in PolicyRule::group(&accesses) {
                let message = format!(
                    "missing permission: {} on {} in {place}, needed because {}; add {rule} to {role}",
                    rule.verbs.join(", "),
                    rule.access.target(),
                    reason.declaration,
                );
                self.problems.push((reason.severity.max(Severity::Warning), message));
            }
        }
    }

    /// Adds that the server does not serve a version. `severity` applies unless the kind is optional.
    pub fn add_missing_definition(&mut self, expected: &ExpectedVersion<'_>, severity: Severity) {
        let message = format!(
            "missing CRD: {} is not installed, or does not serve {}; apply the CRDs of this release",
            expected.name(),
            expected.api_version(),
        );
        self.problems.push((if expected.is_optional { Severity::Warning } else { severity }, message));
    }

    /// Adds what an installed version lacks, if it lacks anything.
    pub fn add_differences(&mut self, expected: &ExpectedVersion<'_>, differences: &Differences) {
        if differences.lacking.is_empty() {
            return;
        }
        let lacking = abridged(&differences.lacking, NAMED_DIFFERENCES);
        let fact = format!("{} ({}) lacks {lacking}", expected.name(), expected.api_version());
        self.problems.push(match &differences.later_release {
            Some(later) => (Severity::Warning, format!("newer CRD: {fact}; it is from release {later}, so keep it")),
            None => (Severity::Blocking, format!("outdated CRD: {fact}; apply the CRDs of this release")),
        });
    }
}
