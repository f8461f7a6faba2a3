//! [`Fleet`]: the parents of one namespace, their operator, and all that has happened to their StatefulSets.

use super::release::Probes;
use super::*;
use informer_blocking as blocking;
use std::collections::BTreeMap;
use test_support::{TIMEOUT, eventually};

/// What the watches have delivered, by the name of the parent.
#[derive(Default)]
struct History {
    parents: BTreeMap<String, Value>,
    sets: BTreeMap<String, Value>,
    /// Each image, and the StatefulSets that have ever had it.
    images: BTreeMap<String, BTreeSet<String>>,
    deleted_sets: BTreeSet<String>,
    ever_ready: BTreeSet<String>,
}

pub(super) struct Fleet {
    /// Before `site`, whose runtime runs it.
    running: Option<RunningOperator<Factory>>,
    previous: Option<PreviousRelease>,
    pub(super) site: Site,
    revision: &'static str,
    probes: Probes,
    last_probe: usize,
    history: Arc<Mutex<History>>,
    observer: blocking::Factory,
}

/// The process of `released/rollout.rs`.
struct PreviousRelease(std::process::Child);

impl Drop for PreviousRelease {
    fn drop(&mut self) {
        _ = self.0.kill();
        _ = self.0.wait();
    }
}

/// Installs the CRD with the status that the library adds.
pub(super) fn install_definition(site: &Site) {
    let operator = site.operator().controller(|dbs: Controller<Db>| dbs.reconcile(|_, _| async { Ok(End::paused()) }));
    site.run(&operator).stop().unwrap();
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or("-")
}

impl Fleet {
    /// Has no parents and no operator yet.
    pub(super) fn new(site: Site) -> Self {
        let history = Arc::new(Mutex::new(History::default()));
        let observer: blocking::Factory = site.cluster.factory().unwrap();
        let watch = |resource, record: fn(&mut History, String, Option<Value>)| {
            let spec = blocking::InformerSpec::<DynamicObject>::of(resource).namespace(&site.namespace);
            let history = Arc::clone(&history);
            observer.informer_with(spec).handle(move |event| {
                let exists = !matches!(event, informer_core::listener::Notification::Deleted { .. });
                let object = exists.then(|| event.object().parse().unwrap());
                record(&mut history.lock().unwrap(), event.key().name().into(), object);
            });
        };
        watch(Db::resource(), |history, name, parent| {
            let Some(parent) = parent else {
                history.parents.remove(&name);
                return;
            };
            if condition(&parent, "Ready")["status"] == "True" {
                history.ever_ready.insert(name.clone());
            }
            history.parents.insert(name, parent);
        });
        watch(StatefulSet::resource(), |history, name, set| {
            let Some(set) = set else {
                history.sets.remove(&name);
                history.deleted_sets.insert(name);
                return;
            };
            let image = text(&set["spec"]["template"]["spec"]["containers"][0]["image"]);
            history.images.entry(image.into()).or_default().insert(name.clone());
            history.sets.insert(name, set);
        });
        observer.start();
        Fleet {
            running: None,
            previous: None,
            site,
            revision: "",
            probes: Probes::default(),
            last_probe: 0,
            history,
            observer,
        }
    }

    /// Ready parents on the simulator. No other test may use the namespace.
    pub(super) fn simulated(namespace: &str, count: usize) -> Self {
        let site = Site::on(recording::simulated_cluster(), namespace, false);
        install_definition(&site);
        let mut fleet = Fleet::new(site);
        fleet.install(count);
        fleet
    }

    pub(super) fn create(&self, count: usize) {
        for number in 0..count {
            self.site.create(&format!("db{number}"), json!({}));
        }
    }

    /// Creates parents, and brings them to the release `v1`.
    pub(super) fn install(&mut self, count: usize) {
        self.create(count);
        self.deploy(Release::of("v1"));
        self.reach(&[("Complete True", count)]);
    }

