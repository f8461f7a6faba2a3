//! The model's custom resource, its releases, and the objects that belong to one parent.

use super::databases::Database;
use super::pods::Flaw;
use super::server::{Id, Kind};
use informer_core::object::{Key, Resource};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::format;
use std::prelude::rust_2024::*;

pub(super) const MANAGER: &str = "operator";
pub(super) const FINALIZER: &str = "example.com/cleanup";
/// The finalizer of an earlier release.
pub(super) const RETIRED_FINALIZER: &str = "example.com/retired";
/// The label that takes a parent out of the controller's membership.
pub(super) const EXCLUDED: &str = "excluded";
/// The namespaces in which a parent can ask for a NetworkPolicy, and for a shared label on the Namespace.
pub(super) const ZONES: [&str; 3] = ["zone-a", "zone-b", "zone-c"];
pub(super) const HOME: &str = "home";
/// The server refuses a Service with this [`Spec::address`].
pub(super) const INVALID_ADDRESS: u16 = 256;

/// A release of the operator. Equal numbers give equal children.
#[derive(Clone, Copy, Debug)]
pub(super) struct Release {
    pub(super) revision: &'static str,
    pub(super) template: u64,
    pub(super) config: u64,
    pub(super) flaw: Option<Flaw>,
}

pub(super) const GOOD: Release = Release { revision: "v1", template: 1, config: 1, flaw: None };

#[derive(Clone, Copy, Debug, Default, Deserialize, Serialize)]
pub(super) struct Spec {
    /// It goes into the Pod template.
    pub(super) edits: u64,
    pub(super) is_paused: bool,
    pub(super) is_scaled_to_zero: bool,
    pub(super) zones: [bool; 3],
    /// How many generated Secrets the Pods require. With any, they have claims.
    pub(super) passwords: usize,
    pub(super) token: Token,
    /// A partition holds the first of two Pods back.
    pub(super) has_partition: bool,
    /// The reconciler counts up to this in the status, one step in each run.
    pub(super) phases: u64,
    /// The reconciler reports the current time.
    pub(super) has_clock: bool,
    pub(super) requeue_seconds: Option<u64>,
    /// Which of [`Database::ALL`] it asks for.
    pub(super) databases: [bool; 3],
    /// The last byte of the Service's `clusterIP`. Only a new Service can have another.
    pub(super) address: Option<u16>,
}

/// A Secret that the reconciler can state again.
#[derive(Clone, Copy, Debug, Default, PartialEq, Deserialize, Serialize)]
pub(super) enum Token {
    #[default]
    Revoked,
    Unused,
    Mounted,
}

impl Spec {
    pub(super) fn of(parent: &Value) -> Self {
        Spec::deserialize(&parent["spec"]).unwrap()
    }

    pub(super) fn wanted_databases(self) -> impl Iterator<Item = Database> {
        Database::ALL.into_iter().filter(move |database| self.databases[*database as usize])
    }

    pub(super) fn cluster_ip(self) -> Option<String> {
        self.address.map(cluster_ip)
    }
}

pub(super) fn cluster_ip(address: u16) -> String {
    format!("10.0.0.{address}")
}

pub(super) fn is_member(parent: &Value) -> bool {
    parent["metadata"]["labels"][EXCLUDED].is_null()
}

pub(super) fn parents(is_cluster_scoped: bool) -> Resource {
    let mut resource = Kind::Parent.resource();
    resource.namespaced = !is_cluster_scoped;
    resource
}

/// Names one parent and its objects.
#[derive(Clone, Copy)]
pub(super) struct App {
    pub(super) index: usize,
    pub(super) is_cluster_scoped: bool,
}

/// The index of the parent that an object is named after.
pub(super) fn index(key: &Key) -> usize {
    let (_, rest) = key.name().split_once("app").expect("it belongs to a parent");
    rest[..4].parse().unwrap()
}

impl App {
    pub(super) fn name(self) -> String {
        format!("app{:04}", self.index)
    }

    pub(super) fn parent(self) -> Id {
        Id::new(Kind::Parent, if self.is_cluster_scoped { "" } else { HOME }, &self.name())
    }

    /// Its ConfigMap, StatefulSet or Service.
    pub(super) fn child(self, kind: Kind) -> Id {
        Id::new(kind, HOME, &self.name())
    }

    /// The tenant's Secret, which the reconciler reads after its ConfigMap, and puts into the Pod template.
    pub(super) fn input(self) -> Id {
        self.part(Kind::Secret, "input")
    }

