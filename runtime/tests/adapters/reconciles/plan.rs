//! `Manager::plan` on every runtime. The real-server suite covers how the server treats dry runs.

use super::super::adapter::{ManagerError, Plan, Readiness, Rollout};
use super::*;
use informer_runtime::operators::leader::LEASES;

const EVENTS: Resource = Resource::namespaced("events.k8s.io", "v1", "events", "Event");

impl Cluster {
    /// A client of its own, because a plan leaves its client unable to write.
    fn new_client(&self) -> Client {
        Client::connect(Config::from_url(&self.served.url()).unwrap()).unwrap()
    }

    fn new_manager(&self, options: ManagerOptions) -> Manager {
        Manager::new(self.new_client(), options.handle_signals(false)).unwrap()
    }

    fn writes(&self) -> u64 {
        self.served.with(|server, _| server.client_writes())
    }

    fn count(&self, resource: Resource) -> usize {
        let api = self.factory.client().api_of::<DynamicObject>(resource);
        background!(wait!(api.list("", &ListOptions::default()))).join().unwrap().unwrap().items.len()
    }

    /// Runs a release until it has applied the child of each of these widgets.
    fn install(&self, value: &'static str, widgets: &[&str]) {
        for name in widgets {
            self.put::<Widget>(name, json!({}));
        }
        let manager = self.new_manager(ManagerOptions::new());
        let maps = manager.factory().informer_of(ConfigMap::resource());
        let log = start_release(manager.factory().informer(), &maps, value);
        let handle = manager.handle();
        let run = background!(wait!(manager.run()));
        until(|| distinct(&log).len() == widgets.len());
        handle.stop();
        run.join().unwrap().unwrap();
    }
}

fn plan(manager: Manager) -> Plan {
    let plan = background!(wait!(manager.plan())).join().unwrap().unwrap();
    test_support::recording::record_plan(&plan);
    plan
}

fn child(name: &str, value: &str) -> Value {
    json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name}, "data": {"v": value}})
}

#[derive(Default, serde::Deserialize, serde::Serialize)]
struct Fields {
    release: Option<String>,
}

/// Gives each widget a ConfigMap with `value`, and logs the reconciles that succeed.
fn start_release(widgets: Informer<Widget>, maps: &Informer<DynamicObject>, value: &'static str) -> Log {
    let reconciles = Log::default();
    let log = reconciles.clone();
    let controller = Controller::new(widgets).field_manager("test").manages(maps).supports_plan();
    let reconciler = controller.reconcile(move |widget, cx| {
        let log = log.clone();
        reconcile!({
            let key = widget.key().to_key();
            let map = wait!(cx.apply_child(&widget, child(key.name(), value)))?;
            assert_eq!(map.parse::<ConfigMap>()?.text(), value);
            cx.report(&widget, |fields: &mut Fields| fields.release = Some(value.into()))?;
            log.add(if cx.is_plan() && map.was_changed() { format!("{key} would change") } else { key.to_string() });
            Ok(End::complete())
        })
    });
    reconciler.owns_status().start();
    reconciles
}

#[test]
fn plan_covers_all_shards_and_namespaces_without_a_lease_task_or_event() {
    with_cluster(|cluster| {
        cluster.install("1", &["a", "b"]);
        cluster.put::<Widget>("c", json!({}));
        let writes = cluster.writes();

        let mut manager = cluster.new_manager(ManagerOptions::new().leader_election(LeaderElection::new("leader")));
        let spec = InformerSpec::<DynamicObject>::of(ConfigMap::resource());
        let (maps, _) = manager.factory().multi_namespace(spec, ["ns", "other"]).unwrap();
        let logs = Arc::new(std::sync::Mutex::new(Vec::new()));
        let shard_logs = Arc::clone(&logs);
        let setup = move |widgets, _| shard_logs.lock().unwrap().push(start_release(widgets, &maps, "2"));
        manager.sharded(Sharding::new("shards", 4), InformerSpec::new, setup).unwrap();
        let events = manager.factory().client().event_recorder("test");
        Controller::new(manager.factory().informer::<Widget>()).supports_plan().start(move |key, cx| {
            events.normal(&cx.get(&key).unwrap(), "Seen", "Look", "");
            reconcile!(Ok(Outcome::requeue_after(Duration::from_millis(1))))
        });
        let tasks = Log::default();
        for when in [RunWhen::BeforeSync, RunWhen::AfterSync, RunWhen::Leader] {
            tasks::add_logging_task(&manager, "task", when, &tasks);
        }

        let plan = plan(manager);
        let expected = "\
Widget ns/a, ns/b
  change ConfigMap <name>: data.v
  status: release
Widget ns/c
  create ConfigMap c
  status: conditions[Ready], observedGeneration, release
Plan for 3 parents: 1 to create, 2 to change; no workload restarts.";
        assert_eq!(plan.to_string(), expected);
        assert_eq!(plan.exit_code(), 2);
        let mut reconciles: Vec<_> = logs.lock().unwrap().iter().flat_map(Log::lines).collect();
        reconciles.sort();
        assert_eq!(reconciles, ["a", "b", "c"].map(|name| format!("ns/{name} would change")));
        assert_eq!(tasks.lines(), [""; 0]);
        assert_eq!(cluster.writes(), writes);
        assert_eq!(cluster.count(LEASES), 0);
        assert_eq!(cluster.count(EVENTS), 0);
    });
}

