//! Children with `keep`, `outlive_parent`, `run_once` or `recreate`, when those options or the contents change.

use super::*;
use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::api::core::v1::{PersistentVolumeClaim, ServiceAccount};

/// Applies the objects in `spec.children`. The member `options` of each has the names of its options.
async fn reconcile(db: Obj<Db>, cx: Context<Db>) -> Result<End, ReconcileError> {
    for mut body in db.spec["children"].as_array().unwrap().clone() {
        let options = body.as_object_mut().unwrap().remove("options").unwrap_or_default();
        let mut child = Child::new(body);
        for option in options.as_str().unwrap_or_default().split_whitespace() {
            child = match option {
                "keep" => child.keep(),
                "outlive_parent" => child.outlive_parent(),
                "run_once" => child.run_once(),
                "recreate" => child.recreate(),
                _ => panic!("unknown option {option}"),
            };
        }
        cx.apply_child(&db, child).await?;
    }
    Ok(End::complete())
}

fn declare_all(dbs: Controller<Db>) -> Controller<Db> {
    let dbs = declare(dbs).manages_kind::<Secret>().manages_kind::<ServiceAccount>();
    dbs.manages_kind::<Job>().manages_kind::<PersistentVolumeClaim>()
}

fn operator(site: &Site) -> Operator {
    site.operator().controller(|dbs| declare_all(dbs).reconcile(reconcile))
}

fn with(options: &str, mut child: Value) -> Value {
    child["options"] = options.into();
    child
}

fn want(site: &Site, children: &[Value]) {
    site.create("db", json!({"children": children}));
}

fn job(name: &str, image: &str) -> Value {
    let pod = json!({"restartPolicy": "Never", "containers": [{"name": "job", "image": image}]});
    json!({"apiVersion": "batch/v1", "kind": "Job", "metadata": {"name": name}, "spec": {"template": {"spec": pod}}})
}

/// Waits until the Job has this number in its status. On the simulator, it stands in for the Job controller.
fn await_job(site: &Site, name: &str, count: &str) {
    until("the Job", || site.get("jobs", name).is_object());
    if !site.is_live {
        let conditions = Vec::from_iter((count == "succeeded").then(|| json!({"type": "Complete", "status": "True"})));
        site.cluster.patch("jobs", &site.key(name), &json!({"status": {count: 1, "conditions": conditions}})).unwrap();
    }
    until("the status of the Job", || site.get("jobs", name)["status"][count] == 1);
}

fn assert_kept_workload_keeps_its_inputs(site: &Site) {
    let _running = site.run(&operator(site));
    let named = |kind: &str| json!({"apiVersion": "v1", "kind": kind, "metadata": {"name": "db"}});
    let mut set = with("keep", stateful_set("db", "db", "db"));
    set["spec"]["template"]["spec"]["serviceAccountName"] = "db".into();
    set["spec"]["template"]["spec"]["volumes"] = json!([{"name": "tls", "secret": {"secretName": "db"}}]);
    want(site, &[config_map("db", ""), config_map("unused", ""), named("Secret"), named("ServiceAccount"), set]);
    site.await_ready("db", "True Ready");
    let inputs = || ["configmaps", "secrets", "serviceaccounts"].map(|resource| site.get(resource, "db").is_object());

    want(site, &[]);
    until("the pruning", || site.get("configmaps", "unused").is_null() && !site.ready("db").starts_with("outdated"));
    assert_eq!(inputs(), [true; 3]);
    site.await_ready(
        "db",
        "False LeftoverChild: ConfigMap db is no longer applied, and was kept because StatefulSet db requires it",
    );

    site.cluster.delete("statefulsets", &site.key("db")).unwrap();
    site.await_ready("db", "True Ready");
    assert_eq!(inputs(), [false; 3]);
}

#[test]
fn kept_workload_keeps_its_inputs() {
    assert_kept_workload_keeps_its_inputs(&Site::simulated());
}

