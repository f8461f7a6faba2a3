//! Children, tracked reads and status on every runtime. The real-server suite covers how the server treats them.

use super::*;
use std::panic::{AssertUnwindSafe, catch_unwind};

fn map(name: &str, value: &str) -> Value {
    json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name}, "data": {"v": value}})
}

impl Cluster {
    /// The names and values of the ConfigMaps on the server.
    fn maps(&self) -> String {
        let api = self.factory.client().api::<ConfigMap>();
        let list = background!(wait!(api.list("ns", &ListOptions::default()))).join().unwrap().unwrap();
        list.items.iter().map(|map| format!("{}={}", map.metadata.name, map.text())).collect::<Vec<_>>().join(" ")
    }

    fn annotate(&self, name: &str, annotations: Value) {
        self.put::<Widget>(name, json!({"metadata": {"annotations": annotations}}));
    }

    fn whole_maps(&self) -> Informer<DynamicObject> {
        self.factory.informer_of(ConfigMap::resource())
    }
}

/// The number of children of the controllers `a` and `b`.
#[derive(Default, serde::Deserialize, serde::Serialize)]
struct Counts {
    a: Option<usize>,
    b: Option<usize>,
}

/// Has a child for each annotation that starts with `name`, with the value of the ConfigMap `input`.
fn copy_input<K: Object + serde::Serialize>(
    widgets: Informer<Widget>,
    children: &Informer<K>,
    inputs: &Informer<ConfigMap>,
    name: &'static str,
) -> RunningController {
    let lister = inputs.lister();
    let controller = Controller::new(widgets).field_manager(name).manages(children).reads(inputs);
    let reconciler = controller.reconcile(move |widget, cx| {
        let input = cx.read(&lister, &Key::new("ns", "input"));
        reconcile!({
            let Some(input) = input? else { return Ok(End::waiting("NoInput", "the input is missing")) };
            let names: Vec<_> = widget.metadata.annotations().filter(|(child, _)| child.starts_with(name)).collect();
            for (child, _) in &names {
                let applied = wait!(cx.apply_child(&widget, &ConfigMap::new(child, input.text())))?;
                assert_eq!(applied.parse::<ConfigMap>()?.text(), input.text());
            }
            cx.report(&widget, |counts: &mut Counts| match name {
                "a" => counts.a = Some(names.len()),
                _ => counts.b = Some(names.len()),
            })?;
            Ok(End::complete())
        })
    });
    reconciler.condition_type(name).start()
}

#[test]
fn two_controllers_share_a_parent_under_sharding_and_several_namespaces() {
    with_cluster(|cluster| {
        let mut manager =
            Manager::new(cluster.factory.client().clone(), ManagerOptions::new().handle_signals(false)).unwrap();
        let (maps, _) = manager.factory().multi_namespace(InformerSpec::<ConfigMap>::new(), ["ns", "other"]).unwrap();
        let setup = move |widgets: Informer<Widget>, _| {
            _ = ["a", "b"].map(|name| copy_input(widgets.clone(), &maps, &maps, name))
        };
        manager.sharded(Sharding::new("lock", 2), InformerSpec::new, setup).unwrap();
        let widgets = manager.factory().informer::<Widget>().lister();
        let handle = manager.handle();
        let run = background!(wait!(manager.run()));
        cluster.annotate("w", json!({"a1": "", "a2": "", "b1": ""}));
        for value in ["x", "y"] {
            cluster.put::<ConfigMap>("input", map("", value));
            until(|| cluster.maps() == "a1=? a2=? b1=? input=?".replace('?', value));
        }
        cluster.delete::<ConfigMap>("b1");
        until(|| cluster.maps() == "a1=y a2=y b1=y input=y");
        cluster.annotate("w", json!({"b1": ""}));
        until(|| {
            let status = &widgets.get(&Key::new("ns", "w")).unwrap().status;
            status["a"] == 0 && status["b"] == 1 && status["conditions"][1]["status"] == "True"
        });
        assert_eq!(cluster.maps(), "b1=y input=y");
        handle.stop();
        run.join().unwrap().unwrap();
    });
}

