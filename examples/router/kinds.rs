//! The fields that the router reads of each kind. The caches keep no others.

use informer_tokio::objects::DecodeError;
use informer_tokio::prelude::*;
use k8s_openapi::api::core::v1::{Secret, Service};
use k8s_openapi::api::discovery::v1::{EndpointConditions, EndpointSlice};
use k8s_openapi::api::networking::v1::{HTTPIngressPath, Ingress, IngressRule, IngressServiceBackend, IngressTLS};
use serde::Deserialize;
use std::fmt;
use std::sync::Arc;

/// The router serves the Ingresses with this `ingressClassName`.
const CLASS: &str = "router";

#[derive(Deserialize)]
pub(crate) struct Route {
    pub(crate) metadata: LossyObjectMeta,
    spec: RouteSpec,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct RouteSpec {
    ingress_class_name: Option<String>,
    #[serde(default)]
    rules: Vec<IngressRule>,
    #[serde(default)]
    tls: Vec<IngressTLS>,
}

projection!(Route of Ingress);

impl Route {
    pub(crate) fn hosts<'a>(routes: impl Iterator<Item = &'a Obj<Route>>) -> Vec<Arc<str>> {
        routes.flat_map(|route| route.host_names().map(Arc::from)).collect()
    }

    pub(crate) fn host_names(&self) -> impl Iterator<Item = &str> {
        self.rules().filter_map(|rule| rule.host.as_deref())
    }

    pub(crate) fn services(&self) -> Vec<Key> {
        let backends = self.rules().flat_map(paths).filter_map(|path| path.backend.service.as_ref());
        backends.map(|backend| self.sibling(&backend.name)).collect()
    }

    pub(crate) fn secrets(&self) -> Vec<Key> {
        self.spec.tls.iter().filter_map(|tls| Some(self.sibling(tls.secret_name.as_ref()?))).collect()
    }

    /// Each path of `host`, with its Service.
    pub(crate) fn backends_of(&self, host: &str) -> impl Iterator<Item = (&str, &IngressServiceBackend)> {
        let rules = self.rules().filter(move |rule| rule.host.as_deref() == Some(host));
        rules.flat_map(paths).filter_map(|it| Some((it.path.as_deref().unwrap_or("/"), it.backend.service.as_ref()?)))
    }

    pub(crate) fn secret_of(&self, host: &str) -> Option<Key> {
        let tls = self.spec.tls.iter().find(|tls| tls.hosts.iter().flatten().any(|name| name == host))?;
        Some(self.sibling(tls.secret_name.as_ref()?))
    }

    /// The key of an object in the same namespace.
    pub(crate) fn sibling(&self, name: &str) -> Key {
        Key::new(&self.metadata.namespace, name)
    }

    /// An Ingress of another class has none.
    fn rules(&self) -> impl Iterator<Item = &IngressRule> {
        self.spec.rules.iter().filter(|_| self.spec.ingress_class_name.as_deref() == Some(CLASS))
    }
}

fn paths(rule: &IngressRule) -> impl Iterator<Item = &HTTPIngressPath> {
    rule.http.iter().flat_map(|http| &http.paths)
}

#[derive(Deserialize)]
pub(crate) struct Ports {
    spec: PortList,
}

#[derive(Deserialize)]
struct PortList {
    #[serde(default)]
    ports: Vec<Port>,
}

/// A port of a Service or of an EndpointSlice. The name connects the two, and is empty for a Service's only port.
#[derive(Deserialize)]
struct Port {
    #[serde(default)]
    name: String,
    port: Option<i32>,
}

projection!(Ports of Service, without metadata);

impl Ports {
    /// The name of the port that `backend` has chosen by name or by number.
    pub(crate) fn name_of(&self, backend: &IngressServiceBackend) -> Option<&str> {
        let chosen = backend.port.as_ref()?;
        let is_chosen = |port: &&Port| chosen.name.as_ref().map_or(port.port == chosen.number, |it| *it == port.name);
        self.spec.ports.iter().find(is_chosen).map(|port| &*port.name)
    }
}

#[derive(Deserialize)]
pub(crate) struct Slice {
    metadata: LossyObjectMeta,
    ports: Vec<Port>,
    endpoints: Vec<Endpoint>,
}

#[derive(Deserialize)]
struct Endpoint {
    addresses: Vec<String>,
    #[serde(default)]
    conditions: EndpointConditions,
}

projection!(Slice of EndpointSlice);

impl Slice {
    pub(crate) fn service(&self) -> Option<Key> {
        Some(Key::new(&self.metadata.namespace, self.metadata.label("kubernetes.io/service-name")?))
    }

    /// An endpoint without the condition `ready` counts as ready.
    pub(crate) fn ready_endpoints(&self, port_name: &str) -> impl Iterator<Item = (String, i32)> {
        let port = self.ports.iter().find(|port| port.name == port_name).and_then(|port| port.port);
        let ready = self.endpoints.iter().filter(|endpoint| endpoint.conditions.ready != Some(false));
        ready.filter_map(move |endpoint| Some((endpoint.addresses.first()?.clone(), port?)))
    }
}

/// The contents of a TLS Secret, as PEM.
#[derive(Clone, PartialEq)]
pub(crate) struct Certificate {
    pub(crate) chain: Arc<[u8]>,
    pub(crate) private_key: Arc<[u8]>,
}

impl Certificate {
    /// A Secret that is not PEM does not decode.
    pub(crate) fn spec() -> Result<InformerSpec<Certificate>, Error> {
        let secrets = InformerSpec::<Secret>::new().fields(&"type=kubernetes.io/tls".parse()?);
        Ok(secrets.without_managed_fields().transform(|secret: Secret| {
            let pem = |name: &str| match secret.data.as_ref().and_then(|data| data.get(name)) {
                Some(value) if value.0.windows(10).any(|it| it == b"-----BEGIN") => Ok(Arc::from(&*value.0)),
                Some(_) | None => Err(DecodeError::new(format!("{name} is not PEM"))),
            };
            Ok(Certificate { chain: pem("tls.crt")?, private_key: pem("tls.key")? })
        }))
    }
}

impl fmt::Debug for Certificate {
    /// Omits the private key.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} bytes of certificates", self.chain.len())
    }
}
