//! [`World`]: the test bed of the example controllers, on a simulated or a real cluster.
//!
//! It creates, changes and deletes Widgets as users would, restarts a simulated server meanwhile, and then checks the
//! controller's ConfigMaps. It uses the blocking client, whichever runtime the controller is on.

use crate::reconcile::{ConfigMap, MANAGED_BY, Widget, WidgetSpec, desired};
use informer_blocking::{Api, Client, Config, DeleteOptions, Error, Factory, InformerSpec, LabelSelector, ListOptions};
use informer_core::lister::Objects;
use informer_core::object::{Meta, controller_reference};
use informer_core::rng::Rng;
use informer_core::{DynamicObject, Key, Metadata, Object, Resource};
use informer_sim::serve::Served;
use informer_sim::{Config as SimConfig, Server};
use serde_json::json;
use std::collections::BTreeMap;
use std::io::{self, IsTerminal, Write};
use std::net::{Ipv4Addr, SocketAddr};
use std::time::{Duration, Instant};
use std::{env, fmt, process, thread};

/// The initial number of Widgets.
pub const PARENTS: usize = 200;

/// The number of random changes while the controller runs.
const CHANGES: usize = 600;

/// The name of a Widget that the controller's type cannot decode. Its child must not be deleted while it exists.
const UNDECODABLE: &str = "undecodable";

/// The name of a Widget whose child shows how far the controller has come.
const MARKER: &str = "marker";

/// The timeout of each step, including its retries.
const TIMEOUT: Duration = Duration::from_secs(40);

type Failure = Box<dyn std::error::Error + Send + Sync>;

const NAMESPACES: Resource = Resource::cluster("", "v1", "namespaces", "Namespace");
const DEFINITIONS: Resource =
    Resource::cluster("apiextensions.k8s.io", "v1", "customresourcedefinitions", "CustomResourceDefinition");

/// A cluster with the Widget CRD installed, and the state that the controller should bring about.
pub struct World {
    config: Config,
    client: Client,
    namespace: String,
    served: Option<Served>,
    /// False if the namespace existed before this run, which then must not delete it.
    created_namespace: bool,
    /// False if the CRD existed before this run, which then must not delete it.
    created_definition: bool,
    /// The text of each widget that exists.
    expected: BTreeMap<String, String>,
    /// The uid of the child of [`UNDECODABLE`], while that widget exists.
    protected_child: Option<String>,
    rng: Rng,
    counts: Counts,
}

/// The number of changes of each kind, for the summary.
#[derive(Default)]
struct Counts {
    created: usize,
    changed: usize,
    deleted: usize,
    replaced: usize,
    restarts: usize,
}

impl World {
    /// Starts a simulated cluster, or connects to the one named by `--kubeconfig FILE [--context NAME]`. Creates a
    /// namespace for the example, and the Widget CRD unless it exists.
    ///
    /// # Errors
    ///
    /// If the arguments are invalid or the cluster cannot be reached.
    pub fn from_arguments() -> Result<Self, Failure> {
        Self::parse(env::args().skip(1))
    }

    fn parse(mut arguments: impl Iterator<Item = String>) -> Result<Self, Failure> {
        let mut kubeconfig = None;
        let mut context = None;
        while let Some(argument) = arguments.next() {
            let value = match argument.as_str() {
                "--kubeconfig" => &mut kubeconfig,
                "--context" => &mut context,
                other => {
                    return Err(
                        format!("unknown argument {other:?}: expected --kubeconfig FILE [--context NAME]").into()
                    );
                }
            };
            *value = Some(arguments.next().ok_or_else(|| format!("{argument} needs a value"))?);
        }
        let (config, served) = match kubeconfig {
            Some(file) => (Config::from_kubeconfig(file, context.as_deref())?, None),
            None if context.is_some() => return Err("--context needs --kubeconfig FILE".into()),
            None => {
                let mut server = Server::new(SimConfig::default());
                server.register_common();
                let served = Served::start(server, SocketAddr::from((Ipv4Addr::LOCALHOST, 0)))?;
                (Config::from_url(&served.url())?, Some(served))
            }
        };
        Self::connect(config, served, format!("informer-example-{}", process::id()))
    }

    fn connect(config: Config, served: Option<Served>, namespace: String) -> Result<Self, Failure> {
        let mut world = World {
            client: Client::connect(config.clone())?,
            config,
            namespace,
            served,
            created_namespace: false,
            created_definition: false,
            expected: BTreeMap::new(),
            protected_child: None,
            rng: Rng::new(u64::from(process::id())),
            counts: Counts::default(),
        };
        world.install()?;
        world.create_undecodable()?;
        Ok(world)
    }

