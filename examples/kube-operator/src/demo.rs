//! The demo: starts the operator under kube-runtime, replaces it with the same one under the manager, and checks its work.

use crate::page::{Page, PageSpec};
use crate::reconciler::FINALIZER;
use crate::{Result, manifests};
use informer_sim::{Served, Server};
use k8s_openapi::api::core::v1::ConfigMap;
use kube::api::{DeleteParams, ListParams, Patch, PatchParams, PostParams};
use kube::{Api, Client, ResourceExt};
use serde_json::json;
use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::net::Ipv4Addr;
use std::path::Path;
use std::process::{Child, Command};
use std::time::{Duration, Instant};

const TIMEOUT: Duration = Duration::from_secs(120);

/// Runs the demo on the simulator.
#[tokio::main]
pub async fn main() -> Result {
    let mut server = Server::new(informer_sim::Config::default());
    server.register_common();
    let served = Served::start(server, (Ipv4Addr::LOCALHOST, 0).into())?;
    let kubeconfig = tempfile::NamedTempFile::new()?;
    write_kubeconfig(kubeconfig.path(), &served.url())?;
    println!("using the simulator at {}", served.url());
    let client = Client::try_from(kube::Config::new(served.url().parse()?))?;
    migrate(&std::env::current_exe()?, kubeconfig.path(), client).await?;
    println!("ok: every check passed");
    Ok(())
}

/// Writes a kubeconfig for a server that needs no credentials.
pub fn write_kubeconfig(path: &Path, url: &str) -> Result {
    let kubeconfig = json!({
        "clusters": [{"name": "demo", "cluster": {"server": url}}],
        "users": [{"name": "demo", "user": {}}],
        "contexts": [{"name": "demo", "context": {"cluster": "demo", "user": "demo"}}],
        "current-context": "demo",
    });
    Ok(std::fs::write(path, kubeconfig.to_string())?)
}

/// Runs `program` with each `main` in turn, on the empty cluster of `kubeconfig` and `client`.
pub async fn migrate(program: &Path, kubeconfig: &Path, client: Client) -> Result {
    let mut site = Site::install(client).await?;
    let names: Vec<_> = (0..9).map(|number| format!("page-{number}")).collect();

    let operator = Process::start(Process::command(program, "kube-runtime", kubeconfig))?;
    for name in &names[..6] {
        site.set(name, "first").await?;
    }
    site.converge().await?;
    println!("kube-runtime: 6 Pages have their finalizer, ConfigMap and status");
    drop(operator);

    site.set(&names[0], "second").await?;
    site.delete(&names[1]).await?;
    let _operator = Process::start(Process::command(program, "informer", kubeconfig))?;
    site.converge().await?;
    println!("informer: took over, and handled a change and a deletion from while no operator ran");

    for name in &names[5..] {
        site.set(name, "third").await?;
    }
    let damaged = site.pages.get(&names[2]).await?.status.ok_or("no status")?.config_map;
    site.maps.delete(&damaged, &DeleteParams::default()).await?;
    site.converge().await?;
    println!("informer: published 3 new Pages and a change, and restored a deleted ConfigMap");

    for name in names.iter().filter(|name| **name != names[1]) {
        site.delete(name).await?;
    }
    site.converge().await?;
    println!("informer: all Pages are deleted, and their ConfigMaps with them");
    Ok(())
}

/// An operator process. Dropping it kills it.
pub struct Process(pub Child);

impl Process {
    /// The command that runs one of the `main`s without webhooks.
    pub fn command(program: impl AsRef<OsStr>, main: &str, kubeconfig: &Path) -> Command {
        let mut command = Command::new(program);
        command.arg(main).env("KUBECONFIG", kubeconfig).env_remove("WEBHOOK_CERT_DIR");
        // The server is on loopback, and kube would send even that through a proxy.
        command.env_remove("HTTPS_PROXY").env_remove("https_proxy");
        command
    }

    /// Starts the process.
    pub fn start(mut command: Command) -> Result<Self> {
        Ok(Process(command.spawn()?))
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        _ = self.0.kill().and_then(|()| self.0.wait());
    }
}

/// The namespace `default`, and the state that it should reach.
pub struct Site {
    /// Its Pages.
    pub pages: Api<Page>,
    /// Its ConfigMaps.
    pub maps: Api<ConfigMap>,
    /// The content of each Page, by name.
    pub expected: BTreeMap<String, String>,
}

impl Site {
    /// Expects no Pages.
    pub fn new(client: Client) -> Self {
        let (pages, maps) = (Api::namespaced(client.clone(), "default"), Api::namespaced(client, "default"));
        Site { pages, maps, expected: BTreeMap::new() }
    }

    /// Creates the CRD, and waits until it is served.
    pub async fn install(client: Client) -> Result<Self> {
        Api::all(client.clone()).create(&PostParams::default(), &manifests::definition()).await?;
        let site = Site::new(client);
        site.converge().await?;
        Ok(site)
    }

    /// Creates or changes a Page.
    pub async fn set(&mut self, name: &str, content: &str) -> Result {
        let page = Page::new(name, PageSpec { content: content.into(), content_type: None });
        self.pages.patch(name, &PatchParams::apply("demo"), &Patch::Apply(page)).await?;
        self.expected.insert(name.into(), content.into());
        Ok(())
    }

    /// Deletes a Page.
    pub async fn delete(&mut self, name: &str) -> Result {
        self.pages.delete(name, &DeleteParams::default()).await?;
        self.expected.remove(name);
        Ok(())
    }

    /// Waits until the server has the expected state. After two minutes, returns the first difference.
    pub async fn converge(&self) -> Result {
        wait_until(async || self.check().await).await
    }

    async fn check(&self) -> Result {
        let pages = self.pages.list(&ListParams::default()).await?.items;
        let maps = self.maps.list(&ListParams::default()).await?.items;
        if [pages.len(), maps.len()] != [self.expected.len(); 2] {
            let (pages, maps, expected) = (pages.len(), maps.len(), self.expected.len());
            return Err(format!("found {pages} Pages and {maps} ConfigMaps, expected {expected} of each").into());
        }
        for page in pages {
            let (name, status) = (page.name_any(), page.status.clone().unwrap_or_default());
            let map = maps.iter().find(|map| map.name_any() == status.config_map);
            let found = json!({
                "finalizers": page.finalizers(),
                "generation": status.observed_generation,
                "owner": map.and_then(|map| Some(&map.owner_references().first()?.uid)),
                "content": map.and_then(|map| map.data.as_ref()?.get("content")),
            });
            let expected = json!({
                "finalizers": [FINALIZER],
                "generation": page.metadata.generation,
                "owner": page.uid(),
                "content": self.expected.get(&name).ok_or_else(|| format!("{name} should not exist"))?,
            });
            if found != expected {
                return Err(format!("{name} has {found}, expected {expected}").into());
            }
        }
        Ok(())
    }
}

/// Calls `attempt` until it succeeds, for at most two minutes.
pub async fn wait_until<T>(mut attempt: impl AsyncFnMut() -> Result<T>) -> Result<T> {
    let start = Instant::now();
    loop {
        match attempt().await {
            Ok(value) => return Ok(value),
            Err(error) if start.elapsed() > TIMEOUT => return Err(format!("after {TIMEOUT:?}: {error}").into()),
            Err(_) => tokio::time::sleep(Duration::from_millis(10) + start.elapsed() / 10).await,
        }
    }
}
