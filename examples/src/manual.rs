//! Compiles the Rust code in the README and under `docs/` as doc tests, and starts each controller that it declares.
//! `.ci/package` builds getting-started.md, and `.ci/tutorial` the other pages that use kube's derive.

macro_rules! page {
    ($module:ident, $file:tt) => {
        #[doc = informer_manual::page_with_starts!($file)]
        mod $module {}
    };
}
// The first example of each adapter is compiled here, because the adapters' own tests have no `k8s-openapi`.
page!(blocking_adapter, "../runtime-blocking/src/lib.md");
page!(smol_adapter, "../runtime-smol/src/lib.md");
page!(tokio_adapter, "../runtime-tokio/src/lib.md");

page!(readme, "../README.md");
page!(embedding, "embedding.md");
page!(benchmarks, "benchmarks.md");
page!(connecting, "connecting.md");
page!(bare_core, "core.md");
page!(stored_formats, "stored-formats.md");
page!(client, "client.md");
page!(discovery, "discovery.md");
page!(every_kind, "every-kind.md");
page!(scheduling, "scheduling.md");
page!(command, "command.md");
page!(custom_sources, "custom-sources.md");
page!(runtimes, "runtimes.md");
page!(controllers, "controllers.md");
page!(optional_kinds, "optional-kinds.md");
page!(workqueue, "workqueue.md");
page!(joins, "joins.md");
page!(informers, "informers.md");
page!(indexes, "indexes.md");
page!(life_of_an_event, "life-of-an-event.md");
page!(handlers, "handlers.md");
page!(several_clusters, "several-clusters.md");
page!(namespaces, "namespaces.md");
page!(metrics, "metrics.md");
page!(upgrades, "upgrades.md");
page!(operator, "operator.md");
page!(production, "production.md");
page!(deployment, "deployment.md");
page!(tasks, "tasks.md");
page!(testing, "testing.md");
page!(exploration, "exploration.md");
page!(simulator, "simulator.md");
page!(large_clusters, "large-clusters.md");
page!(projections, "projections.md");
page!(restores, "restores.md");
page!(sharding, "sharding.md");
page!(children, "children.md");
page!(reconciler, "reconciler.md");
page!(plan, "plan.md");
page!(other_objects, "other-objects.md");
