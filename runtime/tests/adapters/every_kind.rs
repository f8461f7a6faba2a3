//! `follow_kinds`: the user's copy of each readable kind converges to the server's, and loses only deleted objects.

use super::adapter::MetadataOnly;
use super::adapter::caching::InformerDefaults;
use super::adapter::kinds::{FollowedKinds, GroupKind, KindEvent, KindState};
use super::*;
use informer_core::rng::Rng;
use informer_sim::{Fault, Served};
use serde_json::json;
use std::collections::{BTreeMap, BTreeSet};

const DEFINITIONS: Resource =
    Resource::cluster("apiextensions.k8s.io", "v1", "customresourcedefinitions", "CustomResourceDefinition");
const GROUP: &str = "kinds.example.com";

/// What a consumer has built from the events.
#[derive(Default)]
struct Copy {
    /// The uid and the version of each object, by kind and key.
    objects: BTreeMap<(String, String), (String, String)>,
    states: BTreeMap<String, KindState>,
    deleted_uids: BTreeSet<String>,
    /// The uid and the version in each addition and update.
    history: Vec<(String, String)>,
    /// The number of objects at each `Settled`.
    settled: Vec<usize>,
}

impl Copy {
    fn apply(&mut self, event: KindEvent<MetadataOnly<DynamicObject>>) {
        match event {
            KindEvent::Object(kind, change) => {
                let state = |it: &Obj<MetadataOnly<DynamicObject>>| (it.uid().to_string(), it.version().to_string());
                let id = (kind.to_string(), change.key().to_string());
                assert_eq!(self.objects.remove(&id), change.old().map(state), "{kind}: {change}");
                if matches!(change, Notification::Deleted { .. }) {
                    self.deleted_uids.insert(change.object().uid().to_string());
                } else {
                    self.history.push(state(change.object()));
                    self.objects.insert(id, state(change.object()));
                }
            }
            KindEvent::State(kind, KindState::Gone) => _ = self.states.remove(&kind.to_string()),
            KindEvent::State(kind, state) => _ = self.states.insert(kind.to_string(), state),
            KindEvent::Settled => self.settled.push(self.objects.len()),
            _ => unreachable!("unknown kind of event"),
        }
    }
}

fn fast_factory(served: &Served, interval: Duration, log: &Log) -> Factory {
    let mut tuning = tuning();
    tuning.poll_interval = interval;
    let log = log.clone();
    let options = FactoryOptions::observed(Arc::new(move |observed| {
        if let Observed::Request(request) = observed {
            log.add(request.target());
        }
    }));
    Factory::with_options(client(served), options.with_defaults(InformerDefaults::new().tuning(tuning)))
}

fn scripted_factory(server: &Script) -> Factory {
    let mut tuning = tuning();
    tuning.poll_interval = Duration::from_millis(20);
    let defaults = InformerDefaults::new().tuning(tuning).strategy(adapter::caching::ListStrategy::Paged);
    Factory::with_options(client_of(&server.url()), FactoryOptions::default().with_defaults(defaults))
}

fn follow(factory: &Factory, accepts: fn(&Resource) -> bool) -> FollowedKinds<MetadataOnly<DynamicObject>> {
    factory.follow_kinds(move |found| accepts(&found.resource).then(|| InformerSpec::of(found.resource.clone())))
}

/// Applies the events to the copy. It stands still while the test holds the copy's lock.
fn consume(all: &FollowedKinds<MetadataOnly<DynamicObject>>) -> (Arc<Mutex<Copy>>, thread::JoinHandle<()>) {
    let copy = Arc::new(Mutex::new(Copy::default()));
    let shared = Arc::clone(&copy);
    let mut events = all.events();
    let consumer = background!({
        loop {
            let Some(event) = wait!(events.next()) else { break };
            shared.lock().unwrap().apply(event);
        }
    });
    (copy, consumer)
}

fn custom(number: u64, version: &str) -> Resource {
    Resource::dynamic(GROUP, version, &format!("thing{number}s"), &format!("Thing{number}"), true)
}

