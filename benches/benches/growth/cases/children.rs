//! Reconcilers, pruning and plans. The size is the number of children of one parent, unless a case says otherwise.
//!
//! Each Widget's spec has a `size` and a `round`, and its children have that round in their contents. A cost includes the
//! further runs that the children's events cause.

use super::adapter::{Manager, Reconciler, RunningController};
use super::*;
use k8s_openapi::api::apps::v1::{Deployment, StatefulSet};
use k8s_openapi::api::core::v1::{ConfigMap, Secret};

pub(super) const CASES: &[Case] = &[
    Case { name: "children/parents", unit: "parent", size: 30, run: parents },
    Case { name: "children/create", unit: "child", size: 50, run: |size| create(&PLAIN, size) },
    Case { name: "children/unchanged", unit: "child", size: 50, run: unchanged },
    Case { name: "children/change", unit: "child", size: 50, run: |size| change(&PLAIN, size, size) },
    Case { name: "children/create-only", unit: "child", size: 100, run: |size| create(&CREATE_ONLY, size) },
    Case { name: "children/exact", unit: "child", size: 50, run: |size| change(&EXACT, size, size) },
    Case { name: "children/elsewhere", unit: "child", size: 50, run: |size| create(&ELSEWHERE, size) },
    Case { name: "children/long-list", unit: "item", size: 500, run: |size| change(&LONG_LIST, size, 1) },
    Case { name: "children/long-released-list", unit: "item", size: 500, run: |size| change(&RELEASED, size, 1) },
    Case { name: "children/secret-and-set", unit: "tenant", size: 30, run: |size| create(&TENANTS, size) },
    Case { name: "children/prune", unit: "child", size: 50, run: prune },
    Case { name: "plan/children", unit: "child", size: 50, run: |size| plan(1, size) },
    Case { name: "plan/parents", unit: "parent", size: 30, run: |parents| plan(parents, 1) },
];

/// An operator.
struct Program {
    /// The kind whose objects show that it has worked.
    kind: &'static str,
    manage: fn(Controller<DynamicObject>) -> Controller<DynamicObject>,
    children: fn(&Spec) -> Vec<Child>,
}

struct Spec {
    parent: String,
    size: u64,
    /// A word such as `round-1`.
    round: String,
}

const PLAIN: Program = Program {
    kind: "ConfigMap",
    manage: Controller::manages_kind::<ConfigMap>,
    children: |spec| config_maps(spec).map(Child::new).collect(),
};

const CREATE_ONLY: Program =
    Program { children: |spec| config_maps(spec).map(|map| Child::new(map).create_only()).collect(), ..PLAIN };

const EXACT: Program =
    Program { children: |spec| config_maps(spec).map(|map| Child::new(map).exact("/data")).collect(), ..PLAIN };

const ELSEWHERE: Program = Program {
    kind: "ConfigMap",
    manage: Controller::manages_kind_elsewhere::<ConfigMap>,
    children: |spec| config_maps(spec).map(in_own_namespace).collect(),
};

/// The size is the number of variables of one container.
const LONG_LIST: Program = Program {
    kind: "Deployment",
    manage: Controller::manages_kind::<Deployment>,
    children: |spec| vec![deployment(spec)],
};

const RELEASED: Program = Program {
    children: |spec| vec![deployment(spec).release("/spec/template/spec/containers/app/env/*/value")],
    ..LONG_LIST
};

/// The size is the number of tenants. Each has a generated password, and a StatefulSet that reads it.
const TENANTS: Program = Program {
    kind: "StatefulSet",
    manage: |widgets| widgets.manages_kind::<Secret>().manages_kind::<StatefulSet>(),
    children: |spec| (0..spec.size).flat_map(|tenant| database(&format!("tenant-{tenant}"), spec)).collect(),
};

fn config_maps(spec: &Spec) -> impl Iterator<Item = Value> {
    (0..spec.size).map(|number| {
        let metadata = json!({"name": format!("{}-{number}", spec.parent)});
        json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": {"round": spec.round}})
    })
}

fn in_own_namespace(mut child: Value) -> Child {
    child["metadata"]["namespace"] = child["metadata"]["name"].clone();
    Child::new(child)
}

fn workload(kind: &str, name: &str, spec: &Spec, env: Value) -> Value {
    let pod = json!({"containers": [{"name": "app", "image": spec.round, "env": env}]});
    let template = json!({"metadata": {"labels": {"app": name}}, "spec": pod});
    let spec = json!({"selector": {"matchLabels": {"app": name}}, "template": template});
    json!({"apiVersion": "apps/v1", "kind": kind, "metadata": {"name": name}, "spec": spec})
}

fn deployment(spec: &Spec) -> Child {
    let env = (0..spec.size).map(|number| json!({"name": format!("V{number}"), "value": "1"}));
    Child::new(workload("Deployment", &spec.parent, spec, env.collect()))
}

