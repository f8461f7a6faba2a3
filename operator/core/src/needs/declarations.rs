//! The permissions that follow from each declaration. They include the requests that the library sends by itself.

use super::Severity::{Blocking, NotReady, Optional, Warning};
use super::{KindUse, Need, Needs, Reason, Severity};
use crate::children::{NAMESPACES, Retention, is_built_in_group, is_workload};
use crate::pods;
use crate::volumes::{CLAIMS, STATEFUL_SETS, is_stateful_set};
use alloc::format;
use alloc::string::String;
use alloc::vec;
use alloc::vec::Vec;
use informer_core::object::{Key, Resource};

const LEASES: Resource = Resource::namespaced("coordination.k8s.io", "v1", "leases", "Lease");
const EVENTS: Resource = Resource::namespaced("events.k8s.io", "v1", "events", "Event");

/// Whether a controller writes the status of its parents.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum StatusUse {
    /// The library cannot write it.
    #[default]
    Never,
    /// The reconciler may report fields or conditions of a built-in kind, whose `Ready` the library leaves.
    Possible,
    /// The library writes it after each reconcile.
    Always,
}

/// What one controller has declared.
#[derive(Clone, Debug, Default)]
pub struct ControllerUse {
    /// Its name in logs.
    pub name: String,
    /// `None` if the parents do not come from the API server.
    pub parents: Option<KindUse>,
    /// The kinds of `manages` and `manages_kind`.
    pub children: Vec<KindUse>,
    /// The kinds of `fetches` and `fetches_in`.
    pub fetched: Vec<KindUse>,
    /// The informers of all its sources.
    pub sources: Vec<KindUse>,
    /// Whether it writes a status.
    pub status: StatusUse,
    /// It has a `Reconciler`, which reads a parent that it cannot decode.
    pub has_reconciler: bool,
    /// It adds or removes a finalizer.
    pub has_finalizer: bool,
    /// Its cleanup can give up, which is recorded in an Event.
    pub has_cleanup_deadline: bool,
    /// It has a rollout.
    pub has_rollout: bool,
    /// Its parents are namespaced, and may have children elsewhere.
    pub has_distant_children: bool,
}

impl Needs {
    /// Adds what a controller needs.
    pub fn add_controller(&mut self, controller: &ControllerUse) {
        let because = |severity, does: &str| Reason {
            severity,
            declaration: format!("the controller {} {does}", controller.name),
        };
        if let Some(parents) = &controller.parents {
            self.add_parents(controller, parents, &because);
        }
        for kind in &controller.children {
            let does = format!("manages {}", kind.resource);
            let writes = if kind.is_optional { Warning } else { NotReady };
            self.add_watch(kind, &because(NotReady, &does));
            // An apply of a new object takes both `patch` and `create`.
            self.add_on(kind, "", &["create", "patch", "delete"], &because(writes, &does));
            self.add_on(kind, "", &["get"], &because(Warning, &does));
        }
        for kind in controller.children.iter().filter(|kind| pods::has_pods(&kind.resource)) {
            for resource in [pods::PODS, pods::EVENTS] {
                let why = format!("the controller {} reports why Pods do not start", controller.name);
                self.add_optional(resource, &["list"], kind, why);
            }
        }
        self.add_pod_checks(controller);
        for kind in &controller.fetched {
            let does = format!("fetches {}", kind.resource);
            self.add_watch(kind, &because(NotReady, &does));
            self.add_on(kind, "", &["get"], &because(Warning, &does));
        }
        for kind in &controller.children {
            if is_stateful_set(&kind.resource) {
                self.add_volume_checks(&controller.name, kind);
            } else if !is_built_in_group(&kind.resource.group) {
                self.add_rollback_lists(&controller.name, kind);
            }
        }
        for kind in &controller.sources {
            self.add_watch(kind, &because(NotReady, &format!("watches {}", kind.resource)));
        }
    }

    /// Adds what an informer needs. Add the controllers first, whose reasons say more.
    pub fn add_informer(&mut self, kind: &KindUse) {
        self.add_watch(
            kind,
            &Reason { severity: NotReady, declaration: format!("an informer watches {}", kind.resource) },
        );
    }

    /// Adds what the election for this Lease needs.
    pub fn add_election(&mut self, lease: &Key) {
        let namespace = [lease.namespace().into()];
        let because = |severity| Reason { severity, declaration: "the replicas elect a leader".into() };
        self.add_need(&Need::new(LEASES, &["create"]), &namespace, &because(NotReady));
        // A standby that may not watch the Lease polls it.
        for (verbs, severity) in [(["get", "update"], NotReady), (["list", "watch"], Optional)] {
            self.add_need(&Need::new(LEASES, &verbs).named(lease.name()), &namespace, &because(severity));
        }
    }

    /// Adds what the Leases of a sharded controller need. Their names start with that of `group`.
    pub fn add_shards(&mut self, group: &Key) {
        let namespace = [group.namespace().into()];
        let because = |severity| Reason { severity, declaration: format!("{} is sharded", group.name()) };
        self.add_need(&Need::new(LEASES, &["get", "list", "create", "update"]), &namespace, &because(NotReady));
        // Without it, the Leases of former replicas pile up.
        self.add_need(&Need::new(LEASES, &["delete"]), &namespace, &because(Optional));
    }