#[test]
fn kept_workloads_keep_no_input_that_they_do_not_need() {
    let site = Site::simulated();
    let operator = site
        .operator()
        .controller(|dbs| declare_all(dbs).manages_kind::<k8s_openapi::api::core::v1::Pod>().reconcile(reconcile));
    let _running = site.run(&operator);
    let mut job = with("keep", job("backup", "backup"));
    job["spec"]["template"]["spec"]["containers"][0]["envFrom"] = json!([{"configMapRef": {"name": "backup"}}]);
    let spec = &job["spec"]["template"]["spec"];
    let pod = with("keep", json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "backup"}, "spec": spec}));
    want(&site, &[config_map("backup", ""), pod, job, with("keep", stateful_set("db", "broken", "other"))]);
    await_job(&site, "backup", "succeeded");
    site.cluster.patch("pods", &site.key("backup"), &json!({"status": {"phase": "Succeeded"}})).unwrap();
    site.await_ready("db", ": StatefulSet db: ");

    want(&site, &[]);
    site.await_ready("db", "True Ready");
    assert_eq!(site.get("configmaps", "backup"), Value::Null);
}

fn assert_options_of_a_finished_job_take_effect(site: &Site) {
    POD_STATES.lock().unwrap().insert([site.namespace.clone(), String::new(), "once".into()], PodState::Succeeded);
    let running = site.run(&operator(site));
    let once = |options: &str| with(&format!("run_once {options}"), job("migrate", "once"));
    let reach = |children: &[Value]| {
        want(site, children);
        site.cluster.wait_idle(running.factory()).unwrap();
        site.get("jobs", "migrate")["metadata"].take()
    };
    want(site, &[once("")]);
    await_job(site, "migrate", "succeeded");
    site.await_ready("db", "True Ready");
    let uid = site.get("jobs", "migrate")["metadata"]["uid"].take();

    reach(&[once("keep")]);
    assert_eq!(reach(&[])["uid"], uid);
    assert_eq!(reach(&[once("outlive_parent")])["ownerReferences"], Value::Null);
    assert_eq!(reach(&[once("")])["ownerReferences"][0]["name"], "db");
    assert_eq!(reach(&[once("")])["uid"], uid);

    // Now only the note shows the success.
    site.cluster.delete("jobs", &site.key("migrate")).unwrap();
    until("the deletion", || site.get("jobs", "migrate").is_null());
    for children in [&[once("keep")][..], &[], &[once("keep")], &[once("")], &[]] {
        assert_eq!(reach(children), Value::Null);
    }
    site.await_ready("db", "True Ready");
    assert!(!site.get("dbs", "db")["metadata"]["annotations"].to_string().contains("1 succeeded "));
}

#[test]
fn options_of_a_finished_job_take_effect() {
    assert_options_of_a_finished_job_take_effect(&Site::simulated());
}

fn assert_outlive_parent_hides_no_other_change(site: &Site) {
    let running = site.run(&operator(site));
    let claim = |options: &str, class: &str| {
        let resources = json!({"requests": {"storage": "1Gi"}});
        let spec = json!({"accessModes": ["ReadWriteOnce"], "resources": resources, "storageClassName": class});
        let metadata = json!({"name": "data"});
        with(options, json!({"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": metadata, "spec": spec}))
    };
    want(site, &[config_map("db", "old"), claim("", "slow")]);
    site.await_ready("db", "NotBound");

    let config = with("outlive_parent", config_map("db", "new"));
    want(site, &[config.clone(), claim("outlive_parent", "fast")]);
    until("the reconcile", || !site.ready("db").starts_with("outdated"));
    assert_eq!(site.get("configmaps", "db")["data"]["value"], "new");
    site.await_ready("db", "spec is immutable");
    assert_eq!(site.get("persistentvolumeclaims", "data")["metadata"]["ownerReferences"], Value::Null);

    want(site, &[config, claim("outlive_parent", "slow")]);
    site.await_ready("db", "NotBound");
    site.cluster.wait_idle(running.factory()).unwrap();
}

#[test]
fn outlive_parent_hides_no_other_change() {
    assert_outlive_parent_hides_no_other_change(&Site::simulated());
}

