//! [`History`]: checks each change in one namespace against the state before it.
//!
//! An App's image is `app:<edit>` or `app:<edit>-alone`. The number grows with each edit, and `-alone` means that this edit
//! wants no Service. The operator applies the Deployment first, so the last image that it wrote shows which edit it acts on.

use serde_json::Value;
use std::collections::{BTreeMap, HashMap};
use std::ops::RangeInclusive;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Kind {
    App,
    Deployment,
    Service,
    Secret,
    /// A ConfigMap with a generated name, of which each App gets one.
    Token,
    Lease,
}

pub(crate) struct Change {
    pub(crate) revision: u64,
    pub(crate) kind: Kind,
    pub(crate) namespace: String,
    pub(crate) name: String,
    /// `None` for a deletion.
    pub(crate) object: Option<Value>,
}

/// A change to a child that the administrator made, and that would be a violation if the operator had made it.
pub(crate) enum HandEdit {
    Update {
        revision: u64,
    },
    /// The response to a delete has no version, so this has the revisions from before to after the request.
    Deletion {
        kind: Kind,
        name: String,
        revisions: RangeInclusive<u64>,
    },
}

/// What the operator last wrote to a Deployment.
struct Applied {
    edit: u64,
    has_service: bool,
    secret_revision: Option<u64>,
}

#[derive(Default)]
pub(crate) struct History {
    objects: BTreeMap<(Kind, String), Value>,
    /// By name. An entry outlasts its Deployment, so that recreating it from an older edit is a rollback too.
    applied: HashMap<String, Applied>,
    /// The hand edits whose changes have not arrived yet.
    hand_edits: Vec<HandEdit>,
    /// The revision of the Secret for each checksum.
    checksums: HashMap<String, u64>,
    secret_revision: u64,
    /// The last holder of the election's or each shard's Lease, even if it has released it.
    holders: BTreeMap<String, String>,
    moves: u64,
    changes: u64,
}

impl History {
    /// Call it before the change is applied.
    pub(crate) fn expect(&mut self, edit: HandEdit) {
        self.hand_edits.push(edit);
    }

    /// Returns an error if the change is a rollback, a duplicate, a false deletion or a leak.
    pub(crate) fn apply(&mut self, change: Change) -> Result<(), String> {
        let is_by_hand = self.is_by_hand(&change);
        let Change { revision, kind, name, object, .. } = change;
        let key = (kind, name);
        let old = self.objects.remove(&key);
        let verdict = match (kind, &old, &object) {
            _ if is_by_hand => Ok(()),
            (Kind::Lease, _, lease) => {
                if let Some(holder) = lease.as_ref().and_then(holder).filter(|_| !key.1.contains("member")) {
                    let previous = self.holders.insert(key.1.clone(), holder.into());
                    self.moves += u64::from(previous.is_some_and(|previous| previous != holder));
                }
                Ok(())
            }
            (Kind::Secret, _, Some(secret)) => {
                let secret = serde_json::from_value(secret.clone()).unwrap();
                self.checksums.insert(example_operator::tasks::checksum(&secret), revision);
                self.secret_revision = revision;
                Ok(())
            }
            (Kind::Deployment, None, Some(new)) => self.check_creation(kind, new).and(self.record_apply(&key.1, new)),
            (Kind::Deployment, Some(old), Some(new)) if image(old) != image(new) || checksum(old) != checksum(new) => {
                self.record_apply(&key.1, new)
            }
            (Kind::App, Some(old), Some(new)) if observed_generation(new) < observed_generation(old) => {
                Err("rollback of the status")
            }
            (_, Some(_), Some(_)) => Ok(()),
            (_, None, Some(new)) => self.check_creation(kind, new),
            (_, Some(old), None) => self.check_deletion(kind, &key.1, old),
            (_, None, None) => Err("deleted twice"),
        };
        self.changes += u64::from(kind != Kind::Lease);
        let show = |object: &Option<Value>| object.as_ref().map_or("nothing".into(), Value::to_string);
        let verdict =
            verdict.map_err(|why| format!("{key:?}: {why}\nbefore: {}\nafter: {}", show(&old), show(&object)));
        self.objects.extend(object.map(|object| (key, object)));
        verdict
    }

