//! A controller on plain threads: one ConfigMap for each Widget, with the same logic as `controller_tokio`.
//!
//! ```text
//! cargo run --example controller_threads [-- --kubeconfig FILE]
//! ```

use informer_blocking::{Client, ContextExt, Controller, End, Factory, InformerSpec};
use informer_examples::reconcile::{ConfigMap, Widget, desired};
use informer_examples::world::World;
use std::error::Error;
use std::time::{Duration, Instant};

fn main() -> Result<(), Box<dyn Error + Send + Sync>> {
    tracing_subscriber::fmt().with_writer(std::io::stderr).init(); // shows the failures of informers and reconciles
    let started = Instant::now();
    let mut world = World::from_arguments()?;
    println!("a controller on threads against {}, namespace {}", world.description(), world.namespace());

    let client = Client::connect(world.config())?;
    let factory = Factory::new(client);
    let widgets = factory.try_informer(InformerSpec::<Widget>::new().namespace(world.namespace()))?;

    let controller = Controller::new(widgets)
        .field_manager("informer-example")
        .manages_kind::<ConfigMap>()
        .reconcile(|widget, cx| {
            cx.apply_child(&widget, &desired(&widget))?;
            Ok(End::complete())
        })
        .without_status()
        .start();
    factory.start();
    factory.synced(Duration::from_secs(30))?;

    world.run_workload()?;
    let checked = world.check()?;
    let summary = world.to_string();
    world.delete_all_widgets()?;
    world.check()?;
    let counts = controller.counts();
    factory.stop(Duration::from_secs(10))?;
    world.clean_up()?;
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
