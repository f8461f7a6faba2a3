//! A mutator writes the nulls that are data, and no `None`.

use crate::{create_with_kubectl, queue};
use informer_testkit::Cluster;
use informer_tokio::prelude::*;
use informer_webhook::{Review, Webhooks, WithWebhooks, install};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

#[derive(Deserialize, Serialize)]
struct Chart {
    metadata: LossyObjectMeta,
    spec: Spec,
}
impl_object!(Chart, Resource::namespaced("example.com", "v1", "queues", "Queue"), LossyObjectMeta);

#[derive(Default, Deserialize, Serialize)]
#[serde(default)]
struct Spec {
    values: Map<String, Value>,
    releases: Vec<Release>,
}

#[derive(Deserialize, Serialize)]
struct Release {
    note: Option<String>,
    values: Map<String, Value>,
}

fn moving_values() -> Webhooks {
    Webhooks::new().mutate(|chart: &mut Chart, _: &Review<Chart>| {
        let values = std::mem::take(&mut chart.spec.values);
        chart.spec.values.insert("unset".into(), Value::Null);
        chart.spec.releases.push(Release { note: None, values });
        Ok(())
    })
}

fn before_and_after() -> [Value; 2] {
    let values = json!({"limits": null, "probe": {"path": null}, "unset": 1});
    [json!({"values": values}), json!({"values": {"unset": null}, "releases": [{"values": values}]})]
}

#[test]
fn null_that_a_mutator_moves_or_sets_is_kept_and_a_none_is_left_out() {
    let [before, after] = before_and_after();
    assert_eq!(moving_values().admit(&queue("v1", before.clone()), None).unwrap().object["spec"], after);
    let converting = moving_values().convert::<Chart>("v1beta1", |_| Ok(()), |_| Ok(()));
    assert_eq!(converting.admit(&queue("v1beta1", before), None).unwrap().object["spec"], after);
}

#[test]
#[ignore = "needs a real API server and kubectl"]
fn slow_server_stores_the_null_that_a_mutator_moves() {
    let cluster = Cluster::real().unwrap();
    let operator = Operator::new("charts", "1").crd(crate::patches::crd_with_any_spec());
    let _server = install(&cluster, &operator.webhooks(moving_values())).unwrap();
    let [before, after] = before_and_after();
    create_with_kubectl(&cluster, &queue("v1", before)).unwrap();
    assert_eq!(cluster.get("queues", "a").unwrap().unwrap()["spec"], after);
}

#[derive(Deserialize, Serialize)]
struct Flattened {
    metadata: LossyObjectMeta,
    spec: Slots,
}
projection!(Flattened of crate::queues::Queue);

#[derive(Deserialize, Serialize)]
struct Slots {
    old: Option<Settings>,
    new: Option<Settings>,
    is_moved: Option<bool>,
}

#[derive(Deserialize, Serialize)]
struct Settings {
    #[serde(flatten)]
    note: Note,
    #[serde(flatten)]
    rest: Map<String, Value>,
}

#[derive(Deserialize, Serialize)]
struct Note {
    #[serde(default, skip_serializing_if = "String::is_empty")]
    text: String,
}

#[test]
fn null_under_flatten_is_kept_or_its_move_is_refused() {
    let admit = |edit: fn(&mut Slots), old: &Value| {
        let webhooks = Webhooks::new().mutate(move |object: &mut Flattened, _: &Review<Flattened>| {
            edit(&mut object.spec);
            Ok(())
        });
        let admitted = webhooks.admit(&queue("v1", json!({"old": old})), None);
        admitted.map(|mut it| it.object["spec"].take()).map_err(|error| error.to_string())
    };
    let take: fn(&mut Slots) = |slots| slots.new = slots.old.take();
    let data = json!({"text": "a", "limits": null});
    assert_eq!(admit(take, &data).unwrap(), json!({"new": data}));
    assert_eq!(admit(take, &json!({"text": null, "limits": 1})).unwrap(), json!({"new": {"limits": 1}}));

    // To get rid of the first null, the projection drops both.
    let both = json!({"text": null, "limits": null});
    let error = admit(take, &both).unwrap_err();
    assert!(error.contains("could lose the null at spec.old.limits"), "{error}");
    assert_eq!(admit(|slots| slots.is_moved = Some(false), &both).unwrap(), json!({"old": both, "is_moved": false}));
    assert_eq!(admit(|slots| slots.old = None, &both).unwrap(), json!({}));
}
