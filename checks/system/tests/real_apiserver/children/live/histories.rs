//! Random histories of spec changes, edits, replaces, restores, restarts, webhooks and quotas, while the controller runs.
//!
//! No uid may change unless the test has changed an immutable field. `INFORMER_FAULT_SEED` sets the first seed, `INFORMER_SEEDS`
//! their number, and `INFORMER_ROUNDS` the length of each history.

use super::hostility::{Hostility, remove_mutations};
use super::*;
use informer_core::rng::Rng;
use std::collections::BTreeMap;

/// What administrators have added, and that must stay.
const THEIR_ANNOTATION: &str = "/metadata/annotations/example.com~1theirs";

fn pick<T: Clone>(rng: &mut Rng, choices: &[T]) -> T {
    choices[rng.below(choices.len() as u64) as usize].clone()
}

fn choose(rng: &mut Rng, choices: Value) -> Value {
    pick(rng, choices.as_array().unwrap())
}

fn pod_changes(rng: &mut Rng) -> Vec<(&'static str, Value)> {
    let password = at(&deployment(), "APP/env/0");
    vec![
        ("APP/image", choose(rng, json!(["db:1", "db:2"]))),
        (
            "APP/env",
            choose(
                rng,
                json!([[password], [{"name": "PW", "value": "plain"}], [{"name": "A", "value": "a"}, password]]),
            ),
        ),
        (
            "APP/ports",
            choose(rng, json!([[{"name": "sql", "containerPort": 5432}], [{"name": "sql", "containerPort": 3306}]])),
        ),
        ("APP/readinessProbe", choose(rng, json!([{"httpGet": {"port": 1}}, {"exec": {"command": ["true"]}}]))),
        (
            "POD/volumes",
            choose(
                rng,
                json!([[{"name": "config", "configMap": {"name": "db"}}], [{"name": "config", "secret": {"secretName": "db"}}]]),
            ),
        ),
        ("POD/serviceAccountName", choose(rng, json!([null, "default"]))),
        ("/spec/replicas", choose(rng, json!([null, 1, 2]))),
    ]
}

fn children(rng: &mut Rng) -> Vec<Value> {
    let strategy = choose(rng, json!([null, {"type": "Recreate"}, {"rollingUpdate": {"maxSurge": 2}}]));
    let pool = with(with(deployment(), &pod_changes(rng)), &[("/spec/strategy", strategy)]);
    let set_changes = [
        ("/spec/updateStrategy", choose(rng, json!([null, {"type": "OnDelete"}]))),
        ("/spec/volumeClaimTemplates", claim_templates(pick(rng, &["1Gi", "1Gi", "1Gi", "2Gi"]))),
    ];
    let set = with(with(stateful_set(), &pod_changes(rng)), &set_changes);
    let ports = choose(
        rng,
        json!([[{"name": "sql", "port": 80}], [{"name": "sql", "port": 90}, {"name": "http", "port": 91}]]),
    );
    let limit = pick(rng, &["/spec/maxUnavailable", "/spec/minAvailable"]);
    let verbs = choose(rng, json!([["get"], ["get", "list"]]));
    let role = json!({"apiGroup": "rbac.authorization.k8s.io", "kind": "Role", "name": pick(rng, &["db", "db", "db", "other"])});
    let values = choose(rng, json!([{"tls": {"enabled": false}}, {"tls": {"enabled": true, "port": 1}, "list": []}]));
    let job = with(running_job(), &[("APP/args", choose(rng, json!([null, null, null, null, ["other"]])))]);
    let volume_changes = [
        ("/spec/class", choose(rng, json!(["fast", "fast", "fast", "fast", "slow"]))),
        ("/spec/zone", choose(rng, json!(["a", "a", "a", "a", "b"]))),
    ];
    let mut children = vec![
        option(set, "recreate_orphaning"),
        option(pool, "recreate"),
        option(with(service(), &[("/spec/ports", ports), ("/spec/clusterIP", json!("None"))]), "recreate"),
        option(claim(), "recreate"),
        option(secret(pick(rng, &["a", "b"])), "recreate"),
        option(with(budget(), &[("/spec/maxUnavailable", Value::Null), (limit, json!(1))]), "recreate"),
        object("Role", "db", json!({"rules": [{"apiGroups": [""], "resources": ["pods"], "verbs": verbs}]})),
        option(
            object(
                "RoleBinding",
                "db",
                json!({"roleRef": role, "subjects": [{"kind": "ServiceAccount", "name": "db"}]}),
            ),
            "recreate",
        ),
        option(object("Atomic", "values", json!({"spec": values})), "recreate"),
        option(with(volume(), &volume_changes), "recreate immutable=/spec/zone"),
        option(job, "recreate"),
    ];
    for child in &mut children {
        child["metadata"]["labels"] = json!({"release": rng.below(3).to_string()});
    }
    children
}