#[test]
fn misuse_of_children_fails_clearly_and_prunes_nothing() {
    with_cluster(|cluster| {
        cluster.annotate("w", json!({}));
        let widgets = cluster.factory.informer::<Widget>();
        let maps = cluster.whole_maps();
        let selected = cluster.factory.informer_with(InformerSpec::<Widget>::new().labels(&"a=b".parse().unwrap()));
        let controller = || Controller::new(widgets.clone()).when_fn(|_| false).manages(&maps).manages(&selected);
        let start = |controller: Controller<Widget>| {
            let reconciler = controller.reconcile(|widget, cx| {
                reconcile!({
                    match cx.attempt() {
                        1 => {
                            wait!(cx.apply_child(&widget, map("a", "1")))?;
                            return Err("the first attempt fails".into());
                        }
                        2 => _ = wait!(cx.apply_child(&widget, json!({}))),
                        3 => _ = wait!(cx.apply_child(&widget, &*widget))?,
                        4 => wait!(cx.delete_children(&widget))?,
                        5 => _ = cx.read(cx.lister(), &widget.key().to_key())?,
                        _ => {
                            _ = [
                                wait!(cx.apply_child(&widget, map("a", "1")))?,
                                wait!(cx.apply_child(&widget, map("a", "2")))?,
                            ]
                        }
                    }
                    Ok(End::complete())
                })
            });
            let running = reconciler.may_prune::<Widget>().without_status().start();
            running.enqueue(Key::new("ns", "w"));
        };
        [controller().field_manager("a"), controller()].into_iter().for_each(start);
        cluster.factory.start();
        let causes = [
            "invalid child",
            "its informer excludes Widget ns/w",
            "is not being deleted",
            "Controller::reads",
            "with other contents",
            "call Controller::field_manager",
        ];
        until(|| causes.iter().all(|cause| cluster.reported(cause) > 0));
        assert_eq!((cluster.maps(), cluster.served.with(|server, _| server.client_writes())), ("a=1".into(), 1));
    });
}

#[test]
fn children_and_rollouts_are_refused_at_the_start_of_a_reconciler_of_keys() {
    with_cluster(|cluster| {
        let widgets = || Controller::new(cluster.factory.informer::<Widget>()).field_manager("test");
        let declarations: [(&str, &dyn Fn() -> Controller<Widget>); 3] = [
            ("manages", &|| widgets().manages(&cluster.whole_maps())),
            ("manages", &|| widgets().manages_kind::<ConfigMap>()),
            ("rollout", &|| widgets().rollout(Rollout::new("1"))),
        ];
        let starts: [fn(Controller<Widget>) -> RunningController; 2] = [
            |controller| controller.start(|_, _| reconcile!(Ok(Outcome::done()))),
            |controller| {
                controller.start_with_policy(|_, _| reconcile!(Err(7)), |code: u8, _, _| ReconcileError::retry(code))
            },
        ];
        for (name, declare) in declarations {
            for start in starts {
                let controller = declare();
                let panic = catch_unwind(AssertUnwindSafe(|| start(controller))).expect_err("it has started");
                let message = panic.downcast_ref::<String>().map(String::as_str).or(panic.downcast_ref().copied());
                assert!(message.is_some_and(|text| text.contains(name) && text.contains("reconcile")), "{message:?}");
            }
        }
    });
}

#[test]
fn child_of_a_metadata_only_informer_does_not_parse() {
    with_cluster(|cluster| {
        cluster.annotate("w", json!({}));
        let spec = InformerSpec::<informer_core::object::MetadataOnly<DynamicObject>>::of(ConfigMap::resource());
        let controller = Controller::new(cluster.factory.informer::<Widget>()).field_manager("a");
        let reconciler = controller.manages(&cluster.factory.informer_with(spec)).reconcile(|widget, cx| {
            reconcile!({
                wait!(cx.apply_child(&widget, Child::new(map("password", "1")).create_only()))?.parse::<Value>()?;
                panic!("the stored password would be missing from now on")
            })
        });
        reconciler.owns_status().start();
        cluster.factory.start();
        until(|| cluster.reported("its informer caches only metadata") > 0);
        assert_eq!((cluster.maps(), cluster.reported("would be missing")), ("password=1".into(), 0));
    });
}