/// Installs or changes a CRD that serves these versions, and stores v1.
fn define(served: &Served, number: u64, served_versions: &[&str]) {
    let Resource { plural, kind, .. } = custom(number, "v1");
    let schema = json!({"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": true}});
    let versions = ["v1", "v2"].map(
        |name| json!({"name": name, "served": served_versions.contains(&name), "storage": name == "v1", "schema": schema}),
    );
    let definition = json!({
        "metadata": {"name": format!("{plural}.{GROUP}")},
        "spec": {"group": GROUP, "scope": "Namespaced", "names": {"plural": plural, "kind": kind}, "versions": versions},
    });
    served.with(|server, _| server.put(&DEFINITIONS, &definition.to_string()).unwrap());
}

#[test]
fn copy_converges_while_kinds_come_go_change_their_version_and_are_forbidden() {
    on_runtime(|| {
        for seed in test_support::seeds(4) {
            let mut rng = Rng::new(seed);
            let served = serve();
            let factory = fast_factory(&served, Duration::from_millis(30), &Log::default());
            let all = follow(&factory, |resource| resource.group == GROUP);
            let (copy, consumer) = consume(&all);
            factory.start();

            let mut installed = BTreeMap::<u64, &str>::new();
            let mut pause = None;
            let on_server = |installed: &BTreeMap<u64, &str>| {
                let mut objects = BTreeMap::new();
                for (number, version) in installed {
                    let resource = custom(*number, version);
                    for object in served.with(|server, _| server.list(&resource)) {
                        let json: serde_json::Value = serde_json::from_str(object.json()).unwrap();
                        let state =
                            (json["metadata"]["uid"].as_str().unwrap().to_string(), object.version().to_string());
                        objects.insert((GroupKind::from(&resource).to_string(), object.key().to_string()), state);
                    }
                }
                objects
            };
            for step in 0..120 {
                let number = rng.below(3);
                let resource = installed.get(&number).map(|version| custom(number, version));
                let key = Key::new("default", &format!("o{}", rng.below(4)));
                match (rng.below(20), resource) {
                    (0..=2, _) | (_, None) => {
                        let versions: &[&str] = [&["v1"][..], &["v2"], &["v2", "v1"]][rng.below(3) as usize];
                        define(&served, number, versions);
                        installed.insert(number, versions[0]);
                    }
                    (3, Some(resource)) => {
                        served.with(|server, _| server.delete(&DEFINITIONS, &Key::new("", &resource.to_string())));
                        installed.remove(&number);
                    }
                    (4, Some(resource)) => served.with(|server, _| {
                        let code = [403, 404, 503][rng.below(3) as usize];
                        server.inject(Fault::fail(code).resource(&resource.to_string()).always());
                        server.drop_watches();
                    }),
                    (5 | 6, _) => served.with(|server, _| server.clear_faults()),
                    (7, _) => pause = if pause.is_some() { None } else { Some(copy.lock().unwrap()) },
                    (8..=11, Some(resource)) => _ = served.with(|server, _| server.delete(&resource, &key)),
                    (_, Some(resource)) => {
                        let object = json!({
                            "apiVersion": resource.api_version().to_string(),
                            "kind": resource.kind,
                            "metadata": {"namespace": "default", "name": key.name()},
                            "step": step,
                        });
                        served.with(|server, _| server.put(&resource, &object.to_string()).unwrap());
                    }
                }
                thread::sleep(Duration::from_millis(rng.below(15)));
                if pause.is_none() {
                    let deleted = copy.lock().unwrap().deleted_uids.clone();
                    let living = on_server(&installed).into_iter().find(|(_, (uid, _))| deleted.contains(uid));
                    assert_eq!(living, None, "seed {seed}: a living object was reported as deleted");
                }
            }
            drop(pause);
            served.with(|server, _| server.clear_faults());

            let expected = on_server(&installed);
            let states = installed.keys().map(|number| (format!("Thing{number}.{GROUP}"), KindState::Synced));
            let states = BTreeMap::from_iter(states);
            eventually(&format!("seed {seed}: the copy has {expected:?}"), || {
                let copy = copy.lock().unwrap();
                let resources = installed.iter().map(|(number, version)| custom(*number, version));
                copy.objects == expected
                    && copy.states == states
                    && !copy.settled.is_empty()
                    && all.kinds().into_iter().map(|it| it.resource).eq(resources)
            });
            block_on(factory.stop(LONG)).unwrap();
            consumer.join().unwrap();
            let copy = copy.lock().unwrap();
            assert!(expected.values().all(|(uid, _)| !copy.deleted_uids.contains(uid)), "seed {seed}");
            assert_eq!(copy.settled.len(), 1, "seed {seed}");
        }
    });
}