/// Each changes something that the controller always states. Some do not fit the current object, and are rejected.
fn edits(kind: &str) -> Vec<Vec<(&'static str, Value)>> {
    let mut edits = match kind {
        "StatefulSet" | "Deployment" => vec![
            vec![("APP/ports/0/containerPort", json!(1))],
            vec![("APP/readinessProbe", json!({"tcpSocket": {"port": 2}}))],
            vec![("POD/volumes/0", Value::Null), ("POD/volumes/0", json!({"name": "config", "emptyDir": {}}))],
            vec![("APP/image", json!("theirs")), ("APP/ports", Value::Null)],
        ],
        "Service" => vec![vec![("/spec/ports/0/port", json!(8080))], vec![("/spec/selector/app", json!("theirs"))]],
        "Secret" => vec![vec![("/data/pw", json!("eA=="))], vec![("/data/pw", Value::Null)]],
        "PodDisruptionBudget" => vec![
            vec![("/spec/maxUnavailable", Value::Null), ("/spec/minAvailable", json!(3))],
            vec![("/spec/minAvailable", Value::Null), ("/spec/maxUnavailable", json!(3))],
        ],
        "Role" => vec![vec![("/rules/0/verbs/-", json!("delete"))]],
        "RoleBinding" => vec![vec![("/subjects", Value::Null)]],
        "Atomic" => vec![vec![("/spec/tls/enabled", Value::Null)], vec![("/spec/tls/enabled", json!("maybe"))]],
        _ => Vec::new(),
    };
    edits.push(vec![("/metadata/ownerReferences", Value::Null)]);
    edits.push(vec![("/metadata/annotations/informer-child", Value::Null)]);
    edits
}

fn kind(child: &Value) -> &str {
    child["kind"].as_str().unwrap()
}

fn immutable_part(child: &Value) -> [Value; 5] {
    ["/spec/volumeClaimTemplates", "/roleRef", "/spec/class", "/spec/zone", "APP/args"]
        .map(|pointer| at(child, pointer))
}

/// The contents, without what belongs to other clients and to admission.
fn contents(mut object: Value, child: &Value) -> Value {
    remove_mutations(&mut object);
    if kind(child) == "Job" {
        // The server derives the selector and the labels from the uid.
        return json!([at(&object, "POD"), at(&object, "/metadata/labels/release")]);
    }
    if let Some(containers) = object.pointer_mut("/spec/template/spec/containers") {
        containers.as_array_mut().unwrap().retain(|container| container["name"] != "theirs");
    }
    if let Some(spec) = object["spec"].as_object_mut() {
        spec.retain(|name, _| name != "volumeName" && (name != "replicas" || !child["spec"]["replicas"].is_null()));
    }
    json!([object["spec"], object["data"], object["rules"], object["roleRef"], object["subjects"]])
}

/// What is expected of one child, beyond its desired fields.
#[derive(Default)]
struct Expected {
    /// `None` if it may have changed.
    uid: Option<Value>,
    has_their_additions: bool,
}

