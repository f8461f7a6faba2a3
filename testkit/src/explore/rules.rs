//! [`Rules`]: what the user has declared to be right or wrong.

use super::baseline::Difference;
use super::history::Outcome;
use informer_runtime::__private::FailingKey;

#[derive(Default)]
pub(super) struct Rules {
    /// Prefixes of labels and paths.
    pub(super) ignored: Vec<(String, String)>,
    /// Prefixes of keys.
    pub(super) expected_failures: Vec<String>,
    pub(super) transient: bool,
}

impl Rules {
    pub(super) fn ignores(&self, label: &str, path: &str) -> bool {
        self.ignored.iter().any(|(object, field)| label.starts_with(object) && path.starts_with(field))
    }

    fn expects(&self, failing: &FailingKey) -> bool {
        let key = failing.key.as_str();
        let names = [key, key.strip_prefix("default/").unwrap_or(key), &label(failing)];
        self.expected_failures.iter().any(|prefix| names.iter().any(|name| name.starts_with(prefix)))
    }

    /// A key that should not fail. Between steps a key may fail while it waits for something, but it may not panic, and
    /// the deletion of its object must not hide that it was failing after the `previous` step.
    pub(super) fn failure(&self, outcome: &Outcome, is_last: bool, previous: Option<&Outcome>) -> Option<Difference> {
        let now = outcome.failing.iter().filter(|it| is_last || it.panicked).map(|it| (it, "still fails"));
        let earlier = previous.into_iter().flat_map(|previous| &previous.failing);
        let hidden = earlier.filter(|it| outcome.deleted_by_others.contains(&label(it)));
        let mut all = now.chain(hidden.map(|it| (it, "failed until it was deleted")));
        let (failing, how) = all.find(|(failing, _)| !self.expects(failing))?;
        let how = format!("its reconcile {how} (see Explorer::expect_failure): {}", failing.message);
        Some(Difference::new(&label(failing), how))
    }

    /// One line for each of the user's exceptions, and for each key that fails in `run` without being a finding.
    pub(super) fn masked<'a>(&'a self, run: &'a [Outcome]) -> impl Iterator<Item = String> {
        let ignored = self.ignored.iter().map(|(object, field)| format!("{object}*: {field}* is ignored"));
        ignored.chain(run.iter().flat_map(|outcome| &outcome.failing).map(|failing| {
            let why = if self.expects(failing) { "as expected" } else { "after a step, and recovers later" };
            format!("{}: its reconcile fails {why}", label(failing))
        }))
    }
}

fn label(failing: &FailingKey) -> String {
    format!("{} {}", failing.resource, failing.key)
}