#[test]
fn settled_follows_all_objects_and_events_are_followed_once() {
    on_runtime(|| {
        let served = serve_with(SimConfig::default(), "127.0.0.1:0", &["configmaps=300:400"]);
        let factory = factory(&served);
        let own = factory.informer_of::<MetadataOnly<DynamicObject>>(ConfigMap::resource());
        let all = follow(&factory, |_| true);
        assert!(matches!(block_on(all.settled(LONG)), Err(Error::NotSynced(_))), "it was never started");
        let (copy, consumer) = consume(&all);
        factory.start();
        block_on(all.settled(LONG)).unwrap();
        block_on(own.synced(LONG)).unwrap();

        assert_eq!(all.lister(&GroupKind::new("", "ConfigMap")).unwrap().len(), 300);
        assert!(all.kinds().iter().all(|followed| followed.state == KindState::Synced), "{all:?}");
        assert_eq!(all.kinds().iter().filter(|followed| followed.kind.kind() == "Event").count(), 1);
        eventually("the stream has settled", || !copy.lock().unwrap().settled.is_empty());
        let cached: usize = all.kinds().iter().map(|followed| all.lister(&followed.kind).unwrap().len()).sum();
        assert_eq!(copy.lock().unwrap().settled, [cached]);
        block_on(factory.stop(LONG)).unwrap();
        consumer.join().unwrap();
    });
}

#[test]
fn forbidden_kinds_cost_one_request_each_and_one_warning() {
    on_runtime(|| {
        let served = serve();
        for number in 100..120 {
            define(&served, number, &["v1"]);
            served.with(|server, _| server.inject(Fault::fail(403).resource(&format!("thing{number}s")).always()));
        }
        assert_eq!(warnings_with("Thing100"), [""; 0]);
        let requests = Log::default();
        let factory = fast_factory(&served, LONG, &requests);
        let all = follow(&factory, |resource| resource.group == GROUP || resource.plural == "secrets");
        factory.start();
        block_on(all.settled(LONG)).unwrap();
        block_on(factory.synced(LONG)).unwrap();

        assert_eq!(all.kinds().iter().filter(|followed| followed.state == KindState::Forbidden).count(), 20);
        assert!(all.lister(&GroupKind::new(GROUP, "Thing100")).is_none());
        // Ten backoffs of an ordinary informer.
        thread::sleep(Duration::from_millis(50));
        let count = requests.len();
        thread::sleep(Duration::from_millis(300));
        assert_eq!(requests.len(), count);
        assert_eq!(warnings_with("20 of 21 kinds are forbidden, including Thing100").len(), 1);
        assert_eq!(warnings_with("thing100s"), [""; 0]);
        block_on(factory.stop(LONG)).unwrap();
    });
}

#[test]
fn eight_first_lists_run_at_once_and_a_drop_stops_them() {
    on_runtime(|| {
        let served = serve();
        served.with(|server, _| server.inject(Fault::delay(100 * LONG).always()));
        let requests = Log::default();
        let factory = fast_factory(&served, LONG, &requests);
        factory.start();
        let all = follow(&factory, |_| true);
        requests.wait_for(8);
        assert!(
            matches!(block_on(all.settled(Duration::from_millis(200))), Err(Error::NotSynced(all)) if all.len() == 8)
        );
        assert_eq!(requests.len(), 8);
        drop(all);
        eventually("the requests have ended", || served.with(|server, _| server.open_calls()) == 0);
        block_on(factory.stop(STOP)).unwrap();
    });
}

