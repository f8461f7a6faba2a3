//! Readiness and staged rollouts on every runtime. Each widget has one ConfigMap, which is ready unless it contains `bad`.

use super::*;

fn rule(map: &Value) -> Readiness {
    let is_bad = map["data"]["v"].as_str().unwrap().contains("bad");
    if is_bad { Readiness::failed("Bad", "it is bad") } else { Readiness::ready() }
}

fn start(widgets: Informer<DynamicObject>, maps: &Informer<DynamicObject>, revision: &'static str, rollout: Rollout) {
    let controller = Controller::new(widgets).field_manager("test").manages(maps).when(generation_changed());
    let reconciler =
        controller.ready_when(ConfigMap::resource(), rule).rollout(rollout).reconcile(move |widget, cx| {
            reconcile!({
                let suffix = widget.parse::<Value>()?["spec"]["suffix"].as_str().unwrap_or_default().to_string();
                let name = if suffix == "invalid" { "" } else { widget.key().name() };
                wait!(cx.apply_child(&widget, &ConfigMap::new(name, &format!("{revision}{suffix}"))))?;
                Ok(End::complete())
            })
        });
    reconciler.owns_status().start();
}

impl Cluster {
    /// Runs one release of the operator during `test`. It has one slot, unless `settings` changes that.
    fn with_release(&self, revision: &'static str, settings: fn(Rollout) -> Rollout, test: impl FnOnce()) {
        let options = ManagerOptions::new().handle_signals(false);
        let manager = Manager::new(self.factory.client().clone(), options).unwrap();
        let (widgets, _) =
            manager.factory().multi_namespace(InformerSpec::of(Widget::resource()), ["ns", "other"]).unwrap();
        start(
            widgets,
            &manager.factory().informer_of(ConfigMap::resource()),
            revision,
            settings(Rollout::new(revision).max_parents(1)),
        );
        let handle = manager.handle();
        let run = background!(wait!(manager.run()));
        test();
        handle.stop();
        run.join().unwrap().unwrap();
    }

    fn stored(&self, resource: Resource) -> Vec<Value> {
        let objects = self.served.with(|server, _| server.list(&resource));
        objects.iter().map(|object| serde_json::from_str(object.json()).unwrap()).collect()
    }

    /// Sorted by name: the value of each ConfigMap, the reason of its widget's rollout, and `!` unless that is ready.
    fn fleet(&self) -> Vec<String> {
        let maps = self.stored(ConfigMap::resource());
        let describe = |widget: Value| {
            let conditions = widget["status"]["conditions"].as_array().cloned().unwrap_or_default();
            let condition = |name: &str| conditions.iter().find(|one| one["type"] == name).cloned().unwrap_or_default();
            let map = maps.iter().find(|map| map["metadata"]["name"] == widget["metadata"]["name"]);
            let value = map.and_then(|map| map["data"]["v"].as_str()).unwrap_or("-");
            let mark = if condition("Ready")["status"] == "True" { "" } else { "!" };
            format!("{value} {}{mark}", condition("RolledOut")["reason"].as_str().unwrap_or("-"))
        };
        self.stored(Widget::resource()).into_iter().map(describe).collect()
    }

    #[track_caller]
    fn await_fleet(&self, expected: &[&str]) {
        let start = Instant::now();
        until(|| self.fleet() == expected || start.elapsed() > Duration::from_secs(50));
        assert_eq!(self.fleet(), expected);
    }

    fn patch_widget(&self, name: &str, patch: Value) {
        let api = self.factory.client().api::<Widget>();
        let key = Key::new("ns", name);
        background!(wait!(api.merge_patch(&key, &patch))).join().unwrap().unwrap();
    }

    fn set_rollout_annotation(&self, name: &str, value: Option<&str>) {
        self.patch_widget(name, json!({"metadata": {"annotations": {"informer-rollout": value}}}));
    }
}

fn with_fleet(count: usize, test: impl FnOnce(Cluster)) {
    with_cluster(|cluster| {
        (0..count).for_each(|number| cluster.put::<Widget>(&format!("w{number}"), json!({"spec": {}})));
        cluster.with_release("v1", |rollout| rollout, || cluster.await_fleet(&vec!["v1 Complete"; count]));
        test(cluster);
    });
}

