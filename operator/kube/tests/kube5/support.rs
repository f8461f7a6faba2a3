use informer_sim::{Served, Server};
use informer_tokio::{Client, Config};
use k8s_openapi::api::core::v1::ConfigMap;
use kube::api::ObjectMeta;
use std::net::Ipv4Addr;

pub(crate) mod cached {
    informer_kube::adapt_kube!();
}

pub(crate) struct Simulator(pub(crate) Served);

impl Simulator {
    pub(crate) fn start() -> Self {
        let mut server = Server::new(informer_sim::Config::default());
        server.register_common();
        Simulator(Served::start(server, (Ipv4Addr::LOCALHOST, 0).into()).unwrap())
    }

    pub(crate) fn client(&self) -> Client {
        Client::connect(Config::from_url(&self.0.url()).unwrap()).unwrap()
    }

    pub(crate) fn kube_config(&self) -> kube::Config {
        let mut config = kube::Config::new(self.0.url().parse().unwrap());
        config.default_retry = true;
        config
    }

    pub(crate) fn maps(&self, fences: &Client) -> kube::Api<ConfigMap> {
        kube::Api::namespaced(informer_kube::kube5::client(fences, self.kube_config()).unwrap(), "default")
    }

    pub(crate) fn with<R>(&self, work: impl FnOnce(&mut Server) -> R) -> R {
        self.0.with(|server, _| work(server))
    }
}

pub(crate) fn map(name: &str) -> ConfigMap {
    ConfigMap { metadata: ObjectMeta { name: Some(name.into()), ..ObjectMeta::default() }, ..ConfigMap::default() }
}