#[test]
fn kinds_that_fail_with_500_do_not_delay_the_others() {
    on_runtime(|| {
        let served = serve();
        // The log is shared, and another test asserts that its kinds are not in it.
        for number in 300..330 {
            define(&served, number, &["v1"]);
            served.with(|server, _| server.inject(Fault::fail(500).resource(&format!("thing{number}s")).always()));
        }
        define(&served, 400, &["v1"]);
        let factory = fast_factory(&served, LONG, &Log::default());
        let all = follow(&factory, |resource| resource.group == GROUP);
        factory.start();
        eventually("the last kind has synced", || all.lister(&GroupKind::new(GROUP, "Thing400")).is_some());
        assert!(all.kinds().iter().any(|it| it.kind.kind() == "Thing323" && it.state == KindState::Listing));
        block_on(factory.stop(LONG)).unwrap();
    });
}

#[test]
fn version_changes_beside_a_failing_one_only_if_the_present_one_is_not_served() {
    on_runtime(|| {
        let served_versions = Arc::new(Mutex::new(vec!["v1"]));
        let shared = Arc::clone(&served_versions);
        let server = Script::start(move |request| {
            let entry = json!({"resource": "things", "responseKind": {"kind": "Thing"}, "verbs": ["list", "watch"]});
            let mut versions =
                Vec::from_iter(shared.lock().unwrap().iter().map(|it| json!({"version": it, "resources": [entry]})));
            versions.push(json!({"version": "v0", "freshness": "Stale"}));
            let body = match request.split([' ', '?']).nth(1).unwrap() {
                "/api" => json!({}),
                "/apis" => json!({"items": [{"metadata": {"name": GROUP}, "versions": versions}]}),
                _ if request.contains("watch=") => return Reply::Silence,
                _ => json!({"metadata": {"resourceVersion": "1"}, "items": []}),
            };
            Reply::Respond(200, body.to_string())
        });
        let factory = scripted_factory(&server);
        let all = follow(&factory, |_| true);
        factory.start();
        block_on(all.settled(LONG)).unwrap();

        *served_versions.lock().unwrap() = vec!["v2", "v1"];
        let discoveries = || server.requests().iter().filter(|request| request.contains("/apis ")).count();
        let before = discoveries();
        eventually("discovery has run again", || discoveries() > before + 3);
        assert_eq!(all.kinds()[0].resource.version, "v1");
        *served_versions.lock().unwrap() = vec!["v2"];
        eventually("v2 is followed", || all.kinds()[0].resource.version == "v2");
        block_on(factory.stop(LONG)).unwrap();
    });
}

/// A server with one kind, whose lists and watches in v2 are behind those in v1. Each list in v2 just misses a new object.
struct LaggingSuccessor {
    preferred: &'static str,
    /// The name and the version of each object.
    current: BTreeMap<String, u64>,
    version: u64,
    /// The next list in v2 takes this.
    outdated: Option<BTreeMap<String, u64>>,
    /// The status of lists after the outdated one. With 404, the kind is not served, and its CRD is forbidden.
    refusal: Option<u16>,
    /// The refusal ends after so many requests.
    refusals_left: u32,
}

impl LaggingSuccessor {
    const LAG: Duration = Duration::from_millis(50);

    /// Since the outdated list, each object was created, changed, deleted or left alone.
    fn generate(seed: u64) -> Self {
        let mut rng = Rng::new(seed);
        let mut current = BTreeMap::new();
        let mut outdated = BTreeMap::new();
        for name in ["a", "b", "c", "d"].into_iter().take(1 + rng.below(4) as usize) {
            let (before, after) =
                [(None, Some(2)), (Some(1), Some(2)), (Some(1), None), (Some(1), Some(1))][rng.below(4) as usize];
            outdated.extend(before.map(|version| (name.to_string(), version)));
            current.extend(after.map(|version| (name.to_string(), version)));
        }
        let refusal = [None, Some(403), Some(404)][seed as usize % 3];
        LaggingSuccessor { preferred: "v1", current, version: 2, outdated: Some(outdated), refusal, refusals_left: 8 }
    }