    /// Pruning lists Pods before it deletes a ConfigMap, a Secret or a ServiceAccount.
    fn add_pod_checks(&mut self, controller: &ControllerUse) {
        let has_configuration =
            controller.children.iter().any(|it| Retention::of(&it.resource) == Retention::WhileInUse);
        let severity = if has_configuration { NotReady } else { Optional };
        let declaration = format!("the controller {} checks what its Pods use before it prunes", controller.name);
        let reason = Reason { severity, declaration };
        for kind in
            controller.children.iter().filter(|it| is_workload(&it.resource) && is_built_in_group(&it.resource.group))
        {
            self.add_safety_check(&Need::new(pods::PODS, &["list"]), &kind.namespaces, &reason);
        }
    }

    fn add_volume_checks(&mut self, controller: &str, children: &KindUse) {
        let declaration = format!("the controller {controller} protects the volumes of its {}", children.resource);
        // As for its writes, an optional kind that is not installed must not stop a release.
        let reason = Reason { severity: if children.is_optional { Warning } else { NotReady }, declaration };
        self.add_safety_check(&Need::new(CLAIMS, &["list", "watch"]), &children.namespaces, &reason);
    }

    /// Before the library's 0.1 deletes a custom child, it lists the volumes that the child may own, and takes a 403 for
    /// an empty list. Such a replica runs under these roles during an upgrade or a rollback.
    fn add_rollback_lists(&mut self, controller: &str, children: &KindUse) {
        for resource in [CLAIMS, STATEFUL_SETS] {
            let why = format!(
                "the controller {controller} protects the volumes of its {} after a rollback to informer 0.1",
                children.resource
            );
            self.add_optional(resource, &["list"], children, why);
        }
    }

    fn add_parents(
        &mut self,
        controller: &ControllerUse,
        parents: &KindUse,
        because: &dyn Fn(Severity, &str) -> Reason,
    ) {
        self.add_watch(parents, &because(NotReady, &format!("reconciles {}", parents.resource)));
        if controller.has_finalizer {
            self.add_on(parents, "", &["get", "patch"], &because(NotReady, "has a finalizer"));
        }
        let status = match controller.status {
            StatusUse::Never => None,
            StatusUse::Possible => Some(because(Warning, "may write the status")),
            // Each start would repeat the outside effects that the status records.
            StatusUse::Always => Some(because(Blocking, "writes the status")),
        };
        if let Some(reason) = &status {
            self.add_on(parents, "status", &["patch"], reason);
            self.add_on(parents, "", &["get"], &reason.with_severity(reason.severity.min(NotReady)));
        }
        if controller.has_rollout {
            let reason = because(NotReady, "has a rollout");
            self.add_on(parents, "", &["get", "patch"], &reason);
            self.add_on(parents, "status", &["patch"], &reason);
        }
        if !controller.children.is_empty() {
            self.add_on(parents, "", &["get"], &because(NotReady, "has children"));
            self.add_on(parents, "", &["patch"], &because(Warning, "keeps notes about its children"));
            let owner_references = because(Warning, "sets owner references, which some clusters restrict");
            self.add_on(parents, "finalizers", &["update"], &owner_references);
        }
        if controller.has_distant_children {
            // As for its other verbs, one tenant of several must not keep a replica from becoming ready.
            let severity = if parents.namespaces.len() > 1 { Warning } else { NotReady };
            let reason = because(severity, "makes a parent's Namespace the owner of its children elsewhere");
            for namespace in &parents.namespaces {
                self.add_need(&Need::new(NAMESPACES, &["get"]).named(namespace), &[], &reason);
            }
        }
        if status.is_some() {
            self.add_on(parents, "", &["patch"], &because(Optional, "migrates managedFields to a new API version"));
        }
        if controller.has_reconciler {
            self.add_on(parents, "", &["get"], &because(Optional, "reads a parent that it cannot decode"));
        }

        // The Events of a cluster-scoped object are kept in the namespace `default`.
        let namespaces = if parents.resource.namespaced { parents.namespaces.clone() } else { vec!["default".into()] };
        self.add_need(&Need::new(EVENTS, &["create", "patch"]), &namespaces, &because(Optional, "may record Events"));
        if controller.has_cleanup_deadline {
            let own = [self.own_namespace.clone()];
            self.add_need(&Need::new(EVENTS, &["create"]), &own, &because(Optional, "has a cleanup deadline"));
        }
    }

    /// Adds verbs that the library can do without, in the namespaces of `children`. A role that lacks them gets a warning.
    fn add_optional(&mut self, resource: Resource, verbs: &[&str], children: &KindUse, declaration: String) {
        self.add_need(&Need::new(resource, verbs), &children.namespaces, &Reason { severity: Optional, declaration });
    }

    fn add_watch(&mut self, kind: &KindUse, reason: &Reason) {
        self.add_on(kind, "", &["list", "watch"], reason);
        if kind.namespaces.len() > 1 {
            self.tenants.extend(kind.namespaces.iter().cloned());
        }
        self.watched.push(KindUse { resource: kind.resource.clone(), namespaces: Vec::new(), ..*kind });
    }

    fn add_on(&mut self, kind: &KindUse, subresource: &str, verbs: &[&str], reason: &Reason) {
        self.add_need(&Need::new(kind.resource.clone(), verbs).subresource(subresource), &kind.namespaces, reason);
    }
}
