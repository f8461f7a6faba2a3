//! A plan refuses the writes of kube's client.

use crate::support::{Simulator, map};
use informer_tokio::{Controller, Manager, ManagerOptions, Outcome};
use k8s_openapi::api::core::v1::ConfigMap;
use kube::api::{DeleteParams, Patch, PatchParams, PostParams};
use serde_json::json;

#[tokio::test]
async fn plan_refuses_writes_and_allows_reads() {
    let server = Simulator::start();
    let unrelated = server.maps(&server.client());
    unrelated.create(&PostParams::default(), &map("a")).await.unwrap();
    let writes = server.with(|server| server.client_writes());

    let manager = Manager::new(server.client(), ManagerOptions::new().handle_signals(false)).unwrap();
    let maps = server.maps(manager.factory().client());
    Controller::new(manager.factory().informer::<ConfigMap>()).supports_plan().start(move |_, _| {
        let maps = maps.clone();
        let unrelated = unrelated.clone();
        async move {
            let stored = maps.get("a").await?;
            let patch = Patch::Merge(json!({"data": {"a": "b"}}));
            for error in [
                maps.create(&PostParams::default(), &map("b")).await.unwrap_err(),
                maps.replace("a", &PostParams::default(), &stored).await.unwrap_err(),
                maps.patch("a", &PatchParams::default(), &patch).await.unwrap_err(),
            ] {
                assert!(error.to_string().contains("a plan never writes"), "{error}");
            }
            assert!(unrelated.delete("a", &DeleteParams::default()).await.is_err());
            Ok(Outcome::done())
        }
    });

    let plan = manager.plan().await.unwrap();
    let why = "was not sent: a request of another library's client cannot be turned into a dry run";
    let expected = format!(
        "\
Operator
  incomplete: PATCH /api/v1/namespaces/default/configmaps/a {why}
  incomplete: POST /api/v1/namespaces/default/configmaps {why}
  incomplete: PUT /api/v1/namespaces/default/configmaps/a {why}
ConfigMap default/a
  incomplete: DELETE /api/v1/namespaces/default/configmaps/a {why}
INCOMPLETE plan for 1 parent: no changes found."
    );
    assert_eq!(plan.to_string(), expected);
    assert_eq!(server.with(|server| server.client_writes()), writes);
}
