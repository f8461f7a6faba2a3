//! [`Cause`]: one reason for which a workload is not ready.

use super::events::EventQuery;
use alloc::format;
use alloc::string::String;

/// An ordinary start waits this many seconds for a node, a volume or a Secret.
pub(super) const BRIEF: u64 = 20;
/// How many seconds a probe may fail after its initial delay.
pub(super) const SLOW: u64 = 60;
/// After this many seconds, a step is named although nothing has failed.
pub(super) const STALLED: u64 = 180;

const MAX_DETAIL_CHARS: usize = 300;

#[derive(Default)]
pub(super) struct Cause {
    /// Made of typed fields.
    pub(super) summary: String,
    /// The words of the scheduler, the kubelet or the server, never those of a container.
    pub(super) detail: String,
    /// Empty, or starts with a semicolon.
    pub(super) advice: String,
    pub(super) evidence: Evidence,
    /// The Events that may have the detail.
    pub(super) events: Option<EventQuery>,
}

/// The strongest is first.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Evidence {
    #[default]
    Certain,
    /// It is reported only if an Event confirms it.
    Suspected,
    /// A container runs again after a crash. That keeps a report, but does not start one.
    Past,
}

impl Cause {
    pub(super) fn new(summary: String) -> Self {
        Cause { summary, ..Cause::default() }
    }

    pub(super) fn with_detail(self, detail: &str) -> Self {
        Cause { detail: shortened(detail), ..self }
    }

    pub(super) fn message(&self) -> String {
        let separator = if self.detail.is_empty() { "" } else { ": " };
        format!("{}{separator}{}{}", self.summary, self.detail, self.advice)
    }

    /// True if `message` reports this cause with this `detail`, or with any if that is empty. Numbers in a detail, such as
    /// those of nodes, change while the cause stays the same.
    pub(super) fn is_reported(&self, detail: &str, message: &str) -> bool {
        let letters = |text: &str| text.chars().filter(|it| it.is_alphabetic()).collect::<String>();
        let rest = message.strip_prefix(&self.summary).and_then(|rest| rest.strip_suffix(&self.advice));
        rest.filter(|rest| rest.is_empty() || rest.starts_with(':'))
            .is_some_and(|rest| detail.is_empty() || letters(rest) == letters(&shortened(detail)))
    }
}

/// True if the [message](Cause::message) of a cause says that a Pod or a container does not start. The other causes are
/// about one that runs or has run. Only a gauge may use this, because the stored message is all that it has.
pub(crate) fn is_start_failure(message: &str) -> bool {
    const PHRASES: [&str; 7] = [
        " cannot be created",
        " cannot be scheduled",
        " has not been scheduled",
        " has not started its containers",
        " cannot pull the image ",
        " cannot use the image ",
        " cannot start (",
    ];
    PHRASES.iter().any(|phrase| message.contains(phrase))
}

fn shortened(detail: &str) -> String {
    detail.lines().next().unwrap_or_default().chars().take(MAX_DETAIL_CHARS).collect()
}