#[test]
fn plan_without_changes_sends_no_request_and_its_client_never_writes_again() {
    with_cluster(|cluster| {
        cluster.install("1", &["a", "b"]);
        let requests = Log::default();
        let log = requests.clone();
        let client = cluster.new_client();
        let counted = client.with_request_hook(Arc::new(move |report| log.add(report.method)));
        let manager = Manager::new(counted, ManagerOptions::new().handle_signals(false)).unwrap();
        start_release(manager.factory().informer(), &manager.factory().informer_of(ConfigMap::resource()), "1");

        let plan = plan(manager);
        assert_eq!(plan.to_string(), "Plan for 2 parents: no changes.");
        assert_eq!(plan.exit_code(), 0);
        assert_eq!(requests.lines(), [""; 0]);

        let create = background!(wait!(client.api::<ConfigMap>().create("ns", &ConfigMap::new("late", ""))));
        let error = create.join().unwrap().unwrap_err();
        assert!(error.is_not_sent() && error.to_string().contains("connect a new client"), "{error}");
    });
}

#[test]
fn plan_is_incomplete_for_each_parent_or_controller_that_it_cannot_judge() {
    with_cluster(|cluster| {
        for name in ["early", "fails", "fine", "panics"] {
            cluster.site(name, "10.0.0.1");
        }
        cluster.site("undecodable", "x");
        let finalized = json!({"metadata": {"finalizers": ["example.com/a"]}, "spec": {"addr": "10.0.0.1"}});
        cluster.put::<Site>("terminating", finalized);
        let sites = cluster.factory.client().api::<Widget>();
        let delete = background!(wait!(sites.delete(&Key::new("ns", "terminating"), DeleteOptions::default())));
        assert!(!delete.join().unwrap().unwrap().is_gone());

        let manager = cluster.new_manager(ManagerOptions::new());
        let sites = manager.factory().informer::<Site>();
        let maps = manager.factory().informer::<ConfigMap>();
        let reconciles = Log::default();
        let log = reconciles.clone();
        Controller::new(sites.clone()).named("billing").start(move |_, _| {
            log.add("billing");
            reconcile!(Ok(Outcome::done()))
        });
        let log = reconciles.clone();
        let controller = Controller::new(sites).named("sites").field_manager("test").manages(&maps).supports_plan();
        let reconciler = controller.reconcile(move |site, _| {
            log.add(site.key().name());
            reconcile!(match site.key().name() {
                "early" => Ok(End::waiting("NoInput", "it is missing")),
                "fails" => Err("no quota".into()),
                "panics" => std::panic::resume_unwind(Box::new("on purpose")),
                _ => Ok(End::complete()),
            })
        });
        reconciler.without_status().start();

        let plan = plan(manager);
        let expected = "\
Operator
  incomplete: controller billing did not run, because it does not call supports_plan()
Widget ns/early
  incomplete: the reconciler waits (NoInput): it is missing
Widget ns/fails
  incomplete: the reconcile of controller sites failed: no quota
Widget ns/panics
  incomplete: the reconcile of controller sites panicked: on purpose
Widget ns/undecodable
  incomplete: the object cannot be decoded; the log names the field
INCOMPLETE plan for 4 parents: no changes found.";
        assert_eq!(plan.to_string(), expected);
        assert_eq!(plan.exit_code(), 3);
        assert_eq!(distinct(&reconciles), ["early", "fails", "fine", "panics"]);
        assert_eq!(reconciles.len(), 4, "nothing is retried");
    });
}

