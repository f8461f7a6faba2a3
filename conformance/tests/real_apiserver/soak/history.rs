//! [`History`]: checks each change in one namespace against the state before it.
//!
//! An App's image is `app:<edit>` or `app:<edit>-alone`. The number grows with each edit, and `-alone` means that this edit
//! wants no Service. The operator applies the Deployment first, so its image shows which edit the operator acts on.

use serde_json::Value;
use std::collections::{BTreeMap, HashMap};

/// The label that the editor puts on a Service before it deletes it.
pub(super) const DOOMED: &str = "doomed";

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Kind {
    App,
    Deployment,
    Service,
    Secret,
    /// A ConfigMap with a generated name, of which each App gets one.
    Token,
    Lease,
}

pub(super) struct Change {
    pub(super) revision: u64,
    pub(super) kind: Kind,
    pub(super) namespace: String,
    pub(super) name: String,
    /// `None` for a deletion.
    pub(super) object: Option<Value>,
}

#[derive(Default)]
pub(super) struct History {
    objects: BTreeMap<(Kind, String), Value>,
    /// The revision of the Secret for each checksum.
    checksums: HashMap<String, u64>,
    secret_revision: u64,
    changes: u64,
    terms: u64,
}

impl History {
    /// Returns an error if the change is a rollback, a duplicate, a false deletion or a leak.
    pub(super) fn apply(&mut self, Change { revision, kind, name, object, .. }: Change) -> Result<(), String> {
        let key = (kind, name);
        let old = self.objects.remove(&key);
        let verdict = match (kind, &old, &object) {
            (Kind::Lease, _, new) => {
                let [old, new] = [&old, new].map(|lease| lease.as_ref().and_then(holder));
                self.terms += u64::from(new.is_some() && new != old && !key.1.contains("member"));
                Ok(())
            }
            (Kind::Secret, _, Some(secret)) => {
                let secret = serde_json::from_value(secret.clone()).unwrap();
                self.checksums.insert(example_operator::tasks::checksum(&secret), revision);
                self.secret_revision = revision;
                Ok(())
            }
            (_, None, Some(new)) => self.check_creation(kind, new),
            (_, Some(old), Some(new)) => self.check_update(kind, old, new),
            (_, Some(old), None) => self.check_deletion(kind, old),
            (_, None, None) => Err("deleted twice"),
        };
        self.changes += u64::from(kind != Kind::Lease);
        let show = |object: &Option<Value>| object.as_ref().map_or("nothing".into(), Value::to_string);
        let verdict =
            verdict.map_err(|why| format!("{key:?}: {why}\nbefore: {}\nafter: {}", show(&old), show(&object)));
        self.objects.extend(object.map(|object| (key, object)));
        verdict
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

    fn check_update(&self, kind: Kind, old: &Value, new: &Value) -> Result<(), &'static str> {
        if kind == Kind::App && observed_generation(new) < observed_generation(old) {
            Err("rollback of the status")
        } else if kind == Kind::Deployment && edit(new) < edit(old) {
            Err("rollback of the image")
        } else if kind == Kind::Deployment && self.secret_of(new) < self.secret_of(old) {
            Err("rollback of the Secret's checksum")
        } else {
            Ok(())
        }
    }