    fn object(name: &str, version: u64) -> serde_json::Value {
        json!({"metadata": {"name": name, "uid": name, "resourceVersion": version.to_string()}})
    }

    fn list(version: u64, objects: &BTreeMap<String, u64>) -> serde_json::Value {
        let items = Vec::from_iter(objects.iter().map(|(name, version)| Self::object(name, *version)));
        json!({"metadata": {"resourceVersion": version.to_string()}, "items": items})
    }

    /// The follower's discovery does not notice a refusal, as if its interval were long.
    fn respond(&mut self, path: &str, is_discovery: bool) -> (u16, serde_json::Value) {
        let refusal = self.refusal.filter(|_| !is_discovery && self.outdated.is_none() && self.refusals_left > 0);
        self.refusals_left -= u32::from(refusal.is_some());
        match (path, refusal) {
            ("/api", _) => (200, json!({})),
            ("/apis", Some(404)) => (200, json!({"kind": "APIGroupList", "groups": []})),
            ("/apis", _) => {
                let entry =
                    json!({"resource": "things", "responseKind": {"kind": "Thing"}, "verbs": ["list", "watch"]});
                let version = json!({"version": self.preferred, "resources": [entry]});
                (200, json!({"items": [{"metadata": {"name": GROUP}, "versions": [version]}]}))
            }
            _ if path.contains("customresourcedefinitions") => (403, json!({})),
            (_, Some(code)) => (code, json!({})),
            _ if !path.ends_with("/v2/things") => (200, Self::list(self.version, &self.current)),
            _ if let Some(outdated) = self.outdated.take() => (200, Self::list(1, &outdated)),
            _ => {
                let list = Self::list(self.version, &self.current);
                self.create();
                (200, list)
            }
        }
    }

    fn create(&mut self) {
        self.version += 1;
        self.current.insert(format!("new{}", self.version), self.version);
    }

    /// Sends the objects that lists have missed, until the client closes.
    fn watch(state: &Mutex<Self>, stream: &mut std::net::TcpStream, after: u64, lag: Duration) -> std::io::Result<()> {
        use std::io::{ErrorKind, Read, Write};
        let mut sent = after.max(2);
        stream.write_all(b"HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\n")?;
        stream.set_read_timeout(Some(lag))?;
        while stream.read(&mut [0]).is_err_and(|it| matches!(it.kind(), ErrorKind::WouldBlock | ErrorKind::TimedOut)) {
            while sent < state.lock().unwrap().version {
                sent += 1;
                let event = json!({"type": "ADDED", "object": Self::object(&format!("new{sent}"), sent)}).to_string();
                stream.write_all(format!("{:x}\r\n{event}\n\r\n", event.len() + 1).as_bytes())?;
            }
        }
        Ok(())
    }

    fn serve(state: Arc<Mutex<Self>>) -> Script {
        Script::start(move |request| {
            let path = request.split([' ', '?']).nth(1).unwrap();
            let lag = if path.ends_with("/v2/things") { Self::LAG } else { Duration::from_millis(1) };
            if request.contains("watch=") {
                let mut parameters = request.split([' ', '?', '&']);
                let after = parameters.find_map(|it| it.strip_prefix("resourceVersion=")?.parse().ok()).unwrap();
                let state = Arc::clone(&state);
                return Reply::talk(move |stream| _ = Self::watch(&state, stream, after, lag));
            }
            let (code, body) = state.lock().unwrap().respond(path, request.contains("APIGroupDiscoveryList"));
            thread::sleep(lag);
            Reply::Respond(code, body.to_string())
        })
    }
}