#[test]
fn plan_ignores_the_rollout_and_counts_changed_children_as_ready() {
    with_cluster(|cluster| {
        cluster.install("1", &["a", "b", "held"]);
        let widgets = cluster.factory.client().api::<Widget>();
        let hold = json!({"metadata": {"annotations": {"informer-rollout": "hold"}}});
        background!(wait!(widgets.merge_patch(&Key::new("ns", "held"), &hold))).join().unwrap().unwrap();
        let writes = cluster.writes();

        let manager = cluster.new_manager(ManagerOptions::new());
        Controller::new(manager.factory().informer::<Widget>())
            .field_manager("test")
            .manages(&manager.factory().informer_of::<DynamicObject>(ConfigMap::resource()))
            .ready_when(ConfigMap::resource(), |_| Readiness::in_progress("Never", ""))
            .rollout(Rollout::new("2").max_parents(1))
            .supports_plan()
            .reconcile(|widget, cx| {
                reconcile!({
                    let key = widget.key().to_key();
                    if wait!(cx.may_roll_out(&widget))?
                        && wait!(cx.apply_child(&widget, child(key.name(), "2")))?.readiness()?.is_ready()
                    {
                        wait!(cx.apply_child(&widget, child(&format!("{}-next", key.name()), "2")))?;
                        return Ok(End::complete());
                    }
                    Ok(End::waiting("NotReady", "the first child is not ready"))
                })
            })
            .without_status()
            .start();

        let expected = "\
Widget ns/a, ns/b
  change ConfigMap <name>: data.v
  create ConfigMap <name>-next
Widget ns/held (held: its rollout waits until it is released)
  change ConfigMap held: data.v
  create ConfigMap held-next
Plan for 3 parents: 3 to create, 3 to change; no workload restarts.";
        assert_eq!(plan(manager).to_string(), expected);
        assert_eq!(cluster.writes(), writes);
    });
}

#[test]
fn plan_turns_writes_of_any_client_in_a_reconcile_into_dry_runs() {
    with_cluster(|cluster| {
        cluster.put::<Widget>("a", json!({}));
        let manager = cluster.new_manager(ManagerOptions::new());
        let unrelated = cluster.new_client();
        Controller::new(manager.factory().informer::<Widget>()).supports_plan().start(move |key, cx| {
            let unrelated = unrelated.clone();
            reconcile!({
                wait!(cx.client().api::<Widget>().add_finalizer(&cx.get(&key).unwrap(), "example.com/a"))?;
                wait!(unrelated.api::<ConfigMap>().create("ns", &ConfigMap::new("new", "")))?;
                let events = unrelated.event_recorder("test");
                events.normal(&cx.get(&key).unwrap(), "Seen", "Look", "");
                assert!(wait!(events.flush(HOUR)));
                Ok(Outcome::done())
            })
        });
        let writes = cluster.writes();
        let expected = "\
Widget ns/a
  create ConfigMap new
  change Widget a: metadata.finalizers
Plan for 1 parent: 1 to create, 1 to change; no workload restarts.";
        assert_eq!(plan(manager).to_string(), expected);
        assert_eq!(cluster.writes(), writes);
        assert_eq!(cluster.count(EVENTS), 0);
    });
}

#[test]
fn plan_is_incomplete_if_a_dry_run_gets_no_response_and_the_error_is_ignored() {
    with_cluster(|cluster| {
        cluster.put::<Widget>("a", json!({}));
        cluster.inject(Fault::delay(HOUR).method("POST").always());
        let manager = cluster.new_manager(ManagerOptions::new());
        Controller::new(manager.factory().informer::<Widget>()).supports_plan().start(|_, cx| {
            let maps = cx.client().timeout(Duration::from_millis(50)).api::<ConfigMap>();
            reconcile!({
                assert!(wait!(maps.create("ns", &ConfigMap::new("new", ""))).is_err());
                Ok(Outcome::done())
            })
        });
        let plan = plan(manager).to_string();
        assert!(
            plan.contains("incomplete: cannot plan the create of ConfigMap ns/new: no response arrived\n"),
            "{plan}"
        );
    });
}

#[test]
fn plan_that_is_stopped_is_incomplete() {
    with_cluster(|cluster| {
        let manager = cluster.new_manager(ManagerOptions::new());
        manager.handle().stop();
        let plan = plan(manager);
        assert!(plan.to_string().contains("stopped before the plan was finished"), "{plan}");
        assert_eq!(plan.exit_code(), 3);
    });
}

#[test]
fn plan_names_a_missing_kind_of_a_sharded_controller_once() {
    for (resource, kind) in [("widgets", Widget::resource()), ("configmaps", ConfigMap::resource())] {
        with_cluster(move |cluster| {
            cluster.put::<Widget>("a", json!({}));
            cluster.inject(Fault::fail(403).resource(resource).always());
            let mut manager = cluster.new_manager(ManagerOptions::new());
            let setup = |widgets, _| {
                let controller = Controller::<Widget>::new(widgets).named("widgets").field_manager("test");
                controller
                    .manages_kind::<ConfigMap>()
                    .supports_plan()
                    .reconcile(|_, _| reconcile!(Err("it ran".into())))
                    .owns_status()
                    .start();
            };
            manager.sharded(Sharding::new("shards", 3), InformerSpec::new, setup).unwrap();
            let expected = format!(
                "\
Operator
  incomplete: cannot list {kind} (kind {}): 403 Forbidden; grant list and watch for the whole cluster
  incomplete: controller widgets did not run, because it needs {kind}
INCOMPLETE plan for 0 parents: no changes found.",
                kind.kind
            );
            assert_eq!(plan(manager).to_string(), expected);
        });
    }
}