    fn check_deletion(&self, kind: Kind, old: &Value) -> Result<(), &'static str> {
        if kind == Kind::App {
            let is_left = [Kind::Deployment, Kind::Service].iter().any(|kind| self.children(*kind, old).any(is_marked));
            return if is_left { Err("leak: the finalizer left a child behind") } else { Ok(()) };
        }
        let Some(app) = self.owner(old).filter(|app| !is_terminating(app)) else { return Ok(()) };
        let is_doomed = !old["metadata"]["labels"][DOOMED].is_null();
        let is_expected = kind == Kind::Service && (is_doomed || !self.acts_on_edit_with_service(app));
        if is_expected { Ok(()) } else { Err("false deletion") }
    }

    /// Returns the first difference between an App and its children.
    pub(super) fn check_converged(&self) -> Result<(), String> {
        for app in self.all(Kind::App) {
            let (spec, count) = (&app["spec"], |kind| self.children(kind, app).count());
            let deployment = self.children(Kind::Deployment, app).next().unwrap_or(&Value::Null);
            let checks = [
                ("is not deleted yet", !is_terminating(app)),
                ("has an old status", observed_generation(app) == app["metadata"]["generation"].as_u64()),
                ("has the wrong image", container(deployment)["image"] == spec["image"]),
                ("has the wrong args", container(deployment)["args"] == spec["args"]),
                ("has the wrong replicas", deployment["spec"]["replicas"] == spec["replicas"]),
                ("has an old checksum", self.secret_of(deployment) == Some(self.secret_revision)),
                ("has an unmarked child", is_marked(deployment) && self.children(Kind::Service, app).all(is_marked)),
                ("has the wrong number of Services", count(Kind::Service) == usize::from(spec["service"] != false)),
                ("has no token", count(Kind::Token) == 1),
            ];
            if let Some((problem, _)) = checks.iter().find(|(_, holds)| !holds) {
                return Err(format!("{} {problem}", app["metadata"]["name"]));
            }
        }
        let orphan = self.orphans().next();
        orphan.map_or(Ok(()), |(kind, child)| Err(format!("{kind:?} {} has no App", child["metadata"]["name"])))
    }

    /// The children whose App is gone. They are tokens, or unmarked children of the released operator: any other is a leak.
    pub(super) fn orphans(&self) -> impl Iterator<Item = (Kind, &Value)> {
        let children =
            [Kind::Deployment, Kind::Service, Kind::Token].map(|kind| self.all(kind).map(move |it| (kind, it)));
        children.into_iter().flatten().filter(|(_, child)| self.owner(child).is_none())
    }

    pub(super) fn all(&self, kind: Kind) -> impl Iterator<Item = &Value> {
        self.objects.iter().filter(move |(key, _)| key.0 == kind).map(|(_, object)| object)
    }

    pub(super) fn get(&self, kind: Kind, name: &str) -> Option<&Value> {
        self.objects.get(&(kind, name.to_string()))
    }

    pub(super) fn has_apps(&self) -> bool {
        self.all(Kind::App).next().is_some()
    }

    pub(super) fn has_unmarked_children(&self) -> bool {
        !self.all(Kind::Deployment).all(is_marked)
    }

    pub(super) fn leader(&self) -> Option<&str> {
        self.get(Kind::Lease, "app-operator").and_then(holder)
    }

    pub(super) fn summary(&self) -> String {
        let leases = self.all(Kind::Lease).count();
        format!("{} changes checked, {} Lease terms, {leases} Leases at the end", self.changes, self.terms)
    }

    fn owner(&self, child: &Value) -> Option<&Value> {
        let reference = &child["metadata"]["ownerReferences"][0];
        self.get(Kind::App, reference["name"].as_str()?).filter(|app| app["metadata"]["uid"] == reference["uid"])
    }

    fn children<'a>(&'a self, kind: Kind, app: &'a Value) -> impl Iterator<Item = &'a Value> {
        self.all(kind).filter(|child| child["metadata"]["ownerReferences"][0]["uid"] == app["metadata"]["uid"])
    }

    fn acts_on_edit_with_service(&self, app: &Value) -> bool {
        self.children(Kind::Deployment, app).any(|deployment| !image(deployment).ends_with("-alone"))
    }

    /// The revision of the Secret that a Deployment was made from. The released operator records its version instead.
    fn secret_of(&self, deployment: &Value) -> Option<u64> {
        let annotations = &deployment["spec"]["template"]["metadata"]["annotations"];
        match annotations["example.com/secret-checksum"].as_str() {
            Some(checksum) => self.checksums.get(checksum).copied(),
            None => annotations["example.com/secret-version"].as_str()?.parse().ok(),
        }
    }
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

fn edit(deployment: &Value) -> u64 {
    image(deployment).trim_start_matches("app:").trim_end_matches("-alone").parse().unwrap()
}

#[test]
fn each_kind_of_violation_is_reported() {
    use Kind::{App, Deployment, Service, Token};
    use serde_json::json;

    let child = || json!({"metadata": {"ownerReferences": [{"name": "a", "uid": "1"}], "annotations": {"informer-child": "1"}}});
    let app = |seen: u64| json!({"metadata": {"uid": "1"}, "status": {"conditions": [{"type": "Deployed", "observedGeneration": seen}]}});
    let deployment = |image: &str, secret: &str| {
        let metadata = json!({"annotations": {"example.com/secret-version": secret}});
        let template = json!({"metadata": metadata, "spec": {"containers": [{"image": image}]}});
        json!({"metadata": child()["metadata"], "spec": {"template": template}})
    };
    let terminating = json!({"metadata": {"uid": "1", "deletionTimestamp": "now"}, "status": app(2)["status"]});
    let alone = (Deployment, "a", Some(deployment("app:3-alone", "5")));
    let cleanup = [(App, "a", Some(terminating)), (Service, "a", None), (Deployment, "a", None), (App, "a", None)];
    let cases = [
        (cleanup.to_vec(), None),
        (vec![alone.clone(), (Service, "a", None)], None),
        (vec![(Deployment, "a", Some(deployment("app:1", "5")))], Some("rollback of the image")),
        (vec![(Deployment, "a", Some(deployment("app:2", "4")))], Some("rollback of the Secret")),
        (vec![(App, "a", Some(app(1)))], Some("rollback of the status")),
        (vec![alone, (Service, "a", None), (Service, "a", Some(child()))], Some("rollback: created")),
        (vec![(Token, "second", Some(child()))], Some("duplicate")),
        (vec![(Service, "a", None)], Some("false deletion")),
        (vec![(Deployment, "a", None)], Some("false deletion")),
        (vec![(App, "a", None)], Some("leak: the finalizer")),
        ([&cleanup[..], &[(Service, "a", Some(child()))]].concat(), Some("leak: created")),
    ];
    for (changes, expected) in cases {
        let start = [
            (App, "a", Some(app(2))),
            (Deployment, "a", Some(deployment("app:2", "5"))),
            (Service, "a", Some(child())),
            (Token, "first", Some(child())),
        ];
        let mut history = History::default();
        let verdict = start.into_iter().chain(changes).try_for_each(|(kind, name, object)| {
            history.apply(Change { revision: 0, kind, namespace: String::new(), name: name.into(), object })
        });
        match expected {
            None => assert_eq!(verdict, Ok(())),
            Some(expected) => assert!(verdict.as_ref().is_err_and(|why| why.contains(expected)), "{verdict:?}"),
        }
    }
}
