//! The diagnosis, against a server with made-up rules. `conformance/tests/real_apiserver/children/live` has the real ones.

use super::*;
use core::sync::atomic::{AtomicUsize, Ordering};
use core::task::{Context, Poll, Waker};

/// `spec.a` excludes `spec.b` and `spec.c`, `spec.fixed` is immutable, and `spec.bad` is invalid.
struct Server {
    live: Value,
    dry_runs: AtomicUsize,
}

fn causes(new: &Value, old: Option<&Value>) -> Vec<Cause> {
    let has = |name: &str| !new["spec"][name].is_null();
    let rules = [
        ("spec.a", has("a") && (has("b") || has("c"))),
        ("spec.bad", has("bad")),
        ("spec.fixed", old.is_some_and(|old| old["spec"]["fixed"] != new["spec"]["fixed"])),
    ];
    let broken = rules.iter().filter(|(_, is_broken)| *is_broken);
    let causes: Value = broken.map(|(field, _)| json!({"reason": "FieldValueInvalid", "field": field})).collect();
    Cause::all(json!({"details": {"causes": causes}}).to_string().as_bytes())
}

fn patched(old: &Value, patch: &Value) -> Value {
    merged(old.clone(), &json!({"spec": merged(old["spec"].clone(), &patch["spec"])}))
}

impl Server {
    fn judge(&self, new: Value, old: Option<&Value>) -> Result<DryRunVerdict, ()> {
        self.dry_runs.fetch_add(1, Ordering::Relaxed);
        let causes = causes(&new, old);
        Ok(if causes.is_empty() { DryRunVerdict::Accepted(new) } else { DryRunVerdict::Invalid(causes) })
    }
}

impl DryRun for Server {
    type Error = ();

    async fn create(&self, object: Value) -> Result<DryRunVerdict, ()> {
        self.judge(object, None)
    }

    async fn patch(&self, patch: Value) -> Result<DryRunVerdict, ()> {
        self.judge(patched(&self.live, &patch), Some(&self.live))
    }
}

/// We applied `before`, another client has set `theirs`, and we now want `wanted`. Also returns the number of dry runs.
fn diagnose(before: Value, theirs: Value, wanted: Value) -> (Diagnosis, usize) {
    let set = |spec: &Value, except: &Value| {
        let names = members(spec).filter(|(name, _)| except.get(name).is_none());
        json!({"f:spec": Value::from_iter(names.map(|(name, _)| (format!("f:{name}"), json!({}))))})
    };
    let mut live = applied(&desired(child(json!({"spec": before}))), set(&before, &theirs));
    live["spec"] = merged(before, &theirs);
    live["spec"].as_object_mut().unwrap().retain(|_, value| !value.is_null());
    add_entry(&mut live, entry("admin", "Update", set(&theirs, &Value::Null)));
    let desired = desired(child(json!({"spec": wanted})));
    let causes = causes(&patched(&live, &desired.body), Some(&live));
    let server = Server { live, dry_runs: AtomicUsize::new(0) };
    let parent = parent();
    let diagnosis = core::pin::pin!(desired.diagnose(&parent, &server.live, &desired.body, &causes, &server));
    let Poll::Ready(Ok(diagnosis)) = diagnosis.poll(&mut Context::from_waker(Waker::noop())) else { panic!() };
    (diagnosis, server.dry_runs.load(Ordering::Relaxed))
}

#[test]
fn repair_removes_every_conflicting_field_and_nothing_else() {
    let theirs = json!({"a": null, "also": 1, "fixed": 1, "b": 1, "bystander": 1, "c": 1});
    let (Diagnosis::Repair(repair), _) = diagnose(json!({"a": 1}), theirs, json!({"a": 1})) else { panic!() };
    assert_eq!(repair.removed, ["spec.b", "spec.c"]);
    let metadata = json!({"resourceVersion": "9", "uid": "c"});
    assert_eq!(repair.patch, Some(json!({"spec": {"a": 1, "b": null, "c": null}, "metadata": metadata})));
}

#[test]
fn only_our_own_change_of_an_immutable_field_allows_recreation() {
    let own = diagnose(json!({"fixed": 1, "a": 1}), json!({"a": 2}), json!({"fixed": 2, "a": 1})).0;
    assert_eq!(own, Diagnosis::Immutable("spec.fixed".into()));
    let theirs = diagnose(json!({"fixed": 1}), json!({"fixed": 2}), json!({"fixed": 1, "new": 1})).0;
    assert!(matches!(&theirs, Diagnosis::Blocked(why) if why.contains("spec.fixed cannot be changed")), "{theirs:?}");
    assert_eq!(diagnose(json!({"fixed": 1}), json!({}), json!({"fixed": 2, "bad": 1})), (Diagnosis::Invalid, 1));
}

#[test]
fn search_is_bounded_and_then_removes_nothing() {
    let mut theirs: Value = (0..100).map(|number| (format!("another{number}"), json!(1))).collect();
    theirs["b"] = json!(1);
    let (diagnosis, dry_runs) = diagnose(json!({"x": 1}), theirs, json!({"a": 1}));
    assert!(matches!(diagnosis, Diagnosis::Blocked(_)), "{diagnosis:?}");
    assert_eq!(dry_runs, 3 + 32);
}