#[test]
fn undecodable_child_is_repaired_and_pruned() {
    with_cluster(|cluster| {
        let spec = InformerSpec::<DynamicObject>::of(ConfigMap::resource())
            .transform(|_| Err::<DynamicObject, _>(informer_core::object::DecodeError::new("never")));
        copy_input(cluster.factory.informer(), &cluster.factory.informer_with(spec), &cluster.factory.informer(), "a");
        cluster.factory.start();
        cluster.annotate("w", json!({"a": ""}));
        for value in ["x", "y"] {
            cluster.put::<ConfigMap>("input", map("", value));
            until(|| cluster.maps() == format!("a={value} input={value}"));
        }
        cluster.annotate("w", json!({}));
        until(|| cluster.maps() == "input=y");
    });
}

#[test]
fn tracked_reads_rerun_exactly_the_keys_whose_result_changed() {
    with_cluster(|cluster| {
        ["key", "label", "index", "zz"].iter().for_each(|name| cluster.put::<ConfigMap>(name, json!({})));
        let sites = cluster.factory.informer::<Site>();
        let seen = Log::default();
        let lister = sites.lister();
        let by_addr = sites.index("addr", |site| site.spec.addr.to_string());
        let log = seen.clone();
        let running = Controller::new(cluster.whole_maps()).workers(1).reads(&sites).start(move |key, cx| {
            let found = match key.name() {
                "label" => cx.read_matching(&lister.namespace("ns"), &"a=b".parse().unwrap()),
                "index" => cx.read_indexed(&by_addr, "10.0.0.1"),
                _ => cx.read(&lister, &key).map(Vec::from_iter),
            };
            log.add(format!("{}:{}", key.name(), found.map_or("error".into(), |found| found.len().to_string())));
            reconcile!(Ok(Outcome::done()))
        });
        cluster.factory.start();
        until(|| running.is_idle());
        let mut known = seen.len();
        // The site `zz` changes last, so its reader runs after all others.
        let mut expect = |expected: &[&str]| {
            until(|| seen.len() >= known + expected.len());
            cluster.site("zz", &format!("10.1.0.{known}"));
            until(|| seen.lines()[known..].contains(&"zz:1".into()) && running.is_idle());
            let runs = BTreeSet::from_iter(seen.lines().split_off(std::mem::replace(&mut known, seen.len())));
            assert_eq!(Vec::from_iter(runs), [expected, &["zz:1"]].concat());
        };
        cluster.site("unrelated", "10.0.0.2");
        expect(&[]);
        cluster.put::<Site>("key", json!({"metadata": {"labels": {"a": "b"}}, "spec": {"addr": "10.0.0.1"}}));
        expect(&["index:1", "key:1", "label:1"]);
        cluster.site("key", "nonsense");
        expect(&["index:error", "key:error", "label:error"]);
        cluster.site("key", "10.0.0.3");
        expect(&["index:0", "key:1", "label:0"]);
        cluster.delete::<Site>("key");
        expect(&["key:0"]);
        cluster.delete::<ConfigMap>("key");
        expect(&["key:0"]);
        cluster.site("key", "10.0.0.4");
        expect(&[]);
    });
}

#[test]
fn tracked_read_of_an_unwatched_namespace_is_an_error_and_not_a_deletion() {
    with_cluster(|cluster| {
        cluster.site("a", "10.0.0.1");
        let (maps, namespaces) =
            cluster.factory.multi_namespace(InformerSpec::<ConfigMap>::new(), ["ns", "shared"]).unwrap();
        let mut shared = map("a", "");
        shared["metadata"]["namespace"] = json!("shared");
        cluster.served.with(|server, _| server.put(&ConfigMap::resource(), &shared.to_string()).unwrap());
        let lister = maps.lister();
        let running = cluster.sites().reads(&maps).start(move |_, cx| {
            let found = cx.read(&lister, &Key::new("shared", "a"));
            reconcile!(Ok(found?.map(|_| Outcome::done()).unwrap()))
        });
        cluster.factory.start();
        until(|| running.counts().done == 1);
        namespaces.remove("shared");
        until(|| cluster.reported("not synced or not watched") > 0);
        namespaces.add("shared").unwrap();
        until(|| running.counts().done >= 2);
        assert_eq!(running.counts().panics, 0);
    });
}
