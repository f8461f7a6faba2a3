//! [`Rules`]: what the user has declared to be right or wrong.

use super::difference::Difference;
use super::history::Outcome;
use crate::panics::Panic;
use informer_runtime::__private::FailingKey;

pub(super) const PANIC_CAUSE: &str = "the controller panics";

#[derive(Default)]
pub(super) struct Rules {
    /// Prefixes of ids and paths.
    pub(super) ignored: Vec<(String, String)>,
    /// Prefixes of keys.
    pub(super) expected_failures: Vec<String>,
    /// Prefixes of ids, each with a final slash.
    pub(super) skipped: Vec<String>,
    pub(super) transient: bool,
    /// Many restarts follow the last step, because no runs with faults will show a value that rarely changes.
    pub(super) restarts_thoroughly: bool,
}

impl Rules {
    pub(super) fn ignores(&self, object_id: &str, path: &str) -> bool {
        // An item of a list has a value of its own, `{}`, only while it lacks its fields.
        let is_empty_item = |field: &str| path.ends_with(']') && field.starts_with(path);
        self.ignored_fields(object_id).any(|field| path.starts_with(field) || is_empty_item(field))
    }

    pub(super) fn ignores_any_status_field(&self, object_id: &str) -> bool {
        self.ignored_fields(object_id).any(|field| field.starts_with("status.") || "status".starts_with(field))
    }

    fn ignored_fields(&self, object_id: &str) -> impl Iterator<Item = &str> {
        self.ignored.iter().filter(move |(object, _)| object_id.starts_with(object)).map(|(_, field)| field.as_str())
    }

    pub(super) fn skips(&self, id: &str) -> bool {
        self.skipped.iter().any(|prefix| format!("{id}/").starts_with(prefix))
    }

    fn expects(&self, resource: &str, key: &str) -> bool {
        let names = [key, key.strip_prefix("default/").unwrap_or(key), &format!("{resource} {key}")];
        self.expected_failures.iter().any(|prefix| names.iter().any(|name| name.starts_with(prefix)))
    }

    fn expects_failure(&self, failing: &FailingKey) -> bool {
        self.expects(&failing.resource, failing.key.as_str())
    }

    fn expects_panic(&self, Panic { site, .. }: &Panic) -> bool {
        self.expects(&site.resource, site.key.as_ref().map_or("", |key| key.as_str()))
    }

    /// The first panic that is not expected, whether or not its key has recovered.
    pub(super) fn panic(&self, outcome: &Outcome) -> Option<Difference> {
        let panic = outcome.panics.iter().find(|panic| !self.expects_panic(panic))?;
        let how = format!("{panic} (see Explorer::expect_failure)");
        Some(Difference::new(&panic_object_id(panic), how).because(PANIC_CAUSE))
    }

    /// A key that should not fail. The deletion of its object must not hide that it was failing after the `previous` step.
    pub(super) fn failure(
        &self,
        outcome: &Outcome,
        may_fail: impl Fn(&FailingKey) -> bool,
        previous: Option<&Outcome>,
    ) -> Option<Difference> {
        let now = outcome.failing.iter().filter(|it| !may_fail(it)).map(|it| (it, "still fails"));
        let earlier = previous.into_iter().flat_map(|previous| &previous.failing);
        let hidden = earlier.filter(|it| outcome.deleted_by_others.contains(&object_id(it)));
        let mut all = now.chain(hidden.map(|it| (it, "failed until it was deleted")));
        let (failing, how) = all.find(|(failing, _)| !self.expects_failure(failing))?;
        let how = format!("its reconcile {how} (see Explorer::expect_failure): {}", failing.message);
        let difference = Difference::new(&object_id(failing), how);
        Some(if previous.is_some() { difference.because("a reconcile keeps failing") } else { difference })
    }

    /// One line for each of the user's exceptions, and for each key that fails or panics in `run` without being a finding.
    pub(super) fn masked<'a>(&'a self, run: &'a [Outcome]) -> impl Iterator<Item = String> {
        let ignored = self.ignored.iter().map(|(object, field)| format!("{object}*: {field}* is ignored"));
        let panics = run.iter().flat_map(|outcome| &outcome.panics);
        let panics = panics.map(|panic| format!("{}: it causes a panic as expected", panic_object_id(panic)));
        ignored.chain(panics).chain(run.iter().flat_map(|outcome| &outcome.failing).map(|failing| {
            let why = if self.expects_failure(failing) { "as expected" } else { "after a step, and recovers later" };
            format!("{}: its reconcile fails {why}", object_id(failing))
        }))
    }
}

pub(super) fn object_id(failing: &FailingKey) -> String {
    format!("{} {}", failing.resource, failing.key)
}

pub(super) fn panic_object_id(Panic { site, .. }: &Panic) -> String {
    site.key.as_ref().map_or_else(|| site.resource.clone(), |key| format!("{} {key}", site.resource))
}
