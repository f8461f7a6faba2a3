//! The world around the controller: a cluster (simulated, or a real one), people who make, change and delete widgets, and
//! an operator who restarts the server under all of it. At the end it checks what the controller made of it.
//!
//! It talks to the cluster with the blocking client, whatever runtime the controller is on.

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

/// Widgets at the start.
pub const PARENTS: usize = 200;

/// Changes by people while the controller works.
const CHANGES: usize = 600;

/// A widget that the controller's type cannot decode. Its child has to survive for as long as it exists.
const UNDECODABLE: &str = "undecodable";

/// How long any one thing may take before the example gives up.
const PATIENCE: Duration = Duration::from_secs(40);

type Failure = Box<dyn std::error::Error + Send + Sync>;

const NAMESPACES: Resource = Resource::cluster("", "v1", "namespaces", "Namespace");
const DEFINITIONS: Resource =
    Resource::cluster("apiextensions.k8s.io", "v1", "customresourcedefinitions", "CustomResourceDefinition");

/// A cluster with our definition in it, and what should be true of it.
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
    survivor: Option<String>,
    rng: Rng,
    counts: Counts,
}

#[derive(Default)]
struct Counts {
    created: usize,
    changed: usize,
    deleted: usize,
    replaced: usize,
    restarts: usize,
}