#[test]
fn broken_release_stops_at_the_limit_and_the_previous_one_repairs_it() {
    with_fleet(8, |cluster| {
        let count = |state: &str| cluster.fleet().iter().filter(|one| *one == state).count();
        let two = |rollout: Rollout| rollout.max_parents(2);
        // The second is a restart.
        for _ in 0..2 {
            cluster.with_release("bad", two, || until(|| (count("bad Progressing!"), count("v1 Waiting")) == (2, 6)));
        }
        let untouched = |maps: Vec<Value>| Vec::from_iter(maps.into_iter().filter(|map| map["data"]["v"] == "v1"));
        let before = untouched(cluster.stored(ConfigMap::resource()));
        cluster.with_release("v1", two, || cluster.await_fleet(&["v1 Complete"; 8]));
        assert!(before.len() == 6 && before.iter().all(|map| cluster.stored(ConfigMap::resource()).contains(map)));
        cluster.with_release("v2", two, || cluster.await_fleet(&["v2 Complete"; 8]));
    });
}

#[test]
fn new_and_released_parents_do_not_wait_but_held_and_edited_ones_do() {
    with_fleet(3, |cluster| {
        cluster.set_rollout_annotation("w0", Some("hold"));
        cluster.with_release(
            "v2",
            |rollout| rollout.max_parents(0),
            || {
                cluster.await_fleet(&["v1 Held", "v1 Waiting", "v1 Waiting"]);
                cluster.put::<Widget>("w3", json!({"spec": {}}));
                cluster.patch_widget("w1", json!({"spec": {"suffix": "+edit"}}));
                cluster.set_rollout_annotation("w2", Some("release:v2"));
                cluster.patch_widget("w0", json!({"spec": {"suffix": "+edit"}}));
                cluster.await_fleet(&["v1 Held!", "v1 Waiting!", "v2 Complete", "v2 Complete"]);
                for name in ["w0", "w1"] {
                    cluster.set_rollout_annotation(name, Some("release:v2"));
                }
                cluster.await_fleet(&["v2+edit Complete", "v2+edit Complete", "v2 Complete", "v2 Complete"]);
            },
        );
        // Neither an edit that is applied nor an old release lets a parent through.
        let waiting = ["v2+edit Waiting", "v2+edit Waiting", "v2 Waiting", "v2 Waiting"];
        cluster.with_release("v3", |rollout| rollout.max_parents(0), || cluster.await_fleet(&waiting));
    });
}

#[test]
fn releasing_or_deleting_a_stuck_parent_frees_its_slot() {
    with_fleet(3, |cluster| {
        cluster.with_release(
            "bad",
            |rollout| rollout,
            || {
                let stuck = || {
                    until(|| cluster.fleet().contains(&"bad Progressing!".into()));
                    let index = cluster.fleet().iter().position(|one| one == "bad Progressing!").unwrap();
                    cluster.stored(Widget::resource())[index]["metadata"]["name"].as_str().unwrap().to_string()
                };
                cluster.set_rollout_annotation(&stuck(), Some("release:bad"));
                until(|| cluster.fleet().contains(&"bad Released!".into()));
                cluster.delete::<Widget>(&stuck());
                until(|| cluster.fleet().iter().all(|one| one.starts_with("bad")));
            },
        );
    });
}

#[test]
fn parent_that_has_long_been_broken_frees_its_slot_after_the_timeout() {
    with_fleet(3, |cluster| {
        cluster.patch_widget("w0", json!({"spec": {"suffix": "+bad"}}));
        cluster.with_release(
            "v1",
            |rollout| rollout,
            || cluster.await_fleet(&["v1+bad Complete!", "v1 Complete", "v1 Complete"]),
        );
        for name in ["w1", "w2"] {
            cluster.set_rollout_annotation(name, Some("hold"));
        }
        // After the repair timeout, the fault counts as the parent's own.
        std::thread::sleep(Duration::from_secs(3));
        cluster.with_release(
            "v2",
            |rollout| rollout.repair_timeout(Duration::from_secs(2)),
            || {
                cluster.await_fleet(&["v2+bad Repairing!", "v1 Held", "v1 Held"]);
                for name in ["w1", "w2"] {
                    cluster.set_rollout_annotation(name, None);
                }
                cluster.await_fleet(&["v2+bad Repairing!", "v2 Complete", "v2 Complete"]);
            },
        );
    });
}

