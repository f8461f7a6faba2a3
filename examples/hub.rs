//! A hub that copies ConfigMaps to its member clusters, and goes on when one of them fails. See `docs/several-clusters.md`.
//!
//! ```text
//! cargo run --example hub                            # a demo on three simulated clusters
//! cargo run --example hub -- run --kubeconfig FILE   # one replica, on a real hub
//! cargo run --example hub -- manifests --namespace NAMESPACE --image IMAGE
//! ```
//!
//! It works in the namespace of its Pod or kubeconfig context, whatever `--watch-namespace` says:
//!
//! - A Secret with the label `hub.example.com/member` joins the cluster in its key `kubeconfig`.
//! - A ConfigMap with the label `hub.example.com/copy` is copied to the same namespace of every member.
//!
//! The value `false` acts like a missing label.
//!
//! A member needs a namespace of the same name, in which the kubeconfig's user may `list`, `watch`, `create`, `update`
//! and `delete` ConfigMaps. The kubeconfig must have its credentials inline. Anyone who may create a Secret in the
//! hub's namespace can receive every copy.
//!
//! A copy has the original's name, `data` and `binaryData`. The hub recognizes its copies by a label with the uid of
//! its namespace, and by the annotation `hub.example.com/copy-name`. It leaves other ConfigMaps alone, including clones
//! of a copy, and its old copies after its namespace was created again.
//!
//! - If an original is deleted or loses its label, the hub deletes the copies, once its own server has confirmed that.
//!   Deleting the hub's namespace deletes the originals too.
//! - If the hub's etcd is restored, the hub deletes the copies of originals that are newer than the backup.
//! - If a Secret is deleted, the hub leaves that cluster, and the copies stay there.
//! - If a Secret's kubeconfig changes, the hub joins again. If it is invalid, `hub_member_up` is 0.

#[path = "hub/copies.rs"]
mod copies;
#[path = "hub/demo.rs"]
mod demo;
#[path = "hub/members.rs"]
mod members;
#[path = "hub/metrics.rs"]
mod metrics;

use informer_tokio::prelude::*;
use k8s_openapi::api::core::v1::{ConfigMap, Namespace, Secret};
use members::Hub;
use std::process::ExitCode;
use std::sync::Arc;

fn main() -> Result<ExitCode, Box<dyn std::error::Error>> {
    let runtime = tokio::runtime::Runtime::new()?;
    if std::env::args_os().len() == 1 {
        demo::run(&runtime, operator)?;
        return Ok(ExitCode::SUCCESS);
    }
    Ok(runtime.block_on(operator().main()))
}

fn operator() -> Operator {
    let hub = Arc::new(Hub::default());
    let for_metrics = Arc::clone(&hub);
    let operator = Operator::new("hub", env!("CARGO_PKG_VERSION"))
        .own_namespace()
        .options(move |options| options.registry(metrics::registry(&for_metrics)));

    operator.setup(move |manager| {
        let secrets = labelled::<Secret>(manager.factory(), members::MEMBER_LABEL);
        let originals = labelled::<ConfigMap>(manager.factory(), copies::COPY_LABEL);

        // Unlike `Operator::controller`, `start` also calls its function for an object that was deleted.
        let for_secrets = Arc::clone(&hub);
        Controller::new(secrets)
            .needs::<Namespace>(&["get"])
            .needs::<ConfigMap>(&["get"]) // for the members' controllers, which do not exist yet
            .start(move |key, cx| members::reconcile(key, cx, Arc::clone(&for_secrets), originals.clone()));

        let for_terms = Arc::clone(&hub);
        manager.add_leader_task("members", move |cx| {
            let term = for_terms.term();
            async move {
                cx.stopped().await;
                drop(term);
                Ok(())
            }
        });
        Ok(())
    })
}

/// An informer of the objects in the hub's namespace that have this label, with any value but `false`.
fn labelled<T: Object>(factory: &Factory, label: &str) -> Informer<T> {
    let namespace = &factory.client().config().namespace;
    let selector = format!("{label},{label}!=false").parse().expect("the label's name is valid");
    factory.informer_with(InformerSpec::new().namespace(namespace).labels(&selector))
}