#[test]
fn plan_lists_no_change_that_is_based_on_the_empty_cache_of_a_missing_kind() {
    with_cluster(|cluster| {
        cluster.put::<Widget>("a", json!({}));
        cluster.inject(Fault::fail(404).resource("configmaps").always());
        let manager = cluster.new_manager(ManagerOptions::new());
        let spec = InformerSpec::<DynamicObject>::of(ConfigMap::resource());
        let maps = manager.factory().multi_namespace(spec, ["ns", "other"]).unwrap().0.lister();
        Controller::new(manager.factory().informer::<Widget>()).supports_plan().start(move |key, cx| {
            let is_configured = maps.get(&key).is_some();
            reconcile!({
                if !is_configured {
                    _ = wait!(cx.client().api::<Widget>().delete(&key, DeleteOptions::default()))?;
                }
                Ok(Outcome::done())
            })
        });
        let plan = plan(manager);
        assert!(!plan.has_changes(), "{plan}");
        for reason in ["cannot list configmaps (kind ConfigMap): 404 NotFound", "it read the cache of configmaps"] {
            assert!(plan.to_string().contains(reason), "{plan}");
        }
    });
}

#[test]
fn plan_prunes_for_a_parent_without_a_generation_that_has_a_placeholder_version() {
    with_cluster(|cluster| {
        cluster.put::<ConfigMap>("parent", json!({}));
        let start = |manager: &Manager, name: &'static str| {
            let maps = InformerSpec::<DynamicObject>::of(ConfigMap::resource());
            let parents = InformerSpec::<ConfigMap>::new().fields(&"metadata.name=parent".parse().unwrap());
            let controller = Controller::new(manager.factory().informer_with(parents)).field_manager("test");
            let controller = controller.manages(&manager.factory().informer_with(maps)).supports_plan();
            let reconciler = controller.reconcile(move |parent, cx| {
                reconcile!({
                    assert_eq!(parent.metadata().generation(), None);
                    assert_eq!(parent.version().as_str().starts_with("planned-"), cx.is_plan());
                    wait!(cx.apply_child(&parent, child(name, "1")))?;
                    Ok(End::complete())
                })
            });
            // Each release adds a finalizer of its own.
            reconciler.finalizer(&format!("example.com/{name}"), |_, _| reconcile!(Ok(End::complete()))).start();
        };
        let manager = cluster.new_manager(ManagerOptions::new());
        start(&manager, "old");
        let handle = manager.handle();
        let run = background!(wait!(manager.run()));
        until(|| cluster.count(ConfigMap::resource()) == 2);
        handle.stop();
        run.join().unwrap().unwrap();

        let manager = cluster.new_manager(ManagerOptions::new());
        start(&manager, "new");
        let plan = plan(manager);
        assert!(plan.is_complete() && plan.to_string().contains("delete ConfigMap old\n"), "{plan}");
    });
}

#[test]
fn plan_fails_if_a_cache_does_not_sync() {
    with_cluster(|cluster| {
        cluster.inject(Fault::fail(500).resource("widgets").always());
        let manager = cluster.new_manager(ManagerOptions::new().sync_timeout(Duration::from_millis(50)));
        manager.factory().informer::<Widget>();
        let result = background!(wait!(manager.plan())).join().unwrap();
        assert!(matches!(result, Err(ManagerError::NotSynced(_))), "{result:?}");
    });
}

#[test]
fn plan_of_updates_from_a_partial_type_shows_only_the_edited_fields() {
    #[derive(serde::Deserialize, serde::Serialize)]
    struct Labelled {
        metadata: informer_core::LossyObjectMeta,
    }
    informer_core::impl_object!(Labelled, ConfigMap::resource(), informer_core::LossyObjectMeta);

    with_cluster(|cluster| {
        cluster.install("1", &["a"]);
        let writes = cluster.writes();
        let manager = cluster.new_manager(ManagerOptions::new());
        Controller::new(manager.factory().informer::<Widget>()).supports_plan().start(|key, cx| {
            reconcile!({
                let maps = cx.client().api::<Labelled>();
                let mut map = wait!(maps.get(&key))?;
                // The second update has the version that the first dry run has returned.
                for finalizer in ["example.com/a", "example.com/b"] {
                    map.metadata.finalizers.push(finalizer.into());
                    map = wait!(maps.update(&key, &map))?;
                }
                Ok(Outcome::done())
            })
        });
        let plan = plan(manager).to_string();
        assert!(plan.contains("change ConfigMap a: metadata.finalizers\n") && !plan.contains(" data"), "{plan}");
        assert_eq!(cluster.writes(), writes);
    });
}