    fn is_by_hand(&mut self, change: &Change) -> bool {
        self.hand_edits.retain(|edit| match edit {
            HandEdit::Update { revision } => change.revision <= *revision,
            HandEdit::Deletion { revisions, .. } => change.revision <= *revisions.end(),
        });
        self.hand_edits.iter().any(|edit| match edit {
            HandEdit::Update { revision } => change.revision == *revision,
            HandEdit::Deletion { kind, name, revisions } => {
                let is_same_object = change.kind == *kind && change.name == *name;
                is_same_object && change.object.is_none() && revisions.contains(&change.revision)
            }
        })
    }

    fn check_creation(&self, kind: Kind, new: &Value) -> Result<(), &'static str> {
        match (kind, self.owner(new)) {
            (Kind::Deployment | Kind::Service, None) => Err("leak: created for an App that is gone"),
            (Kind::Service, Some(app)) if !self.acts_on_edit_with_service(app) => {
                Err("rollback: created for an older edit")
            }
            (Kind::Token, Some(app)) if self.children(Kind::Token, app).next().is_some() => Err("duplicate"),
            _ => Ok(()),
        }
    }

    fn record_apply(&mut self, name: &str, deployment: &Value) -> Result<(), &'static str> {
        let image = image(deployment);
        let edit = image.strip_prefix("app:").ok_or("rollback to an image that was set by hand")?;
        let new = Applied {
            edit: edit.trim_end_matches("-alone").parse().unwrap(),
            has_service: !image.ends_with("-alone"),
            secret_revision: self.secret_of(deployment),
        };
        let verdict = match self.applied.get(name) {
            Some(old) if new.edit < old.edit => Err("rollback of the image"),
            Some(old) if new.secret_revision < old.secret_revision => Err("rollback of the Secret's checksum"),
            _ => Ok(()),
        };
        self.applied.insert(name.into(), new);
        verdict
    }

    fn check_deletion(&self, kind: Kind, name: &str, old: &Value) -> Result<(), &'static str> {
        if kind == Kind::App {
            let is_left = [Kind::Deployment, Kind::Service].iter().any(|kind| self.children(*kind, old).count() > 0);
            return if is_left { Err("leak: the finalizer left a child behind") } else { Ok(()) };
        }
        // `kubectl replace` drops the owner reference, but the App still wants that child.
        let app = if has_owner_reference(old) { self.owner(old) } else { self.get(Kind::App, name) };
        let Some(app) = app.filter(|app| !is_terminating(app)) else { return Ok(()) };
        let is_expected = kind == Kind::Service && !self.acts_on_edit_with_service(app);
        if is_expected { Ok(()) } else { Err("false deletion") }
    }

    /// Returns the first difference between an App and its children.
    pub(crate) fn check_converged(&self) -> Result<(), String> {
        for app in self.all(Kind::App) {
            let spec = &app["spec"];
            let count = |kind| self.children(kind, app).count();
            let deployment = self.children(Kind::Deployment, app).next().unwrap_or(&Value::Null);
            let checks = [
                ("is not deleted yet", !is_terminating(app)),
                ("has an old status", observed_generation(app) == app["metadata"]["generation"].as_u64()),
                ("has the wrong image", container(deployment)["image"] == spec["image"]),
                ("has the wrong args", container(deployment)["args"] == spec["args"]),
                ("has the wrong replicas", deployment["spec"]["replicas"] == spec["replicas"]),
                ("has the wrong label", deployment["metadata"]["labels"]["example.com/app"] == app["metadata"]["name"]),
                ("has an old checksum", self.secret_of(deployment) == Some(self.secret_revision)),
                ("has an unmarked child", is_marked(deployment) && self.children(Kind::Service, app).all(is_marked)),
                ("has the wrong number of Services", count(Kind::Service) == usize::from(spec["service"] != false)),
                ("has no token", count(Kind::Token) == 1),
            ];
            if let Some((problem, _)) = checks.iter().find(|(_, holds)| !holds) {
                return Err(format!("{} {problem}", app["metadata"]["name"]));
            }
        }
        Ok(())
    }

    /// Returns a child that the garbage collector has not deleted yet.
    pub(crate) fn check_collected(&self) -> Result<(), String> {
        for kind in [Kind::Deployment, Kind::Service, Kind::Token] {
            if let Some(child) = self.all(kind).find(|child| has_owner_reference(child) && self.owner(child).is_none())
            {
                return Err(format!("{kind:?} {} has no App", child["metadata"]["name"]));
            }
        }
        Ok(())
    }

    pub(crate) fn all(&self, kind: Kind) -> impl Iterator<Item = &Value> {
        self.objects.iter().filter(move |(key, _)| key.0 == kind).map(|(_, object)| object)
    }

    pub(crate) fn get(&self, kind: Kind, name: &str) -> Option<&Value> {
        self.objects.get(&(kind, name.to_string()))
    }

    pub(crate) fn has_apps(&self) -> bool {
        self.all(Kind::App).next().is_some()
    }

    pub(crate) fn holders(&self) -> impl Iterator<Item = &str> {
        self.holders.values().map(String::as_str)
    }

    /// How often the election's or a shard's Lease has gone to another replica.
    pub(crate) fn moves(&self) -> u64 {
        self.moves
    }

    pub(crate) fn leader(&self) -> Option<&str> {
        self.get(Kind::Lease, "app-operator").and_then(holder)
    }

    pub(crate) fn summary(&self) -> String {
        let leases = self.all(Kind::Lease).count();
        format!("{} changes checked, {} moves of a Lease, {leases} Leases at the end", self.changes, self.moves)
    }

    fn owner(&self, child: &Value) -> Option<&Value> {
        let reference = &child["metadata"]["ownerReferences"][0];
        self.get(Kind::App, reference["name"].as_str()?).filter(|app| app["metadata"]["uid"] == reference["uid"])
    }

    fn children<'a>(&'a self, kind: Kind, app: &'a Value) -> impl Iterator<Item = &'a Value> {
        self.all(kind).filter(|child| child["metadata"]["ownerReferences"][0]["uid"] == app["metadata"]["uid"])
    }

    fn acts_on_edit_with_service(&self, app: &Value) -> bool {
        self.applied.get(app["metadata"]["name"].as_str().unwrap()).is_some_and(|applied| applied.has_service)
    }

    /// The revision of the Secret that a Deployment was made from.
    fn secret_of(&self, deployment: &Value) -> Option<u64> {
        self.checksums.get(checksum(deployment)?).copied()
    }
}

