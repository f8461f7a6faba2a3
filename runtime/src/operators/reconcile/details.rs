//! [`KeyDetails`]: a key's records as text, for the status page.
#![cfg_attr(not(feature = "http-server"), allow(dead_code))]

use super::state::OperatorState;
use informer_core::Key;
use informer_core::time::Time;
use informer_operator::__private::reconcile::{ChildRecord, ParentMemory};

/// The rows of one key's status page.
#[derive(Default)]
pub(crate) struct KeyDetails {
    /// Age, trigger, duration and result, newest first.
    pub(crate) runs: Vec<[String; 4]>,
    /// Informer and query.
    pub(crate) reads: Vec<[String; 2]>,
    /// Kind, key, last write and state.
    pub(crate) children: Vec<[String; 4]>,
}

impl OperatorState {
    /// `trigger` names the source that has a given number.
    pub(crate) fn key_details<'a>(&self, key: &Key, now: Time, trigger: impl Fn(u16) -> &'a str) -> KeyDetails {
        let (mut details, ago) = (KeyDetails::default(), |at| format!("{:.1} s ago", now.since(at).as_secs_f64()));
        for source in &self.reads {
            let subject = &source.cache.status().subject;
            details
                .reads
                .extend(source.dependencies.lock().of(key).map(|query| [subject.to_string(), query.to_string()]));
        }
        if let Some(record) = self.records.lock().get(key) {
            details.runs.extend(record.runs.iter().map(|run| {
                let result = run.error.as_deref().unwrap_or("succeeded");
                [ago(run.at), trigger(run.trigger).into(), format!("{:.1?}", run.duration), result.into()]
            }));
        }
        if let Some(memory) = self.known_memory(key) {
            details.children.extend(memory.lock().children().iter().map(|child| {
                [
                    self.kinds[child.id.kind].resource.kind.to_string(),
                    child.id.key.to_string(),
                    child.memory.writes.as_ref().map_or("not by this replica".into(), |writes| ago(writes.last())),
                    self.warning(child, now).unwrap_or_else(|| child.state().into()),
                ]
            }));
        }
        details
    }

    /// Up to `limit` keys that keep rewriting a child or their status, with a message.
    pub(crate) fn rewriting_keys(&self, limit: usize, now: Time) -> Vec<(Key, String)> {
        let warning = |memory: &ParentMemory| {
            memory.children().iter().find_map(|child| self.warning(child, now)).or_else(|| {
                let (count, rival) = memory.status_fight().flagged(now)?;
                Some(format!("keeps rewriting its status: {count} writes in a row; {rival}"))
            })
        };
        let warnings = self.memories().into_iter().filter_map(|(key, memory)| Some((key, warning(&memory.lock())?)));
        warnings.take(limit).collect()
    }

    fn warning(&self, child: &ChildRecord, now: Time) -> Option<String> {
        let writes = child.memory.writes.as_ref()?;
        let count = writes.flagged(now)?;
        let rival = writes.rival().map(|rival| format!("; {rival}")).unwrap_or_default();
        let kind = &self.kinds[child.id.kind].resource.kind;
        Some(format!("keeps rewriting {kind} {}: {count} writes in a row{rival}", child.id.key))
    }
}