    pub(super) fn stop(&mut self) {
        self.previous = None;
        if let Some(running) = self.running.take() {
            running.stop().unwrap();
        }
    }

    /// Replaces the operator's process.
    pub(super) fn deploy(&mut self, release: Release) {
        self.stop();
        self.revision = release.revision;
        self.probes = Probes::default();
        self.running = Some(self.site.run(&self.operator(release)));
    }

    /// Replaces it by one that was built against the previous release of the library.
    pub(super) fn deploy_previous(&mut self, image: &'static str) {
        self.stop();
        self.revision = image;
        let mut command = std::process::Command::new(std::env::var("INFORMER_RELEASED").unwrap() + "/rollout");
        command.env("KUBECONFIG", self.site.cluster.kubeconfig().unwrap()).env("RUST_LOG", "error");
        command.env("IMAGE", image).env("NAMESPACE", &self.site.namespace);
        self.previous = Some(PreviousRelease(command.spawn().unwrap()));
    }

    pub(super) fn plan(&self, release: Release) -> String {
        self.site.plan(&self.operator(release)).to_string()
    }

    fn operator(&self, release: Release) -> Operator {
        let namespace = &self.site.namespace;
        let operator = Operator::new("db-operator", "1").namespaces([namespace]).without_leader_election();
        release.add_to(operator, namespace, self.probes.clone())
    }

    /// Changes an input of all parents.
    pub(super) fn set(&self, setting: &str, value: &str) {
        if self.site.get("secrets", "settings").is_null() {
            self.site.create_secret("settings");
        }
        let patch = json!({"data": {setting: k8s_openapi::ByteString(value.into())}});
        self.site.cluster.patch("secrets", &self.site.key("settings"), &patch).unwrap();
    }

    /// Sets `informer-rollout` among the `labels` or `annotations` of a parent.
    pub(super) fn mark(&self, name: &str, member: &str, value: &str) {
        let patch = json!({"metadata": {member: {"informer-rollout": value}}});
        self.site.cluster.patch("dbs", &self.site.key(name), &patch).unwrap();
    }

    /// Unlike `Cluster::delete`, it does not wait for the garbage of other namespaces.
    pub(super) fn delete(&self, resource: Resource, name: &str) {
        let api = self.observer.client().api_of::<DynamicObject>(resource);
        _ = api.delete(&Key::new(&self.site.namespace, name), blocking::DeleteOptions::default()).unwrap();
    }

    /// Gives a StatefulSet two replicas, as this client would.
    pub(super) fn scale(&self, name: &str, manager: &str) {
        let api = self.observer.client().api_of::<DynamicObject>(StatefulSet::resource()).field_manager(manager);
        api.scale(&Key::new(&self.site.namespace, name), 2).unwrap();
    }

    /// Brings the Pods of these parents that have this image to `state`, now and later.
    pub(super) fn set_pods(&self, parents: &BTreeSet<String>, image: &str, state: PodState) {
        for name in parents {
            POD_STATES.lock().unwrap().insert([self.site.namespace.clone(), name.clone(), image.into()], state);
        }
    }

    /// Unlike `Site::list`, it does not read the other namespaces.
    pub(super) fn list(&self, resource: Resource) -> Vec<Value> {
        let api = self.observer.client().api_of::<DynamicObject>(resource);
        let list = api.list(&self.site.namespace, &blocking::ListOptions::default()).unwrap();
        list.items.iter().map(|object| object.parse().unwrap()).collect()
    }

    pub(super) fn all(&self) -> BTreeSet<String> {
        self.list(Db::resource()).iter().map(|db| text(&db["metadata"]["name"]).into()).collect()
    }

    /// The parents by the reason of `RolledOut` and the status of `Ready`, once those are of the running release and the spec.
    fn states(&self) -> BTreeMap<String, BTreeSet<String>> {
        let mut states = BTreeMap::<_, BTreeSet<_>>::new();
        for (name, parent) in &self.history.lock().unwrap().parents {
            let rollout = condition(parent, "RolledOut");
            let ready = condition(parent, "Ready");
            let mut state = format!("{} {}", text(&rollout["reason"]), text(&ready["status"]));
            if !text(&rollout["message"]).ends_with(self.revision) {
                state += &format!(" at {}", rollout["message"]);
            }
            states.entry(state).or_default().insert(name.clone());
        }
        states
    }