fn database(name: &str, spec: &Spec) -> [Child; 2] {
    let secret =
        json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": name}, "data": {"password": "eA=="}});
    let env = json!([{"name": "PASSWORD", "valueFrom": {"secretKeyRef": {"name": name, "key": "password"}}}]);
    let mut set = workload("StatefulSet", name, spec, env);
    let claim = json!({"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}});
    set["spec"]["volumeClaimTemplates"] = json!([{"metadata": {"name": "data"}, "spec": claim}]);
    [Child::new(secret).create_only().outlive_parent(), Child::new(set)]
}

/// `runs` counts the runs that have applied all children.
fn declare(program: &'static Program, factory: &Factory, runs: Counter) -> Reconciler<DynamicObject> {
    let controller = Controller::new(factory.informer_with(widget_spec())).field_manager("growth");
    let reconciler = (program.manage)(controller).supports_plan().reconcile(move |widget, cx| {
        let runs = runs.clone();
        reconcile!({
            let json: Value = serde_json::from_str(widget.json()).unwrap();
            let size = json["spec"]["size"].as_u64().unwrap();
            let round = format!("round-{}", json["spec"]["round"]);
            for child in (program.children)(&Spec { parent: widget.key().name().into(), size, round }) {
                wait!(cx.apply_child(&widget, child)).unwrap();
            }
            runs.add();
            Ok(End::complete())
        })
    });
    reconciler.owns_status()
}

/// A program that runs against a server of its own.
struct Running {
    server: Server,
    factory: Factory,
    controller: RunningController,
    runs: Counter,
}

impl Running {
    fn start(program: &'static Program) -> Self {
        let mut server = Server::start();
        server.put("Namespace", 1, &json!({"metadata": {"name": "ns"}}));
        let factory = Factory::new(connect(&server));
        let runs = Counter::default();
        let controller = declare(program, &factory, runs.clone()).start();
        sync(&factory);
        Running { server, factory, controller, runs }
    }

    /// Writes the spec of so many parents, and waits until the controller has come to rest.
    fn reconcile(&mut self, parents: usize, size: usize, round: usize) {
        let earlier = self.runs.get();
        put_parents(&mut self.server, parents, size, round);
        until(|| {
            assert_eq!(self.controller.counts().panics, 0);
            self.runs.get() >= earlier + parents && self.controller.is_idle()
        });
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        stop(&self.factory);
    }
}

fn put_parents(server: &mut Server, parents: usize, size: usize, round: usize) {
    let mut template = widget_template(round);
    template["spec"]["size"] = size.into();
    server.put("Widget", parents, &template);
}

/// The size is the number of parents, each of which has one child.
fn parents(size: usize) -> Cost {
    let mut running = Running::start(&PLAIN);
    let cost = time(size, || running.reconcile(size, 1, 0));
    assert_eq!(running.server.count(PLAIN.kind, "round-0"), size);
    cost
}

fn create(program: &'static Program, size: usize) -> Cost {
    let mut running = Running::start(program);
    let cost = time(size, || running.reconcile(1, size, 0));
    assert_eq!(running.server.count(program.kind, "round-0"), size);
    cost
}

fn unchanged(size: usize) -> Cost {
    let mut running = Running::start(&PLAIN);
    running.reconcile(1, size, 0);
    let earlier = running.runs.get();
    time(size, || {
        running.controller.enqueue_all();
        until(|| running.runs.get() > earlier && running.controller.is_idle());
    })
}

fn change(program: &'static Program, size: usize, children: usize) -> Cost {
    let mut running = Running::start(program);
    running.reconcile(1, size, 0);
    let cost = time(size, || running.reconcile(1, size, 1));
    assert_eq!(running.server.count(program.kind, "round-1"), children);
    cost
}

fn prune(size: usize) -> Cost {
    let mut running = Running::start(&PLAIN);
    running.reconcile(1, size, 0);
    assert_eq!(running.server.count(PLAIN.kind, "round-0"), size);
    let cost = time(size, || running.reconcile(1, 0, 0));
    assert_eq!(running.server.count(PLAIN.kind, "round-0"), 0);
    cost
}

/// Plans a change of every child.
fn plan(parents: usize, size: usize) -> Cost {
    let mut installed = Running::start(&PLAIN);
    installed.reconcile(parents, size, 0);
    stop(&installed.factory);
    put_parents(&mut installed.server, parents, size, 1);

    let manager = Manager::new(connect(&installed.server), ManagerOptions::new().handle_signals(false)).unwrap();
    declare(&PLAIN, manager.factory(), Counter::default()).start();
    time(parents * size, || {
        let plan = block_on(manager.plan()).unwrap().to_string();
        assert!(plan.contains(&format!(" {} to change", parents * size)), "{plan}");
    })
}
