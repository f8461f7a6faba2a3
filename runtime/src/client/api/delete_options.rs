//! [`DeleteOptions`]: preconditions, propagation policy and grace period of a delete.
//!
//! ```text
//! here                              on the wire                     the default
//! preconditions.uid                 preconditions.uid               any incarnation
//! preconditions.resource_version    preconditions.resourceVersion   any version
//! propagation_policy                propagationPolicy               Background
//! grace_period                      gracePeriodSeconds              what the Pod says, else 30 s
//! ```

use informer_core::Resource;
use serde_json::{Map, Value};
use std::fmt;
use std::time::Duration;

/// The longest grace period. The server converts it to nanoseconds in an `i64`, so one second more overflows and gives a
/// `deletionTimestamp` in the year 1734.
const MAX_GRACE_SECONDS: u64 = i64::MAX.unsigned_abs() / 1_000_000_000;

/// Conditions that the object must meet to be deleted. By default there are none.
///
/// An empty string is rejected, because it would cause a conflict on every try.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Preconditions {
    /// The required uid. Protects a recreated object of the same name.
    pub uid: Option<String>,
    /// The required version. Protects an object that changed after it was read.
    pub resource_version: Option<String>,
}

/// What happens to the dependents of a deleted object, which name it in their `ownerReferences`.
///
/// The default is `Background`, as in kubectl. An object that already has a policy's finalizer keeps that policy if a
/// later delete names none, unless it is a Job or a ReplicationController. For a Pod that is already stopping, a new
/// policy only applies together with a shorter grace period.
///
/// The contents of a namespace and the objects of a CustomResourceDefinition are deleted under any policy.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum PropagationPolicy {
    /// The object is deleted at once, and the garbage collector deletes its dependents later.
    Background,
    /// The dependents are deleted first. The finalizer `foregroundDeletion` keeps the object until those with
    /// `blockOwnerDeletion` are gone.
    Foreground,
    /// The dependents are kept. The finalizer `orphan` keeps the object until their references to it are removed.
    Orphan,
}

impl PropagationPolicy {
    /// The name in the API, such as `Background`.
    pub const fn as_str(self) -> &'static str {
        match self {
            PropagationPolicy::Background => "Background",
            PropagationPolicy::Foreground => "Foreground",
            PropagationPolicy::Orphan => "Orphan",
        }
    }
}

impl fmt::Display for PropagationPolicy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

/// Options for a delete. The default has no preconditions, and deletes the object's dependents in the background.
///
/// A delete also accepts [`Preconditions`] or a [`PropagationPolicy`] directly.
///
/// ```
/// # use informer_runtime::client::api::{DeleteOptions, Preconditions, PropagationPolicy};
/// use std::time::Duration;
///
/// let anything: DeleteOptions = Preconditions::default().into();
/// let with_its_pods: DeleteOptions = PropagationPolicy::Background.into();
/// let only_it = DeleteOptions::default()
///     .with_uid("9a3c")
///     .with_propagation_policy(PropagationPolicy::Foreground)
///     .with_grace_period(Duration::from_secs(5));
/// assert_eq!(anything, DeleteOptions::default());
/// assert_eq!(with_its_pods.propagation_policy, Some(PropagationPolicy::Background));
/// assert_eq!(only_it.preconditions.uid.as_deref(), Some("9a3c"));
/// ```
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct DeleteOptions {
    /// Conditions that the object must meet.
    pub preconditions: Preconditions,
    /// What happens to its dependents; `None` for the [default](PropagationPolicy).
    pub propagation_policy: Option<PropagationPolicy>,
    /// How long a Pod may take to stop, in whole seconds, at most about 292 years; `None` leaves that to the Pod
    /// (`terminationGracePeriodSeconds`). See [`with_grace_period`](Self::with_grace_period) before it is set to zero.
    pub grace_period: Option<Duration>,
}

