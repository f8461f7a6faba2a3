//! Six releases of the example `queues`, with a finalizer. The required flag `--release` chooses one:
//!
//! 1. has only `v1beta1`, and a validator;
//! 2. adds `v1`, as the example does;
//! 3. stores `v1`;
//! 4. has only `v1`;
//! 5. does not guard the versions;
//! 6. has both versions and a validator, but no converter.

#[path = "../../examples/queues.rs"]
#[allow(dead_code, reason = "its main")]
mod queues;

use clap::{Arg, ArgMatches, Command};
use informer_tokio::prelude::*;
use informer_webhook::{FieldErrors, Review, Webhooks, WithWebhooks};
use k8s_openapi::api::core::v1::ConfigMap;
use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceConversion;
use kube::{CustomResource, CustomResourceExt};
use serde_json::json;

#[derive(CustomResource, Clone, Debug, serde::Deserialize, serde::Serialize, schemars::JsonSchema)]
#[kube(group = "example.com", version = "v1beta1", kind = "Queue", namespaced, status = "ParentStatus")]
struct QueueSpec {
    subject: String,
    size: i32,
}

async fn reconcile(queue: Obj<Queue>, cx: Context<Queue>) -> Result<End, ReconcileError> {
    let data = json!({"topic": queue.spec.subject, "size": queue.spec.size.to_string()});
    let settings =
        json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": queue.key().name()}, "data": data});
    cx.apply_child(&queue, settings).await?;
    Ok(End::complete())
}

const FINALIZER: &str = "example.com/queue";

fn first() -> Operator {
    let webhooks = Webhooks::new().validate(|queue: &Queue, _: &Review<Queue>| {
        let mut errors = FieldErrors::new();
        if queue.spec.size < 0 {
            errors.add("spec.size", "is negative");
        }
        errors.into_result()
    });
    let operator = Operator::new("queue-operator", "1.0.0").crd(Queue::crd()).webhooks(webhooks);
    operator.controller(|it| it.manages_kind::<ConfigMap>().reconcile(reconcile).finalizer(FINALIZER, clean_up))
}

fn later(release: u8) -> Operator {
    let mut crd = queues::crd();
    let mut webhooks = queues::webhooks();
    if release == 3 {
        for version in &mut crd.spec.versions {
            version.storage = version.name == "v1";
        }
    } else if release == 6 {
        crd.spec.conversion = Some(CustomResourceConversion { strategy: "None".into(), webhook: None });
        webhooks = Webhooks::new().validate(|_: &queues::Queue, _: &Review<queues::Queue>| Ok(()));
    } else if release >= 4 {
        crd = queues::Queue::crd();
        webhooks = Webhooks::new().mutate_pods("example.com/inject", queues::add_sidecar);
    }
    if release == 5 {
        webhooks = webhooks.without_version_guard();
    }
    let operator = Operator::new("queue-operator", &format!("{release}.0.0")).crd(crd).webhooks(webhooks);
    operator.controller(|it| it.manages_kind::<ConfigMap>().reconcile(queues::reconcile).finalizer(FINALIZER, clean_up))
}

async fn clean_up<T: Object>(_: Obj<T>, _: Context<T>) -> Result<End, ReconcileError> {
    Ok(End::complete())
}

/// Not derived, because clap's feature for that would change the build of the other tests.
struct Release(u8);

impl clap::Args for Release {
    fn augment_args(command: Command) -> Command {
        command.arg(Arg::new("release").long("release").required(true).value_parser(clap::value_parser!(u8)))
    }

    fn augment_args_for_update(command: Command) -> Command {
        Self::augment_args(command)
    }
}

impl clap::FromArgMatches for Release {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        Ok(Release(*matches.get_one("release").expect("it is required")))
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        *self = Self::from_arg_matches(matches)?;
        Ok(())
    }
}

#[tokio::main]
async fn main() -> std::process::ExitCode {
    Operator::main_with(|Release(release)| if release == 1 { first() } else { later(release) }).await
}
