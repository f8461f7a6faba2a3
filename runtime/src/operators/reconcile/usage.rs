//! Collects what a controller's parents show about its permissions, for the manager's check.

use super::state::OperatorState;
use informer_operator::__private::needs::Usage;
use std::collections::BTreeSet;

pub(crate) fn add_usage(state: &OperatorState, usage: &mut Usage) {
    for (key, record) in state.records.lock().iter() {
        usage.parents.insert(key.namespace().into());
        if let Some(refused) = &record.refused {
            usage.refused.extend(refused.current.union(&refused.last).cloned());
        }
    }
    let mut namespaces = vec![BTreeSet::new(); state.kinds.len()];
    for (_, memory) in state.memories() {
        for child in memory.lock().children().iter().filter(|child| child.memory.is_up_to_date()) {
            namespaces[child.id.kind].insert(child.id.key.namespace().into());
        }
    }
    usage.children.extend(state.kinds.iter().map(|kind| kind.resource.clone()).zip(namespaces));
}