impl DeleteOptions {
    /// Requires this uid. A recreated object of the same name causes a conflict.
    #[must_use]
    pub fn with_uid(mut self, uid: impl fmt::Display) -> Self {
        self.preconditions.uid = Some(uid.to_string());
        self
    }

    /// Requires this version. An object that has changed causes a conflict.
    #[must_use]
    pub fn with_resource_version(mut self, version: impl fmt::Display) -> Self {
        self.preconditions.resource_version = Some(version.to_string());
        self
    }

    /// Sets what happens to its dependents.
    #[must_use]
    pub fn with_propagation_policy(mut self, policy: PropagationPolicy) -> Self {
        self.propagation_policy = Some(policy);
        self
    }

    /// Sets how long a Pod may take to stop, in whole seconds. It only affects Pods that have a node and have not
    /// ended. The period of a Pod that is already stopping can be shortened, but not extended.
    ///
    /// [`Duration::ZERO`] removes the Pod at once, **without confirming that its containers have stopped**. On an
    /// unreachable node they may keep running next to the replacement Pod, which can lose data, as with two StatefulSet
    /// Pods writing to one volume. Use zero only if the node is known to be gone. Otherwise use one second, which waits
    /// for the node.
    #[must_use]
    pub fn with_grace_period(mut self, period: Duration) -> Self {
        self.grace_period = Some(period);
        self
    }

    /// Names the default policy for the two kinds whose Pods the server would leave running.
    pub(super) fn for_resource(&self, resource: &Resource) -> Self {
        let orphans =
            matches!((&*resource.group, &*resource.plural), ("batch", "jobs") | ("", "replicationcontrollers"));
        let propagation_policy = self.propagation_policy.or(orphans.then_some(PropagationPolicy::Background));
        DeleteOptions { propagation_policy, ..self.clone() }
    }

    /// Builds the request body, or `None` if no option is set. The error describes an invalid option.
    pub(super) fn body(&self, dry_run: bool) -> Result<Option<Value>, String> {
        let mut body = Map::new();
        let mut conditions = Map::new();
        let Preconditions { uid, resource_version } = &self.preconditions;
        for (name, value) in [("uid", uid), ("resourceVersion", resource_version)] {
            match value.as_deref() {
                None => {}
                Some("") => {
                    return Err(format!(
                        "the precondition {name} is empty and can never match; pass the object's value, or None \
                         for no precondition"
                    ));
                }
                Some(value) => {
                    conditions.insert(name.into(), value.into());
                }
            }
        }
        if !conditions.is_empty() {
            body.insert("preconditions".into(), conditions.into());
        }
        if let Some(policy) = self.propagation_policy {
            body.insert("propagationPolicy".into(), policy.as_str().into());
        }
        if let Some(period) = self.grace_period {
            body.insert("gracePeriodSeconds".into(), whole_seconds(period)?.into());
        }
        // The server ignores the query of a delete that has a body, so `?dryRun=All` would really delete.
        if dry_run {
            body.insert("dryRun".into(), vec!["All"].into());
        }
        if body.is_empty() {
            return Ok(None);
        }
        body.insert("kind".into(), "DeleteOptions".into());
        body.insert("apiVersion".into(), "v1".into());
        Ok(Some(body.into()))
    }
}

/// Rejects a fraction of a second. Rounding half a second down would kill a Pod at once.
fn whole_seconds(period: Duration) -> Result<u64, String> {
    let seconds = period.as_secs();
    if seconds > MAX_GRACE_SECONDS || seconds == MAX_GRACE_SECONDS && period.subsec_nanos() > 0 {
        return Err(format!("the grace period must be at most {MAX_GRACE_SECONDS}s, but is {period:?}"));
    }
    if period.subsec_nanos() > 0 {
        let up = seconds + 1;
        return Err(format!("the grace period must be whole seconds, but is {period:?}; round it up to {up}s"));
    }
    Ok(seconds)
}

impl From<Preconditions> for DeleteOptions {
    fn from(preconditions: Preconditions) -> Self {
        DeleteOptions { preconditions, ..DeleteOptions::default() }
    }
}