    /// The client configuration for the controller.
    pub fn config(&self) -> Config {
        self.config.clone()
    }

    /// The namespace of the example's objects.
    pub fn namespace(&self) -> &str {
        &self.namespace
    }

    /// Describes the cluster, as `a simulated API server` or by its address.
    pub fn description(&self) -> String {
        match &self.served {
            Some(_) => "a simulated API server".into(),
            None => self.config.server.to_string(),
        }
    }

    /// Creates the CRD and the namespace, and waits until Widgets can be created.
    fn install(&mut self) -> Result<(), Failure> {
        let definition = json!({
            "apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
            "metadata": {"name": "widgets.example.com"},
            "spec": {
                "group": "example.com", "scope": "Namespaced",
                "names": {"plural": "widgets", "singular": "widget", "kind": "Widget", "listKind": "WidgetList"},
                "versions": [{"name": "v1", "served": true, "storage": true, "schema": {"openAPIV3Schema": {
                    "type": "object",
                    "properties": {"spec": {"type": "object", "properties": {"text": {"type": "string"}}}},
                }}}],
            },
        });
        let definitions = self.client.api_of::<DynamicObject>(DEFINITIONS);
        let name = Key::new("", "widgets.example.com");
        retry("install the CRD", || {
            match definitions.create("", &definition) {
                Ok(_) => self.created_definition = true,
                // A terminating CRD, such as that of an earlier run, must be gone before it can be created again.
                Err(error) if is_already_exists(&error) && !definitions.get(&name)?.metadata().is_terminating() => {}
                Err(error) => return Err(error),
            }
            Ok(())
        })?;
        let namespaces = self.client.api_of::<DynamicObject>(NAMESPACES);
        let namespace = json!({"metadata": {"name": self.namespace}});
        retry("create the namespace", || {
            let result = namespaces.create("", &namespace);
            self.created_namespace = result.is_ok();
            ignore_already_exists(result)
        })?;
        // The server needs a moment before it serves a new CRD.
        let widgets = self.widgets();
        let probe = Key::new(&self.namespace, "probe");
        let metadata = Metadata { name: "probe".into(), ..Metadata::default() };
        let widget = Widget { metadata, spec: WidgetSpec { text: String::new() } };
        retry("create a first widget", || ignore_already_exists(widgets.create(&self.namespace, &widget)))?;
        retry("delete the first widget", || ignore_not_found(widgets.delete(&probe, DeleteOptions::default())))
    }

    /// Creates what a restarted controller may find: a Widget that lacks a required field, and its child from an earlier run.
    fn create_undecodable(&mut self) -> Result<(), Failure> {
        let widgets = self.client.api_of::<DynamicObject>(Widget::resource());
        let created = widgets.create(&self.namespace, &json!({"metadata": {"name": UNDECODABLE}, "spec": {}}))?;
        let metadata = serde_json::from_value(serde_json::to_value(&created)?["metadata"].take())?;
        let earlier = Widget { metadata, spec: WidgetSpec { text: "keep this".into() } };
        let mut child = desired(&earlier);
        child.metadata.owner_references.push(controller_reference(&earlier)?);
        println!("fault: the widget {UNDECODABLE:?} lacks a required field; expect warnings about it");
        self.protected_child = Some(self.client.api::<ConfigMap>().create(&self.namespace, &child)?.metadata.uid);
        Ok(())
    }

    fn widgets(&self) -> Api<Widget> {
        self.client.api::<Widget>()
    }

    /// Creates the Widgets, and then changes, deletes and replaces them at random. A simulated server is restarted meanwhile.
    ///
    /// # Errors
    ///
    /// If a request keeps failing for 40 s.
    pub fn run_workload(&mut self) -> Result<(), Failure> {
        let progress = Progress::new();
        self.create(MARKER)?;
        for number in 1..PARENTS {
            self.create(&format!("widget-{number:03}"))?;
            progress.show("creating widgets", number + 1, PARENTS);
        }
        for change in 0..CHANGES {
            if self.served.is_some() && change == CHANGES / 2 {
                self.wait_for_controller()?;
                progress.end();
                println!(
                    "fault: the server restarts; expect warnings about refused connections and an expired version (410)"
                );
                self.restart()?;
            }
            self.change(change)?;
            progress.show("changing, deleting, replacing", change + 1, CHANGES);
            thread::sleep(Duration::from_millis(10));
        }
        progress.end();
        self.wait_for_controller()
    }

