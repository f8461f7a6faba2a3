//! The program of `informer.rs`, on kube-rs.

use futures::StreamExt;
use kube::runtime::{WatchStreamExt, reflector, watcher};
use kube::{Api, Client, ResourceExt};
use std::time::Duration;

/// Returns a function for each kind that counts its cached objects.
macro_rules! cache {
    ($client:ident, $($kind:ty),*) => {
        [$({
            let (store, writer) = reflector::store::<$kind>();
            let events = watcher(Api::<$kind>::all($client.clone()), watcher::Config::default());
            let objects = events.default_backoff().reflect(writer).touched_objects();
            tokio::spawn(objects.for_each(|result| async {
                if let Ok(object) = result {
                    println!("EDITED LINE {}", object.name_any());
                }
            }));
            Box::new(move || store.state().len()) as Box<dyn Fn() -> usize>
        }),*]
    };
}

#[tokio::main]
async fn main() {
    let client = Client::try_default().await.unwrap();
    let counters = cache!(client, KINDS);
    tokio::time::sleep(Duration::from_secs(5)).await;
    println!("{} objects", counters.iter().map(|count| count()).sum::<usize>());
}
