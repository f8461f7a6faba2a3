//! A plan never writes, whatever its reconciler sends.

use super::*;
use informer_blocking::MetadataOnly;
use informer_blocking::monitoring::Verb;
use informer_blocking::requests::{Operation, PropagationPolicy};

const ACCOUNTS: Resource = Resource::namespaced("", "v1", "serviceaccounts", "ServiceAccount");
const EVENTS: Resource = Resource::namespaced("", "v1", "events", "Event");
const LEASES: Resource = Resource::namespaced("coordination.k8s.io", "v1", "leases", "Lease");

fn key(name: &str) -> Key {
    Key::new("verbs", name)
}

/// Sends each verb that has a dry run, to an object that is named after it.
fn send_dry_runs(cx: &Context<DynamicObject>) -> Result<(), Error> {
    let client = cx.client();
    let maps = client.api_of::<DynamicObject>(CONFIG_MAPS);
    let data = json!({"data": {"v": "new"}});
    maps.create("verbs", &object(&CONFIG_MAPS, "create", data.clone()))?;
    maps.create("verbs", &json!({"metadata": {"generateName": "generated-"}}))?;
    maps.update(&key("update"), &object(&CONFIG_MAPS, "update", data.clone()))?;
    maps.force().apply(&key("apply"), &data)?;
    maps.merge_patch(&key("merge"), &data)?;
    maps.dry_run().merge_patch(&key("dry-run"), &data)?;
    maps.strategic_merge_patch(&key("strategic"), &data)?;
    maps.json_patch(&key("json"), &json!([{"op": "replace", "path": "/data/v", "value": "new"}]))?;
    client.api_of::<MetadataOnly<DynamicObject>>(CONFIG_MAPS).merge_patch(&key("metadata"), &data)?;
    assert!(!maps.delete(&key("delete"), DeleteOptions::default())?.is_gone());
    assert!(!maps.delete(&key("delete-body"), PropagationPolicy::Foreground)?.is_gone());
    let collected = ListOptions::default().labels("name=collection".parse().unwrap());
    maps.delete_collection("verbs", &collected, PropagationPolicy::Background)?;

    let pods = client.api_of::<DynamicObject>(PODS);
    pods.evict(&key("evict"), DeleteOptions::default())?;
    let eviction =
        json!({"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": "evict-body"}, "deleteOptions": {}});
    pods.create_subresource::<Value>(&key("evict-body"), "eviction", &eviction)?;

    let sites = client.api_of::<DynamicObject>(SITES);
    let site = cx.get(&key("web")).unwrap();
    let mut status: Value = site.parse().unwrap();
    status["status"] = json!({"updated": true});
    sites.update_status(&key("web"), &status)?;
    sites.merge_patch_status(&key("web"), &json!({"status": {"merged": true}}))?;
    sites.apply_status(&key("web"), &json!({"status": {"applied": true}}))?;
    sites.add_finalizer(&site, "plan.test/new")?;
    sites.remove_finalizer(&cx.get(&key("finalized")).unwrap(), "plan.test/old")?;
    sites.scale(&key("scaled"), 3)?;
    client.event_recorder("test").normal(&site, "Planned", "Plan", "");
    Ok(())
}

fn send_refused(client: &Client) {
    let raw = |verb, target: &str| client.execute(Operation::raw(verb, target).unwrap().with_json(&json!({})).unwrap());
    let token = client.api_of::<DynamicObject>(ACCOUNTS).create_subresource::<Value>(&key("pods"), "token", &json!({}));
    for error in [
        raw(Verb::Delete, "/api/v1/namespaces/verbs/configmaps/raw?dryRun=All").unwrap_err(),
        raw(Verb::Get, "/api/v1/namespaces/verbs/pods/evict/proxy/flush").unwrap_err(),
        token.unwrap_err(),
    ] {
        assert!(error.is_not_sent() && error.to_string().contains("a plan never writes"), "{error}");
    }
}