fn has_owner_reference(child: &Value) -> bool {
    child["metadata"]["ownerReferences"].is_array()
}

fn holder(lease: &Value) -> Option<&str> {
    lease["spec"]["holderIdentity"].as_str().filter(|holder| !holder.is_empty())
}

fn is_marked(child: &Value) -> bool {
    child["metadata"]["annotations"]["informer-child"].is_string()
}

fn is_terminating(app: &Value) -> bool {
    app["metadata"]["deletionTimestamp"].is_string()
}

fn observed_generation(app: &Value) -> Option<u64> {
    let conditions = app["status"]["conditions"].as_array()?;
    conditions.iter().find(|condition| condition["type"] == "Deployed")?["observedGeneration"].as_u64()
}

fn container(deployment: &Value) -> &Value {
    &deployment["spec"]["template"]["spec"]["containers"][0]
}

fn image(deployment: &Value) -> &str {
    container(deployment)["image"].as_str().unwrap()
}

fn checksum(deployment: &Value) -> Option<&str> {
    deployment["spec"]["template"]["metadata"]["annotations"]["example.com/secret-checksum"].as_str()
}

#[test]
fn each_kind_of_violation_is_reported() {
    use Kind::{App, Deployment, Service, Token};
    use serde_json::json;

    let child = || json!({"metadata": {"ownerReferences": [{"name": "a", "uid": "1"}]}});
    let app = |seen: u64| {
        let status = json!({"conditions": [{"type": "Deployed", "observedGeneration": seen}]});
        json!({"metadata": {"name": "a", "uid": "1"}, "status": status})
    };
    let deployment = |image: &str, secret: &str| {
        let metadata = json!({"annotations": {"example.com/secret-checksum": secret}});
        let template = json!({"metadata": metadata, "spec": {"containers": [{"image": image}]}});
        (Deployment, "a", Some(json!({"metadata": child()["metadata"], "spec": {"template": template}})))
    };
    let terminating = json!({"metadata": {"uid": "1", "deletionTimestamp": "now"}, "status": app(2)["status"]});
    let alone = deployment("app:3-alone", "new");
    let cleanup = [(App, "a", Some(terminating)), (Service, "a", None), (Deployment, "a", None), (App, "a", None)];
    let set_by_hand = deployment("hand:1", "new");
    let mut replaced = set_by_hand.clone();
    replaced.2.as_mut().unwrap()["metadata"] = json!({});
    let deleted = (Deployment, "a", None);
    // The first change of each case has revision 4.
    let update = || Some(HandEdit::Update { revision: 4 });
    let deletion = |revisions| Some(HandEdit::Deletion { kind: Deployment, name: "a".into(), revisions });
    let cases = [
        (None, cleanup.to_vec(), None),
        (None, vec![alone.clone(), (Service, "a", None)], None),
        (None, vec![deployment("app:1", "new")], Some("rollback of the image")),
        (None, vec![deployment("app:2", "old")], Some("rollback of the Secret")),
        (None, vec![(App, "a", Some(app(1)))], Some("rollback of the status")),
        (None, vec![alone, (Service, "a", None), (Service, "a", Some(child()))], Some("rollback: created")),
        (None, vec![(Token, "second", Some(child()))], Some("duplicate")),
        (None, vec![(Service, "a", None)], Some("false deletion")),
        (None, vec![deleted.clone()], Some("false deletion")),
        (None, vec![(App, "a", None)], Some("leak: the finalizer")),
        (None, [&cleanup[..], &[(Service, "a", Some(child()))]].concat(), Some("leak: created")),
        (None, vec![set_by_hand.clone()], Some("rollback to an image")),
        (update(), vec![set_by_hand.clone(), deployment("app:2", "new")], None),
        (update(), vec![set_by_hand, deployment("app:1", "new")], Some("rollback of the image")),
        (update(), vec![replaced, deleted.clone()], Some("false deletion")),
        (deletion(4..=5), vec![deleted.clone(), deployment("app:2", "new")], None),
        (deletion(4..=5), vec![deleted.clone(), deployment("app:1", "new")], Some("rollback of the image")),
        (deletion(4..=5), vec![(Service, "a", None)], Some("false deletion")),
        (deletion(5..=6), vec![deleted], Some("false deletion")),
    ];
    for (hand_edit, changes, expected) in cases {
        let start = [
            (App, "a", Some(app(2))),
            deployment("app:2", "new"),
            (Service, "a", Some(child())),
            (Token, "first", Some(child())),
        ];
        let checksums = HashMap::from([("old".into(), 1), ("new".into(), 2)]);
        let mut history = History { checksums, hand_edits: Vec::from_iter(hand_edit), ..History::default() };
        let verdict = start.into_iter().chain(changes).zip(0..).try_for_each(|((kind, name, object), revision)| {
            history.apply(Change { revision, kind, namespace: String::new(), name: name.into(), object })
        });
        match expected {
            None => assert_eq!(verdict, Ok(())),
            Some(expected) => assert!(verdict.as_ref().is_err_and(|why| why.contains(expected)), "{verdict:?}"),
        }
    }
}
