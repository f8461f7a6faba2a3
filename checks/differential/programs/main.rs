//! Small operators that compile against the last release and the tree. `PROGRAM` selects one, and `SITE` gives it a name and an API group.
//!
//! Several are careless on purpose. They represent programs that users have, so do not adapt them to the library.

mod app;
mod chart;
mod classes;
mod database;
mod fleet;
mod guest;
mod importer;
mod inventory;
mod members;
mod mirror;
mod monitored;
mod policies;
mod provisioner;
mod tenancy;
mod trivial;
mod twins;
mod web;

#[tokio::main(worker_threads = 2)]
async fn main() -> std::process::ExitCode {
    let operator = informer_tokio::Operator::new(&app::setting("SITE"), "1.0.0");
    let operator = match &*app::setting("PROGRAM") {
        "chart" => chart::declare(operator),
        "classes" => classes::declare(operator),
        "database" => database::declare(operator),
        "fleet" => fleet::declare(operator),
        "guest" => guest::declare(operator),
        "importer" => importer::declare(operator),
        "inventory" => inventory::declare(operator),
        "members" => members::declare(operator),
        "mirror" => mirror::declare(operator),
        "monitored" => monitored::declare(operator),
        "policies" => policies::declare(operator),
        "provisioner" => provisioner::declare(operator),
        "tenancy" => tenancy::declare(operator),
        "twins" => twins::declare(operator),
        "web" => web::declare(operator),
        "with-setup" => trivial::with_setup(operator),
        other => panic!("there is no program {other:?}"),
    };
    operator.main().await
}