#[test]
#[ignore = "needs kube-apiserver"]
fn no_verb_changes_anything_and_each_is_listed() {
    let scene = Scene::new("verbs");
    let maps = "update apply merge dry-run strategic json metadata delete delete-body collection raw clone";
    for name in maps.split(' ') {
        scene.create(&CONFIG_MAPS, name, json!({"metadata": {"labels": {"name": name}}, "data": {"v": "old"}}));
    }
    scene.create(&ACCOUNTS, "pods", json!({}));
    for name in ["evict", "evict-body"] {
        let spec = json!({"serviceAccountName": "pods", "containers": [{"name": "app", "image": "app"}]});
        scene.create(&PODS, name, json!({"spec": spec}));
    }
    scene.create(&SITES, "web", json!({"spec": {}}));
    scene.create(&SITES, "scaled", json!({"spec": {"replicas": 1}}));
    scene.create(&SITES, "finalized", json!({"metadata": {"finalizers": ["plan.test/old"]}}));
    let snapshot = || {
        let mut objects = scene.snapshot(&[CONFIG_MAPS, SITES, EVENTS, LEASES]);
        // Another test may be marking Pods as ready.
        let pods = scene.snapshot(&[PODS]).into_iter();
        objects.extend(pods.map(|(name, pod)| (name, pod["metadata"]["deletionTimestamp"].clone())));
        objects
    };
    let before = snapshot();

    let mut config = cluster().config();
    config.namespace = "verbs".into();
    let client = Client::connect(config).unwrap();
    let early_clone = client.clone();
    let options = ManagerOptions::new().handle_signals(false).leader_election(LeaderElection::new("leader"));
    let manager = Manager::new(client, options).unwrap();
    let controller = Controller::new(scene.informer(&manager, &SITES)).field_manager("test").supports_plan();
    controller.start(move |parent, cx| {
        if parent.name() == "web" {
            send_dry_runs(&cx)?;
            send_refused(&cx.client());
            // On its own thread, nothing but the client knows of the plan.
            let maps = early_clone.api_of::<DynamicObject>(CONFIG_MAPS);
            let delete = std::thread::spawn(move || maps.delete(&key("clone"), PropagationPolicy::Background));
            assert!(!delete.join().unwrap()?.is_gone());
        }
        Ok(Outcome::done())
    });
    let plan = manager.plan().unwrap();

    assert_eq!(snapshot(), before);
    let expected = "\
Operator
  delete ConfigMap verbs/clone
Site verbs/web
  change ConfigMap apply: data.v
  delete ConfigMap collection
  create ConfigMap create
  delete ConfigMap delete
  delete ConfigMap delete-body
  create ConfigMap generated-*
  change ConfigMap json: data.v
  change ConfigMap merge: data.v
  change ConfigMap metadata: data.v
  change ConfigMap strategic: data.v
  change ConfigMap update: data.v, metadata.labels.name
  delete Pod evict (stops Pods)
    image of app: app -> (none)
  delete Pod evict-body (stops Pods)
    image of app: app -> (none)
  change Site finalized: metadata.finalizers
  change Site scaled: spec.replicas
    replicas: 1 -> 3
  change Site web: metadata.finalizers
  status: applied, merged, updated
  incomplete: DELETE /api/v1/namespaces/verbs/configmaps/raw was not sent: a raw request cannot be turned into a dry run
  incomplete: GET /api/v1/namespaces/verbs/pods/evict/proxy/flush was not sent: a raw request cannot be turned into a dry run
  incomplete: POST /api/v1/namespaces/verbs/serviceaccounts/pods/token was not sent: this subresource has no dry run
INCOMPLETE plan for 3 parents: 2 to create, 9 to change, 6 to delete; 2 workloads stop.";
    assert_eq!(plan.to_string(), expected, "{plan}");
}

#[test]
#[ignore = "needs kube-apiserver"]
fn write_that_depends_on_an_earlier_one_is_incomplete_even_if_its_error_is_ignored() {
    let scene = Scene::new("dependent");
    scene.create(&SITES, "web", json!({}));
    let manager =
        Manager::new(Client::connect(cluster().config()).unwrap(), ManagerOptions::new().handle_signals(false));
    let manager = manager.unwrap();
    Controller::new(scene.informer(&manager, &SITES)).supports_plan().start(|_, cx| {
        let maps = cx.client().api_of::<DynamicObject>(CONFIG_MAPS);
        let missing = maps.delete(&Key::new("dependent", "missing"), DeleteOptions::default());
        assert!(missing.unwrap_err().is_not_found());
        maps.create("dependent", &object(&CONFIG_MAPS, "new", json!({})))?;
        assert!(maps.merge_patch(&Key::new("dependent", "new"), &json!({})).unwrap_err().is_not_found());
        assert!(maps.create("not-yet", &object(&CONFIG_MAPS, "other", json!({}))).is_err());
        Ok(Outcome::done())
    });
    let expected = "\
Site dependent/web
  create ConfigMap new
  incomplete: cannot plan the create of ConfigMap not-yet/other: 404 NotFound: namespaces \"not-yet\" not found
  incomplete: cannot plan the patch of ConfigMap dependent/new: 404 NotFound: configmaps \"new\" not found
INCOMPLETE plan for 1 parent: 1 to create; no restarts found.";
    assert_eq!(manager.plan().unwrap().to_string(), expected);
}
