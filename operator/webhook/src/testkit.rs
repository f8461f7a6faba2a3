//! [`install`]: serves an operator's webhooks to the real API server of a test.

use crate::certificate::Pair;
use crate::manifests::Printer;
use crate::server::{Server, runtime};
use crate::{BoxError, Webhooks};
use informer_core::{DynamicObject, Key, Resource};
use informer_operator::__private::versions::check_unconverted_versions;
use informer_runtime::__private::{AnyOperator, Installation, ManifestOptions};
use informer_testkit::Cluster;
use informer_tokio::{Client, Error};
use serde_json::{Value, json};
use std::any::Any;
use std::net::{Ipv4Addr, TcpListener};
use std::time::Duration;
use tokio::runtime::Runtime;

const NAMESPACE: &str = "default";

/// How long the API server may take to use a configuration.
const TIMEOUT: Duration = Duration::from_secs(60);

/// A running webhook server. Dropping it stops the server and leaves the webhooks registered, as in an outage.
#[derive(Debug)]
#[must_use = "dropping it stops the webhook server"]
pub struct Installed(Option<Runtime>);

/// Installs the CRDs and webhooks of `operator` on `Cluster::real()`, and serves them from this process on a loopback port.
/// It returns once the API server calls them. It needs the feature `testkit`.
///
/// The functions have only the permissions of [`Webhooks::need`]. `Cluster::run` starts the controllers, as without webhooks.
///
/// # Errors
///
/// On the simulator, if the operator has no webhooks, or if `manifests` would fail.
#[doc(alias = "WebhookInstallOptions", alias = "envtest")]
pub fn install(cluster: &Cluster, operator: &impl AnyOperator) -> Result<Installed, BoxError> {
    let mut operator = operator.clone();
    let program = operator.program();
    let webhooks = program.webhooks.as_deref().and_then(|webhooks| (webhooks as &dyn Any).downcast_ref::<Webhooks>());
    let webhooks = webhooks.ok_or("this operator has no webhooks")?;
    let generated = rcgen::generate_simple_self_signed([Ipv4Addr::LOCALHOST.to_string()])?;
    let pair = Pair { chain: generated.cert.pem().into(), key: generated.signing_key.serialize_pem().into() };
    let options = ManifestOptions {
        namespace: Some(NAMESPACE.into()),
        webhook_ca: Some(pair.chain.clone()),
        ..Default::default()
    };
    let installation = Installation::new(program, &options, program.definitions()?)?;
    for object in &installation.account {
        cluster.apply(&object.to_string())?;
    }
    let client = Client::connect(cluster.as_service_account(&installation.name)?.config())?;

    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
    let url = format!("https://{}", listener.local_addr()?);
    let printer = Printer::new(webhooks, &installation, Some(&url))?;
    let definitions = printer.definitions()?;
    definitions.iter().try_for_each(check_unconverted_versions)?;
    let configurations = printer.configurations()?;
    let (_, certificate) = tokio::sync::watch::channel(pair.load()?);
    let (_, no_obstacle) = tokio::sync::watch::channel(None);
    let server = Server::new(webhooks.with_definitions(&definitions), Ok(client), no_obstacle, certificate);
    let runtime = runtime()?;
    let handle = runtime.handle().clone();
    let installed = Installed(Some(runtime));
    handle.spawn(server.run(listener, std::future::pending()));

    for definition in &definitions {
        cluster.apply(&definition.to_string())?;
    }
    let administrator = Client::connect(cluster.config())?.with_field_manager("informer-webhook");
    let (sender, result) = std::sync::mpsc::channel();
    handle.spawn(async move { _ = sender.send(register(&administrator, &definitions, configurations, &url).await) });
    result.recv_timeout(TIMEOUT).map_err(|_| "the API server does not call the webhooks")??;
    Ok(installed)
}

async fn register(client: &Client, definitions: &[Value], configurations: [Value; 2], url: &str) -> Result<(), Error> {
    // With a second owner, the conversion stays when `Cluster::run` applies the CRDs without it.
    for definition in definitions.iter().filter(|definition| definition["spec"]["conversion"].is_object()) {
        let mut conversion = definition.clone();
        conversion["spec"] = json!({"conversion": definition["spec"]["conversion"]});
        apply(client, &conversion).await?;
    }
    let config_maps =
        client.api_of::<DynamicObject>(Resource::namespaced("", "v1", "configmaps", "ConfigMap")).dry_run();
    for mut configuration in configurations {
        // Nothing tells when the API server has loaded a configuration, so this entry fails one request to show it.
        let label = format!("{}-{}", text(&configuration["kind"]), url.rsplit(':').next().unwrap_or_default());
        let marker = json!({
            "name": "marker.informer.test", "admissionReviewVersions": ["v1"], "sideEffects": "None",
            "clientConfig": {"url": format!("{url}/readyz"), "caBundle": configuration["webhooks"][0]["clientConfig"]["caBundle"]},
            "objectSelector": {"matchLabels": {&label: ""}},
            "rules": [{"operations": ["CREATE"], "apiGroups": [""], "apiVersions": ["v1"], "resources": ["configmaps"]}],
        });
        if let Some(entries) = configuration["webhooks"].as_array_mut() {
            entries.push(marker);
        }
        apply(client, &configuration).await?;
        let marked = json!({"metadata": {"generateName": "marker-", "labels": {&label: ""}}});
        while config_maps.create(NAMESPACE, &marked).await.is_ok() {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }
    Ok(())
}

/// Applies a cluster-scoped object whose plural is regular.
async fn apply(client: &Client, object: &Value) -> Result<(), Error> {
    let mut resource = Resource::cluster("", "v1", "", "");
    resource.group = text(&object["apiVersion"]).trim_end_matches("/v1").to_string().into();
    resource.kind = text(&object["kind"]).to_string().into();
    resource.plural = format!("{}s", resource.kind.to_lowercase()).into();
    let key = Key::new("", text(&object["metadata"]["name"]));
    client.api_of::<DynamicObject>(resource).force().apply(&key, object).await.map(drop)
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

impl Drop for Installed {
    fn drop(&mut self) {
        if let Some(runtime) = self.0.take() {
            // A runtime cannot be waited for on the thread of an async test.
            _ = std::thread::spawn(|| runtime.shutdown_timeout(Duration::from_secs(1))).join();
        }
    }
}
