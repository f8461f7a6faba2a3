//! [`Hostility`]: admission for the random histories, which mutates, denies, and changes over time.

use super::*;
use informer_core::rng::Rng;
use std::sync::{Arc, Mutex};

/// The webhooks and the quota of one namespace.
pub(super) struct Hostility {
    rules: Arc<Mutex<Rules>>,
    _webhooks: Vec<Webhook>,
}

/// What the webhooks do at the moment.
#[derive(Clone, Debug, Default)]
struct Rules {
    /// Pins the images of a new Job to this digest, and gives the claim templates of a new StatefulSet a class named after it.
    digest: Option<u64>,
    /// Also overwrites those in every update.
    mutates_updates: bool,
    /// Denies every change of a spec.
    denial: Option<Denial>,
}

impl Hostility {
    pub(super) fn new(scene: &Scene) -> Self {
        let rules = Arc::new(Mutex::new(Rules::default()));
        let mut webhooks = Vec::new();
        for resource in ["jobs", "statefulsets"] {
            let rules = Arc::clone(&rules);
            webhooks.push(scene.mutate(resource, move |object, is_update| {
                let rules = rules.lock().unwrap();
                if let Some(digest) = rules.digest.filter(|_| rules.mutates_updates || !is_update) {
                    mutate(object, digest, is_update);
                }
            }));
        }
        for resource in ["jobs", "statefulsets", "deployments", "services", "volumes"] {
            let rules = Arc::clone(&rules);
            webhooks.push(scene.validate(resource, move |new, old| {
                if new["spec"]["zone"] != old["spec"]["zone"] {
                    return Some(Denial::forbidden("the zone is immutable"));
                }
                rules.lock().unwrap().denial.clone().filter(|_| new["spec"] != old["spec"])
            }));
        }
        Hostility { rules, _webhooks: webhooks }
    }

    /// Chooses new rules, under which the children may not converge. Returns a description.
    pub(super) fn begin(&self, scene: &Scene, rng: &mut Rng) -> String {
        let fields = ["spec", "spec.replicas", "spec.template", "spec.selector", "spec.class"];
        let denial = match rng.below(4) {
            0 => Some(Denial::forbidden("frozen")),
            1 => Some(Denial::invalid(fields[rng.below(fields.len() as u64) as usize], "field is immutable")),
            _ => None,
        };
        let rules = Rules {
            digest: Some(rng.below(4)).filter(|digest| *digest > 0),
            mutates_updates: rng.below(3) == 0,
            denial,
        };
        let has_quota = rng.below(4) == 0;
        if has_quota {
            scene.kubectl("create quota full --hard=count/jobs.batch=1,count/statefulsets.apps=1");
            eventually("the quota", || !may_create_job(scene));
        }
        *self.rules.lock().unwrap() = rules.clone();
        format!("{rules:?}, quota: {has_quota}")
    }

    /// Leaves only the mutation of new objects, and the immutable zone.
    pub(super) fn end(&self, scene: &Scene) {
        let digest = self.rules.lock().unwrap().digest;
        *self.rules.lock().unwrap() = Rules { digest, ..Rules::default() };
        scene.kubectl("delete quota full --ignore-not-found");
        eventually("the end of the quota", || may_create_job(scene));
    }
}

fn may_create_job(scene: &Scene) -> bool {
    let job = with(running_job(), &[("/metadata/name", json!("probe"))]);
    scene
        .admin
        .ask("POST", &format!("{}?dryRun=All", scene.path("Job", "").trim_end_matches('/')), &job.to_string())
        .status
        == 201
}

fn mutate(object: &mut Value, digest: u64, overwrites: bool) {
    if overwrites {
        remove_mutations(object);
    }
    if object["kind"] == "Job" {
        pin_images(object, digest);
    } else if let Some(claim) = object.pointer_mut("/spec/volumeClaimTemplates/0/spec").and_then(Value::as_object_mut) {
        claim.entry("storageClassName").or_insert(format!("class-{digest}").into());
    }
}

/// Undoes what the webhooks have done to an object.
pub(super) fn remove_mutations(object: &mut Value) {
    if let Some(image) = object.pointer_mut("/spec/template/spec/containers/0/image") {
        *image = image.as_str().unwrap().split('@').next().unwrap().into();
    }
    if let Some(claim) = object.pointer_mut("/spec/volumeClaimTemplates/0/spec").and_then(Value::as_object_mut) {
        claim.remove("storageClassName");
    }
}