#[test]
fn parent_that_fails_or_has_lost_a_child_is_not_ready_while_it_waits_and_does_not_block() {
    with_fleet(3, |cluster| {
        cluster.patch_widget("w0", json!({"spec": {"suffix": "invalid"}}));
        cluster.with_release(
            "v1",
            |rollout| rollout,
            || cluster.await_fleet(&["v1 Complete!", "v1 Complete", "v1 Complete"]),
        );
        cluster.with_release(
            "v2",
            |rollout| rollout.max_parents(0),
            || {
                cluster.await_fleet(&["v1 Waiting!", "v1 Waiting", "v1 Waiting"]);
                cluster.delete::<ConfigMap>("w1");
                cluster.await_fleet(&["v1 Waiting!", "- Waiting!", "v1 Waiting"]);
            },
        );
        cluster.with_release(
            "v2",
            |rollout| rollout.repair_timeout(Duration::from_secs(1)),
            || cluster.await_fleet(&["v1 Waiting!", "v2 Complete", "v2 Complete"]),
        );
    });
}

#[test]
fn restored_parent_is_not_taken_for_a_new_one() {
    with_fleet(2, |cluster| {
        // A restore keeps annotations, but neither uids, owners nor statuses.
        for map in cluster.stored(ConfigMap::resource()) {
            let name = map["metadata"]["name"].as_str().unwrap();
            cluster.delete::<ConfigMap>(name);
            cluster.delete::<Widget>(name);
            cluster.put::<Widget>(name, json!({"spec": {}}));
            let metadata = json!({"annotations": map["metadata"]["annotations"]});
            cluster.put::<ConfigMap>(name, json!({"metadata": metadata, "data": map["data"]}));
        }
        cluster.put::<Widget>("x", json!({"spec": {}}));
        let waiting = ["v1 Waiting", "v1 Waiting", "v2 Complete"];
        cluster.with_release("v2", |rollout| rollout.max_parents(0), || cluster.await_fleet(&waiting));
        cluster.with_release("v2", |rollout| rollout, || cluster.await_fleet(&["v2 Complete"; 3]));
    });
}

#[test]
fn revision_that_changes_nothing_completes_even_for_broken_parents() {
    with_cluster(|cluster| {
        (0..3).for_each(|number| cluster.put::<Widget>(&format!("w{number}"), json!({"spec": {}})));
        cluster.with_release("bad", |rollout| rollout, || cluster.await_fleet(&["bad Complete!"; 3]));
        let maps = cluster.stored(ConfigMap::resource());
        cluster.with_release(
            "bad",
            |_| Rollout::new("renamed"),
            || {
                until(|| {
                    cluster
                        .stored(Widget::resource())
                        .iter()
                        .all(|one| one["status"]["conditions"][0]["message"] == "renamed")
                });
            },
        );
        assert_eq!(cluster.stored(ConfigMap::resource()), maps);
    });
}

#[test]
fn each_shard_has_its_own_slots() {
    with_fleet(8, |cluster| {
        let mut manager =
            Manager::new(cluster.factory.client().clone(), ManagerOptions::new().handle_signals(false)).unwrap();
        let maps = manager.factory().informer_of(ConfigMap::resource());
        let setup = move |widgets, _| start(widgets, &maps, "bad", Rollout::new("bad").max_parents(1));
        manager.sharded(Sharding::new("lock", 2), || InformerSpec::of(Widget::resource()), setup).unwrap();
        let handle = manager.handle();
        let run = background!(wait!(manager.run()));
        let count = |state: &str| cluster.fleet().iter().filter(|one| *one == state).count();
        until(|| (count("bad Progressing!"), count("v1 Waiting")) == (2, 6));
        handle.stop();
        run.join().unwrap().unwrap();
    });
}

#[test]
fn may_roll_out_fails_clearly_if_the_state_could_not_be_kept() {
    with_cluster(|cluster| {
        cluster.put::<Widget>("w", json!({"spec": {}}));
        let spec = InformerSpec::<informer_core::object::MetadataOnly<DynamicObject>>::of(Widget::resource());
        let widgets = cluster.factory.informer_with(spec);
        let named = |name: &str| Controller::new(widgets.clone()).field_manager(name);
        for controller in
            [named("a"), named("b").rollout(Rollout::new("two words")), named("c").rollout(Rollout::new("v1"))]
        {
            controller
                .reconcile(|widget, cx| reconcile!(panic!("passed: {}", wait!(cx.may_roll_out(&widget))?)))
                .without_status()
                .start();
        }
        cluster.factory.start();
        let causes =
            ["call Controller::rollout", "\"two words\" is invalid", "the parent's type must keep status.conditions"];
        until(|| causes.iter().all(|cause| cluster.reported(cause) > 0));
        assert_eq!((cluster.reported("passed"), cluster.served.with(|server, _| server.client_writes())), (0, 0));
    });
}