impl From<&Preconditions> for DeleteOptions {
    fn from(preconditions: &Preconditions) -> Self {
        preconditions.clone().into()
    }
}

impl From<PropagationPolicy> for DeleteOptions {
    fn from(policy: PropagationPolicy) -> Self {
        DeleteOptions::default().with_propagation_policy(policy)
    }
}

impl From<&DeleteOptions> for DeleteOptions {
    fn from(options: &DeleteOptions) -> Self {
        options.clone()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn sent(options: impl Into<DeleteOptions>) -> Option<Value> {
        options.into().body(false).expect("they can be sent")
    }

    fn refused(options: &DeleteOptions) -> String {
        options.body(false).expect_err("they cannot be sent")
    }

    #[test]
    fn default_options_send_no_body() {
        assert_eq!(sent(DeleteOptions::default()), None);
        assert_eq!(sent(Preconditions::default()), None);
    }

    #[test]
    fn body_has_only_the_set_options_under_their_api_names() {
        let with = |fields: Value| {
            let mut all = json!({"kind": "DeleteOptions", "apiVersion": "v1"});
            all.as_object_mut().unwrap().extend(fields.as_object().unwrap().clone());
            Some(all)
        };
        let options = DeleteOptions::default;
        let uid = Preconditions { uid: Some("u".into()), resource_version: None };
        assert_eq!(sent(&uid), with(json!({"preconditions": {"uid": "u"}})));
        assert_eq!(sent(uid), sent(options().with_uid("u")));
        let version = options().with_resource_version(7);
        assert_eq!(sent(version), with(json!({"preconditions": {"resourceVersion": "7"}})));
        for (policy, word) in [
            (PropagationPolicy::Background, "Background"),
            (PropagationPolicy::Foreground, "Foreground"),
            (PropagationPolicy::Orphan, "Orphan"),
        ] {
            assert_eq!(sent(policy), with(json!({"propagationPolicy": word})));
            assert_eq!(policy.to_string(), word);
        }
        for (period, seconds) in [(Duration::ZERO, 0), (Duration::from_secs(30), 30), (Duration::from_millis(2000), 2)]
        {
            assert_eq!(sent(options().with_grace_period(period)), with(json!({"gracePeriodSeconds": seconds})));
        }
        let all = options()
            .with_uid("u")
            .with_resource_version("7")
            .with_propagation_policy(PropagationPolicy::Orphan)
            .with_grace_period(Duration::from_secs(1));
        let fields = json!({"preconditions": {"uid": "u", "resourceVersion": "7"}, "propagationPolicy": "Orphan",
            "gracePeriodSeconds": 1});
        assert_eq!(sent(all), with(fields));
    }

    #[test]
    fn fractional_or_oversized_grace_period_is_rejected() {
        let of = |period| DeleteOptions::default().with_grace_period(period);
        assert_eq!(
            refused(&of(Duration::from_millis(500))),
            "the grace period must be whole seconds, but is 500ms; round it up to 1s"
        );
        assert!(refused(&of(Duration::from_nanos(1_000_000_001))).contains("1.000000001s; round it up to 2s"));
        let most = Duration::from_secs(MAX_GRACE_SECONDS);
        assert_eq!(sent(of(most)).unwrap()["gracePeriodSeconds"], 9_223_372_036_u64);
        for more in [most + Duration::from_nanos(1), most + Duration::from_secs(1), Duration::MAX] {
            assert!(
                refused(&of(more)).starts_with("the grace period must be at most 9223372036s, but is "),
                "{more:?}"
            );
        }
    }

    #[test]
    fn empty_precondition_is_rejected_by_name() {
        let uid = refused(&DeleteOptions::default().with_uid(""));
        assert!(uid.starts_with("the precondition uid is empty and can never match"), "{uid}");
        let version = refused(&DeleteOptions::default().with_uid("u").with_resource_version(""));
        assert!(version.starts_with("the precondition resourceVersion is empty"), "{version}");
    }
}