fn assert_plan_counts_the_recreation_of_an_active_job(site: &Site) {
    POD_STATES.lock().unwrap().insert([site.namespace.clone(), String::new(), "done".into()], PodState::Succeeded);
    let running = site.run(&operator(site));
    let jobs =
        |images: [&str; 2]| [job("active", images[0]), job("finished", images[1])].map(|it| with("recreate", it));
    want(site, &jobs(["old", "done"]));
    await_job(site, "active", "active");
    await_job(site, "finished", "succeeded");
    running.stop().unwrap();

    want(site, &jobs(["new", "new"]));
    let plan = site.plan(&operator(site));
    assert!(plan.is_complete() && plan.to_string().contains("2 to recreate"), "{plan}");
    assert_eq!(plan.restarts(), [format!("Job {}", site.key("active"))]);
}

#[test]
fn plan_counts_the_recreation_of_an_active_job() {
    assert_plan_counts_the_recreation_of_an_active_job(&Site::simulated());
}

mod live {
    use super::*;

    #[test]
    #[ignore = "needs a live cluster"]
    fn kept_workload_keeps_its_inputs() {
        assert_kept_workload_keeps_its_inputs(&Site::live("kept-workload"));
    }

    #[test]
    #[ignore = "needs a live cluster"]
    fn options_of_a_finished_job_take_effect() {
        assert_options_of_a_finished_job_take_effect(&Site::live("finished-job"));
    }

    #[test]
    #[ignore = "needs a live cluster"]
    fn outlive_parent_hides_no_other_change() {
        assert_outlive_parent_hides_no_other_change(&Site::live("outliving-claim"));
    }

    #[test]
    #[ignore = "needs a live cluster"]
    fn plan_counts_the_recreation_of_an_active_job() {
        assert_plan_counts_the_recreation_of_an_active_job(&Site::live("active-job"));
    }

    #[derive(Deserialize, Serialize)]
    struct Disk {
        metadata: Metadata,
        spec: Value,
    }

    impl_object!(Disk, Resource::namespaced("options.example.com", "v1", "disks", "Disk"));

    #[test]
    #[ignore = "needs a live cluster"]
    fn set_once_field_causes_a_recreation_only_once_it_is_set() {
        let site = Site::live("set-once");
        let rules = json!([
            {"rule": "!has(oldSelf.class) || self.class == oldSelf.class", "message": "class is set once"},
            {"rule": "self.zone == oldSelf.zone && self.size >= oldSelf.size", "message": "size only grows"},
        ]);
        let zone = json!({"type": "string", "maxLength": 10, "default": "a"});
        let mut definition = crd();
        definition["metadata"]["name"] = "disks.options.example.com".into();
        definition["spec"]["group"] = "options.example.com".into();
        definition["spec"]["names"] = json!({"kind": "Disk", "plural": "disks"});
        definition["spec"]["versions"][0]["schema"]["openAPIV3Schema"]["properties"] = json!({"spec": {
            "type": "object",
            "properties": {"class": {"type": "string", "maxLength": 10}, "zone": zone, "size": {"type": "integer"}},
            "x-kubernetes-validations": rules,
        }});
        site.cluster.apply(&definition.to_string()).unwrap();
        let server = test_support::http::Endpoint(site.cluster.config());
        until("the schema", || server.ask("GET", "/openapi/v3/apis/options.example.com/v1", "").status == 200);

        let _running = site.run(
            &site
                .operator()
                .controller(|dbs| declare(dbs).manages_kind::<Disk>().reconcile(reconcile).may_prune::<Disk>()),
        );
        let uid_after = |spec: Value| {
            let metadata = json!({"name": "data"});
            let disk =
                json!({"apiVersion": "options.example.com/v1", "kind": "Disk", "metadata": metadata, "spec": spec});
            want(&site, &[with("recreate", disk)]);
            until("the reconcile", || !site.ready("db").starts_with("outdated"));
            site.get("disks", "data")["metadata"]["uid"].take()
        };
        let uid = uid_after(json!({"size": 10}));
        assert_eq!(uid_after(json!({"class": "a", "size": 5})), uid);
        site.await_ready("db", "size only grows");
        assert_eq!(uid_after(json!({"class": "a", "size": 10})), uid);
        assert_eq!(uid_after(json!({"class": "a", "zone": "b", "size": 5})), uid);
        assert_ne!(uid_after(json!({"class": "b", "size": 10})), uid);
        assert_eq!(site.get("disks", "data")["spec"]["class"], "b");
    }
}
