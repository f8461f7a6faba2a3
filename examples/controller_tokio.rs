//! A controller on tokio: one ConfigMap for each Widget.
//!
//! ```text
//! cargo run --example controller_tokio                        # a simulated API server, with a restart
//! cargo run --example controller_tokio -- --kubeconfig FILE   # a real cluster, in a new namespace
//! ```

use informer_examples::reconcile::{ConfigMap, Widget, desired};
use informer_examples::world::World;
use informer_tokio::{Client, ContextExt, Controller, End, Factory, InformerSpec};
use std::error::Error;
use std::time::{Duration, Instant};

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error + Send + Sync>> {
    tracing_subscriber::fmt().with_writer(std::io::stderr).init(); // shows the failures of informers and reconciles
    let started = Instant::now();
    // `World` uses the blocking client, so keep it off the async threads.
    let mut world = tokio::task::spawn_blocking(World::from_arguments).await??;
    println!("a controller on tokio against {}, namespace {}", world.description(), world.namespace());

    let client = Client::connect(world.config())?;
    let factory = Factory::new(client);
    let widgets = factory.try_informer(InformerSpec::<Widget>::new().namespace(world.namespace()))?;

    let controller = Controller::new(widgets)
        .field_manager("informer-example")
        .manages_kind::<ConfigMap>()
        .reconcile(|widget, cx| async move {
            cx.apply_child(&widget, &desired(&widget)).await?;
            Ok(End::complete())
        })
        .without_status()
        .start();
    factory.start();
    factory.synced(Duration::from_secs(30)).await?;

    let (world, summary, checked) = tokio::task::spawn_blocking(move || {
        world.run_workload()?;
        let checked = world.check()?;
        let summary = world.to_string();
        world.delete_all_widgets()?;
        world.check()?;
        Ok::<_, Box<dyn Error + Send + Sync>>((world, summary, checked))
    })
    .await??;
    let counts = controller.counts();
    factory.stop(Duration::from_secs(10)).await?;
    tokio::task::spawn_blocking(move || world.clean_up()).await??;
    println!("{summary}");
    println!("{} reconciles, {} retried after an error", counts.reconciles, counts.failures);
    println!(
        "checked in {:.1} s: {} children, each with the text and the uid of its widget, and no others; none \
         remained after the widgets were deleted",
        started.elapsed().as_secs_f32(),
        checked.children
    );
    Ok(())
}
