//! Keeps the graph of all objects and their owners, over every kind that the cluster has now or gets later.
//!
//! ```text
//! cargo run --example graph            # on a simulated cluster
//! cargo run --example graph -- once    # prints the graph of your current kubeconfig's cluster
//! cargo run --example graph -- watch   # and then its changes
//! ```
//!
//! It only reads. docs/every-kind.md explains it.

use informer_tokio::kinds::{GroupKind, KindEvent};
use informer_tokio::monitoring::Escaped;
use informer_tokio::objects::Uid;
use informer_tokio::{MetadataOnly, prelude::*};
use std::collections::{BTreeSet, HashMap, HashSet};

const DEMO: &str = r#"
apiVersion: v1
kind: ConfigMap
metadata: {name: settings}
"#;

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    tracing_subscriber::fmt().with_max_level(tracing::Level::WARN).with_writer(std::io::stderr).init();
    match std::env::args().nth(1).as_deref() {
        Some("once") => follow(Client::connect_default()?, false).await,
        Some("watch") => follow(Client::connect_default()?, true).await,
        Some(_) => Err("usage: graph [once | watch]".into()),
        None => {
            let cluster = informer_testkit::Cluster::simulated()?;
            cluster.apply(DEMO)?;
            let uid = &cluster.get("configmaps", "settings")?.ok_or("it was just created")?["metadata"]["uid"];
            let owner = format!("{{apiVersion: v1, kind: ConfigMap, name: settings, uid: {uid}}}");
            cluster.apply(&format!(
                "{{apiVersion: v1, kind: Secret, metadata: {{name: key, ownerReferences: [{owner}]}}}}"
            ))?;
            follow(Client::connect(cluster.config())?, false).await
        }
    }
}

async fn follow(client: Client, keeps_watching: bool) -> Result<(), Box<dyn std::error::Error>> {
    let factory = Factory::new(client);
    let all = factory.follow_kinds(|found| {
        Some(InformerSpec::<MetadataOnly<DynamicObject>>::of(found.resource.clone()).without_managed_fields())
    });
    factory.start();

    let mut graph = Graph::default();
    let mut events = all.events();
    let mut is_complete = false;
    while let Some(event) = events.next().await {
        match event {
            KindEvent::Object(kind, change) => {
                if is_complete {
                    println!("{kind}: {change}");
                }
                graph.apply(kind, &change);
            }
            KindEvent::State(kind, state) if is_complete => println!("{kind} is {state:?}"),
            KindEvent::Settled => {
                is_complete = true;
                graph.print();
                println!("{} objects of {} kinds", graph.objects.len(), all.kinds().len());
                if !keeps_watching {
                    break;
                }
            }
            KindEvent::State(..) | _ => {}
        }
    }
    Ok(factory.stop(Duration::from_secs(5)).await?)
}

#[derive(Default)]
struct Graph {
    objects: HashMap<Uid, (GroupKind, Obj<MetadataOnly<DynamicObject>>)>,
    /// The objects that name each owner. Kinds are watched separately, so the owner itself may arrive later.
    dependents: HashMap<Uid, HashSet<Uid>>,
}

impl Graph {
    fn apply(&mut self, kind: GroupKind, change: &Notification<MetadataOnly<DynamicObject>>) {
        if let Some(old) = change.old() {
            let uid = old.uid().to_uid();
            for owner in old.metadata().owners().map(|owner| Uid::new(owner.uid)) {
                let Some(dependents) = self.dependents.get_mut(&owner) else { continue };
                dependents.remove(&uid);
                if dependents.is_empty() {
                    self.dependents.remove(&owner);
                }
            }
            self.objects.remove(&uid);
        }
        if !matches!(change, Notification::Deleted { .. }) {
            let new = change.object();
            for owner in new.metadata().owners() {
                self.dependents.entry(Uid::new(owner.uid)).or_default().insert(new.uid().to_uid());
            }
            self.objects.insert(new.uid().to_uid(), (kind, new.clone()));
        }
    }

    /// Prints each owner with the number of its dependents. One that is not cached may be of a forbidden kind.
    fn print(&self) {
        let describe = |(uid, dependents): (&Uid, &HashSet<Uid>)| match self.objects.get(uid) {
            Some((kind, owner)) => format!("{kind} {} owns {}", owner.key(), dependents.len()),
            None => format!("the unknown object {uid} owns {}", dependents.len()),
        };
        for line in self.dependents.iter().map(describe).collect::<BTreeSet<_>>() {
            println!("{}", Escaped(line));
        }
    }
}