    pub(super) fn in_state(&self, state: &str) -> BTreeSet<String> {
        self.states().remove(state).unwrap_or_default()
    }

    /// Waits until these are the numbers of parents in each state.
    pub(super) fn reach(&self, expected: &[(&str, usize)]) {
        let expected: BTreeMap<_, _> = expected.iter().copied().collect();
        eventually(&format!("{expected:?} in {}", self.site.namespace), || {
            self.simulate_workloads();
            let states = self.states();
            let counts: BTreeMap<_, _> = states.iter().map(|(state, names)| (state.as_str(), names.len())).collect();
            if counts == expected {
                return Ok(());
            }
            let history = self.history.lock().unwrap();
            let ready = history.sets.iter().filter(|(_, set)| set["status"]["readyReplicas"] == 1);
            Err(format!("{states:?}; the Pods of {:?} are ready", Vec::from_iter(ready.map(|(name, _)| name))))
        });
    }

    /// Waits for these numbers, and checks that further reconciles of every parent do not change them.
    pub(super) fn rest_at(&mut self, expected: &[(&str, usize)]) {
        self.reach(expected);
        // The reconcile that has read the first probe has ended when another one reads the second.
        for _ in 0..2 {
            self.last_probe += 1;
            let probe = self.last_probe.to_string();
            self.set("probe", &probe);
            let parents = self.all();
            eventually("a reconcile of every parent", || {
                let probes = self.probes.lock().unwrap();
                let has_run = parents.iter().all(|name| probes.get(name) == Some(&probe));
                if has_run { Ok(()) } else { Err(format!("{probes:?}")) }
            });
        }
        self.sync();
        self.reach(expected);
    }

    /// The parents whose StatefulSet has ever had this image.
    pub(super) fn ever_had(&self, image: &str) -> BTreeSet<String> {
        self.sync();
        let history = self.history.lock().unwrap();
        // A watch may merge two changes, but the generation counts both.
        for (name, set) in &history.sets {
            let images = history.images.values().filter(|names| names.contains(name)).count();
            let is_scaled = history.parents.get(name).is_some_and(|parent| !parent["spec"]["replicas"].is_null());
            assert!(images > 1 || is_scaled || set["metadata"]["generation"] == 1, "{name} has changed unseen");
        }
        history.images.get(image).cloned().unwrap_or_default()
    }

    pub(super) fn ever_ready(&self) -> BTreeSet<String> {
        self.sync();
        self.history.lock().unwrap().ever_ready.clone()
    }

    pub(super) fn deleted_sets(&self) -> BTreeSet<String> {
        self.sync();
        self.history.lock().unwrap().deleted_sets.clone()
    }

    /// Waits until the history has what the server has now.
    fn sync(&self) {
        let versions = |objects: &mut dyn Iterator<Item = &Value>| -> BTreeSet<String> {
            objects.map(|object| object["metadata"]["resourceVersion"].to_string()).collect()
        };
        eventually("the watches", || {
            let stored = versions(&mut self.list(Db::resource()).iter().chain(&self.list(StatefulSet::resource())));
            let history = self.history.lock().unwrap();
            let seen = versions(&mut history.parents.values().chain(history.sets.values()));
            if seen == stored { Ok(()) } else { Err(format!("{seen:?} instead of {stored:?}")) }
        });
    }

    fn simulate_workloads(&self) {
        if !self.site.is_live {
            self.site.simulate_workloads();
        }
    }
}

impl Drop for Fleet {
    fn drop(&mut self) {
        if let Some(running) = self.running.take() {
            _ = running.stop();
        }
        _ = self.observer.stop(TIMEOUT);
    }
}
