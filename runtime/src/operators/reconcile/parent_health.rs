//! [`ParentHealth`]: follows the stored conditions of a controller's parents, for metrics.
//!
//! The controller's primary source feeds it, also on a standby. Unlike an index of the cache, it cannot quarantine a
//! parent, and it ends with its controller.

use super::run::Membership;
use crate::base::clock::system_wall_clock;
use crate::base::guard::{self, CatchDropPanic};
use crate::base::sync::Mutex;
use informer_core::object::Meta;
use informer_core::{Key, Obj, Object};
use informer_operator::__private::reconcile::{Cached, FalseCondition, Rules, UnhealthyGroup, UnhealthyParents};
use serde::Serialize;
use std::any::Any;

/// Takes an `Obj` of the parents' type.
type ReadConditions = Box<dyn Fn(&dyn Any, &Rules) -> Vec<FalseCondition> + Send + Sync>;

pub(crate) struct ParentHealth {
    read: CatchDropPanic<ReadConditions>,
    unhealthy: Mutex<UnhealthyParents>,
}

impl ParentHealth {
    pub(crate) fn new<T: Object + Serialize>(only: Option<Membership<T>>) -> Self {
        let read: ReadConditions = Box::new(move |parent, rules| {
            let parent: &Obj<T> = parent.downcast_ref().expect("the primary source has the parents' type");
            own_conditions(parent, rules, &|| only.as_ref().is_none_or(|only| only(parent)))
        });
        ParentHealth { read: CatchDropPanic::new(read), unhealthy: Mutex::default() }
    }

    /// Takes the `Obj` that is now cached for `key`, or `None` if there is none.
    pub(crate) fn update(&self, key: Key, parent: Option<&dyn Any>, rules: &Rules) {
        // A panic in the user's `Serialize` or `only` must not keep the source from enqueueing the key.
        let conditions = parent.and_then(|parent| guard::call(|| (self.read)(parent, rules)).ok());
        self.unhealthy.lock().set(key, conditions.unwrap_or_default());
    }

    pub(crate) fn groups(&self) -> Vec<UnhealthyGroup> {
        self.unhealthy.lock().groups(system_wall_clock())
    }
}

/// A parent that has left keeps its last conditions, so those count only while its cleanup is due.
fn own_conditions<T: Object + Serialize>(
    parent: &Obj<T>,
    rules: &Rules,
    is_member: &dyn Fn() -> bool,
) -> Vec<FalseCondition> {
    let conditions = FalseCondition::all_of(parent, rules);
    let has_finalizer = || rules.policy.finalizers().any(|own| Cached::finalizers(parent).contains(&own.as_str()));
    let awaits_cleanup = || has_finalizer() && !rules.policy.defers_cleanup(parent.metadata().is_terminating());
    if !conditions.is_empty() && (awaits_cleanup() || is_member()) { conditions } else { Vec::new() }
}