struct History {
    scene: Scene,
    rng: Rng,
    hostility: Hostility,
    children: Vec<Value>,
    expected: BTreeMap<String, Expected>,
    steps: Vec<String>,
}

impl History {
    fn change_spec(&mut self) {
        let new = children(&mut self.rng);
        for (old, new) in self.children.iter().zip(&new) {
            if immutable_part(old) != immutable_part(new) {
                self.expected.remove(kind(new));
            }
        }
        self.children = new;
        self.scene.set_spec(json!({"children": self.children}));
        self.steps.push(format!("spec {}", json!(self.children)));
    }

    fn edit(&mut self, child: &Value) {
        let edit = pick(&mut self.rng, &edits(kind(child)));
        let result = self.scene.try_edit(child, &edit);
        self.steps.push(format!("edit {} {edit:?}: {result:?}", kind(child)));
    }

    fn add_harmless_fields(&mut self, child: &Value) {
        let expected = self.expected.entry(kind(child).into()).or_default();
        if std::mem::replace(&mut expected.has_their_additions, true) {
            return;
        }
        let mut additions = vec![(THEIR_ANNOTATION, json!("yes"))];
        match kind(child) {
            "StatefulSet" | "Deployment" => {
                additions.push(("POD/containers/-", json!({"name": "theirs", "image": "proxy"})))
            }
            "PersistentVolumeClaim" => additions.push(("/spec/volumeName", json!("volume"))),
            _ => {}
        }
        self.scene.edit(child, &additions);
        self.steps.push(format!("add to {}", kind(child)));
    }

    /// Replaces the child with the file that a user would write for it.
    fn replace(&mut self, child: &Value) {
        let file = with(child.clone(), &[("/option", Value::Null)]).to_string();
        let result = self.scene.try_kubectl("replace --validate=false -f -", &file);
        if result.is_ok() {
            self.expected.entry(kind(child).into()).or_default().has_their_additions = false;
        }
        self.steps.push(format!("replace {}: {result:?}", kind(child)));
    }

    fn restore(&mut self) {
        let command = pick(&mut self.rng, &["create", "apply", "apply --server-side"]);
        // A restore must not race with the controller, or the test would not know the new uids.
        self.scene.set_automatic(false);
        // The server does not accept a Job with the selector of an earlier one, so that is collected with its parent.
        let restored = Vec::from_iter(self.children.iter().filter(|child| kind(child) != "Job").cloned());
        self.scene.restore(&restored, command);
        eventually("the collection of the Job", || self.scene.stored(&running_job()).is_null());
        self.expected.remove("Job");
        for child in &restored {
            self.expected.entry(kind(child).into()).or_default().uid =
                Some(self.scene.stored(child)["metadata"]["uid"].take());
        }
        self.scene.set_automatic(true);
        // Nothing would identify a restored child that is replaced before the controller has seen it.
        self.scene.converge();
        self.steps.push(format!("restore with {command}"));
    }

    fn play_round(&mut self) {
        match self.rng.below(8) {
            0 => self.restore(),
            1 => {
                self.scene.stop();
                self.steps.push("stop".into());
            }
            _ => {
                for _ in 0..2 {
                    let child = pick(&mut self.rng, &self.children);
                    self.add_harmless_fields(&child);
                }
            }
        }
        let is_stopped = self.steps.last().is_some_and(|step| step == "stop");
        for _ in 0..3 {
            // Workloads have the most ways to go wrong.
            let count = pick(&mut self.rng, &[2, self.children.len()]);
            let child = pick(&mut self.rng, &self.children[..count]);
            if self.rng.below(4) == 0 { self.replace(&child) } else { self.edit(&child) }
        }
        if self.rng.below(2) == 0 {
            self.change_spec();
        }
        if is_stopped || self.rng.below(4) == 0 {
            self.scene.restart();
            self.steps.push("restart".into());
        }
        if self.rng.below(2) == 0 {
            self.change_spec_under_hostility();
        }
    }