#[test]
fn change_of_the_version_delivers_nothing_older_than_the_consumer_has() {
    on_runtime(|| {
        for seed in test_support::seeds(6) {
            let state = Arc::new(Mutex::new(LaggingSuccessor::generate(seed)));
            let server = LaggingSuccessor::serve(Arc::clone(&state));
            let factory = scripted_factory(&server);
            let all = follow(&factory, |_| true);
            let (copy, consumer) = consume(&all);
            factory.start();
            eventually("the stream has settled", || !copy.lock().unwrap().settled.is_empty());

            state.lock().unwrap().preferred = "v2";
            eventually("v2 is followed", || all.kinds().iter().any(|it| it.resource.version == "v2"));
            let stored = || {
                let objects = state.lock().unwrap().current.clone();
                BTreeSet::from_iter(objects.into_iter().map(|(uid, version)| (uid, version.to_string())))
            };
            eventually("the copy has every object", || {
                let objects = BTreeSet::from_iter(copy.lock().unwrap().objects.values().cloned());
                objects == stored() && objects.iter().any(|(uid, _)| uid.starts_with("new"))
            });
            // A wrong event would follow within the lag.
            thread::sleep(2 * LaggingSuccessor::LAG);
            block_on(factory.stop(LONG)).unwrap();
            consumer.join().unwrap();

            let copy = copy.lock().unwrap();
            assert_eq!(copy.deleted_uids, BTreeSet::new(), "seed {seed}");
            assert!(copy.history.iter().all(|it| stored().contains(it)), "seed {seed}: {:?}", copy.history);
        }
    });
}

#[test]
fn old_version_delivers_again_while_the_catch_up_of_the_new_one_fails() {
    on_runtime(|| {
        let state = LaggingSuccessor { refusal: Some(429), refusals_left: u32::MAX, ..LaggingSuccessor::generate(0) };
        let state = Arc::new(Mutex::new(state));
        let server = LaggingSuccessor::serve(Arc::clone(&state));
        let factory = scripted_factory(&server);
        let all = follow(&factory, |_| true);
        let (copy, consumer) = consume(&all);
        factory.start();
        eventually("the stream has settled", || !copy.lock().unwrap().settled.is_empty());

        state.lock().unwrap().preferred = "v2";
        eventually("the catch-up is refused", || state.lock().unwrap().refusals_left < u32::MAX);
        state.lock().unwrap().create();
        eventually("the new object arrives", || copy.lock().unwrap().objects.values().any(|(uid, _)| uid == "new3"));
        assert_eq!(all.kinds()[0].resource.version, "v1");

        state.lock().unwrap().refusal = None;
        eventually("v2 is followed", || all.kinds()[0].resource.version == "v2");
        block_on(factory.stop(LONG)).unwrap();
        consumer.join().unwrap();
        assert_eq!(copy.lock().unwrap().deleted_uids, BTreeSet::new());
    });
}

#[test]
fn stop_does_not_wait_for_discovery() {
    on_runtime(|| {
        let server = Script::start(|_| Reply::Silence);
        let factory = factory_of(&server.url());
        let all = follow(&factory, |_| true);
        factory.start();
        eventually("discovery has begun", || !server.requests().is_empty());
        block_on(factory.stop(LONG)).unwrap();
        assert!(matches!(block_on(all.settled(LONG)), Err(Error::Stopped)));
    });
}

#[test]
fn informer_settles_at_its_sync_or_its_first_refusal() {
    on_runtime(|| {
        for (code, is_refusal) in [(401, true), (403, true), (404, true), (429, false), (500, false), (503, false)] {
            let served = serve();
            let fault = if is_refusal { Fault::fail(code).always() } else { Fault::fail(code) };
            served.with(|server, _| server.inject(fault));
            let factory = factory(&served);
            let maps = factory.informer_with(paged::<ConfigMap>());
            factory.start();
            assert_eq!(block_on(maps.settled(100 * LONG)).is_err(), is_refusal, "{code}");
            assert_eq!(maps.has_synced(), !is_refusal, "{code}");
            block_on(factory.stop(LONG)).unwrap();
        }
    });
}