    /// Waits until the controller's caches have every change so far.
    fn wait_for_controller(&mut self) -> Result<(), Failure> {
        let children = self.client.api::<ConfigMap>();
        let key = Key::new(&self.namespace, MARKER);
        let deadline = Instant::now() + TIMEOUT;
        // The first reconcile shows that the cache of Widgets is current. The second starts only when the cache of
        // ConfigMaps has the write of the first.
        for _ in 0..2 {
            let text = self.rng.below(u64::MAX).to_string();
            self.edit(MARKER, &text)?;
            while !children.get(&key).is_ok_and(|child| child.data.get("text") == Some(&text)) {
                if Instant::now() >= deadline {
                    return Err(format!("the controller has not updated the child of {key}").into());
                }
                thread::sleep(Duration::from_millis(5));
            }
        }
        Ok(())
    }

    fn restart(&mut self) -> Result<(), Failure> {
        if let Some(served) = &mut self.served {
            served.down();
            thread::sleep(Duration::from_millis(300));
            served.up()?;
            self.counts.restarts += 1;
        }
        Ok(())
    }

    /// Deletes, replaces, adds or edits one Widget at random.
    fn change(&mut self, number: usize) -> Result<(), Failure> {
        let names: Vec<String> = self.expected.keys().filter(|name| *name != MARKER).cloned().collect();
        let name = names[self.rng.below(names.len() as u64) as usize].clone();
        match self.rng.below(10) {
            0 | 1 => {
                self.delete(&name)?;
                self.counts.deleted += 1;
            }
            2 => {
                // The new Widget has the same name but another uid.
                self.delete(&name)?;
                self.collect_child(&name)?;
                self.create(&name)?;
                self.counts.replaced += 1;
                self.counts.created -= 1;
            }
            3 => self.create(&format!("late-{number:03}"))?,
            _ => {
                self.edit(&name, &format!("change {number}"))?;
                self.counts.changed += 1;
            }
        }
        Ok(())
    }

    /// Deletes the child of a deleted Widget, as a garbage collector would. It would block a new Widget of that name.
    fn collect_child(&mut self, name: &str) -> Result<(), Failure> {
        // A controller that still has the Widget in its cache would create the child again.
        self.wait_for_controller()?;
        let children = self.client.api::<ConfigMap>();
        let key = Key::new(&self.namespace, name);
        retry("delete a child", || ignore_not_found(children.delete(&key, DeleteOptions::default())))?;
        self.wait_for_controller()
    }

    fn edit(&mut self, name: &str, text: &str) -> Result<(), Failure> {
        let widgets = self.widgets();
        let key = Key::new(&self.namespace, name);
        let patch = json!({"spec": {"text": text}});
        retry("change a widget", || widgets.merge_patch(&key, &patch).map(drop))?;
        self.expected.insert(name.into(), text.into());
        Ok(())
    }

    fn create(&mut self, name: &str) -> Result<(), Failure> {
        let text = format!("the text of {name}");
        let metadata = Metadata { name: name.into(), ..Metadata::default() };
        let widget = Widget { metadata, spec: WidgetSpec { text: text.clone() } };
        let widgets = self.widgets();
        retry("create a widget", || ignore_already_exists(widgets.create(&self.namespace, &widget)))?;
        self.expected.insert(name.into(), text);
        self.counts.created += 1;
        Ok(())
    }

    fn delete(&mut self, name: &str) -> Result<(), Failure> {
        let widgets = self.widgets();
        let key = Key::new(&self.namespace, name);
        retry("delete a widget", || ignore_not_found(widgets.delete(&key, DeleteOptions::default())))?;
        self.expected.remove(name);
        Ok(())
    }

    /// Waits until each Widget has a child with the right text and owner, and there are no other children.
    ///
    /// It reads through its own informers, not the controller's. It also stands in for the garbage collector, and deletes
    /// the children of deleted Widgets.
    ///
    /// # Errors
    ///
    /// If the state is still wrong after 40 s. The error has the number of problems and the first one.
    pub fn check(&self) -> Result<Checked, Failure> {
        println!("checking the children with new informers");
        let factory = Factory::new(self.client.clone());
        let ours = LabelSelector::eq(MANAGED_BY.0, MANAGED_BY.1)?;
        let widgets = factory.try_informer(InformerSpec::<Widget>::new().namespace(&self.namespace))?;
        let children =
            factory.try_informer(InformerSpec::<ConfigMap>::new().namespace(&self.namespace).labels(&ours))?;
        factory.start();
        factory.synced(TIMEOUT)?;
        let deadline = Instant::now() + TIMEOUT;
        let problems = loop {
            self.collect_garbage(&widgets.lister().list(), &children.lister().list())?;
            let problems = self.find_problems(&widgets.lister().list(), &children.lister().list());
            if problems.is_empty() || Instant::now() >= deadline {
                break problems;
            }
            thread::sleep(Duration::from_millis(50));
        };
        factory.stop(TIMEOUT)?;
        match problems.first() {
            None => Ok(Checked { children: self.expected.len() }),
            Some(first) => Err(format!("{} problems, the first of which is: {first}", problems.len()).into()),
        }
    }