    /// The reconciles may fail. The next check shows whether they have done harm.
    fn change_spec_under_hostility(&mut self) {
        let rules = self.hostility.begin(&self.scene, &mut self.rng);
        self.change_spec();
        let shrink = |child: &Value| {
            if kind(child) == "Volume" { with(child.clone(), &[("/spec/size", json!(10))]) } else { child.clone() }
        };
        let results = [self.scene.run(), self.scene.want(&Vec::from_iter(self.children.iter().map(shrink)))];
        self.steps.push(format!("under {rules}: {results:?}"));
        self.scene.stop();
        self.scene.set_spec(json!({"children": self.children}));
        self.hostility.end(&self.scene);
        self.scene.restart();
    }

    fn difference(&self, child: &Value) -> Option<String> {
        let stored = self.scene.stored(child);
        if stored.is_null() || stored["metadata"]["ownerReferences"][0]["uid"] != self.scene.uid("Map", "parent") {
            return Some(format!("{} is missing or has no owner", kind(child)));
        }
        let new = with(child.clone(), &[("/metadata/name", json!("fresh")), ("/option", Value::Null)]);
        let fresh = self.scene.send("POST", kind(child), "?dryRun=All", new);
        let [stored, fresh] = [stored, fresh].map(|object| contents(object, child));
        (stored != fresh).then(|| format!("{stored}\nis not\n{fresh}"))
    }

    fn check(&mut self) {
        // Only the controller's own events may wake it.
        crate::harness::eventually("convergence", || {
            match self.children.iter().find_map(|child| self.difference(child)) {
                Some(difference) => Err(format!("{difference}\n{:?}\n{}", self.scene.result(), self.steps.join("\n"))),
                None => Ok(()),
            }
        });
        self.scene.converge();
        for child in &self.children {
            let stored = self.scene.stored(child);
            let expected = self.expected.entry(kind(child).into()).or_default();
            let context = || format!("{stored}\n{}", self.steps.join("\n"));
            assert_eq!(
                *expected.uid.get_or_insert(stored["metadata"]["uid"].clone()),
                stored["metadata"]["uid"],
                "{}",
                context()
            );
            if expected.has_their_additions {
                let kept = match kind(child) {
                    "StatefulSet" | "Deployment" => at(&stored, "POD/containers/1/name") == "theirs",
                    "PersistentVolumeClaim" => stored["spec"]["volumeName"] == "volume",
                    _ => true,
                };
                assert!(kept && at(&stored, THEIR_ANNOTATION) == "yes", "{}", context());
            }
        }
        if self.rng.below(3) == 0 {
            self.scene.restart();
        }
        assert_eq!(
            self.scene.run().unwrap(),
            "",
            "{:?}\n{}",
            self.scene.proxy.requests().last(),
            self.steps.join("\n")
        );
    }
}

#[test]
#[ignore = "needs a live cluster"]
fn children_converge_keep_their_uids_and_rest_after_any_history() {
    let variable = |name: &str, default: u64| std::env::var(name).map_or(default, |value| value.parse().unwrap());
    let first = variable("INFORMER_FAULT_SEED", 1);
    for seed in first..first + variable("INFORMER_SEEDS", 1) {
        let mut scene = live(&format!("histories-{seed}"));
        scene.also_manage("Volume");
        scene.set_automatic(true);
        let hostility = Hostility::new(&scene);
        let mut history = History {
            scene,
            rng: Rng::new(seed),
            hostility,
            children: Vec::new(),
            expected: BTreeMap::new(),
            steps: Vec::new(),
        };
        history.change_spec();
        history.check();
        for round in 0..variable("INFORMER_ROUNDS", 8) {
            history.steps.drain(..history.steps.len().saturating_sub(20));
            history.steps.push(format!("seed {seed}, round {round}"));
            history.play_round();
            history.check();
        }
        println!(
            "seed {seed}: {} recreations",
            history.scene.take_changes().iter().filter(|line| line.starts_with("recreated")).count()
        );
        history.scene.reach(&[]);
    }
}