impl World {
    /// A simulated cluster, or with `--kubeconfig FILE [--context NAME]` the one that it names. Installs the
    /// definition of widgets, and makes a namespace of its own.
    ///
    /// # Errors
    ///
    /// If the arguments make no sense or the cluster cannot be reached.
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
            survivor: None,
            rng: Rng::new(u64::from(process::id())),
            counts: Counts::default(),
        };
        world.install()?;
        world.create_undecodable()?;
        Ok(world)
    }

    /// How the controller reaches the cluster.
    pub fn config(&self) -> Config {
        self.config.clone()
    }

    /// The namespace in which everything happens.
    pub fn namespace(&self) -> &str {
        &self.namespace
    }

    /// `a simulated API server`, or the server's address.
    pub fn place(&self) -> String {
        match &self.served {
            Some(_) => "a simulated API server".into(),
            None => self.config.server.to_string(),
        }
    }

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
        patiently("install the definition", || {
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
        patiently("make the namespace", || {
            let result = namespaces.create("", &namespace);
            self.created_namespace = result.is_ok();
            made(result)
        })?;
        // A definition takes a moment until its resource is served.
        let widgets = self.widgets();
        let probe = Key::new(&self.namespace, "probe");
        let metadata = Metadata { name: "probe".into(), ..Metadata::default() };
        let widget = Widget { metadata, spec: WidgetSpec { text: String::new() } };
        patiently("make a first widget", || made(widgets.create(&self.namespace, &widget)))?;
        patiently("delete it again", || gone(widgets.delete(&probe, DeleteOptions::default())))
    }

    /// Leaves what a restarted controller may find: a widget without its text, and the child from an earlier run.
    fn create_undecodable(&mut self) -> Result<(), Failure> {
        let widgets = self.client.api_of::<DynamicObject>(Widget::resource());
        let created = widgets.create(&self.namespace, &json!({"metadata": {"name": UNDECODABLE}, "spec": {}}))?;
        let metadata = serde_json::from_value(serde_json::to_value(&created)?["metadata"].take())?;
        let earlier = Widget { metadata, spec: WidgetSpec { text: "keep this".into() } };
        let mut child = desired(&earlier);
        child.metadata.owner_references.push(controller_reference(&earlier)?);
        self.survivor = Some(self.client.api::<ConfigMap>().create(&self.namespace, &child)?.metadata.uid);
        Ok(())
    }

    fn widgets(&self) -> Api<Widget> {
        self.client.api::<Widget>()
    }

    /// Makes the widgets, then changes, deletes and replaces them while the server is restarted.
    ///
    /// # Errors
    ///
    /// If the cluster stays away for longer than the example's patience.
    pub fn live(&mut self) -> Result<(), Failure> {
        let progress = Progress::new();
        for number in 0..PARENTS {
            self.create(&format!("widget-{number:03}"))?;
            progress.show("creating widgets", number + 1, PARENTS);
        }
        for change in 0..CHANGES {
            if self.served.is_some() && change % 200 == 100 {
                self.restart()?;
            }
            self.change(change)?;
            progress.show("changing, deleting, replacing", change + 1, CHANGES);
            thread::sleep(Duration::from_millis(10));
        }
        progress.end();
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

    fn change(&mut self, number: usize) -> Result<(), Failure> {
        let names: Vec<String> = self.expected.keys().cloned().collect();
        let name = names[self.rng.below(names.len() as u64) as usize].clone();
        match self.rng.below(10) {
            0 | 1 => {
                self.delete(&name)?;
                self.counts.deleted += 1;
            }
            2 => {
                // Deleted and made again at once: another widget of the same name.
                self.delete(&name)?;
                self.create(&name)?;
                self.counts.replaced += 1;
                self.counts.created -= 1;
            }
            3 => self.create(&format!("late-{number:03}"))?,
            _ => {
                let text = format!("change {number}");
                let (widgets, key) = (self.widgets(), Key::new(&self.namespace, &name));
                let patch = json!({"spec": {"text": text}});
                patiently("change a widget", || widgets.merge_patch(&key, &patch).map(drop))?;
                self.expected.insert(name, text);
                self.counts.changed += 1;
            }
        }
        Ok(())
    }

    fn create(&mut self, name: &str) -> Result<(), Failure> {
        let text = format!("the text of {name}");
        let metadata = Metadata { name: name.into(), ..Metadata::default() };
        let widget = Widget { metadata, spec: WidgetSpec { text: text.clone() } };
        let widgets = self.widgets();
        patiently("make a widget", || made(widgets.create(&self.namespace, &widget)))?;
        self.expected.insert(name.into(), text);
        self.counts.created += 1;
        Ok(())
    }

    fn delete(&mut self, name: &str) -> Result<(), Failure> {
        let (widgets, key) = (self.widgets(), Key::new(&self.namespace, name));
        patiently("delete a widget", || gone(widgets.delete(&key, DeleteOptions::default())))?;
        self.expected.remove(name);
        Ok(())
    }

    /// Looks at the cluster with eyes of its own until every widget has its child, with the right text and owner, and
    /// there is no other child; gives up when nothing comes right in time.
    ///
    /// # Errors
    ///
    /// What is still wrong.
    pub fn check(&self) -> Result<Checked, Failure> {
        let factory = Factory::new(self.client.clone());
        let ours = LabelSelector::eq(MANAGED_BY.0, MANAGED_BY.1)?;
        let widgets = factory.try_informer(InformerSpec::<Widget>::new().namespace(&self.namespace))?;
        let children =
            factory.try_informer(InformerSpec::<ConfigMap>::new().namespace(&self.namespace).labels(&ours))?;
        factory.start();
        factory.synced(PATIENCE)?;
        let give_up = Instant::now() + PATIENCE;
        let wrong = loop {
            self.collect_garbage(&widgets.lister().list(), &children.lister().list())?;
            let wrong = self.wrong(&widgets.lister().list(), &children.lister().list());
            if wrong.is_empty() || Instant::now() >= give_up {
                break wrong;
            }
            thread::sleep(Duration::from_millis(50));
        };
        factory.stop(PATIENCE)?;
        match wrong.first() {
            None => Ok(Checked { children: self.expected.len() }),
            Some(first) => Err(format!("{} things are wrong, first: {first}", wrong.len()).into()),
        }
    }

    /// Deletes the children of deleted widgets, because a bare API server has no garbage collector. No widget is created
    /// during a check, so `widgets` cannot lack a new one.
    fn collect_garbage(&self, widgets: &Objects<Widget>, children: &Objects<ConfigMap>) -> Result<(), Error> {
        for child in children.iter().filter(|child| self.survivor.as_ref() != Some(&child.metadata.uid)) {
            if child.metadata.owners().any(|owner| widgets.iter().all(|widget| widget.metadata.uid != owner.uid)) {
                match self
                    .client
                    .api::<ConfigMap>()
                    .delete(&child.key(), DeleteOptions::default().with_uid(child.uid()))
                {
                    Err(error) if error.is_conflict() => {}
                    result => gone(result)?,
                }
            }
        }
        Ok(())
    }

    fn wrong(&self, widgets: &Objects<Widget>, children: &Objects<ConfigMap>) -> Vec<String> {
        let mut wrong = Vec::new();
        let mut found: BTreeMap<&str, &ConfigMap> =
            children.iter().map(|child| (child.key().name(), child.value())).collect();
        let parents: BTreeMap<&str, &Widget> =
            widgets.iter().map(|widget| (widget.key().name(), widget.value())).collect();
        if self
            .survivor
            .as_ref()
            .is_some_and(|uid| found.remove(UNDECODABLE).is_none_or(|child| child.metadata.uid != *uid))
        {
            wrong.push("the child of the undecodable widget was deleted".into());
        }
        for (name, text) in &self.expected {
            let Some(widget) = parents.get(name.as_str()) else {
                wrong.push(format!("widget {name} is missing"));
                continue;
            };
            let wanted = Vec::from_iter(controller_reference(*widget));
            match found.get(name.as_str()) {
                None => wrong.push(format!("widget {name} has no child")),
                Some(child) if child.data.get("text") != Some(text) => {
                    wrong.push(format!("the child of {name} says {:?}, not {text:?}", child.data.get("text")));
                }
                Some(child) if child.metadata.owner_references != wanted => {
                    wrong.push(format!("the child of {name} belongs to an earlier widget"));
                }
                Some(_) => {}
            }
        }
        wrong.extend(
            found
                .keys()
                .filter(|name| !self.expected.contains_key(**name))
                .map(|name| format!("child {name} has no widget")),
        );
        wrong
    }

    /// Deletes every widget: the controller must then delete every child.
    ///
    /// # Errors
    ///
    /// If the cluster stays away.
    pub fn end_of_days(&mut self) -> Result<(), Failure> {
        for name in self.expected.keys().cloned().collect::<Vec<_>>() {
            self.delete(&name)?;
        }
        self.survivor = None;
        self.delete(UNDECODABLE)
    }

    /// Takes away what [`from_arguments`](Self::from_arguments) installed.
    ///
    /// # Errors
    ///
    /// If the cluster stays away.
    pub fn clean_up(mut self) -> Result<(), Failure> {
        let namespaces = self.client.api_of::<DynamicObject>(NAMESPACES);
        let definitions = self.client.api_of::<DynamicObject>(DEFINITIONS);
        if self.created_namespace {
            let key = Key::new("", &self.namespace);
            patiently("delete the namespace", || gone(namespaces.delete(&key, DeleteOptions::default())))?;
        }
        if self.created_definition {
            let key = Key::new("", "widgets.example.com");
            patiently("delete the definition", || {
                // Deleting a CRD deletes its objects in every namespace.
                if self.has_foreign_widgets()? {
                    return Ok(());
                }
                gone(definitions.delete(&key, DeleteOptions::default()))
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
        write!(
            f,
            "{created} widgets made, {changed} changed, {deleted} deleted, {replaced} replaced by another of the same \
             name, {restarts} restarts of the server; one undecodable widget kept its child"
        )
    }
}

/// What [`World::check`] found to be right.
pub struct Checked {
    /// How many children there are.
    pub children: usize,
}

/// Tries until it works: the server may be away, a definition may not be served yet.
fn patiently(what: &str, mut work: impl FnMut() -> Result<(), Error>) -> Result<(), Failure> {
    let give_up = Instant::now() + PATIENCE;
    loop {
        match work() {
            Ok(()) => return Ok(()),
            Err(error) if Instant::now() >= give_up => return Err(format!("cannot {what}: {error}").into()),
            Err(_) => thread::sleep(Duration::from_millis(100)),
        }
    }
}

fn is_already_exists(error: &Error) -> bool {
    matches!(error, Error::Api(error) if error.is_already_exists())
}

/// A creation whose answer was lost has happened all the same.
fn made<T>(outcome: Result<T, Error>) -> Result<(), Error> {
    match outcome {
        Err(error) if is_already_exists(&error) => Ok(()),
        other => other.map(drop),
    }
}

/// The same for a deletion.
fn gone<T>(outcome: Result<T, Error>) -> Result<(), Error> {
    match outcome {
        Err(error) if error.is_not_found() => Ok(()),
        other => other.map(drop),
    }
}

/// A line that moves on a terminal; a line now and then elsewhere.
struct Progress {
    terminal: bool,
}

impl Progress {
    fn new() -> Self {
        Progress { terminal: io::stdout().is_terminal() }
    }

    fn show(&self, what: &str, done: usize, all: usize) {
        if self.terminal {
            print!("\r{what}: {done}/{all}    ");
            let _ = io::stdout().flush();
        } else if done.is_multiple_of(200) || done == all {
            println!("{what}: {done}/{all}");
        }
    }

    fn end(&self) {
        if self.terminal {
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
        world(&served, "a").end_of_days().unwrap();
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
