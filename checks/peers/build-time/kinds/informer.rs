//! Caches several kinds, with a handler for each, as an exporter does. It is only compiled, never run.
//! The scripts that build it replace the placeholder in `main` with a list of types.

use informer_tokio::prelude::*;

/// Returns a function for each kind that counts its cached objects.
macro_rules! cache {
    ($factory:ident, $($kind:ty),*) => {
        [$({
            let informer = $factory.informer::<$kind>();
            informer.handle(|event| {
                println!("EDITED LINE {}", event.key());
            });
            let lister = informer.lister();
            Box::new(move || lister.list().len()) as Box<dyn Fn() -> usize>
        }),*]
    };
}

#[tokio::main]
async fn main() {
    let factory = Factory::new(Client::connect_default().unwrap());
    let counters = cache!(factory, KINDS);
    factory.start();
    tokio::time::sleep(Duration::from_secs(5)).await;
    println!("{} objects", counters.iter().map(|count| count()).sum::<usize>());
}
