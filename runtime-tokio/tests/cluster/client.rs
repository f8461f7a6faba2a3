//! The async client: large objects, runtimes that end, and connection errors.

use crate::support::*;
use informer_tokio::{Client, Config, DeleteOptions, DynamicObject, Key, Obj, Object, ReconcileError, Resource};
use serde_json::{Value, json};

#[tokio::test]
async fn object_larger_than_any_buffer_round_trips() {
    let served = serve();
    let client = client(&served);
    let value = "x".repeat(900_000);
    client.api::<ConfigMap>().create("web", &ConfigMap::new("large", &value)).await.unwrap();
    assert!(client.api::<ConfigMap>().get(&Key::new("web", "large")).await.unwrap().text() == value);
}

#[test]
fn client_outlives_the_runtime_of_its_idle_connections() {
    let served = serve();
    put(&served, "web/a", "1");
    let client = client(&served);
    for _ in 0..2 {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        let read = runtime.block_on(client.api::<ConfigMap>().get(&Key::new("web", "a")));
        assert_eq!(read.unwrap().text(), "1");
    }
    // A write is never resent, so it must not be given a connection whose runtime has been dropped.
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    runtime.block_on(client.api::<ConfigMap>().create("web", &ConfigMap::new("b", "1"))).unwrap();
}

#[tokio::test]
async fn dynamic_api_creates_a_cluster_scoped_object() {
    let served = serve();
    let spaces = client(&served).api_of::<DynamicObject>(Resource::cluster("", "v1", "namespaces", "Namespace"));
    let made = spaces.create("", &json!({"metadata": {"name": "web"}})).await.unwrap();
    assert_eq!((made.kind(), made.metadata().name.as_str()), ("Namespace", "web"));
}

#[tokio::test]
async fn refused_connection_names_the_address() {
    let url = closed_port();
    let error = client_of(&url).api::<ConfigMap>().get(&Key::new("web", "a")).await.unwrap_err();
    assert!(error.is_not_sent() && !error.is_outcome_unknown(), "{error}");
    assert!(error.to_string().contains(&format!("cannot connect to {}", &url["http://".len()..])), "{error}");
}

#[tokio::test]
async fn inline_finalizer_cleanup_needs_no_annotation_and_no_get_permission() -> Result<(), ReconcileError> {
    let served = serve();
    let maps = client(&served).api_of(ConfigMap::resource());
    let key = Key::new("web", "a");
    let created: DynamicObject = maps.create("web", &json!({"metadata": {"name": "a"}})).await?;
    maps.add_finalizer(&Obj::of(created).unwrap(), "a.io/f").await?;
    let map = maps.delete(&key, DeleteOptions::default()).await?.into_object().and_then(Obj::of).unwrap();
    served.with(|server, _| server.inject(informer_sim::Fault::fail(403).method("GET")));
    maps.reconcile_finalizer(&map, "a.io/f", || async {
        maps.merge_patch(&key, &serde_json::from_str::<Value>(r#"{"data": {"v": "1"}}"#)?).await?;
        Ok(())
    })
    .await?;
    assert!(maps.get_opt(&key).await?.is_none());
    Ok(())
}

#[test]
fn missing_ca_file_does_not_fall_back_to_the_system_roots() {
    let config = Config::from_url("https://127.0.0.1:1").unwrap().with_ca_file("/nonexistent/ca.crt");
    let error = Client::connect(config).unwrap_err().to_string();
    assert!(error.contains("certificate-authority: cannot read"), "{error}");
}