    /// Deletes the children of deleted widgets, because a bare API server has no garbage collector. No widget is created
    /// during a check, so `widgets` cannot lack a new one.
    fn collect_garbage(&self, widgets: &Objects<Widget>, children: &Objects<ConfigMap>) -> Result<(), Error> {
        for child in children.iter().filter(|child| self.protected_child.as_ref() != Some(&child.metadata.uid)) {
            if child.metadata.owners().any(|owner| widgets.iter().all(|widget| widget.metadata.uid != owner.uid)) {
                match self
                    .client
                    .api::<ConfigMap>()
                    .delete(&child.key(), DeleteOptions::default().with_uid(child.uid()))
                {
                    Err(error) if error.is_conflict() => {}
                    result => ignore_not_found(result)?,
                }
            }
        }
        Ok(())
    }

    /// Describes each difference between the cached objects and the expected state.
    fn find_problems(&self, widgets: &Objects<Widget>, children: &Objects<ConfigMap>) -> Vec<String> {
        let mut problems = Vec::new();
        let mut found: BTreeMap<&str, &ConfigMap> =
            children.iter().map(|child| (child.key().name(), child.value())).collect();
        let parents: BTreeMap<&str, &Widget> =
            widgets.iter().map(|widget| (widget.key().name(), widget.value())).collect();
        if self
            .protected_child
            .as_ref()
            .is_some_and(|uid| found.remove(UNDECODABLE).is_none_or(|child| child.metadata.uid != *uid))
        {
            problems.push("the child of the undecodable widget was deleted".into());
        }
        for (name, text) in &self.expected {
            let Some(widget) = parents.get(name.as_str()) else {
                problems.push(format!("widget {name} is missing"));
                continue;
            };
            let wanted = Vec::from_iter(controller_reference(*widget));
            match found.get(name.as_str()) {
                None => problems.push(format!("widget {name} has no child")),
                Some(child) if child.data.get("text") != Some(text) => {
                    problems
                        .push(format!("the child of {name} has the text {:?}, not {text:?}", child.data.get("text")));
                }
                Some(child) if child.metadata.owner_references != wanted => {
                    problems.push(format!("the child of {name} belongs to an earlier widget"));
                }
                Some(_) => {}
            }
        }
        problems.extend(
            found
                .keys()
                .filter(|name| !self.expected.contains_key(**name))
                .map(|name| format!("child {name} has no widget")),
        );
        problems
    }

    /// Deletes every Widget. The next [`check`](Self::check) then collects their children, and expects none to come back.
    ///
    /// # Errors
    ///
    /// If a request keeps failing for 40 s.
    pub fn delete_all_widgets(&mut self) -> Result<(), Failure> {
        for name in self.expected.keys().cloned().collect::<Vec<_>>() {
            self.delete(&name)?;
        }
        self.protected_child = None;
        self.delete(UNDECODABLE)
    }

    /// Deletes the namespace and the CRD if this run created them. The CRD stays if other namespaces have Widgets.
    ///
    /// # Errors
    ///
    /// If a request keeps failing for 40 s.
    pub fn clean_up(mut self) -> Result<(), Failure> {
        let namespaces = self.client.api_of::<DynamicObject>(NAMESPACES);
        let definitions = self.client.api_of::<DynamicObject>(DEFINITIONS);
        if self.created_namespace {
            let key = Key::new("", &self.namespace);
            retry("delete the namespace", || ignore_not_found(namespaces.delete(&key, DeleteOptions::default())))?;
        }
        if self.created_definition {
            let key = Key::new("", "widgets.example.com");
            retry("delete the CRD", || {
                // Deleting a CRD deletes its objects in every namespace.
                if self.has_foreign_widgets()? {
                    return Ok(());
                }
                ignore_not_found(definitions.delete(&key, DeleteOptions::default()))
            })?;
        }
        if let Some(served) = &mut self.served {
            served.stop();
        }
        Ok(())
    }

