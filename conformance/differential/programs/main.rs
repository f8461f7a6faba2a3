//! Small operators that compile against each release. `PROGRAM` selects one, and `SITE` gives it a name and an API group.
//!
//! Several are careless on purpose. They represent programs that users have, so do not adapt them to the library.

mod app;
mod chart;
#[cfg(feature = "since-6c87e37")]
mod classes;
mod database;
mod fleet;
#[cfg(feature = "since-6c87e37")]
mod guest;
mod importer;
mod inventory;
#[cfg(feature = "since-6c87e37")]
mod members;
#[cfg(feature = "since-6c87e37")]
mod mirror;
mod monitored;
mod policies;
mod provisioner;
#[cfg(feature = "since-6c87e37")]
mod tenancy;
mod trivial;
mod twins;
mod web;

#[tokio::main(worker_threads = 2)]
async fn main() -> std::process::ExitCode {
    let operator = informer_tokio::Operator::new(&app::setting("SITE"), "1.0.0");
    let operator = match &*app::setting("PROGRAM") {
        "chart" => chart::declare(operator),
        #[cfg(feature = "since-6c87e37")]
        "classes" => classes::declare(operator),
        "database" => database::declare(operator),
        "fleet" => fleet::declare(operator),
        #[cfg(feature = "since-6c87e37")]
        "guest" => guest::declare(operator),
        "importer" => importer::declare(operator),
        "inventory" => inventory::declare(operator),
        #[cfg(feature = "since-6c87e37")]
        "members" => members::declare(operator),
        #[cfg(feature = "since-6c87e37")]
        "mirror" => mirror::declare(operator),
        "monitored" => monitored::declare(operator),
        "policies" => policies::declare(operator),
        "provisioner" => provisioner::declare(operator),
        #[cfg(feature = "since-6c87e37")]
        "tenancy" => tenancy::declare(operator),
        "twins" => twins::declare(operator),
        "web" => web::declare(operator),
        "with-setup" => trivial::with_setup(operator),
        "without-crd" => trivial::without_crd(operator),
        other => panic!("there is no program {other:?}"),
    };
    operator.main().await
}
