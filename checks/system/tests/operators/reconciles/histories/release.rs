//! [`Release`]: one version of an operator that gives each parent a certificate, a ConfigMap, a StatefulSet and a Service.

use super::*;
use informer_tokio::Sharding;
use std::collections::BTreeMap;

#[derive(Clone)]
pub(super) struct Release {
    pub(super) revision: &'static str,
    pub(super) image: &'static str,
    pub(super) rollout: Rollout,
    /// The first reconcile of each parent fails before any child.
    pub(super) fails_once: bool,
    pub(super) forgets_stateful_set: bool,
    pub(super) prunes_stateful_sets: bool,
    pub(super) changes_certificate: bool,
    pub(super) certificate_never_waits: bool,
    pub(super) adds_account: bool,
    pub(super) shards: Option<u16>,
}

/// The value of the setting `probe` that the latest reconcile of each parent has read.
pub(super) type Probes = Arc<Mutex<BTreeMap<String, String>>>;

impl Release {
    /// Its revision is its image, and it has two slots.
    pub(super) fn of(image: &'static str) -> Self {
        Release {
            revision: image,
            image,
            rollout: Rollout::new(image).max_parents(2),
            fails_once: false,
            forgets_stateful_set: false,
            prunes_stateful_sets: false,
            changes_certificate: false,
            certificate_never_waits: false,
            adds_account: false,
            shards: None,
        }
    }

    /// Another revision with the same image.
    pub(super) fn named(self, revision: &'static str) -> Self {
        Release { revision, rollout: Rollout::new(revision).max_parents(2), ..self }
    }

    pub(super) fn with_default_slots(self) -> Self {
        Release { rollout: Rollout::new(self.revision), ..self }
    }

    pub(super) fn with(self, adjust: impl FnOnce(Rollout) -> Rollout) -> Self {
        Release { rollout: adjust(self.rollout.clone()), ..self }
    }

    /// Adds its controller to `operator`, which watches `namespace`.
    pub(super) fn add_to(self, operator: Operator, namespace: &str, probes: Probes) -> Operator {
        let shards = self.shards;
        let process = Arc::new(Process { release: self, probes });
        match shards {
            None => operator.controller(move |dbs| process.reconciler(dbs)),
            Some(shards) => {
                let sharding = Sharding::new("db-operator", shards).namespace(namespace);
                operator.sharded(sharding, InformerSpec::new, move |dbs| process.reconciler(dbs))
            }
        }
    }
}

/// A running release.
struct Process {
    release: Release,
    probes: Probes,
}

/// The Secret `settings`, which every reconcile reads.
struct Settings(Option<Secret>);

impl Settings {
    fn get(&self, name: &str) -> String {
        let value = self.0.as_ref().and_then(|secret| secret.data.as_ref()?.get(name));
        value.map(|value| String::from_utf8_lossy(&value.0).into()).unwrap_or_default()
    }
}

impl Process {
    fn declare(&self, dbs: Controller<Db>) -> Controller<Db> {
        let dbs = declare(dbs).rollout(self.release.rollout.clone());
        if self.release.adds_account { dbs.manages_kind::<k8s_openapi::api::core::v1::ServiceAccount>() } else { dbs }
    }

    fn reconciler(self: &Arc<Self>, dbs: Controller<Db>) -> Reconciler<Db> {
        let process = Arc::clone(self);
        let reconciler =
            self.declare(dbs).reconcile(move |db, cx| Arc::clone(&process).reconcile(db, cx)).owns_status();
        if self.release.prunes_stateful_sets { reconciler.may_prune::<StatefulSet>() } else { reconciler }
    }

    async fn reconcile(self: Arc<Self>, db: Obj<Db>, cx: Context<Db>) -> Result<End, ReconcileError> {
        let settings = self.prepare(&db, &cx).await?;
        if db.spec["paused"] == true {
            return Ok(End::paused());
        }
        Ok(self.apply(&db, &cx, &settings).await?)
    }

    /// The work before the first child.
    async fn prepare(&self, db: &Obj<Db>, cx: &Context<Db>) -> Result<Settings, Error> {
        let settings = Settings(cx.fetch::<Secret>(&Key::new(db.key().namespace(), "settings")).await?);
        let is_first = self.probes.lock().unwrap().insert(db.key().name().into(), settings.get("probe")).is_none();
        if is_first && self.release.fails_once {
            return Err(Error::Context("the licence server did not respond".into()));
        }
        Ok(settings)
    }

    async fn apply(&self, db: &Obj<Db>, cx: &Context<Db>, settings: &Settings) -> Result<End, Error> {
        let release = &self.release;
        let name = db.key().name();
        let format = if release.changes_certificate { "der" } else { "pem" };
        let serial = settings.get("serial");
        let certificate = Child::new(config_map(&format!("{name}-tls"), &format!("{format}{serial}")));
        cx.apply_child(db, if release.certificate_never_waits { certificate.never_wait() } else { certificate })
            .await?;
        cx.apply_child(db, config_map(name, db.spec["config"].as_str().unwrap_or_default())).await?;
        if let Some(secret) = db.spec["password"].as_str()
            && cx.fetch::<Secret>(&Key::new(db.key().namespace(), secret)).await?.is_none()
        {
            return Ok(End::waiting("NoPassword", format!("StatefulSet {name}: its password is missing")));
        }
        if release.adds_account {
            cx.apply_child(db, json!({"apiVersion": "v1", "kind": "ServiceAccount", "metadata": {"name": name}}))
                .await?;
        }
        if settings.get("freeze") == "on" {
            cx.skip_child(&StatefulSet::resource(), &db.key().to_key())?;
        } else if !release.forgets_stateful_set {
            let mut set = stateful_set(name, db.spec["image"].as_str().unwrap_or(release.image), name);
            set["spec"]["replicas"] = db.spec["replicas"].as_i64().unwrap_or(1).into();
            cx.apply_child(db, set).await?;
        }
        cx.apply_child(db, service(name)).await?;
        Ok(End::complete())
    }
}