    /// True if there are Widgets outside the example's namespace.
    fn has_foreign_widgets(&self) -> Result<bool, Error> {
        match self.client.api_of::<DynamicObject>(Widget::resource()).list("", &ListOptions::default()) {
            Ok(list) => Ok(list.items.iter().any(|widget| widget.metadata().namespace != self.namespace)),
            // The CRD is gone, as after a delete whose response was lost.
            Err(Error::Api(error)) if error.status.code == 404 => Ok(false),
            Err(error) => Err(error),
        }
    }
}

impl fmt::Display for World {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Counts { created, changed, deleted, replaced, restarts } = &self.counts;
        let plural = if *restarts == 1 { "" } else { "s" };
        write!(
            f,
            "{created} widgets created, {changed} changed, {deleted} deleted, {replaced} replaced by another of the same \
             name, {restarts} restart{plural} of the server; one undecodable widget kept its child"
        )
    }
}

/// The result of a successful [`World::check`].
pub struct Checked {
    /// The number of children.
    pub children: usize,
}

/// Retries `work` for up to [`TIMEOUT`], because the server may be restarting or may not serve the CRD yet.
fn retry(what: &str, mut work: impl FnMut() -> Result<(), Error>) -> Result<(), Failure> {
    let deadline = Instant::now() + TIMEOUT;
    loop {
        match work() {
            Ok(()) => return Ok(()),
            Err(error) if Instant::now() >= deadline => return Err(format!("cannot {what}: {error}").into()),
            Err(_) => thread::sleep(Duration::from_millis(100)),
        }
    }
}

fn is_already_exists(error: &Error) -> bool {
    matches!(error, Error::Api(error) if error.is_already_exists())
}

/// Treats `AlreadyExists` as success, because an earlier attempt may have succeeded and lost its response.
fn ignore_already_exists<T>(result: Result<T, Error>) -> Result<(), Error> {
    match result {
        Err(error) if is_already_exists(&error) => Ok(()),
        other => other.map(drop),
    }
}

/// Treats `NotFound` as success, because an earlier attempt may have deleted the object.
fn ignore_not_found<T>(result: Result<T, Error>) -> Result<(), Error> {
    match result {
        Err(error) if error.is_not_found() => Ok(()),
        other => other.map(drop),
    }
}

/// Prints progress: one updating line on a terminal, and otherwise a line for every 200 steps.
struct Progress {
    is_terminal: bool,
}

impl Progress {
    fn new() -> Self {
        Progress { is_terminal: io::stdout().is_terminal() }
    }

    fn show(&self, what: &str, done: usize, all: usize) {
        if self.is_terminal {
            print!("\r{what}: {done}/{all}    ");
            let _ = io::stdout().flush();
        } else if done.is_multiple_of(200) || done == all {
            println!("{what}: {done}/{all}");
        }
    }

    fn end(&self) {
        if self.is_terminal {
            println!();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn simulator() -> Served {
        let mut server = Server::new(SimConfig::default());
        server.register_common();
        Served::start(server, SocketAddr::from((Ipv4Addr::LOCALHOST, 0))).unwrap()
    }

    fn world(served: &Served, namespace: &str) -> World {
        World::connect(Config::from_url(&served.url()).unwrap(), None, namespace.into()).unwrap()
    }

    fn has_definition(served: &Served) -> bool {
        let client = Client::connect(Config::from_url(&served.url()).unwrap()).unwrap();
        let definition = client.api_of::<DynamicObject>(DEFINITIONS).get(&Key::new("", "widgets.example.com"));
        definition.is_ok_and(|definition| !definition.metadata().is_terminating())
    }

    #[test]
    fn clean_up_deletes_the_crd_that_it_created() {
        let served = simulator();
        world(&served, "a").clean_up().unwrap();
        assert!(!has_definition(&served));
    }

    #[test]
    fn clean_up_keeps_a_crd_that_existed_before() {
        let served = simulator();
        world(&served, "a").delete_all_widgets().unwrap();
        world(&served, "b").clean_up().unwrap();
        assert!(has_definition(&served));
    }

    #[test]
    fn clean_up_keeps_a_crd_that_has_widgets_in_another_namespace() {
        let served = simulator();
        let creator = world(&served, "a");
        let _other = world(&served, "b");
        creator.clean_up().unwrap();
        assert!(has_definition(&served));
    }

    #[test]
    fn context_without_kubeconfig_is_rejected() {
        let error = World::parse(["--context", "production"].map(String::from).into_iter()).err().unwrap();
        assert_eq!(error.to_string(), "--context needs --kubeconfig FILE");
    }
}