    /// A Service that the parent controls, but that another client has created.
    pub(super) fn stranger(self) -> Id {
        self.part(Kind::Service, "stranger")
    }

    pub(super) fn password(self, number: usize) -> Id {
        self.part(Kind::Secret, &format!("password-{number}"))
    }

    pub(super) fn token(self) -> Id {
        self.part(Kind::Secret, "token")
    }

    pub(super) fn database(self, database: Database) -> Id {
        self.part(Kind::Database, database.name())
    }

    pub(super) fn policy(self, zone: &str) -> Id {
        Id::new(
            Kind::NetworkPolicy,
            if self.is_cluster_scoped { zone } else { HOME },
            &format!("{}-{zone}", self.name()),
        )
    }

    /// The claim of its last Pod, which is the one that a partition does not hold back.
    pub(super) fn claim(self, spec: Spec) -> Id {
        Id::new(Kind::Claim, HOME, &format!("data-{}-{}", self.name(), u8::from(spec.has_partition)))
    }

    fn part(self, kind: Kind, suffix: &str) -> Id {
        Id::new(kind, HOME, &format!("{}-{suffix}", self.name()))
    }

    /// The children that `spec` asks for, except for the passwords.
    pub(super) fn wanted(self, spec: Spec) -> Vec<Id> {
        let mut ids = Vec::from([Kind::ConfigMap, Kind::StatefulSet, Kind::Service].map(|kind| self.child(kind)));
        ids.extend((spec.token != Token::Revoked).then(|| self.token()));
        ids.extend(wanted_zones(spec).map(|zone| self.policy(zone)));
        ids.extend(spec.wanted_databases().map(|database| self.database(database)));
        ids
    }

    /// The children that any spec can ask for, except for the passwords.
    pub(super) fn all_children(self) -> Vec<Id> {
        self.wanted(Spec { token: Token::Unused, zones: [true; 3], databases: [true; 3], ..Spec::default() })
    }

    pub(super) fn config_map(self, release: Release) -> Value {
        self.child(Kind::ConfigMap).with(json!({"data": {"config": release.config.to_string()}}))
    }

    pub(super) fn service(self, spec: Spec) -> Value {
        let mut service = self.child(Kind::Service).with(json!({"spec": {"selector": {"app": self.name()}}}));
        if let Some(address) = spec.cluster_ip() {
            service["spec"]["clusterIP"] = address.into();
        }
        service
    }

    pub(super) fn stateful_set(self, release: Release, spec: Spec, input: &Value) -> Value {
        let mut secrets = Vec::from_iter((0..spec.passwords).map(|number| self.password(number)));
        secrets.extend((spec.token == Token::Mounted).then(|| self.token()));
        let sources = Value::from_iter(secrets.iter().map(|id| json!({"secretRef": {"name": id.key.name()}})));
        let arguments = json!([spec.edits.to_string(), input["data"]["value"]]);
        let container =
            json!({"name": "app", "image": release.template.to_string(), "args": arguments, "envFrom": sources});
        let labels = json!({"app": self.name()});
        let mut set = self.child(Kind::StatefulSet).with(json!({"spec": {
            "replicas": if spec.is_scaled_to_zero { 0 } else { 1 + u8::from(spec.has_partition) },
            "selector": {"matchLabels": labels},
            "template": {"metadata": {"labels": labels}, "spec": {"containers": [container]}},
        }}));
        if spec.has_partition {
            set["spec"]["updateStrategy"] = json!({"rollingUpdate": {"partition": 1}});
        }
        if spec.passwords > 0 {
            set["spec"]["volumeClaimTemplates"] = json!([{"metadata": {"name": "data"}}]);
        }
        set
    }
}

pub(super) fn wanted_zones(spec: Spec) -> impl Iterator<Item = &'static str> {
    ZONES.into_iter().zip(spec.zones).filter_map(|(zone, is_wanted)| is_wanted.then_some(zone))
}

pub(super) fn namespace(zone: &str) -> Id {
    Id::new(Kind::Namespace, "", zone)
}

pub(super) fn container(set: &Value) -> &Value {
    &set["spec"]["template"]["spec"]["containers"][0]
}

/// The [`Release::template`] of a StatefulSet.
pub(super) fn template(set: &Value) -> Option<u64> {
    container(set)["image"].as_str()?.parse().ok()
}
